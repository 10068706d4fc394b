// The binary format that carries a batch of events to the writer thread. FrameWriter (main thread) encodes, FrameReader
// (worker) decodes. Works in place, with no object per field. Each event is a kind byte followed by little-endian
// fields:
//
//   u8 kind | f64 slot | fields        f64 = number, text/bytes = u32 length + bytes (length FFFFFFFF = null)
//   SESSION_PUT          record
//   SESSION_DELETE       -
//   SUBSCRIPTION_PUT     record
//   SUBSCRIPTION_DELETE  text topicFilter
//   MESSAGE              bytes origin, bytes message, as in block.ts (slot is 0; the next QUEUED events refer to it)
//   QUEUED               f64 sequence, u8 state, u32 packetId, f64 queuedAt, u32 size, bytes envelope (block.ts)
//   STATE                f64 sequence, u8 state, u32 packetId
//   DONE                 f64 sequence                                DONE_RANGE       f64 from, f64 to
//   QUEUE_NAME           text name
//   INBOUND_PUT/DELETE   f64 packetId
//   RETAINED_PUT         message, text arrival of its publisher      RETAINED_DELETE  text topic
//   WILL_PUT             record, message                             WILL_DELETE      -
//   record = its fields in records.ts, each a text or an f64
//   message = text topic, u8 flags, f64 expiresAt, bytes properties, bytes origin, bytes payload
//   origin = the publisher (packOrigin), then the time of arrival as text if the message has one
//
// flags: bits 0-1 qos, bit 2 retain.

import { packArrival } from '../../mqtt/arrival.ts';
import { type ArrivalTime, packTime, unpackTime } from '../../mqtt/arrival-time.ts';
import { packProperties } from '../../mqtt/codec/property.ts';
import type { Arrival, Message, Origin } from '../../mqtt/message.ts';
import type { Qos } from '../../mqtt/packet.ts';
import type { Properties } from '../../mqtt/property.ts';

const NULL = 0xffffffff;
/** Initial frame size, enough for 1,000 small messages; doubled as needed. */
const FIRST_BYTES = 256 * 1024;
/** Strings up to this length try an ASCII loop before the built-in encoder (1.5 times faster for topics). */
const LOOP_CHARS = 64;

export const ORIGIN_KINDS = ['client', 'bridge', 'api', 'server'] as const;

export function messageFlags(qos: Qos, retain: boolean): number {
  return qos | (retain ? 4 : 0);
}

export class FrameWriter {
  /** Bytes written so far. */
  at = 0;
  /** Steady milliseconds, for entries that have no time of their own. */
  nowMs = 0;
  private bytes: Buffer;
  private view: DataView;
  private lastOrigin: Origin | null = null;
  private lastOriginBytes: Uint8Array = new Uint8Array(0);
  private lastProperties: Properties | null = null;
  private lastPropertyBytes: Uint8Array = new Uint8Array(0);
  private lastArrival: Arrival | null = null;
  private lastArrivalText = '';

  /** @param buffer an earlier frame's memory to reuse */
  constructor(buffer: ArrayBuffer | null = null) {
    const memory = buffer ?? new ArrayBuffer(FIRST_BYTES);
    this.bytes = Buffer.from(memory);
    this.view = new DataView(memory);
  }

  /** The underlying memory; transferring it makes this writer unusable. */
  get buffer(): ArrayBuffer {
    return this.view.buffer as ArrayBuffer;
  }

  private room(bytes: number): void {
    if (this.bytes.length - this.at >= bytes) return;
    let size = this.bytes.length * 2;
    while (size - this.at < bytes) size *= 2;
    const memory = new ArrayBuffer(size);
    const grown = Buffer.from(memory);
    grown.set(this.bytes.subarray(0, this.at));
    this.bytes = grown;
    this.view = new DataView(memory);
  }

  /** Begins an event. */
  event(kind: number, slot: number): void {
    this.u8(kind);
    this.f64(slot);
  }

  u8(value: number): void {
    this.room(1);
    this.bytes[this.at++] = value;
  }

  u32(value: number): void {
    this.room(4);
    this.view.setUint32(this.at, value, true);
    this.at += 4;
  }

  f64(value: number): void {
    this.room(8);
    this.view.setFloat64(this.at, value, true);
    this.at += 8;
  }

