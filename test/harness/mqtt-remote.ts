// A scripted remote broker and a bridge to it, over memory connections and with a fake clock. Used by the MQTT bridge
// tests in test/core/bridge.

import { BlockPool } from '../../src/core/base/bytes/writer.ts';
import type { Clock } from '../../src/core/base/clock.ts';
import { Turn } from '../../src/core/base/flow/turn.ts';
import type { Log } from '../../src/core/base/log/log.ts';
import { Metrics } from '../../src/core/base/metrics.ts';
import { BootClock } from '../../src/core/broker/boot-clock.ts';
import type { LocalClient } from '../../src/core/broker/broker.ts';
import { JournalTables } from '../../src/core/broker/tables.ts';
import { encodeAck } from '../../src/core/mqtt/codec/ack.ts';
import { newFrame } from '../../src/core/mqtt/codec/codec.ts';
import { readFrame } from '../../src/core/mqtt/codec/frame.ts';
import { decodePacket, encodePacket } from '../../src/core/mqtt/codec/packet.ts';
import { decodePublish, encodePublish, newScan } from '../../src/core/mqtt/codec/publish.ts';
import { type Hold, Message, Publication } from '../../src/core/mqtt/message.ts';
import type {
  AckPacket,
  ConnectPacket,
  ControlPacket,
  Qos,
  SubscribePacket,
  Version,
} from '../../src/core/mqtt/packet.ts';
import {
  CONNACK,
  CONNECT,
  PINGREQ,
  PINGRESP,
  PUBACK,
  PUBCOMP,
  PUBLISH,
  PUBREC,
  SUBACK,
  SUBSCRIBE,
} from '../../src/core/mqtt/packet-type.ts';
import type { Properties } from '../../src/core/mqtt/property.ts';
import { laneKey } from '../../src/core/mqtt/queued.ts';
import { newEnvelope, type Queue, READY_MADE } from '../../src/core/queue/queue.ts';
import { QueueRegistry } from '../../src/core/queue/queues.ts';
import { memoryJournal } from '../../src/core/store/memory.ts';
import type {
  QueueCursor,
  QueuedState,
  QueuePage,
  QueueStore,
  RestoredSession,
  SparseSession,
  StoredMessage,
} from '../../src/core/store/store.ts';
import { memoryPair } from '../../src/core/transport/memory.ts';
import type { Connection, DialTarget } from '../../src/core/transport/transport.ts';
import { MqttBridge, queueLimits } from '../../src/features/uplinks/bridge.ts';
import { RemoteSession } from '../../src/features/uplinks/line/session.ts';
import type {
  MqttBridgeOptions,
  MqttForward,
  MqttParts,
  MqttSubscription,
} from '../../src/features/uplinks/options.ts';
import { FakeClock } from './clock.ts';
import { CLIENT, StubBroker } from './stub-broker.ts';
import { Conditions } from './wait.ts';

export interface Received {
  readonly type: number;
  readonly packetId: number;
  readonly topic: string;
  readonly payload: string;
  readonly qos: Qos;
  readonly retain: boolean;
  readonly dup: boolean;
  readonly properties: Properties | null;
}

type PacketOf<T> = T extends AckPacket['type'] ? AckPacket : Extract<ControlPacket, { type: T }>;

/** One connection as the remote broker sees it. */
export class RemoteCall {
  readonly connect: ConnectPacket;
  readonly version: Version;
  closed = false;
  /** The bytes of the latest message. */
  lastPayload = Buffer.alloc(0);
  /** Whether PINGREQ is answered at once instead of being left for the test. */
  pongs = false;
  /** If set, it gets the packets instead of the test. */
  script: ((packet: ControlPacket | Received) => void) | null = null;
  private readonly connection: Connection;
  private readonly packets: ControlPacket[] = [];
  private readonly publishes: Received[] = [];
  private readonly conditions = new Conditions();

  constructor(connection: Connection, connect: ConnectPacket) {
    this.connection = connection;
    this.connect = connect;
    this.version = connect.version;
  }

