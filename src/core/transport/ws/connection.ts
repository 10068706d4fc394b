// A Connection over an open WebSocket, client or server. Built by listener.ts and dial.ts on the underlying stream.
// Incoming payload is delivered as chunks: packets may span frames [MQTT-6.0.0-2]. Each write is sent as one binary
// message. The peer's Close frame ends its input; we cannot half-close (RFC 6455 sections 1.4 and 5.5.1).

import { createHash } from 'node:crypto';
import type { WriteDone } from '../../base/bytes/writer.ts';
import { ConnectionLayer } from '../layer.ts';
import type { StreamConnection } from '../stream.ts';
import type { CloseReason, Connection, Intake, LentReader, ReadBuffers, TransportKind } from '../transport.ts';
import {
  BINARY,
  CLOSE,
  CONTINUATION,
  encodeFrame,
  FAULTS,
  FrameDecoder,
  type FrameEvents,
  frameHeader,
  PING,
  PONG,
} from './frames.ts';

/** RFC 6455 section 7.4.1. */
const NORMAL = 1000;
const GOING_AWAY = 1001;
/** Framed messages are split at this size, as nng does: it closes the connection on a frame above 1 MiB. */
const FRAGMENT_BYTES = 65_536;
const FINAL_BIT = 0x80;
/** Shorter payloads are copied into one buffer with their header, which is cheaper than writing two pieces. */
const COPIED_BYTES = 2048;
/** Maximum queued Pongs; beyond that, only the latest Ping is answered (section 5.5.3). */
const PONGS = 16;
const NOTHING = Buffer.alloc(0);

export interface WebSocketOptions {
  /** Maximum size of an incoming message, 0 = no limit. */
  readonly maxMessageBytes: number;
  /** Preserve message boundaries; empty messages are delivered and sent too. */
  readonly framed?: boolean;
}

/** The value of Sec-WebSocket-Accept for a Sec-WebSocket-Key (section 4.2.2). */
export function acceptValue(key: string): string {
  return createHash('sha1').update(`${key}258EAFA5-E914-47DA-95CA-C5AB0DC85B11`).digest('base64');
}

export class WebSocketConnection extends ConnectionLayer<StreamConnection> implements Connection, FrameEvents {
  readonly kind: TransportKind;
  readonly offers: boolean;
  private readonly isClient: boolean;
  private readonly framed: boolean;
  private readonly decoder: FrameDecoder;
  /** last: the peer has sent its last byte; ended: the reader has been notified. */
  private state: 'open' | 'last' | 'ended' | 'closing' = 'open';
  private closeCode = NORMAL;
  /** A close reason that the underlying stream cannot know. */
  private reason: CloseReason | null = null;
  private reader: ((chunk: Buffer) => void) | null = null;
  private onEnded: (() => void) | null = null;
  /** Weak, so that an idle connection holds nothing. */
  private masked: WeakRef<Buffer<ArrayBuffer>> | null = null;
  private pongs = 0;
  private latestPing: Buffer | null = null;
  /** Framed mode: the partial message from earlier chunks, and the start of the next message in this chunk. */
  private begun: Buffer = NOTHING;
  private begunBytes = 0;
  private messageAt = 0;

  /** `below` must have completed the handshake and have no reader yet. */
  constructor(below: StreamConnection, side: 'client' | 'server', options: WebSocketOptions) {
    super(below);
    this.kind = below.tls === null ? 'ws' : 'wss';
    this.isClient = side === 'client';
    this.framed = options.framed === true;
    this.decoder = new FrameDecoder(!this.isClient, options.maxMessageBytes, this);
    this.offers = below.offers && !this.framed;
    below.onEnd(() => {
      this.peerEnds();
      this.afterRead();
    });
  }

  get taken(): boolean {
    return this.below.taken;
  }

  /** Also true if the peer's Close frame names a fault, such as a message above its limit. */
  discarded(): boolean {
    return (this.closeCode !== NORMAL && this.closeCode !== GOING_AWAY) || this.below.discarded();
  }

  onData(handler: (chunk: Buffer) => void): void {
    this.reader = handler;
    this.below.onData((chunk) => {
      this.messageAt = 0;
      const bytes = this.decoder.decode(chunk, chunk.length);
      if (this.framed) this.gather(chunk, bytes);
      else if (bytes > 0) handler(chunk.subarray(0, bytes));
      this.afterRead();
    });
  }

  readInto(buffers: ReadBuffers, reader: LentReader): boolean {
    if (this.framed) return false;
    return this.below.readInto(buffers, (chunk) => {
      const bytes = this.decoder.decode(chunk, chunk.length);
      const kept = bytes > 0 && reader(chunk.subarray(0, bytes));
      this.afterRead();
      return kept;
    });
  }

  fill(intake: Intake): boolean {
    if (this.framed) return false;
    return this.below.fill({
      place: () => intake.place(),
      take: (buffer, read) => {
        const bytes = this.decoder.decode(buffer, read);
        if (bytes > 0) intake.take(buffer, bytes);
        this.afterRead();
      },
    });
  }

  onEnd(handler: () => void): void {
    this.onEnded = handler;
  }

