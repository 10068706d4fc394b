// UTF-8 Encoded Strings and Binary Data (MQTT 5.0 sections 1.5.4 and 1.5.6). Each is a two-byte length followed by that
// many bytes. Called by every decoder and encoder, which must check the bounds first (reader.ts does). Ill-formed text
// is refused, never repaired. Control characters other than U+0000 are accepted (mqtt/topic.ts).
import { isUtf8 } from 'node:buffer';
import { ProtocolError } from '../../base/errors.ts';
import { MALFORMED_PACKET } from '../reason.ts';

/** Longest string or binary value in bytes. */
export const TEXT_MAX_BYTES = 65_535;

/** Up to this length, a loop detects ASCII faster than the native check, which costs 80 ns per call (Node 20). */
const LOOP_BYTES = 64;
const WRITE_LOOP_BYTES = 24;

/**
 * Reads the string in buffer[start, end), excluding its length field. U+FEFF is preserved [MQTT-1.5.4-3]. Throws
 * ProtocolError 0x81 for ill-formed UTF-8 [MQTT-1.5.4-1] and U+0000 [MQTT-1.5.4-2].
 */
export function readText(buffer: Buffer, start: number, end: number): string {
  if (end - start <= LOOP_BYTES) {
    let at = start;
    // Tests for 1 to 127 (ASCII without NUL) in one comparison.
    while (at < end && ((buffer[at] - 1) & 255) < 127) at++;
    if (at === end) return start === end ? '' : buffer.toString('latin1', start, end);
  }
  if (!isText(buffer, start, end))
    throw new ProtocolError(MALFORMED_PACKET, 'string is not well-formed UTF-8 or contains U+0000');
  return buffer.toString('utf8', start, end);
}

/** True when buffer[start, end) is well-formed UTF-8 without U+0000. */
export function isText(buffer: Buffer, start: number, end: number): boolean {
  const bytes = buffer.subarray(start, end);
  return isUtf8(bytes) && !bytes.includes(0);
}

/** Encoded size of `text`, including its length field. Throws ProtocolError 0x81 if it is too long. */
export function textBytes(text: string): number {
  const bytes = Buffer.byteLength(text);
  if (bytes > TEXT_MAX_BYTES)
    throw new ProtocolError(MALFORMED_PACKET, `string of ${bytes} bytes, the maximum is ${TEXT_MAX_BYTES}`);
  return 2 + bytes;
}

/**
 * Writes length and text at `at`, which must have room for textBytes(). Returns the end offset. Throws ProtocolError
 * 0x81 for U+0000.
 */
export function writeText(buffer: Buffer, at: number, text: string): number {
  if (text.includes('\0')) throw new ProtocolError(MALFORMED_PACKET, 'string holds U+0000'); // [MQTT-1.5.4-2]
  const bytes = writeUtf8(buffer, at + 2, text);
  buffer[at] = bytes >> 8;
  buffer[at + 1] = bytes & 255;
  return at + 2 + bytes;
}

/** Writes `text` at `at`, which must have room, and returns the byte count. Short ASCII is copied in a loop. */
export function writeUtf8(buffer: Buffer, at: number, text: string): number {
  const { length } = text;
  let i = 0;
  if (length <= WRITE_LOOP_BYTES)
    for (; i < length && text.charCodeAt(i) < 128; i++) buffer[at + i] = text.charCodeAt(i);
  return i === length ? length : buffer.write(text, at, 'utf8');
}

/** Encoded size of `data`, including its length field. Throws ProtocolError 0x81 if it is too long. */
export function binaryBytes(data: Uint8Array): number {
  if (data.length > TEXT_MAX_BYTES) {
    throw new ProtocolError(MALFORMED_PACKET, `binary data of ${data.length} bytes, the maximum is ${TEXT_MAX_BYTES}`);
  }
  return 2 + data.length;
}

/** Writes length and data at `at`, which must have room for binaryBytes(). Returns the end offset. */
export function writeBinary(buffer: Buffer, at: number, data: Uint8Array): number {
  buffer[at] = data.length >> 8;
  buffer[at + 1] = data.length & 255;
  buffer.set(data, at + 2);
  return at + 2 + data.length;
}

/** Writes a Two Byte Integer. Returns the end offset. */
export function writeUint16(buffer: Buffer, at: number, value: number): number {
  buffer[at] = value >> 8;
  buffer[at + 1] = value & 255;
  return at + 2;
}
