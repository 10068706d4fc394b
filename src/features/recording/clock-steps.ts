// Keeps a step of the wall clock from ageing the archive. A machine without a battery boots in 1970, or at the time of
// its last shutdown, and records before the network sets its clock. Runs on the archive thread. Times from a clock that
// was never set are moved by the step; after any other step forward, only the time that has really passed counts
// towards `keep`.
import type { Database } from '../../core/store/sqlite/driver.ts';
import { BLOCK } from './blocks.ts';

/** 2020: an earlier time comes from a clock that had not been set. */
export const SET_CLOCK_MS = 1_577_836_800_000;
/** Smaller differences are drift and corrections. */
const STEP_MS = 60_000;

export interface ClockReading {
  readonly wallMs: number;
  /** Since boot, suspended time included. */
  readonly uptimeMs: number;
}

export class ClockSteps {
  private readonly db: Database;
  private readonly read: () => ClockReading;
  /** The last rows of earlier runs, whose clock is unknown. */
  private readonly earlier: { readonly message: number; readonly event: number };
  private readonly first: ClockReading;
  private last: ClockReading;
  /** The step that set the clock; 0 before it. */
  private setByMs = 0;
  /** Other steps forward, and the uptime of the last. */
  private ahead = { byMs: 0, uptimeMs: 0 };

  constructor(db: Database, read: () => ClockReading) {
    this.db = db;
    this.read = read;
    this.first = read();
    this.last = this.first;
    const lastId = (table: string): number =>
      Number(db.prepare(`SELECT max(id) FROM ${table}`, true).get([])?.[0] ?? 0);
    this.earlier = { message: lastId('message'), event: lastId('event') };
  }

  /** Call before each write and each pruning, outside a transaction. If it throws, the next call tries again. */
  notice(): void {
    const [before, now] = [this.last, this.read()];
    const stepMs = Math.round(now.wallMs - before.wallMs - (now.uptimeMs - before.uptimeMs));
    if (stepMs > STEP_MS && before.wallMs < SET_CLOCK_MS && now.wallMs >= SET_CLOCK_MS) {
      this.move(stepMs);
      this.setByMs = stepMs;
    } else if (Math.abs(stepMs) > STEP_MS)
      this.ahead = { byMs: Math.max(0, this.ahead.byMs + stepMs), uptimeMs: now.uptimeMs };
    this.last = now;
  }

  /** For a row that was stamped before the clock was set and is written after. */
  corrected(timeMs: number): number {
    return timeMs < SET_CLOCK_MS ? timeMs + this.setByMs : timeMs;
  }

  /** The wall time to measure ages from: without the steps of the last `keepMs`. */
  ageingMs(keepMs: number): number {
    const { wallMs, uptimeMs } = this.read();
    if (uptimeMs - this.ahead.uptimeMs > keepMs) this.ahead = { byMs: 0, uptimeMs };
    return wallMs - this.ahead.byMs;
  }

  /** Whether this run has lasted so long that even rows of unknown time from earlier ones are too old. */
  outlasted(keepMs: number): boolean {
    return this.read().uptimeMs - this.first.uptimeMs > keepMs;
  }

  /** A block of messages at a time, so that the write-ahead log stays small. */
  private move(byMs: number): void {
    const { db, earlier } = this;
    const unset = `time < ${SET_CLOCK_MS}`;
    const blocks = db.prepare(`SELECT number FROM block WHERE oldest < ${SET_CLOCK_MS}`, true).all([]);
    for (const [block] of blocks as [number][]) {
      const rows = `message WHERE ${BLOCK} = ${block}`;
      this.transact(`UPDATE message SET time = time + ${byMs}
        WHERE ${BLOCK} = ${block} AND id > ${earlier.message} AND +${unset};
        UPDATE block SET (oldest, newest) = (SELECT min(+time), max(+time) FROM ${rows}) WHERE number = ${block};`);
    }
    this.transact(`UPDATE event SET time = time + ${byMs} WHERE id > ${earlier.event} AND ${unset};
      UPDATE OR REPLACE figure SET time = time + ${byMs}
      WHERE ${unset} AND time <= ${Math.round(this.read().wallMs) - byMs};`);
  }

  private transact(sql: string): void {
    this.db.exec('BEGIN IMMEDIATE');
    try {
      this.db.exec(`${sql}COMMIT;`);
    } catch (error) {
      this.db.exec('ROLLBACK');
      throw error;
    }
  }
}
