// A prebuilt buffer of equal-sized messages, resent with new times and sequence numbers. Used by publishers. Every
// payload is at the same offset, so stamping takes eight stores per message.
import { stamp } from './payload.ts';

/** Where each message has the number of its topic, in decimal digits of one width. */
export interface TopicDigits {
  /** Offsets of the last digit; a frame prefix may have the number several times, or not at all. */
  readonly offsets: readonly number[];
  readonly topics: number;
  /** Topic number of the first message. */
  readonly first: number;
}

/** Finds the digits by comparing the messages of the first two topics, which differ in the last digit only. */
export function topicDigits(topics: number, first: number, message: (topic: number) => Buffer): TopicDigits {
  const [zero, one] = [message(0), message(1)];
  const offsets: number[] = [];
  for (let at = 0; at < zero.length; at++) if (zero[at] !== one[at]) offsets.push(at);
  return { offsets, topics, first };
}

export class Block {
  readonly bytes: Buffer;
  /** Bytes of one message. */
  readonly stride: number;
  private readonly payloadAt: number;
  private readonly digits: TopicDigits;
  /** Messages sent but not yet written or acknowledged. */
  pending = 0;

  /** @param payloadAt offset of the payload in each message */
  constructor(messages: readonly Buffer[], payloadAt: number, digits: TopicDigits) {
    this.digits = digits;
    this.bytes = Buffer.concat(messages);
    this.stride = messages[0].length;
    this.payloadAt = payloadAt;
  }

  /** The bytes of the first `count` messages, stamped. */
  fill(count: number, timeUs: number, sequence: number): Uint8Array {
    const time = timeUs >>> 0;
    let at = this.payloadAt;
    for (let i = 0; i < count; i++) {
      stamp(this.bytes, at, time, (sequence + i) >>> 0);
      at += this.stride;
    }
    for (const offset of this.digits.offsets) this.stampTopics(offset, count, sequence);
    return count * this.stride === this.bytes.length ? this.bytes : this.bytes.subarray(0, count * this.stride);
  }

  private stampTopics(offset: number, count: number, sequence: number): void {
    const { bytes, stride } = this;
    const { topics, first } = this.digits;
    const width = String(topics - 1).length;
    let topic = ((first + sequence) % topics) | 0;
    for (let i = 0, at = offset; i < count; i++, at += stride) {
      for (let digit = 0, rest = topic; digit < width; digit++, rest = (rest / 10) | 0)
        bytes[at - digit] = 0x30 + (rest % 10);
      if (++topic === topics) topic = 0;
    }
  }
}
