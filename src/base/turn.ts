// One write per peer per turn: what was appended to output buffers while one chunk was read leaves together at its end.
// Called by whoever reads a chunk (enter/leave) and by every output buffer (touch). Outside a turn a flush is
// scheduled. When many sockets have a little to read each, their turns share one flush (leaveRead).

import type { Clock } from './clock.ts';
import type { Histogram } from './metrics.ts';
import { WordView } from './words.ts';

/** One turn in so many is measured, so that asking for the time costs nothing that counts. */
const MEASURED = 64;

/** Reads share a flush up to this many bytes, which is less than one read may bring alone, and for this long. */
const JOIN_BYTES = 32_768;
const JOIN_MS = 0.25;

export interface Flushable {
  /** Set while the object waits in a turn's list; only Turn changes it. */
  dirty: boolean;
  flush(): void;
}

export class Turn {
  /** The chunk that is being read, for those who copy many short pieces out of it. */
  readonly source = new WordView();
  /** Rises with each turn: what changes only between turns needs one look in each. */
  number = 0;
  private readonly waiting: Flushable[] = [];
  private depth = 0;
  private scheduled = false;
  private flushing = false;
  private measured: { readonly clock: Clock; readonly seconds: Histogram } | null = null;
  /** Turns until one is measured. */
  private untilMeasured = MEASURED;
  /** When the measured turn began, -1 for others. */
  private beganMs = -1;
  private sources = 0;
  /** The last two different sources that were read. */
  private lastSource = 0;
  private otherSource = 0;
  /** Of the reads whose output waits: their bytes, and when the first began. */
  private joinedBytes = 0;
  private joinedMs = 0;
  private readonly later = (): void => {
    this.scheduled = false;
    this.settle();
  };

  /** From now on every 64th turn is measured, from the outermost enter() to the end of its flush. */
  measure(clock: Clock, seconds: Histogram): void {
    this.measured = { clock, seconds };
  }

  /** Begins a turn; every enter() has its leave(). */
  enter(): void {
    if (this.depth++ > 0) return;
    this.number++;
    if (--this.untilMeasured === 0) this.begin();
  }

  /** Ends it: the outermost leave() flushes all that was touched. */
  leave(): void {
    this.depth--;
    this.settle();
  }

  /** A number for leaveRead() that tells one socket from the others. */
  newSource(): number {
    this.sources = (this.sources + 1) & 0x3fff_ffff;
    return this.sources;
  }

  /**
   * leave() for the turn that began at `beganMs` with a read of `bytes` from a socket. A write costs as much as dozens
   * of messages, so while more than two sockets take turns, output waits for those that are readable in this round of
   * the event loop. It never waits for anything that has not arrived yet.
   */
  leaveRead(source: number, bytes: number, beganMs: number): void {
    const crowded = source !== this.lastSource && source !== this.otherSource;
    if (source !== this.lastSource) this.otherSource = this.lastSource;
    this.lastSource = source;
    if (this.joinedBytes === 0) this.joinedMs = beganMs;
    this.joinedBytes += bytes;
    const joins = crowded && this.joinedBytes < JOIN_BYTES && beganMs - this.joinedMs < JOIN_MS;
    if (joins && this.waiting.length > 0) {
      this.depth--;
      this.schedule();
    } else this.leave();
  }

  /** Flushes what waits, unless a turn is under way and will do so. */
  settle(): void {
    if (this.depth > 0 || this.flushing) return;
    this.flush();
    if (this.beganMs >= 0) this.end();
  }

  /** Has `f` flushed at the end of this turn. */
  touch(f: Flushable): void {
    if (f.dirty) return;
    f.dirty = true;
    this.waiting.push(f);
    this.schedule();
  }

  private schedule(): void {
    if (this.depth > 0 || this.scheduled || this.flushing) return;
    this.scheduled = true;
    setImmediate(this.later);
  }

  private begin(): void {
    this.untilMeasured = MEASURED;
    // Turns within a flush are part of the one that flushes.
    if (this.measured !== null && !this.flushing) this.beganMs = this.measured.clock.mono();
  }

  private end(): void {
    if (this.measured !== null) this.measured.seconds.observe((this.measured.clock.mono() - this.beganMs) / 1000);
    this.beganMs = -1;
  }

  private flush(): void {
    const waiting = this.waiting;
    this.flushing = true;
    try {
      // A flush may touch again (a sink that completes at once), and may hold turns of its own: the list grows while it
      // is walked.
      for (let i = 0; i < waiting.length; i++) {
        const f = waiting[i];
        f.dirty = false;
        f.flush();
      }
    } finally {
      // pop() keeps the array's memory; a length of 0 would free it, by a call into the runtime.
      while (waiting.length > 0) waiting.pop();
      this.joinedBytes = 0;
      this.flushing = false;
      this.source.clear();
    }
  }
}
