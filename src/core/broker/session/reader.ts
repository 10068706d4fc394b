// Splits a connection's input into packets, in order. Complete packets are handled in place; fragmented ones are
// reassembled first. While suspended, it buffers input in `unread` [MQTT-3.1.4-5]. Independent of sessions and sends
// nothing; exceptions go to the client's fail().

import { SHARE_BYTES, type SharedBytes } from '../../base/bytes/shared-bytes.ts';
import type { Writer } from '../../base/bytes/writer.ts';
import { ProtocolError } from '../../base/errors.ts';
import { SLICE_MS, type Slice } from '../../base/flow/pace.ts';
import { AT_ONCE_MS } from '../../base/flow/waiting-line.ts';
import { isShortAck } from '../../mqtt/codec/ack.ts';
import { Assembler } from '../../mqtt/codec/assembler.ts';
import type { Frame } from '../../mqtt/codec/codec.ts';
import { newFrame } from '../../mqtt/codec/codec.ts';
import { readFrame } from '../../mqtt/codec/frame.ts';
import { mayBeConnect } from '../../mqtt/codec/hint.ts';
import { PUBLISH } from '../../mqtt/packet-type.ts';
import { QUOTA_EXCEEDED } from '../../mqtt/reason.ts';
import type { Connection, Intake } from '../../transport/transport.ts';
import type { Departure } from './peer.ts';
import { WAIT } from './publish/publish.ts';
import type { PublishTaker } from './publish/throttle.ts';
import type { Core } from './session.ts';
import { inputLimit } from './weight.ts';

/** The reader's callbacks to its client. */
export interface PacketHandler {
  readonly writer: Writer;
  /** Names the client in the status and the log. */
  readonly sourceName: string;
  /** The current maximum packet size. */
  maxBytes(): number;
  /** Handles the whole packet in `frame`. Throws ProtocolError. */
  packet(buffer: Buffer, frame: Frame): void;
  /** Handles further acknowledgements like the short one that ends at `at`; returns the next offset. */
  moreAcks(buffer: Buffer, at: number, end: number): number;
  /** buffer[at, end) cannot begin a CONNECT. Throws ProtocolError. */
  notMqtt(buffer: Buffer, at: number, end: number): void;
  /** Resolves when the client has read its pending output; null if that is within the limit. */
  room(): Promise<void> | null;
  fail(error: unknown): void;
  /** Reports that input blocked the event loop for `ms`. */
  held(ms: number): void;
}

/** Input that blocks the event loop longer than this is reported. */
const HELD_MS = 50;
/** Packets handled between clock checks, as long as they are fast. */
const STEPS = 32;
/** Route lookup work that also triggers a clock check: about a tenth of a millisecond. */
const COSTLY = 1000;
/** Every 2^8 message bytes also count as a step: checks, rules and decoders scale with payload size. */
const STEP_SHIFT = 8;
/** In other packets, each 2^4 bytes: they may be a topic filter. */
const FILTER_SHIFT = 4;
/** If checks are further apart than this, the clock is checked after every packet. */
const SLOW_MS = 1;
/** Most chunks finish within this time, which saves the system call that starts a slice. */
const QUICK_MS = 0.25;
const RUN_BYTES = { least: 1024, first: 4096, most: 1 << 20 };
/** Input buffered from a client awaiting admission before it is paused. */
const AHEAD_BYTES = 65_536;

export class Reader implements Intake {
  /** Monotonic time of the last input, in milliseconds. */
  heardMs: number;
  /** No CONNECT has been read yet, so the first bytes are checked strictly. */
  fresh = true;
  /** Handles PUBLISH packets after admission; until then they go to packet(). */
  inbound: PublishTaker | null = null;
  /** During a stop: PUBLISH packets are skipped without an acknowledgement. */
  ignoresPublishes = false;
  private readonly core: Core;
  private readonly connection: Connection;
  private readonly handler: PacketHandler;
  private readonly frame: Frame = newFrame();
  private readonly assembler: Assembler;
  private readonly source: number;
  private readonly startedMs: number;
  private unread: Buffer[] = [];
  private unreadBytes = 0;
  /** A run of similar messages cannot be interrupted, so it gets as many bytes as have lately fitted into a slice. */
  private runBytes = RUN_BYTES.first;
  /** Since the last look(). */
  private publishedBytes = 0;
  /** The chunk of `unread` being replayed, which is already a copy. */
  private again: Buffer | null = null;
  /** The peer has half-closed; its buffered input is still handled. */
  ended: Departure | null = null;
  private state: 'reading' | 'suspended' | 'closed' = 'reading';

  constructor(core: Core, connection: Connection, handler: PacketHandler) {
    this.core = core;
    this.connection = connection;
    this.handler = handler;
    this.source = core.turn.newSource();
    this.assembler = new Assembler(core.slab.spare, (bytes) => this.claim(bytes));
    this.heardMs = this.startedMs = core.clock.mono();
  }

  get suspended(): boolean {
    return this.state === 'suspended';
  }

