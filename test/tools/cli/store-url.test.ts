// No command prints the password of a database's URL, however wrong the URL or its place is.
import { PassThrough } from 'node:stream';
import { expect, test } from 'vitest';
import { runCli } from '../../../src/tools/cli/cli.ts';

/** Nothing listens on port 1. */
const SOUND = 'postgres://u:hush@127.0.0.1:1/db';
const URLS = [
  SOUND,
  'postgres://u:hush/hush@127.0.0.1:1/db',
  'postgres://u:1/hush@127.0.0.1:1/db',
  'postgres://u:hush?hush#hush@hush@127.0.0.1:1/db',
  'postgres://127.0.0.1:1/db?password=hush&sslpassword=hush',
  'postgres://u:hush@127.0.0.1:1/db?colour=red',
  'postgress://u:hush/hush@127.0.0.1:1/db',
  'jdbc:postgresql://127.0.0.1:1/db?password=hush',
  'postgres:/u:hush@127.0.0.1:1/db',
  'host=127.0.0.1 port=1 password=hush',
];

test.for([
  ...URLS.flatMap((url) => [
    ['store', 'check', url],
    ['store', 'import', url],
    ['check', '--print', '--set', `persistence.url=${url}`],
  ]),
  ['store', SOUND],
  ['store', 'check', `--url=${SOUND}`],
  ['store', 'import', 'site.jsonl', SOUND],
  ['check', '-c', SOUND],
  ['check', '--set', SOUND],
  ['check', '--set', `persistence.path=${SOUND}`],
  ['check', '--set', `persistence.uri=${SOUND}`],
  ['check', '--set', `persistence=${SOUND}`],
])('%s %s %s', async (argv) => {
  const [stdin, out] = [new PassThrough().end(), new PassThrough()];
  await runCli(argv, { stdin, stdout: out, stderr: out });
  expect(String(out.read())).toMatch(/^(?![\s\S]*hush)[\s\S]{20}/);
});
