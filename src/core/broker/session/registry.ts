// A broker's sessions by client id: opening, disconnect handling and expiry. Wills are in wills.ts. Sources: MQTT 5.0
// sections 3.1.2.11.2, 4.1; 3.1.1 section 3.1.2.4.
import type { Access, Identity } from '../../auth/auth.ts';
import type { Version } from '../../mqtt/packet.ts';
import { isShared } from '../../mqtt/topic.ts';
import type { RestoredSession, StateTables, StoredSession, StoredSubscription, StoredWill } from '../../store/store.ts';
import { CleanWills } from './clean-wills.ts';
import { ExpiryLimit } from './expiry-limit.ts';
import { capExpiry, NEVER } from './limits.ts';
import { isOwner, sameArrival } from './origin.ts';
import { OverdueSessions } from './overdue.ts';
import { enterScopes, leaveScopes } from './quotas.ts';
import type { Core } from './session.ts';
import { Session } from './state.ts';
import { put, retire, withdrawAll } from './subscribe/subscriptions.ts';
import { bytesOf, EXCHANGE_BYTES } from './weight.ts';
import { Wills } from './wills.ts';

export class Registry {
  private readonly sessions = new Map<string, Session>();
  private readonly cleanWills: CleanWills;
  private readonly expiryLimit: ExpiryLimit;
  private readonly overdue: OverdueSessions;
  private readonly core: Core;
  readonly wills: Wills;

  constructor(core: Core, tables: StateTables) {
    this.core = core;
    this.expiryLimit = new ExpiryLimit(core.clock, tables);
    this.overdue = new OverdueSessions(core, this);
    this.wills = new Wills(core, (session) => this.weigh(session));
    this.cleanWills = new CleanWills(core, this.wills, (session) => this.tell(session, 0));
  }

  /** Begins shutdown: wills of stored sessions are no longer sent. */
  beginStop(): void {
    this.wills.stopping = true;
  }

  get size(): number {
    return this.sessions.size;
  }

  get(clientId: string): Session | undefined {
    return this.sessions.get(clientId);
  }

  all(): Iterable<Session> {
    return this.sessions.values();
  }

  /** Whether the session has been absent for so long that it gives way to whoever needs its place. */
  isOverdue(session: Session): boolean {
    return this.overdue.has(session);
  }

  /** Whether this client may resume the session, which belongs to its user (connect/connect.ts refuses others). */
  mayContinue(session: Session, identity: Identity): boolean {
    return this.core.limits.sessionOwner === 'client_id' || isOwner(this.core, session, identity);
  }

  /** Resumes the client's session or creates a new one. */
  open(
    identity: Identity,
    version: Version,
    cleanStart: boolean,
  ): { session: Session; present: boolean; discarded: boolean } {
    const known = this.sessions.get(identity.clientId);
    if (known !== undefined && !cleanStart && this.mayContinue(known, identity)) {
      known.expiryTimer?.cancel();
      known.expiryTimer = null;
      known.expiresAt = 0;
      this.overdue.delete(known);
      // Routes cache read permissions, which may differ for another listener, address, user or token.
      if (known.subscriptions.size > 0 && !sameArrival(known.identity, identity)) this.core.router.invalidate();
      known.adopt(identity, version, cleanStart);
      return { session: known, present: true, discarded: false }; // [MQTT-3.1.2-5] [MQTT-3.2.2-2]
    }
    // A clean start discards the old session [MQTT-3.1.2-4], which makes its will due [MQTT-3.1.3-9].
    const discarded = known?.outbox.durable === true;
    if (known !== undefined) this.end(known, 'clean start');
    const session = new Session(this.core, identity, version, cleanStart);
    this.sessions.set(identity.clientId, session);
    return { session, present: false, discarded };
  }

  /** Updates the session's memory accounting. Call when its names, will or claims change. */
  weigh(session: Session): void {
    if (this.sessions.get(session.clientId) !== session) return;
    const bytes = bytesOf(session);
    this.core.ledger.add('sessions', bytes - session.bytes);
    session.bytes = bytes;
  }