  take(packet: ControlPacket | Received): void {
    if (packet.type === PINGREQ && this.pongs) this.send(encodePacket(this.version, { type: PINGRESP }));
    else if (this.script !== null) this.script(packet);
    else if (packet.type === PUBLISH) this.publishes.push(packet as Received);
    else this.packets.push(packet as ControlPacket);
    this.look();
  }

  look(): void {
    queueMicrotask(() => this.conditions.check());
  }

  until(done: () => boolean): Promise<void> {
    return this.conditions.wait(done);
  }

  /** The next unread packet of this type. */
  async packet<T extends ControlPacket['type']>(type: T): Promise<PacketOf<T>> {
    await this.until(() => this.packets.some((packet) => packet.type === type));
    const at = this.packets.findIndex((packet) => packet.type === type);
    return this.packets.splice(at, 1)[0] as PacketOf<T>;
  }

  async publish(): Promise<Received> {
    await this.until(() => this.publishes.length > 0);
    return this.publishes.shift() as Received;
  }

  async texts(count: number): Promise<string[]> {
    const texts: string[] = [];
    while (texts.length < count) texts.push((await this.publish()).payload);
    return texts;
  }

  /** Takes everything that is unread. */
  drain(): { publishes: Received[]; packets: ControlPacket[] } {
    return { publishes: this.publishes.splice(0), packets: this.packets.splice(0) };
  }

  /** Unread packets. */
  get unread(): number {
    return this.publishes.length + this.packets.length;
  }

  accept(properties: Properties | null = null, sessionPresent = false, reasonCode = 0): void {
    this.send(encodePacket(this.version, { type: CONNACK, sessionPresent, reasonCode, properties }));
  }

  async grant(reasonCode = 0): Promise<SubscribePacket> {
    const packet = await this.packet(SUBSCRIBE);
    this.send(
      encodePacket(this.version, {
        type: SUBACK,
        packetId: packet.packetId,
        reasonCodes: [reasonCode],
        properties: null,
      }),
    );
    return packet;
  }

  ack(type: AckPacket['type'], packetId: number, reasonCode = 0): void {
    this.send(encodeAck(this.version, type, packetId, reasonCode));
  }

  message(
    topic: string,
    payload: string,
    qos: Qos = 0,
    packetId = 0,
    properties: Properties | null = null,
    dup = false,
  ): void {
    const retain = false;
    const packet = { topic, payload: Buffer.from(payload), qos, retain, dup, packetId, properties };
    this.send(encodePublish(this.version, packet));
  }

  send(bytes: Buffer): void {
    this.connection.write(bytes, () => {});
  }

  /** Sends its last byte and reads no more. */
  halfClose(): void {
    this.connection.pause();
    this.connection.shutdown();
  }

  /** The connection breaks. */
  drop(): void {
    this.connection.destroy();
  }
}

export type Spooled = StoredMessage & { readonly key: string };

/** A fake journal for bridges; commits happen immediately or when the test triggers them. */
export class StoreStub implements QueueStore {
  durable = true;
  accepting = true;
  writing = true;
  freeBytes = 1 << 30;
  readonly ackDelayMs = 0;
  readonly hurry = () => {};
  /** Holds wait until commit(). */
  slow = false;
  /** The entries of the queue and of its dead letters. */
  readonly all: Spooled[] = [];
  readonly inbound = new Set<number>();
  readonly sessions: SparseSession[] = [];
  /** Changes that belong together, in the order reported; tests may append to it. */
  readonly together: string[] = [];
  private waiting: Hold[] = [];
  private readonly durables: (() => void)[] = [];

  get entries(): Spooled[] {
    return this.all.filter(({ reason }) => reason === null);
  }

  /** The entries that the remote has received. */
  get marks(): Spooled[] {
    return this.entries.filter(({ state }) => state === 'received');
  }

  /** What a start would find. */
  cursors(): Map<string, QueueCursor> {
    const cursors = new Map<string, QueueCursor>();
    for (const { key, sequence, size, state, queuedAt } of this.all) {
      const { count = 0, bytes = 0, sent = 0, oldestAt = queuedAt } = cursors.get(key) ?? {};
      const more = { count: count + 1, bytes: bytes + size, sent: sent + (state === 'queued' ? 0 : 1) };
      cursors.set(key, { ...more, nextSequence: sequence + 1, oldestAt });
    }
    return cursors;
  }

