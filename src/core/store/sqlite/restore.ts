// Loads all of a store except its queued messages. Rows become packs in the writer thread, and packs a Restored in the
// main thread. Writes only to delete expired and orphaned rows. A pack holds rows of one table: each value is a tag
// byte (0 null, 1 number, 3 bytes) and f64, or u32 length + bytes.

import { unpackArrival } from '../../mqtt/arrival.ts';
import { TABLE_SESSION } from '../../mqtt/client-id.ts';
import { unpackProperties } from '../../mqtt/codec/property.ts';
import { type Arrival, Message, type Origin } from '../../mqtt/message.ts';
import { FrameReader, FrameWriter, splitOrigin, unpackOrigin } from '../format/frame.ts';
import { MESSAGE_COLUMNS, SESSION, SUBSCRIPTION, WILL } from '../format/records.ts';
import { bytes, KINDS, string, whole } from '../format/values.ts';
import type {
  QueueCursor,
  Restored,
  RestoredSession,
  StoredSession,
  StoredSubscription,
  StoredWill,
} from '../store.ts';
import { type Applier, LOOSE_PUBLISHERS } from './apply.ts';
import { type Database, type Row, safely, type Value } from './driver.ts';
import { CURSORS } from './queue-tables.ts';

/** In dependency order. */
export const TABLES = ['session', 'subscription', 'inbound', 'will', 'queue', 'publisher', 'retained'] as const;
export type Table = (typeof TABLES)[number];

const SELECT: Record<Table, string> = {
  session: `${SESSION.select} WHERE id > 0 ORDER BY id`,
  subscription: `${SUBSCRIPTION.select} ORDER BY session, topic_filter`,
  inbound: `SELECT ${safely(['session', 'packet_id'])} FROM inbound ORDER BY session, packet_id`,
  will: `${WILL.select} ORDER BY session`,
  queue: `${CURSORS} WHERE id > 0 ORDER BY id`,
  publisher: `SELECT ${safely(['id', 'arrival'])} FROM publisher WHERE id > 0 ORDER BY id`,
  retained: `SELECT ${safely(['rowid', ...MESSAGE_COLUMNS, 'publisher'])} FROM retained WHERE rowid > 0 ORDER BY rowid`,
};
/** A pack ends at this size, so that no table is held in memory twice. */
const PACK_BYTES = 192 * 1024;
const FIRST_TABLE_BYTES = 256;
/** A million new slots a second would take 140 years to get here, so a higher one is damage. */
const LAST_SLOT = 2 ** 52;

/** Deletes expired retained messages, orphaned rows and superseded sessions. Call within a transaction. */
export function sweep(db: Database, applier: Applier, now: number): void {
  db.exec('DELETE FROM session WHERE id NOT IN (SELECT max(id) FROM session GROUP BY client_id)');
  for (const table of ['subscription', 'inbound', 'will']) {
    db.exec(`DELETE FROM ${table} WHERE session NOT IN (SELECT id FROM session)`);
  }
  db.prepare('DELETE FROM retained WHERE expires_at > 0 AND expires_at <= ?', false).run([now]);
  db.exec(LOOSE_PUBLISHERS);
  applier.queues.sweep();
}

export function packValue(writer: FrameWriter, value: Value): void {
  if (value === null) writer.u8(0);
  else if (typeof value === 'number') {
    writer.u8(1);
    writer.f64(value);
  } else {
    writer.u8(3);
    writer.blob(typeof value === 'string' ? Buffer.from(value) : value);
  }
}

export function unpackValue(reader: FrameReader): Value {
  switch (reader.u8()) {
    case 1:
      return reader.f64();
    case 3:
      return reader.blob();
    default:
      return null;
  }
}

export interface Pack {
  readonly table: Table;
  readonly width: number;
  readonly buffer: ArrayBuffer;
  readonly bytes: number;
}

