// An aedes session as the router sees it: subscriptions, permissions and delivery. aedes enforces no limits, so a slow
// reader's backlog is counted and dropped here. Built by engine.ts.

import type { Identity } from '../../core/auth/auth.ts';
import type { DropCause, Drops } from '../../core/base/drops.ts';
import type { Log } from '../../core/base/log/log.ts';
import type { DeliveryStats, OutboxLimits, Receiver, Target } from '../../core/broker/delivery/delivery.ts';
import { originOf, sameArrival } from '../../core/broker/session/origin.ts';
import type { Origin, Publication } from '../../core/mqtt/message.ts';
import type { Qos, SubscriptionRequest, Version } from '../../core/mqtt/packet.ts';
import { harmless, isExpected, isHarmless, matches } from '../../core/mqtt/topic.ts';
import type { Front } from './front.ts';
import type { EngineClient, EnginePacket } from './parts.ts';

export interface AedesSessionParts {
  readonly stats: DeliveryStats;
  readonly drops: Drops;
  readonly limits: () => OutboxLimits;
  readonly mayReceive: (session: AedesSession, topic: string) => boolean;
  /** A publication's QoS 0 packet, built once for all receivers. */
  readonly packet: (publication: Publication) => EnginePacket;
  /** Builds an uncached packet for one message of a run. */
  readonly fresh: (publication: Publication) => EnginePacket;
  /** Registers the session as a QoS 1 or 2 receiver; delivery follows once the message is stored. */
  readonly later: (session: AedesSession, qos: Qos) => void;
  readonly log: Log;
  readonly onTrouble: (session: AedesSession, reason: 'queue-full' | 'slow') => void;
}

export class AedesSession implements Receiver {
  readonly clientId: string;
  identity: Identity;
  /** The origin attached to its messages. */
  origin: Origin;
  client: EngineClient | null = null;
  front: Front | null = null;
  clean = true;
  version: Version = 4;
  keepAlive = 0;
  remote = '';
  listener = '';
  /** Wall-clock milliseconds of the last connect or disconnect. */
  since = 0;
  /** Monotonic milliseconds from which its absence counts. */
  leftMs = 0;
  willTopic: string | null = null;
  /** CONNECT had the bridge bit set, so its own messages are not echoed back. */
  bridge = false;
  announced = false;
  /** Identifies its latest local connection as the session's owner in Redis. */
  token = '';
  readonly subscriptions = new Map<string, SubscriptionRequest>();
  /** Length of its stored queue, including unacknowledged messages, as far as this gateway knows. */
  stored = 0;
  inflight = 0;
  unsentBytes = 0;
  messagesIn = 0;
  messagesOut = 0;
  dropped = 0;
  lastError: string | null = null;
  /** Messages that arrived while aedes was sending the stored queue; they are in that queue too. */
  behindQueue: EnginePacket[] = [];
  private troubled = false;
  private readonly parts: AedesSessionParts;

  constructor(clientId: string, identity: Identity, parts: AedesSessionParts) {
    this.clientId = clientId;
    this.identity = identity;
    this.origin = originOf(identity);
    this.parts = parts;
  }

  /** Takes on the identity of the user's new connection. */
  adopt(identity: Identity): void {
    if (!sameArrival(this.identity, identity)) this.origin = originOf(identity);
    this.identity = identity;
  }

  get kept(): boolean {
    return !this.clean;
  }

  get online(): boolean {
    return this.client !== null;
  }

  get ready(): boolean {
    return this.client !== null;
  }

  /** Not in the gateway's own store. */
  get stores(): boolean {
    return false;
  }

  mayReceive(topic: string): boolean {
    return this.parts.mayReceive(this, topic);
  }

  /** The highest QoS of the subscriptions that match, -1 = none does [MQTT-3.3.5-1]. */
  qosOf(topic: string): number {
    let qos = -1;
    for (const subscription of this.subscriptions.values())
      if (subscription.qos > qos && matches(subscription.topicFilter, topic)) qos = subscription.qos;
    return qos;
  }