  start(): void {
    this.connection.onEnd(() => this.peerEnds());
    const { packet } = this.assembler;
    packet.direct = this.connection.fill?.(this) === true;
    if (!packet.direct) this.connection.onData((chunk) => this.take(chunk, chunk.length));
  }

  /** The buffer for the next read. Connections can share one, since each read is handled before the next. */
  place(): Buffer {
    return this.assembler.packet.place(this.core.intake);
  }

  /** Stops handling input. */
  close(): void {
    this.state = 'closed';
    this.assembler.clear();
    this.takeUnread();
    this.core.budget.release(this.connection);
  }

  /** Stops reading until `promise` settles, then calls `then` and handles the buffered input. */
  suspend<T>(promise: Promise<T>, then: (value: T) => void): void {
    this.state = 'suspended';
    // Before admission, keep reading a little; otherwise a disconnect would go unnoticed.
    if (this.inbound !== null) this.connection.pause();
    promise.then(
      (value) => this.wake(() => then(value)),
      (error) => this.wake(() => this.handler.fail(error)),
    );
  }

  take(buffer: Buffer, bytes: number): void {
    if (this.state === 'closed') return;
    const { core } = this;
    this.heardMs = core.clock.mono(); // Any packet, whole or not, is a sign of life [MQTT-3.1.2-22].
    core.pace.watch(this.heardMs);
    core.stats.bytesIn += bytes;
    const { writer } = this.handler;
    const { queuedBytes } = writer;
    const { received } = core.stats;
    const outside = core.turn.enter();
    try {
      if (this.state === 'suspended') {
        this.keep(buffer, 0, bytes);
        if (this.unreadBytes > AHEAD_BYTES) this.connection.pause();
      } else if (buffer === this.assembler.packet.region) this.filled(bytes);
      else this.read(buffer, bytes);
      if (this.state === 'reading') this.slowDown();
    } catch (error) {
      core.turn.unwind(outside + 1);
      this.handler.fail(error);
    } finally {
      if (this.connection.kind === 'memory') core.turn.leave();
      else {
        const requests = core.stats.received - received || Number(writer.queuedBytes > queuedBytes);
        core.turn.noteRead(writer, bytes, this.heardMs, requests);
        core.turn.leaveRead(this.source, bytes, this.heardMs);
      }
      this.look(this.heardMs);
    }
  }

  // ---- inside

  /** Accounts for the time that input has taken, and reports it if it blocked the event loop for too long. */
  private look(sinceMs: number): void {
    const ms = this.core.clock.mono() - sinceMs;
    this.core.pace.charge(this.handler, ms);
    const { least, most } = RUN_BYTES;
    if (this.publishedBytes >= least)
      this.runBytes = Math.max(least, Math.min(most, (this.publishedBytes * SLICE_MS) / ms)) | 0;
    this.publishedBytes = 0;
    // Do not blame the client if the process was stopped or starved of CPU.
    if (ms > HELD_MS && this.core.pace.usedMs > HELD_MS) this.handler.held(ms);
  }

  /**
   * On half-close, ends the connection unless buffered packets, such as those after a pending CONNECT, remain to be
   * handled.
   */
  private peerEnds(): void {
    if (this.state === 'suspended' && this.unreadBytes > 0)
      this.ended = this.core.clock.mono() - this.startedMs < AT_ONCE_MS ? 'at-once' : 'gave-up';
    else {
      this.core.turn.settle();
      this.connection.end();
    }
  }

  /** Pauses a client that does not read its responses, and any sender while the memory budget is exceeded. */
  private slowDown(): void {
    const { budget } = this.core;
    const room = this.handler.room();
    if (room !== null) this.suspend(room, () => {});
    else if (budget.exceeded) budget.throttle(this.connection);
  }

  private filled(bytes: number): void {
    this.assembler.packet.filled(bytes);
    if (this.assembler.complete) this.assembled();
  }

  /** Handles the reassembled packet. */
  private assembled(): void {
    const packet = this.assembler.take();
    const { bytes } = packet;
    const done = this.packets(bytes, 0, bytes.length, bytes.length < SHARE_BYTES ? null : packet);
    if (this.suspended && done < bytes.length) this.keep(bytes, done, bytes.length);
    packet.handled();
  }

  private read(chunk: Buffer, end: number): void {
    let at = 0;
    while (this.assembler.active) {
      at = this.assembler.feed(chunk, at, end, this.frame, this.handler.maxBytes());
      if (!this.assembler.complete) return;
      this.assembled();
      if (this.state === 'reading') continue;
      if (this.suspended && at < end) this.keep(chunk, at, end);
      return;
    }
    const { slab } = this.core;
    slab.reading(chunk, end);
    try {
      at = this.packets(chunk, at, end, null);
    } finally {
      slab.reading(null, 0);
    }
    if (at >= end) return;
    if (this.suspended) this.keep(chunk, at, end);
    else if (this.state === 'reading') this.assembler.feed(chunk, at, end, this.frame, this.handler.maxBytes());
  }

