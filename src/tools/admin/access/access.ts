// Authenticates and authorizes HTTP callers. Covers Basic (RFC 7617), Bearer (RFC 6750), session cookies, roles and
// cross-origin checks. Runs for every non-public route, before the body is read. Returns a Caller or the refusal. Fails
// closed: anything not understood is refused. Failures are counted per address; passwords.ts compares passwords.

import { createHmac, randomBytes } from 'node:crypto';
import { strictBase64 } from '../../../core/base/bytes/base64.ts';
import type { Clock } from '../../../core/base/clock.ts';
import { type Log, limitLog } from '../../../core/base/log/log.ts';
import type { Cell, Metrics } from '../../../core/base/metrics.ts';
import { isForwarded } from '../../../core/base/net/forwarded.ts';
import { isLoopback } from '../../../core/base/net/networks.ts';
import { PHRASES, phrase } from '../../../core/base/text/phrases.ts';
import { type HttpSettings, type MatchesHash, ROLES, type Role, type WebUser } from '../admin.ts';
import { asText } from '../api/text.ts';
import { type Answer, fail } from '../http/answer.ts';
import type { Caller, RequestHead } from '../http/route.ts';
import { type SessionCookie, sessionCookies } from './cookies.ts';
import { TokenChecker, type TokenOwner } from './jwt.ts';
import { LoginLimiter } from './limiter.ts';
import { BY_TOKEN, type KeptLogins, LoginSessions, sameText } from './login.ts';
import { Passwords } from './passwords.ts';

/** Maximum length of an Authorization value; a JWT with many claims is about 2 KB. */
const MAX_AUTHORIZATION = 8192;
/** Characters of user and password in Basic credentials. */
const MAX_CREDENTIALS = 2048;

/** The name part of a Host header, without port and brackets. */
function hostName(host: string): string {
  return host.startsWith('[') ? host.slice(1, host.indexOf(']')) : host.replace(/:\d{1,5}$/, '');
}

/**
 * True when the browser reports a cross-origin request. Sec-Fetch-Site (Fetch Metadata) is set by the browser and also
 * works behind a reverse proxy, where Host differs from the page's host; without it, Origin (RFC 6454) must match Host.
 */
function foreign({ headers }: RequestHead): boolean {
  const site = headers['sec-fetch-site'];
  if (site !== undefined) return site !== 'same-origin' && site !== 'none';
  const { origin, host } = headers;
  if (origin === undefined) return false;
  try {
    return new URL(origin).host !== host;
  } catch {
    return true;
  }
}

/** Without Sec-Fetch-Site, which browsers omit over plain HTTP, the usual cause is a web server that replaces Host. */
function crossOrigin({ headers }: RequestHead): Refusal {
  return fail('origin', headers['sec-fetch-site'] === undefined ? PHRASES.hostDiffers : undefined);
}

function lacksUsers({ authType, users }: HttpSettings): boolean {
  return authType === 'basic' && users.length === 0;
}

/** Whether callers need no credentials, which is allowed only on loopback. */
export function isOpen(settings: HttpSettings): boolean {
  return settings.authType === 'no_auth' || (lacksUsers(settings) && settings.needsLogin !== true);
}

/** Null if the caller's role is enough. */
export function refusalOfRole({ role, via }: Caller, needed: Role | 'public'): Answer | null {
  if (needed === 'public' || ROLES.indexOf(role) >= ROLES.indexOf(needed)) return null;
  const lack = phrase('roleNeeded', { role: needed });
  return fail('role', via === 'open' ? `${lack}: ${PHRASES.firstUser}` : lack);
}

const PEPPER_BYTES = 32;
const LINK_BYTES = 24;
/** The gateway's own account, and root. */
const LOCAL_ADMIN = { username: 'local', role: 'admin' } as const;

/** Prefix of the credentials of a session that the link has opened. Like that of any token, it is not stored. */
const BY_LINK = `${BY_TOKEN}link:`;

/** Why a caller is turned away. */
type Refusal = Answer<'anonymous' | 'credentials' | 'token' | 'origin' | 'tooMany'>;

