// Connects one client to several upstreams, routed by topic. Dispatches packets from the client and the servers until
// one side ends. Serves a proxy that has `topics`.
//
//   PUBLISH:  client --> client-side.ts --> client-packets.ts --> publishes.ts --> leg.ts --> server
//             server --> leg.ts --> server-packets.ts --> arrivals.ts --> client-side.ts --> client
//
//   connecting --CONNACK from all initial servers (opening.ts)--> open --> over
//
// Sources: MQTT 5.0 sections 3.1, 3.2, 3.14, 4.8, 4.13; docs/features/proxy.md states the guarantees.

import { ProtocolError } from '../../../core/base/errors.ts';
import { boundedKey } from '../../../core/base/text/brief.ts';
import { type Frame, newFrame } from '../../../core/mqtt/codec/codec.ts';
import { decodeConnect, encodeConnack } from '../../../core/mqtt/codec/connect.ts';
import { readFrame } from '../../../core/mqtt/codec/frame.ts';
import { checkFrame } from '../../../core/mqtt/codec/packet.ts';
import { encodeDisconnect } from '../../../core/mqtt/codec/session.ts';
import type { ConnackPacket, ConnectPacket } from '../../../core/mqtt/packet.ts';
import { AUTH, CONNACK, CONNECT, DISCONNECT } from '../../../core/mqtt/packet-type.ts';
import {
  BAD_USER_NAME_OR_PASSWORD,
  KEEP_ALIVE_TIMEOUT,
  NOT_AUTHORIZED,
  PROTOCOL_ERROR,
  QUOTA_EXCEEDED,
  SERVER_SHUTTING_DOWN,
  SERVER_UNAVAILABLE,
  SESSION_TAKEN_OVER,
  UNSPECIFIED_ERROR,
} from '../../../core/mqtt/reason.ts';
import { followKeepAlive } from '../../../core/mqtt/tcp-keep-alive.ts';
import type { Connection } from '../../../core/transport/transport.ts';
import type { Status } from '../access-log.ts';
import type { Facts } from '../connect/facts.ts';
import type { ProxyHome } from '../home.ts';
import type { FilterGuard } from '../inspect/guard.ts';
import type { Out } from '../inspect/packet-stream.ts';
import type { ProxyRules } from '../rules.ts';
import type { Counts } from '../tally.ts';
import { Arrivals } from './arrivals.ts';
import { Attendance } from './attendance.ts';
import { ClientPackets } from './client-packets.ts';
import { ClientSide } from './client-side.ts';
import { copyOf } from './cutter.ts';
import { Deliveries } from './deliveries.ts';
import type { Ends, TopicCells } from './ends.ts';
import { outlives } from './greeting.ts';
import { ClientMemory } from './held.ts';
import type { Leg } from './leg.ts';
import type { LegOwner } from './leg-client.ts';
import { Legs } from './legs.ts';
import { Loan } from './loan.ts';
import { SplitOpening } from './opening.ts';
import { Publishes } from './publishes.ts';
import { JointRequests } from './requests.ts';
import { PacketRun } from './run.ts';
import { ServerPackets } from './server-packets.ts';
import type { TopicRules, UpstreamTable } from './table.ts';

export interface SplitSessionParts {
  readonly home: ProxyHome;
  readonly rules: ProxyRules;
  readonly topics: TopicRules;
  readonly client: Connection;
  readonly facts: Facts;
  /** Upstream of the route. */
  readonly upstream: string;
  /** The CONNECT for the route's upstream. */
  readonly connect: Buffer;
  /** Client id that the server got, null when it is the client's own. */
  readonly rewrittenId: string | null;
  /** Creates this client's filter, if it has one. */
  readonly guarding: (toServer: Out, toClient: Out, hold: (on: boolean) => void) => FilterGuard | null;
  /** Called once, when it ends by itself. */
  readonly onOver: (status: Status, reason: string) => void;
}

