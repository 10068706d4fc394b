// Without a written max_session_expiry, a session that has been absent for a week is *overdue*. It stays for as long
// as nobody needs its room, and is ended when that gets short, the longest absent first. Used by registry.ts.
import type { Timer } from '../../base/clock.ts';
import { isShared } from '../../mqtt/topic.ts';
import type { Core } from './session.ts';
import type { Session } from './state.ts';

/** The store needs a few seconds to report the room that an ended session has freed. */
const LOOK_MS = 10_000;
/** Sessions that one look ends at most, so that it does not hold up the clients. */
const MOST_ENDED = 1000;
/** The room for messages counts as short from this fill on, which is before anybody loses one. */
const ROOM_FILL = 7 / 8;
/** Ending a small session would lose its messages and free nothing. All such may hold this part of the room. */
const SPARED_PART = 1 / 16;
/** A limit on sessions, subscriptions or their memory counts as near from this fill on. */
const LIMIT_FILL = 3 / 4;

export interface OverdueOwner {
  /** The number of all sessions. */
  readonly size: number;
  end(session: Session, why: 'expired'): void;
}

export class OverdueSessions {
  /** The longest absent first. */
  private readonly sessions = new Set<Session>();
  private readonly core: Core;
  private readonly owner: OverdueOwner;
  private timer: Timer | null = null;

  constructor(core: Core, owner: OverdueOwner) {
    this.core = core;
    this.owner = owner;
  }

  has(session: Session): boolean {
    return this.sessions.has(session);
  }

  /** Call in the order in which the sessions have left. */
  add(session: Session): void {
    this.sessions.add(session);
    this.timer ??= this.core.clock.every(LOOK_MS, () => this.look());
  }

  delete(session: Session): void {
    if (this.sessions.delete(session) && this.sessions.size === 0) this.clear();
  }

  clear(): void {
    this.sessions.clear();
    this.timer?.cancel();
    this.timer = null;
  }

  /** A client has connected. Keeps a place free for the next one, which may come before the next look. */
  makeRoomBeside({ scopes }: Session): void {
    if (this.sessions.size === 0) return;
    this.endWhileCrowded();
    for (const scope of scopes)
      for (const session of scope.full('sessions') ? this.sessions : [])
        if (scope.full('sessions') && session.scopes.includes(scope)) this.owner.end(session, 'expired');
  }

  /** O(overdue sessions). */
  private look(): void {
    this.endWhileCrowded();
    const { limitBytes, usedBytes } = this.core.absentRoom();
    const sparedBytes = (limitBytes * SPARED_PART) / this.sessions.size;
    let excessBytes = usedBytes - ROOM_FILL * limitBytes;
    let ended = 0;
    for (const session of this.sessions) {
      const bytes = session.outbox.queue?.depthBytes ?? 0;
      if (!(excessBytes > 0 && bytes > sparedBytes) && !this.holdsUpOthers(session)) continue;
      excessBytes -= bytes;
      this.owner.end(session, 'expired');
      if (++ended === MOST_ENDED) return;
    }
  }

  private endWhileCrowded(): void {
    let ended = 0;
    for (const session of this.sessions) {
      if (ended++ === MOST_ENDED || !this.isCrowded()) return;
      this.owner.end(session, 'expired');
    }
  }

  private isCrowded(): boolean {
    const { limits, ledger, router } = this.core;
    const isNear = (count: number, most: number): boolean => most > 0 && count > LIMIT_FILL * most;
    const reserveBytes = (1 - LIMIT_FILL) * ledger.keptLimit;
    return (
      isNear(this.owner.size, limits.maxSessions) ||
      isNear(router.subscriptionCount + router.sharedCount, limits.maxTotalSubscriptions) ||
      !ledger.hasRoom('sessions', reserveBytes) ||
      !ledger.hasRoom('subscriptions', reserveBytes / 2)
    );
  }

  /** Whether it has a place in a full quota, an exclusive subscription, or messages that its group could take over. */
  private holdsUpOthers({ clientId, scopes, subscriptions, outbox }: Session): boolean {
    const { exclusives, router } = this.core;
    if (scopes.some((scope) => scope.full('sessions') || scope.full('subscriptions'))) return true;
    for (const topicFilter of subscriptions.keys()) {
      if (exclusives.heldBy(clientId, topicFilter) !== null) return true;
      if (isShared(topicFilter) && (outbox.queue?.depth ?? 0) > 0 && router.memberCount(topicFilter) > 1) return true;
    }
    return false;
  }
}
