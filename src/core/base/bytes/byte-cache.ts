// A cache keyed by bytes that lie in a larger buffer, such as a topic in a packet: a hit needs no string and no object.
// It is set associative and bounded in entries and in the length of a key, so a flood of keys costs lookups, not
// memory. A full set evicts its oldest entry.
import { hasBytes, hasWords, WordView } from './words.ts';

/** Longer keys must not be cached: thousands of topics of 64 KB would exhaust memory. */
export const MAX_KEY_BYTES = 256;

export interface ByteKeyed {
  /** The key, one character for each byte. */
  readonly raw: string;
  /** Its length. */
  readonly bytes: number;
  /** Its wordsOf(). */
  readonly words: readonly number[];
  /** Tells equal keys apart. */
  readonly scope?: unknown;
}

export class ByteCache<Entry extends ByteKeyed> {
  readonly entries: (Entry | null)[];
  /** Of the entries' keys. With thousands of keys, each entry that a search reads would miss the processor's cache. */
  private readonly hashes: Int32Array;
  private readonly sets: number;
  private readonly ways: number;
  /** The way of each set that is replaced next. */
  private readonly nextWays: Uint8Array;
  /** Random, so that attackers cannot predict collisions. */
  private readonly seed = Math.floor(Math.random() * 0x7fff_ffff);
  private readonly source = new WordView();

  /** @param sets a power of two. @param ways entries in each set */
  constructor(sets: number, ways: number) {
    this.entries = new Array(sets * ways).fill(null);
    this.hashes = new Int32Array(sets * ways);
    this.sets = sets;
    this.ways = ways;
    this.nextWays = new Uint8Array(sets);
  }

  /** The entry with the key buffer[start, end), and with `scope` if that is given. */
  find(buffer: Uint8Array, start: number, end: number, scope?: unknown): Entry | null {
    const bytes = end - start;
    if (bytes > MAX_KEY_BYTES) return null;
    const hash = this.hashOf(buffer, start, end);
    const first = this.setOf(hash) * this.ways;
    for (let i = first; i < first + this.ways; i++) {
      if (this.hashes[i] !== hash) continue;
      const entry = this.entries[i];
      if (entry?.bytes !== bytes || !this.isAt(entry, buffer, start)) continue;
      if (scope === undefined || entry.scope === scope) return entry;
    }
    return null;
  }

  /** Whether an entry with the key buffer[start, end) would evict none. */
  hasRoom(buffer: Uint8Array, start: number, end: number): boolean {
    return this.entries[(this.setOf(this.hashOf(buffer, start, end)) + 1) * this.ways - 1] === null;
  }

  /** Adds an entry that find() missed, and returns the one that it evicts. */
  insert(entry: Entry, key: Uint8Array): Entry | null {
    const hash = this.hashOf(key, 0, key.length);
    const set = this.setOf(hash);
    const way = this.nextWays[set];
    this.nextWays[set] = (way + 1) % this.ways;
    const evicted = this.entries[set * this.ways + way];
    this.entries[set * this.ways + way] = entry;
    this.hashes[set * this.ways + way] = hash;
    return evicted;
  }

  /** Whether `buffer`, which must be long enough, has the entry's key at `start`. */
  isAt(entry: Entry, buffer: Uint8Array, start: number): boolean {
    const { words } = entry;
    const view = words.length === 0 ? null : this.source.of(buffer);
    return view === null ? hasBytes(entry.raw, buffer, start) : hasWords(view, start, entry.bytes, words);
  }

  /** Lets go of the last buffer that was searched. */
  releaseBuffer(): void {
    this.source.clear();
  }

  /** Seeded FNV-1a, with the upper half folded in. */
  private hashOf(buffer: Uint8Array, start: number, end: number): number {
    let hash = this.seed;
    for (let i = start; i < end; i++) hash = Math.imul(hash ^ buffer[i], 0x0100_0193);
    return hash ^ (hash >>> 15);
  }

  private setOf(hash: number): number {
    return hash & (this.sets - 1);
  }
}
