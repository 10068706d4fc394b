// Keeps the messages that share a key, such as a client or a topic, in order: one request has the key at a time, and
// the other messages wait for it.
import type { Delivery } from '../delivery.ts';
import { insertSorted, precedes, type QueuePosition, removeFrom } from '../sorted.ts';

interface KeyLine {
  readonly holders: Set<Delivery>;
  readonly waiting: Delivery[];
}

export class KeyOrder {
  private readonly lines = new Map<string, KeyLine>();

  has(key: string): boolean {
    return this.lines.has(key);
  }

  /**
   * Whether a message must wait for its key.
   * @param request the step of the request that it would join, or 0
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

  wait(key: string, delivery: Delivery): void {
    insertSorted(this.line(key).waiting, delivery);
  }

  /** The first message that waits for the key. */
  next(key: string): Delivery | undefined {
    return this.lines.get(key)?.waiting[0];
  }

  /** The message neither has its key nor waits for it any longer. Returns whether the key is free. */
  leave(key: string, delivery: Delivery): boolean {
    const line = this.lines.get(key);
    if (line === undefined) return true;
    if (!line.holders.delete(delivery) && delivery.state === 'behind') removeFrom(line.waiting, delivery);
    if (line.holders.size + line.waiting.length === 0) this.lines.delete(key);
    return line.holders.size === 0;
  }

  private line(key: string): KeyLine {
    const line = this.lines.get(key) ?? { holders: new Set(), waiting: [] };
    this.lines.set(key, line);
    return line;
  }
}
