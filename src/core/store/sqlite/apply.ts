// Carries out the events of a frame (journal/write-batch.ts) in SQLite. One transaction per batch, bound parameters
// only. Applying a batch twice gives the same rows.

import { SESSION, SUBSCRIPTION, WILL } from '../format/records.ts';
import type { Noted } from '../journal/time.ts';
import { type BatchTarget, readBatch, type SessionTable } from '../journal/write-batch.ts';
import { type Database, type Row, Statements, transaction, type Value } from './driver.ts';
import type { LogFlusher } from './flusher.ts';
import { writeNote } from './note.ts';
import { QueueTables } from './queue-tables.ts';

/** Size of the publisher id cache; when it fills up, unreferenced publishers are deleted. */
const PUBLISHERS = 4096;
export const LOOSE_PUBLISHERS =
  'DELETE FROM publisher WHERE id NOT IN (SELECT publisher FROM retained WHERE publisher IS NOT NULL)';

/** The columns of a subscription behind its key. */
const REPLACED = SUBSCRIPTION.columns.slice(2).map((column) => `${column} = excluded.${column}`);

const PUT: Record<SessionTable, string> = {
  session: SESSION.insert,
  // The state of rules is in this table too. REPLACE alone would delete a row first, which rewrites more pages.
  subscription: `${SUBSCRIPTION.insert} ON CONFLICT (session, topic_filter) DO UPDATE SET ${REPLACED.join()}`,
  inbound: 'INSERT OR REPLACE INTO inbound VALUES (?, ?)',
  will: WILL.insert,
};
const REMOVE = {
  subscription: 'DELETE FROM subscription WHERE session = ? AND topic_filter = ?',
  inbound: 'DELETE FROM inbound WHERE session = ? AND packet_id = ?',
  will: 'DELETE FROM will WHERE session = ?',
};

export class Applier implements BatchTarget {
  readonly queues: QueueTables;
  /** Without it, SQLite flushes as the connection is set to. */
  flusher: LogFlusher | null = null;
  private readonly db: Database;
  private readonly sql: Statements;
  private readonly publishers = new Map<string, number>();

  constructor(db: Database) {
    this.db = db;
    this.sql = new Statements(db);
    this.queues = new QueueTables(this.sql);
  }

  /**
   * Applies a batch in one transaction. Throws SqliteError if it is not on disk, and must then be applied again.
   * @returns duration of the commit itself, in milliseconds
   */
  apply(buffer: ArrayBuffer, bytes: number, note?: Noted): number {
    let applied = 0;
    this.transact(() => {
      this.events(buffer, bytes);
      if (note !== undefined) writeNote(this.db, note);
      applied = performance.now();
    });
    return performance.now() - applied;
  }

  /** Runs `work` in a transaction. If that fails, it throws. */
  transact(work: () => void): void {
    try {
      if (this.flusher === null) transaction(this.db, work);
      else this.flusher.commit(work);
    } catch (error) {
      this.reset();
      throw error;
    }
  }

  /** Applies the events of a frame. Call within a transaction. */
  events(buffer: ArrayBuffer, bytes: number): void {
    readBatch(buffer, bytes, this);
    this.queues.flush();
  }

  /** Forgets what it knows of the tables, after a rollback. */
  reset(): void {
    this.queues.reset();
    this.publishers.clear();
  }

  put(table: SessionTable, row: Row): void {
    this.sql.run(PUT[table], row);
  }

  remove(table: keyof typeof REMOVE, slot: number, key: Value): void {
    this.sql.run(REMOVE[table], table === 'will' ? [slot] : [slot, key]);
  }

  removeSession(slot: number): void {
    for (const table of ['subscription', 'inbound', 'will'])
      this.sql.run(`DELETE FROM ${table} WHERE session = ?`, [slot]);
    this.sql.run('DELETE FROM session WHERE id = ?', [slot]);
  }

  unretain(topic: string | null): void {
    this.sql.run('DELETE FROM retained WHERE topic = ?', [topic]);
  }

  retain(message: Row, arrival: string | null): void {
    this.sql.run(
      `INSERT INTO retained VALUES (?, ?, ?, ?, ?, ?, ?) ON CONFLICT (topic) DO UPDATE
       SET payload = excluded.payload, flags = excluded.flags, expires_at = excluded.expires_at,
       properties = excluded.properties, origin = excluded.origin, publisher = excluded.publisher`,
      [...message, this.publisher(arrival)],
    );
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
    this.sql.run('INSERT OR IGNORE INTO publisher (arrival) VALUES (?)', [arrival]);
    const id = this.sql.get('SELECT id FROM publisher WHERE arrival = ?', [arrival])?.[0] as number;
    this.publishers.set(arrival, id);
    return id;
  }
}
