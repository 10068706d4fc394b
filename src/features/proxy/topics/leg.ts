// One client's session with one of its servers. Dialed on demand, opened with the client's CONNECT, and reconnected
// after a loss if the options allow.
//
//   idle --open()--> dialing --reached--> greeting --CONNACK 0--> open --lost--> down --after a delay--> dialing
//                       '----not reached----> down      '--CONNACK > 0--> refused          finish(): drained, then over
//
// Sources: MQTT 5.0 sections 3.1.2.10 (keep alive), 4.4 (retransmission), 4.9 (Receive Maximum).
import type { Timer } from '../../../core/base/clock.ts';
import { ProtocolError } from '../../../core/base/errors.ts';
import type { Cell } from '../../../core/base/metrics.ts';
import { ackPacketId, encodeAck } from '../../../core/mqtt/codec/ack.ts';
import type { Frame } from '../../../core/mqtt/codec/codec.ts';
import { decodeConnack, encodeConnect } from '../../../core/mqtt/codec/connect.ts';
import { encodePing } from '../../../core/mqtt/codec/session.ts';
import { AUTH, CONNACK, PINGREQ, PUBCOMP, PUBREL } from '../../../core/mqtt/packet-type.ts';
import { PROTOCOL_ERROR, QUOTA_EXCEEDED } from '../../../core/mqtt/reason.ts';
import type { Connection } from '../../../core/transport/transport.ts';
import type { ProxyParts } from '../proxy.ts';
import { Dialing } from '../upstream/dialing.ts';
import type { Pool } from '../upstream/pool.ts';
import { Cutter } from './cutter.ts';
import { DeferredMessages } from './deferred.ts';
import { outlives } from './greeting.ts';
import type { LegClient } from './leg-client.ts';
import { ID_COUNT, isQos2, ServerOutbox } from './outbox.ts';
import { Outlet } from './outlet.ts';
import { Pings } from './pings.ts';
import { Retries } from './retries.ts';
import { StaleIdentifiers } from './stale.ts';

export interface LegParts extends LegClient {
  /** Index of the upstream in the table. */
  readonly index: number;
  readonly pool: Pool;
  readonly proxy: ProxyParts;
  /** This process has no file descriptors left. */
  readonly onShortage: () => void;
  /** Gauge of open sessions. */
  readonly sessions: Cell;
  /** Counts packets that were still queued at the end. */
  readonly refused: Cell;
  /** Addresses that were dialled, for the access log. */
  readonly tried: string[];
}

export type LegState = 'idle' | 'dialing' | 'greeting' | 'open' | 'down' | 'refused' | 'over';

export class Leg {
  state: LegState = 'idle';
  readonly index: number;
  /** Queued and unacknowledged packets. */
  readonly outbox: ServerOutbox;
  /** The server's maximum packet size. */
  maxPacketBytes = 268_435_460;
  /** The server has read CONNECT and closed without CONNACK. */
  closedUnanswered = false;
  private readonly parts: LegParts;
  private readonly deferred: DeferredMessages;
  private dialing: Dialing | null = null;
  private server: Connection | null = null;
  private outlet: Outlet | null = null;
  private cutter: Cutter | null = null;
  /** Releases the server to its pool. */
  private giveBack: (() => void) | null = null;
  private timer: Timer | null = null;
  /** Bounds the time after finish(). */
  private deadline: Timer | null = null;
  private readonly pings = new Pings();
  private greeted = false;
  /** The split session has ended with this DISCONNECT, or without one (null). */
  private disconnect: Buffer | null | undefined = undefined;
  private readonly retries = new Retries();
  private stale: StaleIdentifiers | null = null;
  /** Reasons to pause the server: the client is backed up, or a packet is deferred until the client acknowledges. */
  private clientFull = false;
  private waitsForClient = false;

  constructor(parts: LegParts) {
    this.parts = parts;
    this.index = parts.index;
    this.deferred = new DeferredMessages(this, parts.owner, parts.held);
    this.outbox = new ServerOutbox(parts.held, parts.options.topicRouting.lost === 'wait', (full) =>
      parts.owner.legFull(full),
    );
  }

  /** Whether the server keeps the session without a connection. */
  get persistent(): boolean {
    return outlives(this.parts.connect);
  }

  /** Dials, unless already started. */
  open(): void {
    if (this.state !== 'idle') return;
    this.state = 'dialing';
    void this.dial();
  }

  // ---- to the server

  /** Sends packets without tracking them, so they may be lost with the connection. Requires isReady. */
  pass(bytes: Buffer): void {
    this.pings.sent();
    this.outlet?.write(bytes);
  }

  /** Open with an empty queue, so pass() preserves order. */
  get isReady(): boolean {
    return this.state === 'open' && this.outbox.waitingCount === 0;
  }

  /** Whether a packet with this first byte can be sent now. Above QoS 0, note() it first. */
  takes(first: number): boolean {
    return this.isReady && !this.outbox.mustWait(first);
  }

