// Frames as a program sees them: text or bytes going out, and a Buffer of its own coming in.
import { SHARE_BYTES, type SpareBuffers } from '../../../core/base/bytes/shared-bytes.ts';
import { copyBytes } from '../../../core/base/bytes/writer.ts';
import { wholeCharacters } from '../../../core/base/text/cut.ts';
import { nngError, usageError } from './errors.ts';

export const NO_BYTES = new Uint8Array(0);
/** No topic can contain it. */
const DELIMITER = '#';

export function bytesOf(data: Uint8Array | string): Uint8Array {
  if (typeof data === 'string') return Buffer.from(data);
  if (data instanceof Uint8Array) return data;
  throw usageError(`a string or a Uint8Array expected, not ${data === null ? 'null' : typeof data}`);
}

/** A large frame was read into a buffer of its own, which the program gets without a copy. */
export function ownedFrame(spare: SpareBuffers, bytes: Uint8Array, start: number, end: number): Buffer {
  const lent = end - start < SHARE_BYTES ? null : spare.lent(bytes);
  if (lent !== null) {
    lent.keep();
    return lent.bytes.subarray(start, end);
  }
  const frame = Buffer.allocUnsafe(end - start);
  copyBytes(bytes, start, frame, 0, end - start);
  return frame;
}

/** Cuts a frame at the first `nng_delimiter`, and throws if there is none. The payload is a view of the frame. */
export function splitFrame(frame: Uint8Array, delimiter: string = DELIMITER): { topic: string; payload: Buffer } {
  const { buffer, byteOffset, length } = bytesOf(frame);
  const bytes = Buffer.from(buffer, byteOffset, length);
  const at = bytes.indexOf(delimiter);
  if (at < 0 || delimiter === '') {
    const start = bytes.length > 40 ? wholeCharacters(bytes.subarray(0, 40)) : bytes;
    const [wanted, begins] = [delimiter, start.toString()].map((text) => JSON.stringify(text));
    // The default delimiter of a rule is "/", at which a topic would be cut behind its first level.
    const advice = `set frame = topic and nng_delimiter = "${DELIMITER}" in the rule, and split at "${DELIMITER}"`;
    throw nngError('SP-DELIMITER', `the frame that begins with ${begins} has no ${wanted}: ${advice}`, RangeError);
  }
  return { topic: bytes.toString('utf8', 0, at), payload: bytes.subarray(at + Buffer.byteLength(delimiter)) };
}

/** The frame for a rule with this `nng_delimiter`. Throws if the rule would end the topic too early. */
export function joinFrame(topic: string, payload: Uint8Array | string, delimiter: string = DELIMITER): Buffer {
  // With "/", a rule cuts behind its remote_topic, so the topic may have levels.
  if (delimiter !== '/' && (topic + delimiter).indexOf(delimiter) < topic.length)
    throw nngError(
      'SP-DELIMITER',
      `the topic ${JSON.stringify(topic)} contains the delimiter ${JSON.stringify(delimiter)}`,
      RangeError,
    );
  return Buffer.concat([Buffer.from(topic + delimiter), bytesOf(payload)]);
}