  text(value: string | null): void {
    if (value === null) {
      this.u32(NULL);
      return;
    }
    const length = value.length;
    // UTF-8 has at most three bytes for a UTF-16 unit.
    this.room(4 + length * 3);
    const bytes = this.bytes;
    const start = this.at + 4;
    let i = 0;
    if (length <= LOOP_CHARS) {
      for (; i < length; i++) {
        const unit = value.charCodeAt(i);
        if (unit > 127) break;
        bytes[start + i] = unit;
      }
    }
    const size = i === length ? length : bytes.write(value, start, 'utf8');
    this.view.setUint32(this.at, size, true);
    this.at = start + size;
  }

  blob(value: Uint8Array | null): void {
    if (value === null) {
      this.u32(NULL);
      return;
    }
    const length = value.length;
    this.room(4 + length);
    this.view.setUint32(this.at, length, true);
    this.bytes.set(value, this.at + 4);
    this.at += 4 + length;
  }

  /** Begins a piece of bytes whose length end() fills in; returns its position. */
  begin(): number {
    this.u32(0);
    return this.at;
  }

  end(start: number): void {
    this.view.setUint32(start - 4, this.at - start, true);
  }

  /** A whole number up to 2^53, seven bits a byte, lowest first. */
  varint(value: number): void {
    this.room(8);
    for (; value > 127; value = Math.floor(value / 128)) this.bytes[this.at++] = (value % 128) | 128;
    this.bytes[this.at++] = value;
  }

  /** A text behind its length + 1 as a varint; 0 = null. */
  short(value: string | null): void {
    if (value === null) {
      this.u8(0);
      return;
    }
    const { length } = value;
    if (length <= LOOP_CHARS) {
      this.room(1 + length);
      const { bytes, at } = this;
      let i = 0;
      for (let unit = 0; i < length && (unit = value.charCodeAt(i)) < 128; i++) bytes[at + 1 + i] = unit;
      if (i === length) {
        bytes[at] = length + 1;
        this.at += 1 + length;
        return;
      }
    }
    const size = Buffer.byteLength(value);
    this.varint(size + 1);
    this.room(size);
    this.at += this.bytes.write(value, this.at, 'utf8');
  }

  /** Bytes behind their length as a varint. */
  span(value: Uint8Array): void {
    this.varint(value.length);
    this.room(value.length);
    this.bytes.set(value, this.at);
    this.at += value.length;
  }

  copy(from: Buffer, start: number, end: number): void {
    this.room(end - start);
    if (end - start > LOOP_CHARS) from.copy(this.bytes, this.at, start, end);
    else for (let i = start, at = this.at; i < end; ) this.bytes[at++] = from[i++];
    this.at += end - start;
  }

  /** A view of what has been written. */
  written(): Buffer {
    return this.bytes.subarray(0, this.at);
  }

  /** Writes an Application Message, reusing the previous encoding of properties and origin if unchanged. */
  message(message: Message): void {
    this.text(message.topic);
    this.u8(messageFlags(message.qos, message.retain));
    this.f64(message.expiresAt);
    if (message.properties === null) this.u32(NULL);
    else {
      if (message.properties !== this.lastProperties) {
        this.lastProperties = message.properties;
        this.lastPropertyBytes = packProperties(message.properties);
      }
      this.blob(this.lastPropertyBytes);
    }
    if (message.origin !== this.lastOrigin) {
      this.lastOrigin = message.origin;
      this.lastOriginBytes = packOrigin(message.origin);
    }
    if (message.arrived === null) this.blob(this.lastOriginBytes);
    else {
      const time = packTime(message.arrived);
      const size = this.lastOriginBytes.length + Buffer.byteLength(time);
      this.u32(size);
      this.room(size);
      this.bytes.set(this.lastOriginBytes, this.at);
      this.bytes.write(time, this.at + this.lastOriginBytes.length);
      this.at += size;
    }
    this.blob(message.payload);
  }

  /** Writes an Arrival as text, reusing the previous encoding if unchanged. */
  arrival(arrival: Arrival | null): void {
    if (arrival === null) {
      this.u32(NULL);
      return;
    }
    if (arrival !== this.lastArrival) {
      this.lastArrival = arrival;
      this.lastArrivalText = packArrival(arrival);
    }
    this.text(this.lastArrivalText);
  }
}

