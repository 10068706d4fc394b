// The Duplex between a connection and aedes. Reads CONNECT itself, with size and time limits, refuses versions that
// aedes does not support, and then enforces the packet size limit. Built by engine.ts for each connection. Sources:
// MQTT 3.1.1 section 3.1 and 3.2, MQTT 5.0 section 3.1.2.2 (refusing version 5).

import { Duplex } from 'node:stream';
import type { Identity } from '../../core/auth/auth.ts';
import type { Clock, Timer } from '../../core/base/clock.ts';
import { errorText } from '../../core/base/errors.ts';
import { AT_ONCE_MS } from '../../core/base/flow/waiting-line.ts';
import type { ListenerContext } from '../../core/broker/broker.ts';
import { encodeRefused } from '../../core/broker/session/connect/connack.ts';
import type { Departure, Refusal } from '../../core/broker/session/peer.ts';
import type { SessionLimits } from '../../core/broker/session/session.ts';
import type { ConnectPacket } from '../../core/mqtt/packet.ts';
import { followKeepAlive } from '../../core/mqtt/tcp-keep-alive.ts';
import type { Connection } from '../../core/transport/transport.ts';
import { readFirstPacket } from './first-packet.ts';
import { PacketGuard } from './guard.ts';
import type { Inbox } from './inbox.ts';
import type { SharedOutbox } from './outbox.ts';
import type { AedesSession } from './session.ts';

const NOTHING = Buffer.alloc(0);
/** Time for a disconnected peer to read its remaining output. */
const GRACE_MS = 1000;

export interface FrontOptions {
  readonly connection: Connection;
  readonly listener: ListenerContext;
  readonly clock: Clock;
  readonly limits: () => SessionLimits;
  /** Called for a well-formed CONNECT. Returns a refusal, or null after handing the front to aedes. */
  readonly onConnect: (front: Front, packet: ConnectPacket) => Refusal | null;
  readonly onBytes: (count: number) => void;
  /** Called once. `why` is empty if the peer simply disconnected. */
  readonly onGone: (front: Front, why: string) => void;
}

/** A pending acknowledgement; these are sent in packet order [MQTT-4.6.0-2]. */
interface Ack {
  error: Error | null;
  ready: boolean;
  readonly settle: (error: Error | null) => void;
}

export class Front extends Duplex {
  readonly connection: Connection;
  readonly listener: ListenerContext;
  /** Known once authenticated. */
  identity: Identity | null = null;
  connect: ConnectPacket | null = null;
  session: AedesSession | null = null;
  /** Shared broker only; the outbox also requires a persistent session. */
  inbox: Inbox | null = null;
  outbox: SharedOutbox | null = null;
  /** Resolves when earlier packets have been authorized; null if none is pending. */
  judging: Promise<void> | null = null;
  why = '';
  departure: Departure | null = null;
  private readonly options: FrontOptions;
  readonly guard = new PacketGuard();
  private head: Buffer = NOTHING;
  private timer: Timer | null = null;
  private paused = false;
  /** aedes is applying back-pressure. */
  private full = false;
  private heardMs = 0;
  /** Idle timeout; 0 = none. */
  private silenceMs = 0;
  private readonly acks: Ack[] = [];
  private over = false;

  constructor(options: FrontOptions) {
    super({ allowHalfOpen: true, emitClose: true, writableHighWaterMark: 65_536 });
    this.options = options;
    this.connection = options.connection;
    this.listener = options.listener;
    this.on('error', () => {});
  }

  start(): void {
    const { connection, clock, listener } = this.options;
    if (listener.connectTimeoutMs > 0)
      this.timer = clock.after(listener.connectTimeoutMs, () => this.refuse('no CONNECT in time'));
    connection.onClose(() => this.destroy());
    const startedMs = clock.mono();
    connection.onEnd(() => {
      this.departure = clock.mono() - startedMs < AT_ONCE_MS ? 'at-once' : 'gave-up';
      if (this.connect === null) this.destroy();
      else this.push(null);
    });
    connection.onData((chunk) => this.receive(chunk));
  }

  isClosed(): boolean {
    return this.over;
  }

  /** Bytes not yet sent to the peer. */
  get unsent(): number {
    return this.writableLength + this.connection.queuedBytes;
  }

  /** Ends the connection; what has been written still goes out. */
  refuse(why: string): void {
    if (this.why === '') this.why = why;
    this.destroy();
  }

  /**
   * Queues an acknowledgement and returns the function that marks it ready. `settle` is called after all earlier ones
   * have settled.
   */
  acknowledge(settle: (error: Error | null) => void): (error: Error | null) => void {
    const ack: Ack = { error: null, ready: false, settle };
    this.acks.push(ack);
    const most = this.options.limits().maxAwaitingRel;
    if (most > 0 && this.acks.length >= most) this.hold();
    return (error) => {
      ack.error = error;
      ack.ready = true;
      while (this.acks.length > 0 && this.acks[0].ready) {
        const first = this.acks.shift();
        first?.settle(first.error);
      }
      if (this.acks.length <= most / 2) this.go();
    };
  }

