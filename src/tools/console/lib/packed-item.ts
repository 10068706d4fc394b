// The items that cbor.ts and message-pack.ts give binary.ts.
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

/** A value that has no parts. JSON has no bytes, so they become a recognisable string. */
export function scalarText(value: unknown): string {
  if (value instanceof Uint8Array) return `"0x${Array.from(value, hexByte).join('')}"`;
  if (typeof value === 'string') return JSON.stringify(value);
  return Object.is(value, -0) ? '-0' : String(value);
}
