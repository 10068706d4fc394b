// An admitted client's state: session, pending acknowledgements and packet handlers. PUBLISH is only passed on
// to publish/publish.ts. Closes nothing itself.
import type { Access, Credentials, Identity } from '../../auth/auth.ts';
import type { SharedBytes } from '../../base/bytes/shared-bytes.ts';
import { sleep } from '../../base/clock.ts';
import { ProtocolError } from '../../base/errors.ts';
import { asksForOrder } from '../../mqtt/bridge-mark.ts';
import { ACK_BYTES, ackPacketId, decodeAck } from '../../mqtt/codec/ack.ts';
import type { Frame } from '../../mqtt/codec/codec.ts';
import { checkFrame, decodePacket } from '../../mqtt/codec/packet.ts';
import type { DisconnectPacket, SubscribePacket, UnsubscribePacket, Version } from '../../mqtt/packet.ts';
import {
  AUTH,
  DISCONNECT,
  PINGREQ,
  PUBACK,
  PUBCOMP,
  PUBREC,
  PUBREL,
  SUBSCRIBE,
  UNSUBSCRIBE,
} from '../../mqtt/packet-type.ts';
import {
  DISCONNECT_WITH_WILL,
  KEEP_ALIVE_TIMEOUT,
  NOT_AUTHORIZED,
  PROTOCOL_ERROR,
  QUOTA_EXCEEDED,
  SUCCESS,
} from '../../mqtt/reason.ts';
import type { ClientRules } from '../broker.ts';
import type { ClientPolicy } from '../policy/policy.ts';
import { type EnhancedAuthentication, takeAuth } from './connect/enhanced.ts';
import type { ConnectPhase } from './connect/phase.ts';
import type { SessionLimits } from './limits.ts';
import { capExpiry } from './limits.ts';
import type { Refusal, ServedPeer } from './peer.ts';
import { Acks } from './publish/acks.ts';
import { Exchanges } from './publish/exchanges.ts';
import { Inbound } from './publish/publish.ts';
import { type PublishTaker, Throttle } from './publish/throttle.ts';
import { RELAX_MS, refusals } from './quotas.ts';
import type { Registry } from './registry.ts';
import type { Core } from './session.ts';
import type { Session } from './state.ts';
import { autoSubscribe } from './subscribe/automatic.ts';
import { SubscriptionAnswers } from './subscribe/suback.ts';
import { subscribe } from './subscribe/subscribe.ts';

/** A client whose Maximum Packet Size is below this gets no reason strings: they might not fit [MQTT-3.4.2-2]. */
const ROOMY_BYTES = 256;
/** Acknowledgements handled in one reader step; each may release a queued message. */
const ACK_RUN = 16;
const PINGRESP_BYTES = Buffer.from([0xd0, 0x00]);

export class Served implements PublishTaker {
  readonly session: Session;
  readonly version: Version;
  readonly acks: Acks;
  private readonly exchanges: Exchanges;
  /** Made on first use, which saves 1 KB for a client that has not published. */
  private madeInbound: Inbound | null = null;
  private throttle: Throttle | null = null;
  /** The client's Maximum Packet Size in bytes [MQTT-3.1.2-24]. */
  readonly maximumPacketSize: number;
  /** The limits that CONNACK has announced, null before 5.0. The client may rely on them after a reload. */
  readonly granted: SessionLimits | null;
  private readonly core: Core;
  private readonly registry: Registry;
  private readonly client: ServedPeer;
  /** Set if the client authenticated with AUTH packets, which allows re-authentication. */
  private readonly enhanced: EnhancedAuthentication | null;
  private readonly answers: SubscriptionAnswers;
  /** These are as they were at CONNECT. */
  private readonly expiryInterval: number;
  private readonly identity: Identity;
  private readonly rules: ClientRules | undefined;

  constructor(client: ServedPeer, phase: ConnectPhase) {
    const { core, registry, packet, maximumPacketSize } = phase;
    const { session } = phase.opened;
    const { version } = packet;
    this.core = core;
    this.registry = registry;
    this.client = client;
    this.session = session;
    this.version = version;
    this.maximumPacketSize = maximumPacketSize;
    this.enhanced = phase.enhanced;
    this.expiryInterval = session.expiryInterval;
    this.identity = session.identity;
    this.rules = client.listener.rules;
    this.granted = version === 5 ? core.limits : null;
    const asksForReasons = version === 5 && packet.properties?.requestProblemInformation !== false;
    const reasonStrings = asksForReasons && maximumPacketSize >= ROOMY_BYTES;
    const failed = (): void => client.disconnect(QUOTA_EXCEEDED, 'the message could not be kept');
    this.exchanges = new Exchanges(core, session, version, failed);
    this.acks = new Acks(client.writer, version, this.exchanges, reasonStrings, core);
    this.acks.keepsOrder = asksForOrder(packet);
    this.answers = new SubscriptionAnswers(core, session, version, client, reasonStrings);
  }