export class WebAccess {
  readonly sessions: LoginSessions;
  readonly tokens: TokenChecker;
  private readonly limiter: LoginLimiter;
  private readonly passwords: Passwords;
  private readonly settings: () => HttpSettings;
  private readonly clock: Clock;
  private readonly log: Log;
  private readonly deniedLog: Log;
  private readonly failures: Cell;
  /** Binds a session to its credentials without storing them. */
  private pepper = randomBytes(PEPPER_BYTES);
  /** The token of the link that logs in, if one has been issued. */
  private link: string | null = null;

  constructor(settings: () => HttpSettings, clock: Clock, log: Log, metrics: Metrics, matchesHash?: MatchesHash) {
    this.settings = settings;
    this.clock = clock;
    this.passwords = new Passwords(matchesHash);
    this.log = log;
    this.deniedLog = limitLog(log, () => clock.mono(), 1000);
    this.sessions = new LoginSessions(clock);
    this.tokens = new TokenChecker(clock);
    this.limiter = new LoginLimiter(clock);
    this.failures = metrics.cell({
      name: 'tidegate_http_login_failures_total',
      text: 'Requests to the HTTP API with wrong credentials.',
      type: 'counter',
      unit: 'items',
    });
  }

  /** The state that keeps users logged in across a restart. */
  keptLogins(): KeptLogins {
    return { pepper: this.pepper.toString('base64'), sessions: this.sessions.dump() };
  }

  /** Call before the first login. */
  restoreLogins({ pepper, sessions }: KeptLogins): void {
    const bytes = Buffer.from(pepper, 'base64');
    if (bytes.length !== PEPPER_BYTES) return;
    this.pepper = bytes;
    this.sessions.restore(sessions);
  }

  /** A token that logs in as an admin, for as long as this process runs without users. Null if there are users. */
  issueLink(): string | null {
    if (lacksUsers(this.settings()) && isOpen(this.settings()))
      this.link = randomBytes(LINK_BYTES).toString('base64url');
    return this.link;
  }

  private isLink(token: string): boolean {
    const settings = this.settings();
    return this.link !== null && lacksUsers(settings) && isOpen(settings) && sameText(token, this.link);
  }

  /** The caller of a request, or the refusal. `changes`: the request is a write. */
  async admit(asking: RequestHead, changes: boolean): Promise<Caller | Refusal> {
    return changes && foreign(asking) ? crossOrigin(asking) : this.identify(asking, changes);
  }

  /** For writes that need no credentials (login); refuses cross-origin requests. */
  admitPublic(asking: RequestHead): Caller | Refusal {
    return foreign(asking) ? crossOrigin(asking) : { username: '', role: 'viewer', via: 'open' };
  }

  /** The user of these credentials, or why they are refused. Used by Basic and by the login page. */
  async checkPassword(asking: RequestHead, username: string, password: string): Promise<WebUser | Refusal> {
    const waitSeconds = this.limiter.waitSeconds(asking.remote);
    if (waitSeconds > 0) return this.locked(waitSeconds);
    if (this.settings().authType === 'jwt') return this.refused(asking, 'credentials', 'scheme');
    const isLocked = (): boolean => this.limiter.waitSeconds(asking.remote) > 0;
    const found = await this.passwords.find(this.settings().users, username, password, isLocked);
    if (found === 'busy') return fail('unavailable', PHRASES.tooManyLogins, '', { 'retry-after': '1' });
    if (found === 'none') return isLocked() ? this.lockedNow(asking) : this.refused(asking, 'credentials', 'password');
    return found;
  }

