// Lockout against password guessing, per address and per user. Too many failures cause a lock that doubles in length
// each time. authenticator.ts checks it before verifying a password and reports the outcome. Memory is bounded: long
// names are hashed and the oldest entries evicted. A user locked out by others can still log in from an address that
// has succeeded before. An IPv6 /64 is counted too, with higher limits: it may be one guesser, or a whole LAN.

import type { AuthConfig } from '../../gateway/config/config.ts';
import { backoffMs } from '../base/backoff.ts';
import type { Clock } from '../base/clock.ts';
import { remember } from '../base/collections/bounded.ts';
import { type Log, limitLog } from '../base/log/log.ts';
import { ownerOf } from '../base/net/networks.ts';
import { boundedKey, brief } from '../base/text/brief.ts';
import { addressTest } from './address.ts';

export type LimitOptions = Omit<NonNullable<AuthConfig['limits']>, 'enable'>;

interface Record {
  failures: number;
  /** Monotonic milliseconds: start of the window, end of the lock. */
  since: number;
  lockedUntil: number;
  locks: number;
  /** For a user: addresses it has logged in from, newest last. */
  known: string[];
}

/** An IPv6 /64 may fail as often as this many addresses, so that a few faulty devices do not lock their LAN. */
const ADDRESSES_PER_NETWORK = 10;
/** Addresses remembered per user. */
const KNOWN = 8;
/** Maximum entries per table: about 3 MB regardless of name length. */
export const REMEMBERED = 10_000;
/** Size of a record, including its key. */
const RECORD_BYTES = 220;
const LOG_PERIOD_MS = 1000;
/** Maximum length of a name in the log. */
const LOGGED_CHARACTERS = 128;

export class FailureLimits {
  private options: LimitOptions | null = null;
  private isExempt: (address: string) => boolean = () => true;
  private readonly clock: Clock;
  private readonly log: Log;
  private readonly addresses = new Map<string, Record>();
  private readonly users = new Map<string, Record>();
  private readonly pairs = new Map<string, Record>();
  /** Pairs of IPv6 address and user that have logged in; a lock of their network spares them. */
  private readonly proven = new Map<string, true>();

  constructor(clock: Clock, log: Log) {
    this.clock = clock;
    this.log = limitLog(log, () => clock.mono(), LOG_PERIOD_MS);
  }

  /** Estimated memory of all tables; key length is bounded. */
  get bytes(): number {
    return RECORD_BYTES * (this.addresses.size + this.users.size + this.pairs.size + this.proven.size);
  }

  /** Sets the limits (null = none) and keeps the failure counts. Throws AUTH-SOURCE on an invalid network. */
  configure(options: LimitOptions | null): void {
    const listed = addressTest(options?.exempt ?? [], 'auth.limits.exempt');
    this.options = options;
    this.isExempt = (address) => address === '' || listed(address);
  }

  /** Whether to refuse an attempt without checking the password. */
  locked(address: string, username: string | null): boolean {
    if (this.options === null) return false;
    const now = this.clock.mono();
    const exempt = this.isExempt(address);
    if (!exempt && (this.isLockedAt(address, username, now) || this.isNetworkLocked(address, username, now)))
      return true;
    if (username === null) return false;
    const user = this.users.get(boundedKey(username));
    return isLocked(user, now) && user?.known.includes(address) !== true;
  }

  failed(address: string, username: string | null): void {
    if (this.options === null) return;
    const { perUser } = this.options;
    if (!this.isExempt(address)) {
      this.failedAt(address, username, 1);
      const network = networkOf(address);
      if (network !== null) this.failedAt(network, username, ADDRESSES_PER_NETWORK);
    }
    // Count unknown names too, or the response would reveal which names exist.
    if (perUser > 0 && username !== null)
      this.count(this.users, boundedKey(username), perUser, { username: shown(username) });
  }

  /** The address keeps its count: otherwise the holder of one account could guess at all others without limit. */
  passed(address: string, username: string | null): void {
    if (username === null) return;
    this.pairs.delete(pairKey(address, username));
    if (this.options === null) return;
    if (networkOf(address) !== null) remember(this.proven, pairKey(address, username), true, REMEMBERED);
    if (this.options.perUser === 0) return;
    const key = boundedKey(username);
    const user = this.users.get(key);
    const known = (user?.known ?? []).filter((one) => one !== address).slice(1 - KNOWN);
    known.push(address);
    const fresh = user ?? newRecord(this.clock.mono());
    // A successful login does not reset the failures that others caused for this user.
    remember(this.users, key, { ...fresh, known }, REMEMBERED);
  }

  /** @param place an address or a network */
  private isLockedAt(place: string, username: string | null, now: number): boolean {
    if (isLocked(this.addresses.get(place), now)) return true;
    return username !== null && isLocked(this.pairs.get(pairKey(place, username)), now);
  }

  private isNetworkLocked(address: string, username: string | null, now: number): boolean {
    const network = networkOf(address);
    if (network === null || !this.isLockedAt(network, username, now)) return false;
    return username === null || !this.proven.has(pairKey(address, username));
  }

  /** Counts a failure of an address or a network against `factor` times the limits. */
  private failedAt(place: string, username: string | null, factor: number): void {
    if (this.options === null) return;
    const { perAddress, perUserAndAddress } = this.options;
    if (perAddress > 0) this.count(this.addresses, place, factor * perAddress, { address: place });
    if (perUserAndAddress === 0 || username === null) return;
    const fields = { address: place, username: shown(username) };
    this.count(this.pairs, pairKey(place, username), factor * perUserAndAddress, fields);
  }

  private count(records: Map<string, Record>, key: string, most: number, fields: { [key: string]: string }): void {
    if (this.options === null) return;
    const { windowMs, lockMs: firstMs, maxLockMs } = this.options;
    const now = this.clock.mono();
    const record = records.get(key) ?? newRecord(now);
    if (now - record.since > windowMs) {
      // One quiet window resets the failures; two also reset the lock duration.
      if (now - record.since > 2 * windowMs && now > record.lockedUntil) record.locks = 0;
      record.since = now;
      record.failures = 0;
    }
    record.failures++;
    if (record.failures >= most) {
      const lockMs = backoffMs(record.locks, { firstMs, maxMs: Math.max(maxLockMs, firstMs) });
      record.lockedUntil = now + lockMs;
      record.locks = Math.min(record.locks + 1, 30);
      record.failures = 0;
      record.since = record.lockedUntil;
      this.log('warn', 'AUTH-LOCKED', { ...fields, lockMs });
    }
    remember(records, key, record, REMEMBERED);
  }
}

/** The /64 of an IPv6 address; null for other addresses. */
function networkOf(address: string): string | null {
  const owner = ownerOf(address);
  return owner.endsWith('/64') ? owner : null;
}

/** Unambiguous, because addresses contain no spaces. */
function pairKey(address: string, username: string): string {
  return boundedKey(`${address} ${username}`);
}

function shown(username: string): string {
  return brief(username, LOGGED_CHARACTERS);
}

function newRecord(now: number): Record {
  return { failures: 0, since: now, lockedUntil: 0, locks: 0, known: [] };
}

function isLocked(record: Record | undefined, now: number): boolean {
  return record !== undefined && record.lockedUntil > now;
}
