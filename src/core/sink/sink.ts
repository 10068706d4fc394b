// What the receivers of add-ons have in common. A sink takes messages into a queue, decides what their
// publishers wait for, and hands the queue over at a reload. The queue outlives it, so its messages survive a reload,
// and with persistence a crash. A receiver adds the form of its messages, and a sender that extends sender.ts.
import type { Clock } from '../base/clock.ts';
import type { Hold, Message, Publication } from '../mqtt/message.ts';
import { QUOTA_EXCEEDED } from '../mqtt/reason.ts';
import { type Appended, newEnvelope, type Queue, type QueueDrop, type QueueUser } from '../queue/queue.ts';
import type { SinkSender } from './sender.ts';

/** How long a stop goes on sending what the store would keep anyway. */
const STORED_DRAIN_MS = 1000;
/** What a receiver that is up may have queued although the store has no room for it. Its messages soon leave again. */
const OVERDRAFT_BYTES = 256 * 1024;

export interface QueueSinkParts {
  readonly queue: Queue;
  readonly sender: SinkSender;
  readonly clock: Clock;
  /** How long it waits for what the sink before it is sending. What takes longer is sent again. */
  readonly handoverMs: number;
  /** Whether a stop waits for what is being sent, until its deadline. */
  readonly finishes: boolean;
  /** Unless its queue blocks, a store at its max_size refuses no publisher for it, and its messages may be dropped. */
  readonly passesFullStore: boolean;
  dropped(reason: QueueDrop, count: number): void;
  readonly detailOf?: QueueUser['detailOf'];
}

export class QueueSink {
  /** Resolves when the sinks before it no longer use the queue. */
  readonly started: Promise<void>;
  private readonly parts: QueueSinkParts;
  private readonly envelope = newEnvelope(1);
  /** The sink that it replaces, while that finishes. */
  private before: QueueSink | null;
  private isLeaving = false;

  /** Takes messages at once, and begins to send them when `before` has handed over the queue. */
  constructor(parts: QueueSinkParts, before: QueueSink | null) {
    this.parts = parts;
    this.before = before;
    parts.queue.user = { readable: () => parts.sender.readable(), dropped: parts.dropped, detailOf: parts.detailOf };
    this.started = this.start();
  }

  refusal(): 'store-full' | null {
    const { queue, passesFullStore } = this.parts;
    const passes = passesFullStore && !queue.diskFails && queue.limits.overflow !== 'block';
    return queue.accepting || passes || this.mayOverdraw ? null : 'store-full';
  }

  /**
   * Queues `message` for a publication, whose acknowledgement then waits for the store, or for the receiver if that is
   * sooner.
   * @param isAdmitted its publisher was told that there is room
   */
  take(publication: Publication, message: Message, label: string, isAdmitted: boolean): void {
    const { queue } = this.parts;
    const isAwaited = publication.qos > 0;
    const hold = isAwaited && queue.limits.overflow === 'block' ? publication.hold() : null;
    const isOwed = isAwaited && isAdmitted && !publication.unrepeatable;
    const promised = !queue.accepting && (this.mayOverdraw || (isOwed && this.refusal() !== null));
    const isStored = isAwaited && queue.durable && (promised || queue.accepting);
    const outcome = this.append(message, label, hold, promised);
    if (outcome === 'refused') {
      hold?.add();
      hold?.done(QUOTA_EXCEEDED);
    } else if (outcome === 'queued') {
      publication.stored ||= isStored;
      publication.trail?.note('queued');
    }
  }

  append(message: Message, label: string, hold: Hold | null = null, promised = false): Appended {
    const { envelope } = this;
    const { queue, sender } = this.parts;
    const { limits } = queue;
    // At QoS 0, a message needs no room in the store as long as its receiver keeps up.
    envelope.qos = promised || queue.accepting ? 1 : 0;
    envelope.label = label;
    // In a full store the queue's share is nothing, so each promised message would evict the one before it.
    const sparesQueued = promised && limits.atShare === 'overflow';
    if (sparesQueued) queue.limits = { ...limits, atShare: 'refuse' };
    const outcome = queue.append(message, envelope, hold, promised);
    if (sparesQueued) queue.limits = limits;
    sender.readable();
    return outcome;
  }

  /** Sends what it can until the deadline. The rest stays in the store, or is dropped without one. */
  async stop(deadlineMs: number): Promise<void> {
    const { queue, sender, clock, finishes } = this.parts;
    const endMs = clock.mono() + deadlineMs;
    const { user } = queue;
    queue.releasePublishers();
    await sender.drain(queue.durable ? Math.min(deadlineMs, STORED_DRAIN_MS) : deadlineMs);
    await this.leave(finishes ? Math.max(0, endMs - clock.mono()) : 0);
    // It was configured again meanwhile.
    if (queue.user !== user) return;
    if (!queue.durable) queue.purge('stopped');
    queue.user = null;
  }

  private get mayOverdraw(): boolean {
    const { online, diskFails, depthBytes } = this.parts.queue;
    return online && !diskFails && depthBytes < OVERDRAFT_BYTES;
  }

  private async start(): Promise<void> {
    await this.before?.leave(this.parts.handoverMs);
    this.before = null;
    if (!this.isLeaving) this.parts.sender.start();
  }

  private async leave(deadlineMs: number): Promise<void> {
    this.isLeaving = true;
    await Promise.all([this.before?.leave(deadlineMs), this.parts.sender.stop(deadlineMs)]);
    await this.started;
  }
}
