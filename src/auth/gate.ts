// Limits the concurrency of slow jobs; the rest wait in bounded queues. Used for password hashes and HTTP requests, so
// that a connection storm has a bounded cost. Each requester (an address, a client) has its own queue, served
// round-robin, so a heavy requester delays only itself. Jobs of closed connections are dropped when their turn comes.
// Every caller gets a result.
import { Fifo } from '../base/queue.ts';

/** The requester of a job. */
export interface Asker {
  /** Selects the queue: an address or a client id. */
  readonly key: string;
  /** Whether the result is no longer needed. */
  readonly gone?: () => boolean;
}

interface Waiting {
  readonly asker: Asker;
  /** Called with true to run the job, false to drop it. */
  readonly go: (turn: boolean) => void;
}

export class Gate {
  private readonly slots: number;
  private readonly room: number;
  private busy = 0;
  private waiting = 0;
  /** Non-empty queues, in the order they will be served. */
  private readonly lines = new Map<string, Fifo<Waiting>>();

  /** @param slots maximum running jobs; @param room maximum queued jobs */
  constructor(slots: number, room: number) {
    this.slots = slots;
    this.room = room;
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
    if (this.waiting >= this.room && !this.makeRoom(asker.key)) return null;
    return new Promise<boolean>((go) => this.enter({ asker, go })).then((turn) => (turn ? this.hold(job) : null));
  }

  private enter(waiting: Waiting): void {
    const { key } = waiting.asker;
    let line = this.lines.get(key);
    if (line === undefined) {
      line = new Fifo();
      this.lines.set(key, line);
    }
    line.push(waiting);
    this.waiting++;
  }

  /** Evicts the oldest job of the longest queue, unless that is the requester's own. O(queues), only when full. */
  private makeRoom(key: string): boolean {
    let longest: Fifo<Waiting> | null = null;
    let of = '';
    for (const [name, line] of this.lines) {
      if (longest !== null && line.length <= longest.length) continue;
      longest = line;
      of = name;
    }
    if (longest === null || of === key || longest.length <= (this.lines.get(key)?.length ?? 0) + 1) return false;
    this.take(of, longest)?.go(false);
    return true;
  }

  private take(key: string, line: Fifo<Waiting>): Waiting | undefined {
    const first = line.shift();
    this.waiting--;
    if (line.length === 0) this.lines.delete(key);
    return first;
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
    for (const [key, line] of this.lines) {
      const next = this.take(key, line);
      // Move this queue to the back.
      if (line.length > 0) {
        this.lines.delete(key);
        this.lines.set(key, line);
      }
      if (next === undefined) continue;
      if (next.asker.gone?.() === true) {
        next.go(false);
        continue;
      }
      next.go(true);
      return;
    }
    this.busy--;
  }
}
