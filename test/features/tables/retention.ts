// What `keep` and `keep_rows` delete in every kind of database, and what they must leave.
import { expect, it, onTestFinished } from 'vitest';
import { until } from '../../harness/wait.ts';
import { numbers, readings, tableBench, tableConf } from './bench.ts';
import type { TableRig } from './contract.ts';

const DAY_MS = 24 * 3_600_000;
const DIGITS = `(${numbers(0, 10)
  .map((d) => `SELECT ${d} AS d`)
  .join(' UNION ALL ')})`;

export function retentionContract(rig: TableRig, isServer = true): void {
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

  it('deletes by age, but no row from the future, and none whose age is unknown', async () => {
    const unset = Date.now() / DAY_MS - 1;
    await fill('aged', [null, unset, 200, null, 91, null, 89, -4000, null, 1000, unset, 0], 'keep = 90d');
    await expectLeft('aged', [0, 1, 3, 5, 6, 7, 8, 10, 11]);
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

  /** Waits for a whole pass of `keep`, which alone deletes a row that another program has dated long ago. */
  async function passOver(table: string, time = "'2020-01-02 00:00:00'"): Promise<void> {
    for (const keep of ['91d', '90d']) {
      await rig.db.sql(`INSERT INTO ${table} (n, "time") VALUES (-1, ${time})`);
      await rig.use(table, 'n = "payload.n", time = "payload.?t.orValue(now)"', `keep = ${keep}`);
      await until(async () => !(await left(table)).includes(-1));
      await rig.bench.send(table, readings(1e6, 1e6 + 1));
      await rig.bench.drained(table);
    }
  }
  const ownRows = async (table: string): Promise<number[]> => (await left(table)).filter((n) => n < 1e6);

  it('deletes no row because the clock is set forward', async () => {
    const { bench } = rig;
    onTestFinished(() => void (bench.clock.aheadMs = 0));
    await fill('ageing', [1000, 1], 'keep = 90d');
    await expectLeft('ageing', [1]);
    bench.clock.aheadMs = 400 * DAY_MS;
    await passOver('ageing');
    expect(await ownRows('ageing')).toEqual([1]);
  });

  if (isServer)
    it("deletes no row that is young by the server's clock, if the box has always been ahead", async () => {
      const { bench } = rig;
      onTestFinished(() => void (bench.clock.aheadMs = 0));
      await fill('outvoted', [1000, 1], '');
      bench.clock.aheadMs = 400 * DAY_MS;
      await passOver('outvoted');
      expect(await ownRows('outvoted')).toEqual([1]);
    });

  it.each([
    ['serial', ''],
    ['plain', 'job_id VARCHAR(40) UNIQUE, n INTEGER, "time" TIMESTAMP NULL'],
  ])('keeps what a board with an old date has written, once it is set, in a %s table', async (kind, columns) => {
    const { bench, db } = rig;
    const table = `board_${kind}`;
    onTestFinished(() => void (bench.clock.aheadMs = 0));
    if (columns !== '') await db.sql(`CREATE TABLE ${table} (${columns})`);
    await rig.use(table, 'n = "payload.n", time = "now"', 'keep = 90d');
    for (const [n, days] of [0, -700, 0].entries()) {
      bench.clock.aheadMs = days * DAY_MS;
      await bench.send(table, readings(n, n + 1));
      await bench.drained(table);
    }
    await passOver(table);
    expect(await ownRows(table)).toEqual([0, 1, 2]);
  });

  it('deletes rows with wrong times, or none, only when keep has really passed since they came', async () => {
    const { bench } = rig;
    const set = 'n = "payload.n", time = "payload.t"';
    await rig.use('wrong', set, 'keep = 90d');
    const times = [5, 6, null, '2021-03-04T05:06:07Z', Date.now()];
    await bench.send(
      'wrong',
      times.map((t, n) => JSON.stringify({ n, t })),
    );
    await bench.drained('wrong');
    await passOver('wrong');
    expect(await ownRows('wrong')).toEqual(numbers(0, 5));
    await rig.use('wrong', set, 'keep = 1s');
    await until(async () => (await left('wrong')).length === 0);
  });

  it("keeps the newest rows if the user's own key wraps", async () => {
    const { bench, db } = rig;
    await db.sql(`CREATE TABLE wrapped (id ${db.dialect.serial} PRIMARY KEY, n INTEGER, "time" BIGINT)`);
    const set = 'id = "int(payload.n) % 100 + 1", n = "payload.n", time = "1700000000000 + int(payload.n)"';
    await rig.use('wrapped', set);
    await bench.send('wrapped', readings(80, 105));
    await bench.drained('wrapped');
    await rig.use('wrapped', set, 'keep_rows = 10');
    await until(async () => (await left('wrapped')).length <= 10);
    expect(await left('wrapped')).toEqual(numbers(95, 105));
  });

  it('keeps the newest rows of a table without a serial if their time falls back', async () => {
    const { bench, db } = rig;
    await db.sql(`CREATE TABLE fallen (n INTEGER PRIMARY KEY, "time" BIGINT)${db.server ? '' : ' WITHOUT ROWID'}`);
    await rig.use('fallen', 'n = "payload.n", time = "payload.t"', 'keep_rows = 3');
    for (const [n, day] of [5, 6, 7, 1, 2, 3].entries()) {
      await bench.send('fallen', [JSON.stringify({ n, t: Date.UTC(2024, 0, day) })]);
      await bench.drained('fallen');
    }
    expect((await left('fallen')).slice(-3)).toEqual([3, 4, 5]);
  });

  /** A table without a serial, in which every fourth of these rows has the time that `wrong` gives. */
  async function feed(
    table: string,
    keys: string,
    rows: readonly number[],
    wrong: (n: number) => number,
  ): Promise<void> {
    const { bench, db } = rig;
    const columns = `n INTEGER PRIMARY KEY, "time" ${table.endsWith('bigint') ? 'BIGINT' : `${db.dialect.time} NULL`}`;
    await db.sql(`CREATE TABLE IF NOT EXISTS ${table} (${columns})${db.server ? '' : ' WITHOUT ROWID'}`);
    await rig.use(table, 'n = "int(payload.n)", time = "payload.t"', keys);
    for (const n of rows) {
      await bench.send(table, [JSON.stringify({ n, t: n % 4 === 0 ? wrong(n) : Date.now() - (100 - n) * 10_000 })]);
      await bench.drained(table);
    }
  }

  it.each([
    ['1970', 100],
    ['2021', 1_620_000_000],
    ['bigint', 1_620_000_000],
  ])('obeys keep_rows without a serial, although one device counts wrongly: %s', async (name, from) => {
    await feed(`behind_${name}`, 'keep_rows = 5', numbers(0, 24), (n) => from + 10 * n);
    await until(async () => (await left(`behind_${name}`)).length <= 6);
    expect((await left(`behind_${name}`)).slice(-5)).toEqual(numbers(19, 24));
  });

  it('says so if a clock that stands still holds up keep_rows', async () => {
    await feed('still', 'keep_rows = 2', [1, 2, ...numbers(1, 8).map((n) => 4 * n)], () => 1_620_000_000);
    expect(await until(() => rig.bench.logged('TAB-KEEP', 'still')[0]?.fields?.error)).toMatch(/serial column/);
  });

  it('obeys keep without a serial, and spares the new rows of a device that is years behind', async () => {
    await feed('lagging', '', [1], () => 0);
    await rig.db.sql(`UPDATE lagging SET "time" = '2024-01-01 00:00:00'`);
    await feed('lagging', 'keep = 91d', [4, 5], () => 1_620_000_000);
    await rig.db.sql(`INSERT INTO lagging VALUES (2, '2024-01-01 00:00:00')`);
    await feed('lagging', 'keep = 90d', [], () => 0);
    await until(async () => (await left('lagging')).length <= 2);
    expect(await left('lagging')).toEqual([4, 5]);
  });

  it.each([
    ['shortened', 4],
    ['restored', 0],
  ])('deletes old rows, or says why not, if the table is %s after keep has begun', async (table, before) => {
    const { bench, db } = rig;
    const set = 'n = "payload.n", time = "payload.?t.orValue(now)"';
    await rig.use(table, set);
    await bench.send(table, readings(0, before));
    await bench.drained(table);
    await rig.use(table, set, 'keep = 91d');
    await bench.send(table, readings(4, 5));
    await bench.drained(table);
    await db.sql(`DELETE FROM ${table} WHERE n > 1`);
    await db.sql(`INSERT INTO ${table} (n, job_id) VALUES (2, 'earlier')`);
    if (db.server && before > 0) await db.sql(`UPDATE ${table} SET rowid = 4 WHERE n = 2`);
    await db.sql(`UPDATE ${table} SET "time" = '2024-01-01 00:00:00'`);
    await bench.send(table, ['{"n":9,"t":"2021-03-04T05:06:07Z"}']);
    await bench.drained(table);
    await rig.use(table, set, 'keep = 90d');
    if (db.server) expect(await until(() => bench.logged('TAB-KEEP', table)[0]?.fields?.error)).toMatch(/with SQL/);
    else await until(async () => (await left(table)).length <= 1);
    expect(await left(table)).toContain(9);
  });

  it('says in a dry run how many rows would go, and deletes none', async () => {
    const { bench, db } = rig;
    await fill('warned', numbers(0, 151), '');
    const warningsOf = (keys: string) => bench.dryRun(tableConf('warned', `${db.keys()}, ${keys}`));
    expect(await warningsOf('keep = "6 minutes"')).toEqual(['tables.warned: 150 of its 151 rows would be deleted']);
    expect(await warningsOf('keep_rows = 100')).toEqual(['tables.warned: 51 of its 151 rows would be deleted']);
    expect(await warningsOf('keep = "6 months"')).toEqual([]);
    expect(await warningsOf('keep = 1d, table = unmade')).toEqual([]);
    expect(await left('warned')).toHaveLength(151);
    await expect(db.sql('SELECT 1 FROM unmade')).rejects.toThrow();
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
