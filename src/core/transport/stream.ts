// A Connection over a Node socket; tcp, tls and unix differ only in their kind. Must not interpret the bytes or add
// work per chunk: the reader is attached directly to the socket. Source: RFC 9293 section 3.6 (half close), RFC 1122
// section 4.2.2.13 (why closing with unread bytes loses sent data).

import { readSync, writeSync, writevSync } from 'node:fs';
import type { Socket } from 'node:net';
import type { Writable } from 'node:stream';
import { offerCorked, type WriteDone } from '../base/bytes/writer.ts';
import type { Timer } from '../base/clock.ts';
import { systemClock } from '../base/clock.ts';
import type { Pace } from '../base/flow/pace.ts';
import { PacedInput } from '../base/flow/paced-input.ts';
import { FULL_READ_BYTES, ReadShare } from '../base/flow/read-share.ts';
import { formatHostPort, plainAddress } from './address.ts';
import { SocketPeerState } from './peer/state.ts';
import { ReadBuffer, readInto } from './read-buffers.ts';
import { FIRST_LIMIT_BYTES, limitSendBuffer, type SendBuffer } from './send-buffer.ts';
import { sliceWrites } from './sliced-writes.ts';
import { descriptorOf, errorName } from './socket.ts';
import type {
  CloseReason,
  Connection,
  Intake,
  LateInput,
  LentReader,
  PeerState,
  ReadBuffers,
  TlsInfo,
  TransportKind,
} from './transport.ts';

/** The addresses of a connection, formatted for display. */
export interface PeerAddress {
  readonly remote: string;
  readonly remoteAddress: string;
  readonly local: string;
  /** The client's TLS details from a PROXY header, if trusted. */
  readonly tls?: TlsInfo | null;
}

/** The names of both ends of a TCP socket, taken while it is connected. */
export function peerOf(socket: Socket): PeerAddress {
  const remoteAddress = plainAddress(socket.remoteAddress);
  return {
    remote: formatHostPort(remoteAddress, socket.remotePort ?? 0),
    remoteAddress,
    local: formatHostPort(plainAddress(socket.localAddress), socket.localPort ?? 0),
  };
}

/** What a write reports if the connection ended before its bytes were sent. */
export const WRITE_LOST: Error = Object.assign(new Error('the connection has ended'), { code: 'EPIPE' });

/** Like stream.write(), which reports success for a write that was under way when its socket was destroyed. */
export function writeTo(stream: Writable, bytes: Uint8Array, done: WriteDone): void {
  stream.write(bytes, (error) => done(error ?? (stream.destroyed ? WRITE_LOST : null)));
}

export const GRACE_MS = 5000;
/** How long to wait for the peer's close after ours: closing with unread bytes would reset data in flight. */
export const LINGER_MS = 1000;

/** The part of libuv's stream that counts output; null once the socket is closed. */
type Handle = { readonly bytesWritten: number; readonly writeQueueSize: number } | null;

/** Write errors after which the stream waits for room. */
const TRY_AGAIN = ['EAGAIN', 'ENOBUFS', 'EINTR'];

function isEncrypted(socket: Socket): boolean {
  return 'encrypted' in socket;
}

type State = 'open' | 'shut' | 'ending' | 'closed';

