// Batches a local client's consecutive QoS 0 publishes that have the same receivers. The run of PUBLISH packets is
// routed once and copied to each receiver in one piece, as for a network client that sends many at once
// (session/publish/publish.ts). Used by local.ts. Packet layout: mqtt/codec/publish.ts, version 3.1.1, no packet
// identifier.
import { copyEight, putWords, WordView } from '../base/words.ts';
import { copyBytes } from '../base/writer.ts';
import { PUBLISH } from '../mqtt/packet-type.ts';

const BLOCK_BYTES = 65_536;
/** Larger messages gain nothing. */
const MOST_BYTES = 8192;
/** Eight-byte copies may overrun by this much; the next packet overwrites the excess. */
const SLACK_BYTES = 8;
/** Payloads up to this size are copied in words, larger ones with the built-in copy. */
const WORD_BYTES = 256;
const NOTHING = Buffer.alloc(0);

/** A Topic Name in UTF-8, with its wordsOf(). */
export interface EncodedTopic {
  readonly utf8: Uint8Array;
  readonly words: readonly number[];
}

export class PublishBatch {
  /** The run is buffer[0, bytes). */
  buffer: Buffer = NOTHING;
  bytes = 0;
  count = 0;
  /** Total size of all payloads. */
  payloadBytes = 0;
  /** Size of the last payload, which ends the run. */
  lastBytes = 0;
  /** Bytes of the longest packet in it. */
  longest = 0;
  private view: DataView = new DataView(NOTHING.buffer, NOTHING.byteOffset, 0);
  private readonly source = new WordView();
  /** The previous packet; one of the same length has the same header. */
  private lastAt = 0;
  private lastRemaining = -1;

  /**
   * Adds a publish with payload from[start, end). The topic must stay the same until turn() or clear(). Returns false
   * if it does not fit.
   */
  add(topic: EncodedTopic, from: Uint8Array, start: number, end: number): boolean {
    const payloadBytes = end - start;
    const topicBytes = topic.utf8.length;
    const remaining = 2 + topicBytes + payloadBytes;
    const headBytes = (remaining < 128 ? 4 : 5) + topicBytes;
    const at = this.bytes;
    if (remaining > MOST_BYTES || at + headBytes + payloadBytes + SLACK_BYTES > BLOCK_BYTES) return false;
    if (remaining === this.lastRemaining) {
      const { view, lastAt } = this;
      for (let i = 0; i < headBytes; i += 8) copyEight(view, lastAt + i, view, at + i);
    } else this.head(topic, at, remaining);
    this.lastAt = at;
    this.lastBytes = payloadBytes;
    this.payload(from, start, at + headBytes, payloadBytes);
    this.bytes = at + headBytes + payloadBytes;
    this.count++;
    this.payloadBytes += payloadBytes;
    if (headBytes + payloadBytes > this.longest) this.longest = headBytes + payloadBytes;
    return true;
  }

  /**
   * Adds up to `count` publishes with the previous one's topic and payload length, `stride` bytes apart. Returns how
   * many fit.
   */
  addMany(from: Uint8Array, start: number, payloadBytes: number, stride: number, count: number): number {
    const packetBytes = this.bytes - this.lastAt;
    const words = this.source.of(from);
    const room = Math.floor((BLOCK_BYTES - SLACK_BYTES - this.bytes) / packetBytes);
    // Word reads must not run past the end of the source.
    const readable = Math.floor((from.length - SLACK_BYTES - start - payloadBytes) / stride) + 1;
    const many = Math.min(count, room, readable);
    if (this.count === 0 || words === null || payloadBytes > WORD_BYTES || many <= 0) return 0;
    const { view } = this;
    const headBytes = packetBytes - payloadBytes;
    let at = this.bytes;
    for (let n = 0; n < many; n++, at += packetBytes, start += stride) {
      const before = at - packetBytes;
      for (let i = 0; i < headBytes; i += 8) copyEight(view, before + i, view, at + i);
      const to = at + headBytes;
      for (let i = 0; i < payloadBytes; i += 8) copyEight(words, start + i, view, to + i);
    }
    this.lastAt = at - packetBytes;
    this.bytes = at;
    this.count += many;
    this.payloadBytes += many * payloadBytes;
    return many;
  }

  /** Call when the topic changes. */
  turn(): void {
    this.lastRemaining = -1;
  }

  clear(): void {
    this.bytes = 0;
    this.count = 0;
    this.payloadBytes = 0;
    this.longest = 0;
    this.lastRemaining = -1;
    this.source.clear();
  }

  private head({ utf8, words }: EncodedTopic, at: number, remaining: number): void {
    if (this.buffer === NOTHING) {
      this.buffer = Buffer.allocUnsafeSlow(BLOCK_BYTES);
      this.view = new DataView(this.buffer.buffer, this.buffer.byteOffset, BLOCK_BYTES);
    }
    const { buffer } = this;
    buffer[at++] = PUBLISH << 4;
    if (remaining < 128) buffer[at++] = remaining;
    else {
      buffer[at++] = (remaining & 127) | 128;
      buffer[at++] = remaining >> 7;
    }
    buffer[at++] = utf8.length >> 8;
    buffer[at++] = utf8.length & 255;
    if (words.length > 0) putWords(this.view, at, utf8.length, words);
    else copyBytes(utf8, 0, buffer, at, utf8.length);
    this.lastRemaining = remaining;
  }

  private payload(from: Uint8Array, start: number, at: number, bytes: number): void {
    // Word reads must not run past the end of the source.
    const words = bytes <= WORD_BYTES && start + bytes + SLACK_BYTES <= from.length ? this.source.of(from) : null;
    if (words === null) {
      copyBytes(from, start, this.buffer, at, bytes);
      return;
    }
    const { view } = this;
    for (let i = 0; i < bytes; i += 8) copyEight(words, start + i, view, at + i);
  }
}
