// Loads a whole store: rows to packs (writer thread), packs to a Restored (main thread). Called by worker.ts and
// opening.ts at start, and by `tidegate store export`. Writes only to delete expired and orphaned rows. A pack holds
// rows of one table: each value is a tag byte (0 null, 1 number, 2 text, 3 bytes) and f64, or u32 length + bytes.

import { unpackArrival } from '../mqtt/arrival.ts';
import { unpackProperties } from '../mqtt/codec/property.ts';
import { type Arrival, Message, type Origin } from '../mqtt/message.ts';
import { LOOSE_PUBLISHERS } from './apply.ts';
import type { Database, Row, Value } from './driver.ts';
import { FrameReader, FrameWriter, unpackOrigin } from './frame.ts';
import { SESSION, SUBSCRIPTION, WILL } from './records.ts';
import type {
  QueuedState,
  Restored,
  RestoredSession,
  SpoolEntry,
  StoredMessage,
  StoredSession,
  StoredSubscription,
  StoredWill,
} from './store.ts';
import { bytes, KINDS, string, whole } from './values.ts';

/** In dependency order. */
export const TABLES = [
  'session',
  'subscription',
  'inbound',
  'will',
  'message',
  'queued',
  'publisher',
  'retained',
  'spool',
] as const;
export type Table = (typeof TABLES)[number];

/** Most messages share the previous row's origin; 0 means "the same", so it is transferred and decoded once. */
const ORIGIN = 'CASE WHEN origin IS NOT NULL AND origin IS lag(origin) OVER (ORDER BY';
const SAME = 0;

const SELECT: Record<Table, string> = {
  session: `${SESSION.select} WHERE id > ? ORDER BY id LIMIT ?`,
  subscription: `${SUBSCRIPTION.select} ORDER BY session, topic_filter`,
  inbound: 'SELECT session, packet_id FROM inbound ORDER BY session, packet_id',
  will: `${WILL.select} ORDER BY session`,
  message:
    `SELECT id, topic, payload, flags, expires_at, properties, ${ORIGIN} id) THEN ${SAME} ELSE origin END ` +
    'FROM message WHERE id > ? ORDER BY id LIMIT ?',
  queued:
    'SELECT session, sequence, message, flags, state, packet_id, identifiers, share ' +
    'FROM queued ORDER BY session, sequence',
  publisher: 'SELECT id, arrival FROM publisher WHERE id > ? ORDER BY id LIMIT ?',
  retained:
    `SELECT rowid, topic, payload, flags, expires_at, properties, ${ORIGIN} rowid) THEN ${SAME} ELSE origin END, ` +
    'publisher FROM retained WHERE rowid > ? ORDER BY rowid LIMIT ?',
  spool: 'SELECT id, bridge, sequence, bytes FROM spool WHERE id > ? ORDER BY id LIMIT ?',
};
/** Tables with payloads are read in pages, so that a large store is not held in memory twice. */
const STEPPED: ReadonlySet<Table> = new Set(['session', 'message', 'publisher', 'retained', 'spool']);
const STEP = 2000;

/** Deletes expired messages, orphaned rows and superseded sessions. Call within a transaction. O(rows). */
export function sweep(db: Database, now: number): void {
  db.exec('DELETE FROM session WHERE id NOT IN (SELECT max(id) FROM session GROUP BY client_id)');
  for (const table of ['subscription', 'inbound', 'will', 'queued']) {
    db.exec(`DELETE FROM ${table} WHERE session NOT IN (SELECT id FROM session)`);
  }
  // Messages already sent never expire: the receiver may hold their packet id [MQTT-3.3.2-5].
  const expired = 'expires_at > 0 AND expires_at <= ?';
  db.prepare(`DELETE FROM queued WHERE state = 0 AND message IN (SELECT id FROM message WHERE ${expired})`, false).run([
    now,
  ]);
  db.prepare(`DELETE FROM retained WHERE ${expired}`, false).run([now]);
  db.exec(LOOSE_PUBLISHERS);
  db.exec('DELETE FROM message WHERE id NOT IN (SELECT message FROM queued)');
  db.exec('DELETE FROM queued WHERE message NOT IN (SELECT id FROM message)');
}

function packValue(writer: FrameWriter, value: Value): void {
  if (value === null) writer.u8(0);
  else if (typeof value === 'number') {
    writer.u8(1);
    writer.f64(value);
  } else if (typeof value === 'string') {
    writer.u8(2);
    writer.text(value);
  } else {
    writer.u8(3);
    writer.blob(value);
  }
}

export interface Pack {
  readonly table: Table;
  readonly width: number;
  readonly buffer: ArrayBuffer;
  readonly bytes: number;
}

function pack(table: Table, rows: readonly Row[]): Pack {
  const writer = new FrameWriter();
  for (const row of rows) for (const value of row) packValue(writer, value);
  return { table, width: rows[0].length, buffer: writer.buffer, bytes: writer.at };
}

/** All rows, table by table in the order of TABLES. */
export function* readPacks(db: Database, tables: readonly Table[] = TABLES): Iterable<Pack> {
  for (const table of tables) {
    const statement = db.prepare(SELECT[table], true);
    if (!STEPPED.has(table)) {
      const rows = statement.all([]);
      for (let i = 0; i < rows.length; i += STEP) yield pack(table, rows.slice(i, i + STEP));
      continue;
    }
    for (let last = 0; ; ) {
      const rows = statement.all([last, STEP]);
      if (rows.length === 0) break;
      yield pack(table, rows);
      last = rows[rows.length - 1][0] as number;
    }
  }
}

const NO_BYTES = Buffer.alloc(0);
const NO_IDENTIFIERS: readonly number[] = Object.freeze([]);

const STATES: readonly QueuedState[] = ['queued', 'sent', 'received'];