  messageQueued(key: string, entry: StoredMessage): void {
    this.all.push({ ...entry, key });
  }

  messageState(key: string, sequence: number, state: QueuedState, packetId: number): void {
    const at = this.all.findIndex((one) => one.key === key && one.sequence === sequence);
    this.all[at] = { ...this.all[at], state, packetId };
  }

  messageDone(key: string, sequence: number): void {
    this.messagesDone(key, sequence, sequence);
  }

  messagesDone(key: string, from: number, to: number): void {
    const others = this.all.filter((one) => one.key !== key || one.sequence < from || one.sequence > to);
    this.all.splice(0, this.all.length, ...others);
  }

  queueRename(): void {
    throw new Error('a bridge does not rename its queue');
  }

  queueDelete(key: string): void {
    this.messagesDone(key, 0, Number.POSITIVE_INFINITY);
  }

  read(key: string, from: number, _maxBytes: number, then: (page: QueuePage) => void): void {
    queueMicrotask(() => {
      const entries = this.all.filter((one) => one.key === key && one.sequence >= from);
      const next = (entries.at(-1)?.sequence ?? from - 1) + 1;
      then({ entries, damaged: 0, damagedBytes: 0, damagedSent: 0, next, last: true });
    });
  }

  join(): void {}

  whenDurable(then: () => void): void {
    if (this.slow) this.durables.push(then);
    else then();
  }

  sessionPut(session: SparseSession): void {
    this.sessions.push(session);
  }

  sessionDelete(): void {
    this.sessions.length = 0;
    this.inbound.clear();
  }

  subscriptionPut(): void {}

  subscriptionDelete(): void {}

  inboundPut(_clientId: string, packetId: number): void {
    this.inbound.add(packetId);
    this.together.push(`identifier ${packetId}`);
  }

  inboundDelete(_clientId: string, packetId: number): void {
    this.inbound.delete(packetId);
  }

  gather(on: boolean): void {
    this.together.push(on ? 'begin' : 'end');
  }

  barrier(hold: Hold): void {
    if (!this.slow) return;
    hold.add();
    this.waiting.push(hold);
  }

  barrierAll(hold: Hold): void {
    this.barrier(hold);
  }

  /** Completes the commit of all changes so far, or fails it (0x97). */
  commit(reasonCode = 0): void {
    for (const hold of this.waiting.splice(0)) reasonCode === 0 ? hold.done() : hold.unstored(reasonCode);
    if (reasonCode === 0) for (const then of this.durables.splice(0)) then();
  }
}

export function mqttForward(localTopic: string, remoteTopic = '', more: Partial<MqttForward> = {}): MqttForward {
  return { localTopic, remoteTopic, qos: null, retain: null, prefix: '', suffix: '', ...more };
}

export function mqttSubscription(
  remoteTopic: string,
  localTopic = '',
  more: Partial<MqttSubscription> = {},
): MqttSubscription {
  return {
    remoteTopic,
    localTopic,
    qos: 1,
    retain: null,
    retainAsPublished: false,
    retainHandling: 0,
    noLocal: true,
    prefix: '',
    suffix: '',
    ...more,
  };
}

export function mqttOptions(more: Partial<MqttBridgeOptions> = {}): MqttBridgeOptions {
  return {
    type: 'mqtt',
    name: 'up',
    gatewayPacketSize: 1 << 20,
    enable: true,
    preset: 'none',
    sas: null,
    maxQos: 2,
    retainAvailable: true,
    maxMessageRate: 0,
    maxByteRate: 0,
    ackTimeoutMs: 20_000,
    server: 'mqtt-tcp://remote.test:1883',
    hybridServers: [],
    hybridBridging: false,
    protoVer: 4,
    clientId: 'gw',
    username: null,
    password: null,
    keepaliveMs: 60_000,
    backoffMaxMs: 5000,
    cleanStart: true,
    transparent: false,
    retryQos0: false,
    noLocalV4: true,
    loopGuard: true,
    connProperties: {
      sessionExpiryIntervalSeconds: 0,
      receiveMaximum: 65_535,
      topicAliasMaximum: 0,
      maximumPacketSize: 0,
      requestProblemInformation: true,
      requestResponseInformation: false,
      userProperty: [],
    },
    will: null,
    tls: null,
    tcp: { bindInterface: null, keepalive: true, nodelay: true },
    forwards: [],
    subscription: [],
    subProperties: { identifier: null, userProperty: [] },
    maxSendQueueLen: 1024,
    maxInflight: 0,
    maxRecvQueueLen: 1024,
    resendIntervalMs: 5000,
    cancelTimeoutMs: 10_000,
    ...more,
  };
}

