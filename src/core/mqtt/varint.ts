// The Variable Byte Integer (MQTT 5.0 section 1.5.5). Up to 4 bytes of 7 bits each, least significant first, with the
// top bit set on all but the last. Called by codec/ and by code that inspects packets in place. Never throws. The hot
// paths (codec/frame.ts, broker/session/publish/run.ts) inline the loop.

/** Largest value of a Variable Byte Integer. */
export const VARINT_MAX = 268_435_455;

/** Encoded size of `value` in bytes. */
export function varintBytes(value: number): number {
  return value < 128 ? 1 : value < 16_384 ? 2 : value < 2_097_152 ? 3 : 4;
}

/** Writes `value` (0 to VARINT_MAX) at `at`; returns the next offset. */
export function writeVarint(buffer: Uint8Array, at: number, value: number): number {
  while (value > 127) {
    buffer[at++] = (value & 127) | 128;
    value >>>= 7;
  }
  buffer[at++] = value;
  return at;
}

/** Reads the number at `at`, which must be complete. */
export function varintAt(buffer: Uint8Array, at: number): number {
  let byte = buffer[at];
  let value = byte & 127;
  for (let shift = 7; byte > 127; shift += 7) {
    byte = buffer[++at];
    value |= (byte & 127) << shift;
  }
  return value;
}

/** Returns the offset after the number at `at`, which must be complete. */
export function skipVarint(buffer: Uint8Array, at: number): number {
  while (buffer[at++] > 127);
  return at;
}

/** varintWithin() result: more bytes are needed. */
export const VARINT_CUT = -1;
/** varintWithin() result: longer than four bytes. */
export const VARINT_TOO_LONG = -2;

/** Reads the number at `at` if it is complete before `end`; otherwise VARINT_CUT or VARINT_TOO_LONG. */
export function varintWithin(buffer: Uint8Array, at: number, end: number): number {
  let value = 0;
  for (let shift = 0; shift <= 21; shift += 7) {
    if (at >= end) return VARINT_CUT;
    const byte = buffer[at++];
    value |= (byte & 127) << shift;
    if (byte < 128) return value;
  }
  return VARINT_TOO_LONG;
}