  /** The server may have a session that the client has discarded. `open`: QoS 2 identifiers known to be in it. */
  outlivedClient(open: number[]): void {
    this.stale = new StaleIdentifiers(open);
    if (this.state === 'open') this.freeStale();
  }

  /** Records a packet with an identifier, which must be sent next. False if out of memory. */
  note(bytes: Buffer, packetId: number): boolean {
    if (!this.outbox.note(bytes, packetId)) return false;
    if (this.stale !== null && isQos2(bytes[0]) && this.stale.mustFree(packetId)) this.free(packetId);
    return true;
  }

  /** Sends an acknowledgement. It bypasses the queue and is valid only on the current connection. */
  acknowledge(bytes: Buffer): void {
    if (this.state === 'open') this.pass(bytes);
  }

  /** Sends or queues a client packet; `packetId` is 0 for QoS 0. False if out of memory. */
  send(bytes: Buffer, packetId: number): boolean {
    return this.takes(bytes[0]) ? this.transmit(bytes, packetId) : this.outbox.put(bytes, packetId);
  }

  /** Forwards the client's PUBREL. */
  release(packetId: number, bytes: Buffer): void {
    this.outbox.release(packetId);
    this.acknowledge(bytes);
  }

  /** Records an acknowledgement from the server. */
  acknowledged(type: number, packetId: number, code: number): void {
    const { outbox } = this;
    outbox.acknowledged(type, packetId, code);
    if (outbox.waitingCount > 0) this.drain();
  }

  /** Pauses the server while the client is backed up. */
  hold(on: boolean): void {
    this.clientFull = on;
    this.regulate();
  }

  /** Resumes with the packets that fromServer() deferred. */
  go(): void {
    if (!this.deferred.isEmpty) this.guarded(() => this.deferred.drain());
    const { cutter } = this;
    if (cutter === null || !cutter.isBlocked) return;
    this.waitsForClient = false;
    this.guarded(() => cutter.go());
    this.regulate();
  }

  // ---- the end

  /** Sends the queue, then closes: with `disconnect`, or else as if the connection were lost. */
  finish(disconnect: Buffer | null): void {
    const onItsWay = this.state === 'dialing' || this.state === 'greeting';
    if (this.state !== 'open' && !(onItsWay && this.outbox.waitingCount > 0)) {
      this.destroy();
      return;
    }
    this.deadline = this.parts.proxy.clock.after(this.parts.options.connectTimeoutMs, () => this.destroy());
    this.disconnect = disconnect;
    this.deferred.clear();
    this.hold(false);
    if (this.state === 'open') this.drain();
    // The acknowledgements that the queue needs may be behind a message that waited for the client.
    this.go();
  }

  /** Closes it at once. */
  destroy(): void {
    if (this.state === 'over') return;
    this.timer?.cancel();
    this.deadline?.cancel();
    this.dialing?.giveUp();
    this.leave();
    this.parts.refused.value += this.outbox.waitingCount;
    this.outbox.drop();
    this.state = 'over';
  }

  /** Called periodically: pings a server that has had no traffic, and drops one that does not answer. */
  sweep(nowMs: number): void {
    if (this.state !== 'open') return;
    const due = this.pings.due(nowMs, !this.clientFull && !this.waitsForClient);
    if (due === 'ping') this.outlet?.write(encodePing(PINGREQ));
    else if (due === 'dead') this.lost('the server does not answer', false);
  }

  ponged(): void {
    this.pings.answered();
  }

  // ---- inside

  /** Never rejects. */
  private async dial(): Promise<void> {
    const { pool, client, proxy, facts, options, tried } = this.parts;
    const dialing = new Dialing(pool, client, proxy.clock);
    this.dialing = dialing;
    const reached = await dialing.reach(facts, options);
    this.dialing = null;
    if (dialing.outOfDescriptors) this.parts.onShortage();
    for (const address of dialing.tried) if (!tried.includes(address)) tried.push(address);
    if (this.state !== 'dialing') {
      reached?.server.destroy();
      reached?.release();
      return;
    }
    if (reached === null) {
      this.lost('no server can be reached', false);
      return;
    }
    this.giveBack = reached.release;
    this.server = reached.server;
    if (this.parts.owner.legReached(this)) this.greet();
  }

  /** Sends CONNECT to the server that has been reached. */
  greet(): void {
    const { connect, held, loan, options, owner, proxy } = this.parts;
    const { server } = this;
    if (server === null || this.state !== 'dialing') return;
    this.state = 'greeting';
    const outlet: Outlet = new Outlet(server, loan, (full) => {
      if (this.outlet === outlet) owner.legFull(full);
    });
    this.outlet = outlet;
    const cutter = new Cutter(
      options.topicRouting.maxPacketBytes,
      held,
      (bytes, frame) => this.packet(bytes, frame),
      () => owner.chunkDone(),
    );
    this.cutter = cutter;
    this.waitsForClient = false;
    const here = (): boolean => this.server === server;
    server.onEnd(() => here() && this.closed());
    server.onClose(({ by }) => {
      if (!here()) return;
      if (by === 'error') this.lost('server connection lost', false);
      else this.closed();
    });
    loan.read(server, (chunk) => {
      if (!here()) return;
      this.guarded(() => cutter.push(chunk));
      if (cutter.isBlocked) loan.kept = true;
    });
    this.timer = proxy.clock.after(options.connectTimeoutMs, () => this.lost('no CONNACK in time', false));
    // A reconnect resumes a persistent session. Before 5.0, a session is either always clean or never.
    const again = this.greeted && this.persistent;
    outlet.write(encodeConnect(again ? { ...connect, cleanStart: false } : connect));
  }

