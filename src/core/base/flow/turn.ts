// Batches output into one write per peer per turn. Output produced while handling a chunk is flushed at its end.
// Outside a turn, a flush is scheduled. Small reads from many sockets share one flush (leaveRead).

import { WordView } from '../bytes/words.ts';
import type { Clock } from '../clock.ts';
import type { Histogram } from '../metrics.ts';
import type { Coalescer, Requester } from './coalescer.ts';
import { Pace } from './pace.ts';

/** Only one in this many turns is timed, so that reading the clock costs almost nothing. */
const MEASURED = 64;

/** Byte and time limits for reads that share a flush. A single read can be larger than this. */
const JOIN_BYTES = 32_768;
const JOIN_MS = 0.25;
/** An acknowledgement and one copy. Writing these twice costs about as much as waiting for further reads once. */
const FEW_WRITES = 2;

export interface Flushable {
  /** Set while the object waits in a turn's list; only Turn changes it. */
  dirty: boolean;
  flush(): void;
}

export class Turn {
  /** A view of the current input chunk, for copying many short pieces out of it. */
  readonly source = new WordView();
  /** Incremented each turn, so that state that only changes between turns can be checked once per turn. */
  number = 0;
  /** Set for a gateway that holds a lease. Once it returns true, no output leaves any more. */
  fenced: (() => boolean) | null = null;
  /** Null where the event loop is not ours to pause. */
  coalescer: Coalescer | null = null;
  /** The broker replaces it with one that has a clock. Until then, no slice ever ends. */
  pace = new Pace(() => 0);
  /** This round of the event loop ends with a pause. */
  private pauses = false;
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
  /** Total bytes and start time of the reads whose output is pending. */
  private joinedBytes = 0;
  private joinedMs = 0;
  /** When the last read with output began. */
  private outputMs = 0;
  private readonly later = (): void => {
    this.scheduled = false;
    this.settle();
    if (this.pauses) this.coalescer?.pause();
    this.pauses = false;
  };

  /** From now on every 64th turn is measured, from the outermost enter() to the end of its flush. */
  measure(clock: Clock, seconds: Histogram): void {
    this.measured = { clock, seconds };
  }

  /** Begins a turn; must be paired with leave(). Returns the depth of nesting before it, for unwind(). */
  enter(): number {
    const outside = this.depth++;
    if (outside > 0) return outside;
    this.number++;
    if (--this.untilMeasured === 0) this.begin();
    return 0;
  }

  /** After a throw: ends the turns deeper than `depth`, whose leave() it has skipped. Their output follows later. */
  unwind(depth: number): void {
    this.depth = depth;
    this.schedule();
  }

  /** Ends a turn; the outermost leave() flushes everything touched. */
  leave(): void {
    this.depth--;
    this.settle();
  }

  /** Within a turn: reports its read, with the arguments of Coalescer.read(). */
  noteRead(peer: Requester, bytes: number, beganMs: number, requests: number): void {
    if (this.coalescer === null) return;
    this.pauses = this.coalescer.read(peer, bytes, beganMs, requests);
  }

  /** Allocates an id that identifies a socket in leaveRead(). */
  newSource(): number {
    this.sources = (this.sources + 1) & 0x3fff_ffff;
    return this.sources;
  }

  /**
   * leave() for a turn that began at `beganMs` with a socket read of `bytes`. A write costs as much as dozens of
   * messages, so while more than two sockets are active, output is deferred until all sockets readable in this event
   * loop iteration are handled. It never waits for data that has not arrived. A read after a pause is most likely
   * alone, and deferring its output would only cost another poll.
   */
  leaveRead(source: number, bytes: number, beganMs: number): void {
    const hasManySources = source !== this.lastSource && source !== this.otherSource;
    if (source !== this.lastSource) this.otherSource = this.lastSource;
    this.lastSource = source;
    if (this.joinedBytes === 0) this.joinedMs = beganMs;
    this.joinedBytes += bytes;
    const joins = hasManySources && this.joinedBytes < JOIN_BYTES && beganMs - this.joinedMs < JOIN_MS;
    const writes = this.waiting.length;
    const alone = writes <= FEW_WRITES && beganMs - this.outputMs >= JOIN_MS;
    if (writes > 0) this.outputMs = beganMs;
    if ((joins && writes > 0 && !alone) || (this.pauses && this.joinedBytes < JOIN_BYTES)) {
      this.depth--;
      this.schedule();
    } else this.leave();
  }

  /** Flushes pending output, unless a turn in progress will do so. */
  settle(): void {
    if (this.depth > 0 || this.flushing) return;
    this.flush();
    if (this.beganMs >= 0) this.end();
  }

  /** Schedules `f` to be flushed at the end of this turn. */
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
    const fenced = this.fenced?.() === true;
    this.flushing = true;
    let next = 0;
    try {
      // The list can grow during iteration: a flush may call touch() (a synchronous sink) or run nested turns.
      while (next < waiting.length) {
        const f = waiting[next++];
        f.dirty = false;
        if (!fenced) f.flush();
      }
      // pop() keeps the array's storage; setting length to 0 would free it through a runtime call.
      while (waiting.length > 0) waiting.pop();
    } catch (error) {
      // The others are still dirty, so they must stay in the list.
      waiting.splice(0, next);
      throw error;
    } finally {
      this.joinedBytes = 0;
      this.flushing = false;
      this.source.clear();
    }
  }
}
