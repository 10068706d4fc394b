// Every row has a time, whatever the clock of its box knows. A batch reads the times and job ids from its rows' labels.
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { systemClock } from '../../../src/core/base/clock.ts';
import type { ArrivalTime } from '../../../src/core/mqtt/arrival-time.ts';
import { openDatabase } from '../../../src/core/store/sqlite/driver.ts';
import { RowTimes } from '../../../src/features/tables/times.ts';
import { tempFolder } from '../../harness/folders.ts';
import { testGateway } from '../../harness/gateway.ts';
import { Plant } from '../../harness/plant.ts';
import { until } from '../../harness/wait.ts';
import { tableBench, tableConf } from './bench.ts';
import { sqlite } from './databases.ts';

const DAY_MS = 24 * 3_600_000;

it('writes what a clock shows that is not set, says so once, and corrects the rows that still wait', async () => {
  const db = await sqlite();
  const bench = await tableBench();
  onTestFinished(() => bench.stop().then(db.stop));
  bench.clock.aheadMs = DAY_MS - Date.now();
  await bench.use(tableConf('a', db.keys()) + tableConf('b', db.keys()));
  for (const table of ['a', 'b']) await bench.send(table, ['{"n":1}']).then(() => bench.drained(table));
  const back = await db.away();
  await bench.send('a', ['{"n":2}']);
  await until(() => bench.problemOf('a'));
  bench.clock.aheadMs = 0;
  const failures = bench.total('failures', 'a');
  await until(() => bench.total('failures', 'a') > failures);
  await back();
  await bench.drained('a');
  const [first, second] = (await db.sql('SELECT time FROM a ORDER BY rowid')).flat();
  expect(first).toMatch(/^1970-01-02T00:0/);
  expect(Math.abs(Date.parse(String(second)) - Date.now())).toBeLessThan(600_000);
  expect(bench.messages.filter(({ id }) => id === 'TAB-CLOCK')).toHaveLength(1);
});

it('keeps the time that was shown through a reboot', async () => {
  const plant = await Plant.with('');
  const file = join(tempFolder(), 'rows.db');
  const restart = async (place: string, wallMs: number): Promise<void> => {
    await plant.crash();
    plant.clock.setWall(wallMs);
    plant.write(`tables.t { ${place} }, rules.r { from = in, to_table = t }`);
    await plant.start();
  };
  await restart('url = "postgres://u@127.0.0.1:1/d"', 5 * DAY_MS);
  expect(await plant.publish(await plant.join('device'), 'in', 1)).toBe(0);
  await restart(`path = "${file}"`, Date.UTC(2027, 0, 1));
  await until(() => plant.gateway.metrics.value('tidegate_table_rows_total', { table: 't' }) === 1);
  expect(openDatabase(file).prepare('SELECT time FROM t', true).all([])).toEqual([['1970-01-06T00:00:00.100Z']]);
});

it('dates the retained values that a bridge fetches, all items of one alike', async () => {
  const [db, remote] = [await sqlite(), await testGateway()];
  const bench = await tableBench();
  onTestFinished(() => bench.stop().then(remote.stop).then(db.stop));
  const payload = Buffer.from(JSON.stringify(Array(2000).fill(1)));
  const client = remote.gateway.broker.attach({
    clientId: 'd',
    username: null,
    kind: 'api',
    bridge: null,
    trusted: true,
  });
  client.publish('kept', payload, 0, payload.length, 1, true, null, 0);
  await bench.use(`${tableConf('kept', db.keys(), '')} rules.kept.each = payload
    bridges.mqtt.up { server = "mqtt-tcp://127.0.0.1:${remote.port}", subscription = [{ remote_topic = kept, local_topic = kept, qos = 1 }] }`);
  await until(() => bench.total('rows', 'kept') === 2000);
  const [[count, distinct, time]] = await db.sql('SELECT count(time), count(DISTINCT time), max(time) FROM kept');
  expect([count, distinct, Math.abs(Date.parse(String(time)) - Date.now()) < 600_000]).toEqual(['2000', '1', true]);
  expect(bench.messages.filter(({ id }) => id === 'TAB-CLOCK')).toEqual([]);
});

const BOOTS: Readonly<Record<string, number | undefined>> = { a: 1000, b: 2000 };

it('a row has the time of the row before it only if their stamps agree', () => {
  const wallMs = ({ boot, sinceMs }: ArrivalTime): number | null => (BOOTS[boot] ? BOOTS[boot] + sinceMs : null);
  const times = { keep: () => {}, now: () => ({ boot: 'a', sinceMs: 0 }), wallMs };
  const labels = ['a.1.s.1.5', 'a.1.s.2.5', 'a.2.s.3.5', 'b.2.s.4.5', 'unset.2.s.5.5', 'unset.2.s.6.7'];
  expect(new RowTimes(times, systemClock, () => {}).read(labels.map((label) => `@${label} `))).toEqual({
    jobIds: ['s1', 's2', 's3', 's4', 's5', 's6'],
    timesMs: [1001, 1001, 1002, 2002, 5, 7],
    shownMs: [5, 5, 5, 5, 5, 7],
  });
});
