// Authorization for the aedes engine. aedes calls it for every PUBLISH, will, SUBSCRIBE and outgoing message. Built by
// engine.ts. Fails closed: packets wait, in order, for their clearance from admission/. Also checks the protocol's
// rules for topics, which aedes does not.

import type { Access, Identity } from '../../core/auth/auth.ts';
import type { Clearance } from '../../core/broker/admission/admission.ts';
import { judgedSubscribe } from '../../core/broker/session/denials.ts';
import { originOf } from '../../core/broker/session/origin.ts';
import type { Core } from '../../core/broker/session/session.ts';
import { exceedsLevels, hasWildcard, isShared, isTopicFilter, isTopicName } from '../../core/mqtt/topic.ts';
import type { Front } from './front.ts';
import type { Callback, EngineClient, EnginePacket, EngineSubscription } from './parts.ts';
import { publicationOf } from './publishing.ts';
import type { AedesSession } from './session.ts';
import { willOwner } from './whose.ts';

export interface RightsParts {
  readonly core: Core;
  /** This gateway's broker id. */
  readonly brokerId: () => string;
  /** Routes an authorized message; calls `done` once it has been accepted. */
  readonly take: (packet: EnginePacket, front: Front, done: Callback) => void;
  /** Whether a session may read a topic now. */
  readonly mayReceive: (session: AedesSession, topic: string) => boolean;
}

/** Topics reserved for broker notifications and the gateway's own values. */
export function reserved(topic: string): boolean {
  // This engine does not support control commands.
  if (topic.startsWith('$CONTROL/')) return true;
  return topic.startsWith('$SYS/') && !topic.startsWith('$SYS/broker/connection/');
}

export class AedesRights {
  private readonly core: Core;
  private readonly parts: RightsParts;
  /** Packets already routed or dropped, to be ignored when aedes publishes them. */
  private readonly handled = new WeakSet<EnginePacket>();

  constructor(parts: RightsParts) {
    this.parts = parts;
    this.core = parts.core;
  }

  /** Whether a packet was already routed or dropped during authorization. */
  settled(packet: EnginePacket): boolean {
    return this.handled.has(packet);
  }

  authorizePublish(client: EngineClient | null, packet: EnginePacket, done: Callback): void {
    const front = client === null ? null : (client.conn as Front);
    const { topic } = packet;
    const levels = this.core.limits.maxTopicLevels;
    if (!isTopicName(topic) || exceedsLevels(topic, levels)) {
      done(new Error('topic name not valid'));
      return;
    }
    if (packet.retain && !this.core.limits.retainAvailable) {
      done(new Error('retained messages are not available'));
      return;
    }
    // A will stored by another gateway: a local client with the same id is not its owner.
    const away = packet.brokerId !== undefined && packet.brokerId !== this.parts.brokerId();
    if (front === null || front.identity === null || away) {
      this.judgeKept(packet, done);
      return;
    }
    const { identity } = front;
    // A publish after the connection closed is its will.
    const isWill = front.destroyed;
    const decided = (clearance: Clearance): void => this.judged(front, identity, packet, clearance, done);
    const verdict = reserved(topic)
      ? this.core.admission.denied
      : this.clear(identity, front.listener.access(), packet, isWill);
    if (!(verdict instanceof Promise) && front.judging === null) {
      decided(verdict);
      return;
    }
    const failed = (): void => {
      if (isWill) this.drop(identity, packet, this.core.admission.undecided, true);
      done(new Error('the source of rights does not answer'));
    };
    // It may reject before its turn comes.
    if (verdict instanceof Promise) verdict.catch(() => {});
    // Chain the verdicts so that later packets cannot overtake.
    const mine = (front.judging ?? Promise.resolve())
      .then(() => verdict)
      .then(decided, failed)
      .then(() => {
        if (front.judging === mine) front.judging = null;
      });
    front.judging = mine;
  }

  /** Authorizes the will of a client whose gateway has died. */
  private judgeKept(packet: EnginePacket, done: Callback): void {
    const { absentees, admission } = this.core;
    const identity = willOwner(packet, absentees);
    const verdict = packet.topic.startsWith('$')
      ? admission.denied
      : this.clear(identity, absentees.access(identity), packet, true);
    const decided = (clearance: Clearance): void => {
      // The store deletes a dropped will as if it had been published.
      if (clearance.rejection !== null) this.drop(identity, packet, clearance, true);
      done(null);
    };
    if (verdict instanceof Promise) void verdict.then(decided, () => decided(admission.undecided));
    else decided(verdict);
  }

  private clear(
    identity: Identity,
    access: Access,
    { topic, qos, retain }: EnginePacket,
    absent: boolean,
  ): Clearance | Promise<Clearance> {
    return this.core.admission.clear({ identity, access: () => access, policy: null, absent }, topic, qos, retain);
  }

