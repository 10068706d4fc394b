// Relays QoS 1 and 2 messages, and messages for other gateways. Each is queued for persistent sessions, broadcast, then
// delivered in publish order [MQTT-4.6.0-5]; only then is the publisher acknowledged. Built by engine.ts. Enforces
// queue limits, since aedes's persistence has none.
import type { Drops } from '../../core/base/drops.ts';
import { errorText } from '../../core/base/errors.ts';
import { type Log, limitLog } from '../../core/base/log/log.ts';
import type { DeliveryStats, OutboxLimits } from '../../core/broker/delivery/delivery.ts';
import type { Hold, Message } from '../../core/mqtt/message.ts';
import type { Qos } from '../../core/mqtt/packet.ts';
import { IMPLEMENTATION_SPECIFIC_ERROR } from '../../core/mqtt/reason.ts';
import { broadcast } from './packets.ts';
import type { AedesInstance, EnginePacket, EngineSubscription } from './parts.ts';
import type { Published } from './queues.ts';
import type { SharedStore } from './redis.ts';
import type { Later } from './router.ts';
import type { AedesSession } from './session.ts';

export interface RelayParts {
  readonly aedes: AedesInstance;
  readonly stats: DeliveryStats;
  readonly drops: Drops;
  readonly limits: () => OutboxLimits;
  readonly session: (clientId: string) => AedesSession | undefined;
  /** null unless other gateways share the broker. */
  readonly store: SharedStore | null;
  /** Whether this gateway is in sync with the others. */
  readonly inStep: () => boolean;
  readonly log: Log;
  readonly mono: () => number;
}

export interface RelayEntry extends Published {
  readonly message: Message;
  readonly later: readonly Later[];
  readonly hold: Hold | null;
  /** It came from another gateway, which has queued it. */
  readonly foreign: boolean;
  /** Sessions whose queue was full. */
  full: Set<string> | null;
  /** The persistent sessions for which it was offered to Redis. */
  offeredTo?: Iterable<string>;
  state: 'working' | 'ready' | 'failed';
}

const NO_COUNTERS = [0, 0, 0] as const;
const NO_RECEIVERS: ReadonlyMap<string, Qos> = new Map();

export class MessageRelay {
  /** Messages not broadcast because Redis was unreachable. */
  unshared = 0;
  private entries: RelayEntry[] = [];
  private first = 0;
  /** Resolves when the last message has been handed to Redis. */
  private turn: Promise<void> | null = null;
  private readonly parts: RelayParts;
  private readonly log: Log;

  constructor(parts: RelayParts) {
    this.parts = parts;
    this.log = limitLog(parts.log, parts.mono, 1000);
  }

  push(entry: RelayEntry): void {
    const { stats } = this.parts;
    entry.hold?.add();
    stats.queuedBytes += entry.message.bytes;
    this.entries.push(entry);
    this.work(entry).then(
      () => this.settle(entry, 'ready'),
      (error: unknown) => {
        this.log('error', 'BRK-SHARE', { error: errorText(error) });
        if (entry.packet.qos === 0) this.unshared++;
        this.settle(entry, 'failed');
      },
    );
  }

  private settle(entry: RelayEntry, state: RelayEntry['state']): void {
    entry.state = state;
    const { entries } = this;
    while (this.first < entries.length && entries[this.first].state !== 'working') {
      const next = entries[this.first++];
      this.parts.stats.queuedBytes -= next.message.bytes;
      this.deliver(next);
      next.hold?.done(next.state === 'ready' ? 0 : IMPLEMENTATION_SPECIFIC_ERROR);
    }
    if (this.first === entries.length || this.first > 1024) {
      this.entries = entries.slice(this.first);
      this.first = 0;
    }
  }

  private async work(entry: RelayEntry): Promise<void> {
    if (entry.foreign) return;
    const { store } = this.parts;
    if (store !== null) await this.share(entry, store);
    else if (entry.packet.qos > 0) await this.enqueue(entry);
  }