export class SplitSession implements Counts, Ends, LegOwner {
  readonly version: ConnectPacket['version'];
  readonly options: ProxyRules['options'];
  readonly table: UpstreamTable;
  readonly cells: TopicCells;
  readonly held: ClientMemory;
  readonly deliveries = new Deliveries();
  private state: 'connecting' | 'open' | 'over' = 'connecting';
  private readonly parts: SplitSessionParts;
  private readonly connect: ConnectPacket;
  private readonly key: string;
  private readonly loan: Loan;
  private readonly client: ClientSide;
  private readonly sessions: Legs;
  private readonly opening: SplitOpening;
  private readonly attendance: Attendance;
  private readonly publishes: Publishes;
  private readonly requests: JointRequests;
  private readonly clientPackets: ClientPackets;
  private readonly serverPackets: ServerPackets;
  private readonly upRun = new PacketRun<Leg>((leg, bytes) => leg.pass(bytes));
  private waitsForConnect = true;

  /** Throws ProtocolError if the CONNECT cannot be decoded. */
  constructor(parts: SplitSessionParts) {
    const { home, rules, topics, upstream } = parts;
    const { options } = rules;
    const { topicRouting } = options;
    this.parts = parts;
    this.options = options;
    const frame = newFrame();
    readFrame(parts.connect, 0, parts.connect.length, frame, parts.connect.length);
    const connect = decodeConnect(parts.connect, frame);
    this.connect = connect;
    this.version = connect.version;
    this.table = topics.table(upstream);
    this.cells = home.cells.topics;
    this.held = new ClientMemory(home.splitSessions.budget, topicRouting.maxHeldBytes, topicRouting.memoryBytes);
    this.key = `${upstream}\0${boundedKey(connect.clientId)}`;
    this.loan = new Loan(home.parts.transports.buffers);
    const { held, loan, table, deliveries, key } = this;
    this.client = this.makeClientSide();
    const onNoPool = (name: string): void => this.close(SERVER_UNAVAILABLE, `no upstream ${name}`);
    const legs = new Legs({ ...parts, options, table, connect, held, loan, owner: this, onNoPool });
    this.sessions = legs;
    const onOpen = (connack: ConnackPacket): void => this.open(connack);
    const { splitSessions } = home;
    this.opening = new SplitOpening({ connect, options, table, legs, deliveries, splitSessions, key, onOpen });
    const publishes = new Publishes(this);
    const requests = new JointRequests(this);
    const arrivals = new Arrivals(this, connect.properties?.receiveMaximum ?? 65_535);
    this.publishes = publishes;
    this.requests = requests;
    this.attendance = new Attendance({
      ends: this,
      home,
      opening: this.opening,
      publishes,
      requests,
      isConnecting: () => this.state === 'connecting',
      isOver: () => this.state === 'over',
      turnAway: (status, reason, code, answer) => {
        if (code !== 0) this.refuse(code, answer);
        this.finish(status, reason, null);
      },
    });
    this.clientPackets = new ClientPackets(this, publishes, requests, arrivals);
    this.serverPackets = new ServerPackets(this, publishes, requests, arrivals);
  }

  private makeClientSide(): ClientSide {
    const { client, guarding, home } = this.parts;
    followKeepAlive(client, this.connect.keepAlive);
    return new ClientSide({
      client,
      guarding,
      held: this.held,
      loan: this.loan,
      maxPacketBytes: this.options.topicRouting.maxPacketBytes,
      keepAliveMs: this.connect.keepAlive * 1000,
      idleTimeoutMs: this.options.idleTimeoutMs ?? 0,
      nowMs: home.parts.clock.mono(),
      take: (bytes, frame) => this.fromClient(bytes, frame),
      onDone: () => this.clientChunkDone(),
      onFull: (full) => {
        for (const leg of this.legs()) leg.hold(full);
      },
      onBroken: (error) => {
        this.upRun.flush();
        this.close(error.reasonCode, error.message);
      },
      // Data already received is still forwarded.
      onGone: (reason) => this.finish(200, reason, null),
    });
  }