export class StreamConnection implements Connection {
  readonly kind: TransportKind;
  readonly remote: string;
  readonly remoteAddress: string;
  readonly local: string;
  readonly tls: TlsInfo | null;
  readonly offers: boolean;
  private readonly socket: Socket;
  /** The TCP socket under TLS; only it can be reset. */
  private readonly carrier: Socket;
  /** For writes that bypass the stream; -1 under TLS and where the system has no descriptors for sockets. */
  private readonly descriptor: number;
  private bypassedBytes = 0;
  /** What may be written before the kernel's buffer is limited; negative once that has been tried. */
  private unlimitedBytes = FIRST_LIMIT_BYTES;
  private sendBuffer: SendBuffer | null = null;
  private state: State = 'open';
  private paused = false;
  /** Set if the last output is worth more than one LINGER_MS. */
  private lateInput: LateInput | null = null;
  private knownPeer: SocketPeerState | null = null;
  private lastSentBytes = 0;
  private by: CloseReason['by'] | null = null;
  private failure: string | undefined;
  private reader: ((chunk: Buffer) => void) | null = null;
  /** Receives borrowed chunks; null while onData is in use. */
  private lentReader: LentReader | null = null;
  private readBuffer: ReadBuffer | null = null;
  private share: ReadShare | null = null;
  private paced: PacedInput | null = null;
  /** The reader behind `paced`. */
  private taker: Pick<Intake, 'take'> | null = null;
  private onEnded: (() => void) | null = null;
  private onClosed: ((reason: CloseReason) => void) | null = null;
  private timer: Timer | null = null;

  /** `socket` must be open and allow half-open; `carrier` is the socket below it where there is one. */
  constructor(
    kind: TransportKind,
    socket: Socket,
    peer: PeerAddress,
    tls: TlsInfo | null = null,
    carrier: Socket = socket,
  ) {
    this.kind = kind;
    this.socket = socket;
    this.carrier = carrier;
    this.remote = peer.remote;
    this.remoteAddress = peer.remoteAddress;
    this.local = peer.local;
    this.tls = tls;
    // Through an HTTPS proxy, a socket is encrypted whatever its kind.
    this.offers = kind !== 'tls' && !isEncrypted(socket);
    this.descriptor = this.offers && carrier === socket ? descriptorOf(socket) : -1;
    // A paused TLS socket reads on until it holds this much, if need be in records of one byte.
    if (kind === 'tls') Reflect.get(socket, '_readableState').highWaterMark = FULL_READ_BYTES;
    if (isEncrypted(socket)) sliceWrites(socket, () => this.watch());
    socket.on('error', (error) => this.failed(error));
    socket.on('end', () => this.peerEnded());
    socket.on('close', () => this.closed());
  }

  get queuedBytes(): number {
    return this.socket.writableLength;
  }

  /** Node reports a write only when all of it is out; its handle knows how much is left. */
  get sentBytes(): number {
    const handle: Handle = Reflect.get(this.carrier, '_handle');
    if (handle) this.lastSentBytes = handle.bytesWritten - handle.writeQueueSize;
    return this.lastSentBytes + this.bypassedBytes;
  }

  get backedUp(): boolean {
    const handle: Handle = Reflect.get(this.carrier, '_handle');
    return (handle?.writeQueueSize ?? 0) > 0;
  }

  get receivedBytes(): number {
    return this.carrier.bytesRead;
  }

  get taken(): boolean {
    // A write that failed synchronously does not count as taken; the next write reports the failure.
    if (this.state !== 'open') return false;
    const { socket } = this;
    return socket.writableLength === 0 && socket.errored === null && !socket.destroyed;
  }

  /**
   * A peer that closes with unread data leaves an error on our socket. If it shuts down first, as nng does, Node.js
   * sees only the end of input, so the descriptor is asked directly.
   */
  discarded(): boolean {
    if (this.by === 'error') return true;
    const descriptor = descriptorOf(this.carrier);
    if (descriptor < 0 || !this.socket.readableEnded) return false;
    try {
      // After the end of input, Linux reports it to a read on Unix sockets and to a write on TCP.
      if (this.kind === 'unix') readSync(descriptor, Buffer.alloc(1));
      else if (!this.socket.writableEnded) writeSync(descriptor, Buffer.alloc(0));
      return false;
    } catch (error) {
      return ['ECONNRESET', 'EPIPE'].includes(errorName(error as Error));
    }
  }

  probeAfter(idleMs: number): void {
    if (this.kind !== 'unix') this.carrier.setKeepAlive(idleMs > 0, idleMs);
  }

