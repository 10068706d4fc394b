// The last message of each tracked topic, retained or not, for the console and REST API. Used by topics.ts. Memory is
// bounded: long payloads are truncated before any topic goes without a value. CPU time is bounded by a copy credit;
// once a flood exhausts it, each topic is copied once a second and reports how many newer messages it has had.

import { copyBytes } from '../../base/bytes/writer.ts';
import type { Clock } from '../../base/clock.ts';
import type { Origin } from '../../mqtt/message.ts';
import type { Qos } from '../../mqtt/packet.ts';

/** The interval at which to call refill(). */
export const REFILL_MS = 1000;
/** Copies per second: at about 250 ns each, half a percent of a core. */
const COPIES = 20_000;
/** Unused credit accumulates up to this limit, so that a burst is copied in full. */
export const BURST_COPIES = 5 * COPIES;
/** Each full 2^10 bytes of a payload count as one more copy. */
const COPY_SHIFT = 10;
/** Maximum payload bytes kept. */
export const LONGEST_BYTES = 16_384;
/** Payload bytes reserved for each future topic. */
const SHORT_BYTES = 128;
/** Buffers are multiples of this, so payloads of about the same size fit the same one. */
const STEP_BYTES = 32;
/** A LastValue with the unused part of its slot or its own typed array, without the payload. */
const VALUE_BYTES = 288;
/** A longer client id is not kept. */
const LONG_CHARACTERS = 128;
/** Short payloads share pages: a typed array of its own costs more than the payload, and slows every collection. */
const PAGE_BYTES = 128 * SHORT_BYTES;
const NOTHING: Uint8Array = new Uint8Array(0);

/** One topic's last message; overwritten in place. */
export class LastValue {
  /** The payload's first min(bytes, size) bytes are in `buffer` from `at` on. */
  buffer = NOTHING;
  at = 0;
  size = 0;
  /** Its SHORT_BYTES in a shared page, which stay with it when it is reused for another topic. */
  readonly page: Uint8Array;
  readonly slot: number;
  /** Size of the whole payload. */
  bytes = 0;
  /** Wall-clock milliseconds. */
  time = 0;
  qos: Qos = 0;
  retain = false;
  clientId: string | null = null;
  /** The topic's message count, including this message. */
  serial = 0;

  constructor(page: Uint8Array, slot: number) {
    this.page = page;
    this.slot = slot;
  }
}

export class LastValues {
  /** Byte limit for all values; 0 = keep none. */
  limit = 0;
  bytes = 0;
  private count = 0;
  private credit = BURST_COPIES;
  private page = NOTHING;
  private nextSlot = 0;
  private readonly released: LastValue[] = [];
  private readonly clock: Clock;
  private readonly topics: number;

  /** @param topics maximum number of topics */
  constructor(clock: Clock, topics: number) {
    this.clock = clock;
    this.topics = topics;
  }

  /** True while the copy credit is exhausted. */
  get flooded(): boolean {
    return this.credit <= 0;
  }

  refill(): void {
    this.credit = Math.min(BURST_COPIES, Math.max(0, this.credit) + COPIES);
  }

  /** Allocates a value for a new topic; null if there is no room. */
  create(): LastValue | null {
    if (this.bytes + VALUE_BYTES + SHORT_BYTES > this.limit) return null;
    this.bytes += VALUE_BYTES;
    this.count++;
    return this.released.pop() ?? this.allocate();
  }

  private allocate(): LastValue {
    if (this.nextSlot === this.page.length) {
      this.page = new Uint8Array(PAGE_BYTES);
      this.nextSlot = 0;
    }
    const value = new LastValue(this.page, this.nextSlot);
    this.nextSlot += SHORT_BYTES;
    return value;
  }

  release(value: LastValue): void {
    this.bytes -= VALUE_BYTES + value.size;
    value.buffer = NOTHING;
    value.size = 0;
    value.clientId = null;
    if (--this.count > 0) this.released.push(value);
    else this.released.length = 0;
  }

  /** Copies the payload from[start, end) into `value`, as far as there is room, and notes its time and sender. */
  write(value: LastValue, from: Uint8Array, start: number, end: number, { clientId }: Origin): void {
    const wanted = Math.min(end - start, LONGEST_BYTES);
    const length = value.size;
    if (wanted > length || length > 4 * wanted + SHORT_BYTES) this.resize(value, wanted);
    const kept = Math.min(wanted, value.size);
    copyBytes(from, start, value.buffer, value.at, kept);
    value.bytes = end - start;
    value.time = this.clock.now();
    value.clientId = clientId.length > LONG_CHARACTERS ? null : clientId;
    this.credit -= 1 + (kept >> COPY_SHIFT);
  }

  private resize(value: LastValue, wanted: number): void {
    const length = value.size;
    const free = this.limit - this.bytes + length;
    const reserved = Math.min(this.limit / 2, (this.topics - this.count) * (VALUE_BYTES + SHORT_BYTES));
    const room = Math.max(length, Math.floor(free - reserved), Math.min(free, SHORT_BYTES));
    const size = Math.min(room, Math.ceil(wanted / STEP_BYTES) * STEP_BYTES);
    if (size === length) return;
    const isShort = size <= SHORT_BYTES;
    // An allocation costs about ten copies; a topic's first buffer is not charged.
    if (!isShort && length > 0) this.credit -= 10;
    value.buffer = isShort ? value.page : new Uint8Array(size);
    value.at = isShort ? value.slot : 0;
    value.size = size;
    this.bytes += size - length;
  }
}
