// Which batches may be on the line together.
//
// While all is well, that is as many as keep the line busy without queueing up on it, where an alarm could not pass.
// The dispatcher knows which messages have shared a failure, and how many of them may go together:
//   - After a lost connection they go one batch at a time, so that the next loss has a known cause.
//   - After a refusal nothing follows a batch of several, since a hub would refuse that too. Batches of one message
//     have no such effect and go side by side, so that bad messages do not cost a round trip each.
import type { DeliveryFailure } from '../../queue/delivery.ts';
import { isCostly } from '../../queue/delivery.ts';
import type { Entry } from '../../queue/queue.ts';
import type { OutgoingBatch } from './batch.ts';

/** Two batches keep a slow line busy; more are allowed while each waits on it for less than this. */
const DEPTH = { least: 2, most: 32, queueingMs: 500 } as const;
/** The size of batches under a limit on queueing. Small ones compress badly, so they may take a multiple of it. */
const PROMPT = { leastBytes: 8192, mostBytes: 1024 * 1024, multiple: 2.5 } as const;
const MOST_BATCHES = 256;
/** A refused group is halved down to this size. Its messages then go singly, which takes one round trip. */
const LEAST_GROUP = 32;
const MOST_TOPICS = 4096;

export class BatchWindow {
  /** The largest batch that the line allows, before compression. */
  mostBytes: number;
  private readonly mostQueueingMs: number | null;
  private depth: number = DEPTH.least;
  /** The latest one. */
  private failure: DeliveryFailure = 'closed';
  /** Local topics whose last message has failed on its own. */
  private readonly failing = new Set<string>();

  constructor(mostQueueingMs: number | null) {
    this.mostQueueingMs = mostQueueingMs;
    this.mostBytes = mostQueueingMs === null ? Number.POSITIVE_INFINITY : 2 * PROMPT.leastBytes;
  }

  /** The most messages in this entry's batch. @param together what the dispatcher allows */
  groupOf({ message }: Entry, together: number): number {
    const refuses = this.failure === 'rejected' || this.failure === 'failed';
    return this.failing.has(message.topic) || (refuses && together <= LEAST_GROUP) ? 1 : together;
  }

  /** Whether no other batch may be in flight with this one. */
  isAlone({ suspect }: OutgoingBatch): boolean {
    return suspect && isCostly(this.failure);
  }

  admits(batch: OutgoingBatch, ahead: readonly OutgoingBatch[], urgent: boolean): boolean {
    const last = ahead.at(-1);
    if (last === undefined) return true;
    if (last.alone || this.isAlone(batch) || ahead.length >= MOST_BATCHES) return false;
    if (last.suspect && last.items.length > 1) return false;
    return ahead.filter(({ together }) => together > 1).length < this.depth + (urgent ? DEPTH.least : 0);
  }

  /** A batch was answered this much later than on an empty line, with `inflight` on their way. */
  timed(queueingMs: number, inflight: number): void {
    this.resize(queueingMs, inflight);
    if (queueingMs > DEPTH.queueingMs) this.depth = Math.max(DEPTH.least, this.depth - 1);
    else if (inflight >= this.depth) this.depth = Math.min(DEPTH.most, this.depth + 1);
  }

  /** Only a batch that had others behind it shows that the line could take more. */
  private resize(queueingMs: number, inflight: number): void {
    if (this.mostQueueingMs === null) return;
    const mostMs = PROMPT.multiple * this.mostQueueingMs;
    if (queueingMs > mostMs) this.mostBytes = Math.max(PROMPT.leastBytes, this.mostBytes / 2);
    else if (inflight > 1 && queueingMs < mostMs / 4) this.mostBytes = Math.min(PROMPT.mostBytes, this.mostBytes * 2);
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
    this.depth = DEPTH.least;
    this.failure = failure;
  }
}
