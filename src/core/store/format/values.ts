// The kinds of stored values, and their checks when a row is read back. Each function throws RangeError for a damaged
// value, which makes the restore skip and count that row.
import { isUtf8 } from 'node:buffer';
import { unpackArrival } from '../../mqtt/arrival.ts';
import type { Version } from '../../mqtt/packet.ts';
import type { Value } from '../sqlite/driver.ts';

/** A stored deadline that never comes, since Infinity is not an integer. */
export const NEVER = -1;

export const KINDS = {
  text: string,
  textOrNull: (value) => (value === null ? null : string(value)),
  arrival: (value) => (value === null ? null : unpackArrival(string(value))),
  flag: (value) => whole(value, 1) === 1,
  upToTwo: (value) => whole(value, 2) as 0 | 1 | 2,
  version: (value) => between(value, 3, 5) as Version,
  varint: (value) => whole(value, 268_435_455),
  uint32: (value) => whole(value, 0xffff_ffff),
  count: (value) => whole(value),
  integer: (value) => between(value, Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER),
  deadline: (value) => (value === NEVER ? Number.POSITIVE_INFINITY : whole(value)),
} satisfies Record<string, (value: Value) => unknown>;
export type StoredKind = keyof typeof KINDS;
export type ValueOfKind<K extends StoredKind> = ReturnType<(typeof KINDS)[K]>;

/** The kinds in TEXT columns; the others are in INTEGER columns. */
export const TEXT_KINDS: ReadonlySet<StoredKind> = new Set(['text', 'textOrNull', 'arrival']);

/** Text is read as bytes (driver.ts). */
export function string(value: Value): string {
  if (value instanceof Uint8Array && isUtf8(value))
    return Buffer.from(value.buffer, value.byteOffset, value.length).toString();
  if (typeof value !== 'string') throw new RangeError('not a text');
  return value;
}

export function bytes(value: Value): Uint8Array | null {
  if (value !== null && !(value instanceof Uint8Array)) throw new RangeError('not bytes');
  return value;
}

export function whole(value: Value, most = Number.MAX_SAFE_INTEGER): number {
  return between(value, 0, most);
}

function between(value: Value, least: number, most: number): number {
  if (typeof value === 'number' && Number.isInteger(value) && value >= least && value <= most) return value;
  throw new RangeError('not a number in range');
}
