// Limits the concurrency of slow jobs; the rest wait in bounded queues. Used for password hashes and HTTP requests, so
// that a connection storm has a bounded cost. Requesters (addresses, clients) take turns in a WaitingLine, so a heavy
// one delays only itself. Jobs of closed connections are dropped. Every caller gets a result.
import { type Clock, systemClock } from '../base/clock.ts';
import { LATE_MS, WaitingLine } from '../base/flow/waiting-line.ts';

/** The requester of a job. */
export interface Asker {
  /** Selects the queue: an address or a client id. */
  readonly key: string;
  /** Whether the result is no longer needed. */
  readonly gone?: () => boolean;
}

interface Waiting {
  readonly sinceMs: number;
  readonly asker: Asker;
  /** Called with true to run the job, false to drop it. */
  readonly go: (turn: boolean) => void;
}

export class Gate {
  private readonly slots: number;
  private readonly room: number;
  private busy = 0;
  private sweptMs = 0;
  private readonly line = new WaitingLine<Waiting>();
  private readonly clock: Clock;

  /** @param slots maximum running jobs; @param room maximum queued jobs */
  constructor(slots: number, room: number, clock: Clock = systemClock) {
    this.clock = clock;
    this.slots = slots;
    this.room = room;
  }

  /** The jobs that wait, once one of them has waited for long. O(requesters). */
  get lateCount(): number {
    const { line } = this;
    const lateMs = this.clock.mono() - LATE_MS;
    return [...line.keys()].some((key) => (line.oldest(key)?.sinceMs ?? lateMs) < lateMs) ? line.length : 0;
  }

  /**
   * Runs `job` when a slot is free. Returns null if the gate is full and there is no longer queue to evict from.
   * Resolves with null if the requester has gone or the job was evicted. Rejects only if the job does.
   */
  run<T>(job: () => Promise<T>, asker: Asker): Promise<T | null> | null {
    if (this.busy < this.slots) {
      this.busy++;
      return this.hold(job);
    }
    if (this.line.length >= this.room && !this.makeRoom(asker.key)) return null;
    const turn = new Promise<boolean>((go) => this.line.push({ sinceMs: this.clock.mono(), asker, go }, asker.key));
    return turn.then((runs) => (runs ? this.hold(job) : null));
  }

  /**
   * Drops old jobs that are no longer wanted, or else the oldest of the longest queue, unless that is the requester's
   * own. O(requesters).
   */
  private makeRoom(key: string): boolean {
    const { line } = this;
    this.dropUnwanted();
    let longest = key;
    for (const other of line.keys()) if (line.lengthOf(other) > line.lengthOf(longest)) longest = other;
    if (line.length >= this.room && line.lengthOf(longest) > line.lengthOf(key) + 1)
      line.takeOldest(longest)?.go(false);
    return line.length < this.room;
  }

  private dropUnwanted(): void {
    const { line } = this;
    for (const key of line.keys()) while (line.oldest(key)?.asker.gone?.() === true) line.takeOldest(key)?.go(false);
  }

  private async hold<T>(job: () => Promise<T>): Promise<T> {
    try {
      return await job();
    } finally {
      this.release();
    }
  }

  /** Hands the slot to the next job that is still wanted, or frees it if there is none. */
  private release(): void {
    const { line } = this;
    const nowMs = this.clock.mono();
    // Jobs that are passed over would otherwise keep their closed connections in memory.
    if (nowMs - this.sweptMs > LATE_MS) {
      this.sweptMs = nowMs;
      this.dropUnwanted();
    }
    for (let next = line.take(nowMs); next !== undefined; next = line.take(nowMs)) {
      const isWanted = next.asker.gone?.() !== true;
      next.go(isWanted);
      if (isWanted) return;
    }
    this.busy--;
  }
}