  /** Sets the session's expiry interval. Returns true if this journaled a change that CONNACK must wait for. */
  begin(session: Session, expiryInterval: number): boolean {
    session.expiryInterval = expiryInterval;
    const resumable = expiryInterval > 0;
    session.outbox.resumable = resumable;
    const { journal } = this.core;
    const durable = resumable && journal.durable;
    this.overdue.makeRoomBeside(session);
    this.cleanWills.arrived(session);
    const hadCleanWill = this.cleanWills.forget(session);
    if (durable) {
      const first = !session.outbox.durable;
      session.outbox.durable = true;
      this.tell(session, 0);
      if (first)
        for (const subscription of session.subscriptions.values())
          journal.subscriptionPut(session.clientId, subscription);
      if (session.will !== null) this.wills.keep(session, session.will);
      else journal.willDelete(session.clientId);
    } else if (session.outbox.durable) {
      session.outbox.durable = false;
      journal.sessionDelete(session.clientId);
      this.cleanWills.keep(session);
      return true;
    }
    return durable || this.cleanWills.keep(session) || hadCleanWill;
  }

  /**
   * The connection has ended. `withWill`: it was not a normal DISCONNECT. `takenOver`: another connection continues the
   * session. Publishes or schedules the will, then keeps or ends the session.
   */
  close(session: Session, withWill: boolean, takenOver: boolean): void {
    session.client = null;
    session.moved();
    session.since = this.core.clock.now();
    const will = session.will;
    session.will = null;
    if (will !== null && !withWill) this.wills.forget(session); // [MQTT-3.14.4-3]
    const lives = session.expiryInterval > 0;
    // A clean shutdown does not end a stored session: its will waits for the next start (allowed by MQTT 5.0 section
    // 3.1.2.5).
    // A gateway that has lost its lease leaves all wills to its successor.
    const deferred = (this.wills.stopping && session.outbox.durable) || this.core.turn.fenced?.() === true;
    // Detach first, so that a session subscribed to its own will queues it as unsent [MQTT-3.3.1-1].
    session.outbox.detach();
    if (!lives && !takenOver) this.leaveGroups(session);
    if (will !== null && withWill && !deferred) {
      if (lives && will.delayInterval > 0) this.wills.delay(session, will);
      else this.wills.publish(session, will);
    }
    if (!lives && !takenOver) {
      this.end(session, 'closed');
      return;
    }
    if (!takenOver && lives) this.schedule(session, this.startExpiry(session));
    this.weigh(session);
  }

  /** Ends a session: drops subscriptions, queue and packet ids, and sends any pending will [MQTT-3.1.2-8]. */
  end(session: Session, why: string): void {
    session.expiryTimer?.cancel();
    session.expiryTimer = null;
    this.overdue.delete(session);
    this.leaveGroups(session);
    this.wills.sendNow(session);
    leaveScopes(session);
    withdrawAll(this.core, session);
    this.core.ledger.add('sessions', -session.bytes - EXCHANGE_BYTES * session.inbound.size);
    session.bytes = 0;
    session.inbound.clear();
    session.forgetVerdicts();
    const limitSeconds = Math.floor(this.core.limits.maxSessionExpiryMs / 1000);
    const isCapped = limitSeconds > 0 && session.expiryInterval >= limitSeconds;
    const handedOver = session.outbox.end(why === 'expired' && isCapped);
    if (session.outbox.durable) this.core.journal.sessionDelete(session.clientId, handedOver);
    session.outbox.durable = false;
    this.cleanWills.forget(session);
    if (this.sessions.get(session.clientId) === session) this.sessions.delete(session.clientId);
    if (why === 'expired') {
      this.core.stats.expiredSessions++;
      this.core.log('info', 'SES-EXPIRED', { clientId: session.clientId });
    }
  }

