// What a table promises in every kind of database, judged by the rows that another connection reads.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { SERVER_LIMITS } from '../../../src/features/tables/database.ts';
import { checkTables } from '../../../src/features/tables/doctor.ts';
import { loadConfig } from '../../../src/gateway/config/load.ts';
import { Authority } from '../../harness/certificates.ts';
import { tempFolder } from '../../harness/folders.ts';
import { until } from '../../harness/wait.ts';
import { MEANT } from '../rules/awkward.ts';
import { numbers, readings, type TableBench, tableBench, tableConf } from './bench.ts';
import type { TestDatabase } from './databases.ts';
import { CommitRelay } from './relay.ts';

export interface TableRig {
  db: TestDatabase;
  bench: TableBench;
  /** Makes this table and its rule the only ones. */
  use(name: string, set?: string, keys?: string): Promise<void>;
  /** The column n, once nothing waits. */
  written(name: string, orderBy?: string): Promise<number[]>;
}

export function tableRig(open: () => Promise<TestDatabase>): TableRig {
  const rig = {
    use: (name, set, keys = '') => rig.bench.use(tableConf(name, `${rig.db.keys()}, ${keys}`, set)),
    async written(name, orderBy = 'rowid') {
      await rig.bench.drained(name);
      return (await rig.db.sql(`SELECT n FROM ${name} ORDER BY ${orderBy}`)).map(([n]) => Number(n));
    },
  } as TableRig;
  beforeAll(async () => {
    rig.db = await open();
    // It keeps the thread of a file from ending between the tests.
    rig.bench = await tableBench(`tables.lasting { ${rig.db.keys()} }`);
  });
  afterAll(async () => {
    await rig.bench?.stop();
    await rig.db?.stop();
  });
  return rig;
}

/** What `doctor` says of these tables. */
export function examine(conf: string) {
  return checkTables(loadConfig({ text: { text: conf, dialect: 'hocon' } }).config, '/', true);
}

