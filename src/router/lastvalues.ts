// The last message of each counted topic, retained or not, for console and REST API. Used by topics.ts.
// Bounded in memory and in time. Memory: long payloads are cut before any topic is left without a value. Time: copies
// are paid from a credit; once a flood has spent it, each topic is copied once a second and reports how many messages
// came after its value.
import type { Clock } from '../base/clock.ts';
import { copyBytes } from '../base/writer.ts';
import type { Origin } from '../mqtt/message.ts';
import type { Qos } from '../mqtt/packet.ts';

/** How often refill() is to be called. */
export const REFILL_MS = 1000;
/** Copies a second: at about 250 ns each, half a percent of a core. */
const COPIES = 20_000;
/** Unused credit is saved up to here, so a burst is copied in full. */
export const BURST_COPIES = 5 * COPIES;
/** Each full 2^10 bytes of a payload count as one more copy. */
const COPY_SHIFT = 10;
/** Bytes of a payload that are kept at most. */
export const LONGEST_BYTES = 16_384;
/** Bytes of a payload that are reserved for each topic to come. */
const SHORT_BYTES = 128;
/** Buffers are multiples of this, so payloads of about the same size fit the same one. */
const STEP_BYTES = 32;
/** A LastValue with its typed array, without the payload. */
const VALUE_BYTES = 288;
/** A longer client id is not kept. */
const LONG_CHARACTERS = 128;
const NOTHING = new Uint8Array(0);

/** One topic's last message; overwritten in place. */
export class LastValue {
  /** The payload's first min(bytes, buffer.length) bytes. */
  buffer = NOTHING;
  /** Of the whole payload. */
  bytes = 0;
  /** Wall-clock milliseconds. */
  time = 0;
  qos: Qos = 0;
  retain = false;
  clientId: string | null = null;
  /** The topic's message count with this message. */
  serial = 0;
}

export class LastValues {
  /** Bytes of all values together; 0 = none are kept. */
  limit = 0;
  bytes = 0;
  private count = 0;
  private credit = BURST_COPIES;
  private readonly clock: Clock;
  private readonly topics: number;

  /** @param topics how many may ask for a value */
  constructor(clock: Clock, topics: number) {
    this.clock = clock;
    this.topics = topics;
  }

  /** True while more is published than is copied. */
  get flooded(): boolean {
    return this.credit <= 0;
  }

  refill(): void {
    this.credit = Math.min(BURST_COPIES, Math.max(0, this.credit) + COPIES);
  }

  /** A value for one more topic; null when there is no room. */
  create(): LastValue | null {
    if (this.bytes + VALUE_BYTES + SHORT_BYTES > this.limit) return null;
    this.bytes += VALUE_BYTES;
    this.count++;
    return new LastValue();
  }

  release(value: LastValue): void {
    this.bytes -= VALUE_BYTES + value.buffer.length;
    this.count--;
  }

  /** Copies the payload from[start, end) into `value`, as far as there is room, and notes its time and sender. */
  write(value: LastValue, from: Uint8Array, start: number, end: number, { clientId }: Origin): void {
    const wanted = Math.min(end - start, LONGEST_BYTES);
    const { length } = value.buffer;
    if (wanted > length || length > 4 * wanted + SHORT_BYTES) this.resize(value, wanted);
    const kept = Math.min(wanted, value.buffer.length);
    copyBytes(from, start, value.buffer, 0, kept);
    value.bytes = end - start;
    value.time = this.clock.now();
    value.clientId = clientId.length > LONG_CHARACTERS ? null : clientId;
    this.credit -= 1 + (kept >> COPY_SHIFT);
  }

  private resize(value: LastValue, wanted: number): void {
    const { length } = value.buffer;
    const free = this.limit - this.bytes + length;
    const reserved = Math.min(this.limit / 2, (this.topics - this.count) * (VALUE_BYTES + SHORT_BYTES));
    const room = Math.max(length, Math.floor(free - reserved), Math.min(free, SHORT_BYTES));
    const size = Math.min(room, Math.ceil(wanted / STEP_BYTES) * STEP_BYTES);
    if (size === length) return;
    // To allocate takes as long as about ten copies; a topic's first buffer is free.
    if (value.buffer !== NOTHING) this.credit -= 10;
    value.buffer = new Uint8Array(size);
    this.bytes += size - length;
  }
}
