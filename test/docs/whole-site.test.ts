// Follows docs/guides/whole-site.md in a copy of its sample, and gives the sample's worker bad input.
import { spawnSync } from 'node:child_process';
import { cpSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { expect, test } from 'vitest';
import { tempFolder } from '../harness/folders.ts';
import { BAD_PAYLOADS, burstOf, PYTHON, SampleSite, sampleText } from '../harness/samples.ts';

const ROOT = path.join(import.meta.dirname, '../..');
const PAGE = path.join(ROOT, 'docs/guides/whole-site.md');
/** A network of its own frees the usual ports, and a process namespace leaves nothing behind after a failure. */
const UNSHARE = ['-rnpf', '--mount-proc', '--kill-child'];
const canIsolate = spawnSync('unshare', [...UNSHARE, 'ip', 'link', 'set', 'lo', 'up']).status === 0;
const hasSqlite = spawnSync('sqlite3', ['-version']).status === 0;

test('the guide quotes the configuration of the sample', () => {
  const quoted = /^```toml\n([\s\S]*?)^```$/m.exec(readFileSync(PAGE, 'utf8'))?.[1];
  expect(quoted).toBe(sampleText('site/tidegate.toml').replace(/^.*\n\n/, ''));
});

test.skipIf(PYTHON === undefined || !hasSqlite || !canIsolate)(
  'the guide produces the output it shows, with dist/main.js (needs pynng, sqlite3 and unshare)',
  () => {
    const place = tempFolder();
    cpSync(path.join(ROOT, 'etc/examples/site'), place, { recursive: true });
    const env = { ...process.env, TIDEGATE_RUN: tempFolder(), PATH: `${ROOT}/.python/bin:${process.env.PATH}` };
    const script = 'ip link set lo up && node --import tsx test/docs/tour.ts "$0" "$1"';
    const options = { cwd: ROOT, env, encoding: 'utf8', timeout: 170_000, killSignal: 'SIGKILL' } as const;
    const { stdout, stderr, status } = spawnSync('unshare', [...UNSHARE, 'sh', '-c', script, PAGE, place], options);
    expect({ status, stderr }).toEqual({ status: 0, stderr: '' });
    expect(stdout).toMatch(/everything is as the page shows\n$/);
  },
);

test.skipIf(PYTHON === undefined)('the worker stores any payload, and answers numbers (needs pynng)', async () => {
  const site = await SampleSite.start(`listeners.tcp.bind = "127.0.0.1:1883", persistence.path = "data/site.db"
    bridges.nng.req.database { enable = true, req_url = "ipc:///tmp/tidegate-site.ipc", window = 100
      work = [{ ${/local_topic = [\s\S]*?\n\n/.exec(sampleText('site/tidegate.toml'))?.[0]} }] }`);
  const results = await site.watch('result/#');
  const file = `${site.gateway.folder}/readings.db`;
  await site.burst('sensor/a b/t', [...BAD_PAYLOADS, ...burstOf('31\0')]);
  await site.burst('sensor/c', ['1']);
  // Analytics that fail on these payloads must not end the worker.
  const failing = sampleText('site/worker.py').replace('return b"" if value is None', 'return 1 / 0 if value is None');
  site.runText('.py', failing.replace('"readings.db"', `"${file}"`));
  await expect
    .poll(() => results)
    .toEqual([
      ...burstOf({ topic: 'result/a b/t', text: '{"value": 31.0, "alarm": true}' }),
      { topic: 'result/c', text: '{"value": 1.0, "alarm": false}' },
    ]);
  const query = 'SELECT device, count(*), count(value), count(time) FROM readings GROUP BY device';
  const reader = site.runText(
    '.py',
    `import sqlite3\nfor row in sqlite3.connect("${file}").execute("${query}"): print(*row)`,
  );
  await reader.ended;
  expect(reader.lines).toEqual([`a b ${500 + BAD_PAYLOADS.length} 500 ${500 + BAD_PAYLOADS.length}`, 'c 1 1 1']);
});
