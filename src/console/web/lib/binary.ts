// Payloads that are CBOR or MessagePack, in the notation of JSON. Loaded only when somebody asks for it. What is
// not of the format, or goes on behind its value, gives null. Source: the MessagePack specification (Formats).

import {
  decode as decodeMessagePack,
  decodeTimestampToTimeSpec,
  EXT_TIMESTAMP,
  ExtensionCodec,
} from '@msgpack/msgpack';
import { decode as decodeCbor } from 'cborg';
import { layOutJson } from '../../../base/text/json-layout.ts';
import { hexByte, VIEW_CHARACTERS } from './bytes.ts';

export type Packing = 'cbor' | 'msgpack';

/** Deeper values are left out. */
const DEEPEST = 100;

/** JSON has no bytes, so they become a recognisable string. Numbers keep their digits, and NaN its name. */
function written(value: unknown, depth: number): string {
  if (typeof value === 'string') return JSON.stringify(value);
  if (typeof value !== 'object' || value === null) return String(value);
  if (value instanceof Uint8Array) return `"0x${[...value].map(hexByte).join('')}"`;
  if (depth === DEEPEST) return '…';
  const inner = (one: unknown): string => written(one, depth + 1);
  if (Array.isArray(value)) return `[${value.map(inner).join()}]`;
  // Quoting a key that is itself a map would double its escapes at each level.
  const name = (key: unknown): string => inner(typeof key === 'object' && key !== null ? key : String(key));
  const members = value instanceof Map ? [...value] : Object.entries(value);
  return `{${members.map(([key, one]) => `${name(key)}:${inner(one)}`).join()}}`;
}

/** A Date would lose the nanoseconds. */
function timestampText(data: Uint8Array): string {
  const { sec, nsec } = decodeTimestampToTimeSpec(data);
  const iso: string | null = new Date(sec * 1000).toJSON();
  const fraction = String(nsec).padStart(9, '0');
  return iso === null ? `${sec}.${fraction}` : iso.replace('.000Z', `.${fraction}Z`);
}

const EXTENSIONS = new ExtensionCodec();
EXTENSIONS.register({ type: EXT_TIMESTAMP, encode: () => null, decode: timestampText });

/** For the first bytes c4 to df: the size of the length field, further bytes, and values for each unit of length. */
// biome-ignore format: one line for each family
const FORMATS: readonly (readonly [lengthBytes: number, moreBytes: number, values?: number])[] = [
  [1, 0], [2, 0], [4, 0], // bin
  [1, 1], [2, 1], [4, 1], // ext
  [0, 4], [0, 8], // float
  [0, 1], [0, 2], [0, 4], [0, 8], // uint
  [0, 1], [0, 2], [0, 4], [0, 8], // int
  [0, 2], [0, 3], [0, 5], [0, 9], [0, 17], // fixext
  [1, 0], [2, 0], [4, 0], // str
  [2, 0, 1], [4, 0, 1], // array
  [2, 0, 2], [4, 0, 2], // map
];

/** Whether all values that the headers announce are there. The decoder allocates an array before it reads an item. */
function isComplete(bytes: Uint8Array): boolean {
  let at = 0;
  let missing = 1;
  for (; missing > 0 && at < bytes.length; missing--) {
    const first = bytes[at++];
    if (first >= 0x80 && first < 0xa0) missing += (first & 0x0f) * (first < 0x90 ? 2 : 1);
    else if (first >= 0xa0 && first < 0xc0) at += first & 0x1f;
    else if (first >= 0xc4 && first < 0xe0) {
      const [lengthBytes, moreBytes, values = 0] = FORMATS[first - 0xc4];
      const length = bytes.subarray(at, at + lengthBytes).reduce((sum, byte) => sum * 256 + byte, 0);
      at += lengthBytes + moreBytes + (values === 0 ? length : 0);
      missing += length * values;
    }
  }
  return missing === 0;
}

export function unpacked(bytes: Uint8Array, packing: Packing): string | null {
  if (packing === 'msgpack' && !isComplete(bytes)) return null;
  try {
    const value: unknown =
      packing === 'cbor'
        ? decodeCbor(bytes, { useMaps: true })
        : decodeMessagePack(bytes, { useBigInt64: true, extensionCodec: EXTENSIONS, mapKeyConverter: keyOf });
    return layOutJson(written(value, 0), 2, VIEW_CHARACTERS);
  } catch {
    return null;
  }
}

function keyOf(key: unknown): string {
  if (typeof key === 'object') throw new Error('a key is neither text nor a number');
  return String(key);
}