export function pack(table: Table, rows: readonly Row[]): Pack {
  const writer = new FrameWriter();
  for (const row of rows) for (const value of row) packValue(writer, value);
  return { table, width: rows[0].length, buffer: writer.buffer, bytes: writer.at };
}

/** All rows, table by table in the order of TABLES. */
export function* readPacks(db: Database, tables: readonly Table[] = TABLES): Iterable<Pack> {
  for (const table of tables) {
    let [writer, width] = [new FrameWriter(), 0];
    for (const row of db.prepare(SELECT[table], true).each([])) {
      width = row.length;
      for (const value of row) packValue(writer, value);
      if (writer.at < PACK_BYTES) continue;
      yield { table, width, buffer: writer.buffer, bytes: writer.at };
      writer = new FrameWriter();
    }
    if (writer.at > 0) yield { table, width, buffer: writer.buffer, bytes: writer.at };
  }
}

const NO_BYTES = Buffer.alloc(0);

/** The MESSAGE_COLUMNS of a row from `at` on. The payload is copied. Throws RangeError if a value is damaged. */
export function messageOf(row: Row, at: number, origin: Origin): Message {
  const flags = whole(row[at + 2], 7);
  const properties = bytes(row[at + 4]);
  const payload = bytes(row[at + 1]);
  return new Message(
    string(row[at]),
    payload === null ? NO_BYTES : Buffer.from(payload),
    KINDS.upToTwo(flags & 3),
    (flags & 4) !== 0,
    properties === null ? null : unpackProperties(properties),
    deadline(row[at + 3]),
    origin,
  );
}

/** Steady milliseconds, which may have a fraction. */
function deadline(value: Value): number {
  return whole(typeof value === 'number' ? Math.ceil(value) : value);
}

/** The rows of a pack. Each is valid until the next. */
function* rowsOf({ buffer, bytes, width }: Omit<Pack, 'table'>): Iterable<Row> {
  const reader = new FrameReader(buffer, bytes);
  const row: Row = Array(width).fill(null);
  while (reader.more) {
    for (let i = 0; i < width; i++) row[i] = unpackValue(reader);
    yield row;
  }
}

/** Throws RangeError if a value is damaged. */
function subscriptionOf(row: Row): StoredSubscription {
  const record = SUBSCRIPTION.restore(row);
  if (record.asked !== null) return record;
  const { asked: _, ...subscription } = record;
  return subscription;
}

/** A session being assembled. */
interface Draft {
  readonly session: StoredSession;
  readonly subscriptions: StoredSubscription[];
  queue: QueueCursor | null;
  readonly inbound: number[];
  will: StoredWill | null;
}

/**
 * A session that stands for a state table. As objects, the rows of all tables would take far more memory than their
 * users need for them. So they stay packed, and are decoded each time that `subscriptions` is read.
 */
function tableDraft(session: StoredSession, rows: FrameWriter): Draft {
  const width = SUBSCRIPTION.columns.length;
  return {
    session,
    get subscriptions(): StoredSubscription[] {
      return Array.from(rowsOf({ buffer: rows.buffer, bytes: rows.at, width }), subscriptionOf);
    },
    queue: null,
    inbound: [],
    will: null,
  };
}

/** Builds a Restored from packs given in the order of readPacks. */
export class Restorer {
  /** The slot of each session by client id, and of each other queue by key. */
  readonly slots = new Map<string, number>();
  private readonly drafts = new Map<number, Draft>();
  /** By slot: the rows of a state table. */
  private readonly tableRows = new Map<number, FrameWriter>();
  private readonly queues = new Map<string, QueueCursor>();
  private readonly retained: Message[] = [];
  private readonly publishers = new Map<number, Arrival | null>();
  /** The last retained message's origin, without and with its arrival. */
  private bare: Origin | null = null;
  private whole: Origin | null = null;
  /** Most messages share the previous row's origin, which is then decoded once. */
  private originBytes: Uint8Array = NO_BYTES;
  private origin: Origin = unpackOrigin(null);
  /** Rows skipped because of invalid values: damage that SQLite's own check misses. */
  skipped = 0;
  /** Includes skipped sessions: a new session with such an id would inherit their rows. */
  highestSlot = 0;