  /** Applies the current quotas to this client's publishes. */
  meter(): void {
    this.throttle?.close();
    const scopes = this.session.scopes.filter((scope) => scope.metered);
    this.throttle = scopes.length === 0 ? null : new Throttle(this.core, this.session, this.inbound, scopes);
  }

  publish(buffer: Buffer, frame: Frame, end: number, shared: SharedBytes | null): number {
    return (this.throttle ?? this.inbound).publish(buffer, frame, end, shared);
  }

  get waiting(): Promise<unknown> | null {
    return (this.throttle ?? this.inbound).waiting;
  }

  backpressure(): Promise<void> | null {
    return (this.throttle ?? this.inbound).backpressure();
  }

  /** Starts the outbox. CONNACK must already have been written [MQTT-3.2.0-1]. */
  attach({ packet }: ConnectPhase): void {
    const asked = packet.properties;
    this.session.outbox.attach({
      writer: this.client.writer,
      version: packet.version,
      receiveMaximum: asked?.receiveMaximum ?? 65_535,
      maximumPacketSize: this.maximumPacketSize,
      topicAliasMaximum: asked?.topicAliasMaximum ?? 0,
      connection: this.client.connection,
      mount: this.session.mount,
      rename: this.session.nameOf.bind(this.session),
      alter: this.core.alterFor?.(this.session.identity) ?? null,
      sent: this.core.sentFor?.(this.session.identity) ?? null,
    });
    if (this.core.policies !== null) this.subscribeItself();
  }

  /**
   * Returns the reason to disconnect the client now, or null.
   * @param silentMs time since its last input; 0 while reading is paused
   */
  due(silentMs: number): Refusal | null {
    const keepAliveMs = this.session.keepAlive * 1000 * this.core.limits.keepaliveMultiplier;
    // [MQTT-3.1.2-22]
    if (keepAliveMs > 0 && silentMs > keepAliveMs) return { reasonCode: KEEP_ALIVE_TIMEOUT, why: 'keep alive timeout' };
    const { validUntil } = this.session.identity;
    if (validUntil !== undefined && this.core.clock.now() >= validUntil)
      return { reasonCode: NOT_AUTHORIZED, why: 'the token has expired' };
    return null;
  }

  /** Call when the connection closes. */
  close(): void {
    this.acks.close();
    this.throttle?.close();
    this.madeInbound?.close();
    this.session.inbound.shrink();
  }

  /** Handles any packet but PUBLISH. Throws ProtocolError. */
  packet(buffer: Buffer, frame: Frame): void {
    const { version } = this;
    switch (frame.type) {
      case PUBACK:
      case PUBREC:
      case PUBREL:
      case PUBCOMP:
        this.ack(buffer, frame);
        return;
      case SUBSCRIBE:
        this.acks.heard();
        this.subscribe(decodePacket(version, buffer, frame) as SubscribePacket);
        return;
      case UNSUBSCRIBE: {
        const packet = decodePacket(version, buffer, frame) as UnsubscribePacket;
        const waiting = this.answers.end(packet, this.policy);
        if (waiting !== null) this.client.suspend(waiting, () => {});
        return;
      }
      case PINGREQ:
        decodePacket(version, buffer, frame);
        this.client.send(PINGRESP_BYTES); // [MQTT-3.12.4-1]
        return;
      case DISCONNECT:
        this.leave(decodePacket(version, buffer, frame) as DisconnectPacket);
        return;
      case AUTH:
        takeAuth(this.enhanced, version, buffer, frame, this.credentials());
        return;
      default:
        // Type 0, a second CONNECT [MQTT-3.1.0-2], and packets that only a server sends.
        checkFrame(version, frame, 'client');
        throw new ProtocolError(PROTOCOL_ERROR, `packet type ${frame.type} is not allowed here`);
    }
  }

