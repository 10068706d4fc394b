// Console login sessions: a random token in an HttpOnly cookie, stored here only as a hash. Bounded in number and
// lifetime; stored-logins.ts persists them if there is a store.
import { createHash, randomBytes, timingSafeEqual } from 'node:crypto';
import type { Clock } from '../../../core/base/clock.ts';
import type { Role } from '../admin.ts';

const MAX_SESSIONS = 256;
/** Per user; a further session evicts that user's least recently used one. */
const MAX_OF_USER = 16;
const IDLE_MS = 30 * 60_000;
const LIFE_MS = 12 * 3600_000;
const TOKEN_BYTES = 32;
/** Prefix of the credentials of a session that was opened with a JWT. */
export const BY_TOKEN = 'jwt:';

export interface LoginSession {
  readonly username: string;
  readonly role: Role;
  /** The page must send this as X-CSRF-Token with every write. */
  readonly csrf: string;
  /** Hash of the credentials it was opened with: a changed password, or JWT key, issuer or audience, ends it. */
  readonly credentials: string;
}
interface Entry {
  readonly session: LoginSession;
  readonly endsMs: number;
  usedMs: number;
}

/** Persisted across restarts; times are wall-clock. */
export interface KeptLogins {
  /** The key for hashing credentials, base64. */
  readonly pepper: string;
  readonly sessions: readonly (LoginSession & {
    /** Hash of the token. */
    readonly key: string;
    readonly endsAt: number;
    readonly usedAt: number;
  })[];
}

function keyOf(token: string): string {
  return createHash('sha256').update(token).digest('base64');
}

/** Constant-time string comparison. */
export function sameText(a: string, b: string): boolean {
  const hash = (text: string): Buffer => createHash('sha256').update(text).digest();
  return timingSafeEqual(hash(a), hash(b));
}

export class LoginSessions {
  private readonly clock: Clock;
  private readonly entries = new Map<string, Entry>();
  /** Called when a session has been closed by its user. */
  onClosed: () => void = () => {};

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /** The unexpired sessions, in persistent form. */
  dump(): KeptLogins['sessions'] {
    const [wallMs, monoMs] = [this.clock.now(), this.clock.mono()];
    const all: KeptLogins['sessions'][number][] = [];
    for (const [key, { session, endsMs, usedMs }] of this.entries) {
      if (monoMs > endsMs || monoMs - usedMs > IDLE_MS || session.credentials.startsWith(BY_TOKEN)) continue;
      // Rounded to the minute, so that page views do not rewrite the file each time.
      const usedAt = Math.floor((wallMs - (monoMs - usedMs)) / 60_000) * 60_000;
      all.push({ key, ...session, endsAt: Math.round((wallMs + endsMs - monoMs) / 1000) * 1000, usedAt });
    }
    return all;
  }

  /** Restores persisted sessions. Even if the clock was set back, none outlasts a new one. */
  restore(kept: KeptLogins['sessions']): void {
    const [wallMs, monoMs] = [this.clock.now(), this.clock.mono()];
    for (const { key, endsAt, usedAt, username, role, csrf, credentials } of kept.slice(0, MAX_SESSIONS)) {
      const leftMs = endsAt - wallMs;
      const idleMs = Math.max(0, wallMs - usedAt);
      if (!(leftMs > 0) || idleMs > IDLE_MS || credentials.startsWith(BY_TOKEN)) continue;
      const session = { username, role, csrf, credentials };
      this.entries.set(key, { session, endsMs: monoMs + Math.min(leftMs, LIFE_MS), usedMs: monoMs - idleMs });
    }
  }

  /**
   * Opens a session and returns the token for the cookie.
   * @param lifeMs maximum lifetime
   */
  open(username: string, role: Role, credentials: string, lifeMs = LIFE_MS): { token: string; session: LoginSession } {
    const token = randomBytes(TOKEN_BYTES).toString('base64url');
    const session = { username, role, csrf: randomBytes(TOKEN_BYTES).toString('base64url'), credentials };
    this.makeRoom(username);
    const nowMs = this.clock.mono();
    this.entries.set(keyOf(token), { session, endsMs: nowMs + Math.min(lifeMs, LIFE_MS), usedMs: nowMs });
    return { token, session };
  }

  /** The token's session, if unexpired; resets its idle timer. */
  find(token: string): LoginSession | undefined {
    const key = keyOf(token);
    const entry = this.entries.get(key);
    if (entry === undefined) return undefined;
    const nowMs = this.clock.mono();
    if (nowMs - entry.usedMs > IDLE_MS || nowMs > entry.endsMs) {
      this.entries.delete(key);
      return undefined;
    }
    entry.usedMs = nowMs;
    return entry.session;
  }

  /** Like find(), but neither checks nor resets the idle timer. */
  peek(token: string): LoginSession | undefined {
    const entry = this.entries.get(keyOf(token));
    return entry === undefined || this.clock.mono() > entry.endsMs ? undefined : entry.session;
  }

  close(token: string): void {
    if (this.entries.delete(keyOf(token))) this.onClosed();
  }

  /** At a limit, evicts a session of the same user, or of the user who has the most. */
  private makeRoom(username: string): void {
    const counts = new Map<string, number>();
    for (const { session } of this.entries.values())
      counts.set(session.username, (counts.get(session.username) ?? 0) + 1);
    if ((counts.get(username) ?? 0) >= MAX_OF_USER) this.closeOldest(username);
    if (this.entries.size < MAX_SESSIONS) return;
    let most = username;
    for (const [name, count] of counts) if (count > (counts.get(most) ?? 0)) most = name;
    this.closeOldest(most);
  }

  private closeOldest(username: string): void {
    let oldest: string | null = null;
    let usedMs = Number.POSITIVE_INFINITY;
    for (const [key, entry] of this.entries) {
      if (entry.session.username === username && entry.usedMs < usedMs) {
        oldest = key;
        usedMs = entry.usedMs;
      }
    }
    if (oldest !== null) this.entries.delete(oldest);
  }
}
