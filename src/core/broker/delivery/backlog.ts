// The QoS 0 messages that wait for a connected client: its write buffer has filled up, or retained messages go first.
// base/flow/fair-backlog.ts decides which of them are dropped.
import { type BacklogLimits, type BacklogOwner, FairBacklog, roomBeside } from '../../base/flow/fair-backlog.ts';
import { encodedPropertiesBytes } from '../../mqtt/codec/property.ts';
import type { Message } from '../../mqtt/message.ts';
import { PUBLISH } from '../../mqtt/packet-type.ts';
import type { Target } from './delivery.ts';
import type { Tally } from './tally.ts';

/** The shortest fixed header, and the length of the topic. */
const HEADER_BYTES = 4;

export interface BacklogMessage {
  readonly message: Message;
  readonly retain: boolean;
  readonly target: Target;
  /** The sequence of the last entry that the session's queue had when it came. */
  readonly after: number;
  /** Rises with each message of the session. */
  readonly serial: number;
}

/**
 * With memory to spare, the writer and the backlog together hold as many bytes as the writer and the kernel could.
 * @param unsentBytes how much of `writeBuffer` the client's writer holds
 * @param kernelBytes null if memory is short
 */
export function backlogLimits(writeBuffer: number, unsentBytes: number, kernelBytes: number | null): BacklogLimits {
  const room = writeBuffer === 0 ? Number.POSITIVE_INFINITY : roomBeside(unsentBytes, writeBuffer);
  const maxBytes = kernelBytes === null ? room : writeBuffer / 4;
  const burstBytes = kernelBytes === null ? 0 : room - maxBytes + kernelBytes;
  return { maxBytes, burstBytes, hasSpareMemory: kernelBytes !== null, conflatedBytes: 0, dropsNewest: false };
}

export class SubscriberBacklog implements BacklogOwner<BacklogMessage> {
  readonly line = new FairBacklog<BacklogMessage>(this);
  private readonly tally: Tally;
  private bookedBytes = 0;

  constructor(tally: Tally) {
    this.tally = tally;
  }

  push(waiting: BacklogMessage, limits: BacklogLimits): void {
    const { message } = waiting;
    const label = { topic: message.topic, publisher: message.origin.clientId, priority: 0, conflate: null };
    message.settle();
    this.book(message, 1);
    this.line.push(waiting, label, limits);
  }

  shift(): BacklogMessage | undefined {
    const waiting = this.line.shift();
    if (waiting !== undefined) this.book(waiting.message, -1);
    return waiting;
  }

  /** Drops all. */
  clear(): void {
    for (let waiting = this.line.shift(); waiting !== undefined; waiting = this.line.shift()) this.dropped(waiting);
  }

  sizeOf({ message }: BacklogMessage): number {
    return message.bytes;
  }

  wireSizeOf({ message }: BacklogMessage): number {
    const { payloadBytes, topic, properties } = message;
    return (
      HEADER_BYTES +
      topic.length +
      payloadBytes +
      (properties === null ? 0 : encodedPropertiesBytes(properties, PUBLISH))
    );
  }

  dropped({ message }: BacklogMessage): void {
    this.book(message, -1);
    this.tally.drop('slow', message);
  }

  private book(message: Message, sign: 1 | -1): void {
    const { overheadBytes } = this.line;
    this.tally.bookMemory(message, sign);
    this.tally.count(sign);
    this.tally.weigh(overheadBytes - this.bookedBytes);
    this.bookedBytes = overheadBytes;
  }
}