  onClose(handler: (reason: CloseReason) => void): void {
    this.below.onClose((reason) => {
      this.state = 'closing';
      handler(this.reason ?? reason);
    });
  }

  write(bytes: Uint8Array, done: WriteDone): void {
    const { below } = this;
    below.cork();
    below.write(this.frame(bytes), done);
    below.uncork();
  }

  offer(bytes: Uint8Array): boolean {
    const { below } = this;
    below.cork();
    below.offer(this.frame(bytes));
    below.uncork();
    return below.taken;
  }

  resume(): void {
    this.paused = false;
    this.below.resume();
    if (this.state === 'last') process.nextTick(() => this.afterRead());
  }

  /** With message framing, reading goes on until the peer's own Close frame (section 5.5.1). */
  shutdown(): void {
    if (this.framed && this.state !== 'closing') {
      this.sendClose();
      this.below.shutdown();
    } else this.end();
  }

  end(graceMs?: number): void {
    if (this.state === 'closing') return;
    this.state = 'closing';
    this.sendClose();
    this.below.end(graceMs);
  }

  destroy(reset = false): void {
    this.state = 'closing';
    this.below.destroy(reset);
  }

  // ---- from the decoder

  control(opcode: number, payload: Buffer): void {
    if (opcode === PING) this.pong(payload);
    if (opcode !== CLOSE) return;
    if (payload.length > 0) this.closeCode = payload.readUInt16BE(0);
    this.peerEnds();
  }

  messageEnd(buffer: Buffer, end: number): void {
    if (!this.framed || this.state !== 'open') return;
    let message = buffer.subarray(this.messageAt, end);
    if (this.begunBytes > 0) {
      this.gather(buffer, end);
      message = this.begun.subarray(0, this.begunBytes);
      this.begun = NOTHING;
      this.begunBytes = 0;
    }
    this.messageAt = end;
    this.reader?.(message);
  }

  // ---- inside

  private sendClose(): void {
    this.below.offer(encodeFrame(CLOSE, Uint8Array.of(this.closeCode >> 8, this.closeCode), this.isClient));
  }

  /** Frames `bytes` and returns the piece left to write; a separate header is written here. */
  private frame(bytes: Uint8Array): Uint8Array {
    if (bytes.length === 0 && !this.framed) return bytes;
    if (this.framed && bytes.length > FRAGMENT_BYTES) return this.fragment(bytes);
    if (bytes.length < COPIED_BYTES) return encodeFrame(BINARY, bytes, this.isClient);
    if (this.isClient) return encodeFrame(BINARY, bytes, true, (length) => this.memory(length));
    this.below.offer(frameHeader(BINARY, bytes.length));
    return bytes;
  }

  /** Writes all fragments of a message but the last, which it returns (section 5.4). */
  private fragment(bytes: Uint8Array): Uint8Array {
    for (let at = 0; ; at += FRAGMENT_BYTES) {
      const end = at + FRAGMENT_BYTES;
      const frame = encodeFrame(at === 0 ? BINARY : CONTINUATION, bytes.subarray(at, end), this.isClient);
      if (end >= bytes.length) return frame;
      frame[0] &= ~FINAL_BIT;
      this.below.offer(frame);
    }
  }

  /** A buffer for a masked copy. Reuses the previous one once it has been flushed. */
  private memory(bytes: number): Buffer<ArrayBuffer> {
    const last = this.below.queuedBytes === 0 ? this.masked?.deref() : undefined;
    if (last !== undefined && last.length >= bytes) return last.subarray(0, bytes);
    const fresh = Buffer.allocUnsafeSlow(bytes);
    this.masked = new WeakRef(fresh);
    return fresh;
  }

  /** Appends to the partial message. Its buffer is at most twice the bytes actually received. */
  private gather(buffer: Buffer, end: number): void {
    const total = this.begunBytes + end - this.messageAt;
    if (total > this.begun.length) {
      const larger = Buffer.allocUnsafe(2 * total);
      this.begun.copy(larger, 0, 0, this.begunBytes);
      this.begun = larger;
    }
    this.begunBytes += buffer.copy(this.begun, this.begunBytes, this.messageAt, end);
  }

  private pong(payload: Buffer): void {
    this.latestPing = this.pongs < PONGS ? null : payload;
    if (this.latestPing !== null) return;
    this.pongs++;
    this.below.write(encodeFrame(PONG, payload, this.isClient), () => {
      this.pongs--;
      if (this.latestPing !== null) this.pong(this.latestPing);
    });
  }

  private peerEnds(): void {
    if (this.state !== 'open') return;
    this.state = 'last';
    this.reason = { by: 'peer' };
  }

  /** Applies a fault or the peer's close, after the payload that preceded it has been delivered. */
  private afterRead(): void {
    const { fault } = this.decoder;
    if (fault !== null && this.state === 'open') {
      this.reason = { by: 'error', error: fault };
      this.closeCode = FAULTS[fault];
      this.end();
    } else if (this.state === 'last' && !this.paused) {
      this.state = 'ended';
      if (this.onEnded === null) this.end();
      else this.onEnded();
    }
  }
}