export function tableContract(rig: TableRig): void {
  const { use, written } = rig;

  it('creates the table, and gives each message one row with its id and time, in order', async () => {
    const { bench, db } = rig;
    const beganMs = Date.now();
    await use('plain');
    for (const qos of [0, 1, 2] as const) await bench.send('plain', readings(400 * qos, 400 * (qos + 1)), qos);
    expect(await written('plain')).toEqual(numbers(0, 1200));
    const [[ids, first, last]] = await db.sql(
      `SELECT count(DISTINCT job_id), ${db.dialect.utc('min("time")')}, ${db.dialect.utc('max("time")')} FROM plain`,
    );
    expect(ids).toBe('1200');
    // The gateway reads the machine's uptime, which is not exact to the millisecond.
    expect(Date.parse(String(first))).toBeGreaterThan(beganMs - 2000);
    expect(Date.parse(String(last))).toBeLessThan(Date.now() + 2000);
    expect(bench.total('rows', 'plain')).toBe(1200);
    expect(bench.logged('TAB-REPEATS', 'plain')).toEqual([]);
  });

  it('stores the topic and the payload as it was sent, without set', async () => {
    const { bench, db } = rig;
    await use('sent', '');
    const texts = ['21.50', '{ "a" : 1 }', 'the pump\'s \\ "valve"; --', '温度 🌡', '', 'x'.repeat(70_000)];
    const binary = ['ff00', '1500', '41000000', '00000000', '00', '3132000000000000', '7b220000', '00'.repeat(16)];
    const padded = ['ON\0', '{"a":1}\0\0', 'RUNNING'.padEnd(16, '\0'), '21.5'.padEnd(9, '\0'), '温度'.padEnd(5, '\0')];
    await bench.send('sent', [...texts, ...padded, ...binary.map((hex) => Buffer.from(hex, 'hex'))]);
    await bench.drained('sent');
    const rows = await db.sql('SELECT topic, payload FROM sent ORDER BY rowid LIMIT 11');
    expect(rows).toEqual([...texts, 'ON', '{"a":1}', 'RUNNING', '21.5', '温度'].map((text) => ['sent', text]));
    // Only SQLite keeps bytes in a column of text.
    const rest = await db.sql(
      `SELECT ${db.server ? 'payload' : `'\\x' || ${db.dialect.hex('payload')}`} FROM sent ORDER BY rowid`,
    );
    expect(rest.slice(11)).toEqual(binary.map((hex) => [`\\x${hex}`]));
  });

  it('stores the value that the device meant', async () => {
    const { bench, db } = rig;
    const columnOf = (i: number): string => (typeof MEANT[i][2] === 'string' ? 's' : 'n');
    const rules = MEANT.map(
      ([source], i) => `rules.r${i} { from = m${i}, to_table = meant, set.${columnOf(i)} = "${source}" }`,
    );
    await bench.use(`tables.meant { ${db.keys()}, commit_interval = 5ms }\n${rules.join('\n')}`);
    for (const [i, [, payload]] of MEANT.entries()) await bench.send(`m${i}`, [payload]);
    await bench.drained('meant');
    const rows = await db.sql('SELECT s, n FROM meant ORDER BY rowid');
    expect(rows.map(([s, n]) => s ?? (n === null ? null : Number(n)))).toEqual(MEANT.map(([, , value]) => value));
  });

  it('chooses types in which nothing is rounded', async () => {
    const { bench, db } = rig;
    const names = ['v', 'big', 'huge', 'ok', 'doc', 'late'];
    const set = [...names.map((name) => `${name} = "payload.${name}"`), 'raw = "b\'\\\\xff\\\\x00\'"'];
    await use('kinds', `${set.join(', ')}, at = "timestamp('2026-05-06T07:08:09.123Z')"`);
    await bench.send('kinds', [
      '{"v":21,"big":9007199254740993,"huge":18446744073709551615,"ok":true,"doc":{"$time":[1,"🌡"]}}',
      '{"v":21.5,"big":-9223372036854775808,"huge":7,"ok":false,"doc":[9007199254740993],"late":0.000012345678}\0',
    ]);
    await bench.drained('kinds');
    const { hex, utc } = db.dialect;
    const digits = (column: string): string => `CAST(${column} AS CHAR(40))`;
    const rows = await db.sql(
      `SELECT v, late, ${digits('big')}, ${digits('huge')}, doc, ${hex('raw')}, ${utc('at')},
        CASE WHEN ok THEN 'yes' ELSE 'no' END FROM kinds ORDER BY rowid`,
    );
    const at = '2026-05-06T07:08:09.123Z';
    expect(rows.map((row) => row.map((value) => value?.replaceAll(' ', '') ?? null))).toEqual([
      ['21', null, '9007199254740993', '18446744073709551615', '{"$time":[1,"🌡"]}', 'ff00', at, 'yes'],
      ['21.5', '0.000012345678', '-9223372036854775808', '7', '[9007199254740993]', 'ff00', at, 'no'],
    ]);
    expect(bench.gateway.rules.list()).toMatchObject([{ passed: 2, failedColumns: 1, dropped: {} }]);
  });

  it("takes a rule's own time in any usual form", async () => {
    const { bench, db } = rig;
    await use('timed', 'time = "payload"');
    const texts = ['2023-11-14T23:13:20.5+01:00', '"1700000000"', '2023-11-15 00:13:20+02', '2023-11-14 22:13:20 UTC'];
    await bench.send('timed', ['1700000000', '1700000000123', ...texts, '2023-11-14T20:00-0200', '-1']);
    await bench.drained('timed');
    const times = await db.sql(`SELECT ${db.dialect.utc('"time"')} FROM timed ORDER BY rowid`);
    expect(times.flat()).toEqual([
      ...['000', '123', '500', '000', '000', '000'].map((ms) => `2023-11-14T22:13:20.${ms}Z`),
      '2023-11-14T22:00:00.000Z',
    ]);
    expect(await bench.reasons('timed')).toEqual([expect.stringContaining('seconds or milliseconds')]);
  });

  it('stores the items of each so that numbers compare as numbers, whichever comes first', async () => {
    const { bench, db } = rig;
    await bench.use(`${tableConf('tags', db.keys(), '')} rules.tags.each = payload`);
    await bench.send('tags', ['{"state":"ON","a":9,"b":100.5,"ok":true,"list":[1]}']);
    await bench.drained('tags');
    expect((await db.sql('SELECT payload FROM tags ORDER BY rowid')).flat()).toEqual([
      'ON',
      '9',
      '100.5',
      'true',
      '[1]',
    ]);
    expect(await db.sql('SELECT "key", value FROM tags WHERE value > 50')).toEqual([['b', '100.5']]);
    expect(bench.gateway.rules.list()).toMatchObject([{ passed: 5, failedColumns: 0 }]);
  });

  it('says so if keep_rows cannot tell which rows are the oldest', async () => {
    const { bench, db } = rig;
    await db.sql(`CREATE TABLE unordered (n INTEGER PRIMARY KEY)${db.server ? '' : ' WITHOUT ROWID'}`);
    await use('unordered', undefined, 'keep_rows = 1');
    await bench.send('unordered', readings(0, 3));
    expect(await written('unordered', 'n')).toEqual([0, 1, 2]);
    expect(await until(() => bench.logged('TAB-KEEP', 'unordered')[0]?.fields?.error)).toMatch(/needs a serial column/);
  });

  it.each([
    ['fields', 'n = "payload.?n.orValue(0)"', '{"n":1}', 1],
    ['number', 'n = "double(payload)"', '1', 1],
    ['text', '', '1', 2],
  ])('gives the clearing of a retained value no row if the rule reads values: %s', async (name, set, text, rows) => {
    const { bench, db } = rig;
    const table = `cleared_${name}`;
    await use(table, set);
    for (const payload of [text, '']) await bench.device.publishAsync(table, payload, { qos: 1, retain: true });
    await bench.drained(table);
    expect(await db.sql(`SELECT count(*) FROM ${table}`)).toEqual([[String(rows)]]);
  });

  it.each([
    ['values', '', 25_000, 'max_values'],
    ['items', 'each = "payload.list"', 10_001, 'items'],
    ['steps', 'where = "payload.list.all(a, payload.list.all(b, a >= b))"', 1000, 'too large'],
  ])('keeps a message with too many %s as a dead letter', async (name, keys, length, reason) => {
    const { bench, db } = rig;
    const table = `many_${name}`;
    await bench.use(`${tableConf(table, db.keys())} rules.${table} { ${keys} }`);
    await bench.send(
      table,
      [length, 1].map((n) => JSON.stringify({ n, list: Array(n).fill(7) })),
    );
    expect([await written(table), await bench.reasons(table)]).toEqual([[1], [expect.stringContaining(reason)]]);
  });

  it('quotes every name', async () => {
    const { bench, db } = rig;
    await use('odd', '"a \\"b\\" `c`?; --" = "payload.n", select = "topic"', 'table = "Order \\"by\\" `x`"');
    await bench.send('odd', readings(1, 2));
    await bench.drained('odd');
    expect(await db.sql('SELECT "a ""b"" `c`?; --", "select" FROM "Order ""by"" `x`"')).toEqual([['1', 'odd']]);
  });

  it('lets two rules fill different columns, and leaves the others their defaults', async () => {
    const { bench, db } = rig;
    await db.sql("CREATE TABLE two (N INTEGER, a VARCHAR(9) DEFAULT 'no a', b VARCHAR(9) DEFAULT 'no b')");
    await bench.use(`${tableConf('two', db.keys(), 'n = "payload.n", a = "topic"')}
      rules.other { from = other, to_table = two, set { b = "topic", n = "payload.n" } }`);
    await Promise.all([bench.send('two', readings(0, 1)), bench.send('other', readings(1, 2))]);
    await bench.drained('two');
    expect(await db.sql('SELECT * FROM two ORDER BY n')).toEqual([
      ['0', 'two', 'no b'],
      ['1', 'no a', 'other'],
    ]);
    expect(bench.logged('TAB-REPEATS', 'two')).toHaveLength(1);
  });

  it("goes on in the table of the site's worker", async () => {
    const { bench, db } = rig;
    await db.sql(
      `CREATE TABLE site (job_id VARCHAR(40) UNIQUE, "time" BIGINT, payload ${db.dialect.bytes}, value REAL)`,
    );
    await use('site', 'payload = "rawPayload", value = "payload"');
    await bench.send('site', ['21.5\0']);
    await bench.drained('site');
    const [[id, time, ...rest]] = await db.sql(`SELECT job_id, "time", ${db.dialect.hex('payload')}, value FROM site`);
    expect([id, ...rest]).toEqual([expect.stringMatching(/^\w{17}$/), '32312e3500', '21.5']);
    expect(Math.abs(Number(time) - Date.now())).toBeLessThan(600_000);
  });

  it('makes dead letters of refused rows alone, and writes each once when it is retried', async () => {
    const { bench, db } = rig;
    await db.sql('CREATE TABLE picky (job_id VARCHAR(40) UNIQUE, n INTEGER UNIQUE CHECK (n < 900))');
    await db.sql('INSERT INTO picky (n) VALUES (7), (250)');
    await use('picky');
    await bench.send('picky', [...readings(0, 150), ...readings(900, 1000), ...readings(150, 300)]);
    expect(await written('picky', 'n')).toEqual(numbers(0, 300));
    const reasons = await bench.reasons('picky');
    expect(reasons).toHaveLength(102);
    for (const reason of reasons) expect(reason).toMatch(/constraint|duplicate/i);
    await db.sql('DELETE FROM picky WHERE job_id IS NULL');
    await bench.ask('POST', '/queues/table:picky/dead-letters/retry');
    expect(await written('picky', 'n')).toEqual(numbers(0, 300));
    expect(await bench.reasons('picky')).toHaveLength(100);
    const { receivers } = (await bench.ask('GET', '/books')) as { receivers: unknown[] };
    expect(receivers).toContainEqual({
      receiver: 'table:picky',
      offered: 400,
      delivered: 300,
      queued: 0,
      dropped: 100,
    });
  });

  it('keeps QoS 0 too while the database is away, says why, and keeps the order through a reload', async () => {
    const { bench, db } = rig;
    await use('patient');
    await bench.send('patient', readings(0, 10));
    await bench.drained('patient');
    const back = await db.away();
    await bench.send('patient', readings(10, 500), 0);
    expect(await until(() => bench.problemOf('patient'))).toMatch(/it is paused: .*(locked|refused)/);
    await use('patient', undefined, 'keep_rows = 5000');
    await bench.send('patient', readings(500, 1500));
    await back();
    expect(await written('patient')).toEqual(numbers(0, 1500));
    expect(bench.problemOf('patient')).toBeUndefined();
  });

  it('creates a dropped table and a dropped column again', async () => {
    const { bench, db } = rig;
    await use('phoenix');
    for (const [i, statement] of ['DROP TABLE phoenix', 'ALTER TABLE phoenix DROP COLUMN n'].entries()) {
      await bench.send('phoenix', readings(i, i + 1));
      expect(await written('phoenix')).toEqual([i]);
      await db.sql(statement);
    }
    await bench.send('phoenix', readings(2, 3));
    expect(await written('phoenix')).toEqual([0, 2]);
    expect(await bench.reasons('phoenix')).toEqual([]);
  });

  it.each([
    ['a word', ['unavailable', 9.5, 21.5]],
    ['a number', [9.5, 'unavailable', 'nan', 'NaN', ' N/A', '', 21.5]],
    ['nothing', [undefined, 'None', 9.5, 'Unknown\0', '21.5']],
  ])('takes words for a missing value as NULL among numbers, if %s comes first', async (first, values) => {
    const { bench, db } = rig;
    const table = `gaps_${first.split(' ').at(-1)}`;
    for (const [i, v] of [...values, 'open', 'Infinity', [1]].entries()) {
      // Each value finds a writer that knows only what the table holds.
      await use(table, 'v = "payload.v"', `keep_rows = ${100 + i}`);
      await bench.send(table, [JSON.stringify({ v })]);
      await bench.drained(table);
    }
    const [row] = await db.sql(`SELECT max(v), avg(v), count(v), count(*) FROM ${table}`);
    expect(row.map(Number)).toEqual([21.5, 15.5, 2, values.length]);
    expect(await bench.reasons(table)).toEqual(Array(3).fill(expect.stringContaining('takes numbers')));
  });

  it('gives a column of text such words as they are, and other columns NULL', async () => {
    const { bench, db } = rig;
    await use('worded', 'a = "payload.a", b = "string(payload.b)", c = "payload.c", d = "rawPayload", e = "payload.e"');
    await bench.send('worded', ['{"a":"on","b":"unknown","c":true}']);
    await bench.drained('worded');
    await bench.send('worded', ['{"a":"unknown","b":7,"c":"unknown","e":1}', '{"c":false,"e":"unknown"}']);
    await bench.drained('worded');
    expect(await db.sql('SELECT a, b FROM worded ORDER BY rowid LIMIT 2')).toEqual([
      ['on', 'unknown'],
      ['unknown', '7'],
    ]);
    expect(await db.sql('SELECT count(c), count(e), count(*) FROM worded')).toEqual([['2', '1', '3']]);
    await use('whole', '');
    await bench.send('whole', ['unknown']);
    await bench.drained('whole');
    expect(await db.sql('SELECT payload FROM whole')).toEqual([['unknown']]);
  });

  it('warns of a number for a column that text has made before a restart', async () => {
    const { bench } = rig;
    for (const [i, payload] of ['{"n":"starting"}', '{"n":9.5}'].entries()) {
      await use('spoilt', undefined, `keep_rows = ${10 + i}`);
      await bench.send('spoilt', [payload]);
      await bench.drained('spoilt');
      expect(bench.logged('TAB-MIXED', 'spoilt')).toHaveLength(i);
    }
  });

  it('goes on after a payload of any depth, as text and as a value', async () => {
    const { bench, db } = rig;
    await db.sql(`CREATE TABLE deep (n INTEGER, raw ${db.dialect.json}, doc ${db.dialect.json})`);
    await use('deep', 'n = "payload.n", raw = "rawPayload", doc = "payload.doc"');
    const depths = [200, 1000, 2000, 3000, 4000, 6000, 16_000];
    const nested = depths.map((depth) => `{"n":1,"doc":${'['.repeat(depth)}${']'.repeat(depth)}}`);
    await bench.send('deep', [...nested, '{"n":2}']);
    const rows = await written('deep', 'n');
    expect([rows.at(-1), rows.length + (await bench.reasons('deep')).length]).toEqual([2, depths.length + 1]);
    expect(bench.total('failures', 'deep')).toBe(0);
  });

  it('keeps the newest keep_rows rows', async () => {
    const { bench, db } = rig;
    await use('bounded');
    await bench.send('bounded', readings(0, 2500));
    await bench.drained('bounded');
    await use('bounded', undefined, 'keep_rows = 100');
    const isTrimmed = async () => (await db.sql('SELECT count(*) FROM bounded'))[0][0] === '100';
    await until(isTrimmed);
    await bench.send('bounded', readings(2500, 2550));
    await bench.drained('bounded');
    await until(isTrimmed);
    expect(await written('bounded')).toEqual(numbers(2450, 2550));
  });
}

