// What a rule has acknowledged outlasts a crash and a power cut, and is written once.
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { connectAsync } from 'mqtt';
import { expect, onTestFinished, test } from 'vitest';
import { booksOf } from '../../../src/tools/admin/api/books.ts';
import { gatewayProgram, KillGateway, losingDisk } from '../../harness/kill-gateway.ts';
import { Plant } from '../../harness/plant.ts';
import { until } from '../../harness/wait.ts';

const ABSENT = {
  'table:t': ['to_table = t', 'tables.t.url = "postgres://u@127.0.0.1:1/d"'],
  webhook: ['to_webhook = true', 'webhook.url = "http://127.0.0.1:1/"'],
} as const;

const noSqlite = spawnSync('sqlite3', ['-version']).status !== 0;

/** Read by another process, since libsql keeps the shared memory of a file even after close(). */
function payloadsIn(file: string, table: string): string[] {
  const sql = `SELECT payload FROM ${table} ORDER BY rowid`;
  return spawnSync('sqlite3', ['-readonly', file, sql], { encoding: 'utf8' }).stdout.split('\n').filter(Boolean);
}

/** Lets no commit of the store end until the result is called. */
function stallCommits({ disk }: Plant): () => void {
  const steps: (() => void)[] = [];
  disk.inTurn = (_, step) => void steps.push(step);
  return () => {
    disk.inTurn = (_, step) => step();
    for (const step of steps) step();
  };
}

function queued({ gateway }: Plant, party: string): number | undefined {
  return booksOf(gateway).receivers.find(({ receiver }) => receiver === party)?.queued;
}

test.each(Object.entries(ABSENT))('a message for %s is acknowledged only after the commit', async (party, keys) => {
  for (const each of ['', 'each = payload']) {
    const plant = await Plant.with(`rules.r { from = in, ${keys[0]}, ${each} }\n${keys[1]}`);
    const device = await plant.join('device');
    const resume = stallCommits(plant);
    const message = { topic: 'in', payload: '[1]', qos: 1, retain: false, answer: undefined } as const;
    device.publish([message]);
    await plant.run(500);
    expect(message.answer).toBeUndefined();
    resume();
    await plant.run(500);
    expect(message.answer).toBe(0);
    await plant.crash();
    await plant.start();
    expect(queued(plant, party)).toBe(1);
  }
});

test.skipIf(noSqlite)('a row of QoS 2 is written only once the store has it (needs sqlite3)', async () => {
  const plant = await Plant.with(`tables.once { path = "{dir}/rows.db", commit_interval = 100ms }
    tables.witness { path = "{dir}/rows.db", commit_interval = 100ms }
    rules.once { from = once, to_table = once }, rules.witness { from = witness, to_table = witness }`);
  const rows = (table: string): unknown[] => payloadsIn(join(plant.folder, 'rows.db'), table);
  const written = (table: string, count: number) => until(() => plant.run(10).then(() => rows(table).length >= count));
  const [device, other] = [await plant.join('device', 'none'), await plant.join('other')];
  for (const table of ['once', 'witness']) {
    await plant.publish(device, table, 0, 2);
    await written(table, 1);
  }
  const resume = stallCommits(plant);
  expect(await plant.publish(device, 'once', 1, 2)).toBeUndefined();
  // One thread writes both tables, in the order in which their rows were due.
  await plant.publish(other, 'witness', 1);
  await until(() => rows('witness').length === 2);
  expect(rows('once')).toEqual(['0']);
  resume();
  await written('once', 2);
  expect(rows('once')).toEqual(['0', '1']);
});

test.each([
  ['client:desk', 'to = alarm', ''],
  ['table:t', ...ABSENT['table:t']],
  ['webhook', 'to_webhook = true', `${ABSENT.webhook[1]}, webhook.queue.overflow = block`],
])('an alarm for %s is stored even beyond max_size', async (party, target, receiver) => {
  const plant = await Plant.with(`rules.quiet { from = beat, silent_for = 10s, ${target} }\n${receiver}`);
  await plant.leave(await plant.join('desk', 'alarm'));
  plant.disk.fillsDisk = false;
  plant.disk.set('full');
  await plant.run(11_000);
  await plant.crash();
  plant.disk.set('ok');
  await plant.start();
  const stored = receiver === '' ? (await plant.join('desk', 'alarm')).received.length : queued(plant, party);
  expect(stored).toBe(1);
});

test.skipIf(noSqlite)('a row that has left the queue outlasts a power cut (needs sqlite3)', async ({ skip }) => {
  const disk = losingDisk(['t.db', 'rows.db']);
  if (typeof disk === 'string') return skip(disk);
  const program = await gatewayProgram();
  const conf = `listeners.tcp.bind = "127.0.0.1:0", persistence.path = "{dir}/data/t.db"
    tables.t { path = "{dir}/data/rows.db", commit_interval = 1ms }, rules.r { from = in, to_table = t }`;
  const gateway = new KillGateway(program, conf, disk);
  onTestFinished(async () => {
    await gateway.remove();
    program.remove();
  });
  const rows = (): unknown[] => payloadsIn(join(gateway.folder, 'data/rows.db'), 't');
  await gateway.start();
  const device = await connectAsync({ host: '127.0.0.1', port: gateway.port, reconnectPeriod: 0 });
  device.on('error', () => {});
  for (const n of [1, 2, 3]) {
    await device.publishAsync('in', String(n), { qos: 1 });
    await until(() => rows().length === n);
  }
  // Its commit also records that the first rows have left the queue.
  await device.publishAsync('kept', 'x', { qos: 1, retain: true });
  await gateway.kill();
  device.end(true);
  await gateway.start();
  await gateway.stop();
  expect(rows()).toEqual(['1', '2', '3']);
});