  get isAccepted(): boolean {
    return this.state === 'open';
  }

  get bytesIn(): number {
    return this.client.bytesIn;
  }

  get bytesOut(): number {
    return this.client.bytesOut;
  }

  /** Addresses that were dialled. */
  get tried(): readonly string[] {
    return this.sessions.tried;
  }

  /** `bytes` is the CONNECT and anything read after it. */
  start(bytes: Buffer): void {
    this.client.attach();
    if (this.version === 3 && this.connect.username?.includes('\ufffd') === true) {
      // Only 3.1 allows a user name that is not valid UTF-8, and re-encoding would corrupt it.
      this.refuse(BAD_USER_NAME_OR_PASSWORD, null);
      this.finish(400, 'username is not well-formed UTF-8', null);
      return;
    }
    this.opening.begin();
    this.client.begin(bytes);
  }

  /** Called periodically: enforces the keep alive and idle timeouts. */
  sweep(nowMs: number): void {
    for (const leg of this.legs()) leg.sweep(nowMs);
    if (this.state !== 'open') return;
    const silence = this.client.sweep(nowMs);
    if (silence !== null) this.close(silence === 'idle' ? UNSPECIFIED_ERROR : KEEP_ALIVE_TIMEOUT, silence);
  }

  /** Ends all connections after pending writes. Resolves when the client has disconnected. */
  stop(): Promise<void> {
    this.leave(null);
    return this.client.end();
  }

  destroy(): void {
    this.leave(null);
    for (const leg of this.legs()) leg.destroy();
    this.client.destroy();
  }

  /** Another connection has taken over the client id. */
  takenOver(): void {
    this.close(SESSION_TAKEN_OVER, 'taken over');
  }

  // ---- Ends

  leg(index: number): Leg | null {
    return this.state === 'over' ? null : this.sessions.at(index);
  }

  legs(): readonly Leg[] {
    return this.sessions.all;
  }

  toClient(bytes: Buffer): void {
    this.client.send(bytes);
  }

  passToClient(bytes: Buffer, start: number, end: number): void {
    this.client.pass(bytes, start, end);
  }

  passToServer(leg: Leg, bytes: Buffer, start: number, end: number): void {
    this.upRun.add(leg, bytes, start, end);
  }

  flushToServers(): void {
    this.upRun.flush();
  }

  close(code: number, reason: string): void {
    if (this.state === 'over') return;
    if (this.state === 'connecting') this.refuse(code, null);
    // [MQTT-4.13.1-1]
    else if (this.version === 5)
      this.toClient(encodeDisconnect(5, { type: DISCONNECT, reasonCode: code, properties: null }));
    this.finish(code === SESSION_TAKEN_OVER || code === KEEP_ALIVE_TIMEOUT ? 200 : statusOf(code), reason, null);
  }

  over(reason: string, disconnect: Buffer | null): void {
    this.finish(200, reason, disconnect);
  }

  // ---- packets of the client

  /** Handles one client packet; false defers it until the servers have answered. */
  private fromClient(bytes: Buffer, frame: Frame): boolean {
    if (this.state === 'open') this.clientPackets.take(bytes, frame);
    else if (this.state === 'connecting') return this.beforeConnack(bytes, frame);
    return true;
  }

  /** Before CONNACK: skips the CONNECT (each server gets its own) and forwards the client's AUTH packets. */
  private beforeConnack(bytes: Buffer, frame: Frame): boolean {
    if (frame.type === CONNECT && this.waitsForConnect) {
      this.waitsForConnect = false;
      return true;
    }
    if (frame.type === CONNECT) throw new ProtocolError(PROTOCOL_ERROR, 'CONNECT twice'); // [MQTT-3.1.0-2]
    if (frame.type !== AUTH || this.version < 5) return false;
    this.sessions.home?.pass(copyOf(bytes, frame));
    return true;
  }

  private clientChunkDone(): void {
    this.upRun.flush();
    if (this.state === 'open') this.sessions.go();
  }