/** The queues over a stub, with what it holds. */
export function queuesOver(spool: StoreStub, clock: Clock, log: Log, metrics: Metrics): QueueRegistry {
  const queues = new QueueRegistry({
    tables: new JournalTables(memoryJournal()),
    clock,
    log,
    store: spool.durable ? spool : null,
    budget: () => 64 << 20,
    drops: metrics.drops,
  });
  queues.restore(spool.cursors());
  return queues;
}

/** An entry of the bridge `name` as the spool of an earlier store format becomes one. */
export function spooled(name: string, sequence: number, kept: Message, more: Partial<StoredMessage> = {}): Spooled {
  const envelope = newEnvelope(kept.qos, { tag: READY_MADE });
  const place = { key: laneKey(`mqtt:${name}`, 0), sequence, size: 100, queuedAt: 1 };
  return { ...envelope, ...place, message: kept, state: 'queued', packetId: 0, ...more };
}

/** A bridge with its local broker and its remote. */
export class MqttBench {
  readonly clock = new FakeClock();
  readonly broker = new StubBroker();
  readonly metrics = new Metrics();
  readonly spool = new StoreStub();
  readonly lines: { id: string; fields: Record<string, unknown> }[] = [];
  readonly targets: DialTarget[] = [];
  /** Errors for the next connection attempts. */
  readonly refusals: Error[] = [];
  /** The bridge's reports for $SYS: client id, and whether it is online. */
  readonly statuses: [string, boolean][] = [];
  /** If set, it gets each new connection instead of call(). */
  onCall: ((call: RemoteCall) => void) | null = null;
  /** If set, it sees the bridge's end of each new connection. */
  onDial: ((connection: Connection) => void) | null = null;
  readonly clients: LocalClient[] = [];
  readonly queue: Queue;
  readonly bridge: MqttBridge;
  private readonly calls: RemoteCall[] = [];
  private readonly conditions = new Conditions();

  /**
   * @param restored messages that an earlier process has left
   * @param inbound its end of the remote's session
   */
  constructor(
    options: Partial<MqttBridgeOptions> = {},
    restored: readonly Spooled[] = [],
    durable = false,
    inbound: RestoredSession | null = null,
  ) {
    this.spool.durable = durable;
    this.spool.all.push(...restored);
    for (const packetId of inbound?.inbound ?? []) this.spool.inbound.add(packetId);
    const { clock, metrics } = this;
    const parts: MqttParts = {
      broker: {
        attach: (local) => {
          this.clients.push(this.broker.attach(local));
          return this.clients[this.clients.length - 1];
        },
        onEvent: () => () => {},
        subscriptions: () => [],
        tables: new JournalTables(memoryJournal()),
        times: new BootClock(clock, new JournalTables(memoryJournal())),
        bridgeStatus: ({ clientId }, online) => void this.statuses.push([clientId, online]),
      },
      dial: (target) => this.dialled(target),
      random: () => 0,
      journal: this.spool,
      clock,
      turn: new Turn(),
      pool: new BlockPool(),
      log: (_level, id, fields) => {
        this.lines.push({ id, fields: { ...fields } });
        this.look();
      },
      metrics,
    };
    const queues = queuesOver(this.spool, clock, parts.log, metrics);
    const whole = mqttOptions(options);
    this.queue = queues.open('mqtt:up', queueLimits(whole, durable, true));
    const session = new RemoteSession('\u0001mqtt:up', this.spool, inbound);
    this.bridge = new MqttBridge(whole, parts, { queue: this.queue, session });
  }

