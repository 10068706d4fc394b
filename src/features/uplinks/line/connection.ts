// One connection to a remote broker: the client side of MQTT over an open Connection. Handles packets, the remote's
// limits and keep alive; knows no rules, queue or retries. Sources: MQTT 5.0 and 3.1.1 chapters 3 and 4; 3.1 for
// version 3.
//
//   connecting -> open -> closed
//
// Output is numbered by byte: an answer to a packet proves that the remote has read everything before it. That tells
// a slow line, on which a message is still travelling, from a remote that has read the message and ignores it.

import { Writer } from '../../../core/base/bytes/writer.ts';
import type { Timer } from '../../../core/base/clock.ts';
import { errorText, ProtocolError } from '../../../core/base/errors.ts';
import type { Cell } from '../../../core/base/metrics.ts';
import { ACK_BYTES, ackPacketId, encodeAck, isShortAck, writeAck } from '../../../core/mqtt/codec/ack.ts';
import type { Frame } from '../../../core/mqtt/codec/codec.ts';
import { PacketCutter } from '../../../core/mqtt/codec/cutter.ts';
import { foreignServer } from '../../../core/mqtt/codec/hint.ts';
import { checkFrame, decodePacket, encodePacket } from '../../../core/mqtt/codec/packet.ts';
import { encodedPropertiesBytes, writeProperties } from '../../../core/mqtt/codec/property.ts';
import {
  decodePublish,
  newParts,
  newScan,
  type PublishParts,
  publishBytes,
  writePublish,
} from '../../../core/mqtt/codec/publish.ts';
import { Publication } from '../../../core/mqtt/message.ts';
import type {
  AckPacket,
  ConnackPacket,
  ConnectPacket,
  ControlPacket,
  Qos,
  Version,
} from '../../../core/mqtt/packet.ts';
import {
  CONNACK,
  DISCONNECT,
  PINGREQ,
  PINGRESP,
  PUBACK,
  PUBCOMP,
  PUBLISH,
  PUBREC,
  PUBREL,
  SUBACK,
  UNSUBACK,
} from '../../../core/mqtt/packet-type.ts';
import type { Properties } from '../../../core/mqtt/property.ts';
import {
  PACKET_TOO_LARGE,
  PROTOCOL_ERROR,
  reasonText,
  SERVER_SHUTTING_DOWN,
  SESSION_TAKEN_OVER,
} from '../../../core/mqtt/reason.ts';
import { followKeepAlive } from '../../../core/mqtt/tcp-keep-alive.ts';
import { varintBytes } from '../../../core/mqtt/varint.ts';
import type { CloseReason, Connection } from '../../../core/transport/transport.ts';
import type { MqttBridgeOptions, MqttParts } from '../options.ts';
import type { ConnectForm } from './connect.ts';
import { connackText, maxIncomingBytes, refusesVersion } from './connect.ts';
import { KeepAlive, slowLineMs, type TimeoutScale } from './keep-alive.ts';
import { OpenPings } from './pings.ts';
import type { SizeSuspicion } from './size-suspicion.ts';
import { NO_TERMS, type Terms } from './terms.ts';

/** Packet ids 1 to 65,000 belong to queued messages; those above to requests.ts, except NOTICE_PACKET_ID. */
export const PUBLISH_IDS = 65_000;
/** Limit on unsent bytes. Beyond it, messages wait in the queue or its backlog. */
export const WRITE_BUFFER = 4 * 1024 * 1024;
/** A PINGREQ follows this much output that asks for no answer, so that a slow line shows its progress. */
export const MARKER_BYTES = 64 * 1024;
/** Nothing waits longer for the answer to a ping, beyond the time that the output ahead of it takes on a slow line. */
const PATIENCE_MS = 5000;
/** Interval between timeout checks. */
const TICK_MS = 250;
const ORIGIN = { kind: 'bridge', clientId: '', username: null, bridge: null } as const;