  widenFor(bytes: number): void {
    this.sendBuffer?.widenFor(bytes);
  }

  get peerState(): PeerState {
    this.knownPeer ??= new SocketPeerState(this.carrier, this);
    return this.knownPeer;
  }

  get inputEnded(): boolean {
    return this.socket.readableEnded;
  }

  get outputEnded(): boolean {
    return this.socket.writableFinished;
  }

  keepWritesApart(): void {
    this.socket._writev = undefined;
  }

  liftSendLimit(input: LateInput = 'messages'): void {
    this.lateInput = input;
    this.unlimitedBytes = -1;
    this.sendBuffer?.lift();
  }

  paceInput(pace: Pace, source: string): void {
    this.paced = new PacedInput(pace, source, {
      take: (buffer, bytes) => {
        if (this.state === 'open' || this.state === 'shut') this.taker?.take(buffer, bytes);
      },
      stop: () => this.state === 'ending' || this.socket.pause(),
      goOn: () => this.paused || this.resume(),
    });
  }

  onData(handler: (chunk: Buffer) => void): void {
    const { paced } = this;
    this.lentReader = null;
    if (paced === null) this.read(handler);
    else {
      this.taker = { take: (buffer, bytes) => handler(bytes === buffer.length ? buffer : buffer.subarray(0, bytes)) };
      this.read((chunk) => paced.push(chunk, chunk.length));
    }
  }

  readInto(buffers: ReadBuffers, reader: LentReader): boolean {
    if (!this.offers || (this.state !== 'open' && this.state !== 'shut')) return false;
    if (this.readBuffer === null) {
      const buffer = new ReadBuffer(buffers, (chunk) => this.readLent(chunk));
      if (!buffer.attach(this.socket)) return false;
      this.readBuffer = buffer;
      // The stream no longer reads into its own buffers. Pausing now takes effect at once, so new data cannot overtake
      // what it has buffered.
      this.socket.pause();
    }
    this.lentReader = reader;
    // Chunks that the stream has already buffered arrive through this handler.
    this.read((chunk) => {
      reader(chunk);
    });
    return true;
  }

  fill(intake: Intake): boolean {
    if (!this.offers || this.state !== 'open' || this.readBuffer !== null) return false;
    const { paced } = this;
    const attached = readInto(
      this.socket,
      intake.place(),
      (bytes, into) => {
        if (this.state !== 'open' && this.state !== 'shut') return;
        const beganMs = bytes === into.length ? performance.now() : 0;
        if (paced === null || (!paced.waiting && intake.isOneMessage?.(into))) intake.take(into, bytes);
        else paced.push(into, bytes);
        if (beganMs > 0) this.charge(beganMs);
      },
      () => intake.place(),
    );
    if (!attached) return false;
    // As in readInto(): already buffered data arrives first, through this handler.
    this.socket.pause();
    this.taker = intake;
    this.read((chunk) => (paced === null ? intake.take(chunk, chunk.length) : paced.push(chunk, chunk.length)));
    return true;
  }

  onEnd(handler: () => void): void {
    this.onEnded = handler;
  }

  onClose(handler: (reason: CloseReason) => void): void {
    this.onClosed = handler;
    if (this.state === 'closed') process.nextTick(() => this.tellClosed());
  }

  write(bytes: Uint8Array, done: WriteDone): void {
    if (this.state !== 'open') {
      process.nextTick(done, WRITE_LOST);
      return;
    }
    this.count(bytes.length);
    writeTo(this.socket, bytes, done);
    this.watch();
  }

  offer(bytes: Uint8Array): boolean {
    if (this.state !== 'open') return false;
    const { socket } = this;
    this.count(bytes.length);
    const written = this.bypass(bytes);
    if (written > 0 && written === bytes.length) return true;
    if (socket.destroyed) return false;
    // Without a callback: Node then schedules nothing for after the write.
    socket.write(written === 0 ? bytes : bytes.subarray(written));
    this.watch();
    return this.taken;
  }

