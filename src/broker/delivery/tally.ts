// Counts sent and dropped messages, per session and globally. Used by outbox.ts and sender.ts: every drop is counted
// here, by reason. Does not log.
import type { Message } from '../../mqtt/message.ts';
import type { DeliveryStats, OutboxOwner } from './delivery.ts';

/** An entry of a queue and its slot. */
const ENTRY_BYTES = 112;

export type Trouble = 'queue-full' | 'slow';

export class Tally {
  /** Counts for this session only. */
  sent = 0;
  dropped = 0;
  private readonly stats: DeliveryStats;
  private readonly owner: OutboxOwner;
  /** The ongoing condition that has already been reported. */
  private troubled: Trouble | null = null;

  constructor(stats: DeliveryStats, owner: OutboxOwner) {
    this.stats = stats;
    this.owner = owner;
  }

  /** Counts written messages; `bytes` is their total packet size. */
  wrote(messages: number, bytes: number): void {
    this.sent += messages;
    this.stats.sent += messages;
    this.stats.sentBytes += bytes;
  }

  /** QoS 0 for a client that does not read. */
  slow(count: number): void {
    this.dropped += count;
    this.stats.droppedSlow += count;
    this.trouble('slow');
  }

  full(): void {
    this.dropped++;
    this.stats.droppedQueueFull++;
    this.trouble('queue-full');
  }

  /** QoS 0 for an offline session. */
  offline(count: number): void {
    this.dropped += count;
    this.stats.droppedOffline += count;
  }

  tooLarge(): void {
    this.dropped++;
    this.stats.droppedTooLarge++;
  }

  expired(): void {
    this.dropped++;
    this.stats.droppedExpired++;
  }

  byHook(): void {
    this.dropped++;
    this.stats.droppedByHook++;
  }

  forbidden(): void {
    this.dropped++;
    this.stats.droppedForbidden++;
  }

  /** The store could not take it. */
  refused(): void {
    this.dropped++;
    this.stats.refusedStore++;
  }

  /** Whether memory is full or all sessions together have reached `totalBytes` (0 = no limit). */
  crowded(totalBytes: number): boolean {
    return this.stats.full || (totalBytes > 0 && this.stats.queuedBytes >= totalBytes);
  }

  /**
   * Accounts for a message being queued or sent (1), or released (-1). A shared message counts once, plus one entry per
   * session.
   */
  hold(message: Message, sign: 1 | -1): void {
    const { stats } = this;
    if (sign === 1 ? message.holders++ === 0 : --message.holders === 0) stats.queuedBytes += sign * message.bytes;
    stats.queuedBytes += sign * ENTRY_BYTES;
    stats.queuedMessages += sign;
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
