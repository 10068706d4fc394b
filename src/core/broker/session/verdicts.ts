// Per-client caches of authorizer verdicts, which replace rule evaluation with a lookup. Used by publish/named.ts and
// state.ts; cleared when the authorizer's version changes. Memory is bounded regardless of the topics.

import { ENTRY_BYTES, type Ledger, textBytes } from '../../base/flow/ledger.ts';

/** Topics cached per client; the cache is cleared when full. */
const TOPICS = 1000;
/** Only one longer topic is cached: a client could exhaust memory with 1,000 topics of 64 KB. */
const LONG_CHARACTERS = 256;
/** Above this total cache memory, client caches stop growing. */
const ALL_BYTES = 32 * 1024 * 1024;

export class Verdicts {
  private readonly ledger: Ledger;
  private bytes = 0;
  private map: Map<string, boolean> | null = null;
  private long = '';
  private longVerdict = false;

  constructor(ledger: Ledger) {
    this.ledger = ledger;
  }

  get(topic: string): boolean | undefined {
    if (topic.length <= LONG_CHARACTERS) return this.map?.get(topic);
    return topic === this.long ? this.longVerdict : undefined;
  }

  set(topic: string, verdict: boolean): void {
    if (topic.length > LONG_CHARACTERS) {
      this.count(textBytes(topic) - (this.long === '' ? 0 : textBytes(this.long)));
      this.long = topic;
      this.longVerdict = verdict;
      return;
    }
    if (this.map !== null && this.map.size >= TOPICS) this.clear();
    this.map ??= new Map();
    this.map.set(topic, verdict);
    this.count(ENTRY_BYTES + textBytes(topic));
    // Keep just the newest verdict, which a caller may be waiting for.
    if (this.map.size > 1 && this.ledger.of('caches') > ALL_BYTES) this.clear(topic, verdict);
  }

  private count(bytes: number): void {
    this.bytes += bytes;
    this.ledger.add('caches', bytes);
  }

  clear(newest = '', verdict = false): void {
    this.map = null;
    this.long = '';
    this.count(-this.bytes);
    if (newest !== '') this.set(newest, verdict);
  }
}

/** Returned by TopicVerdicts.get() on a miss; otherwise 0 = denied, 1 = allowed. */
export const UNKNOWN = -1;
const FIRST_SLOTS = 8;
/** 32 KB for a client that publishes to this many topics. */
const MOST_SLOTS = 4096;
const SLOT_BYTES = 8;

/** A plain array: a typed one costs each connection 150 bytes more. */
function freeSlots(count: number): number[] {
  return new Array(count).fill(0);
}

/**
 * One client's verdicts, direct-mapped by topic serial (router.ts, KnownTopic). Colliding topics evict each other and
 * grow the table; consecutive serials never collide.
 */
export class TopicVerdicts {
  /** 2 * serial, plus 1 if allowed; 0 = free. */
  private slots = freeSlots(FIRST_SLOTS);
  private readonly ledger: Ledger;

  constructor(ledger: Ledger) {
    this.ledger = ledger;
  }

  get(serial: number): number {
    const { slots } = this;
    const verdict = slots[serial & (slots.length - 1)] - 2 * serial;
    return verdict === 0 || verdict === 1 ? verdict : UNKNOWN;
  }

  /** @param grows whether a collision may enlarge the table */
  set(serial: number, verdict: boolean, grows = true): void {
    let at = serial & (this.slots.length - 1);
    const there = this.slots[at];
    if (grows && there !== 0 && Math.floor(there / 2) !== serial && this.mayGrow()) {
      this.grow();
      at = serial & (this.slots.length - 1);
    }
    this.slots[at] = 2 * serial + (verdict ? 1 : 0);
  }

  clear(): void {
    this.slots.fill(0);
  }

  /** Call when the client disconnects. */
  close(): void {
    this.ledger.add('caches', -SLOT_BYTES * (this.slots.length - FIRST_SLOTS));
    this.slots = freeSlots(FIRST_SLOTS);
  }

  private mayGrow(): boolean {
    return this.slots.length < MOST_SLOTS && this.ledger.of('caches') < ALL_BYTES;
  }

  private grow(): void {
    const before = this.slots;
    this.slots = freeSlots(before.length * 2);
    this.ledger.add('caches', SLOT_BYTES * before.length);
    for (const value of before) if (value !== 0) this.slots[Math.floor(value / 2) & (this.slots.length - 1)] = value;
  }
}
