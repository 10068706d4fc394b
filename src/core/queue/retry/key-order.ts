// Keeps the messages that share a key, such as a client or a topic, in order. Requests that run side by side can finish
// in any order. So only one request *holds* a key at a time, and later messages with that key wait until it is done.
import type { Delivery } from '../delivery.ts';
import type { ShelvedRun } from '../queue.ts';
import { insertSorted, precedes, type QueuePosition, removeFrom } from '../sorted.ts';

/** A message that waits for its key, or a run of them that is only in the store. */
export type KeyWaiter = Delivery | ShelvedRun;

interface KeyLine {
  /** The messages that hold the key. There are several only if they travel in one batch. */
  readonly holders: Set<Delivery>;
  readonly waiting: KeyWaiter[];
}

export class KeyOrder {
  private readonly lines = new Map<string, KeyLine>();

  has(key: string): boolean {
    return this.lines.has(key);
  }

  isHeld(key: string): boolean {
    return (this.lines.get(key)?.holders.size ?? 0) > 0;
  }

  /**
   * Whether a message must wait, because another request holds its key or an older message waits for it.
   * @param request the step of the batch that the message would join, or 0. It may join the batch that holds its key
   */
  blocks(key: string, message: QueuePosition, request: number): boolean {
    const line = this.lines.get(key);
    if (line === undefined) return false;
    const [holder] = line.holders;
    if (holder?.entry === message) return false;
    if (holder !== undefined && (holder.state !== 'sent' || holder.step !== request)) return true;
    return line.waiting.length > 0 && precedes(line.waiting[0], message);
  }

  hold(key: string, delivery: Delivery): void {
    this.line(key).holders.add(delivery);
  }

  wait(key: string, waiter: KeyWaiter): void {
    insertSorted(this.line(key).waiting, waiter);
  }

  /** What waits for the key, in the order of the queue. */
  waiting(key: string): readonly KeyWaiter[] {
    return this.lines.get(key)?.waiting ?? [];
  }

  /** Takes the waiters from an index on out of the line. */
  cut(key: string, from: number): void {
    this.line(key).waiting.length = from;
  }

  removeRun(key: string, run: ShelvedRun): void {
    const line = this.line(key);
    removeFrom(line.waiting, run);
    this.closeIfEmpty(key, line);
  }

  /** Removes a message that held the key or waited for it. Returns whether the key is now free. */
  leave(key: string, delivery: Delivery): boolean {
    const line = this.lines.get(key);
    if (line === undefined) return true;
    if (!line.holders.delete(delivery) && delivery.state === 'behind') removeFrom(line.waiting, delivery);
    this.closeIfEmpty(key, line);
    return line.holders.size === 0;
  }

  private closeIfEmpty(key: string, line: KeyLine): void {
    if (line.holders.size + line.waiting.length === 0) this.lines.delete(key);
  }

  private line(key: string): KeyLine {
    const line = this.lines.get(key) ?? { holders: new Set(), waiting: [] };
    this.lines.set(key, line);
    return line;
  }
}
