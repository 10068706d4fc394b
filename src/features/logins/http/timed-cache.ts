// A bounded cache whose entries expire. Keys may contain secrets, so only their HMACs are stored.
import { createHmac, randomBytes } from 'node:crypto';
import type { Clock } from '../../../core/base/clock.ts';
import { remember } from '../../../core/base/collections/bounded.ts';

export class TimedCache<T> {
  private readonly most: number;
  private readonly ttlMs: number;
  private readonly clock: Clock;
  private readonly secret = randomBytes(32);
  private readonly entries = new Map<string, { readonly value: T; readonly until: number }>();

  /** @param ttlMs 0 disables the cache */
  constructor(most: number, ttlMs: number, clock: Clock) {
    this.most = most;
    this.ttlMs = ttlMs;
    this.clock = clock;
  }

  get(key: string): T | undefined {
    if (this.ttlMs <= 0) return undefined;
    const entry = this.entries.get(this.digest(key));
    return entry === undefined || entry.until <= this.clock.mono() ? undefined : entry.value;
  }

  set(key: string, value: T): void {
    if (this.ttlMs <= 0) return;
    remember(this.entries, this.digest(key), { value, until: this.clock.mono() + this.ttlMs }, this.most);
  }

  private digest(key: string): string {
    return createHmac('sha256', this.secret).update(key).digest('base64');
  }
}
