// The load generator's payload format, from which loss, order and latency are measured. Publishers write it into
// prebuilt blocks; subscribers read it at fixed offsets. Does not allocate.
//
//   0  u32  send time, microseconds of a monotonic clock, modulo 2^32
//   4  u32  sequence number of this publisher, from 0, modulo 2^32
//   8  u16  publisher
//  10  u16  magic number
//  12  ...  padding up to the requested size

export const MIN_PAYLOAD = 12;
const MARK_HIGH = 0x74;
const MARK_LOW = 0x67;

/** Microseconds of the monotonic clock; only differences modulo 2^32 mean anything. */
export function nowUs(): number {
  return performance.now() * 1000;
}

/** A payload of `size` bytes for one publisher; stamp() fills in the rest. */
export function makePayload(size: number, publisher: number): Buffer {
  const payload = Buffer.alloc(size, 'x');
  payload.writeUInt16BE(publisher, 8);
  payload[10] = MARK_HIGH;
  payload[11] = MARK_LOW;
  return payload;
}

/** Puts time and sequence number into the payload at `at`. */
export function stamp(buffer: Uint8Array, at: number, timeUs: number, sequence: number): void {
  buffer[at] = timeUs >>> 24;
  buffer[at + 1] = timeUs >>> 16;
  buffer[at + 2] = timeUs >>> 8;
  buffer[at + 3] = timeUs;
  buffer[at + 4] = sequence >>> 24;
  buffer[at + 5] = sequence >>> 16;
  buffer[at + 6] = sequence >>> 8;
  buffer[at + 7] = sequence;
}

export function isOurs(buffer: Uint8Array, at: number): boolean {
  return buffer[at + 10] === MARK_HIGH && buffer[at + 11] === MARK_LOW;
}

export function publisherOf(buffer: Uint8Array, at: number): number {
  return (buffer[at + 8] << 8) | buffer[at + 9];
}