/** What only a server can do to a table. It comes last, since it leaves TLS on, which a relay cannot read. */
export function serverContract(rig: TableRig): void {
  const { use, written } = rig;
  const server = () => rig.db.server ?? expect.unreachable();

  it('writes no row twice when the answer to a commit is lost, also for a user who may only insert', async () => {
    const { bench, db } = rig;
    const relay = await CommitRelay.to(server());
    onTestFinished(() => relay.close());
    await db.sql('CREATE TABLE doubted (job_id VARCHAR(40) UNIQUE, n INTEGER)');
    const url = (await server().addUser('blind', 'pw')).replace(String(server().port), String(relay.port));
    await db.sql('GRANT INSERT ON doubted TO blind');
    for (const [i, keys] of [db.keys(relay.port), `url = "${url}", password = pw`].entries()) {
      await bench.use(tableConf('doubted', keys));
      relay.losing = 2;
      await bench.send('doubted', readings(100 * i, 100 * (i + 1)));
      expect(await written('doubted', 'n')).toEqual(numbers(0, 100 * (i + 1)));
    }
    expect(relay.lost).toBeGreaterThanOrEqual(2);
    expect(await bench.reasons('doubted')).toEqual([]);
  });

  it.each(['rows', 'keys'])('needs few round trips for devices that its list lacks, in a table of %s', async (kind) => {
    const { bench, db } = rig;
    const relay = await CommitRelay.to(server());
    onTestFinished(() => relay.close());
    const [table, isKeyed] = [`listed_${kind}`, kind === 'keys'];
    const isKnown = (d: number): boolean => d % 11 !== 3;
    await db.sql(`CREATE TABLE of_${kind} (d INTEGER PRIMARY KEY)`);
    await db.sql(`INSERT INTO of_${kind} VALUES ${numbers(0, 55).flatMap((d) => (isKnown(d) ? `(${d})` : []))}`);
    await db.sql(`CREATE TABLE ${table} (id ${db.dialect.serial} PRIMARY KEY, job_id VARCHAR(40) UNIQUE, n INTEGER,
      d INTEGER ${isKeyed ? 'UNIQUE' : ''}, FOREIGN KEY (d) REFERENCES of_${kind} (d) ${db.dialect.deferred ?? ''})`);
    const keys = `${db.keys(relay.port)}, commit_interval = 100ms${isKeyed ? ', key = d' : ''}`;
    await bench.use(tableConf(table, keys, 'n = "payload.n", d = "int(payload.n) % 55"'));
    for (let round = 0; round < 3; round++) {
      relay.roundTrips = 0;
      await bench.send(table, readings(55 * round, 55 * (round + 1)));
      await bench.drained(table);
    }
    // A search by halving takes over 200. The bound leaves room for a round that falls into several batches.
    expect(relay.roundTrips).toBeLessThan(80);
    // The rows come again after a lost answer.
    relay.losing = 1;
    await bench.send(table, readings(165, 220));
    expect(await written(table, 'id')).toEqual(numbers(isKeyed ? 165 : 0, 220).filter(isKnown));
    expect(await bench.reasons(table)).toEqual(Array(20).fill(expect.stringMatching(/foreign key/i)));
  });

  it('stores the same values whether or not a row beside them is refused', async () => {
    const { bench, db } = rig;
    await db.sql('CREATE TABLE beside (job_id VARCHAR(40) UNIQUE, n INTEGER CHECK (n >= 0))');
    const set = 'n = "payload.n", s = "payload.s", v = "payload.v", big = "payload.big", raw = "fromHex(payload.raw)"';
    await use('beside', `${set}, doc = "payload.doc", at = "timestamp(payload.at)"`);
    const values = [
      String.raw`"s":"'); DELETE FROM beside; -- \\' ? $1 🌡","v":0.1,"big":18446744073709551615,"raw":"00ff27"`,
      '"s":"","v":-1.5e-300,"big":-9007199254740993,"raw":"","doc":{"a":["é"]},"at":"2027-01-04T05:06:07.089Z"',
    ];
    const rowsFrom = (first: number): string[] => values.map((members, i) => `{"n":${first + i},${members}}`);
    for (const rows of [rowsFrom(0), ['{"n":-1}', ...rowsFrom(2), '{"n":-1}']]) {
      await bench.send('beside', rows);
      await bench.drained('beside');
    }
    const rows = await db.sql(`SELECT s, v, big, ${db.dialect.hex('raw')}, doc, at FROM beside ORDER BY n`);
    expect([rows.slice(2), (await bench.reasons('beside')).length]).toEqual([rows.slice(0, 2), 2]);
  });

  it('writes no row twice if the time is in its key and the clock is set after a lost answer', async () => {
    const { bench, db } = rig;
    const relay = await CommitRelay.to(server());
    onTestFinished(() => relay.close());
    await db.sql(
      `CREATE TABLE stepped ("time" ${db.dialect.time}, job_id VARCHAR(40), n INTEGER, UNIQUE ("time", job_id))`,
    );
    await bench.use(tableConf('stepped', `${db.keys(relay.port)}, commit_interval = 200ms`));
    relay.losing = 1;
    relay.onLost = () => (bench.clock.aheadMs = 400 * 24 * 3_600_000);
    onTestFinished(() => void (bench.clock.aheadMs = 0));
    await bench.send('stepped', readings(0, 50));
    expect([await written('stepped', 'n'), relay.lost]).toEqual([numbers(0, 50), 1]);
  });

  it('writes rows with times of their own once, even the first and the last that there are', async () => {
    const { bench, db } = rig;
    const relay = await CommitRelay.to(server());
    onTestFinished(() => relay.close());
    await db.sql(
      `CREATE TABLE extreme ("time" ${db.dialect.time} NULL, job_id VARCHAR(40), n INTEGER, UNIQUE ("time", job_id))`,
    );
    await bench.use(tableConf('extreme', db.keys(relay.port), 'n = "payload.n", time = "payload.t"'));
    relay.losing = 1;
    const times = [null, '0001-01-01T00:00:00Z', '9999-12-31T23:59:59Z', 1_700_000_000];
    await bench.send(
      'extreme',
      times.map((t, n) => JSON.stringify({ n, t })),
    );
    expect([await written('extreme', 'n'), relay.lost]).toEqual([numbers(0, 4), 1]);
  });

  it('goes on if the line dies before a COMMIT, although the server never hears of that', async () => {
    const { bench, db } = rig;
    const relay = await CommitRelay.to(server());
    onTestFinished(() => relay.close());
    await bench.use(tableConf('orphaned', db.keys(relay.port)));
    relay.orphaning = 1;
    await bench.send('orphaned', readings(0, 50));
    expect([await written('orphaned'), relay.orphaned]).toEqual([numbers(0, 50), 1]);
  });

  it('pauses for a wrong password and for missing rights, which doctor finds too, and shows no password', async () => {
    const { bench, db } = rig;
    const file = join(tempFolder({ password: 'wrong-s3cret\n' }), 'password');
    const conf = tableConf(
      'guarded',
      `url = "${await server().addUser('guest', 's3cret')}", password_file = "${file}"`,
    );
    await db.sql('CREATE TABLE guarded (n INTEGER)');
    await db.sql('GRANT SELECT ON guarded TO guest');
    await bench.use(conf);
    expect(await until(() => bench.problemOf('guarded'))).toMatch(/password/);
    expect(await examine(conf)).toMatchObject([{ state: 'fail', text: expect.stringMatching(/password/) }]);
    await bench.send('guarded', readings(0, 20));
    writeFileSync(file, 's3cret\r\n\n\n');
    await until(() => /permission denied|command denied/.test(bench.problemOf('guarded') ?? ''));
    expect(await examine(conf)).toMatchObject([{ state: 'fail', text: expect.stringMatching(/denied/) }]);
    expect(await examine(conf.replace('password_file', 'table = absent, password_file'))).toMatchObject([
      { state: 'fail' },
    ]);
    await db.sql('GRANT INSERT ON guarded TO guest');
    expect(await written('guarded', 'n')).toEqual(numbers(0, 20));
    expect(await examine(conf)).toMatchObject([{ state: 'ok' }, { state: 'warn' }]);
    expect(JSON.stringify([bench.messages, await bench.ask('GET', '/queues')])).not.toContain('s3cret');
  });

  it('fails doctor without the rights that a missing column and keep_rows need', async () => {
    const { db } = rig;
    const keys = `url = "${await server().addUser('clerk', 'pw')}", password = pw`;
    await db.sql('CREATE TABLE ledger (job_id VARCHAR(40) UNIQUE, n INTEGER)');
    await db.sql('GRANT INSERT ON ledger TO clerk');
    const [wider, bounded] = ['n = topic, m = topic', ', keep_rows = 5'];
    expect(await examine(tableConf('ledger', keys))).toMatchObject([{ state: 'ok' }]);
    expect(await examine(tableConf('ledger', keys, wider))).toMatchObject([
      { state: 'fail', text: expect.stringContaining('columns m cannot be added') },
    ]);
    expect(await examine(tableConf('ledger', keys + bounded))).toMatchObject([
      { state: 'fail', text: expect.stringContaining('keep_rows') },
    ]);
    expect(await examine(tableConf('ledger', db.keys() + bounded, wider))).toMatchObject([{ state: 'ok' }]);
    await db.sql("INSERT INTO ledger VALUES ('a', 1)");
    expect(await db.sql('SELECT * FROM ledger')).toEqual([['a', '1']]);
  });

  it('leaves no time to the guesses of the server, and warns if its column is coarser', async () => {
    const { bench, db } = rig;
    await db.sql('CREATE TABLE coarse (n INTEGER, at TIMESTAMP(0) NULL, day DATE)');
    await use('coarse', ['n', 'at', 'day'].map((name) => `${name} = "payload.${name}"`).join(', '));
    const bad = ['{"at":"04.01.2027 10:00:00"}', '{"day":"01/04/2027"}', '{"day":"2027-02-30"}'];
    await bench.send('coarse', ['{"n":1,"at":"2027-01-04T10:00:00.000Z","day":"2027-01-04"}', ...bad]);
    expect(await written('coarse', 'n')).toEqual([1]);
    expect(await bench.reasons('coarse')).toEqual(bad.map(() => expect.stringContaining('ISO 8601')));
    expect(bench.logged('TAB-ROUNDED', 'coarse')).toEqual([]);
    await bench.send('coarse', ['{"n":2,"at":"2027-01-04T10:00:00.1Z","day":"2027-01-04T00:30:00+01:00"}']);
    await bench.drained('coarse');
    expect(await db.sql("SELECT count(*) FROM coarse WHERE day = '2027-01-04'")).toEqual([['2']]);
    expect(bench.logged('TAB-ROUNDED', 'coarse').map(({ fields }) => fields?.column)).toEqual(['at', 'day']);
  });

  it('makes a dead letter of a row on which a trigger fails', async () => {
    const { bench, db } = rig;
    await db.sql('CREATE TABLE hooked (n INTEGER)');
    const { raise } = server().inTrigger;
    await server().addTrigger(
      'hooked',
      `IF NEW.n = 1 THEN ${raise}; END IF; IF (SELECT 0 UNION SELECT 1 FROM (SELECT 1) t WHERE NEW.n = 3) > 5 THEN ${raise}; END IF`,
    );
    await use('hooked');
    await bench.send('hooked', readings(0, 5));
    expect(await written('hooked', 'n')).toEqual([0, 2, 4]);
    expect(await bench.reasons('hooked')).toHaveLength(2);
  });

  it('writes each row once if a whole batch takes too long, even without job_id', async () => {
    const { bench, db } = rig;
    await db.sql('CREATE TABLE slow (n INTEGER)');
    // Only a statement with both rows is slow.
    const { note, noted, sleep } = server().inTrigger;
    await server().addTrigger(
      'slow',
      `IF NEW.n = 300 THEN ${note}; END IF; IF NEW.n = 700 AND ${noted} THEN ${sleep(SERVER_LIMITS.answerMs / 1000 + 1)}; END IF`,
    );
    await use('slow', undefined, 'commit_interval = 1h');
    await until(() => bench.logged('TAB-REPEATS', 'slow').length > 0);
    await bench.send('slow', readings(0, 1000));
    expect(await written('slow', 'n')).toEqual(numbers(0, 1000));
    expect(bench.total('failures', 'slow')).toBeGreaterThan(0);
  });

  it('is left unchanged by doctor', async () => {
    expect(await examine(tableConf('unborn', rig.db.keys()))).toMatchObject([{ state: 'ok' }]);
    await expect(rig.db.sql('SELECT 1 FROM unborn')).rejects.toThrow(/exist/);
  });

  it('refuses what a narrow column would change, and warns of declared rounding', async () => {
    const { bench, db } = rig;
    await db.sql('CREATE TABLE narrow (n INTEGER, s VARCHAR(3), f DOUBLE PRECISION, d NUMERIC(5, 1))');
    await use('narrow', ['n', 's', 'f', 'd'].map((name) => `${name} = "payload.${name}"`).join(', '));
    const bad = [
      '{"n":21.5}',
      '{"n":"21.5"}',
      '{"n":"x"}',
      '{"n":3000000000}',
      '{"s":"long"}',
      '{"f":9007199254740993}',
    ];
    await bench.send('narrow', ['{"n":1,"d":21.5}', ...bad]);
    expect(await written('narrow', 'n')).toEqual([1]);
    expect(await bench.reasons('narrow')).toHaveLength(bad.length);
    expect(bench.logged('TAB-ROUNDED', 'narrow')).toEqual([]);
    await bench.send('narrow', ['{"n":2,"d":21.55}', '{"n":3,"d":21.56}']);
    expect(await written('narrow', 'n')).toEqual([1, 2, 3]);
    expect(bench.logged('TAB-ROUNDED', 'narrow')).toMatchObject([{ fields: { column: 'd' } }]);
  });

  it('pauses for a locked table and for a silent server, and holds up no other table', async () => {
    const { bench, db } = rig;
    const relay = await CommitRelay.to(server());
    onTestFinished(() => relay.close());
    const names = ['locked', 'muted', 'free'];
    await bench.use(names.map((name) => tableConf(name, db.keys(name === 'muted' ? relay.port : undefined))).join(''));
    for (const name of names) await bench.send(name, readings(0, 1));
    for (const name of names) await bench.drained(name);
    const release = await server().lock('locked');
    relay.isSilent = true;
    for (const name of names) await bench.send(name, readings(1, 50));
    expect(await written('free')).toEqual(numbers(0, 50));
    expect(await until(() => bench.problemOf('locked'))).toMatch(/lock/i);
    expect(await until(() => bench.problemOf('muted'))).toMatch(/no answer/);
    await release();
    relay.mend();
    for (const name of names) expect(await written(name)).toEqual(numbers(0, 50));
  });

  it('verifies the server with ssl, and uses its TLS without (needs openssl)', async () => {
    const { bench, db } = rig;
    const [authority, stranger] = [new Authority(), new Authority('Other')];
    const secured = (ssl: string, keys = db.keys()): string => tableConf('secured', `${keys}, ssl { ${ssl} }`);
    const trusting = `cacertfile = "${authority.ca}"`;
    expect(await examine(secured('verify_peer = false'))).toMatchObject([{ state: 'fail' }]);
    await server().useTls(authority.issue({ name: 'db', alt: ['DNS:localhost'] }));
    expect(await examine(secured(trusting))).toMatchObject([{ state: 'fail' }]);
    expect(await examine(secured(trusting, db.keys().replace('127.0.0.1', 'localhost')))).toMatchObject([
      { state: 'ok' },
    ]);
    await server().useTls(authority.issue({ name: 'db', alt: ['IP:127.0.0.1'] }));
    expect(await examine(secured(`cacertfile = "${stranger.ca}"`))).toMatchObject([{ state: 'fail' }]);
    expect(await examine(secured('verify_peer = false'))).toMatchObject([{ state: 'ok' }]);
    const url = await server().addUser('prudent', 'pw');
    await db.sql('CREATE TABLE preferred (n INTEGER)');
    await db.sql('GRANT INSERT ON preferred TO prudent');
    await bench.use(tableConf('preferred', `url = "${url}", password = pw`));
    await bench.send('preferred', readings(0, 1));
    expect([await written('preferred', 'n'), await server().usesTls('prudent')]).toEqual([[0], true]);
    await bench.use(secured(trusting));
    await bench.send('secured', readings(0, 3));
    expect(await written('secured')).toEqual([0, 1, 2]);
  });
}