/** A message as it goes to the remote; payload = payload[payloadStart, payloadEnd). */
export interface RemoteMessage {
  topic: string;
  payload: Uint8Array;
  payloadStart: number;
  payloadEnd: number;
  qos: Qos;
  retain: boolean;
  properties: Properties | null;
  expiresAt: number;
}

const NOTHING = new Uint8Array(0);

export function newRemoteMessage(): RemoteMessage {
  return {
    topic: '',
    payload: NOTHING,
    payloadStart: 0,
    payloadEnd: 0,
    qos: 0,
    retain: false,
    properties: null,
    expiresAt: 0,
  };
}

export interface ConnectionEnd {
  /**
   * refused: by CONNACK. version: by CONNACK, for the protocol level. protocol: the remote violated it. closed: by the
   * remote or the network. abandoned: by this side.
   */
  readonly kind: 'refused' | 'version' | 'protocol' | 'closed' | 'abandoned';
  readonly reason: string;
  /** Of the remote's DISCONNECT, or of its refusing CONNACK; 0 if it sent none. */
  readonly reasonCode: number;
  /** What has answered, if it speaks another protocol. */
  readonly foreign?: string;
}

/** The reason codes of a DISCONNECT that no packet of the bridge can have caused. */
export const UNRELATED_ENDS: ReadonlySet<number> = new Set([SERVER_SHUTTING_DOWN, SESSION_TAKEN_OVER]);

/** Why an incoming message cannot be published. Ending the connection would only make the remote send it again. */
export interface Flaw {
  readonly reason: 'too-large' | 'payload-form';
  readonly packetBytes: number;
}

export interface ConnectionEvents {
  /** The remote has accepted the connection. `present`: it has kept the session. */
  opened(present: boolean): void;
  /** The publication is valid only during the call; with a `flaw`, only its topic, QoS and packet id are. */
  message(publication: Publication, flaw: Flaw | null): void;
  /** PUBACK, PUBREC, PUBREL, PUBCOMP, SUBACK or UNSUBACK. */
  acknowledged(type: number, packetId: number, reasonCode: number): void;
  /** Called after each chunk and after each drain: more may be sent. */
  writable(): void;
  /** Called periodically while open. Returns whether any sent message is unacknowledged. */
  tick(nowMs: number): boolean;
  /** Called once, unless close() was called before. */
  ended(end: ConnectionEnd): void;
}

/** What the connections of one bridge have in common. */
export interface LineState {
  readonly timeoutScale: TimeoutScale;
  readonly sizes: SizeSuspicion;
  readonly sentBytes: Cell;
  readonly receivedBytes: Cell;
}

export class RemoteConnection {
  readonly version: Version;
  readonly bridgeBit: boolean;
  readonly name: string;
  terms = NO_TERMS;
  /** The limits of the remote and of the options; known after CONNACK. */
  receiveMaximum: number | null = null;
  maximumPacketSize = Number.POSITIVE_INFINITY;
  maximumQos: Qos = 2;
  retainAvailable = true;
  identifiersAvailable = false;
  /** The quickest answer to CONNECT or a ping, since measureRoundTrip() if that was called. */
  roundTripMs = 0;
  /** Bytes of output so far, without pings, and how many of them the remote is known to have read. */
  written = 0;
  confirmed = 0;
  /** May be set below MARKER_BYTES. */
  markerBytes = MARKER_BYTES;
  /** Whether the remote has exceeded PATIENCE_MS at present. */
  private ignoresPings = false;
  private state: 'connecting' | 'open' | 'closed' = 'connecting';
  private readonly connection: Connection;
  private readonly options: MqttBridgeOptions;
  private readonly parts: MqttParts;
  private readonly line: LineState;
  private readonly events: ConnectionEvents;
  private readonly writer: Writer;
  private readonly cutter: PacketCutter;
  private readonly keepAlive: KeepAlive;
  private readonly startedMs: number;
  private timer: Timer | null = null;
  private paused = false;
  private cleanStart = true;
  private readonly pings = new OpenPings();
  private foreign: string | null = null;
  /** The next answer to a ping replaces the round trip. */
  private remeasures = false;
  private heardMs = 0;
  /** Positions in the output: of the last packet that asks for an answer, and of the last that does not. */
  private askedAt = 0;
  private unansweredAt = 1;
  /** The largest PUBLISH since the remote had last read everything. */
  private largestBytes = 0;
  private readBytes = 0;
  private pingBytes = 0;
  /** Wire bytes already counted, and whether output was waiting for the line, at the last tick. */
  private countedSent = 0;
  private countedReceived = 0;
  private congested = false;
  private readonly scan = newScan();
  private readonly publication = new Publication(ORIGIN);
  private readonly out: PublishParts;
  private readonly onPacket = (buffer: Buffer): boolean => this.packet(buffer);