  /** A session that is about to end must not be the member of a shared subscription that gets its own will. */
  private leaveGroups(session: Session): void {
    if (retire(this.core, session)) return;
    for (const topicFilter of session.subscriptions.keys())
      if (isShared(topicFilter)) this.core.router.unsubscribe(session.outbox, topicFilter);
  }

  /** Takes over what the journal has kept; nothing comes due before resume(). */
  restore(restored: readonly RestoredSession[]): void {
    // Restore all sessions first, so that wills and shared subscription messages reach all their receivers.
    for (const { session: stored, subscriptions, queue, inbound, will } of restored) {
      if (this.isCleanWill(stored, will)) continue;
      const session = this.absentSession(stored);
      session.expiryInterval = stored.expiryInterval;
      enterScopes(this.core, session);
      session.outbox.resumable = true;
      session.outbox.durable = true;
      session.committed = true;
      session.outbox.restore(queue);
      for (const packetId of inbound) session.inbound.set(packetId, null);
      this.core.ledger.add('sessions', EXCHANGE_BYTES * inbound.length);
      for (const subscription of subscriptions) put(this.core, session, subscription, false);
      this.sessions.set(stored.clientId, session);
      this.weigh(session);
    }
  }

  /** Second half of restore(), before clients connect: ends expired sessions and starts the timers of the others. */
  resume(restored: readonly RestoredSession[]): void {
    const now = this.core.clock.steady();
    this.expiryLimit.set(this.core.limits.maxSessionExpiryMs);
    for (const { session: stored, will } of restored) {
      if (this.isCleanWill(stored, will)) {
        this.cleanWills.restore(this.absentSession(stored), will as StoredWill);
        continue;
      }
      const session = this.sessions.get(stored.clientId);
      if (session === undefined) continue;
      // For a session that was connected when the gateway died, expiry starts now.
      const expiresAt = stored.expiresAt === 0 ? this.startExpiry(session) : stored.expiresAt;
      if (will !== null) this.wills.restore(session, will, now, expiresAt);
      if (this.expiryLimit.endOf(session.expiryInterval, expiresAt) <= now) this.end(session, 'expired');
      else if (stored.expiresAt === 0) this.schedule(session, expiresAt);
      else {
        session.expiresAt = expiresAt;
        session.since = Number.isFinite(expiresAt) ? Math.round(this.core.clock.now() - (now - leftAt(session))) : 0;
      }
    }
    this.armAll();
  }

  /** Call when max_session_expiry has changed. Absent sessions end within it from now on, or at their own time. */
  limitExpiry(): void {
    this.expiryLimit.set(this.core.limits.maxSessionExpiryMs);
    this.armAll();
  }

  /**
   * Creates a session for a client that has not connected yet. An existing one is kept and, if unclaimed, stays open to
   * its first user.
   */
  preset(clientId: string, subscriptions: readonly StoredSubscription[], access: () => Access): void {
    const known = this.sessions.get(clientId);
    if (known !== undefined) {
      const { username, partial } = known.identity;
      if (known.client === null && username === null && partial === true) {
        known.unclaimed = true;
        known.setAccess(access);
      }
      return;
    }
    const session = new Session(this.core, nobody(clientId), 5, false);
    session.setAccess(access);
    this.cleanWills.arrived(session);
    session.unclaimed = true;
    session.expiryInterval = capExpiry(this.core.limits, NEVER);
    session.outbox.resumable = true;
    session.outbox.durable = this.core.journal.durable;
    this.sessions.set(clientId, session);
    this.weigh(session);
    this.schedule(session, this.startExpiry(session));
    for (const subscription of subscriptions) {
      put(this.core, session, subscription);
      this.core.emit({ kind: 'subscribed', clientId, topicFilter: subscription.topicFilter });
    }
  }

  // ---- inside

  /** Cancels all timers on shutdown; stored state waits for the next start. */
  stop(): void {
    this.beginStop();
    for (const session of this.sessions.values()) {
      session.willTimer?.cancel();
      session.willTimer = null;
      session.expiryTimer?.cancel();
      session.expiryTimer = null;
    }
    this.overdue.clear();
    this.wills.stop();
    this.cleanWills.stop();
  }

