// Recorded messages in the archive file: batch writes, queries and downsampled series. Queries select by topic filter
// and time. Runs on the archive thread. Every result is bounded in rows, bytes and rows scanned.

import { BoundedCache } from '../../core/base/collections/bounded.ts';
import { matches } from '../../core/mqtt/topic.ts';
import type { Database, Statement, Value } from '../../core/store/sqlite/driver.ts';
import { type ArchivePosition, countBlocks, findPage, NEWEST } from './blocks.ts';
import { bytesOf, objectTextOf, textOf } from './columns.ts';
import { numberIn } from './number.ts';
import type { RecordBatch, Sizes } from './protocol.ts';
import type { MessageQuery, MessageRow, Point, SeriesQuery, TopicRow } from './recording.ts';

/** Size of the topic id cache. */
const KNOWN_TOPICS = 50_000;
/** Longer names are looked up in the file each time. */
const KNOWN_CHARACTERS = 256;
/** Above this topic count, all messages are scanned in time order and then filtered. */
const FEW_TOPICS = 500;
/** Rows written by one statement. */
const INSERT_ROWS = 50;
/** Rows read at once. */
const READ_ROWS = 2000;
/** Rows scanned per query; the result says whether more remain. */
const LOOKED_AT_ROWS = 200_000;
/** Bytes of payloads, topics and properties in one answer. */
const ANSWER_BYTES = 8 << 20;
const SERIES_TOPICS = 10;
/** The query for a topic takes as long as reading this many rows. */
const TOPIC_ROWS = 20;

interface TopicSeries {
  readonly topic: string;
  readonly points: Point[];
  /** Not all messages were looked at. */
  readonly cut: boolean;
}

export class Recordings {
  private readonly db: Database;
  private readonly ids = new BoundedCache<string, number>(KNOWN_TOPICS);
  private readonly insert: Statement;
  private readonly insertMany: Statement;
  private readonly lastId: Statement;
  private readonly findTopic: Statement;
  private readonly addTopic: Statement;
  private readonly content: Statement;

  constructor(db: Database) {
    this.db = db;
    // OR FAIL needs no statement journal: the caller rolls back the whole transaction.
    const insert = 'INSERT OR FAIL INTO message (topic, time, flags, payload, extra) VALUES (?, ?, ?, ?, ?)';
    this.insert = db.prepare(insert, false);
    this.insertMany = db.prepare(insert + ', (?, ?, ?, ?, ?)'.repeat(INSERT_ROWS - 1), false);
    this.lastId = db.prepare('SELECT max(id) FROM message', true);
    this.findTopic = db.prepare('SELECT id FROM topic WHERE name = ?', true);
    this.addTopic = db.prepare('INSERT INTO topic (name) VALUES (?) RETURNING id', true);
    this.content = db.prepare(`SELECT ${bytesOf('payload')}, ${bytesOf('extra')} FROM message WHERE id = ?`, true);
  }

  /** Runs in the caller's transaction. */
  write({ times, topics, flags, ends, payloads, extras }: RecordBatch): void {
    const lastId = Number(this.lastId.get([])?.[0] ?? 0);
    const together = topics.length - (topics.length % INSERT_ROWS);
    const values: Value[] = [];
    for (let i = 0; i < topics.length; i++) {
      const payload = payloads.subarray(i === 0 ? 0 : ends[i - 1], ends[i]);
      values.push(this.idOf(topics[i]), Math.floor(times[i]), flags[i], payload, extras[i]);
      if (i >= together) this.insert.run(values.splice(0));
      else if ((i + 1) % INSERT_ROWS === 0) this.insertMany.run(values.splice(0));
    }
    this.db.exec(countBlocks(lastId));
  }

  /** Invalidates the id cache after a rollback or after names were deleted. */
  forget(): void {
    this.ids.clear();
  }