  constructor(
    connection: Connection,
    form: ConnectForm,
    options: MqttBridgeOptions,
    parts: MqttParts,
    line: LineState,
    events: ConnectionEvents,
  ) {
    this.connection = connection;
    this.options = options;
    this.parts = parts;
    this.line = line;
    this.events = events;
    this.version = form.version;
    this.bridgeBit = form.bridgeBit;
    this.name = connection.remote;
    this.writer = new Writer(parts.turn, parts.pool, connection, () => events.writable());
    this.cutter = new PacketCutter(maxIncomingBytes(options));
    // Before 5.0 a remote cannot know the limit, and would send an oversized message again on every connection.
    this.cutter.truncate();
    this.startedMs = parts.clock.mono();
    const { keepaliveMs: intervalMs, resendIntervalMs: progressMs, cancelTimeoutMs: answerMs } = options;
    const { timeoutScale } = line;
    this.keepAlive = new KeepAlive({ intervalMs, progressMs, answerMs, timeoutScale }, this.startedMs);
    this.out = newParts(this.version);
  }

  get open(): boolean {
    return this.state === 'open';
  }

  get unsentBytes(): number {
    return this.writer.queuedBytes;
  }

  get room(): boolean {
    return this.writer.queuedBytes < WRITE_BUFFER;
  }

  /** Whether a ping is open behind QoS 0 messages that the remote may not have read. */
  get awaitsMarker(): boolean {
    return this.unansweredAt > Math.max(1, this.confirmed) && this.pings.oldest !== undefined && !this.ignoresPings;
  }

  /** As in OpenPings. */
  get recounting(): boolean {
    return this.pings.recounting;
  }

  /** Whether pings do not show in time what the remote has read. */
  get isBlind(): boolean {
    return this.ignoresPings || this.pings.isFarBehind;
  }

  /** Throws if CONNECT cannot be encoded for the protocol version. */
  start(connect: ConnectPacket): void {
    this.connection.onClose((reason) => this.gone(reason));
    // Without waiting for the close: what is written until then would be lost.
    this.connection.onEnd(() => {
      this.connection.end();
      this.gone({ by: 'peer' });
    });
    this.connection.paceInput?.(this.parts.turn.pace, `remote broker ${this.connection.remote}`);
    this.connection.onData((chunk) => this.data(chunk));
    this.cleanStart = connect.cleanStart;
    this.send(connect);
    this.timer = this.parts.clock.every(TICK_MS, () => this.tick());
  }

  /** The bridge keeps the accepted connection. */
  use(terms: Terms): void {
    this.terms = terms;
  }

  /**
   * Sends DISCONNECT and closes; no further events follow.
   * @param endsSession asks the remote to discard the session, which only MQTT 5 can do
   */
  close(graceMs: number, endsSession = false): void {
    if (this.state === 'closed') return;
    if (this.state === 'open') {
      const properties = endsSession && this.version === 5 ? { sessionExpiryInterval: 0 } : null;
      this.send({ type: DISCONNECT, reasonCode: 0, properties });
      this.writer.flush();
    }
    this.finish();
    this.connection.end(graceMs);
  }

