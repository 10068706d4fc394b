// What the readers of CBOR and MessagePack share: a position in the bytes, and the items that they give binary.ts.
import { hexByte } from './bytes.ts';

/** The start of a list, a map or a tagged value. */
export interface Container {
  readonly opening: string;
  readonly closing: ']' | '}' | ')';
  /** Keys count too. Infinity = until END. */
  readonly items: number;
}

export const END = Symbol('end');

/** A single value as text, the start of a container, or the end of one that has no length. */
export type PackedItem = string | Container | typeof END;

export function listOf(length: number): Container {
  return { opening: '[', closing: ']', items: length };
}

export function mapOf(length: number): Container {
  return { opening: '{', closing: '}', items: 2 * length };
}

const UTF8 = new TextDecoder('utf-8', { ignoreBOM: true });

export function quotedText(chunks: readonly Uint8Array[]): string {
  return JSON.stringify(chunks.map((chunk) => UTF8.decode(chunk)).join(''));
}

/** JSON has no bytes, so they become a recognisable string. */
export function quotedBytes(chunks: readonly Uint8Array[]): string {
  return `"0x${chunks.map((chunk) => Array.from(chunk, hexByte).join('')).join('')}"`;
}

/** Every method throws RangeError if the bytes end early. Numbers are big-endian. */
export class PackedReader {
  private readonly bytes: Uint8Array;
  private at = 0;

  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
  }

  get isAtEnd(): boolean {
    return this.at === this.bytes.length;
  }

  byte(): number {
    return this.take(1)[0];
  }

  take(count: number): Uint8Array {
    if (count > this.bytes.length - this.at) throw new RangeError('the payload ends early');
    this.at += count;
    return this.bytes.subarray(this.at - count, this.at);
  }

  unsigned(size: number): bigint {
    return this.take(size).reduce((sum, byte) => (sum << 8n) + BigInt(byte), 0n);
  }

  /** An IEEE 754 number of 2, 4 or 8 bytes, as text. */
  float(size: number): string {
    const { buffer, byteOffset } = this.take(size);
    const view = new DataView(buffer, byteOffset, size);
    const value = size === 2 ? half(view.getUint16(0)) : size === 4 ? view.getFloat32(0) : view.getFloat64(0);
    return Object.is(value, -0) ? '-0' : String(value);
  }
}

/** One bit of sign, five of exponent and ten of fraction. */
function half(bits: number): number {
  const [sign, exponent, fraction] = [bits & 0x8000 ? -1 : 1, (bits >> 10) & 0x1f, bits & 0x3ff];
  if (exponent === 0x1f) return fraction === 0 ? sign * Number.POSITIVE_INFINITY : Number.NaN;
  return sign * (exponent === 0 ? fraction * 2 ** -24 : (fraction + 0x400) * 2 ** (exponent - 25));
}