  messages({ filter, from, to, limit, newestFirst, after }: MessageQuery): { rows: MessageRow[]; next: string | null } {
    const wanted = this.topicsOf(filter);
    if (wanted?.length === 0) return { rows: [], next: null };
    const rows: MessageRow[] = [];
    let position = readPosition(after);
    let bytes = 0;
    for (let looked = 0; looked < LOOKED_AT_ROWS; ) {
      const most = looked === 0 ? Math.min(READ_ROWS, limit + 1) : READ_ROWS;
      const page = findPage(this.db, wanted, { from, to, newestFirst, position, limit: most });
      looked += page.length;
      for (const [time, id, topic, flags] of page) {
        if (wanted === null && filter !== '#' && !matches(filter, topic)) {
          position = { time, id };
          continue;
        }
        if (rows.length >= limit) return { rows, next: writePosition(position) };
        const { payload, extra: extraBytes } = this.contentOf(id);
        const extra = objectTextOf(extraBytes);
        const size = payload.length + topic.length + extra.length;
        if (bytes > 0 && bytes + size > ANSWER_BYTES) return { rows, next: writePosition(position) };
        position = { time, id };
        bytes += size;
        rows.push({ time, topic, qos: flags & 3, retain: (flags & 4) !== 0, payload, extra });
      }
      if (page.length < most) return { rows, next: null };
    }
    return { rows, next: writePosition(position) };
  }

  /** Topics that match the filter, sorted by name. */
  topics(filter: string, search: string, limit: number): { rows: TopicRow[]; more: boolean } {
    const newest = this.db.prepare(`SELECT ${NEWEST} FROM topic WHERE id = ?`, true);
    const rows: TopicRow[] = [];
    let more = false;
    this.walkTopics(filter, search.toLowerCase(), (id, name) => {
      if (rows.length >= limit) {
        more = true;
        return false;
      }
      const time = newest.get([id])?.[0];
      // A name may outlive its messages until the next sweep.
      if (typeof time === 'number') rows.push({ topic: name, newest: time });
      return true;
    });
    return { rows, more };
  }

  /** The first topics that have numbers. If those are few, topics without any fill the list. */
  series({ filter, field, from, to, points: steps }: SeriesQuery): TopicSeries[] {
    const [drawn, empty]: TopicSeries[][] = [[], []];
    let rowsLeft = SERIES_TOPICS * LOOKED_AT_ROWS;
    this.walkTopics(filter, '', (id, topic) => {
      const { points, looked } = this.line(id, field, from, to, steps);
      const list = points.length > 0 ? drawn : empty;
      if (list.length < SERIES_TOPICS) list.push({ topic, points, cut: looked >= LOOKED_AT_ROWS });
      rowsLeft -= Math.max(looked, TOPIC_ROWS);
      return drawn.length < SERIES_TOPICS && rowsLeft > 0;
    });
    const isCut = rowsLeft <= 0 && drawn.length < SERIES_TOPICS;
    return [...drawn, ...empty].slice(0, SERIES_TOPICS).map((one) => (isCut ? { ...one, cut: true } : one));
  }

  sizes(bytes: number): Sizes {
    const one = (sql: string): number | null => (this.db.prepare(sql, true).get([])?.[0] as number | null) ?? null;
    return {
      bytes,
      messages: one('SELECT sum(messages) FROM block') ?? 0,
      topics: one('SELECT count(*) FROM topic') ?? 0,
      oldest: one('SELECT min(time) FROM message'),
      newest: one('SELECT max(time) FROM message'),
    };
  }

  countBefore(timeMs: number): number {
    return Number(this.db.prepare('SELECT count(*) FROM message WHERE time < ?', true).get([Math.floor(timeMs)])?.[0]);
  }

  // ---- inside

  private idOf(name: string): number {
    const known = this.ids.get(name);
    if (known !== undefined) return known;
    const id = Number((this.findTopic.get([name]) ?? this.addTopic.get([name]))?.[0]);
    if (name.length > KNOWN_CHARACTERS) return id;
    this.ids.set(name, id);
    return id;
  }

