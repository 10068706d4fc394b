// A forward-only, bounds-checked cursor over a packet (data types: MQTT 5.0 section 1.5). Used by the decoders off the
// hot path: CONNECT, SUBSCRIBE, properties and the like. A truncated field is a Malformed Packet. Must not interpret
// values.
import { ProtocolError } from '../../base/errors.ts';
import { MALFORMED_PACKET } from '../reason.ts';
import { skipVarint, VARINT_CUT, VARINT_TOO_LONG, varintBytes, varintWithin } from '../varint.ts';
import { isText, readText } from './text.ts';

export class FieldReader {
  readonly buffer: Buffer;
  at: number;
  /** Offset just past the last readable byte. */
  end: number;

  constructor(buffer: Buffer, at: number, end: number) {
    this.buffer = buffer;
    this.at = at;
    this.end = end;
  }

  get left(): number {
    return this.end - this.at;
  }

  /** Throws ProtocolError 0x81 unless at least `bytes` remain. */
  private need(bytes: number, what: string): void {
    if (this.end - this.at < bytes) throw new ProtocolError(MALFORMED_PACKET, `${what} extends past the packet`);
  }

  byte(what: string): number {
    this.need(1, what);
    return this.buffer[this.at++];
  }

  uint16(what: string): number {
    this.need(2, what);
    const value = (this.buffer[this.at] << 8) | this.buffer[this.at + 1];
    this.at += 2;
    return value;
  }

  uint32(what: string): number {
    this.need(4, what);
    const value = this.buffer.readUInt32BE(this.at);
    this.at += 4;
    return value;
  }

  /** A Variable Byte Integer in its shortest form, at most four bytes [MQTT-1.5.5-1]. */
  varint(what: string): number {
    const value = varintWithin(this.buffer, this.at, this.end);
    if (value === VARINT_CUT) throw new ProtocolError(MALFORMED_PACKET, `${what} extends past the packet`);
    const behind = skipVarint(this.buffer, this.at);
    if (value === VARINT_TOO_LONG || behind - this.at > varintBytes(value))
      throw new ProtocolError(MALFORMED_PACKET, `${what} is not a valid variable byte integer`);
    this.at = behind;
    return value;
  }

  text(what: string): string {
    const start = this.field(what);
    return readText(this.buffer, start, this.at);
  }

  /** For the one field where MQTT 3.1 accepts any bytes: invalid sequences become U+FFFD; U+0000 is still refused. */
  looseText(what: string): string {
    const start = this.field(what);
    if (isText(this.buffer, start, this.at)) return this.buffer.toString('utf8', start, this.at);
    const text = this.buffer.toString('utf8', start, this.at);
    if (text.includes('\0')) throw new ProtocolError(MALFORMED_PACKET, `${what} holds U+0000`);
    return text;
  }

  /** Returns a copy, because decoded values outlive their chunk. */
  binary(what: string): Uint8Array {
    const start = this.field(what);
    return new Uint8Array(this.buffer.subarray(start, this.at));
  }

  /** Throws ProtocolError 0x81 when anything is left. */
  finish(what: string): void {
    if (this.at !== this.end)
      throw new ProtocolError(MALFORMED_PACKET, `${what} has ${this.end - this.at} bytes too many`);
  }

  /** Skips a field with a two-byte length. Returns the start of its content and leaves `at` at its end. */
  private field(what: string): number {
    const bytes = this.uint16(what);
    this.need(bytes, what);
    const start = this.at;
    this.at += bytes;
    return start;
  }
}