  /** The name under which the client gets a topic. */
  nameOf(topic: string): string {
    if (isHarmless(topic) || isExpected(topic, this.subscriptions.keys())) return topic;
    this.parts.log('warn', 'SES-RENAMED', { clientId: this.clientId, topic });
    return harmless(topic);
  }

  deliver(publication: Publication, target: Target): void {
    const qos = publication.qos < target.qos ? publication.qos : target.qos;
    if (qos > 0) this.parts.later(this, qos);
    else this.now(this.parts.packet(publication));
  }

  deliverRun(publication: Publication, _target: Target, start: number, end: number): void {
    for (let at = start; at < end; ) {
      at = publication.step(at);
      this.now(this.parts.fresh(publication));
    }
  }

  /** Sends a QoS 1 or 2 message, which has already been stored if necessary. */
  send(packet: EnginePacket): void {
    const { client } = this;
    if (client === null) return;
    if (!client.clean && !client.connected) {
      // aedes reads the stored queue right after CONNACK, and nothing may overtake it [MQTT-4.6.0-5].
      if (client.connackSent) this.behindQueue.push(packet);
      return;
    }
    const { inflight, queueLength } = this.parts.limits();
    // A clean session has no stored queue, so its limit is enforced here.
    if (client.clean && queueLength > 0 && this.inflight >= inflight + queueLength) {
      this.parts.stats.droppedQueueFull++;
      this.report('queue-full', packet);
      this.drop('queue-full');
      return;
    }
    this.inflight++;
    this.pass(client, packet);
  }

  /** Call when aedes has sent the stored queue. */
  caughtUp(): void {
    for (const packet of this.behindQueue.splice(0)) this.send(packet);
  }

  /** Call when a message was offered to its Redis queue, which holds up to `limit` (0 = no limit). */
  queued(limit: number): void {
    if (limit === 0 || this.stored < limit) this.stored++;
    this.front?.outbox?.wake();
  }

  acknowledged(): void {
    if (this.inflight > 0) this.inflight--;
  }

  /** Call when a message has left its stored queue. */
  dequeued(): void {
    if (this.stored > 0) this.stored--;
  }

  report(reason: DropCause, { topic }: EnginePacket): void {
    this.parts.drops.report(reason, topic, '', `client:${this.clientId}`);
  }

  drop(reason: 'queue-full' | 'slow'): void {
    this.dropped++;
    if (this.troubled) return;
    this.troubled = true;
    this.parts.onTrouble(this, reason);
  }

  // ---- inside

  private now(packet: EnginePacket): void {
    const { client } = this;
    const { stats, limits } = this.parts;
    // CONNACK comes first [MQTT-3.2.0-1]; aedes writes it in the turn in which it announces the client.
    if (client === null || !(this.announced || client.connackSent)) {
      stats.droppedOffline++;
      this.report('away', packet);
      return;
    }
    const { writeBuffer } = limits();
    if (writeBuffer > 0 && this.unsentBytes > writeBuffer) {
      stats.droppedSlow++;
      this.report('slow', packet);
      this.drop('slow');
      return;
    }
    this.pass(client, packet);
  }

  private pass(client: EngineClient, packet: EnginePacket): void {
    const bytes = packet.payload.length + packet.topic.length + 8;
    const { stats } = this.parts;
    this.unsentBytes += bytes;
    stats.queuedBytes += bytes;
    stats.queuedMessages++;
    stats.sent++;
    stats.sentBytes += bytes;
    this.messagesOut++;
    const done = (): void => {
      this.unsentBytes -= bytes;
      stats.queuedBytes -= bytes;
      stats.queuedMessages--;
      if (this.unsentBytes === 0) this.troubled = false;
    };
    if (packet.qos === 0) client.deliver0(packet, done);
    else client.deliverQoS(packet, done);
  }
}
