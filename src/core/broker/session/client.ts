// One MQTT connection: dispatches each packet to its current phase. This is the only place that turns a ProtocolError
// into a response. reader.ts frames the packets; ConnectPhase (connect/phase.ts) handles them until CONNACK, Served
// (served.ts) afterwards.

import { Writer } from '../../base/bytes/writer.ts';
import { errorText, ProtocolError } from '../../base/errors.ts';
import { logRefusal } from '../../base/log/refusals.ts';
import { brief } from '../../base/text/brief.ts';
import { cutText } from '../../base/text/cut.ts';
import type { Frame } from '../../mqtt/codec/codec.ts';
import { ConnectError, encodeRefusal } from '../../mqtt/codec/connect.ts';
import { hintFor } from '../../mqtt/codec/hint.ts';
import { decodePacket } from '../../mqtt/codec/packet.ts';
import { encodeDisconnect } from '../../mqtt/codec/session.ts';
import { Hold } from '../../mqtt/message.ts';
import type { ConnectPacket } from '../../mqtt/packet.ts';
import { DISCONNECT } from '../../mqtt/packet-type.ts';
import {
  IMPLEMENTATION_SPECIFIC_ERROR,
  PROTOCOL_ERROR,
  QUOTA_EXCEEDED,
  SERVER_SHUTTING_DOWN,
  SESSION_TAKEN_OVER,
  UNSPECIFIED_ERROR,
} from '../../mqtt/reason.ts';
import { followKeepAlive } from '../../mqtt/tcp-keep-alive.ts';
import type { CloseReason, Connection } from '../../transport/transport.ts';
import type { DueClose, ListenerContext } from '../broker.ts';
import { reportBadPacket } from './bad-packet.ts';
import type { Opened } from './connect/opening.ts';
import type { Arriving } from './connect/phase.ts';
import { ConnectPhase } from './connect/phase.ts';
import type { Departure, ServedPeer } from './peer.ts';
import { type PacketHandler, Reader } from './reader.ts';
import type { Registry } from './registry.ts';
import { Served } from './served.ts';
import type { Core } from './session.ts';
import { Stall } from './stall.ts';
import type { Session } from './state.ts';

/** Reasons are truncated: they may quote a 64 KB topic, which alone fills an MQTT string. */
const REASON_CHARACTERS = 200;

/** The engine's callbacks, shared by all clients. */
export interface ClientEvents {
  /** The client has been admitted. */
  opened(session: Session): void;
  /** Called once for every admitted client. */
  closed(session: Session, reason: string, reasonCode: number): void;
  /** Once for every connection. */
  gone(client: Client): void;
}

export class Client implements Arriving, ServedPeer, PacketHandler {
  readonly connection: Connection;
  readonly listener: ListenerContext;
  readonly writer: Writer;
  private state: 'connect' | 'open' | 'closed' = 'connect';
  private readonly core: Core;
  private readonly registry: Registry;
  private readonly events: ClientEvents;
  private readonly reader: Reader;
  private readonly stall = new Stall();
  private startedMs: number;
  /** Between CONNECT and CONNACK. */
  private phase: ConnectPhase | null = null;
  /** From CONNACK on. */
  private served: Served | null = null;
  /** Publish the will on close, unless a DISCONNECT cancelled it. */
  private withWill = true;
  private takenOver = false;
  private closeReason = 'closed by the peer';
  private closeCode = UNSPECIFIED_ERROR;

  constructor(core: Core, registry: Registry, connection: Connection, listener: ListenerContext, events: ClientEvents) {
    this.core = core;
    this.registry = registry;
    this.connection = connection;
    this.listener = listener;
    this.events = events;
    this.startedMs = core.clock.mono();
    this.writer = new Writer(core.turn, core.pool, connection, () => this.roomCame());
    this.reader = new Reader(core, connection, this);
  }

  start(): void {
    this.connection.onClose((reason) => this.closed(reason));
    this.reader.start();
  }

  isOpen(): boolean {
    return this.state === 'open';
  }

  isClosed(): boolean {
    return this.state === 'closed';
  }

  get departure(): Departure | null {
    return this.reader.ended;
  }

  /** Stops reading. Resolves when everything read has been acknowledged, or the connection closes. */
  lastAnswers(): Promise<void> {
    this.reader.close();
    this.connection.pause();
    return this.served?.acks.emptied() ?? Promise.resolve();
  }

  /** Goes on reading its other packets, such as acknowledgements. */
  ignorePublishes(): void {
    this.reader.ignoresPublishes = true;
  }

  get onlyPublishes(): boolean {
    return this.served?.session.subscriptions.size === 0 && !this.behind;
  }

  /** Whether a stop would lose messages that wait for it. */
  get behind(): boolean {
    return this.isOpen() && (this.connection.queuedBytes > 0 || this.served?.session.outbox.unsaved === true);
  }

