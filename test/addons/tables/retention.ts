// What `keep` and `keep_rows` delete in every kind of database, and what they must leave.
import { expect, it, onTestFinished } from 'vitest';
import { until } from '../../harness/wait.ts';
import { numbers, readings, tableBench, tableConf } from './bench.ts';
import type { TableRig } from './contract.ts';

const DAY_MS = 24 * 3_600_000;
const DIGITS = `(${numbers(0, 10)
  .map((d) => `SELECT ${d} AS d`)
  .join(' UNION ALL ')})`;

export function retentionContract(rig: TableRig): void {
  const left = async (table: string): Promise<number[]> =>
    (await rig.db.sql(`SELECT n FROM ${table} ORDER BY n`)).flat().map(Number);
  /** Waits for these rows, and for the end of the pass: a further row is written only between its steps. */
  async function expectLeft(table: string, wanted: readonly number[]): Promise<void> {
    await until(async () => (await left(table)).length <= wanted.length);
    for (const n of [1e6, 1e6 + 1]) {
      await rig.bench.send(table, [JSON.stringify({ n, t: Date.now() })]);
      await rig.bench.drained(table);
    }
    expect((await left(table)).filter((n) => n < 1e6)).toEqual(wanted);
  }
  /** Rows with these ages in days; null has no time. */
  async function fill(table: string, ages: readonly (number | null)[], keys: string, unitMs = 1): Promise<void> {
    const timeOf = (age: number | null) => (age === null ? null : Math.round((Date.now() - age * DAY_MS) / unitMs));
    await rig.use(table, 'n = "payload.n", time = "payload.t"');
    await rig.bench.send(
      table,
      ages.map((age, n) => JSON.stringify({ n, t: timeOf(age) })),
    );
    await rig.bench.drained(table);
    await rig.use(table, 'n = "payload.n", time = "payload.t"', keys);
  }

  it('keeps keep_rows rows if two gateways begin to delete at once', async () => {
    const { bench, db } = rig;
    const other = await tableBench();
    onTestFinished(() => other.stop());
    await rig.use('shared');
    await bench.send('shared', readings(-1, 0));
    await bench.drained('shared');
    await db.sql(`INSERT INTO shared (n) SELECT a.d + 10 * b.d + 100 * c.d + 1000 * e.d + 10000 * f.d AS n
      FROM ${['a', 'b', 'c', 'e', 'f'].map((name) => `${DIGITS} ${name}`)} WHERE f.d < 3 ORDER BY n`);
    const conf = tableConf('shared', `${db.keys()}, keep_rows = 10000`);
    await Promise.all([bench.use(conf), other.use(conf)]);
    await until(async () => Number((await db.sql('SELECT count(*) FROM shared'))[0][0]) <= 10_000);
    await Promise.all([bench.use(''), other.use('')]);
    expect(await left('shared')).toEqual(numbers(20_000, 30_000));
  });

  it('deletes by age, and neither a row from the future nor one without a time misleads it', async () => {
    const unset = Date.now() / DAY_MS - 1;
    await fill('aged', [null, unset, 200, null, 91, null, 89, -4000, null, 1000, unset, 0], 'keep = 90d');
    await expectLeft('aged', [5, 6, 7, 8, 10, 11]);
    expect(rig.bench.logged('TAB-KEEP', 'aged')).toEqual([]);
  });

  it.each([
    ['BIGINT', 1],
    ['BIGINT', 1000],
    ['INTEGER', 1000],
  ])('deletes by age in a column of the type %s that counts in %i ms, without a serial', async (type, unitMs) => {
    const table = `counted_${type}_${unitMs}`.toLowerCase();
    await rig.db.sql(`CREATE TABLE ${table} (n INTEGER, "time" ${type})`);
    await fill(table, [91, 89, null, 100, 0], 'keep = 90d', unitMs);
    await expectLeft(table, [1, 2, 4]);
  });

  it('obeys keep and keep_rows together, in more than one step', async () => {
    const ages = numbers(0, 6000).map((n) => (n % 2 === 0 || n < 1000 ? 100 : 1));
    await fill('twofold', ages, 'keep = 90d, keep_rows = 5500');
    await expectLeft(
      'twofold',
      numbers(1000, 6000).filter((n) => n % 2 === 1),
    );
    await rig.use('twofold', undefined, 'keep = 90d, keep_rows = 3');
    await until(async () => (await left('twofold')).length === 3);
  });

  it('deletes rows as they age, and none because the clock is set forward', async () => {
    const { bench } = rig;
    onTestFinished(() => void (bench.clock.aheadMs = 0));
    await fill('ageing', [1000, 1], 'keep = 90d');
    await expectLeft('ageing', [1]);
    bench.clock.aheadMs = 400 * DAY_MS;
    await bench.send('ageing', [JSON.stringify({ n: 0, t: Date.now() - 1000 * DAY_MS })]);
    await bench.drained('ageing');
    await rig.use('ageing', undefined, 'keep = 91d');
    await until(async () => !(await left('ageing')).includes(0));
    expect(await left('ageing')).toEqual([1, 1e6, 1e6 + 1]);
    bench.clock.aheadMs = 0;
    await rig.use('brief', undefined, 'keep = 1s');
    await bench.send('brief', readings(0, 3));
    await bench.drained('brief');
    await until(async () => (await left('brief')).length === 0);
  });

  it('leaves the rows without a time alone while a table without a serial is within keep_rows', async () => {
    await rig.db.sql('CREATE TABLE roomy (n INTEGER, "time" BIGINT)');
    await fill('roomy', [null, 1, null], 'keep_rows = 10');
    await expectLeft('roomy', [0, 1, 2]);
  });

  it('says so if keep finds no time', async () => {
    await rig.db.sql('CREATE TABLE timeless (n INTEGER)');
    await rig.use('timeless', undefined, 'keep = 1d');
    expect(await until(() => rig.bench.logged('TAB-KEEP', 'timeless')[0]?.fields?.error)).toMatch(/column time/);
  });
}