  hold(): void {
    if (this.paused) return;
    this.paused = true;
    this.connection.pause();
  }

  go(): void {
    if (!this.paused) return;
    this.paused = false;
    this.heardMs = this.options.clock.mono();
    this.connection.resume();
  }

  // ---- the Duplex that aedes sees

  /**
   * aedes reads once per 'readable' event and expects everything buffered; since Node.js 26 read() returns one chunk.
   * read(readableLength) would raise the high-water mark.
   */
  override read(size?: number | null): Buffer | null {
    const first: Buffer | null = super.read(size ?? undefined);
    if (typeof size === 'number' || first === null || this.readableLength === 0) return first;
    const chunks = [first];
    while (this.readableLength > 0 && !this.destroyed) chunks.push(super.read());
    return Buffer.concat(chunks);
  }

  override _read(): void {
    if (this.full) this.heardMs = this.options.clock.mono();
    this.full = false;
    if (!this.paused) this.connection.resume();
  }

  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    this.connection.write(chunk, done);
  }

  override _writev(chunks: { chunk: Buffer }[], done: () => void): void {
    this.connection.write(Buffer.concat(chunks.map(({ chunk }) => chunk)), done);
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    if (!this.over) {
      this.over = true;
      this.timer?.cancel();
      this.head = NOTHING;
      if (this.why === '' && error !== null) this.why = errorText(error);
      this.options.onGone(this, this.why);
      this.connection.end(GRACE_MS);
    }
    done(null);
  }

  // ---- inside

  /** Enforces the keep alive, about once a second. A paused connection never times out. */
  check(nowMs: number): void {
    if (this.over || this.paused || this.full || this.silenceMs === 0) return;
    if (nowMs - this.heardMs > this.silenceMs) this.refuse('keep alive timeout'); // [MQTT-3.1.2-24]
  }

  /** Restarts the idle timer after the gateway itself has stalled. */
  excuse(nowMs: number): void {
    this.heardMs = nowMs;
  }

  private receive(chunk: Buffer): void {
    if (this.over) return;
    this.heardMs = this.options.clock.mono();
    this.options.onBytes(chunk.length);
    if (this.connect === null) {
      this.readConnect(chunk);
      return;
    }
    const wrong = this.guard.check(chunk, this.options.limits().maxPacketSize);
    if (wrong !== null) {
      this.refuse(wrong);
      return;
    }
    const { kind } = this.connection;
    // These transports allocate a buffer per chunk (transport/transport.ts); others reuse theirs.
    const kept = kind === 'tcp' || kind === 'tls' || kind === 'unix' ? chunk : Buffer.from(chunk);
    if (this.push(kept)) return;
    this.full = true;
    this.connection.pause();
  }

  private readConnect(chunk: Buffer): void {
    this.head = this.head.length === 0 ? Buffer.from(chunk) : Buffer.concat([this.head, chunk]);
    const { head } = this;
    // Checked from the first byte on; buffering is limited by the maximum CONNECT size.
    const first = readFirstPacket(head, this.options.limits().maxConnectSize);
    if (first.kind === 'more') return;
    if (first.kind === 'refused') {
      if (first.answer !== null) this.connection.write(first.answer, () => {});
      this.refuse(first.why);
      return;
    }
    const { packet } = first;
    const wrong = this.guard.check(head.subarray(first.end), this.options.limits().maxPacketSize);
    if (wrong !== null) {
      this.refuse(wrong);
      return;
    }
    this.timer?.cancel();
    this.connect = packet;
    this.head = NOTHING;
    const refusal = this.options.onConnect(this, packet);
    if (refusal !== null) {
      this.sendAway(packet, refusal);
      return;
    }
    this.silenceMs = packet.keepAlive * 1000 * this.options.limits().keepaliveMultiplier;
    followKeepAlive(this.connection, packet.keepAlive);
    withoutKeepAlive(head);
    this.push(head);
  }

  /** Sends CONNACK with the refusal code, then closes. */
  sendAway(packet: ConnectPacket, refusal: Refusal): void {
    const answer = encodeRefused(packet.version, refusal);
    if (answer.length > 0) this.connection.write(answer, () => {});
    this.refuse(refusal.why);
  }
}

/** Zeroes the keep alive in a CONNECT. Otherwise aedes's own timers could fire before pending input is read. */
function withoutKeepAlive(head: Buffer): void {
  let at = 1;
  while (head[at] > 127) at++;
  // After the length: name (2-byte length prefix), protocol level, flags, keep alive (3.1.1 section 3.1.2).
  at += 1 + 2 + head.readUInt16BE(at + 1) + 2;
  head.writeUInt16BE(0, at);
}
