// Upstream lookup tables: NGINX's map and split_clients. Compiled by rules.ts; route.ts queries them. Pure. Values may
// come from clients, so patterns run on the linear engine. Source: NGINX, ngx_stream_split_clients_module.
import type { MapOptions, ShareOptions } from '../proxy.ts';

export interface LookupTable {
  find(value: string): string | null;
}

export function compileMap(map: Pick<MapOptions, 'values' | 'ignoreCase' | 'default'>): LookupTable {
  const fold = map.ignoreCase ? (text: string): string => text.toLowerCase() : (text: string): string => text;
  const entries = map.values.map((entry) => ('text' in entry ? { ...entry, text: fold(entry.text) } : entry));
  // Texts decide first, and there may be thousands of them.
  const exact = new Map<string, string>();
  for (const entry of entries)
    if (entry.kind === 'text' && !exact.has(entry.text)) exact.set(entry.text, entry.upstream);
  const others = entries.filter(({ kind }) => kind !== 'text');
  return {
    find(value) {
      const folded = fold(value);
      return exact.get(folded) ?? others.find((entry) => matches(entry, value, folded))?.upstream ?? map.default;
    },
  };
}

function matches(entry: MapOptions['values'][number], value: string, folded: string): boolean {
  if (entry.kind === 'network') return entry.has(value);
  if (entry.kind === 'pattern') return entry.pattern.test(value);
  const { kind, text } = entry;
  return folded.length > text.length && (kind === 'suffix' ? folded.endsWith(text) : folded.startsWith(text));
}

/** 100%, in hundredths of a percent. */
const WHOLE = 10_000;

/** The upstream of the share a key falls into; null if the shares total under 100% and it is in none. */
export function chooseShare(shares: readonly ShareOptions[], key: string): string | null {
  const place = murmur2(Buffer.from(key));
  let sum = 0;
  for (const { percent, upstream } of shares) {
    sum += percent;
    if (percent < 0 || sum >= WHOLE || place < Math.floor((sum * 0xffffffff) / WHOLE)) return upstream;
  }
  return null;
}

const M = 0x5bd1e995;

/** 32-bit MurmurHash2 with seed 0, as in NGINX. */
export function murmur2(data: Buffer): number {
  let left = data.length;
  let at = 0;
  let h = left;
  while (left >= 4) {
    let k = Math.imul(data.readInt32LE(at), M);
    k = Math.imul(k ^ (k >>> 24), M);
    h = Math.imul(h, M) ^ k;
    at += 4;
    left -= 4;
  }
  if (left === 3) h ^= data[at + 2] << 16;
  if (left >= 2) h ^= data[at + 1] << 8;
  if (left >= 1) h = Math.imul(h ^ data[at], M);
  h = Math.imul(h ^ (h >>> 13), M);
  return (h ^ (h >>> 15)) >>> 0;
}
