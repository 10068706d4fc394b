// One session: the MQTT state of a client id, connected or not. See MQTT 5.0 section 4.1, 3.1.1 section 3.1.2.4. Owned
// by registry.ts, used by served.ts and connect/opening.ts. Must not touch connections except through `client`.

import type { Access, Identity } from '../../auth/auth.ts';
import type { Timer } from '../../base/clock.ts';
import { type Log, limitLog } from '../../base/log/log.ts';
import type { Message, Origin } from '../../mqtt/message.ts';
import type { Version, Will } from '../../mqtt/packet.ts';
import { harmless, isExpected } from '../../mqtt/topic.ts';
import type { StoredSubscription } from '../../store/store.ts';
import type { OutboxOwner, Redelivery, SessionOutbox } from '../delivery/delivery.ts';
import type { Usage } from '../policy/policy.ts';
import { lasting, originOf, sameArrival } from './origin.ts';
import type { ClientLink } from './peer.ts';
import { Unreleased } from './publish/unreleased.ts';
import type { Core } from './session.ts';
import { Verdicts } from './verdicts.ts';

/** A subscriber at its limit fills and empties its queue many times a second, which is logged only this often. */
const TROUBLE_LOG_MS = 60_000;

export class Session implements OutboxOwner {
  readonly clientId: string;
  readonly outbox: SessionOutbox;
  readonly subscriptions = new Map<string, StoredSubscription>();
  /** Packet ids of QoS 2 publishes awaiting PUBREL [MQTT-4.3.3-10], each with its message's pending hold. */
  readonly inbound = new Unreleased();
  /** Bytes in the ledger; see weight.ts. */
  bytes = 0;
  identity: Identity;
  origin: Origin;
  version: Version;
  cleanStart: boolean;
  /** The client declared itself a bridge. Before 5.0, that implies No Local and Retain As Published. */
  bridge = false;
  keepAlive = 0;
  /** Seconds; NEVER = does not end. */
  expiryInterval = 0;
  /** While it is absent: the steady time of its end, unless expiry-limit.ts ends it sooner. */
  expiresAt = 0;
  client: ClientLink | null = null;
  /** Preset by the configuration: the first user to resume it becomes its owner. */
  unclaimed = false;
  /** What its last CONNECT said is known to be on disk. */
  committed = false;
  /** Its user has been removed, so it is in none of the groups of its shared subscriptions. */
  sharesSuspended = false;
  will: Will | null = null;
  /** Timers for session expiry and a delayed will; they run only while offline. */
  /** It has ended and receives nothing, although the router still has some of its subscriptions. */
  retired = false;
  expiryTimer: Timer | null = null;
  willTimer: Timer | null = null;
  /** Wall-clock milliseconds of the last connect or disconnect; 0 if the store does not tell. */
  since: number;
  remote = '';
  listener = '';
  /** The quota scopes it counts towards. */
  scopes: readonly Usage[] = [];
  /** Prefix of all the client's topics, hidden from it. Messages outside the prefix are not delivered. */
  mount = '';
  lastError: string | null = null;
  messagesIn = 0;
  /** A will whose delay is running. */
  pendingWill: Will | null = null;
  /** SUBSCRIBE packets whose SUBACK waits for the store. */
  unsettled = 0;
  /** The identity used while offline, without token expiry; credentials are rechecked on reconnect. */
  private lasting: Identity;
  private access: (() => Access) | null = null;
  private readonly core: Core;
  /** Made on first use, since most sessions never drop a message. */
  private troubleLogs: Partial<Record<'queue-full' | 'slow', Log>> | null = null;
  private readVersion = -1;
  private readonly readVerdicts: Verdicts;

  constructor(core: Core, identity: Identity, version: Version, cleanStart: boolean) {
    this.core = core;
    this.clientId = identity.clientId;
    this.identity = identity;
    this.origin = originOf(identity);
    this.lasting = lasting(identity);
    this.version = version;
    this.cleanStart = cleanStart;
    this.since = core.clock.now();
    this.readVerdicts = new Verdicts(core.ledger);
    this.outbox = core.makeOutbox(
      {
        clientId: identity.clientId,
        clock: core.clock,
        journal: core.journal,
        limits: core.limits.outbox,
        stats: core.delivery,
        owner: this,
      },
      false,
    );
  }

  get kept(): boolean {
    return this.expiryInterval > 0;
  }

  /** Resumes the session with a new connection's identity and permissions. */
  adopt(identity: Identity, version: Version, cleanStart: boolean): void {
    // Stored messages reference their origin, so reuse it if the client reconnects the same way.
    if (!sameArrival(this.identity, identity)) this.origin = originOf(identity);
    this.identity = identity;
    this.lasting = lasting(identity);
    this.version = version;
    this.cleanStart = cleanStart;
    this.readVersion = -1;
    this.unclaimed = false;
  }

  /** Invalidates cached read permissions after a connect or disconnect. */
  moved(): void {
    this.readVersion = -1;
  }

  /** Releases the cached verdicts when the session ends. */
  forgetVerdicts(): void {
    this.readVerdicts.clear();
  }

  /** Sets the source of this client's permissions; while offline, that of its last listener. */
  setAccess(access: () => Access): void {
    this.access = access;
    this.readVersion = -1;
  }

  get currentAccess(): Access | null {
    return this.access === null ? null : this.access();
  }

  // ---- from the outbox

  redeliver(share: string, message: Message, stored: boolean): Redelivery {
    return this.core.handovers.pass(share, message, stored);
  }

  roomMade(): void {
    this.core.handovers.wake();
  }

  later(go: () => void): void {
    this.core.pace.later(go);
  }

  mayReceive(topic: string): boolean {
    const { access, mount } = this;
    if (this.retired || access === null || !isBelow(topic, mount)) return false;
    // Its user is not known yet. Queued messages are checked again before they are sent.
    if (this.unclaimed) return true;
    const authorizer = access().authorizer;
    if (authorizer.unrestricted === true) return authorizer.deliver(this.lasting, topic);
    if (authorizer.version !== this.readVersion) {
      this.readVerdicts.clear();
      this.readVersion = authorizer.version;
    }
    let verdict = this.readVerdicts.get(topic);
    if (verdict === undefined) {
      // Routes cache this verdict, so it must not depend on time. served.ts disconnects when a token expires.
      verdict = authorizer.deliver(this.lasting, topic);
      this.readVerdicts.set(topic, verdict);
    }
    return verdict;
  }

  /** The name under which the client gets a topic that is not harmless. Both are without the mount point. */
  nameOf(topic: string): string {
    const whole = this.mount + topic;
    if (isExpected(whole, this.subscriptions.keys())) return topic;
    this.core.log('warn', 'SES-RENAMED', { clientId: this.clientId, topic: whole });
    return harmless(topic);
  }

  trouble(reason: 'queue-full' | 'slow'): void {
    const { core } = this;
    this.troubleLogs ??= {};
    this.troubleLogs[reason] ??= limitLog(core.log, () => core.clock.mono(), TROUBLE_LOG_MS);
    this.troubleLogs[reason]('warn', reason === 'slow' ? 'CLI-SLOW' : 'SES-QUEUE-FULL', { clientId: this.clientId });
    core.emit({ kind: 'dropped', clientId: this.clientId, reason, count: 1 });
  }
}

/** Whether a topic is strictly below the mount point. */
export function isBelow(topic: string, mount: string): boolean {
  return mount === '' || (topic.length > mount.length && topic.startsWith(mount));
}
