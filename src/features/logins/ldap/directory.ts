// An LDAP directory as a source of users and their groups. Loaded only when auth.ldap is configured. Users with a
// session are rechecked periodically, so directory changes reach both connected and offline clients. While the
// directory is down, logins are refused and existing clients are unaffected.
import type { SecureContext } from 'node:tls';
import type { Explanation } from '../../../core/auth/acl/file.ts';
import type { RuleSubject } from '../../../core/auth/acl/rules.ts';
import type { Credentials, Identity } from '../../../core/auth/auth.ts';
import type { Rights, SourceAnswer, UserSource } from '../../../core/auth/source.ts';
import type { Clock, Timer } from '../../../core/base/clock.ts';
import { errorText, GatewayError } from '../../../core/base/errors.ts';
import type { Log } from '../../../core/base/log/log.ts';
import { SYSTEM_TLS } from '../../../core/base/net/system-tls.ts';
import type { TlsSource } from '../../../core/base/net/tls-source.ts';
import { NOT_AUTHORIZED, SERVER_UNAVAILABLE } from '../../../core/mqtt/reason.ts';
import { contextSource } from '../../../core/outbound/tls.ts';
import { UserLookup } from './lookup.ts';
import type { LdapOptions } from './options.ts';
import { LdapPool } from './pool.ts';

/** The claim that is persisted with a client's identity. */
const GROUPS = 'groups';
/** The upper bound of uid and mail in RFC 1274. */
const LONGEST_NAME = 256;
/** Above this count, users without a session are evicted. */
const REMEMBERED_USERS = 10_000;
/** A lookup may fail for one user only. After this many failures in a row, the directory is taken to be down. */
const FAILURES_ENDING_RECHECK = 3;

/** The latest groups by user name; null: the user is gone. Outlives reloads. */
export type Memberships = Map<string, readonly string[] | null>;

/** The part of the broker that directory changes affect. */
export interface DirectoryClients {
  /** The identities of all sessions, connected or not. */
  identities(): Iterable<Identity>;
  /** Groups have changed or users are gone. */
  changed(): void;
}

interface DirectoryDeps {
  readonly clock: Clock;
  readonly log: Log;
  readonly memberships: Memberships;
}

function contextsOf({ cacertfile: ca, certfile: cert, keyfile: key }: LdapOptions): TlsSource<SecureContext> {
  const contexts = contextSource({ ...SYSTEM_TLS, ca, cert, key });
  try {
    if (ca !== null || cert !== null) contexts.current();
  } catch (error) {
    throw new GatewayError('AUTH-SOURCE', `auth.ldap: ${errorText(error)}`, error);
  }
  return contexts;
}

export class Directory implements UserSource, Rights {
  private readonly deps: DirectoryDeps;
  private readonly lookup: UserLookup;
  private readonly pool: LdapPool;
  private readonly required: readonly string[];
  private readonly recheckMs: number;
  private clients: DirectoryClients | null = null;
  private timer: Timer | null = null;
  /** Users to recheck, the longest waiting first, so that a round continues where the last one gave up. */
  private due = new Set<string>();
  private forgetAbove = REMEMBERED_USERS;

  /** Reads the certificates; connects to nothing. Throws AUTH-SOURCE for a bad file or filter. */
  constructor(options: LdapOptions, deps: DirectoryDeps) {
    const contexts = contextsOf(options);
    const { startTls, proxyUrl } = options;
    const servers = options.url.map((url) => ({ url, startTls, contexts, proxyUrl }));
    this.deps = deps;
    this.lookup = new UserLookup(options);
    this.pool = new LdapPool(servers, options, deps.clock, deps.log);
    this.required = options.requireGroups.map((group) => group.toLowerCase());
    this.recheckMs = options.recheckMs;
  }

  /** Looks up the users of these clients immediately and every `recheck` after that, until close(). */
  follow(clients: DirectoryClients): void {
    if (this.clients !== null) return;
    this.clients = clients;
    if (this.recheckMs > 0) void this.recheck();
  }

  close(): void {
    this.clients = null;
    this.timer?.cancel();
    this.pool.close();
  }

