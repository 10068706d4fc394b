// A session's queue of unsent messages, with its size in bytes. Used by outbox.ts, which counts drops. Limited by
// max_mqueue_len and max_mqueue_bytes.
import { Fifo } from '../../base/queue.ts';
import type { OutboxLimits } from './delivery.ts';
import type { Entry } from './entry.ts';

export class Waiting {
  /** Memory of all queued messages (Message.bytes). */
  bytes = 0;
  /** Entries at QoS 0: while there are any, a new message at QoS 0 goes behind them [MQTT-4.6.0-5]. */
  qos0Count = 0;
  private readonly entries = new Fifo<Entry>();

  get length(): number {
    return this.entries.length;
  }

  /** Whether another message of this size fits. */
  fits(limits: OutboxLimits, bytes: number): boolean {
    const { queueLength, queueBytes } = limits;
    return (
      (queueLength === 0 || this.entries.length < queueLength) && (queueBytes === 0 || this.bytes + bytes <= queueBytes)
    );
  }

  push(entry: Entry): void {
    this.entries.push(entry);
    if (entry.qos === 0) this.qos0Count++;
    this.bytes += entry.message.bytes;
  }

  /** Puts an entry of QoS 1 or 2 in front of all others. */
  unshift(entry: Entry): void {
    this.entries.unshift(entry);
    this.bytes += entry.message.bytes;
  }

  peek(): Entry | undefined {
    return this.entries.peek();
  }

  /** Removes the first entry. */
  shift(): void {
    const entry = this.entries.shift();
    if (entry !== undefined) this.bytes -= entry.message.bytes;
    if (entry?.qos === 0) this.qos0Count--;
  }

  clear(): void {
    this.entries.clear();
    this.bytes = 0;
    this.qos0Count = 0;
  }

  [Symbol.iterator](): Iterator<Entry> {
    return this.entries[Symbol.iterator]();
  }
}
