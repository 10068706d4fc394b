// Applies a frame of events to the tables. One transaction per batch, multi-row inserts, bound parameters only. Called
// by the writer thread (worker.ts) and by `tidegate store import`. The journal (log.ts) has ordered the events and
// elided those that cancel out, so no batch both writes and deletes a row of `queued`. Applying a batch twice gives the
// same rows.
import type { Database, Row, Statement, Value } from './driver.ts';
import {
  DONE,
  INBOUND_DELETE,
  INBOUND_PUT,
  MESSAGE,
  QUEUED,
  RETAINED_DELETE,
  RETAINED_PUT,
  SESSION_DELETE,
  SESSION_PUT,
  SPOOL_DELETE,
  SPOOL_PUT,
  STATE,
  SUBSCRIPTION_DELETE,
  SUBSCRIPTION_PUT,
  WILL_DELETE,
  WILL_PUT,
} from './event.ts';
import { FrameReader } from './frame.ts';
import { SESSION, SUBSCRIPTION, WILL } from './records.ts';

/** Rows per INSERT: a driver call costs as much as four rows (3.6 us for one row, 0.9 us per row for 32). */
const GROUP = 32;

/** Inserts rows of `width` values, GROUP at a time. */
class Inserter {
  private readonly one: Statement;
  private readonly group: Statement;
  private readonly full: number;
  private readonly width: number;
  private values: Value[] = [];

  constructor(db: Database, into: string, width: number) {
    const row = `(${Array(width).fill('?').join(', ')})`;
    this.one = db.prepare(`INSERT OR REPLACE INTO ${into} VALUES ${row}`, false);
    this.group = db.prepare(`INSERT OR REPLACE INTO ${into} VALUES ${Array(GROUP).fill(row).join(', ')}`, false);
    this.width = width;
    this.full = width * GROUP;
  }

  /** A row of seven values. */
  add(a: Value, b: Value, c: Value, d: Value, e: Value, f: Value, g: Value): void {
    this.values.push(a, b, c, d, e, f, g);
    if (this.values.length === this.full) this.insert();
  }

  /** A row of eight values. */
  addEight(a: Value, b: Value, c: Value, d: Value, e: Value, f: Value, g: Value, h: Value): void {
    this.values.push(a, b, c, d, e, f, g, h);
    if (this.values.length === this.full) this.insert();
  }

  private insert(): void {
    this.group.run(this.values);
    this.values = [];
  }

  flush(): void {
    const values = this.values;
    for (let i = 0; i < values.length; i += this.width) this.one.run(values.slice(i, i + this.width));
    this.values = [];
  }

  clear(): void {
    this.values = [];
  }
}

/** Size of the publisher id cache; when it fills up, unreferenced publishers are deleted. */
const PUBLISHERS = 4096;
export const LOOSE_PUBLISHERS =
  'DELETE FROM publisher WHERE id NOT IN (SELECT publisher FROM retained WHERE publisher IS NOT NULL)';

export class Applier {
  private readonly db: Database;
  private readonly messages: Inserter;
  private readonly queued: Inserter;
  private readonly statements = new Map<string, Statement>();
  /** Reference counts of messages shared by several rows of `queued`. */
  private readonly references = new Map<number, number>();
  private readonly publishers = new Map<string, number>();
  private nextMessage: number;
  private current = 0;
  private uses = 0;
  /** Reference counts as they will be when the batch commits. */
  private readonly changed = new Map<number, number>();
  /** Messages that lost a row of `queued` in this batch. */
  private readonly orphans: number[] = [];
  private doneSlots: number[] = [];
  private doneSequences: number[] = [];

  /** O(rows of queued): counts the shared messages. */
  constructor(db: Database) {
    this.db = db;
    this.messages = new Inserter(db, 'message', 7);
    this.queued = new Inserter(db, 'queued', 8);
    const shared = db
      .prepare('SELECT message, count(*) FROM queued GROUP BY message HAVING count(*) > 1', true)
      .all([]);
    for (const [id, count] of shared) this.references.set(id as number, count as number);
    this.nextMessage = Number(db.prepare('SELECT max(id) FROM message', true).get([])?.[0] ?? 0) + 1;
  }