  /**
   * Handles up to ACK_RUN acknowledgements in buffer[at, end) with the same two-byte header as the validated short one
   * before `at`. Returns the next offset. Throws ProtocolError.
   */
  moreAcks(buffer: Buffer, at: number, end: number): number {
    const first = buffer[at - ACK_BYTES];
    const last = Math.min(end, at + ACK_RUN * ACK_BYTES) - ACK_BYTES;
    for (; at <= last && buffer[at] === first && buffer[at + 1] === 2 && this.client.isOpen(); at += ACK_BYTES) {
      const packetId = (buffer[at + 2] << 8) | buffer[at + 3];
      if (packetId === 0) break;
      this.acknowledged(first >> 4, packetId, SUCCESS);
    }
    return at;
  }

  // ---- inside

  private get inbound(): Inbound {
    this.madeInbound ??= this.makeInbound();
    return this.madeInbound;
  }

  private makeInbound(): Inbound {
    const { core, session, identity, acks, exchanges, version, granted, rules } = this;
    const { listener } = this.client;
    const access = (): Access => listener.access();
    const maxQos = rules?.maxQos ?? 2;
    const alwaysDelays = rules?.delayAcks === 'always';
    return new Inbound({ core, session, identity, access, acks, exchanges, version, maxQos, alwaysDelays, granted });
  }

  private ack(buffer: Buffer, frame: Frame): void {
    checkFrame(this.version, frame, 'client');
    // A two-byte body is the usual form; only longer ones need decoding.
    const short = frame.end - frame.bodyStart === 2;
    const packetId = ackPacketId(buffer, frame);
    const reasonCode = short ? SUCCESS : decodeAck(buffer, frame, this.version).reasonCode;
    this.acknowledged(frame.type, packetId, reasonCode);
  }

  private acknowledged(type: number, packetId: number, reasonCode: number): void {
    const { flight } = this.session.outbox;
    let fitting = true;
    if (type === PUBACK) fitting = flight.acknowledge(packetId) || !flight.waits(packetId);
    else if (type === PUBREC) fitting = flight.received(packetId, reasonCode);
    else if (type === PUBCOMP) fitting = flight.complete(packetId) || !flight.waits(packetId);
    else this.inbound.release(packetId);
    // An acknowledgement for the wrong QoS, or a premature QoS 2 step [MQTT-4.3.2-3] [MQTT-4.3.3-5].
    if (!fitting)
      throw new ProtocolError(PROTOCOL_ERROR, `acknowledgement of the wrong kind for packet identifier ${packetId}`);
  }

  /** Applies the configured automatic subscriptions. */
  private subscribeItself(): void {
    const { client } = this;
    const waiting = autoSubscribe(this.core, this.session, client.listener, () => client.isOpen());
    if (waiting !== null) client.suspend(waiting, () => {});
  }

  /** Briefly pauses a client that exceeded its quota. */
  private relax(): void {
    const { clock } = this.core;
    this.client.suspend(sleep(clock, RELAX_MS), () => {});
  }

  private get policy(): ClientPolicy | null {
    return this.core.policies?.of(this.session.identity) ?? null;
  }

  private subscribe(packet: SubscribePacket): void {
    const { packetId } = packet;
    const { client, answers } = this;
    const refused = refusals(this.session);
    const result = subscribe(this.core, this.session, client.listener, packet, () => client.isOpen(), this.policy);
    if (!(result instanceof Promise)) {
      answers.granted(packetId, result);
      if (refusals(this.session) > refused) this.relax();
      return;
    }
    client.suspend(result, (granted) => {
      if (granted !== null) answers.granted(packetId, granted);
    });
  }

  /** Credentials for re-authentication, without a password. */
  private credentials(): Credentials {
    const { clientId, username, connection } = this.session.identity;
    const { listener } = this.client;
    const { remoteAddress, tls } = this.client.connection;
    return { clientId, username, password: null, remoteAddress, listener: listener.name, tls, version: 5, connection };
  }

  private leave({ properties, reasonCode }: DisconnectPacket): void {
    const expiry = properties?.sessionExpiryInterval;
    let told = false;
    if (expiry !== undefined) {
      // A session that was to end with the connection cannot be prolonged now (MQTT 5.0 section 3.14.2.2.2).
      if (this.expiryInterval === 0 && expiry !== 0)
        throw new ProtocolError(PROTOCOL_ERROR, 'Session Expiry Interval set at DISCONNECT');
      told = this.registry.begin(this.session, capExpiry(this.core.limits, expiry));
    }
    // A normal disconnection ends without the will [MQTT-3.14.4-3].
    const withWill = reasonCode === DISCONNECT_WITH_WILL || reasonCode >= 0x80;
    // Wait for the commit, so that a crash cannot bring back an ended session or a withdrawn will.
    const { outbox, will } = this.session;
    this.client.leaves(reasonCode, withWill, told || (outbox.durable && will !== null));
  }
}