  /** Before a stop: what the kernel has taken is sent even after the process has ended. */
  liftSendLimit(): void {
    this.connection.liftSendLimit?.();
  }

  /** Gives the connection up; ended() follows at once. */
  abandon(reason: string): void {
    this.fail({ kind: 'abandoned', reason, reasonCode: 0 });
  }

  /** Pauses or resumes reading. */
  pause(paused: boolean): void {
    if (this.paused === paused || this.state === 'closed') return;
    this.paused = paused;
    if (paused) this.connection.pause();
    else this.connection.resume();
  }

  // ---- output

  send(packet: ControlPacket): void {
    this.append(encodePacket(this.version, packet));
  }

  /** The QoS at which a message goes out [MQTT-3.2.2-11]. */
  lower(qos: Qos): Qos {
    return qos < this.maximumQos ? qos : this.maximumQos;
  }

  /** Returns the size of the packet, or 0 if it is too large to send [MQTT-3.2.2-15]. */
  publish(message: RemoteMessage, packetId: number, dup: boolean): number {
    const { out, writer, version } = this;
    out.qos = this.lower(message.qos);
    out.dup = dup && out.qos > 0;
    out.retain = message.retain && this.retainAvailable; // [MQTT-3.2.2-14]
    out.packetId = packetId;
    if (message.topic !== out.topic) {
      out.topic = message.topic;
      out.topicUtf8 = null;
      out.topicBytes = Buffer.byteLength(message.topic);
    } else if (out.topicUtf8 === null) out.topicUtf8 = Buffer.from(message.topic);
    const properties = version === 5 ? this.propertiesOf(message) : null;
    if (properties !== out.properties || out.propertiesEncoded === null) this.setProperties(properties);
    out.payload = message.payload;
    out.payloadStart = message.payloadStart;
    out.payloadEnd = message.payloadEnd;
    const size = publishBytes(version, out.qos, out.topicBytes, out.propertyBytes, out.payloadEnd - out.payloadStart);
    if (size > this.maximumPacketSize) return 0;
    writer.reserve(size);
    writePublish(writer.block, writer.at, out);
    writer.advance(size);
    this.written += size;
    this.keepAlive.spoke = true;
    if (size > this.largestBytes) this.largestBytes = size;
    if (out.qos > 0) this.askedAt = this.written;
    else {
      this.unansweredAt = this.written;
      if (size >= MARKER_BYTES) this.line.sizes.sent(size, this.written);
      if (this.written - this.askedAt >= this.markerBytes) this.ping(false);
    }
    return size;
  }

  acknowledge(type: AckPacket['type'], packetId: number, reasonCode = 0): void {
    if (this.state === 'closed') return;
    if (reasonCode !== 0 && this.version === 5) {
      this.append(encodeAck(5, type, packetId, reasonCode));
      return;
    }
    const { writer } = this;
    writer.reserve(ACK_BYTES);
    writeAck(writer.block, writer.at, type, packetId);
    writer.advance(ACK_BYTES);
    this.written += ACK_BYTES;
    this.keepAlive.spoke = true;
  }

  /** The remote has answered the packet that ended at this position of the output. */
  confirm(position: number): void {
    if (position > this.confirmed) this.confirmed = position;
    this.pings.passed(position, this.heardMs);
    this.line.sizes.confirmed(position);
    if (position === this.written) this.largestBytes = 0;
  }

  /**
   * Whether the remote has shown that it tolerates CONNECT and all QoS 0 messages so far, so that a close can be
   * blamed on the next packet. If not, pings it; writable() follows the answer.
   */
  fence(): boolean {
    if (this.confirmed >= this.unansweredAt) return true;
    // On a line that is dead, the next packet would be blamed for the silence.
    if (this.ignoresPings && this.heardMs > this.pings.silentSinceMs + PATIENCE_MS) return true;
    this.awaitAnswer();
    return false;
  }

  /** Makes sure that a ping is on its way, and that it is repeated if need be. Call again while the wait lasts. */
  awaitAnswer(): void {
    if (this.pings.oldest === undefined && !this.recounting) this.ping(false);
    this.pings.awaited = true;
  }

