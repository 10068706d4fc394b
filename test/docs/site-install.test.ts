// What install.sh of etc/examples/site refuses before it changes anything. `make tryboot` runs the rest of it.
import { spawnSync } from 'node:child_process';
import { chmodSync } from 'node:fs';
import { expect, test } from 'vitest';
import { tempFolder } from '../harness/folders.ts';
import { sampleText } from '../harness/samples.ts';

test.each([
  ['data/site.db', /^data\/ is of an earlier run.*\/var\/lib\/tidegate,/],
  ['readings.db', /^readings\.db is of an earlier run.*\/var\/lib\/tidegate-worker$/],
  ['devices', /^run this as root$/],
])('a first installation from a folder with %s', (file, message) => {
  // With this `id`, the script never gets as far as installing.
  const script = sampleText('site/install.sh').replace('etc=/etc/tidegate', 'etc=etc');
  const cwd = tempFolder({ 'install.sh': script, id: '#!/bin/sh\necho 1000\n', [file]: '' });
  chmodSync(`${cwd}/id`, 0o755);
  const env = { PATH: `${cwd}:${process.env.PATH}` };
  const { status, stderr } = spawnSync('sh', ['install.sh'], { cwd, env, encoding: 'utf8' });
  expect([status, stderr.trim()]).toEqual([1, expect.stringMatching(message)]);
});
