// Releases responses in request order, each once it has settled. Used by broker/session/publish/acks.ts and
// uplinks/incoming/receiver.ts. Independent of packets: the caller defines the entries and how they are sent.
import { Fifo } from './fifo.ts';

export interface Settled {
  /** The entry is ready. Only settle() changes this. */
  settled: boolean;
}

export class InOrder<T extends Settled> {
  private readonly waiting = new Fifo<T>();
  private readonly leave: (entry: T) => void;

  /** @param leave called for each entry in turn, once it and all earlier ones are settled */
  constructor(leave: (entry: T) => void) {
    this.leave = leave;
  }

  get length(): number {
    return this.waiting.length;
  }

  push(entry: T): void {
    this.waiting.push(entry);
  }

  /** Marks the entry as settled and releases all settled entries at the head of the queue. */
  settle(entry: T): void {
    entry.settled = true;
    for (let first = this.waiting.peek(); first?.settled === true; first = this.waiting.peek()) {
      this.waiting.shift();
      this.leave(first);
    }
  }

  /** Discards all pending entries. */
  clear(): void {
    this.waiting.clear();
  }
}
