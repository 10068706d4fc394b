// The QoS 0 messages that wait for a connected client whose write buffer has filled up. base/fair-backlog.ts decides
// which of them are dropped.
import { type BacklogOwner, FairBacklog, type FlowLabel, roomBeside } from '../../base/fair-backlog.ts';
import type { Message } from '../../mqtt/message.ts';
import type { Target } from './delivery.ts';
import type { Tally } from './tally.ts';

export interface OverflowMessage {
  readonly message: Message;
  readonly retain: boolean;
  readonly target: Target;
  /** The sequence of the last entry that the session's queue had when it came. */
  readonly after: number;
}

function labelOf(topic: string): FlowLabel {
  return { topic, priority: 0, conflate: null };
}

export class Qos0Overflow implements BacklogOwner<OverflowMessage> {
  private readonly line = new FairBacklog<OverflowMessage>(this);
  private readonly tally: Tally;

  constructor(tally: Tally) {
    this.tally = tally;
  }

  get length(): number {
    return this.line.length;
  }

  get bytes(): number {
    return this.line.bytes;
  }

  /** @param unsentBytes how much of `writeBuffer` the client's writer holds */
  push(waiting: OverflowMessage, writeBuffer: number, unsentBytes: number): void {
    const { message } = waiting;
    message.settle();
    this.book(message, 1);
    const limits = { maxBytes: roomBeside(unsentBytes, writeBuffer), conflatedBytes: 0, dropsNewest: false };
    this.line.push(waiting, labelOf(message.topic), limits);
  }

  shift(): OverflowMessage | undefined {
    return this.taken(this.line.shift());
  }

  /** Takes the oldest message of a topic out of its turn, if it came before the queue's entry with this sequence. */
  shiftBefore(topic: string, sequence: number): OverflowMessage | undefined {
    return this.taken(this.line.shiftOf(labelOf(topic), ({ after }) => after < sequence));
  }

  /** Drops all. */
  clear(): void {
    for (let waiting = this.line.shift(); waiting !== undefined; waiting = this.line.shift()) this.dropped(waiting);
  }

  sizeOf({ message }: OverflowMessage): number {
    return message.bytes;
  }

  dropped({ message }: OverflowMessage): void {
    this.book(message, -1);
    this.tally.drop('slow', message);
  }

  private taken(waiting: OverflowMessage | undefined): OverflowMessage | undefined {
    if (waiting !== undefined) this.book(waiting.message, -1);
    return waiting;
  }

  private book(message: Message, sign: 1 | -1): void {
    this.tally.bookMemory(message, sign);
    this.tally.count(sign);
  }
}