  // ---- packets of servers

  fromServer(leg: Leg, bytes: Buffer, frame: Frame): boolean {
    const { serverPackets } = this;
    checkFrame(this.version, frame, 'server');
    if (this.state === 'connecting') return serverPackets.early(leg, bytes, frame);
    if (this.state === 'open') return serverPackets.take(leg, bytes, frame);
    serverPackets.late(leg, bytes, frame);
    return true;
  }

  awaitsRelease(leg: Leg): boolean {
    return this.deliveries.hasQos2(leg.index);
  }

  chunkDone(): void {
    this.client.flush();
  }

  // ---- servers that come and go

  legReached(leg: Leg): boolean {
    return this.state !== 'connecting' || this.opening.reached(leg);
  }

  legUp(leg: Leg, answer: ConnackPacket, again: boolean): void {
    if (this.state === 'over') return;
    if (this.client.isFull) leg.hold(true);
    this.attendance.up(leg, answer, again);
  }

  legRefused(leg: Leg, answer: ConnackPacket): void {
    if (this.state !== 'over') this.attendance.refused(leg, answer);
  }

  legLost(leg: Leg, reason: string, broken: boolean): void {
    if (this.state !== 'over') this.attendance.lost(leg, reason, broken);
  }

  legFull(full: boolean): void {
    this.client.serverFull(full);
  }

  outOfMemory(): void {
    this.close(QUOTA_EXCEEDED, 'too much memory');
  }

  // ---- CONNACK

  /** Called when all initial servers have answered. */
  private open(connack: ConnackPacket): void {
    const { client, connect, publishes } = this;
    const { maxPacketBytes } = this.options.topicRouting;
    const { properties } = connack;
    const { splitSessions } = this.parts.home;
    // Ends the client's previous connection, which hands over its unfinished deliveries.
    if (connect.clientId !== '') splitSessions.enter(this.key, this);
    this.opening.recall();
    publishes.aliasMaximum = properties?.topicAliasMaximum ?? 0;
    if (this.version === 5) publishes.receiveMaximum = properties?.receiveMaximum ?? 65_535;
    // [MQTT-3.2.2-21]
    if (properties?.serverKeepAlive !== undefined) client.silence.keepAliveMs = properties.serverKeepAlive * 1000;
    if (this.parts.facts.clientId === '' && this.parts.rewrittenId !== null && properties !== null)
      properties.assignedClientIdentifier ??= this.parts.rewrittenId;
    this.state = 'open';
    this.toClient(encodeConnack(this.version, connack));
    if (this.version === 5) client.go(properties?.maximumPacketSize ?? maxPacketBytes);
    else client.go(splitSessions.largestKnown(this.table.upstreams, maxPacketBytes));
    this.sessions.go();
  }

  private refuse(code: number, answer: ConnackPacket | null): void {
    const { options, version } = this;
    if (answer === null && options.reject !== 'connack') return;
    const refusal = {
      type: CONNACK,
      sessionPresent: false,
      reasonCode: code,
      properties: answer?.properties ?? null,
    } as const;
    this.client.answer(encodeConnack(version, refusal));
  }

  // ---- the end

  private finish(status: Status, reason: string, disconnect: Buffer | null): void {
    if (this.state === 'over') return;
    this.leave(disconnect);
    void this.client.end();
    this.parts.onOver(status, reason);
  }

  private leave(disconnect: Buffer | null): void {
    if (this.state === 'over') return;
    this.upRun.flush();
    this.client.leave();
    this.state = 'over';
    this.publishes.stop();
    this.requests.stop();
    this.parts.home.splitSessions.leave(this.key, this);
    if (this.connect.clientId !== '' && outlives(this.connect)) this.opening.remember();
    for (const leg of this.legs()) leg.finish(disconnect);
  }
}

function statusOf(code: number): Status {
  return code === NOT_AUTHORIZED ? 403 : code === SERVER_SHUTTING_DOWN ? 502 : 400;
}
