// Payloads that are CBOR or MessagePack, as JSON text. Loaded only when somebody asks for it. What is
// not of the format, or goes on behind its value, gives null.

import { decode as decodeMessagePack } from '@msgpack/msgpack';
import { decode as decodeCbor } from 'cborg';
import { hexByte } from './bytes.ts';

export type Packing = 'cbor' | 'msgpack';

/** JSON has no bytes, big integers or dates, so these become recognisable strings. */
function asJson(value: unknown): string | null {
  const text = JSON.stringify(
    value,
    (_key, one: unknown) => {
      if (typeof one === 'bigint') return one.toString();
      if (one instanceof Uint8Array) return `0x${[...one].map(hexByte).join('')}`;
      if (one instanceof Map)
        return Object.fromEntries([...one].map(([key, inner]) => [String(key), inner as unknown]));
      return one;
    },
    2,
  );
  return text === undefined ? null : text;
}

export function unpacked(bytes: Uint8Array, packing: Packing): string | null {
  try {
    return asJson(packing === 'cbor' ? decodeCbor(bytes, { useMaps: true }) : decodeMessagePack(bytes));
  } catch {
    return null;
  }
}