  /** Returns a check of whether the caller is still authorized, for long-lived responses. */
  ticket(asking: RequestHead, { username, via, lifeMs, trust = '' }: Caller): () => boolean {
    // An operator's key is checked again for each part of a response.
    if (via === 'socket' || via === 'key') return () => true;
    if (via === 'open') return () => isOpen(this.settings());
    if (via === 'jwt') {
      const endMs = this.clock.mono() + (lifeMs ?? 0);
      return () => this.holds(username, trust) && this.clock.mono() < endMs;
    }
    const token = this.tokenOf(asking);
    const session = via === 'session' && token !== null ? this.sessions.peek(token) : undefined;
    if (session !== undefined && token !== null)
      return () => this.sessions.peek(token) === session && this.holds(session.username, session.credentials);
    const user = this.settings().users.find((one) => one.username === username);
    const credentials = user === undefined ? null : this.credentialsOf(user);
    return () => credentials !== null && this.holds(username, credentials);
  }

  /** Whether a user still has the credentials that something was opened with, or its token is still trusted. */
  private holds(username: string, credentials: string): boolean {
    if (credentials.startsWith(BY_LINK)) return this.isLink(credentials.slice(BY_LINK.length));
    if (credentials.startsWith(BY_TOKEN)) return this.tokens.trusts(credentials, this.settings().jwt);
    const current = this.settings().users.find((user) => user.username === username);
    return current !== undefined && sameText(this.credentialsOf(current), credentials);
  }

  /** The fingerprint that binds a session to credentials; changes with the user's password or role. */
  credentialsOf(user: WebUser): string {
    const { username, role, password } = user;
    return createHmac('sha256', this.pepper)
      .update(JSON.stringify([username, role, password]))
      .digest('base64');
  }

  /** The cookies of a request that belong to sessions of this gateway. */
  cookiesOf({ headers }: RequestHead): SessionCookie[] {
    return sessionCookies(headers.cookie).filter(({ token }) => this.sessions.peek(token) !== undefined);
  }

  /** The session token a request carries, null when it has none. */
  private tokenOf(asking: RequestHead): string | null {
    return this.cookiesOf(asking).at(0)?.token ?? null;
  }

  /** The CSRF token the page must send with writes; null without a session. */
  csrfOf(asking: RequestHead): string | null {
    const token = this.tokenOf(asking);
    return token === null ? null : (this.sessions.find(token)?.csrf ?? null);
  }

  private async identify(asking: RequestHead, changes: boolean): Promise<Caller | Refusal> {
    const settings = this.settings();
    const { authorization } = asking.headers;
    if (asking.signer !== undefined) return asking.signer;
    if (asking.local === true) return { ...LOCAL_ADMIN, via: 'socket' };
    if (lacksUsers(settings)) return this.withoutUsers(asking, settings, changes);
    if (authorization === undefined) {
      const token = this.tokenOf(asking);
      const session = token === null ? null : this.fromSession(asking, token, changes);
      if (session !== null) return session;
      if (isOpen(settings)) return this.openCaller(asking, settings);
      return fail(
        'anonymous',
        settings.authType === 'jwt' ? PHRASES.tokenNeeded : undefined,
        '',
        this.challenge(asking),
      );
    }
    if (isOpen(settings)) return this.openCaller(asking, settings);
    if (authorization.length > MAX_AUTHORIZATION) return this.refused(asking, 'credentials', 'too long');
    const at = authorization.indexOf(' ');
    const scheme = (at < 0 ? authorization : authorization.slice(0, at)).toLowerCase();
    const value = at < 0 ? '' : authorization.slice(at + 1).trim();
    if (scheme === 'basic' && settings.authType === 'basic') return this.fromBasic(asking, value);
    if (scheme === 'bearer' && settings.jwt !== null) return this.fromToken(asking, value);
    return this.refused(asking, 'credentials', 'scheme');
  }

  /**
   * An admin can send the gateway's secrets anywhere, so only the accounts that could read them anyway are admins. The
   * others are viewers: an operator reads and purges queues, which no MQTT client can do. A web server on this machine
   * would lend its account to remote callers; a written no_auth says that it checks them.
   */
  private async withoutUsers(asking: RequestHead, settings: HttpSettings, changes: boolean): Promise<Caller | Refusal> {
    if (!isOpen(settings) || isForwarded(asking.headers))
      return fail('anonymous', PHRASES.firstUser, '', this.challenge(asking));
    const caller = this.openCaller(asking, settings);
    if ('status' in caller) return caller;
    const token = this.tokenOf(asking);
    const session = token === null ? null : this.fromSession(asking, token, changes);
    if (session !== null) return session;
    const uid = (await asking.account?.()) ?? null;
    if (uid === 0 || uid === process.geteuid?.()) return caller;
    return { username: uid === null ? 'guest' : `uid ${uid}`, role: 'viewer', via: 'open' };
  }