  async check({ username, password, remoteAddress, gone }: Credentials): Promise<SourceAnswer> {
    if (username === null || password === null || username.length > LONGEST_NAME) return { kind: 'unknown' };
    const asker = { key: remoteAddress, gone };
    const found = await this.pool.run((client) => this.lookup.find(client, username, password), asker);
    if (found === 'unknown') return { kind: 'unknown' };
    if (typeof found === 'string') {
      const unavailable = found === 'source-down' || found === 'source-busy';
      return { kind: 'refuse', reasonCode: unavailable ? SERVER_UNAVAILABLE : NOT_AUTHORIZED, why: found };
    }
    this.forgetUnused();
    if (this.remember(username, found)) this.clients?.changed();
    if (!this.suffice(found)) return { kind: 'refuse', reasonCode: NOT_AUTHORIZED, why: 'ldap-group' };
    return { kind: 'accept', claims: new Map([[GROUPS, found]]), via: 'ldap' };
  }

  /** The latest groups of a user of the directory, else those stored at its login; null: gone or not known. */
  groupsOf({ username, claims }: Pick<RuleSubject, 'username' | 'claims'>): readonly string[] | null {
    const latest = this.deps.memberships.get(username ?? '');
    if (latest !== undefined) return latest;
    const stored = claims?.get(GROUPS);
    return Array.isArray(stored) ? stored : null;
  }

  /** Whether the last lookup showed that this user must be disconnected. */
  bars(username: string | null): boolean {
    const latest = this.deps.memberships.get(username ?? '');
    return latest !== undefined && !this.suffice(latest);
  }

  /** False for a user of the directory that is gone or has left the required groups: it has no rights at all. */
  admits(identity: Identity): boolean {
    return identity.via !== 'ldap' || this.suffice(this.groupsOf(identity));
  }

  /** Groups get their rights from acl.rules; the directory itself grants none. */
  governs(): boolean {
    return false;
  }

  readonly publish = this.admits;
  readonly subscribe = this.admits;
  readonly deliver = this.admits;

  explain(identity: Identity): Explanation | null {
    const rule = 'auth.ldap: the user is no longer in the directory or in require_groups';
    return this.admits(identity) ? null : { allowed: false, rule };
  }

  // ---- inside

  private suffice(groups: readonly string[] | null): boolean {
    return groups !== null && (this.required.length === 0 || this.required.some((group) => groups.includes(group)));
  }

  /** Stores the groups. Returns true if they differ from those stored before. */
  private remember(username: string, groups: readonly string[] | null): boolean {
    const before = this.deps.memberships.get(username);
    this.deps.memberships.set(username, groups);
    return before !== undefined && JSON.stringify(before) !== JSON.stringify(groups);
  }

  /** Users of the directory that have a session. O(sessions). */
  private users(): Set<string> {
    const users = new Set<string>();
    for (const { via, username } of this.clients?.identities() ?? [])
      if (via === 'ldap' && username !== null) users.add(username);
    return users;
  }

  private forgetUnused(): void {
    const { memberships } = this.deps;
    if (memberships.size < this.forgetAbove || this.clients === null) return;
    const used = this.users();
    for (const username of memberships.keys()) if (!used.has(username)) memberships.delete(username);
    this.forgetAbove = memberships.size + REMEMBERED_USERS;
  }

  /** Rechecks one user at a time, leaving the rest of the pool for logins. */
  private async recheck(): Promise<void> {
    const { memberships, clock } = this.deps;
    const users = this.users();
    // Until now, restored sessions were checked against their stored groups.
    let changed = [...users].some((username) => !memberships.has(username));
    this.due = new Set([...this.due, ...users].filter((username) => users.has(username)));
    let failures = 0;
    for (const username of [...this.due]) {
      this.due.delete(username);
      this.due.add(username);
      const found = await this.pool.run((client) => this.lookup.find(client, username, null), { key: 'recheck' });
      if (this.clients === null) return;
      failures = found === 'source-down' || found === 'source-busy' ? failures + 1 : 0;
      if (failures === FAILURES_ENDING_RECHECK) break;
      if (failures > 0) continue;
      if (this.remember(username, typeof found === 'string' ? null : found)) changed = true;
    }
    if (changed) this.clients?.changed();
    this.timer = clock.after(this.recheckMs, () => void this.recheck());
  }
}