  /**
   * Applies a batch in one transaction. On failure it rolls back and throws SqliteError.
   * @returns duration of the commit itself, in milliseconds
   */
  apply(buffer: ArrayBuffer, bytes: number): number {
    const nextMessage = this.nextMessage;
    this.db.exec('BEGIN IMMEDIATE');
    try {
      const reader = new FrameReader(buffer, bytes);
      while (reader.more) this.event(reader);
      this.messages.flush();
      this.queued.flush();
      this.countUses();
      this.finishDone();
      const start = performance.now();
      this.db.exec('COMMIT');
      const commitMs = performance.now() - start;
      for (const [id, count] of this.changed) {
        if (count > 1) this.references.set(id, count);
        else this.references.delete(id);
      }
      this.changed.clear();
      return commitMs;
    } catch (error) {
      this.nextMessage = nextMessage;
      this.reset();
      try {
        this.db.exec('ROLLBACK');
      } catch {
        // SQLite has rolled back by itself (full disk, I/O error).
      }
      throw error;
    }
  }

  private reset(): void {
    this.messages.clear();
    this.queued.clear();
    this.changed.clear();
    this.publishers.clear();
    this.orphans.length = 0;
    this.current = 0;
    this.uses = 0;
    this.doneSlots = [];
    this.doneSequences = [];
  }

  /** Records the previous message's reference count, which is final once the next message begins. */
  private countUses(): void {
    if (this.uses > 1) this.changed.set(this.current, this.uses);
    this.current = 0;
    this.uses = 0;
  }

  private prepared(sql: string, rows = false): Statement {
    let statement = this.statements.get(sql);
    if (statement === undefined) {
      statement = this.db.prepare(sql, rows);
      this.statements.set(sql, statement);
    }
    return statement;
  }

  private event(r: FrameReader): void {
    const kind = r.u8();
    const slot = r.u32();
    switch (kind) {
      case MESSAGE:
        this.message(r);
        return;
      case QUEUED:
        this.queue(r, slot);
        return;
      case DONE:
        this.doneSlots.push(slot);
        this.doneSequences.push(r.f64());
        return;
      case STATE: {
        const sequence = r.f64();
        const state = r.u8();
        this.prepared('UPDATE queued SET state = ?, packet_id = ? WHERE session = ? AND sequence = ?').run([
          state,
          r.u32(),
          slot,
          sequence,
        ]);
        return;
      }
      case INBOUND_PUT:
        this.prepared('INSERT OR REPLACE INTO inbound VALUES (?, ?)').run([slot, r.f64()]);
        return;
      case INBOUND_DELETE:
        this.prepared('DELETE FROM inbound WHERE session = ? AND packet_id = ?').run([slot, r.f64()]);
        return;
      case RETAINED_PUT:
        this.retained(r);
        return;
      case RETAINED_DELETE:
        this.prepared('DELETE FROM retained WHERE topic = ?').run([r.text()]);
        return;
      case SPOOL_PUT: {
        const bridge = r.text();
        const sequence = r.f64();
        this.prepared(
          'INSERT INTO spool (bridge, sequence, bytes) VALUES (?, ?, ?) ' +
            'ON CONFLICT (bridge, sequence) DO UPDATE SET bytes = excluded.bytes',
        ).run([bridge, sequence, r.blob()]);
        return;
      }
      case SPOOL_DELETE: {
        const bridge = r.text();
        // An INTEGER column cannot hold Infinity; MAX_SAFE_INTEGER is above every sequence.
        const upTo = Math.min(r.f64(), Number.MAX_SAFE_INTEGER);
        this.prepared('DELETE FROM spool WHERE bridge = ? AND sequence <= ?').run([bridge, upTo]);
        return;
      }
      default:
        this.sessionEvent(kind, slot, r);
        return;
    }
  }

  private sessionEvent(kind: number, slot: number, r: FrameReader): void {
    switch (kind) {
      case SESSION_PUT:
        this.prepared(SESSION.insert).run(SESSION.readRow(r, slot));
        return;
      case SESSION_DELETE:
        this.deleteSession(slot);
        return;
      case SUBSCRIPTION_PUT:
        this.prepared(SUBSCRIPTION.insert).run(SUBSCRIPTION.readRow(r, slot));
        return;
      case SUBSCRIPTION_DELETE:
        this.prepared('DELETE FROM subscription WHERE session = ? AND topic_filter = ?').run([slot, r.text()]);
        return;
      case WILL_PUT:
        this.prepared(WILL.insert).run(WILL.readRow(r, slot).concat(readMessage(r)));
        return;
      case WILL_DELETE:
        this.prepared('DELETE FROM will WHERE session = ?').run([slot]);
        return;
      default:
        throw new RangeError(`unknown event ${kind}`);
    }
  }