/** u8 kind, then clientId, username and bridge, each as u32 length (FFFFFFFF = null) and UTF-8 bytes. */
function packOrigin(origin: Origin): Uint8Array {
  const parts = [origin.clientId, origin.username, origin.bridge].map((t) =>
    t === null ? null : Buffer.from(t, 'utf8'),
  );
  const out = Buffer.alloc(1 + parts.reduce((sum, part) => sum + 4 + (part === null ? 0 : part.length), 0));
  out[0] = ORIGIN_KINDS.indexOf(origin.kind);
  let at = 1;
  for (const part of parts) {
    at = out.writeUInt32LE(part === null ? NULL : part.length, at);
    if (part !== null) at += part.copy(out, at);
  }
  return out;
}

/** Splits the column `origin` into the bytes of the publisher and the time of arrival, if it has one. */
export function splitOrigin(stored: Uint8Array): { publisher: Uint8Array; arrived: ArrivalTime | null } {
  const bytes = Buffer.from(stored.buffer, stored.byteOffset, stored.byteLength);
  let at = 1;
  for (let i = 0; i < 3; i++) {
    const length = at + 4 <= bytes.length ? bytes.readUInt32LE(at) : NULL;
    at += length === NULL ? 4 : 4 + length;
  }
  if (at >= bytes.length) return { publisher: stored, arrived: null };
  return { publisher: bytes.subarray(0, at), arrived: unpackTime(bytes.toString('utf8', at)) };
}

/** Decodes a stored origin. Damaged bytes yield an anonymous client, which has the fewest permissions. */
export function unpackOrigin(stored: Uint8Array | null): Origin {
  const nobody: Origin = { kind: 'client', clientId: '', username: null, bridge: null };
  if (stored === null || stored.length < 13) return nobody;
  const bytes = Buffer.from(stored.buffer, stored.byteOffset, stored.byteLength);
  const texts: (string | null)[] = [];
  let at = 1;
  for (let i = 0; i < 3; i++) {
    if (at + 4 > bytes.length) return nobody;
    const length = bytes.readUInt32LE(at);
    at += 4;
    if (length === NULL) texts.push(null);
    else {
      if (at + length > bytes.length) return nobody;
      texts.push(bytes.toString('utf8', at, at + length));
      at += length;
    }
  }
  return { kind: ORIGIN_KINDS[bytes[0]] ?? 'client', clientId: texts[0] ?? '', username: texts[1], bridge: texts[2] };
}

/** Walks a frame. It comes from the same process, so it is trusted. */
export class FrameReader {
  at = 0;
  readonly bytes: Buffer;
  private readonly view: DataView;
  private readonly end: number;

  constructor(buffer: ArrayBuffer, end: number) {
    this.bytes = Buffer.from(buffer);
    this.view = new DataView(buffer);
    this.end = end;
  }

  get more(): boolean {
    return this.at < this.end;
  }

  u8(): number {
    return this.bytes[this.at++];
  }

  u32(): number {
    this.at += 4;
    return this.view.getUint32(this.at - 4, true);
  }

  f64(): number {
    this.at += 8;
    return this.view.getFloat64(this.at - 8, true);
  }

  text(): string | null {
    const length = this.u32();
    if (length === NULL) return null;
    this.at += length;
    return this.bytes.toString('utf8', this.at - length, this.at);
  }

  /** Skips what FrameWriter.begin() and end() enclose, and notes where it is. */
  piece(into: { start: number; end: number }): void {
    const length = this.u32();
    into.start = this.at;
    into.end = this.at += length;
  }

  /** Ends with the bytes, so that it can read a column that has not been checked. */
  varint(): number {
    let value = 0;
    for (let factor = 1; this.at < this.end; factor *= 128) {
      const byte = this.bytes[this.at++];
      value += (byte & 127) * factor;
      if (byte < 128) break;
    }
    return value;
  }

  short(): string | null {
    const length = this.varint() - 1;
    if (length < 0) return null;
    this.at += length;
    return this.bytes.toString('utf8', this.at - length, this.at);
  }

  /** A view into the frame. */
  span(): Buffer {
    const length = this.varint();
    this.at += length;
    return this.bytes.subarray(this.at - length, this.at);
  }

  /** A view into the frame. */
  blob(): Buffer | null {
    const length = this.u32();
    if (length === NULL) return null;
    this.at += length;
    return this.bytes.subarray(this.at - length, this.at);
  }
}
