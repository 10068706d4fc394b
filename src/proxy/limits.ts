// Proxy limits: concurrent connections per key, and event rates overall and per key. entrance.ts keeps them across
// reloads and checks them before accepting a client. Bounded: a key uses memory only while it has an open connection or
// is among the most recently seen.
import { boundedKey } from '../base/brief.ts';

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

/** A token bucket. The burst is one second's worth of tokens, at least one. */
export class Rate {
  private tokens = Number.POSITIVE_INFINITY;
  private lastMs = 0;

  /** Takes a token if available; `perSecond` 0 = no limit. `most` is the burst, if larger than `perSecond`. */
  take(perSecond: number, nowMs: number, most = 1): boolean {
    if (perSecond === 0) return true;
    this.refill(perSecond, nowMs, most);
    if (this.tokens < 1) return false;
    this.tokens--;
    return true;
  }

  /** Takes `count` tokens unconditionally. Returns the milliseconds until any debt is repaid, or 0. */
  owe(count: number, perSecond: number, nowMs: number): number {
    if (perSecond === 0 || count === 0) return 0;
    this.refill(perSecond, nowMs);
    this.tokens -= count;
    return this.tokens >= 0 ? 0 : Math.ceil((-this.tokens / perSecond) * 1000);
  }

  private refill(perSecond: number, nowMs: number, most = 1): void {
    // The bucket starts full.
    this.tokens = Math.min(Math.max(most, perSecond), this.tokens + ((nowMs - this.lastMs) / 1000) * perSecond);
    this.lastMs = nowMs;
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
  private readonly keys = new Map<string, { readonly rate: Rate; bannedUntilMs: number }>();

  /** Counts an event for this key. Returns false if the key is over its rate or banned. */
  take(name: string, { perSecond, burst, banMs }: KeyedRateOptions, nowMs: number): boolean {
    if (perSecond === 0) return true;
    const key = boundedKey(name);
    const known = this.keys.get(key) ?? { rate: new Rate(), bannedUntilMs: 0 };
    this.keys.delete(key);
    this.keys.set(key, known);
    const oldest = this.keys.size > KEYS ? this.keys.keys().next().value : undefined;
    if (oldest !== undefined) this.keys.delete(oldest);
    if (nowMs < known.bannedUntilMs) return false;
    if (known.rate.take(perSecond, nowMs, burst)) return true;
    known.bannedUntilMs = nowMs + banMs;
    return false;
  }

  /** Whether the key is banned. A cheap check to run before costlier work. */
  banned(name: string, nowMs: number): boolean {
    return nowMs < (this.keys.get(boundedKey(name))?.bannedUntilMs ?? 0);
  }
}