  private guarded(work: () => void): void {
    try {
      work();
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      if (error.reasonCode === QUOTA_EXCEEDED) this.parts.owner.outOfMemory();
      else this.lost(`server: ${error.message}`, true);
    }
  }

  private packet(bytes: Buffer, frame: Frame): boolean {
    const { owner, connect } = this.parts;
    if (this.state === 'greeting') {
      if (frame.type === AUTH && connect.version === 5) return owner.fromServer(this, bytes, frame);
      this.greeting(bytes, frame);
      return true;
    }
    if (frame.type === PUBCOMP && this.stale?.isAnswer(ackPacketId(bytes, frame))) return true;
    // Also runs after the split session has ended: acknowledgements still let queued packets through.
    const taken = this.deferred.offer(bytes, frame);
    if (!taken) {
      this.waitsForClient = true;
      this.regulate();
    }
    return taken;
  }

  private regulate(): void {
    if (this.clientFull || this.waitsForClient) this.server?.pause();
    else this.server?.resume();
  }

  private greeting(bytes: Buffer, frame: Frame): void {
    const { owner, connect, proxy } = this.parts;
    if (frame.type !== CONNACK) throw new ProtocolError(PROTOCOL_ERROR, 'no CONNACK');
    const answer = decodeConnack(bytes, frame, connect.version);
    this.timer?.cancel();
    if (answer.reasonCode !== 0) {
      this.leave();
      this.state = 'refused';
      if (this.disconnect === undefined) owner.legRefused(this, answer);
      else this.destroy();
      return;
    }
    const again = this.greeted;
    this.greeted = true;
    this.state = 'open';
    const nowMs = proxy.clock.mono();
    this.retries.opened(nowMs);
    this.outbox.receiveMaximum = answer.properties?.receiveMaximum ?? ID_COUNT;
    this.maxPacketBytes = answer.properties?.maximumPacketSize ?? 268_435_460;
    this.pings.begin((answer.properties?.serverKeepAlive ?? connect.keepAlive) * 1000, nowMs);
    this.parts.sessions.value++;
    this.freeStale();
    owner.legUp(this, answer, again);
    if (this.state !== 'open') return;
    for (const bytes of this.outbox.again(connect.version)) this.pass(bytes);
    this.drain();
    this.outbox.settle();
  }

  private freeStale(): void {
    for (const packetId of this.stale?.due() ?? []) this.free(packetId);
  }

  private free(packetId: number): void {
    this.pass(encodeAck(this.parts.connect.version, PUBREL, packetId));
  }

  private transmit(bytes: Buffer, packetId: number): boolean {
    if (packetId !== 0 && !this.note(bytes, packetId)) return false;
    this.pass(bytes);
    return true;
  }

  private drain(): void {
    while (this.state === 'open') {
      const next = this.outbox.next();
      if (next === null) break;
      // Cannot fail: next() has just released this memory.
      this.transmit(next.bytes, next.packetId);
    }
    if (this.disconnect === undefined || this.state !== 'open') return;
    if (this.outbox.waitingCount > 0) return;
    const { server, disconnect } = this;
    if (disconnect !== null) this.outlet?.write(disconnect);
    this.deadline?.cancel();
    this.leave(server);
    this.outbox.drop();
    this.state = 'over';
  }

  private closed(): void {
    this.closedUnanswered = this.state === 'greeting';
    this.lost('closed by server', false);
  }

  private lost(reason: string, broken: boolean): void {
    const { clock } = this.parts.proxy;
    const wasOpen = this.state === 'open';
    this.timer?.cancel();
    this.leave();
    if (this.disconnect !== undefined) {
      this.destroy();
      return;
    }
    this.state = 'down';
    const pointless = wasOpen && this.retries.lost(clock.mono());
    this.parts.owner.legLost(this, reason, broken || pointless);
    if ((this.state as LegState) !== 'down') return;
    this.timer = clock.after(this.retries.nextMs(), () => {
      this.state = 'dialing';
      void this.dial();
    });
  }

  /** Releases the connection: gracefully if `ending` is given, otherwise immediately. */
  private leave(ending: Connection | null = null): void {
    const { server, giveBack, outlet } = this;
    if (this.state === 'open') this.parts.sessions.value--;
    this.server = null;
    this.giveBack = null;
    this.outlet = null;
    this.deferred.clear();
    this.cutter?.stop();
    this.cutter = null;
    if (outlet?.isFull) this.parts.owner.legFull(false);
    this.outbox.settle();
    if (ending === null) server?.destroy();
    else ending.end();
    giveBack?.();
  }
}