  get owesAcknowledgements(): boolean {
    return this.isOpen() && (this.served?.session.outbox.inflightCount ?? 0) > 0;
  }

  get hasStoredSession(): boolean {
    return this.served?.session.outbox.durable === true;
  }

  /** Restarts all timeouts after the gateway itself has stalled. */
  excuse(nowMs: number): void {
    this.startedMs = nowMs;
    this.reader.heardMs = nowMs;
    this.stall.excuse();
  }

  /** Called periodically: refuses a late CONNECT, and adds a client that is idle or stalled too long to `closes`. */
  check(nowMs: number, closes: DueClose<Session>[]): void {
    if (this.served === null) {
      const limitMs = this.listener.connectTimeoutMs;
      if (limitMs > 0 && nowMs - this.startedMs > limitMs) this.refuse('no CONNECT in time');
      return;
    }
    const { session } = this.served;
    const due = this.served.due(this.reader.suspended ? 0 : nowMs - this.reader.heardMs);
    if (due !== null) {
      closes.push({ session, ...due });
      return;
    }
    const { outbox, sendTimeoutMs } = this.core.limits;
    const overflows = session.outbox.backlogBytes > 0;
    const full = overflows || (outbox.writeBuffer > 0 && this.writer.queuedBytes >= outbox.writeBuffer);
    if (this.stall.lasts(nowMs, full, this.connection, sendTimeoutMs))
      closes.push({ session, reasonCode: QUOTA_EXCEEDED, why: 'the client does not read' });
  }

  suspend<T>(promise: Promise<T>, then: (value: T) => void): void {
    this.reader.suspend(promise, then);
  }

  /** Sends a packet; one that exceeds the client's maximum size disconnects it instead [MQTT-3.1.2-24]. */
  send(packet: Buffer): void {
    if (this.writer.closed) return;
    if (packet.length <= this.maximumPacketSize) this.writer.append(packet, 0, packet.length);
    else if (this.state === 'open')
      this.disconnect(IMPLEMENTATION_SPECIFIC_ERROR, 'the answer is larger than the client accepts');
  }

  private get maximumPacketSize(): number {
    return (this.served ?? this.phase)?.maximumPacketSize ?? Number.POSITIVE_INFINITY;
  }

  private roomCame(): void {
    if (this.state === 'closed') return;
    this.served?.session.outbox.pump();
    this.stall.moved(this.writer, this.core.limits.outbox.writeBuffer);
  }

  // ---- from connect/phase.ts

  opened({ session }: Opened, connack: Buffer): void {
    const { phase, core } = this;
    if (phase === null) return;
    this.served = new Served(this, phase);
    this.phase = null;
    this.state = 'open';
    this.send(connack);
    followKeepAlive(this.connection, session.keepAlive);
    core.stats.connects++;
    core.stats.connected++;
    this.served.meter();
    this.reader.inbound = this.served;
    const { version, cleanStart } = phase.packet;
    core.log('info', 'CLI-CONNECT', {
      clientId: session.clientId,
      username: session.identity.username,
      remote: this.connection.remote,
      listener: this.listener.name,
      version,
      cleanStart,
      keepAlive: session.keepAlive,
    });
    this.events.opened(session);
    this.served.attach(phase);
  }

  /** Applies changed quotas. */
  meter(): void {
    this.served?.meter();
  }

  turnedAway(): void {
    this.withWill = false;
    this.finish();
  }

  // ---- ends

  disconnect(reasonCode: number, why: string, withWill = true): void {
    if (this.state === 'closed') return;
    if (reasonCode === SERVER_SHUTTING_DOWN) this.served?.session.outbox.flush();
    this.closeReason = why;
    this.closeCode = reasonCode;
    this.withWill = withWill;
    if (this.served?.version === 5) {
      // A reason string is always allowed in DISCONNECT (MQTT 5.0 section 3.1.2.11.7), where it fits [MQTT-3.14.2-3].
      const properties = reasonCode >= 0x80 ? { reasonString: cutText(why, REASON_CHARACTERS) } : null;
      const told = encodeDisconnect(5, { type: DISCONNECT, reasonCode, properties });
      const bare = encodeDisconnect(5, { type: DISCONNECT, reasonCode, properties: null });
      const packet = told.length > this.maximumPacketSize ? bare : told;
      if (packet.length <= this.maximumPacketSize) this.writer.append(packet, 0, packet.length);
    }
    this.finish();
  }

  takeOver(continued: boolean): void {
    this.takenOver = continued;
    this.disconnect(SESSION_TAKEN_OVER, 'another connection has the same client id');
  }

