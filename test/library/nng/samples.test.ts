// The TypeScript samples that have no twin in another language, on the built package in dist/.
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { promisify } from 'node:util';
import Database from 'libsql';
import { connectAsync } from 'mqtt';
import { expect, onTestFinished, test } from 'vitest';
import { KillGateway } from '../../harness/kill-gateway.ts';
import { SampleSite, sampleText, typeScriptCommand } from '../../harness/samples.ts';

const main = new URL('../../../dist/main.js', import.meta.url).pathname;

test('the inproc sample prints its result and ends', async () => {
  const [node, ...words] = typeScriptCommand(sampleText('inproc/inproc.mts'));
  expect((await promisify(execFile)(node, words)).stdout).toBe('result/kitchen 77\n');
});

test('the database gets each reading once, although its writer and the gateway are killed', async () => {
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
    await Promise.all(Array.from({ length: 300 }, () => device.publishAsync('sensor/a', `${count++}`, { qos: 1 })));
    await device.endAsync();
    writer.kill('SIGCONT');
    await expect.poll(() => rows().length, { interval: 2, timeout: 90_000 }).toBeGreaterThan(count - 290);
    if (victim === 'gateway') await gateway.kill();
    else if (writer.kill('SIGKILL')) writer = startWriter();
  }
  await gateway.start();
  await expect.poll(() => new Set(rows()).size).toBe(count);
  writer.kill('SIGTERM');
  expect(await once(writer, 'exit')).toEqual([0, null]);
  expect(rows()).toHaveLength(count);
});

test("the README's process raises an alarm with the configuration of `make start`", async () => {
  const conf = sampleText('../tidegate.conf').replace(/^http_server \{[^}]*\}/m, '');
  const site = await SampleSite.start(conf.replace(/:990\d/g, ':0'));
  const alarms = await site.watch('result/alarm');
  site.run('alarm.mts');
  const firstAlarm = async () => {
    for (const degrees of ['21.5', '35']) await site.client.publishAsync('sensor/a', degrees, { qos: 1 });
    return alarms[0]?.text;
  };
  await expect.poll(firstAlarm).toBe('35');
  expect(sampleText('../../README.md')).toContain(sampleText('alarm.mts'));
});