  /** Makes sure that an answer will cover all output so far. */
  mark(): void {
    if (this.askedAt < this.written && !this.recounting) this.ping(false);
  }

  /** Call while the line is empty. */
  measureRoundTrip(): void {
    this.remeasures = true;
    this.ping(false);
  }

  /** Sets the time allowed for a ping's answer by how often the message ahead of it has run out of time. */
  scaleTimeout(timeouts: number): void {
    this.keepAlive.scale(timeouts);
  }

  private ping(isRepeat: boolean): void {
    const packet = encodePacket(this.version, { type: PINGREQ });
    const copies = this.pings.send(this.written, this.parts.clock.mono(), isRepeat);
    for (let n = 0; n < copies; n++) this.writer.append(packet, 0, packet.length);
    this.pingBytes += copies * packet.length;
    this.keepAlive.spoke = true;
    if (!isRepeat) this.askedAt = this.written;
  }

  private pingAnswered(): void {
    const ping = this.pings.answered(this.heardMs);
    this.ignoresPings = false;
    if (ping === undefined) return;
    const tookMs = Math.max(0, this.heardMs - ping.sentMs);
    if (this.remeasures || tookMs < this.roundTripMs) this.roundTripMs = tookMs;
    this.remeasures = false;
    this.confirm(ping.position);
  }

  private append(bytes: Buffer): void {
    this.writer.append(bytes, 0, bytes.length);
    this.written += bytes.length;
    this.keepAlive.spoke = true;
  }

  private setProperties(properties: Properties | null): void {
    const { out } = this;
    const repeated = properties !== null && properties === out.properties && Object.isFrozen(properties);
    out.properties = properties;
    out.propertyBytes = properties === null ? 0 : encodedPropertiesBytes(properties, PUBLISH);
    out.propertiesEncoded = null;
    if (!repeated) return;
    const encoded = Buffer.alloc(varintBytes(out.propertyBytes) + out.propertyBytes);
    writeProperties(encoded, 0, properties, PUBLISH);
    out.propertiesEncoded = encoded;
  }

  private propertiesOf({ properties, expiresAt }: RemoteMessage): Properties | null {
    if (expiresAt === 0) return properties;
    const left = Math.max(1, Math.ceil((expiresAt - this.parts.clock.steady()) / 1000));
    return { ...properties, messageExpiryInterval: left }; // [MQTT-3.3.2-6]
  }

  // ---- input

  private data(chunk: Buffer): void {
    if (this.state === 'closed') return;
    const { turn, clock } = this.parts;
    const { queuedBytes } = this.writer;
    const beganMs = clock.mono();
    this.keepAlive.heard = true;
    this.heardMs = beganMs;
    if (this.readBytes === 0) this.foreign = foreignServer(chunk);
    this.readBytes += chunk.length;
    turn.enter();
    try {
      this.cutter.feed(chunk, this.onPacket);
    } catch (error) {
      const code = error instanceof ProtocolError ? error.reasonCode : PROTOCOL_ERROR;
      this.fail({ kind: 'protocol', reason: errorText(error), reasonCode: 0 }, code);
    }
    this.publication.release();
    if (this.open) this.events.writable();
    turn.noteRead(this.writer, chunk.length, beganMs, Number(this.writer.queuedBytes > queuedBytes));
    turn.leave();
  }

  /** Returns false if the packet ended the connection. */
  private packet(buffer: Buffer): boolean {
    const { version, cutter } = this;
    const { frame } = cutter;
    if (this.state === 'connecting') this.connack(buffer, frame);
    else if (frame.type === PUBLISH) this.events.message(this.publication, this.decode(buffer, frame));
    else if (frame.type === PUBACK && isShortAck(frame) && frame.flags === 0)
      this.acknowledged(PUBACK, ackPacketId(buffer, frame), 0);
    else if (version === 5 && refusesSize(buffer, frame))
      this.acknowledged(frame.type, ackPacketId(buffer, frame), PACKET_TOO_LARGE);
    else this.control(decodePacket(version, buffer, frame, 'server'));
    return this.state !== 'closed';
  }

