// The order in which peers that may give up are served. Oldest first collapses under overload: all work goes to peers
// that are about to hang up, and they come back for more. The rules:
// 1. Requesters are served round-robin, and each one's items are served oldest first.
// 2. Items that are late are passed over for newer ones, whose peers will still be there when the work is done.
// 3. Every eighth pick ignores rule 2, so a patient peer waits at most eight times as long as it would without it.
// The technique is known as adaptive LIFO.
import { Fifo } from '../collections/fifo.ts';

/** Few devices give up in less than a few seconds, and their work must fit into the rest of that time. */
export const LATE_MS = 1000;
/** A peer that hangs up within this time has not waited for an answer, so it will not try again. */
export const AT_ONCE_MS = LATE_MS / 2;
const OLDEST_EVERY = 8;

export interface Waiter {
  /** Monotonic. */
  readonly sinceMs: number;
}

export class WaitingLine<T extends Waiter> {
  length = 0;
  /** The items of each requester, never empty. The next in turn comes first. */
  private readonly queues = new Map<string, Fifo<T>>();
  private picks = 0;

  push(item: T, key = ''): void {
    const queue = this.queues.get(key) ?? new Fifo<T>();
    queue.push(item);
    this.queues.set(key, queue);
    this.length++;
  }

  /** Removes the item to serve next. O(requesters) while items are late. */
  take(nowMs: number): T | undefined {
    const lateMs = ++this.picks % OLDEST_EVERY === 0 ? Number.NEGATIVE_INFINITY : nowMs - LATE_MS;
    const key = this.nextKey(lateMs);
    const queue = this.queues.get(key);
    if (queue === undefined) return undefined;
    const item = (queue.peek()?.sinceMs ?? 0) < lateMs ? queue.pop() : queue.shift();
    this.length--;
    this.queues.delete(key);
    if (queue.length > 0) this.queues.set(key, queue);
    return item;
  }

  oldest(key = ''): T | undefined {
    return this.queues.get(key)?.peek();
  }

  takeOldest(key = ''): T | undefined {
    const queue = this.queues.get(key);
    if (queue === undefined) return undefined;
    if (queue.length === 1) this.queues.delete(key);
    this.length--;
    return queue.shift();
  }

  keys(): Iterable<string> {
    return this.queues.keys();
  }

  lengthOf(key: string): number {
    return this.queues.get(key)?.length ?? 0;
  }

  /** The first requester with an item from `lateMs` or later; without any, the one with the newest item. */
  private nextKey(lateMs: number): string {
    let newest = '';
    let newestMs = Number.NEGATIVE_INFINITY;
    for (const [key, queue] of this.queues) {
      const sinceMs = queue.last()?.sinceMs ?? 0;
      if (sinceMs >= lateMs) return key;
      if (sinceMs <= newestMs) continue;
      newest = key;
      newestMs = sinceMs;
    }
    return newest;
  }
}