/** A session being assembled. */
interface Draft {
  readonly session: StoredSession;
  readonly subscriptions: StoredSubscription[];
  readonly queue: StoredMessage[];
  readonly inbound: number[];
  will: StoredWill | null;
}

/** Builds a Restored from packs given in the order of readPacks. */
export class Restorer {
  /** Row id of each session, by client id. */
  readonly sessionIds = new Map<string, number>();
  private readonly drafts = new Map<number, Draft>();
  private readonly messages = new Map<number, Message>();
  private readonly retained: Message[] = [];
  private readonly spools = new Map<string, SpoolEntry[]>();
  private readonly publishers = new Map<number, Arrival | null>();
  /** The last retained message's origin, without and with its arrival. */
  private bare: Origin | null = null;
  private whole: Origin | null = null;
  private text = '';
  private origin: Origin = unpackOrigin(null);
  /** Rows skipped because of invalid values: damage that SQLite's own check misses. */
  skipped = 0;
  /** Includes skipped sessions: a new session with such an id would inherit their rows. */
  highestSessionId = 0;

  add(pack: Pack): void {
    const reader = new FrameReader(pack.buffer, pack.bytes);
    const row: Row = Array(pack.width).fill(null);
    while (reader.more) {
      for (let i = 0; i < row.length; i++) row[i] = this.value(reader);
      try {
        this.row(pack.table, row);
      } catch (error) {
        if (!(error instanceof RangeError)) throw error;
        this.skipped++;
      }
    }
  }

  finish(): Restored {
    for (const list of this.spools.values()) list.sort((a, b) => a.sequence - b.sequence);
    const sessions: readonly RestoredSession[] = [...this.drafts.values()];
    return { sessions, retained: this.retained, spools: this.spools };
  }

  private value(reader: FrameReader): Value {
    switch (reader.u8()) {
      case 1:
        return reader.f64();
      case 2: {
        const text = reader.text() ?? '';
        // Consecutive rows often repeat a string (topics), so share one copy.
        if (text === this.text) return this.text;
        this.text = text;
        return text;
      }
      case 3:
        return reader.blob();
      default:
        return null;
    }
  }

  private row(table: Table, row: Row): void {
    switch (table) {
      case 'session':
        this.session(row);
        return;
      case 'subscription':
        this.draft(row).subscriptions.push(SUBSCRIPTION.restore(row));
        return;
      case 'inbound':
        this.draft(row).inbound.push(whole(row[1], 0xffff));
        return;
      case 'will':
        this.draft(row).will = { ...WILL.restore(row), message: this.message(row, WILL.columns.indexOf('topic')) };
        return;
      case 'message':
        this.messages.set(whole(row[0]), this.message(row, 1));
        return;
      case 'queued':
        this.queued(row);
        return;
      case 'publisher':
        this.publishers.set(whole(row[0]), unpackArrival(string(row[1])));
        return;
      case 'retained':
        this.retained.push(this.published(row));
        return;
      case 'spool':
        this.spool(row);
    }
  }

  /** The session referenced by column 0. */
  private draft(row: Row): Draft {
    const draft = this.drafts.get(whole(row[0]));
    if (draft === undefined) throw new RangeError('no such session');
    return draft;
  }

  private session(row: Row): void {
    const id = whole(row[0], 0xffff_ffff);
    this.highestSessionId = Math.max(this.highestSessionId, id);
    const session = SESSION.restore(row);
    this.sessionIds.set(session.clientId, id);
    this.drafts.set(id, { session, subscriptions: [], queue: [], inbound: [], will: null });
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
    return new Message(topic, payload, qos, retain, properties, expiresAt, this.whole);
  }

  /**
   * The columns topic, payload, flags, expires_at, properties, origin from `at` on. The payload is copied: its pack is
   * not kept.
   */
  private message(row: Row, at: number): Message {
    const origin = row[at + 5];
    // Do this first: the next row may refer to this origin even if this row is skipped.
    if (origin !== SAME) this.origin = unpackOrigin(bytes(origin));
    const flags = whole(row[at + 2], 7);
    const properties = bytes(row[at + 4]);
    const payload = bytes(row[at + 1]);
    return new Message(
      string(row[at]),
      payload === null ? NO_BYTES : Buffer.from(payload),
      KINDS.upToTwo(flags & 3),
      (flags & 4) !== 0,
      properties === null ? null : unpackProperties(properties),
      whole(row[at + 3]),
      this.origin,
    );
  }

  private queued(row: Row): void {
    const message = this.messages.get(whole(row[2]));
    if (message === undefined) throw new RangeError('no such message');
    const flags = whole(row[3], 7);
    this.draft(row).queue.push({
      sequence: whole(row[1]),
      message,
      qos: KINDS.upToTwo(flags & 3),
      retain: (flags & 4) !== 0,
      state: STATES[whole(row[4], 2)],
      packetId: whole(row[5], 0xffff),
      subscriptionIdentifiers: identifiers(bytes(row[6])),
      share: KINDS.textOrNull(row[7]),
    });
  }

  private spool(row: Row): void {
    const bridge = string(row[1]);
    const entry: SpoolEntry = { sequence: whole(row[2]), bytes: Buffer.from(bytes(row[3]) ?? []) };
    const list = this.spools.get(bridge);
    if (list === undefined) this.spools.set(bridge, [entry]);
    else list.push(entry);
  }
}

function identifiers(stored: Uint8Array | null): readonly number[] {
  if (stored === null) return NO_IDENTIFIERS;
  const view = new DataView(stored.buffer, stored.byteOffset, stored.byteLength);
  const list: number[] = [];
  for (let at = 0; at + 4 <= stored.byteLength; at += 4) list.push(view.getUint32(at, true));
  return list;
}