  private decode(buffer: Buffer, frame: Frame): Flaw | null {
    const { version, cutter, scan, publication } = this;
    checkFrame(version, frame, 'server');
    try {
      decodePublish(buffer, frame, version, scan, publication);
    } catch (error) {
      if (version < 5 || !(error instanceof ProtocolError) || error.reasonCode !== PROTOCOL_ERROR) throw error;
      // Brokers pass on properties that they do not check, such as a Response Topic with a wildcard.
      decodePublish(buffer, frame, 4, scan, publication);
      return { reason: 'payload-form', packetBytes: frame.end - frame.packetStart };
    }
    return cutter.oversize === 0 ? null : { reason: 'too-large', packetBytes: cutter.oversize };
  }

  private connack(buffer: Buffer, frame: Frame): void {
    const { version } = this;
    if (refusesVersion(buffer, frame)) {
      this.fail({
        kind: 'version',
        reason: 'refused by the remote broker, protocol version not supported',
        reasonCode: 0,
      });
      return;
    }
    const packet = frame.type === CONNACK ? decodePacket(version, buffer, frame, 'server') : null;
    if (packet?.type !== CONNACK) throw new ProtocolError(PROTOCOL_ERROR, `packet type ${frame.type} before CONNACK`);
    if (packet.reasonCode !== 0) {
      const reason = `refused by the remote broker, ${connackText(version, packet)}`;
      this.fail({ kind: 'refused', reason, reasonCode: packet.reasonCode });
      return;
    }
    this.limit(packet);
    this.state = 'open';
    this.roundTripMs = this.parts.clock.mono() - this.startedMs;
    // 3.1 has no Session Present flag; assume we got what we requested.
    this.events.opened(version === 3 ? !this.cleanStart : packet.sessionPresent);
  }

  private limit({ properties }: ConnackPacket): void {
    const announced = properties ?? {};
    const { maxPacketSize = 0, maxQos, retainAvailable } = this.options;
    if (this.version === 5) {
      this.receiveMaximum = Math.min(announced.receiveMaximum ?? PUBLISH_IDS, PUBLISH_IDS);
      this.identifiersAvailable = announced.subscriptionIdentifiersAvailable !== false;
    }
    const unlimited = Number.POSITIVE_INFINITY;
    this.maximumPacketSize = Math.min(maxPacketSize || unlimited, announced.maximumPacketSize ?? unlimited);
    this.maximumQos = Math.min(maxQos, announced.maximumQos ?? 2) as Qos;
    this.retainAvailable = retainAvailable && announced.retainAvailable !== false;
    // [MQTT-3.2.2-21]
    if (announced.serverKeepAlive !== undefined) this.keepAlive.intervalMs = announced.serverKeepAlive * 1000;
    followKeepAlive(this.connection, this.keepAlive.intervalMs / 1000);
  }

  private control(packet: ControlPacket): void {
    switch (packet.type) {
      case PUBACK:
      case PUBREC:
      case PUBCOMP:
        this.acknowledged(packet.type, packet.packetId, packet.reasonCode);
        return;
      case PUBREL:
      case UNSUBACK:
        this.events.acknowledged(packet.type, packet.packetId, 0);
        return;
      case SUBACK:
        this.events.acknowledged(SUBACK, packet.packetId, packet.reasonCodes[0] ?? 0x80);
        return;
      case PINGRESP:
        this.pingAnswered();
        return;
      case DISCONNECT: {
        const { reasonCode, properties } = packet;
        const text = properties?.reasonString === undefined ? '' : `: ${properties.reasonString}`;
        const reason = `disconnected by the remote broker, ${reasonText(reasonCode)}${text}`;
        this.fail({ kind: 'closed', reason, reasonCode });
        return;
      }
      default: {
        const what = packet.type === CONNACK ? 'a second CONNACK' : `packet type ${packet.type} from a server`;
        throw new ProtocolError(PROTOCOL_ERROR, what);
      }
    }
  }

