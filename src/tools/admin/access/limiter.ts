// Locks out an address temporarily after repeated failed logins. Bounded: the oldest address is evicted; an IPv6 /64
// counts as one address. Attempts while locked do not extend the lock.
import type { Clock } from '../../../core/base/clock.ts';
import { remember } from '../../../core/base/collections/bounded.ts';
import { ownerOf } from '../../../core/base/net/networks.ts';

const MAX_FAILURES = 10;
/** Failures older than this are forgotten. */
const WINDOW_MS = 60_000;
const LOCK_MS = 30_000;
const MAX_ADDRESSES = 4096;

interface Entry {
  failures: number;
  /** Monotonic end time of the window or lock. */
  until: number;
  locked: boolean;
}

/** A success clears nothing: otherwise one valid account would allow unlimited guesses at the others. */
export class LoginLimiter {
  private readonly clock: Clock;
  private readonly entries = new Map<string, Entry>();

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /** Seconds this address has to wait, 0 = none. */
  waitSeconds(address: string): number {
    const entry = this.entries.get(ownerOf(address));
    if (entry === undefined || !entry.locked) return 0;
    return Math.max(0, Math.ceil((entry.until - this.clock.mono()) / 1000));
  }

  /** Records a failure; true if it locks the address. */
  failed(address: string): boolean {
    const key = ownerOf(address);
    const nowMs = this.clock.mono();
    let entry = this.entries.get(key);
    if (entry === undefined || nowMs >= entry.until) entry = { failures: 0, until: nowMs + WINDOW_MS, locked: false };
    if (entry.locked) return false;
    remember(this.entries, key, entry, MAX_ADDRESSES);
    entry.failures++;
    if (entry.failures < MAX_FAILURES) return false;
    entry.locked = true;
    entry.until = nowMs + LOCK_MS;
    return true;
  }
}