  private message(r: FrameReader): void {
    this.countUses();
    this.current = this.nextMessage++;
    const [topic, payload, flags, expiresAt, properties, origin] = readMessage(r);
    this.messages.add(this.current, topic, payload, flags, expiresAt, properties, origin);
  }

  private queue(r: FrameReader, slot: number): void {
    this.uses++;
    const sequence = r.f64();
    const flags = r.u8();
    const state = r.u8();
    const packetId = r.u32();
    this.queued.addEight(slot, sequence, this.current, flags, state, packetId, r.blob(), r.text());
  }

  private retained(r: FrameReader): void {
    const [topic, payload, flags, expiresAt, properties, origin] = readMessage(r);
    this.prepared(
      `INSERT INTO retained VALUES (?, ?, ?, ?, ?, ?, ?) ON CONFLICT (topic) DO UPDATE
       SET payload = excluded.payload, flags = excluded.flags, expires_at = excluded.expires_at,
       properties = excluded.properties, origin = excluded.origin, publisher = excluded.publisher`,
    ).run([topic, payload, flags, expiresAt, properties, origin, this.publisher(r.text())]);
  }

  /** Finds or inserts a publisher and returns its id. */
  private publisher(arrival: string | null): Value {
    if (arrival === null) return null;
    const known = this.publishers.get(arrival);
    if (known !== undefined) return known;
    if (this.publishers.size >= PUBLISHERS) {
      this.publishers.clear();
      // Delete publishers that no retained message references any more.
      this.db.exec(LOOSE_PUBLISHERS);
    }
    this.prepared('INSERT OR IGNORE INTO publisher (arrival) VALUES (?)').run([arrival]);
    const id = this.prepared('SELECT id FROM publisher WHERE arrival = ?', true).get([arrival])?.[0] as number;
    this.publishers.set(arrival, id);
    return id;
  }

  private deleteSession(slot: number): void {
    // Buffered inserts belong to other sessions: this one's rows are all in the table (log.ts drops pending ones).
    const messages = this.prepared('DELETE FROM queued WHERE session = ? RETURNING message', true).all([slot]);
    for (const [id] of messages) this.orphans.push(id as number);
    for (const table of ['subscription', 'inbound', 'will'])
      this.prepared(`DELETE FROM ${table} WHERE session = ?`).run([slot]);
    this.prepared('DELETE FROM session WHERE id = ?').run([slot]);
  }

  /** Deletes completed messages, with one statement per run of consecutive sequences or message ids. */
  private finishDone(): void {
    const slots = this.doneSlots;
    const sequences = this.doneSequences;
    for (let i = 0; i < slots.length; ) {
      let end = i + 1;
      while (end < slots.length && slots[end] === slots[i] && sequences[end] === sequences[end - 1] + 1) end++;
      const range = [slots[i], sequences[i], sequences[end - 1]];
      const rows = this.prepared(
        'DELETE FROM queued WHERE session = ? AND sequence BETWEEN ? AND ? RETURNING message',
        true,
      ).all(range);
      for (const [id] of rows) this.orphans.push(id as number);
      i = end;
    }
    this.doneSlots = [];
    this.doneSequences = [];
    this.dropOrphans();
  }

  private dropOrphans(): void {
    const changed = this.changed;
    const free: number[] = [];
    for (const id of this.orphans) {
      const count = changed.get(id) ?? this.references.get(id) ?? 1;
      if (count <= 1) free.push(id);
      changed.set(id, count - 1);
    }
    this.orphans.length = 0;
    free.sort((a, b) => a - b);
    for (let i = 0; i < free.length; ) {
      let end = i + 1;
      while (end < free.length && free[end] === free[end - 1] + 1) end++;
      this.prepared('DELETE FROM message WHERE id BETWEEN ? AND ?').run([free[i], free[end - 1]]);
      i = end;
    }
  }
}

/** A message, in the order of its columns. */
function readMessage(r: FrameReader): Row {
  const topic = r.text();
  const flags = r.u8();
  const expiresAt = r.f64();
  const properties = r.blob();
  const origin = r.blob();
  return [topic, r.blob(), flags, expiresAt, properties, origin];
}