  offerAll(pieces: readonly Uint8Array[]): boolean {
    if (this.state !== 'open') return false;
    for (let i = 0; i < pieces.length && this.unlimitedBytes >= 0; i++) this.count(pieces[i].length);
    let written = this.bypass(pieces);
    let at = 0;
    for (; at < pieces.length && written >= pieces[at].length; at++) written -= pieces[at].length;
    if (at === pieces.length || this.socket.destroyed) return this.taken;
    return offerCorked(this, [pieces[at].subarray(written), ...pieces.slice(at + 1)]);
  }

  /** Call before a write. */
  private count(bytes: number): void {
    if (this.unlimitedBytes < 0) return;
    this.unlimitedBytes -= bytes;
    if (this.unlimitedBytes < 0) this.limit();
  }

  /** Call after a write through the stream. */
  private watch(): void {
    const { socket } = this;
    if (socket.writableLength === 0 || socket.writableCorked > 0) return;
    if (this.unlimitedBytes >= 0 && this.backedUp) this.limit();
    this.sendBuffer?.watch();
  }

  private limit(): void {
    this.unlimitedBytes = -1;
    const family = this.kind === 'unix' ? 'unix' : 'tcp';
    this.sendBuffer = limitSendBuffer(family, () => descriptorOf(this.carrier), this, systemClock);
  }

  /** Writes without the stream's request object, ticks and timers, if nothing waits. Returns the bytes written. */
  private bypass(bytes: Uint8Array | readonly Uint8Array[]): number {
    const { socket, descriptor } = this;
    // The descriptor of a destroyed socket may already belong to another file.
    if (descriptor < 0 || socket.writableLength > 0 || socket.writableCorked > 0 || !socket.writable) return 0;
    try {
      const written =
        bytes instanceof Uint8Array
          ? writeSync(descriptor, bytes, 0, bytes.length, null)
          : writevSync(descriptor, bytes);
      this.bypassedBytes += written;
      return written;
    } catch (error) {
      // The system reports a reset only once, so the stream would not see it.
      if (!TRY_AGAIN.includes(errorName(error as Error))) socket.destroy(error as Error);
      return 0;
    }
  }

  cork(): void {
    this.socket.cork();
  }

  uncork(): void {
    this.socket.uncork();
    this.watch();
  }

  pause(): void {
    this.paused = true;
    if (this.state === 'open' || this.state === 'shut') this.socket.pause();
  }

  resume(): void {
    this.paused = false;
    if (this.share?.waiting || this.paced?.waiting) return;
    if (this.reader !== null && !this.socket.destroyed) this.socket.resume();
  }

  shutdown(): void {
    if (this.state !== 'open') return;
    this.state = 'shut';
    this.sendBuffer?.lift();
    // Amid a read, OpenSSL would take the records that it has not decrypted yet for an error, and drop all input.
    if (isEncrypted(this.socket)) setImmediate(() => this.socket.end());
    else this.socket.end();
  }

  end(graceMs: number = GRACE_MS): void {
    if (this.state === 'ending' || this.state === 'closed') return;
    this.by ??= 'us';
    this.state = 'ending';
    this.sendBuffer?.lift();
    if (this.reader !== null) this.socket.removeListener('data', this.reader);
    // Keep reading and discarding, so the peer's close is noticed and unread bytes cannot cause a reset.
    this.socket.resume();
    this.timer = systemClock.after(graceMs, () => this.socket.destroy());
    this.socket.end(() => this.linger(graceMs));
  }

  destroy(reset = false): void {
    if (this.state === 'closed') return;
    this.by ??= 'us';
    this.state = 'ending';
    // Give corked data the same chance to be sent as any other write.
    while (this.socket.writableCorked > 0) this.socket.uncork();
    // The system refuses to reset a socket that is shutting down, and Node would then never close it.
    const isTcp = this.kind !== 'unix' && !isEncrypted(this.carrier);
    const can = reset && isTcp && !this.carrier.destroyed && !this.socket.writableEnded;
    if (this.reader !== null) this.socket.removeListener('data', this.reader);
    // Under TLS the reset of the carrier closes both; closing both here would close one handle twice.
    if (can) this.carrier.resetAndDestroy();
    else this.socket.destroy();
  }

