// Briefly keeps QoS 1 messages that a pre-5.0 remote acknowledged amid QoS 2 exchanges. A remote that disconnects
// because too many are in flight may have acknowledged messages it dropped. Used by outbox.ts, which resends the last
// second's messages after such a disconnect.
import type { Clock, Timer } from '../../base/clock.ts';
import { Fifo } from '../../base/queue.ts';

/** Acknowledgements within this time before a disconnect are in doubt. */
const DOUBT_MS = 1000;
/** Limit on messages kept; covers what is sent to a pre-5.0 remote in that time. */
const MOST = 10_000;

export class Doubts<T> {
  private readonly clock: Clock;
  /** Called when an item is no longer in doubt. */
  private readonly trusted: (item: T) => void;
  private readonly items = new Fifo<{ readonly item: T; readonly untilMs: number }>();
  private timer: Timer | null = null;

  constructor(clock: Clock, trusted: (item: T) => void) {
    this.clock = clock;
    this.trusted = trusted;
  }

  /** Returns false if full: the caller must trust the acknowledgement. */
  add(item: T): boolean {
    if (this.items.length >= MOST) return false;
    this.items.push({ item, untilMs: this.clock.mono() + DOUBT_MS });
    this.timer ??= this.clock.after(DOUBT_MS, () => this.look());
    return true;
  }

  /** Removes and returns all items in doubt, oldest first. */
  take(): T[] {
    const items = [...this.items].map(({ item }) => item);
    this.clear();
    return items;
  }

  clear(): void {
    this.items.clear();
    this.timer?.cancel();
    this.timer = null;
  }

  private look(): void {
    this.timer = null;
    const nowMs = this.clock.mono();
    for (let first = this.items.peek(); first !== undefined; first = this.items.peek()) {
      if (first.untilMs > nowMs) {
        this.timer = this.clock.after(first.untilMs - nowMs, () => this.look());
        return;
      }
      this.items.shift();
      this.trusted(first.item);
    }
  }
}