  add(pack: Pack): void {
    for (const row of rowsOf(pack)) {
      try {
        this.row(pack.table, row);
      } catch (error) {
        if (!(error instanceof RangeError)) throw error;
        this.skipped++;
      }
    }
  }

  finish(): Restored {
    const sessions: readonly RestoredSession[] = [...this.drafts.values()];
    return { sessions, retained: this.retained, queues: this.queues };
  }

  private row(table: Table, row: Row): void {
    switch (table) {
      case 'session':
        this.session(row);
        return;
      case 'subscription':
        this.subscription(row);
        return;
      case 'inbound':
        this.draft(row).inbound.push(whole(row[1], 0xffff));
        return;
      case 'will':
        this.draft(row).will = { ...WILL.restore(row), message: this.message(row, WILL.columns.indexOf('topic')) };
        return;
      case 'queue':
        this.queue(row);
        return;
      case 'publisher':
        this.publishers.set(whole(row[0]), unpackArrival(string(row[1])));
        return;
      case 'retained':
        this.retained.push(this.published(row));
    }
  }

  /** The session referenced by column 0. */
  private draft(row: Row): Draft {
    const draft = this.drafts.get(whole(row[0]));
    if (draft === undefined) throw new RangeError('no such session');
    return draft;
  }

  private session(row: Row): void {
    const id = whole(row[0], LAST_SLOT);
    this.highestSlot = Math.max(this.highestSlot, id);
    const session = SESSION.restore(row);
    this.slots.set(session.clientId, id);
    if (session.clientId.startsWith(TABLE_SESSION)) {
      const rows = new FrameWriter(new ArrayBuffer(FIRST_TABLE_BYTES));
      this.tableRows.set(id, rows);
      this.drafts.set(id, tableDraft(session, rows));
    } else this.drafts.set(id, { session, subscriptions: [], queue: null, inbound: [], will: null });
  }

  private subscription(row: Row): void {
    const subscription = subscriptionOf(row);
    const rows = this.tableRows.get(whole(row[0]));
    if (rows === undefined) this.draft(row).subscriptions.push(subscription);
    else for (const value of row) packValue(rows, value);
  }

  /** A retained message with its publisher's arrival. Consecutive ones from a publisher share an origin. */
  private published(row: Row): Message {
    const message = this.message(row, 1);
    const arrival = row[7] === null ? null : (this.publishers.get(whole(row[7])) ?? null);
    if (arrival === null) return message;
    const { topic, payload, qos, retain, properties, expiresAt, origin } = message;
    if (this.bare !== origin || this.whole?.arrival !== arrival) {
      this.bare = origin;
      this.whole = { ...origin, arrival };
    }
    const published = new Message(topic, payload, qos, retain, properties, expiresAt, this.whole);
    published.arrived = message.arrived;
    return published;
  }

  private message(row: Row, at: number): Message {
    const { publisher: origin, arrived } = splitOrigin(bytes(row[at + 5]) ?? NO_BYTES);
    if (Buffer.compare(origin, this.originBytes) !== 0) {
      this.originBytes = origin;
      this.origin = unpackOrigin(origin);
    }
    const message = messageOf(row, at, this.origin);
    message.arrived = arrived;
    return message;
  }

  private queue(row: Row): void {
    const slot = whole(row[1], LAST_SLOT);
    this.highestSlot = Math.max(this.highestSlot, slot);
    const [top, count, size, sent, oldestAt] = row.slice(3).map((value) => Math.max(0, Number(value) || 0));
    const cursor = { nextSequence: whole(top) + 1, count, bytes: size, sent, oldestAt };
    // It has no block.
    if (row[7] === null) return;
    if (row[2] === null) this.draft([slot]).queue = cursor;
    else {
      this.slots.set(string(row[2]), slot);
      this.queues.set(string(row[2]), cursor);
    }
  }
}