  private read(handler: (chunk: Buffer) => void): void {
    if (this.reader !== null) this.socket.removeListener('data', this.reader);
    this.reader = (chunk) => {
      // Under TLS a chunk is one record of a read.
      const beganMs = chunk.length >= FULL_READ_BYTES || this.kind === 'tls' ? performance.now() : 0;
      handler(chunk);
      if (beganMs > 0) this.charge(beganMs);
    };
    if (this.state !== 'open' && this.state !== 'shut') return;
    this.socket.on('data', this.reader);
    if (!this.paused) this.socket.resume();
  }

  private readLent(chunk: Buffer): boolean {
    if (this.state !== 'open' && this.state !== 'shut') return false;
    if (this.lentReader !== null) {
      const beganMs = chunk.length >= FULL_READ_BYTES ? performance.now() : 0;
      const kept = this.lentReader(chunk);
      if (beganMs > 0) this.charge(beganMs);
      return kept;
    }
    // Copy, because an onData reader may keep the chunk.
    this.reader?.(Buffer.from(chunk));
    return false;
  }

  private charge(beganMs: number): void {
    if (this.state !== 'open' && this.state !== 'shut') return;
    this.share ??= new ReadShare(
      () => this.socket.pause(),
      () => this.paused || this.resume(),
    );
    this.share.charge(beganMs);
  }

  private linger(leftMs: number): void {
    if (this.state !== 'ending' || this.socket.destroyed) return;
    const { receivedBytes } = this;
    this.timer?.cancel();
    // Some answers take a moment, so the question is put in advance.
    this.isOutputAtRisk(receivedBytes);
    this.timer = systemClock.after(Math.min(leftMs, LINGER_MS), () => {
      if (leftMs > LINGER_MS && this.isOutputAtRisk(receivedBytes)) this.linger(leftMs - LINGER_MS);
      else this.socket.destroy();
    });
  }

  /** A reset discards what is not acknowledged, and a peer whose write fails gives up on what it has not read. */
  private isOutputAtRisk(receivedBefore: number): boolean {
    const { lateInput } = this;
    if (lateInput === null) return false;
    if (lateInput === 'nothing') return this.peerState.unacknowledgedBytes() !== 0;
    if (lateInput === 'close' || (lateInput === 'acknowledgements' && this.receivedBytes > receivedBefore)) return true;
    // TLS and a proxy read ahead of the program.
    const readsAhead = this.tls !== null || (this.kind !== 'unix' && this.remote !== peerOf(this.carrier).remote);
    return readsAhead || this.peerState.unreadBytes() !== 0;
  }

  private peerEnded(): void {
    this.knownPeer?.ended();
    this.paced?.flush();
    this.by ??= 'peer';
    if (this.state === 'ending' || this.state === 'closed') return;
    if (this.onEnded !== null) this.onEnded();
    else this.end();
  }

  private failed(error: Error): void {
    if (this.by === 'us') return;
    this.by = 'error';
    this.failure = errorName(error);
    // Node.js keeps the socket after a TLS alert, and the end that follows would pass for an orderly one.
    this.socket.destroy();
  }

  private closed(): void {
    this.paced?.flush();
    this.state = 'closed';
    this.readBuffer?.close();
    this.sendBuffer?.close();
    this.timer?.cancel();
    this.timer = null;
    this.tellClosed();
  }

  private tellClosed(): void {
    const handler = this.onClosed;
    if (handler === null) return;
    this.onClosed = null;
    const by = this.by ?? 'peer';
    handler(this.failure === undefined || by !== 'error' ? { by } : { by, error: this.failure });
  }
}