  private keep(chunk: Buffer, at: number, end: number): void {
    // Avoid recopying the rest of the chunk when a client is suspended on every packet.
    const stays = chunk === this.again && (end - at) * 2 > chunk.buffer.byteLength;
    this.unread.push(stays ? chunk.subarray(at, end) : Buffer.from(chunk.subarray(at, end)));
    this.unreadBytes += end - at;
    this.core.ledger.add('input', end - at);
  }

  private takeUnread(): Buffer[] {
    const { unread } = this;
    this.unread = [];
    this.core.ledger.add('input', -this.unreadBytes);
    this.unreadBytes = 0;
    return unread;
  }

  /** Reserves memory for a fragmented packet. Throws ProtocolError if the global limit is exceeded. */
  private claim(bytes: number): void {
    const { ledger, limits } = this.core;
    const limit = bytes > 0 ? inputLimit(limits, this.inbound !== null) : 0;
    if (limit > 0 && (ledger.of('input') + bytes > limit || ledger.isFull(bytes))) {
      this.core.caps.refused('memory', '');
      throw new ProtocolError(QUOTA_EXCEEDED, 'no memory for one more partial packet');
    }
    ledger.add('input', bytes);
  }

  /** The client has used up its slice and resumes after the others. */
  private yieldSlice(): void {
    this.state = 'suspended';
    this.connection.pause();
    this.core.pace.later(() => this.wake(() => {}));
  }

  /**
   * Handles the complete packets in buffer[at, end); returns the offset of the first unhandled byte.
   * @param shared the buffer, if it is no longer written to
   */
  private packets(buffer: Buffer, at: number, end: number, shared: SharedBytes | null): number {
    const { frame, handler } = this;
    let maxBytes = handler.maxBytes();
    let steps = STEPS;
    const { router } = this.core;
    let { searched } = router;
    let lookedMs = 0;
    let slice: Slice | null = null;
    while (at < end) {
      if (this.fresh && !mayBeConnect(buffer, at, end)) handler.notMqtt(buffer, at, end);
      if (readFrame(buffer, at, end, frame, maxBytes) === 0) return at;
      if (frame.type === PUBLISH && this.ignoresPublishes && this.inbound !== null) at = frame.end;
      else if (frame.type === PUBLISH && this.inbound !== null) {
        const next = this.inbound.publish(buffer, frame, Math.min(end, frame.end + this.runBytes), shared);
        if (next === WAIT) {
          this.suspend(this.inbound.waiting ?? Promise.resolve(false), () => {});
          return at;
        }
        steps -= next - at > this.runBytes ? STEPS : (next - at) >> STEP_SHIFT;
        this.publishedBytes += next - at;
        at = next;
        if (router.searched - searched > COSTLY) steps = 1;
        const backpressure = this.inbound.backpressure();
        if (backpressure !== null) {
          this.suspend(backpressure, () => {});
          return at;
        }
      } else {
        const packetEnd = frame.end;
        const isAck = isShortAck(frame);
        steps -= (packetEnd - at) >> FILTER_SHIFT;
        handler.packet(buffer, frame);
        maxBytes = handler.maxBytes();
        at = isAck && this.state === 'reading' ? handler.moreAcks(buffer, packetEnd, end) : packetEnd;
      }
      if (this.state !== 'reading') return at;
      if (--steps > 0 || at >= end) continue;
      searched = router.searched;
      const nowMs = this.core.clock.mono();
      const spentMs = nowMs - this.heardMs;
      if (spentMs >= QUICK_MS) slice ??= this.core.pace.begin(spentMs);
      if (slice !== null && this.core.pace.isOver(slice, nowMs)) {
        this.yieldSlice();
        return at;
      }
      steps = lookedMs > 0 && nowMs - lookedMs > SLOW_MS ? 1 : STEPS;
      lookedMs = nowMs;
    }
    return at;
  }

  private wake(then: () => void): void {
    if (this.state === 'closed') return;
    const { turn } = this.core;
    const beganMs = this.core.clock.mono();
    this.core.pace.watch(beganMs);
    const outside = turn.enter();
    try {
      this.state = 'reading';
      this.heardMs = beganMs;
      then();
      for (const chunk of this.takeUnread()) this.readAgain(chunk);
      if (this.state === 'reading' && !this.ended) this.connection.resume();
      if (this.state === 'reading' && !this.ended) this.slowDown();
    } catch (error) {
      turn.unwind(outside + 1);
      this.handler.fail(error);
    } finally {
      turn.leave();
      this.look(beganMs);
    }
    // After the turn, whose end writes the last answers.
    if (this.state === 'reading' && this.ended) this.connection.end();
  }

  /** Replays buffered input, which may suspend or close the reader again. */
  private readAgain(chunk: Buffer): void {
    this.again = chunk;
    if (this.state === 'suspended') this.keep(chunk, 0, chunk.length);
    else if (this.state === 'reading') this.read(chunk, chunk.length);
    this.again = null;
  }
}
