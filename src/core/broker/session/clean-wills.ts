// Keeps the wills of sessions that are not stored through a crash. Each is stored as a session that has nothing else
// and an expiry interval of 0. After a restart it waits for its client like the will of a stored session. A standby
// sends it at once instead, as that of an expired session. Made and called by registry.ts.
import type { Timer } from '../../base/clock.ts';
import { Hold } from '../../mqtt/message.ts';
import type { Will } from '../../mqtt/packet.ts';
import type { StoredWill } from '../../store/store.ts';
import { isOwner } from './origin.ts';
import type { Core } from './session.ts';
import type { Session } from './state.ts';
import type { Wills } from './wills.ts';

/** A device that connects, reports and leaves is gone by then, and costs no write. */
const STORE_AFTER_MS = 1000;

/** A will from before the restart. Its session is not in the registry, and counts towards no limit. */
interface OrphanedWill {
  readonly session: Session;
  readonly key: string;
  readonly timer: Timer;
}

export class CleanWills {
  private readonly core: Core;
  private readonly wills: Wills;
  private readonly putSession: (session: Session) => void;
  /** Connected clients, each with the timer that will store its will, or null once that is done. */
  private readonly kept = new Map<Session, Timer | null>();
  private readonly byClientId = new Map<string, OrphanedWill>();
  private readonly byKey = new Map<string, OrphanedWill>();

  constructor(core: Core, wills: Wills, putSession: (session: Session) => void) {
    this.core = core;
    this.wills = wills;
    this.putSession = putSession;
  }

  /** Returns true if the will has been journaled now, so that CONNACK must wait for it. */
  keep(session: Session): boolean {
    const { journal, clock } = this.core;
    const { will } = session;
    if (!journal.durable || will === null) return false;
    const store = (): void => {
      this.kept.set(session, null);
      this.putSession(session);
      this.wills.keep(session, will);
      this.separate();
    };
    if (journal.shared === true) store();
    else this.kept.set(session, clock.after(STORE_AFTER_MS, store));
    return journal.shared === true;
  }

  /** Returns true if a stored will has been deleted. The deletion waits for the copies of a will that was just sent. */
  forget(session: Session): boolean {
    const timer = this.kept.get(session);
    this.kept.delete(session);
    timer?.cancel();
    if (timer !== null) return false;
    this.core.journal.sessionDelete(session.clientId, true);
    this.separate();
    return true;
  }

  restore(session: Session, stored: StoredWill): void {
    const { clock } = this.core;
    const { will, inMs } = this.wills.restored(session, stored, clock.steady());
    session.pendingWill = will;
    const orphan: OrphanedWill = { session, key: keyOf(will), timer: clock.after(inMs, () => this.end(orphan, true)) };
    this.byClientId.set(session.clientId, orphan);
    this.byKey.set(orphan.key, orphan);
  }

  /**
   * Cancels the will that a client has left before the restart; call it before its new session is journaled. A client
   * that draws a new id for each connection is recognized by its will, which would otherwise report it offline.
   */
  arrived({ clientId, identity, will }: Session): void {
    if (this.byClientId.size === 0) return;
    const orphan = this.byClientId.get(clientId) ?? (will === null ? undefined : this.byKey.get(keyOf(will)));
    if (orphan === undefined) return;
    const returned = isOwner(this.core, orphan.session, identity);
    if (returned || orphan.session.clientId === clientId) this.end(orphan, !returned);
  }

  stop(): void {
    for (const { timer } of this.byClientId.values()) timer.cancel();
  }

  /** While writes fail, the next message would be refused if its barrier covered these changes too. */
  private separate(): void {
    const { journal } = this.core;
    if (!journal.writing) journal.barrier(new Hold());
  }

  private end({ session, key, timer }: OrphanedWill, send: boolean): void {
    timer.cancel();
    this.byClientId.delete(session.clientId);
    this.byKey.delete(key);
    if (send) this.wills.sendNow(session);
    this.core.journal.sessionDelete(session.clientId, send);
  }
}

/** A retained will is the state of one device. Other wills may share a topic, and name the device in the payload. */
function keyOf({ topicName, retain, payload }: Will): string {
  return retain ? topicName : `${topicName}\0${Buffer.from(payload).toString('latin1')}`;
}
