// Counts a session's messages, for itself and for the whole broker. Used by outbox.ts, sender.ts and the session's
// queue: every drop is counted here, by reason. Does not log.

import { DROP_DETAILS, type DropExplanation, type Drops } from '../../base/drops.ts';
import { SLACK_BYTES } from '../../base/flow/ledger.ts';
import type { Message, Publication } from '../../mqtt/message.ts';
import type { QueueAccount, QueueDrop } from '../../queue/queue.ts';
import type { DeliveryBooks, DeliveryStats, OutboxOptions, OutboxOwner } from './delivery.ts';

/** An entry of a queue and its slot, in a list that doubles as it grows. */
const ENTRY_BYTES = 192;

export type Trouble = 'queue-full' | 'slow';
type DeliveryDrop = QueueDrop | 'slow' | 'away' | 'too-large' | 'forbidden' | 'hook';
type Counter = Extract<keyof DeliveryStats, `dropped${string}` | 'refusedStore'>;

/** The reasons that have a counter in DeliveryStats. */
const COUNTERS: Readonly<Partial<Record<DeliveryDrop, Counter>>> = {
  'queue-full': 'droppedQueueFull',
  evicted: 'droppedQueueFull',
  'store-full': 'refusedStore',
  'max-age': 'droppedExpired',
  expired: 'droppedExpired',
  slow: 'droppedSlow',
  away: 'droppedOffline',
  'too-large': 'droppedTooLarge',
  forbidden: 'droppedForbidden',
  hook: 'droppedByHook',
};

export class Tally implements QueueAccount, DeliveryBooks {
  /** Counts for this session only. `sent` includes resends. */
  sent = 0;
  offered = 0;
  delivered = 0;
  waiting = 0;
  dropped = 0;
  private readonly clientId: string;
  private readonly stats: DeliveryStats;
  private readonly owner: OutboxOwner;
  private readonly drops: Drops;
  /** max_session_expiry has ended its session. */
  isEndedByLimit = false;
  /** The session's name in reports of drops. */
  private party: string | null = null;
  /** The ongoing condition that has already been reported. */
  private troubled: Trouble | null = null;

  constructor({ clientId, stats, owner }: OutboxOptions, drops: Drops) {
    this.clientId = clientId;
    this.stats = stats;
    this.owner = owner;
    this.drops = drops;
  }

  /** Negative for messages that went to another member of their shared subscription instead. */
  offer(count: number): void {
    this.offered += count;
    this.stats.books.offered += count;
  }

  deliver(count: number): void {
    this.delivered += count;
    this.stats.books.delivered += count;
  }

  /** Counts written messages; `bytes` is their total packet size. */
  wrote(messages: number, bytes: number): void {
    this.sent += messages;
    this.stats.sent += messages;
    this.stats.sentBytes += bytes;
  }

  detailOf(reason: DeliveryDrop): DropExplanation | undefined {
    return reason === 'session-ended' && this.isEndedByLimit ? DROP_DETAILS.expiryLimit : undefined;
  }

  /** Counts and reports a drop. */
  drop(reason: DeliveryDrop, { topic, origin }: Pick<Message, 'topic' | 'origin'>, count = 1): void {
    this.party ??= `client:${this.clientId}`;
    this.drops.report(reason, topic, origin, this.party, count, this.detailOf(reason));
    this.countDrop(reason, count);
  }

  /** Of a run with several topics, one message is named. Naming all would walk the run for each receiver. */
  dropRun(reason: DeliveryDrop, publication: Publication, count: number): void {
    const named = publication.names === null ? count : 1;
    this.drop(reason, publication, named);
    if (named < count) this.drop(reason, { topic: '', origin: publication.origin }, count - named);
  }

  /** Counts a drop that the queue has reported. */
  countDrop(reason: DeliveryDrop, count: number): void {
    this.dropped += count;
    this.stats.books.dropped += count;
    const counter = COUNTERS[reason];
    if (counter !== undefined) this.stats[counter] += count;
    if (counter === 'droppedSlow') this.trouble('slow');
    else if (counter === 'droppedQueueFull') this.trouble('queue-full');
  }

  /** Whether memory is full or all sessions together have reached `totalBytes` (0 = no limit). */
  isMemoryScarce(totalBytes: number): boolean {
    return this.stats.full || (totalBytes > 0 && this.stats.queuedBytes >= totalBytes);
  }

  /** A message that several sessions have in memory counts once, plus one entry for each. */
  bookMemory(message: Message, sign: 1 | -1): void {
    const { stats } = this;
    if (sign === 1 ? message.holders++ === 0 : --message.holders === 0) {
      stats.queuedBytes += sign * message.bytes;
      stats.slackBytes += sign * SLACK_BYTES.message;
    }
    stats.queuedBytes += sign * ENTRY_BYTES;
    stats.slackBytes += sign * SLACK_BYTES.entry;
  }

  count(by: number): void {
    this.waiting += by;
    this.stats.books.waiting += by;
    this.stats.queuedMessages += by;
  }

  /** Accounts for a change in the memory of the session's own lists. */
  weigh(bytes: number): void {
    this.stats.queuedBytes += bytes;
  }

  /** Clears the given condition (null = any), so that it is reported again next time. */
  recovered(reason: Trouble | null = null): void {
    if (reason === null || this.troubled === reason) this.troubled = null;
  }

  private trouble(reason: Trouble): void {
    if (this.troubled === reason) return;
    this.troubled = reason;
    this.owner.trouble(reason);
  }
}
