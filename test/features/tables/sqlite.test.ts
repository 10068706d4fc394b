// Tables in an SQLite file, and what the gateway shows of any table.
import { existsSync, readdirSync, renameSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { openDatabase } from '../../../src/core/store/sqlite/driver.ts';
import type { AgeLimit } from '../../../src/features/tables/ageing.ts';
import { SqliteTable } from '../../../src/features/tables/sqlite.ts';
import { SqliteFile } from '../../../src/features/tables/sqlite-file.ts';
import { TableWriter } from '../../../src/features/tables/writer.ts';
import { tempFolder } from '../../harness/folders.ts';
import { until } from '../../harness/wait.ts';
import { numbers, readings, tableBench, tableConf } from './bench.ts';
import { examine, tableContract, tableRig } from './contract.ts';
import { sqlite } from './databases.ts';
import { keyContract } from './keys.ts';
import { retentionContract } from './retention.ts';

const rig = tableRig(sqlite);
tableContract(rig);
retentionContract(rig, false);
keyContract(rig, false);

function read(file: string, sql: string): unknown[] {
  const db = openDatabase(file);
  const rows = db.prepare(sql, true).all([]).flat();
  db.close();
  return rows;
}

it('gives the room of deleted rows back, and follows a file that is moved away', async () => {
  const { bench } = rig;
  const file = join(tempFolder(), 'new/own.db');
  const sizeOf = (name: string): number => (existsSync(name) ? statSync(name).size : 0);
  await bench.use(tableConf('own', `path = "${file}"`, ''));
  await bench.send('own', Array(1500).fill('x'.repeat(4000)));
  await bench.drained('own');
  expect(sizeOf(file)).toBeGreaterThan(2_000_000);
  await bench.use(tableConf('own', `path = "${file}", keep_rows = 10`, ''));
  await until(() => sizeOf(file) < 300_000);
  await bench.send('own', ['last']);
  await bench.drained('own');
  renameSync(file, `${file}.old`);
  await bench.send('own', ['first']);
  await bench.drained('own');
  expect(read(`${file}.old`, 'SELECT payload FROM own ORDER BY rowid DESC LIMIT 1')).toEqual(['last']);
  expect(read(file, 'SELECT payload FROM own')).toEqual(['first']);
  expect(read(file, 'PRAGMA journal_mode')).toEqual(['wal']);
});

it('looks for repeats only within the times of a batch, if its key begins with the time', async () => {
  const { db } = rig;
  await db.sql(`CREATE TABLE narrowed (time TEXT, job_id TEXT, n, UNIQUE (time, job_id))`);
  const asked: unknown[][] = [];
  const table = new SqliteTable(new SqliteFile((db as Awaited<ReturnType<typeof sqlite>>).file), 'narrowed');
  const find = table.find.bind(table);
  table.find = (column, ids, where) => {
    asked.push(where.map(([, test, value]) => `${test} ${value}`));
    return find(column, ids, where);
  };
  const timesMs = [Date.UTC(2027, 0, 1), Date.UTC(2027, 0, 1, 1)];
  const batch = {
    rows: ['{"n":0}', '{"n":1}'],
    jobIds: ['a', 'b'],
    timesMs,
    shownMs: [5000, timesMs[1]],
    nowMs: Date.now(),
    mayWait: true,
  };
  for (const given of [{ ...batch, timesMs: batch.shownMs }, batch]) {
    asked.length = 0;
    await new TableWriter(table, { key: null, keepRows: 0, keepMs: 0 }, Date.now).write(given);
  }
  expect(asked).toEqual([
    ['>= 1970-01-01T00:00:04.000Z', '<= 1970-01-01T00:00:06.000Z'],
    ['>= 2026-12-31T23:59:59.000Z', '<= 2027-01-01T01:00:01.000Z'],
  ]);
  expect(await db.sql('SELECT n FROM narrowed ORDER BY n')).toEqual([['0'], ['1']]);
});

it('deletes as soon as a full disk has room again', async () => {
  const { db } = rig;
  await db.sql("CREATE TABLE crammed (time TEXT, n); INSERT INTO crammed VALUES ('2024-01-01T00:00:00.000Z', 1)");
  const file = new SqliteFile((db as Awaited<ReturnType<typeof sqlite>>).file);
  const writer = new TableWriter(new SqliteTable(file, 'crammed'), { key: null, keepRows: 0, keepMs: 1000 }, Date.now);
  const write = () =>
    writer.write({ rows: ['{"n":2}'], jobIds: [null], timesMs: [Date.now()], shownMs: [0], nowMs: 0, mayWait: false });
  file.use((open) => open.exec('PRAGMA query_only = 1'));
  const trim = (limit: AgeLimit | null) => writer.trim({ limit, filled: [] });
  const mark = { serial: '1', row: '2024-01-01T00:00:00.000Z' };
  let limit: AgeLimit | null = { cutoffMs: Date.UTC(2025, 0, 1), mark, isMarkOld: false, written: [], isStuck: false };
  while ((await trim(limit)).needsTrim) limit = null;
  expect((await write()).problem).toMatch(/readonly/);
  file.use((open) => open.exec('PRAGMA query_only = 0'));
  for (let { needsTrim } = await write(); needsTrim; ) ({ needsTrim } = await trim(null));
  expect(await db.sql('SELECT n FROM crammed')).toEqual([['2']]);
});

it('leaves a file that is no database alone, says so before any row comes, and holds up no other file', async () => {
  const { bench, db } = rig;
  const folder = tempFolder({ 'notes.db': 'These are my notes, which must stay as they are.' });
  const conf = tableConf('notes', `path = "${folder}/notes.db"`);
  expect(await examine(conf)).toMatchObject([{ state: 'fail' }]);
  expect(readdirSync(folder)).toEqual(['notes.db']);
  await bench.use(conf + tableConf('beside', db.keys()));
  expect(await until(() => bench.problemOf('notes'))).toMatch(/notes\.db: file is not a database/);
  await bench.send('beside', readings(0, 5));
  expect(await rig.written('beside')).toEqual(numbers(0, 5));
  writeFileSync(`${folder}/notes.db`, '');
  await until(() => bench.problemOf('notes') === undefined);
});

it('makes a dead letter of a row on which a function of the table fails', async () => {
  await rig.db.sql("CREATE TABLE parsed (n, doc CHECK (json_extract(doc, '$.a') > 0))");
  await rig.use('parsed', 'n = "payload.n", doc = "payload.doc"');
  await rig.bench.send('parsed', ['{"n":1,"doc":"{"}', '{"n":2,"doc":{"a":1}}']);
  expect(await rig.written('parsed')).toEqual([2]);
  expect(await rig.bench.reasons('parsed')).toEqual(['malformed JSON']);
});

it('keeps text in a column whose type SQLite does not know, or that holds text already', async () => {
  await rig.db.sql("CREATE TABLE loose (a JSON, b STRING, c); INSERT INTO loose (c) VALUES (1), ('on'), (2)");
  await rig.use('loose', 'a = "payload", b = "payload", c = "payload"');
  await rig.bench.send('loose', ['off', 'unknown']);
  await rig.bench.drained('loose');
  expect((await rig.db.sql('SELECT * FROM loose LIMIT 2 OFFSET 3')).join()).toBe('off,off,off,unknown,unknown,unknown');
});

it('goes on giving text to the columns that an earlier release has given some', async () => {
  await rig.db.sql(`CREATE TABLE mixed (worded, both NUMERIC, gappy NUMERIC);
    INSERT INTO mixed VALUES (NULL, 21.5, 21.5), ('none', 'ON', 'unavailable')`);
  await rig.use('mixed', 'worded = "payload.a", both = "payload.b", gappy = "payload.a"');
  await rig.bench.send('mixed', ['{"a":"none","b":"OFF"}', '{"a":"NA","b":22}', '{"a":"hot"}']);
  await rig.bench.drained('mixed');
  expect(await rig.db.sql('SELECT worded, both, typeof(gappy) FROM mixed WHERE rowid > 2')).toEqual([
    ['none', 'OFF', 'null'],
    ['NA', '22', 'null'],
  ]);
  expect(await rig.bench.reasons('mixed')).toEqual([expect.stringContaining('"gappy" takes numbers')]);
});

it('drops the oldest rows of a full queue, and names the key', async () => {
  const { bench, db } = rig;
  await rig.use('small', undefined, 'queue.max_count = 10, commit_interval = 1h');
  await until(() => bench.logged('TAB-CREATED', 'small').length > 0);
  await bench.send('small', readings(0, 30));
  const [drop] = (await bench.ask('GET', '/drops?reason=evicted')) as unknown[];
  expect(drop).toMatchObject({ receiver: 'table:small', key: 'tables.small.queue' });
  // A table that is removed writes what it has, without waiting for its interval.
  await bench.use('');
  await bench.drained('small');
  expect((await db.sql('SELECT n FROM small')).flat().map(Number)).toEqual(numbers(20, 30));
});

it('keeps a publisher waiting at a full queue with overflow = block, and counts the rows being written', async () => {
  const { bench, db } = rig;
  await rig.use('strict', undefined, 'queue { max_count = 5, overflow = block }');
  await until(() => bench.logged('TAB-CREATED', 'strict').length > 0);
  const back = await db.away();
  await bench.send('strict', readings(0, 5));
  const queue = bench.gateway.broker.queues.find('table:strict');
  await until(() => queue?.length !== 5);
  let isAcknowledged = false;
  const sixth = bench.send('strict', readings(5, 6)).then(() => (isAcknowledged = true));
  await until(() => bench.total('failures', 'strict') > 1);
  expect(isAcknowledged).toBe(false);
  await back();
  await sixth;
  expect(await rig.written('strict')).toEqual(numbers(0, 6));
});

it('writes what has gathered when the gateway stops', async () => {
  const file = join(tempFolder(), 'last.db');
  const bench = await tableBench(tableConf('last', `path = "${file}", commit_interval = 1h`));
  await until(() => bench.logged('TAB-CREATED', 'last').length > 0);
  await bench.send('last', readings(0, 3));
  await bench.gateway.stop(60_000);
  await bench.stop();
  expect(read(file, 'SELECT n FROM last')).toEqual([0, 1, 2]);
});

it('lists a message that its rule filters out among the drops', async () => {
  const { bench, db } = rig;
  await bench.use(`${tableConf('choosy', db.keys())} rules.choosy.where = "payload.n > 0"`);
  await bench.send('choosy', readings(0, 2));
  expect(await rig.written('choosy')).toEqual([1]);
  expect(await bench.ask('GET', '/drops?reason=filtered')).toMatchObject([
    { topic: 'choosy', receiver: 'rule:choosy' },
  ]);
});

it('shows the row of a rule, and names the table in a dry run', async () => {
  const { bench } = rig;
  await rig.use('shown', 'n = "payload.n", m = "payload.m"');
  expect(await bench.ask('POST', '/rules/test', { rule: 'shown', topic: 'shown', payload: '{"n":1}' })).toMatchObject({
    table: 'shown',
    payload: '{"n":1,"m":null}',
    reason: expect.stringContaining('set.m'),
  });
  await bench.send('shown', readings(0, 1));
  const moved = { from: ['elsewhere'], to_table: 'lasting' };
  expect(JSON.stringify(await bench.ask('PUT', '/rules/shown?dry_run=true', moved))).toContain('table \\"shown\\"');
  expect(JSON.stringify(await bench.ask('PUT', '/rules/shown', { ...moved, to_table: 'none' }))).toContain(
    'no such table',
  );
});

it('stores the time that an earlier gateway has given the message', async () => {
  const { bench, db } = rig;
  await rig.use('relayed');
  const properties = { userProperties: { 'tidegate-time': '2026-01-02T03:04:05.678Z' } };
  await bench.device.publishAsync('relayed', '{"n":1}', { qos: 1, properties });
  await bench.drained('relayed');
  expect(await db.sql('SELECT time FROM relayed')).toEqual([['2026-01-02T03:04:05.678Z']]);
});