  /** Queued and unacknowledged messages, and their size. */
  get outbox(): { readonly length: number; readonly bytes: number } {
    return this.bridge.sender;
  }

  /** Topic and reason of each dead letter. */
  async deadLetters(): Promise<[topic: string, reason: string | null][]> {
    const found: [string, string | null][] = [];
    for await (const { message, reason } of this.queue.deadLetters?.browse() ?? []) found.push([message.topic, reason]);
    return found;
  }

  /** Lets time pass in steps, between which the connection delivers. */
  async run(ms: number, stepMs = 50): Promise<void> {
    for (let left = ms; left > 0; left -= stepMs) {
      await this.clock.advanceAsync(Math.min(left, stepMs));
      await new Promise(setImmediate);
    }
  }

  /** The next connection of the bridge, after its CONNECT. */
  async call(): Promise<RemoteCall> {
    while (this.calls.length === 0) await this.conditions.wait(() => this.calls.length > 0);
    return this.calls.shift() as RemoteCall;
  }

  /** The next connection, accepted. */
  async connected(properties: Properties | null = null, sessionPresent = false): Promise<RemoteCall> {
    const call = await this.call();
    call.accept(properties, sessionPresent);
    await this.state('connected');
    return call;
  }

  async state(state: string): Promise<void> {
    await this.conditions.wait(() => this.bridge.status().state === state);
  }

  publish(topic: string, payload: string, qos: Qos = 0, retain = false): ReturnType<StubBroker['publish']> {
    return this.broker.publish(topic, payload, qos, retain);
  }

  dropped(reason: string, rule = 'forwards.0'): number {
    return this.metrics.value('tidegate_bridge_dropped_total', { bridge: 'up', type: 'mqtt', rule, reason }) ?? 0;
  }

  private async dialled(target: DialTarget): Promise<Connection> {
    // Respond asynchronously, like a network, so that tests can still set the outcome.
    await Promise.resolve();
    this.targets.push(target);
    this.look();
    const refusal = this.refusals.shift();
    if (refusal !== undefined) throw refusal;
    const [ours, theirs] = memoryPair();
    this.serve(theirs);
    this.onDial?.(ours);
    return ours;
  }

  private serve(connection: Connection): void {
    const frame = newFrame();
    const scan = newScan();
    const publication = new Publication(CLIENT);
    let call: RemoteCall | null = null;
    let rest = Buffer.alloc(0);
    connection.onData((chunk) => {
      rest = Buffer.concat([rest, chunk]);
      let at = 0;
      while (readFrame(rest, at, rest.length, frame, 1 << 28) === 1) {
        if (call === null) {
          const packet = decodePacket(4, rest, frame, 'client');
          if (packet.type !== CONNECT) throw new Error(`packet type ${packet.type} before CONNECT`);
          call = new RemoteCall(connection, packet);
          if (this.onCall === null) this.calls.push(call);
          else this.onCall(call);
          this.look();
        } else if (frame.type === PUBLISH) {
          decodePublish(rest, frame, call.version, scan, publication);
          const { packetId, topic, qos, retain, dup, properties } = publication;
          call.lastPayload = Buffer.from(publication.payload());
          const payload = call.lastPayload.toString();
          call.take({ type: PUBLISH, packetId, topic, payload, qos, retain, dup, properties });
        } else call.take(decodePacket(call.version, rest, frame, 'client'));
        at = frame.end;
      }
      rest = rest.subarray(at);
    });
    connection.onClose(() => {
      if (call === null) return;
      call.closed = true;
      call.look();
    });
  }

  private look(): void {
    queueMicrotask(() => this.conditions.check());
  }
}

export function message(topic: string, payload: string, more: { qos?: Qos; expiresAt?: number } = {}): Message {
  return new Message(topic, Buffer.from(payload), more.qos ?? 1, false, null, more.expiresAt ?? 0, CLIENT);
}

export { PUBACK, PUBCOMP, PUBREC };