  leaves(reasonCode: number, withWill: boolean, afterCommit: boolean): void {
    this.closeReason = 'disconnected';
    this.closeCode = reasonCode;
    this.withWill = withWill;
    // Detach from the session now, so that a failure during the commit does not count as a lost connection.
    this.finish(!afterCommit);
    if (!afterCommit) return;
    const hold = new Hold(this.core.newConnections.delayMs);
    this.core.journal.barrierAll(hold);
    this.core.newConnections.add(hold);
    hold.whenDone(() => this.connection.end());
  }

  private finish(endConnection = true): void {
    const { served } = this;
    const session = served?.session ?? this.phase?.session ?? null;
    this.state = 'closed';
    this.writer.flush();
    this.writer.close();
    served?.close();
    this.reader.close();
    if (endConnection) this.connection.end();
    this.events.gone(this);
    if (session === null || session.client !== this) return;
    if (served === null) {
      // Admitted, but closed before CONNACK. Any older will is no longer pending, so this one is due.
      this.registry.close(session, this.withWill, this.takenOver);
      return;
    }
    this.core.stats.connected--;
    this.core.stats.disconnects++;
    session.lastError = this.closeCode >= 0x80 ? this.closeReason : session.lastError;
    this.core.log('info', 'CLI-DISCONNECT', {
      clientId: session.clientId,
      remote: this.connection.remote,
      reason: this.closeReason,
      reasonCode: this.closeCode,
    });
    this.registry.close(session, this.withWill, this.takenOver);
    this.events.closed(session, this.closeReason, this.closeCode);
  }

  private closed(reason: CloseReason): void {
    if (this.state === 'closed') return;
    this.closeReason = reason.by === 'error' ? `connection lost: ${reason.error ?? 'unknown'}` : 'closed by the peer';
    this.closeCode = UNSPECIFIED_ERROR;
    this.core.turn.enter();
    this.finish();
    this.core.turn.leave();
  }

  /** Closes a connection that has not been admitted. */
  private refuse(why: string): void {
    this.core.stats.refused++;
    logRefusal(this.core.log, { remote: this.connection.remote, listener: this.listener.name, reason: why });
    this.finish();
  }

  // ---- from reader.ts

  /** Handles any packet before admission, and all but PUBLISH afterwards. */
  packet(buffer: Buffer, frame: Frame): void {
    const { served, phase } = this;
    if (served !== null) served.packet(buffer, frame);
    else if (phase !== null) phase.early(buffer, frame);
    else this.connect(decodePacket(4, buffer, frame) as ConnectPacket);
  }

  moreAcks(buffer: Buffer, at: number, end: number): number {
    return this.served === null ? at : this.served.moreAcks(buffer, at, end);
  }

  private connect(packet: ConnectPacket): void {
    this.reader.fresh = false;
    this.phase = new ConnectPhase(this.core, this.registry, this, packet);
    this.phase.run();
  }

  maxBytes(): number {
    const { maxPacketSize, maxConnectSize } = this.core.limits;
    const packet = maxPacketSize === 0 ? Number.POSITIVE_INFINITY : maxPacketSize;
    const granted = this.served?.granted?.maxPacketSize ?? packet;
    if (this.state === 'open') return granted === 0 ? Number.POSITIVE_INFINITY : Math.max(packet, granted);
    return maxConnectSize === 0 ? packet : Math.min(packet, maxConnectSize);
  }

  notMqtt(buffer: Buffer, at: number, end: number): never {
    const hint = hintFor(buffer, at, end);
    this.core.log('warn', 'CON-NOT-MQTT', { remote: this.connection.remote, listener: this.listener.name, hint });
    throw new ProtocolError(PROTOCOL_ERROR, `the first packet is not CONNECT: ${hint}`); // [MQTT-3.1.0-1]
  }

  /** Resolves when the client has read its pending output; null if that is within the limit. */
  room(): Promise<void> | null {
    return this.stall.room(this.writer, this.core.limits.outbox.writeBuffer);
  }

  get sourceName(): string {
    return this.served === null ? 'admitting new clients' : `client ${brief(this.served.session.clientId, 128)}`;
  }

  held(ms: number): void {
    this.core.stats.held++;
    this.core.log('warn', 'CLI-HELD', {
      clientId: this.served?.session.clientId,
      remote: this.connection.remote,
      ms: Math.round(ms),
    });
  }

  fail(error: unknown): void {
    if (this.state === 'closed') return;
    if (!(error instanceof ProtocolError)) {
      this.core.log('error', 'GW-INTERNAL', {
        error: errorText(error),
        stack: error instanceof Error ? error.stack : undefined,
      });
      this.disconnect(UNSPECIFIED_ERROR, 'internal error');
      return;
    }
    this.core.stats.protocolErrors++;
    if (this.served !== null) {
      reportBadPacket(this.core, this.served.session.clientId, this.connection.remote, error);
      this.disconnect(error.reasonCode, error.message);
      return;
    }
    const answer = error instanceof ConnectError ? encodeRefusal(error) : null;
    if (answer !== null) this.send(answer);
    this.refuse(error.message);
  }
}