  /** Ids of the topics that match the filter; null if there are too many for one query. */
  private topicsOf(filter: string): number[] | null {
    if (filter === '#') return null;
    const found: number[] = [];
    this.walkTopics(filter, '', (id) => found.push(id) <= FEW_TOPICS);
    return found.length > FEW_TOPICS ? null : found;
  }

  /** Visits matching topics that contain `needle` (lower case) in name order, until `visit` returns false. */
  private walkTopics(filter: string, needle: string, visit: (id: number, name: string) => boolean): void {
    // SQLite narrows the search: to the levels before the first wildcard ('0' follows '/'), to the last level, and by
    // the needle where its lower() is enough. Every blob sorts after every text.
    const [head, ...others] = filter.split(/\/?[+#]/);
    const narrow = [
      head === '' ? Uint8Array.of(0) : `${head}0`,
      others.at(-1) ?? '',
      /^[ -~]*$/.test(needle) ? needle : '',
    ];
    const sql = `SELECT id, ${bytesOf('name')} FROM topic
      WHERE name >= coalesce((SELECT name FROM topic WHERE id = ?), ?) AND name < ? AND instr(name, ?)
      AND instr(lower(name), ?) ORDER BY name LIMIT ${FEW_TOPICS + 2}`;
    const page = this.db.prepare(sql, true);
    // A damaged name can be out of order, and would lead back to an earlier page.
    const starts = new Set<Value | undefined>();
    for (let firstId: Value | undefined = null; firstId !== undefined && !starts.has(firstId); ) {
      starts.add(firstId);
      const rows = page.all([firstId, head, ...narrow]);
      firstId = rows.length > FEW_TOPICS + 1 ? rows.pop()?.[0] : undefined;
      for (const [id, bytes] of rows) {
        const name = textOf(bytes);
        if (matches(filter, name) && name.toLowerCase().includes(needle) && !visit(Number(id), name)) return;
      }
    }
  }

  /** The row exists: nothing is deleted between reading a page and reading its content. */
  private contentOf(id: number): { readonly payload: Uint8Array; readonly extra: Value } {
    const [payload, extra] = this.content.get([id]) as [Uint8Array, Value];
    return { payload, extra };
  }

  private line(
    topicId: number,
    field: string,
    from: number,
    to: number,
    steps: number,
  ): { points: Point[]; looked: number } {
    const wanted = [topicId];
    const width = Math.max(1, (to - from) / steps);
    const points = new Map<number, { count: number; min: number; max: number; sum: number; last: number }>();
    let position: ArchivePosition | null = null;
    let looked = 0;
    for (; looked < LOOKED_AT_ROWS; ) {
      const page = findPage(this.db, wanted, { from, to, newestFirst: false, position, limit: READ_ROWS });
      if (page.length === 0) break;
      looked += page.length;
      for (const [time, id] of page) {
        position = { time, id };
        const value = numberIn(this.contentOf(id).payload, field);
        if (value === null) continue;
        const step = Math.min(steps - 1, Math.floor((time - from) / width));
        const point = points.get(step) ?? { count: 0, min: value, max: value, sum: 0, last: value };
        point.count++;
        point.min = Math.min(point.min, value);
        point.max = Math.max(point.max, value);
        point.sum += value;
        point.last = value;
        points.set(step, point);
      }
    }
    const made = [...points].map(([step, { count, min, max, sum, last }]) => {
      return { time: Math.round(from + (step + 0.5) * width), count, min, max, mean: sum / count, last };
    });
    return { points: made, looked };
  }
}

function readPosition(text: string | null): ArchivePosition | null {
  const found = /^(\d{1,15})-(\d{1,15})$/.exec(text ?? '');
  return found === null ? null : { time: Number(found[1]), id: Number(found[2]) };
}

function writePosition(position: ArchivePosition | null): string | null {
  return position === null ? null : `${position.time}-${position.id}`;
}