  /** Hands a message to Redis, preserving order. */
  private async share(entry: RelayEntry, store: SharedStore): Promise<void> {
    const { aedes, inStep } = this.parts;
    const { packet } = entry;
    if (packet.qos > 0 && !inStep()) throw new Error('out of sync with the other gateways');
    // A subscription that another gateway has granted by now gets this message.
    const found = packet.qos > 0 ? store.heardAll().then(() => this.receivers(packet)) : NO_RECEIVERS;
    const turn = Promise.allSettled([found, this.turn]);
    this.turn = turn.then(() => {});
    const [receivers] = await turn;
    if (receivers.status === 'rejected') throw receivers.reason;
    entry.offeredTo = receivers.value.keys();
    if (packet.qos === 0 && entry.retained === null) await broadcast(aedes, packet);
    else
      for (const clientId of await store.queues.publish(entry, receivers.value, this.limit))
        this.overflow(clientId, entry);
  }

  /** The persistent sessions that receive a message: QoS by client id. */
  private async receivers(packet: EnginePacket): Promise<ReadonlyMap<string, Qos>> {
    const best = new Map<string, Qos>();
    for (const { clientId, topic, qos } of await this.parts.aedes.persistence.subscriptionsByTopic(packet.topic)) {
      if (clientId === undefined || qos <= (best.get(clientId) ?? 0)) continue;
      // A filter that starts with a wildcard does not match $-topics [MQTT-4.7.2-1].
      if (packet.topic.startsWith('$') && /^[+#]/.test(topic)) continue;
      const session = this.parts.session(clientId);
      if (session?.bridge === true && packet.clientId === clientId) continue;
      if (session?.mayReceive(packet.topic) !== false) best.set(clientId, qos < packet.qos ? qos : packet.qos);
    }
    return best;
  }

  /** Adds the message to a standalone gateway's in-memory queues. */
  private async enqueue(entry: RelayEntry): Promise<void> {
    const { packet } = entry;
    const { limit } = this;
    const groups: EngineSubscription[][] = [[], [], []];
    for (const [clientId, qos] of await this.receivers(packet)) {
      const session = this.parts.session(clientId);
      if (limit > 0 && (session?.stored ?? 0) >= limit) {
        (entry.full ??= new Set()).add(clientId);
        this.overflow(clientId, entry);
        continue;
      }
      if (session !== undefined) session.stored++;
      groups[qos].push({ clientId, topic: packet.topic, qos });
    }
    for (const qos of [1, 2] as const) {
      if (groups[qos].length === 0) continue;
      await this.parts.aedes.persistence.outgoingEnqueueCombi(groups[qos], this.copy(packet, qos));
    }
  }

  /** Messages that one session may hold, those in flight included; 0 = no limit. */
  private get limit(): number {
    const { queueLength, inflight } = this.parts.limits();
    return queueLength === 0 ? 0 : queueLength + inflight;
  }

  private overflow(clientId: string, { message }: RelayEntry): void {
    this.parts.drops.report('queue-full', message.topic, message.origin, `client:${clientId}`);
    this.parts.stats.droppedQueueFull++;
    this.parts.session(clientId)?.drop('queue-full');
  }

  private deliver(entry: RelayEntry): void {
    const copies: (EnginePacket | null)[] = [null, null, null];
    // One that has connected here since the routing may have read its queue too early, and hears no broadcast of ours.
    for (const clientId of entry.offeredTo ?? []) this.parts.session(clientId)?.front?.outbox?.wake();
    for (const { session, qos } of entry.later) {
      if (this.parts.store !== null && session.kept) {
        // Even after a failure: Redis may have queued it and only the reply was lost.
        session.queued(this.limit);
        continue;
      }
      if (entry.state === 'failed' || session.client === null || entry.full?.has(session.clientId)) continue;
      copies[qos] ??= this.copy(entry.packet, qos);
      session.send(copies[qos]);
    }
  }

  /** One packet per QoS, because a counter identifies a queued packet with a single QoS. */
  private copy(packet: EnginePacket, qos: Qos): EnginePacket {
    const brokerCounter = (packet.counters ?? NO_COUNTERS)[qos];
    const { topic, payload, brokerId } = packet;
    const made: EnginePacket = {
      cmd: 'publish',
      topic,
      payload,
      qos,
      retain: false,
      dup: false,
      brokerId,
      brokerCounter: brokerCounter > 0 ? brokerCounter : packet.brokerCounter,
    };
    if (packet.clientId !== undefined) made.clientId = packet.clientId;
    return made;
  }
}
