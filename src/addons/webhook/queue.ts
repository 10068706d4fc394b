// Bounded queue of webhook events, taken singly or in batches and requeued on failure. Called by webhook.ts. A batch
// that is refused or fails repeatedly is split in half, so that one bad event does not take the others with it.
import { Fifo } from '../../base/queue.ts';

/** Queue limits: events and bytes. */
const MOST_EVENTS = 10_000;
const MOST_BYTES = 16 * 1024 * 1024;
/** Size limit per batch; a larger event is sent alone. */
const MOST_BATCH_BYTES = 1024 * 1024;

export interface Item {
  readonly body: Buffer;
  attempts: number;
  /** The largest batch this event may be sent in. */
  together: number;
}

export class WebhookQueue {
  private readonly items = new Fifo<Item>();
  /** Events in one request. */
  private readonly most: number;
  private queuedBytes = 0;

  /** @param most events in one request, 1 or more */
  constructor(most: number) {
    this.most = most;
  }

  get length(): number {
    return this.items.length;
  }

  get bytes(): number {
    return this.queuedBytes;
  }

  hasRoom(bytes: number): boolean {
    return this.items.length < MOST_EVENTS && this.queuedBytes + bytes <= MOST_BYTES;
  }

  add(body: Buffer): void {
    this.items.push({ body, attempts: 0, together: this.most });
    this.queuedBytes += body.length;
  }

  /** True if a batch is full, or the first event is a retry and should not wait. */
  get isDue(): boolean {
    const first = this.items.peek();
    if (first === undefined) return false;
    return first.attempts > 0 || this.items.length >= first.together || this.queuedBytes >= MOST_BATCH_BYTES;
  }

  /** Removes and returns the next batch, in order; empty if the queue is. */
  take(): Item[] {
    const taken: Item[] = [];
    let bytes = 0;
    let most = this.most;
    for (let item = this.items.peek(); item !== undefined; item = this.items.peek()) {
      most = Math.min(most, item.together);
      if (taken.length >= most || (taken.length > 0 && bytes + item.body.length > MOST_BATCH_BYTES)) break;
      this.items.shift();
      bytes += item.body.length;
      taken.push(item);
    }
    this.queuedBytes -= bytes;
    return taken;
  }

  /** Requeues a batch at the front. */
  putBack(items: readonly Item[]): void {
    for (let i = items.length - 1; i >= 0; i--) {
      this.items.unshift(items[i]);
      this.queuedBytes += items[i].body.length;
    }
  }

  /** Requeues a batch to be sent in halves. */
  putBackApart(items: readonly Item[]): void {
    for (const item of items) {
      item.together = Math.ceil(items.length / 2);
      // The failures of a batch count as one, however often it is split: they may be due to another event.
      item.attempts = 1;
    }
    this.putBack(items);
  }
}

const OPEN = Buffer.from('[');
const COMMA = Buffer.from(',');
const CLOSE = Buffer.from(']');

/** A JSON array of bodies. */
export function batchBody(items: readonly Item[]): Buffer {
  const parts: Buffer[] = [];
  for (const { body } of items) parts.push(parts.length === 0 ? OPEN : COMMA, body);
  return Buffer.concat([...parts, CLOSE]);
}
