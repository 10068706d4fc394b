// Wills from disconnect until published or cancelled: delay, authorization, persistence. Made and called by
// registry.ts; connect/opening.ts cancels them. A will is authorized with the permissions in force when it is due.
// Sources: MQTT 5.0 sections 3.1.2.5, 3.1.3.2.2; 3.1.1 section 3.1.2.5.
import type { Timer } from '../../base/clock.ts';
import { Hold, Message, Publication } from '../../mqtt/message.ts';
import type { Will } from '../../mqtt/packet.ts';
import type { Properties } from '../../mqtt/property.ts';
import type { StoredWill } from '../../store/store.ts';
import type { Clearance, Submitter } from '../admission/admission.ts';
import type { Core } from './session.ts';
import type { Session } from './state.ts';

/** Authorization attempts per will, and the delay between them. */
const WILL_ATTEMPTS = 12;
const WILL_RETRY_MS = 5000;

/** For clients without keep alive. */
const UNKNOWN_GRACE_MS = 60_000;

export class Wills {
  /** Set when the gateway stops. */
  stopping = false;
  private readonly core: Core;
  private readonly weigh: (session: Session) => void;
  /** Timers of pending authorization retries. */
  private readonly askAgain = new Set<Timer>();

  /** `weigh` is called when a session's will changes. */
  constructor(core: Core, weigh: (session: Session) => void) {
    this.core = core;
    this.weigh = weigh;
  }

  /** Persists a connected client's will. After a crash it is sent unless the client reconnects in time. */
  keep(session: Session, will: Will): void {
    this.core.journal.willPut(session.clientId, { message: this.message(session, will), dueAt: -graceMs(session) });
  }

  /** Sends any pending will because the session is ending [MQTT-3.1.2-8]. */
  sendNow(session: Session): void {
    const pending = session.pendingWill;
    session.willTimer?.cancel();
    session.willTimer = null;
    session.pendingWill = null;
    if (pending !== null) this.publish(session, pending);
  }

  /** Restores a stored will, for a session that ends at `expiresAt`. */
  restore(session: Session, stored: StoredWill, now: number, expiresAt: number): void {
    const { will, inMs } = this.restored(session, stored, now);
    this.arm(session, will, Math.max(0, Math.min(inMs, expiresAt - now)));
  }

  /** Reads a stored will, and starts its grace period. */
  restored(session: Session, stored: StoredWill, now: number): { will: Will; inMs: number } {
    const { message } = stored;
    const connected = stored.dueAt <= 0;
    const dueAt = connected ? now - stored.dueAt : stored.dueAt;
    // The grace period after a crash starts only once: further restarts do not renew it.
    if (connected) this.core.journal.willPut(session.clientId, { message, dueAt });
    const will: Will = {
      topicName: message.topic,
      payload: message.payload,
      qos: message.qos,
      retain: message.retain,
      properties: message.properties,
      delayInterval: 0,
    };
    return { will, inMs: Math.max(0, dueAt - now) };
  }

  /** Cancels pending retries. */
  stop(): void {
    for (const timer of this.askAgain) timer.cancel();
    this.askAgain.clear();
  }

  /** Cancels a pending will because the session was resumed in time [MQTT-3.1.3-9]. */
  cancel(session: Session): void {
    if (session.willTimer === null) return;
    session.willTimer.cancel();
    session.willTimer = null;
    session.pendingWill = null;
    this.weigh(session);
    this.forget(session);
  }

  /** Publishes it after its delay, unless the client is back by then. */
  delay(session: Session, will: Will): void {
    // If the session ends first, end() sends it [MQTT-3.1.2-8].
    const delayMs = will.delayInterval * 1000;
    this.arm(session, will, delayMs);
    if (session.outbox.durable) {
      const dueAt = this.core.clock.steady() + delayMs;
      this.core.journal.willPut(session.clientId, { message: this.message(session, will), dueAt });
    }
  }

  private arm(session: Session, will: Will, delayMs: number): void {
    session.pendingWill = will;
    this.weigh(session);
    session.willTimer?.cancel();
    session.willTimer = this.core.clock.after(delayMs, () => {
      session.willTimer = null;
      session.pendingWill = null;
      this.weigh(session);
      this.publish(session, will);
    });
  }

  /** Deletes the will from the journal. */
  forget(session: Session): void {
    if (session.outbox.durable) this.core.journal.willDelete(session.clientId);
  }

  private message(session: Session, will: Will): Message {
    const properties: Properties | null = will.properties;
    const expiry = properties?.messageExpiryInterval;
    const expiresAt = expiry === undefined ? 0 : this.core.clock.steady() + expiry * 1000;
    return new Message(will.topicName, will.payload, will.qos, will.retain, properties, expiresAt, session.origin);
  }

  /** Publishes the will now, if authorized; the session may already have ended. */
  publish(session: Session, will: Will, attempt = 1): void {
    const { core } = this;
    const { identity } = session;
    // The client may have been offline a long time: its user must still exist and have permission.
    const submitter: Submitter = {
      identity,
      access: () => session.currentAccess ?? core.absentees.access(identity),
      policy: core.policies?.of(identity) ?? null,
      absent: true,
    };
    const clearance = core.admission.clear(submitter, will.topicName, will.qos, will.retain);
    if (!(clearance instanceof Promise)) this.send(session, will, clearance);
    else {
      void clearance.then(
        (cleared) => this.send(session, will, cleared),
        () => this.publishLater(session, will, attempt),
      );
    }
  }

  private send(session: Session, will: Will, clearance: Clearance): void {
    const { core } = this;
    const topicName = clearance.plan?.topic ?? will.topicName;
    if (clearance.rejection !== null) core.stats.deniedWill++;
    else core.log('debug', 'SES-WILL', { clientId: session.clientId, topic: topicName });
    const publication = new Publication(session.origin);
    publication.load(this.message(session, { ...will, topicName }));
    publication.isWill = true;
    publication.promised = true;
    publication.commitLater = true;
    core.turn.enter();
    core.admission.admit(publication, clearance, 'none', null);
    core.turn.leave();
    this.settled(session);
  }

  /** Retries a failed authorization, up to WILL_ATTEMPTS times. */
  private publishLater(session: Session, will: Will, attempt: number): void {
    // During shutdown, leave a stored will to the next start.
    if (this.stopping && session.outbox.durable) return;
    if (attempt >= WILL_ATTEMPTS || this.stopping) {
      this.send(session, will, this.core.admission.undecided);
      return;
    }
    const timer = this.core.clock.after(WILL_RETRY_MS, () => {
      this.askAgain.delete(timer);
      this.publish(session, will, attempt + 1);
    });
    this.askAgain.add(timer);
  }

  /** Commits the will's deletion together with its deliveries, or a crash in between would lose it. */
  private settled(session: Session): void {
    // The client may have reconnected during authorization: keep its new will.
    if (!session.outbox.durable || session.will !== null || session.pendingWill !== null) return;
    this.forget(session);
    this.core.journal.barrierAll(new Hold(this.core.newConnections.delayMs));
  }
}

/** Time a client has to reconnect after a restart: its keep alive timeout or Will Delay, whichever is longer. */
function graceMs(session: Session): number {
  const keepAliveMs = session.keepAlive > 0 ? session.keepAlive * 1500 : UNKNOWN_GRACE_MS;
  return Math.max(keepAliveMs, (session.will?.delayInterval ?? 0) * 1000);
}
