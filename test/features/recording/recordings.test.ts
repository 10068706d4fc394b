// The recording file: queries by filter and time compared with a plain list, downsampling, and size limits.

import { readdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import fc from 'fast-check';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { matches } from '../../../src/core/mqtt/topic.ts';
import { type Database, openDatabase } from '../../../src/core/store/sqlite/driver.ts';
import { ArchiveRefused, Bounds, openArchive } from '../../../src/features/recording/file.ts';
import { numberIn } from '../../../src/features/recording/number.ts';
import { Past } from '../../../src/features/recording/past.ts';
import type { RecordBatch } from '../../../src/features/recording/protocol.ts';
import type { MessageRow } from '../../../src/features/recording/recording.ts';
import { Recordings } from '../../../src/features/recording/recordings.ts';
import { tempFolder } from '../../harness/folders.ts';

interface Recorded {
  readonly time: number;
  readonly topic: string;
  readonly payload: string;
}

let folder: string;
let file: string;
let db: Database;
let recordings: Recordings;

beforeEach(() => {
  folder = tempFolder();
  file = path.join(folder, 'a', 'archive.db');
  db = openArchive(file, false).db;
  recordings = new Recordings(db);
});
afterEach(() => {
  db.close();
});

function batchOf(rows: readonly Recorded[]): RecordBatch {
  let end = 0;
  return {
    times: Float64Array.from(rows.map(({ time }) => time)),
    topics: rows.map(({ topic }) => topic),
    flags: Uint8Array.from(rows.map(() => 1 | 4)),
    ends: Uint32Array.from(
      rows.map(({ payload }) => {
        end += Buffer.byteLength(payload);
        return end;
      }),
    ),
    payloads: Buffer.from(rows.map(({ payload }) => payload).join('')),
    extras: rows.map(() => '{"from":"c"}'),
  };
}

function shown({ time, topic, payload }: MessageRow): Recorded {
  return { time, topic, payload: Buffer.from(payload).toString() };
}

/** All pages of a query. */
function found(filter: string, from: number, to: number, newestFirst: boolean, limit: number): Recorded[] {
  const all: Recorded[] = [];
  let after: string | null = null;
  do {
    const page = recordings.messages({ filter, from, to, limit, newestFirst, after });
    expect(page.rows.length).toBeLessThanOrEqual(limit);
    all.push(...page.rows.map(shown));
    after = page.next;
  } while (after !== null);
  return all;
}

/** The database, with the sizes of all payloads that are read from it in `read`. */
function watching(inner: Database, read: number[]): Database {
  const seen = (row: readonly unknown[]): void => {
    for (const value of row) if (value instanceof Uint8Array) read.push(value.length);
  };
  return {
    driver: inner.driver,
    exec: (sql) => inner.exec(sql),
    close: () => inner.close(),
    prepare: (sql, reads) => {
      const statement = inner.prepare(sql, reads);
      return {
        run: (values) => statement.run(values),
        each: (values) => statement.each(values),
        get: (values) => {
          const row = statement.get(values);
          seen(row ?? []);
          return row;
        },
        all: (values) => {
          const rows = statement.all(values);
          for (const row of rows) seen(row);
          return rows;
        },
      };
    },
  };
}

const level = fc.constantFrom('a', 'b', 'c', '');
const topic = fc.array(level, { minLength: 1, maxLength: 3 }).map((levels) => levels.join('/') || 'x');
const filter = fc
  .array(fc.constantFrom('a', 'b', '+', '#'), { minLength: 1, maxLength: 3 })
  .map((levels) => levels.filter((one, i) => one !== '#' || i === levels.length - 1).join('/') || '#');

test('returns the messages that match filter and time, in order, for any page size', () => {
  const row = fc.record({ time: fc.integer({ min: 0, max: 50 }), topic, payload: fc.string({ maxLength: 4 }) });
  fc.assert(
    fc.property(
      fc.array(row, { maxLength: 40 }),
      filter,
      fc.integer({ min: 0, max: 50 }),
      fc.integer({ min: 0, max: 50 }),
      fc.boolean(),
      fc.integer({ min: 1, max: 7 }),
      (rows, wanted, from, span, newestFirst, limit) => {
        db.exec('DELETE FROM message; DELETE FROM topic');
        recordings.forget();
        for (let at = 0; at < rows.length; at += 3) {
          // A row that matches nothing makes the next three straddle two blocks, whose times then overlap.
          db.exec(`INSERT INTO message VALUES (${((at + 1) << 14) - 2}, 0, -1, 0, x'', '')`);
          recordings.write(batchOf(rows.slice(at, at + 3)));
        }
        const expected = rows
          .map((one, i) => ({ one, i }))
          .filter(({ one }) => one.time >= from && one.time <= from + span && matches(wanted, one.topic))
          .sort((a, b) => a.one.time - b.one.time || a.i - b.i)
          .map(({ one }) => one);
        if (newestFirst) expected.reverse();
        expect(found(wanted, from, from + span, newestFirst, limit)).toEqual(expected);
      },
    ),
    { numRuns: 300 },
  );
});

test('a filter with too many topics to query by id gives the same result', () => {
  const rows = Array.from({ length: 1300 }, (_, i) => ({
    time: i,
    topic: `t/${i % 1200}/${i % 2}`,
    payload: String(i),
  }));
  recordings.write(batchOf(rows));
  const expected = rows.filter(({ topic: name }) => name.endsWith('/1'));
  expect(found('t/+/1', 0, 2000, false, 170)).toEqual(expected);
});

test('a page reads only the payloads that it returns', () => {
  const large = 'x'.repeat(3 << 20);
  recordings.write(batchOf(Array.from({ length: 6 }, (_, i) => ({ time: i, topic: 't', payload: large }))));
  const read: number[] = [];
  const watched = new Recordings(watching(db, read));
  const { rows, next } = watched.messages({
    filter: 't',
    from: 0,
    to: 9,
    limit: 100,
    newestFirst: false,
    after: null,
  });
  expect(rows).toHaveLength(2);
  expect(next).toBe(`1-${2}`);
  // Two are returned; one more was read but did not fit. Topics and publishers are read as bytes too.
  const payloads = read.filter((bytes) => bytes > '{"from":"c"}'.length);
  expect(payloads.reduce((sum, bytes) => sum + bytes, 0)).toBe(3 * large.length);
});

test.each([
  ['10\0', '', 10],
  ['"10"', '', 10],
  [' +10\r\n', '', 10],
  ['{"t":10}\0\0', 't', 10],
  ['{"t":"10"}', 't', 10],
  ['{"t":10,"h":NaN}', 't', 10],
  ['{"t":nan}', 't', null],
  ['{"t":""}', 't', null],
  ['{"t":"0x10"}', 't', null],
  ['1\x000', '', null],
])('the payload %j has in the field %j the number %j', (payload, field, number) => {
  expect(numberIn(Buffer.from(payload), field)).toBe(number);
});

test('a series has count, min, max, mean and last per step, from JSON fields and plain numbers', () => {
  const rows = [
    ...[1, 2, 9].map((t, i) => ({ time: i, topic: 'j', payload: JSON.stringify({ a: [{ t }] }) })),
    { time: 3, topic: 'j', payload: 'no number' },
    { time: 99, topic: 'j', payload: '{"a":[{"t":true}]}' },
    { time: 50, topic: 'n', payload: ' -2.5e1 ' },
    { time: 60, topic: 'n', payload: '1e999' },
  ];
  recordings.write(batchOf(rows));
  expect(recordings.series({ filter: 'j', field: 'a.0.t', from: 0, to: 100, points: 2 })).toEqual([
    {
      topic: 'j',
      cut: false,
      points: [
        { time: 25, count: 3, min: 1, max: 9, mean: 4, last: 9 },
        { time: 75, count: 1, min: 1, max: 1, mean: 1, last: 1 },
      ],
    },
  ]);
  const [plain] = recordings.series({ filter: 'n', field: '', from: 0, to: 100, points: 1 });
  expect(plain.points).toEqual([{ time: 50, count: 1, min: -25, max: -25, mean: -25, last: -25 }]);
  expect(recordings.series({ filter: 'j', field: '__proto__.x', from: 0, to: 9, points: 1 })[0].points).toEqual([]);
});

test('a chart has the topics with numbers first, even behind ten topics of text', () => {
  const texts = Array.from({ length: 10 }, (_, n) => ({ time: 1, topic: `a/${n}`, payload: 'on' }));
  recordings.write(batchOf([...texts, { time: 1, topic: 'z', payload: '5' }]));
  const series = recordings.series({ filter: '#', field: '', from: 0, to: 9, points: 1 });
  expect(series.slice(0, 2).map(({ topic }) => topic)).toEqual(['z', 'a/0']);
});

test('above the size limit, the oldest messages and unused topic names are deleted', () => {
  const bounds = new Bounds(db, { keepMs: 0, maxBytes: 1 << 20 });
  const rows = Array.from({ length: 8000 }, (_, i) => ({
    time: i,
    topic: `t/${i < 4000 ? 'old' : 'new'}`,
    payload: 'x'.repeat(300),
  }));
  recordings.write(batchOf(rows));
  expect(bounds.bytes()).toBeGreaterThan(2 << 20);
  while (bounds.prune(8000));
  expect(bounds.bytes()).toBeLessThanOrEqual(1 << 20);
  const left = found('#', 0, 10_000, false, 10_000);
  expect(left.length).toBeGreaterThan(0);
  expect(left.at(-1)?.time).toBe(7999);
  expect(left[0].time).toBe(8000 - left.length);
  bounds.sweepTopics();
  recordings.forget();
  expect(recordings.topics('#', '', 10).rows.map(({ topic: name }) => name)).toEqual(['t/new']);
});

test('deletes only as many large messages as the size limit requires', () => {
  const payload = 'x'.repeat(100_000);
  recordings.write(batchOf(Array.from({ length: 12 }, (_, time) => ({ time, topic: 't', payload }))));
  const bounds = new Bounds(db, { keepMs: 0, maxBytes: 1_000_000 });
  while (bounds.prune(0));
  expect(recordings.sizes(0)).toMatchObject({ messages: 9, oldest: 3 });
});

test('a file of format 1 keeps its messages', () => {
  const rows = [1, 2].map((time) => ({ time, topic: 'Ä/b', payload: 'x' }));
  recordings.write(batchOf(rows));
  db.exec(`DROP TRIGGER message_deleted; DROP TABLE block; DROP INDEX message_block;
    CREATE INDEX message_topic ON message (topic, time); PRAGMA user_version = 1`);
  db.close();
  db = openArchive(file, false).db;
  recordings = new Recordings(db);
  expect(found('Ä/b', 0, 9, false, 9)).toEqual(rows);
  for (const search of ['ä', 'B'])
    expect(recordings.topics('#', search, 9).rows).toEqual([{ topic: 'Ä/b', newest: 2 }]);
});

test('messages past the retention period are deleted', () => {
  const bounds = new Bounds(db, { keepMs: 1000, maxBytes: 0 });
  recordings.write(batchOf([100, 900, 1100, 2000].map((time) => ({ time, topic: 't', payload: '' }))));
  while (bounds.prune(2000));
  expect(found('#', 0, 5000, false, 10).map(({ time }) => time)).toEqual([1100, 2000]);
});

test('figures are limited to the steps of their level, events to the maximum number of rows', () => {
  const past = new Past(db);
  past.writeFigures(Array.from({ length: 400 }, (_, i) => ({ level: 10, time: i * 10_000, values: { cpu: i } })));
  const { times, values } = past.figures(['cpu', 'none'], 0, 1e9, 10_000);
  expect(times.length).toBe(361);
  expect(times[0]).toBe(39 * 10_000);
  expect(values.cpu.at(-1)).toBe(399);
  expect(values.none).toEqual(Array(361).fill(null));
  past.writeEvents(
    Array.from({ length: 8050 }, (_, i) => ({
      time: i,
      kind: i % 2 ? 'alarm' : 'bridge',
      level: 'warn',
      text: `e${i}`,
      fields: '{}',
    })),
  );
  new Bounds(db, { keepMs: 0, maxBytes: 0 }).prune(0);
  const all = past.events({ from: 0, to: 1e9, kinds: [], search: '', limit: 30_000, before: 0 });
  expect(all.rows.length).toBe(8000);
  const query = { from: 0, to: 1e9, kinds: ['alarm'], search: 'E1', limit: 3, before: 0 };
  const first = past.events(query);
  expect(first.rows.map(({ text }) => text)).toEqual(['e1999', 'e1997', 'e1995']);
  const second = past.events({ ...query, before: first.next ?? 0 });
  expect(second.rows[0].text).toBe('e1993');
});

test('a damaged file is set aside and a new one created; a foreign or newer one is left alone', () => {
  const damaged = path.join(folder, 'damaged.db');
  writeFileSync(damaged, Buffer.alloc(8192, 0x41));
  const opened = openArchive(damaged, false);
  expect(opened.note).toContain('damaged');
  opened.db.close();
  expect(readdirSync(folder).filter((name) => name.startsWith('damaged.db.damaged-'))).toHaveLength(1);
  const foreign = path.join(folder, 'foreign.db');
  const other = openDatabase(foreign);
  other.exec('CREATE TABLE x (y)');
  other.close();
  expect(() => openArchive(foreign, false)).toThrow(ArchiveRefused);
  const newer = path.join(folder, 'newer.db');
  const next = openDatabase(newer);
  next.exec('CREATE TABLE x (y); PRAGMA user_version = 99');
  next.close();
  expect(() => openArchive(newer, false)).toThrow(/newer version/);
});

test('long topics count towards the size of an answer', () => {
  const topic = 't'.repeat(60_000);
  recordings.write(batchOf(Array.from({ length: 200 }, (_, time) => ({ time, topic, payload: '' }))));
  const page = recordings.messages({ filter: '#', from: 0, to: 200, limit: 200, newestFirst: false, after: null });
  expect(page.rows.length * topic.length).toBeLessThanOrEqual(8 << 20);
  expect(found('#', 0, 200, false, 200)).toHaveLength(200);
});

test('long topics are not held in memory once they are written', () => {
  recordings.write(batchOf([{ time: 1, topic: 't'.repeat(60_000), payload: '' }]));
  expect([...Reflect.get(recordings, 'ids').keys()].join().length).toBeLessThan(1000);
});

test('topics that are used once neither exceed the size limit nor crowd out new messages', () => {
  const bounds = new Bounds(db, { keepMs: 0, maxBytes: 1 << 20 }, () => recordings.forget());
  const rows = Array.from({ length: 4000 }, (_, time) => ({ time, topic: `${time}/`.padEnd(200, 'x'), payload: '1' }));
  recordings.write(batchOf(rows));
  while (bounds.prune(0));
  expect(bounds.bytes()).toBeLessThanOrEqual(1 << 20);
  const later = ['new', rows[0].topic].map((topic) => ({ time: 5000, topic, payload: '2' }));
  recordings.write(batchOf(later));
  while (bounds.prune(0));
  expect(found('#', 5000, 5000, false, 10)).toEqual(later);
});
