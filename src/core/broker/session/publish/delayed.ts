// Delayed messages ($delayed/<seconds>/<topic>). Each is stored as the will of its own pseudo-session, so it survives a
// crash, and is authorized with its publisher's permissions at the time it is due. Bounded in count and bytes.
import type { Absentees } from '../../../auth/auth.ts';
import type { Clock, Timer } from '../../../base/clock.ts';
import type { Drops } from '../../../base/drops.ts';
import { type Ledger, OBJECT_BYTES } from '../../../base/flow/ledger.ts';
import type { Turn } from '../../../base/flow/turn.ts';
import type { Log } from '../../../base/log/log.ts';
import { ownerOf } from '../../../base/net/networks.ts';
import { DELAYED_SESSION } from '../../../mqtt/client-id.ts';
import { Hold, hasExpired, Message, type Origin, Publication, UNHURRIED } from '../../../mqtt/message.ts';
import { propertiesMemory } from '../../../mqtt/property.ts';
import type { Journal, RestoredSession } from '../../../store/store.ts';
import type { Admitter, Clearance } from '../../admission/admission.ts';
import type { DelayedView } from '../../broker.ts';
import type { DelayedLimits } from '../../policy/policy.ts';
import type { Caps } from '../caps.ts';
import { NEVER } from '../limits.ts';
import { absentPublisher } from '../origin.ts';

/** The layout of the pseudo-session, in its key `<version>:<id>`. A key that has only the id is of version 1. */
const VERSION = 1;
const KEY = /^(?:(\d+):)?(\d+)$/;
/** Authorization attempts per message, and the delay between them. */
const ATTEMPTS = 12;
const RETRY_MS = 5000;
/** Overhead per message: record, timer and map entry. */
const RECORD_BYTES = 4 * OBJECT_BYTES;

export interface DelayedParts {
  readonly clock: Clock;
  readonly journal: Journal;
  readonly ledger: Ledger;
  readonly turn: Turn;
  readonly admission: Admitter;
  readonly drops: Drops;
  readonly absentees: Absentees;
  readonly caps: Caps;
  readonly log: Log;
}

interface Waiting {
  /** The client id of its pseudo-session. */
  readonly key: string;
  readonly message: Message;
  /** Steady milliseconds. */
  readonly dueAt: number;
  timer: Timer;
}

export class Delayed {
  /** null = accept no new messages; pending ones are still published. */
  limits: DelayedLimits | null = null;
  readonly counts = { accepted: 0, refused: 0, published: 0, denied: 0, expired: 0, removed: 0 };
  bytes = 0;
  private readonly parts: DelayedParts;
  private readonly waiting = new Map<number, Waiting>();
  /** Pending totals per publisher, keyed by holderOf(). */
  private readonly held = new Map<string, { messages: number; bytes: number }>();
  private nextId = 1;
  private stopped = false;

  constructor(parts: DelayedParts) {
    this.parts = parts;
  }

  get count(): number {
    return this.waiting.size;
  }

  /**
   * Schedules a message whose topic is already the final one. Sets publication.stored if the acknowledgement must wait
   * for the store. Returns null, or why it cannot be kept.
   */
  put(publication: Publication, seconds: number): 'delayed-full' | 'store-full' | null {
    const { counts } = this;
    const { clock, journal, caps, ledger } = this.parts;
    const { clientId } = publication.origin;
    const bytes = weightOf(publication, publication.payloadEnd - publication.payloadStart);
    const full = !this.hasRoom(publication.origin, bytes) || ledger.isFull(bytes);
    if (full || (!journal.accepting && !publication.promised)) {
      counts.refused++;
      caps.refused(full ? 'delayed' : 'store', clientId, publication.topic);
      return full ? 'delayed-full' : 'store-full';
    }
    const message = postponed(publication.message(), seconds);
    message.settle();
    const id = this.nextId++;
    const dueAt = clock.steady() + seconds * 1000;
    const key = `${DELAYED_SESSION}${VERSION}:${id}`;
    this.keep(id, key, message, dueAt);
    counts.accepted++;
    if (!journal.durable) return null;
    const { origin } = message;
    journal.sessionPut({
      clientId: key,
      username: origin.username,
      expiresAt: Number.POSITIVE_INFINITY,
      expiryInterval: NEVER,
      version: 5,
      arrival: origin.arrival ?? null,
    });
    journal.willPut(key, { message, dueAt });
    publication.stored = true;
    return null;
  }

  /** Restores messages from the journal; overdue ones are published shortly. */
  restore(sessions: readonly RestoredSession[]): void {
    // Overdue timers fire in the order they were set. The messages of a burst are due in the same millisecond.
    const idOf = ({ session }: RestoredSession): number => parseKey(session.clientId).id;
    const byDueTime = sessions.toSorted((a, b) => (a.will?.dueAt ?? 0) - (b.will?.dueAt ?? 0) || idOf(a) - idOf(b));
    for (const { session, will } of byDueTime) {
      const { version, id } = parseKey(session.clientId);
      // It waits for the later version that wrote it.
      if (version > VERSION) continue;
      if (will === null || !Number.isSafeInteger(id)) {
        this.parts.journal.sessionDelete(session.clientId);
        continue;
      }
      const { topic, payload, qos, retain, properties, expiresAt, origin } = will.message;
      const whose = { ...origin, arrival: session.arrival };
      this.keep(
        id,
        session.clientId,
        new Message(topic, payload, qos, retain, properties, expiresAt, whose),
        will.dueAt,
      );
    }
  }

