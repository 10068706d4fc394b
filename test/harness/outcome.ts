// The outcome of decoding arbitrary bytes, for property tests and fuzzing.
import { ProtocolError } from '../../src/core/base/errors.ts';
import type { SendingSide } from '../../src/core/mqtt/codec/codec.ts';
import type { Version } from '../../src/core/mqtt/packet.ts';
import { decodeAny, shown } from './packets.ts';

/** Trailing bytes, which must not affect the outcome. */
const POISON = [0x00, 0x61, 0xff];
const POISON_BYTES = 70_000;

/**
 * Decodes the packet `wire` three times with different trailing bytes. Returns the decoded packet or the refusal as
 * text. Throws if the result depends on the trailing bytes, or on any error other than ProtocolError.
 */
export function outcome(version: Version, wire: Buffer, from: SendingSide, poisonBytes = POISON_BYTES): string {
  let first: string | null = null;
  for (const poison of POISON) {
    const chunk = Buffer.concat([wire, Buffer.alloc(poisonBytes, poison)]);
    const result = once(version, chunk, from, wire.length);
    if (first !== null && result !== first) throw new Error(`bytes behind the packet were read: ${first} | ${result}`);
    first = result;
  }
  return first ?? '';
}

function once(version: Version, chunk: Buffer, from: SendingSide, end: number): string {
  try {
    return JSON.stringify(shown(decodeAny(version, chunk, from, 0, end)));
  } catch (error) {
    if (error instanceof ProtocolError) return `${error.reasonCode} ${error.message}`;
    throw error;
  }
}
