// The TypeScript samples that have no twin in another language, on the built package in dist/.
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { promisify } from 'node:util';
import Database from 'libsql';
import { connectAsync } from 'mqtt';
import { expect, onTestFinished, test } from 'vitest';
import { KillGateway } from '../../../harness/kill-gateway.ts';
import { BAD_PAYLOADS, burstOf, SampleSite, sampleText, typeScriptCommand } from '../../../harness/samples.ts';

const main = new URL('../../../../dist/main.js', import.meta.url).pathname;

test('the inproc sample prints its result and ends', async () => {
  const [node, ...words] = typeScriptCommand(sampleText('inproc/inproc.mts'));
  expect((await promisify(execFile)(node, words)).stdout).toBe('result/kitchen 77\n');
});

test('the inproc sample converts each of many equal values, and no bad payload', async () => {
  const payloads = JSON.stringify(['', '\0', 'warm', '21,5', '1e999', ...burstOf('25').fill('25\0', 250)]);
  const text = sampleText('inproc/inproc.mts').replace(/await (.*)'25'/, `for (const one of ${payloads}) await $1one`);
  const [node, ...words] = typeScriptCommand(text);
  expect((await promisify(execFile)(node, words)).stdout).toBe(burstOf('result/kitchen 77\n').join(''));
});

test.for([
  ['an id', 'frame = topic, remote_topic = "{job_id}"'],
  ['an empty id', 'frame = tag, tag = "#"'],
  ['no id', 'frame = payload'],
])('jobs with %s become rows with their exact payloads, also after commits have failed', async ([, frame]) => {
  const site = await SampleSite.start(sampleText('database/tidegate.conf').replace(/frame = topic, .*?id\}"/, frame));
  const file = `${site.gateway.folder}/readings.db`;
  const database = new Database(file);
  onTestFinished(() => void database.close());
  const bridge = () => site.gateway.gateway.bridges.get('req', 'database');
  const impatient = sampleText('database/writer.mts').replace(/busy_timeout = \d+/, 'busy_timeout = 1');
  site.runText('.mts', `process.removeAllListeners('warning');\n${impatient}`, ['writer', file]);
  await expect.poll(() => bridge()?.peers.length).toBe(1);
  database.exec('BEGIN IMMEDIATE');
  const payloads = [...BAD_PAYLOADS, ...burstOf(Buffer.from('1'))];
  await site.burst('sensor/a', payloads);
  await expect.poll(() => bridge()?.disconnects).toBeGreaterThan(0);
  database.exec('COMMIT');
  await expect.poll(() => bridge()?.waiting?.spooled).toBe(0);
  const stored = database.prepare('SELECT lower(hex(payload)) FROM readings').raw().all().flat();
  expect(stored.sort()).toEqual(payloads.map((payload) => payload.toString('hex')).sort());
});

test("the writer reports a full disk in SQLite's words, and its query compares numbers", async () => {
  const site = await SampleSite.start(sampleText('database/tidegate.conf'));
  const file = `${site.gateway.folder}/readings.db`;
  const sample = sampleText('database/writer.mts');
  const cramped = sample.replace('PRAGMA synchronous', 'PRAGMA max_page_count = 8; $&');
  const writer = site.runText('.mts', `console.error = console.log;\n${cramped}`, ['writer', file]);
  await site.burst('sensor/a', ['9.5', '31', '100', 'warm']);
  await expect.poll(() => site.gateway.gateway.bridges.get('req', 'database')?.waiting?.spooled).toBe(0);
  await site.burst('sensor/a', ['x'.repeat(100_000)]);
  await expect.poll(() => writer.lines.join()).toContain('database or disk is full');
  const database = new Database(file);
  onTestFinished(() => void database.close());
  const found = database.prepare(/SELECT .*/.exec(sample)?.[0] ?? '').all();
  expect(found).toMatchObject([{ payload: '31' }, { payload: '100' }]);
});

test('the database gets each of many equal readings once, although its writer and the gateway are killed', async () => {
  const conf = sampleText('database/tidegate.conf').replace(':1883', ':0').replace('/tmp', '{dir}');
  const gateway = new KillGateway({ main, remove: () => {} }, conf);
  const file = `${gateway.folder}/readings.db`;
  const [node, ...words] = typeScriptCommand(sampleText('database/writer.mts').replace('/tmp', gateway.folder));
  const startWriter = () => spawn(node, [...words, 'writer', file], { stdio: 'ignore' });
  const database = new Database(file);
  database.exec('PRAGMA busy_timeout = 30000; PRAGMA journal_mode = WAL');
  const rows = () => database.prepare('SELECT payload FROM readings').raw().all().flat();
  let [writer, count] = [startWriter(), 0];
  onTestFinished(() => {
    writer.kill('SIGKILL');
    database.close();
    return gateway.remove();
  });
  for (const victim of ['writer', 'gateway', 'writer', 'gateway']) {
    await gateway.start();
    const device = await connectAsync(`mqtt://127.0.0.1:${gateway.port}`);
    // The readings wait, so that the kill finds the writer at work.
    writer.kill('SIGSTOP');
    await Promise.all(Array.from({ length: 300 }, () => device.publishAsync('sensor/a', `${count++ % 2}`, { qos: 1 })));
    await device.endAsync();
    writer.kill('SIGCONT');
    await expect.poll(() => rows().length, { interval: 2, timeout: 90_000 }).toBeGreaterThan(count - 290);
    if (victim === 'gateway') await gateway.kill();
    else if (writer.kill('SIGKILL')) writer = startWriter();
  }
  await gateway.start();
  const device = await connectAsync(`mqtt://127.0.0.1:${gateway.port}`);
  await device.publishAsync('sensor/a', 'last', { qos: 1 });
  await device.endAsync();
  await expect.poll(() => rows().includes('last') && rows().length).toBe(count + 1);
  writer.kill('SIGTERM');
  expect(await once(writer, 'exit')).toEqual([0, null]);
  expect(rows()).toHaveLength(count + 1);
});

test('beside `make start`, one sample prints all frames, and one raises alarms for temperatures only', async () => {
  const conf = sampleText('../tidegate.conf').replace(/^http_server \{[^}]*\}/m, '');
  const site = await SampleSite.start(conf.replace(/:990\d/g, ':0'));
  const alarms = await site.watch('result/alarm');
  site.run('alarm.mts');
  const printer = site.run('print.mts');
  await expect.poll(() => site.gateway.gateway.bridges.get('pub', 'out')?.peers.length).toBe(2);
  await site.burst('event/door/count', ['99']);
  await site.burst('sensor/a', ['21.5', ...BAD_PAYLOADS, ...burstOf('35')]);
  await expect.poll(() => alarms.map(({ text }) => text)).toEqual(burstOf('35'));
  await expect.poll(() => printer.lines.slice(2 + BAD_PAYLOADS.length)).toEqual(burstOf('sensors 35'));
  expect(printer.lines.slice(0, 2)).toEqual(['event/door/count 99', 'sensors 21.5']);
  await site.burst('sensor/a', ['36\0']);
  await expect.poll(() => alarms.at(-1)?.text).toBe('36');
});

test.for([
  ['README.md', 'overheat.py'],
  ['docs/features/typescript.md', 'print.mts'],
])('%s quotes %s', ([page, sample]) => {
  expect(sampleText(`../../${page}`)).toContain(sampleText(sample));
});