  private isCleanWill({ expiryInterval }: StoredSession, will: StoredWill | null): boolean {
    return expiryInterval === 0 && will !== null && this.core.journal.shared !== true;
  }

  private absentSession(stored: StoredSession): Session {
    const { absentees, policies } = this.core;
    const identity = absentees.current(storedIdentity(stored));
    const session = new Session(this.core, identity, stored.version, false);
    session.listener = identity.listener;
    session.mount = policies?.of(identity)?.mount ?? '';
    session.setAccess(() => absentees.access(session.identity));
    return session;
  }

  /** Begins the absence of a session. If a limit may end it, its end is finite, since that tells when it has left. */
  private startExpiry(session: Session): number {
    const { maxSessionExpiryMs, overdueMs } = this.core.limits;
    if (maxSessionExpiryMs > 0) session.expiryInterval = Math.min(session.expiryInterval, NEVER - 1);
    return session.expiryInterval >= NEVER && overdueMs === undefined
      ? Number.POSITIVE_INFINITY
      : this.core.clock.steady() + session.expiryInterval * 1000;
  }

  private schedule(session: Session, expiresAt: number): void {
    if (session.outbox.durable) this.tell(session, expiresAt);
    this.arm(session, expiresAt);
  }

  /** Sets the timers of all absent sessions, in the order in which they have left. */
  private armAll(): void {
    const absent = [...this.sessions.values()].filter(({ client, expiresAt }) => client === null && expiresAt > 0);
    // Nothing tells since when a session without an end has been absent, so that counts from now.
    if (this.core.limits.overdueMs !== undefined)
      for (const session of absent)
        if (session.expiresAt === Number.POSITIVE_INFINITY) this.schedule(session, this.startExpiry(session));
    this.overdue.clear();
    for (const session of absent.sort((a, b) => leftAt(a) - leftAt(b) || 0)) this.arm(session, session.expiresAt);
  }

  private arm(session: Session, expiresAt: number): void {
    const { clock, limits } = this.core;
    const endsAt = this.expiryLimit.endOf(session.expiryInterval, expiresAt);
    session.expiresAt = expiresAt;
    session.expiryTimer?.cancel();
    session.expiryTimer = null;
    const overdueAt = leftAt(session) + (limits.overdueMs ?? Number.POSITIVE_INFINITY);
    if (overdueAt < endsAt && overdueAt > clock.steady()) {
      session.expiryTimer = clock.after(overdueAt - clock.steady(), () => this.arm(session, expiresAt));
      return;
    }
    if (overdueAt < endsAt) this.overdue.add(session);
    if (endsAt === Number.POSITIVE_INFINITY) return;
    session.expiryTimer = clock.after(Math.max(0, endsAt - clock.steady()), () => this.end(session, 'expired'));
  }

  private tell(session: Session, expiresAt: number): void {
    this.core.journal.sessionPut({
      clientId: session.clientId,
      username: session.identity.username,
      expiresAt,
      expiryInterval: session.expiryInterval,
      version: session.version,
      arrival: session.unclaimed ? null : (session.origin.arrival ?? null),
      validUntil: session.identity.validUntil ?? 0,
    } satisfies StoredSession);
  }
}

/** The steady time at which an absent session has left; Infinity if that is not known. */
function leftAt({ expiresAt, expiryInterval }: Session): number {
  return expiresAt - expiryInterval * 1000;
}

/** The placeholder identity, in the global realm, of an unclaimed session. */
function nobody(clientId: string): Identity {
  return { clientId, username: null, remoteAddress: '', listener: '', claims: null, internal: false };
}

/** The owner of a stored session. Older store formats recorded only the user name. */
function storedIdentity(stored: StoredSession): Identity {
  const { clientId, username, arrival, validUntil } = stored;
  if (arrival === null) return { ...nobody(clientId), username, partial: true };
  const identity: Identity = { ...arrival, clientId, username, internal: false };
  return validUntil > 0 ? { ...identity, validUntil } : identity;
}
