// Which batches may be on the line together.
//
// While all is well, that is two, and as many more as outgoing/line-limit.ts allows.
// The dispatcher knows which messages have shared a failure, and how many of them may go together:
//   - After a lost connection they go one batch at a time, so that the next loss has a known cause.
//   - After a refusal nothing follows a batch of several, since a hub would refuse that too. Batches of one message
//     have no such effect and go side by side, so that bad messages do not cost a round trip each.
import type { DeliveryFailure } from '../../../core/queue/delivery.ts';
import { isCostly } from '../../../core/queue/delivery.ts';
import type { Entry } from '../../../core/queue/queue.ts';
import type { LineLimit } from '../outgoing/line-limit.ts';
import type { OutgoingBatch } from './batch.ts';

/** Two batches keep a slow line busy. As many again may follow if they are urgent. */
const DEPTH = { least: 2, most: 32 } as const;
const MOST_BATCHES = 256;
/** A refused group is halved down to this size. Its messages then go singly, which takes one round trip. */
const LEAST_GROUP = 32;
const MOST_TOPICS = 4096;

export class BatchWindow {
  /** The latest one. */
  private failure: DeliveryFailure = 'closed';
  /** Local topics whose last message has failed on its own. */
  private readonly failing = new Set<string>();

  /** The most messages in this entry's batch. @param together what the dispatcher allows */
  groupOf({ message }: Entry, together: number): number {
    const refuses = this.failure === 'rejected' || this.failure === 'failed';
    return this.failing.has(message.topic) || (refuses && together <= LEAST_GROUP) ? 1 : together;
  }

  /** Whether no other batch may be in flight with this one. */
  isAlone({ suspect }: OutgoingBatch): boolean {
    return suspect && isCostly(this.failure);
  }

  /** Whether the batch may follow those ahead, as far as failures are concerned. */
  admits(batch: OutgoingBatch, ahead: readonly OutgoingBatch[]): boolean {
    const last = ahead.at(-1);
    if (last === undefined) return true;
    if (last.alone || this.isAlone(batch) || ahead.length >= MOST_BATCHES) return false;
    return !last.suspect || last.items.length === 1;
  }

  /** Whether the line has room for a batch behind those ahead. */
  fits(ahead: readonly OutgoingBatch[], urgent: boolean, limit: LineLimit): boolean {
    const counted = ahead.filter(({ together }) => together > 1);
    if (counted.length === 0 || (urgent && counted.filter((one) => one.urgent).length < DEPTH.least)) return true;
    if (counted.length < DEPTH.least) return !limit.draining;
    // The limit does not know of a batch that is still being compressed.
    return counted.length < DEPTH.most && counted.every(({ packetId }) => packetId > 0) && limit.hasRoom;
  }

  delivered({ message }: Entry): void {
    this.failing.delete(message.topic);
  }

  /** A message has failed in a batch of its own. */
  failed({ message }: Entry, failure: DeliveryFailure): void {
    if (this.failing.size >= MOST_TOPICS) this.failing.clear();
    this.failing.add(message.topic);
    this.failure = failure;
  }

  /** The batches in flight have to be sent again. */
  recalled(failure: DeliveryFailure): void {
    this.failure = failure;
  }
}