  /** Without credentials, Host must name this machine: another name that resolves to it indicates DNS rebinding. */
  private openCaller(asking: RequestHead, settings: HttpSettings): Caller | Refusal {
    if (!isLoopback(settings.host) || !isLoopback(asking.remote))
      return fail('anonymous', undefined, '', this.challenge(asking));
    if (!isLoopback(hostName(asking.headers.host ?? '')))
      return fail('origin', 'the Host header names another machine');
    return { ...LOCAL_ADMIN, via: 'open' };
  }

  private async fromBasic(asking: RequestHead, value: string): Promise<Caller | Refusal> {
    const bytes = value.length <= MAX_CREDENTIALS ? strictBase64(value) : null;
    const text = bytes === null ? null : asText(bytes);
    const colon = text?.indexOf(':') ?? -1;
    if (text === null || colon < 0) return this.refused(asking, 'credentials', 'malformed');
    const user = await this.checkPassword(asking, text.slice(0, colon), text.slice(colon + 1));
    return 'status' in user ? user : { username: user.username, role: user.role, via: 'basic' };
  }

  /** The owner of a bearer token, or why it is refused. Used by Bearer and by the login page. */
  async fromToken(asking: RequestHead, token: string): Promise<(Caller & TokenOwner) | Refusal> {
    const { jwt } = this.settings();
    const waitSeconds = this.limiter.waitSeconds(asking.remote);
    if (waitSeconds > 0) return this.locked(waitSeconds);
    if (this.isLink(token))
      return { ...LOCAL_ADMIN, via: 'jwt', trust: BY_LINK + token, lifeMs: Number.POSITIVE_INFINITY };
    const owner = jwt === null ? null : await this.tokens.check(token, jwt);
    if (owner === null) return this.refused(asking, 'token', 'token');
    return { ...owner, via: 'jwt' };
  }

  /** The caller of a session cookie; null when there is no such session any more. */
  private fromSession(asking: RequestHead, token: string, changes: boolean): Caller | Refusal | null {
    const session = this.sessions.find(token);
    if (session === undefined) return null;
    if (!this.holds(session.username, session.credentials)) {
      this.sessions.close(token);
      return null;
    }
    const sent = asking.headers['x-csrf-token'];
    if (changes && !(typeof sent === 'string' && sameText(sent, session.csrf))) {
      return fail('origin', 'X-CSRF-Token is missing or wrong');
    }
    return { username: session.username, role: session.role, via: 'session' };
  }

  private refused(asking: RequestHead, name: 'credentials' | 'token', why: string): Refusal {
    this.failures.value++;
    const locks = this.limiter.failed(asking.remote);
    if (locks) this.log('warn', 'WEB-LOCKED', { remote: asking.remote });
    else this.deniedLog('warn', 'WEB-DENIED', { remote: asking.remote, why });
    return fail(name, undefined, '', this.challenge(asking));
  }

  private lockedNow({ remote }: RequestHead): Refusal {
    return this.locked(this.limiter.waitSeconds(remote));
  }

  private locked(waitSeconds: number): Refusal {
    return fail('tooMany', undefined, '', { 'retry-after': String(waitSeconds) });
  }

  /** Console scripts identify themselves, so that the page prompts for the login instead of the browser. */
  private challenge(asking: RequestHead): Record<string, string> {
    if (asking.headers['x-requested-with'] !== undefined) return { 'www-authenticate': 'Session' };
    const scheme = this.settings().authType === 'jwt' ? 'Bearer' : 'Basic';
    return { 'www-authenticate': `${scheme} realm="tidegate"${scheme === 'Basic' ? ', charset="UTF-8"' : ''}` };
  }
}
