// A cache of Topic Names, keyed by their bytes. A hit skips decoding, validation, authorization and route lookup. Holds
// only validated names. A full set admits few of the topics that miss it: with more topics than entries, most would be
// evicted before their next use, and each would be garbage for the old generation.
import { ByteCache, MAX_KEY_BYTES } from '../../base/bytes/byte-cache.ts';
import { wordsOf } from '../../base/bytes/words.ts';
import type { KnownTopic, KnownTopics, Route } from './router.ts';
import { COUNTED_TOPICS } from './topics.ts';

/** The entries of one set. */
const WAYS = 4;
/** Memory of an entry with a typical name, as text and as words. */
const ENTRY_BYTES = 300;
/** A full set admits one in this many misses, so a busy topic gets in after a moment. */
const ADMITTED = 64;
const NO_WORDS: readonly number[] = [];

class Known implements KnownTopic {
  /** Length of `raw`; -1 while it is not in the table, so that find() does not take it for a successor. */
  bytes = -1;
  /** The topic that followed this one last time: devices tend to cycle through their topics. */
  next: Known | null = null;
  route: Route | null = null;
  words = NO_WORDS;
  transient: boolean;
  readonly name: string;
  readonly raw: string;
  readonly levels: number;
  readonly serial: number;

  constructor(name: string, raw: string, levels: number, serial: number) {
    this.name = name;
    this.raw = raw;
    this.levels = levels;
    this.serial = serial;
    this.transient = raw.length <= MAX_KEY_BYTES;
  }
}

export class TopicTable implements KnownTopics {
  private readonly cache: ByteCache<Known>;
  private nextSerial = 1;
  private sweptVersion = 0;
  private kept = 0;
  private lastNamed: Known | null = null;

  /** @param topics it has room for the nearest power of two */
  constructor(topics = COUNTED_TOPICS) {
    this.cache = new ByteCache(2 ** Math.round(Math.log2(topics / WAYS)), WAYS);
  }

  find(buffer: Uint8Array, start: number, end: number, before: KnownTopic | null): KnownTopic | null {
    const bytes = end - start;
    const last = before as Known | null;
    if (last !== null) {
      const next = last.next;
      if (next !== null && next.bytes === bytes && this.cache.isAt(next, buffer, start)) return next;
    }
    const entry = this.cache.find(buffer, start, end);
    if (entry !== null && last !== null && last.bytes >= 0) last.next = entry;
    return entry;
  }

  add(name: string, buffer: Uint8Array, start: number, end: number): KnownTopic {
    const entry = this.entryOf(name, buffer, start, end);
    if (entry.transient) this.insert(entry, buffer.subarray(start, end));
    return entry;
  }

  meet(name: string, buffer: Uint8Array, start: number, end: number): KnownTopic {
    const entry = this.entryOf(name, buffer, start, end);
    if (!entry.transient) return entry;
    // At random: a counter could fall into step with a cycle of topics and never admit some of them.
    if (this.cache.hasRoom(buffer, start, end) || Math.random() * ADMITTED < 1)
      this.insert(entry, buffer.subarray(start, end));
    return entry;
  }

  keep(topic: KnownTopic): void {
    if (topic.transient) this.insert(topic as Known, Buffer.from(topic.raw, 'latin1'));
  }

  private entryOf(name: string, buffer: Uint8Array, start: number, end: number): Known {
    let levels = 1;
    for (let i = start; i < end; i++) if (buffer[i] === SLASH) levels++;
    const bytes = end - start;
    const isAscii = name.length === bytes;
    const raw = isAscii ? name : Buffer.from(buffer.buffer, buffer.byteOffset + start, bytes).toString('latin1');
    return new Known(name, raw, levels, this.nextSerial++);
  }

  private insert(entry: Known, utf8: Uint8Array): void {
    entry.transient = false;
    entry.bytes = utf8.length;
    entry.words = wordsOf(utf8);
    const evicted = this.cache.insert(entry, utf8);
    if (evicted === null) this.kept++;
    else this.forget(evicted);
  }

  /** Memory of the cached entries, excluding their routes. */
  get bytes(): number {
    return this.kept * ENTRY_BYTES;
  }

  /** Drops all cached routes to free memory. */
  forgetRoutes(): void {
    for (const entry of this.cache.entries) if (entry !== null) entry.route = null;
  }

  nameAt(buffer: Uint8Array, start: number, end: number): string {
    const known = this.find(buffer, start, end, this.lastNamed) as Known | null;
    // Evicted since it was validated: decode the bytes instead.
    if (known === null) return Buffer.from(buffer.buffer, buffer.byteOffset + start, end - start).toString();
    this.lastNamed = known;
    return known.name;
  }

  /** Drops stale routes. O(topics) after a change. */
  sweep(version: number): void {
    this.cache.releaseBuffer();
    if (this.sweptVersion === version) return;
    this.sweptVersion = version;
    if (this.kept === 0) return;
    for (const entry of this.cache.entries) if (entry?.route && entry.route.version !== version) entry.route = null;
  }

  /** Clears an evicted entry's references, since callers may still hold the entry. */
  private forget(entry: Known): void {
    entry.bytes = -1;
    entry.next = null;
    entry.route = null;
  }
}

const SLASH = 0x2f;