  /** Submits a packet whose clearance rejects it, so that it is counted and reported. */
  private drop(identity: Identity, packet: EnginePacket, clearance: Clearance, isWill: boolean): void {
    const publication = publicationOf(packet, originOf(identity));
    publication.promised = isWill;
    if (isWill) this.core.stats.deniedWill++;
    this.core.admission.admit(publication, clearance, 'none', null);
    this.handled.add(packet);
  }

  private judged(front: Front, identity: Identity, packet: EnginePacket, clearance: Clearance, done: Callback): void {
    if (clearance.rejection === null) {
      // aedes sends PUBACK as soon as `done` is called, so the message must be accepted first.
      if (packet.qos !== 1) done(null);
      else {
        this.handled.add(packet);
        this.parts.take(packet, front, done);
      }
      return;
    }
    this.drop(identity, packet, clearance, false);
    // 3.1.1 has no negative acknowledgement: acknowledge and drop, or disconnect [MQTT-3.3.5-2].
    done(front.listener.access().denyAction === 'disconnect' ? new Error('publish not allowed') : null);
  }

  authorizeSubscribe(
    client: EngineClient,
    subscription: EngineSubscription,
    done: (error: Error | null, subscription: EngineSubscription | null) => void,
  ): void {
    const front = client.conn as Front;
    const { session, identity } = front;
    const { topic } = subscription;
    const { limits } = this.core;
    if (session === null || identity === null) {
      done(new Error('not authenticated'), null);
      return;
    }
    if (!isTopicFilter(topic) || exceedsLevels(topic, limits.maxTopicLevels)) {
      done(new Error('topic filter not valid'), null);
      return;
    }
    const access = front.listener.access();
    const decided = (allowed: boolean): void => {
      if (front.destroyed || session.front !== front) {
        done(new Error('gone'), null);
        return;
      }
      judgedSubscribe(this.core, access.authorizer, identity, topic, allowed);
      if (!allowed) {
        done(access.denyAction === 'disconnect' ? new Error('subscription not allowed') : null, null);
        return;
      }
      // Other filters may have taken the room while the verdict was pending.
      if (!this.roomFor(session, topic)) {
        done(null, null);
        return;
      }
      this.subscribe(session, subscription);
      done(null, subscription);
    };
    // Refuse with 0x80 [MQTT-3.9.3-2]: shared subscriptions (aedes has none) and anything beyond the limits.
    if (isShared(topic) || (!limits.wildcardAvailable && hasWildcard(topic)) || !this.roomFor(session, topic)) {
      done(null, null);
      return;
    }
    const verdict = access.authorizer.subscribe(identity, topic, subscription.qos);
    if (typeof verdict === 'boolean') decided(verdict);
    else void verdict.then(decided, () => done(new Error('the source of rights does not answer'), null));
  }

  private roomFor(session: AedesSession, filter: string): boolean {
    const { limits, router, caps } = this.core;
    if (session.subscriptions.has(filter)) return true;
    const own = limits.maxSubscriptions > 0 && session.subscriptions.size >= limits.maxSubscriptions;
    const all = limits.maxTotalSubscriptions > 0 && router.subscriptionCount >= limits.maxTotalSubscriptions;
    if (!own && !all && router.hasRoomFor(filter)) return true;
    caps.refused('subscriptions', session.clientId, filter);
    return false;
  }

  private subscribe(session: AedesSession, { topic, qos }: EngineSubscription): void {
    const request = {
      topicFilter: topic,
      qos,
      noLocal: session.bridge,
      retainAsPublished: false,
      retainHandling: 0,
    } as const;
    session.subscriptions.set(topic, request);
    this.core.router.subscribe({
      ...request,
      filter: topic,
      shareName: null,
      subscriptionIdentifier: 0,
      receiver: session,
    });
  }

  /** Final check before sending: applies current permissions and the requested QoS [MQTT-3.8.4-6]. */
  authorizeForward(client: EngineClient, packet: EnginePacket): EnginePacket | null {
    const { session } = client.conn as Front;
    if (session === null) return null;
    const qos = session.qosOf(packet.topic);
    if (qos < 0 && packet.qos > 0 && packet.retain === false && packet.messageId === undefined) return null;
    if (!this.parts.mayReceive(session, packet.topic)) {
      this.core.delivery.droppedForbidden++;
      session.report('forbidden', packet);
      return null;
    }
    // A queued message keeps the QoS that it was queued with: at QoS 0, no acknowledgement would ever remove it.
    if (packet.retain && qos >= 0 && packet.qos > qos) packet.qos = qos === 0 ? 0 : 1;
    const topic = session.nameOf(packet.topic);
    if (topic === packet.topic) return packet;
    // A live packet is shared by all receivers. One from the stored queue is a copy, and aedes sends that very object.
    return 'writeCallback' in packet ? Object.assign(packet, { topic }) : { ...packet, topic };
  }
}