  private acknowledged(type: number, packetId: number, reasonCode: number): void {
    this.keepAlive.acknowledged = true;
    this.events.acknowledged(type, packetId, reasonCode);
  }

  // ---- time and end

  private tick(): void {
    const { clock, turn } = this.parts;
    const nowMs = clock.mono();
    const moved = this.count();
    if (this.state === 'connecting') {
      if (nowMs - this.startedMs >= this.options.cancelTimeoutMs) this.abandon('no CONNACK in time');
      return;
    }
    // With a full send buffer, the system takes more only as the remote does. While paused, silence proves nothing.
    if ((this.congested && moved) || this.paused) this.keepAlive.heard = true;
    this.congested = this.writer.queuedBytes > 0;
    turn.enter();
    this.repeatPings(nowMs);
    const waits = this.events.tick(nowMs);
    if (this.open) {
      const aheadBytes = Math.min(this.written - this.confirmed, MARKER_BYTES + this.largestBytes);
      const verdict = this.keepAlive.poll(nowMs, waits, aheadBytes);
      if (verdict === 'dead') this.abandon('the remote broker does not answer');
      else if (verdict === 'ping') {
        // The deadlines of messages run only once the remote is known to have read them.
        this.pings.awaited ||= waits && this.pings.oldest !== undefined;
        this.ping(this.recounting);
      }
    }
    turn.leave();
  }

  private repeatPings(nowMs: number): void {
    const { pings } = this;
    for (let count = pings.tick(nowMs, this.roundTripMs); count > 0; count--) this.ping(true);
    const { oldest, silentSinceMs } = pings;
    this.ignoresPings =
      oldest !== undefined && nowMs - silentSinceMs >= PATIENCE_MS + slowLineMs(oldest.position - this.confirmed);
  }

  /** Brings the counters of wire bytes up to date. Returns whether any were sent since the last call. */
  count(): boolean {
    if (this.state === 'closed') return false;
    const sent = this.connection.sentBytes ?? this.written + this.pingBytes - this.writer.queuedBytes;
    const received = this.connection.receivedBytes ?? this.readBytes;
    const more = Math.max(0, sent - this.countedSent);
    this.line.sentBytes.value += more;
    this.line.receivedBytes.value += Math.max(0, received - this.countedReceived);
    this.countedSent += more;
    this.countedReceived = Math.max(received, this.countedReceived);
    return more > 0;
  }

  private gone({ by, error }: CloseReason): void {
    const reason =
      by === 'error' ? `the connection broke: ${error ?? 'unknown'}` : 'the remote broker closed the connection';
    this.fail({ kind: 'closed', reason, reasonCode: 0 });
  }

  /** @param disconnectCode reason code of a DISCONNECT for a 5.0 remote; null = send none */
  private fail(end: ConnectionEnd, disconnectCode: number | null = null): void {
    if (this.state === 'closed') return;
    if (disconnectCode !== null && this.version === 5 && this.state === 'open') {
      this.send({ type: DISCONNECT, reasonCode: disconnectCode, properties: null });
      this.writer.flush();
      this.finish();
      this.connection.end(1000);
    } else {
      this.finish();
      this.connection.destroy();
    }
    this.events.ended(this.foreign === null ? end : { ...end, foreign: this.foreign });
  }

  private finish(): void {
    this.count();
    this.state = 'closed';
    this.timer?.cancel();
    this.timer = null;
    this.writer.close();
  }
}

/** Beyond its message_size_limit, mosquitto answers with a reason code that PUBACK and PUBREC may not have. */
function refusesSize(buffer: Buffer, { type, bodyStart, end }: Frame): boolean {
  return (type === PUBACK || type === PUBREC) && end - bodyStart > 2 && buffer[bodyStart + 2] === PACKET_TOO_LARGE;
}
