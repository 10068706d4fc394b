// Proxy limits: concurrent connections and event rates per key, kept across reloads. Bounded: a key uses memory only
// while it has an open connection or is among the most recently seen.

import { remember } from '../../core/base/collections/bounded.ts';
import { TokenBucket } from '../../core/base/flow/token-bucket.ts';
import { boundedKey } from '../../core/base/text/brief.ts';

/** Open connections by key (an address, a client id). */
export class ConnectionCount {
  private readonly open = new Map<string, number>();

  /** Counts one more unless there are `most` already (0 = no limit); false = refused and not counted. */
  enter(key: string, most: number): boolean {
    if (this.full(key, most)) return false;
    this.open.set(key, (this.open.get(key) ?? 0) + 1);
    return true;
  }

  /** Whether enter() would refuse one more. */
  full(key: string, most: number): boolean {
    return most > 0 && (this.open.get(key) ?? 0) >= most;
  }

  /** Undoes one enter(). */
  leave(key: string): void {
    const count = this.open.get(key) ?? 0;
    if (count <= 1) this.open.delete(key);
    else this.open.set(key, count - 1);
  }

  /** Keys that have a connection. */
  get size(): number {
    return this.open.size;
  }
}

/** Maximum keys tracked; the least recently seen is evicted first. */
const KEYS = 100_000;

export interface KeyedRateOptions {
  /** 0 = no limit. */
  readonly perSecond: number;
  /** Burst size, if larger than `perSecond`. */
  readonly burst: number;
  /** How long a key that exceeded its rate is banned; 0 = only until a token is available. */
  readonly banMs: number;
}

/** Rate limit per key (an address, a client id), with bans for keys that exceed it. */
export class KeyedRate {
  private readonly keys = new Map<string, { readonly bucket: TokenBucket; bannedUntilMs: number }>();

  /** Counts an event for this key. Returns false if the key is over its rate or banned. */
  take(name: string, { perSecond, burst, banMs }: KeyedRateOptions, nowMs: number): boolean {
    if (perSecond === 0) return true;
    const key = boundedKey(name);
    const size = Math.max(burst, perSecond);
    const known = this.keys.get(key) ?? { bucket: new TokenBucket(perSecond, nowMs, size), bannedUntilMs: 0 };
    known.bucket.setRate(perSecond, size);
    remember(this.keys, key, known, KEYS);
    if (nowMs < known.bannedUntilMs) return false;
    if (known.bucket.tryTake(nowMs)) return true;
    known.bannedUntilMs = nowMs + banMs;
    return false;
  }

  /** Whether the key is banned. A cheap check to run before costlier work. */
  banned(name: string, nowMs: number): boolean {
    return nowMs < (this.keys.get(boundedKey(name))?.bannedUntilMs ?? 0);
  }
}