  /** Keeps new messages from taking the ids of stored ones. Must come before put() and restore(). */
  reserveIds(sessions: readonly RestoredSession[]): void {
    for (const { session } of sessions) {
      const { id } = parseKey(session.clientId);
      if (Number.isSafeInteger(id) && id >= this.nextId) this.nextId = id + 1;
    }
  }

  /** In no particular order. */
  *list(): Iterable<DelayedView> {
    const now = this.parts.clock.steady();
    for (const [id, { message, dueAt }] of this.waiting) {
      const { topic, qos, retain, payload, origin } = message;
      const { clientId } = origin;
      yield { id, topic, qos, retain, bytes: payload.length, clientId, inMs: Math.max(0, dueAt - now) };
    }
  }

  /** Removes a message; false if not found. */
  remove(id: number): boolean {
    const message = this.waiting.get(id)?.message;
    if (message === undefined) return false;
    this.parts.drops.report('purged', message.topic, message.origin, '');
    this.forget(id);
    this.counts.removed++;
    return true;
  }

  /** Stops publishing; stored messages wait for the next start. */
  stop(): void {
    this.stopped = true;
    for (const { timer } of this.waiting.values()) timer.cancel();
  }

  // ---- inside

  private hasRoom(origin: Origin, bytes: number): boolean {
    const { limits } = this;
    if (limits === null || this.count >= limits.messages || this.bytes + bytes > limits.bytes) return false;
    const { share = 1 } = limits;
    const own = this.held.get(holderOf(origin));
    return (own?.messages ?? 0) < limits.messages * share && (own?.bytes ?? 0) + bytes <= limits.bytes * share;
  }

  private account(message: Message, sign: 1 | -1): void {
    const holder = holderOf(message.origin);
    const own = this.held.get(holder) ?? { messages: 0, bytes: 0 };
    const bytes = sign * weightOf(message, message.payload.length);
    this.bytes += bytes;
    own.bytes += bytes;
    own.messages += sign;
    if (own.messages === 0) this.held.delete(holder);
    else this.held.set(holder, own);
  }

  private keep(id: number, key: string, message: Message, dueAt: number): void {
    const { clock, ledger } = this.parts;
    const timer = clock.after(Math.max(0, dueAt - clock.steady()), () => this.due(id, message, 1));
    this.waiting.set(id, { key, message, dueAt, timer });
    this.account(message, 1);
    ledger.add('delayed', message.bytes + RECORD_BYTES);
  }

  private forget(id: number, published = false): void {
    const { journal, ledger } = this.parts;
    const one = this.waiting.get(id);
    if (one === undefined) return;
    one.timer.cancel();
    this.waiting.delete(id);
    this.account(one.message, -1);
    ledger.add('delayed', -one.message.bytes - RECORD_BYTES);
    if (!journal.durable) return;
    // Commit the deletion together with the resulting deliveries, or a crash in between would lose the message.
    journal.sessionDelete(one.key, published);
    journal.barrierAll(new Hold(UNHURRIED));
  }

  private due(id: number, message: Message, attempt: number): void {
    if (this.stopped || !this.waiting.has(id)) return;
    const { clock, admission, absentees, drops } = this.parts;
    const { origin, topic, qos, retain } = message;
    if (hasExpired(message, clock)) {
      drops.report('expired', topic, origin, '');
      this.counts.expired++;
      this.forget(id);
      return;
    }
    // The publisher may have lost its permission or been removed since it sent the message.
    const clearance = admission.clear(absentPublisher(origin, absentees), topic, qos, retain);
    if (!(clearance instanceof Promise)) {
      this.settle(id, message, clearance);
      return;
    }
    clearance.then(
      (cleared) => this.settle(id, message, cleared),
      () => this.later(id, message, attempt),
    );
  }

  /** Retries a failed authorization, up to ATTEMPTS times. */
  private later(id: number, message: Message, attempt: number): void {
    const one = this.waiting.get(id);
    if (one === undefined || this.stopped) return;
    if (attempt >= ATTEMPTS) this.settle(id, message, this.parts.admission.undecided);
    else one.timer = this.parts.clock.after(RETRY_MS, () => this.due(id, message, attempt + 1));
  }

  private settle(id: number, message: Message, clearance: Clearance): void {
    if (this.stopped || !this.waiting.has(id)) return;
    const { admission, turn, log } = this.parts;
    const publication = new Publication(message.origin);
    publication.load(message);
    publication.promised = true;
    publication.commitLater = true;
    turn.enter();
    const published = admission.admit(publication, clearance, 'none', null).kind === 'accepted';
    turn.leave();
    this.counts[published ? 'published' : 'denied']++;
    if (!published) log('info', 'SES-DELAYED-DENIED', { clientId: message.origin.clientId, topic: message.topic });
    this.forget(id, published);
  }
}

/** The quota key: user or address, since a client can use any number of client ids. */
function holderOf({ username, arrival }: Origin): string {
  return username === null ? ownerOf(arrival?.remoteAddress ?? '') : `${arrival?.realm ?? ''}\0${username}`;
}

/** The id is NaN if the key is invalid. */
function parseKey(key: string): { version: number; id: number } {
  const [, version = '1', id] = KEY.exec(key.slice(DELAYED_SESSION.length)) ?? [];
  return { version: Number(version), id: Number(id) };
}

function weightOf({ topic, properties }: Message | Publication, payloadBytes: number): number {
  return payloadBytes + topic.length + propertiesMemory(properties);
}

/** Its time to live begins when it is published. */
function postponed(message: Message, seconds: number): Message {
  const { topic, payload, qos, retain, properties, expiresAt, origin } = message;
  if (expiresAt === 0) return message;
  const later = new Message(topic, payload, qos, retain, properties, expiresAt + seconds * 1000, origin);
  later.arrived = message.arrived;
  return later;
}
