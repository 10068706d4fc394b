// The messages kept for one remote broker, waiting or in flight: admission, limits, journal and counting. Made by
// outbox.ts, which decides what is sent when. Every message that leaves is counted as forwarded or dropped.
import { Fifo } from '../../base/queue.ts';
import type { Message, Publication } from '../../mqtt/message.ts';
import type { Qos } from '../../mqtt/packet.ts';
import type { Properties } from '../../mqtt/property.ts';
import type { SpoolEntry } from '../../store/store.ts';
import type { DropReason } from '../counters.ts';
import { Crowd } from './crowd.ts';
import { Flights } from './flights.ts';
import { isOpen, type OutMessage, outMessage, restoredMessages } from './out-message.ts';
import { Records, type RecordsOptions } from './records.ts';
import { encodeSpooled } from './spool.ts';
import { RuleTally } from './tally.ts';

export interface QueueSender {
  readonly online: boolean;
  /** A message was added. */
  pump(): void;
  /** A commit that these messages waited for is done. */
  stored(messages: readonly OutMessage[]): void;
}

export interface RemoteOutboxOptions extends Omit<RecordsOptions<OutMessage>, 'stored'> {
  /** Limit on the total size of all messages. */
  readonly maxBytes: number;
}

/** Beyond this queue length, a message may wait a long time. */
const SHORT_QUEUE = 64;

export class RemoteQueue {
  /** Total size of queued and in-flight messages. */
  bytes = 0;
  /** Messages; 0 = no limit. Set by the bridge. */
  maxLength = 0;
  /** Spooled messages that could not be read. */
  damaged = 0;
  /** Per-rule counters; the bridge sets the rules. */
  readonly tally = new RuleTally();
  readonly waiting = new Fifo<OutMessage>();
  readonly flights = new Flights();
  readonly crowd: Crowd;
  readonly records: Records<OutMessage>;
  private readonly options: RemoteOutboxOptions;
  private readonly sender: QueueSender;

  constructor(
    options: RemoteOutboxOptions,
    restored: readonly SpoolEntry[],
    marks: readonly SpoolEntry[],
    sender: QueueSender,
  ) {
    this.options = options;
    this.sender = sender;
    this.records = new Records({ ...options, stored: (messages) => sender.stored(messages) }, restored, marks);
    this.crowd = new Crowd(options.clock);
    this.crowd.expect();
    this.restore(restored, new Set(marks.map(({ sequence }) => sequence)));
  }

  get length(): number {
    return this.waiting.length + this.flights.byId.size;
  }

  /**
   * Enqueues a message. Any result other than 'taken' is already counted as a drop.
   * @param from its acknowledgement is delayed if `maxLength` is reached while the remote is online; null = cannot wait
   */
  take(
    message: Message,
    topic: string,
    qos: Qos,
    retain: boolean,
    rule: number,
    properties: Properties | null = message.properties,
    from: Publication | null = null,
  ): 'taken' | Extract<DropReason, 'queue-full' | 'store-full'> {
    const { records } = this;
    const { maxBytes } = this.options;
    const crowded = this.maxLength > 0 && this.length >= this.maxLength;
    const waits = crowded && qos > 0 && !this.crowd.dispersed ? from : null;
    if ((crowded && waits === null) || this.bytes + message.bytes > maxBytes) {
      this.tally.drop(rule, 'queue-full');
      return 'queue-full';
    }
    const spooled = qos > 0 && records.durable;
    if (spooled && !records.accepting && from?.promised !== true) {
      this.tally.drop(rule, 'store-full');
      return 'store-full';
    }
    if (!this.sender.online || this.length >= SHORT_QUEUE) message.settle();
    const { payload, expiresAt, bytes } = message;
    const form = { topic, payload, qos, retain, properties, expiresAt, rule };
    const sequence = spooled ? records.put(encodeSpooled(form)) : records.number();
    const taken = outMessage(form, sequence, bytes, spooled);
    this.waiting.push(taken);
    if (spooled && qos === 2) this.commit(taken);
    this.bytes += bytes;
    if (waits !== null) this.crowd.join(waits.hold());
    this.sender.pump();
    return 'taken';
  }

  /** A new session knows nothing of in-flight messages: requeue them at the front as new ones. */
  startAgain(): void {
    // A mark that survived a crash would cause a PUBREL for a message the remote does not have.
    const unmarked = this.records.unmark();
    for (const message of [...this.flights.order].reverse()) {
      if (isOpen(message)) {
        message.state = 'waiting';
        if (unmarked && message.qos === 2) this.commit(message);
      }
      this.waiting.unshift(message);
    }
    this.flights.clear();
    for (const message of this.waiting) message.again = false;
  }

  /** Drops the waiting QoS 0 messages. */
  dropQos0(): void {
    for (let left = this.waiting.length; left > 0; left--) {
      const message = this.waiting.shift();
      if (message === undefined) return;
      if (message.qos > 0 || message.state === 'done') this.waiting.push(message);
      else this.drop(message, 'away');
    }
  }

  /** Delays this message's next packet until its journal changes are committed. */
  commit(message: OutMessage): void {
    message.commits++;
    this.records.settle(message);
  }

  clear(): void {
    this.crowd.release(0);
    for (const message of this.flights.byId.values()) this.drop(message, 'stopped');
    for (const message of this.waiting) if (message.state !== 'done') this.drop(message, 'stopped');
    this.waiting.clear();
    this.flights.clear();
    this.records.clear();
  }

  /** Drops the message that is about to leave `waiting`. */
  skip(message: OutMessage, reason: DropReason): void {
    this.drop(message, reason);
    if (message.spooled) this.flights.order.push(message);
  }

  sent(message: OutMessage): void {
    message.state = 'done';
    this.bytes -= message.bytes;
    this.tally.forwarded(message.rule, message.payload.length);
  }

  drop(message: OutMessage, reason: DropReason): void {
    message.state = 'done';
    this.bytes -= message.bytes;
    this.tally.drop(message.rule, reason);
  }

  /** Removes the leading run of completed messages. */
  settle(): void {
    const last = this.flights.shiftDone();
    if (last >= 0) this.records.forget(last);
    if (this.crowd.size > 0) this.crowd.release(Math.max(0, this.length - this.maxLength));
  }

  private restore(entries: readonly SpoolEntry[], marks: ReadonlySet<number>): void {
    for (const message of restoredMessages(entries, marks)) {
      if (message === null) this.damaged++;
      else {
        this.bytes += message.bytes;
        if (message.state === 'waiting') this.waiting.push(message);
        else this.flights.add(message);
      }
    }
  }
}
