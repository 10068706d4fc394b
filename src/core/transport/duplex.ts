// A Connection over any Node.js Duplex from an embedding program: tunnel, serial line, worker. Made by
// library/library.ts. Like stream.ts, but limited to what every Duplex supports; addresses come only from the program.
// A write completes when the stream calls back.

import type { Duplex } from 'node:stream';
import type { WriteDone } from '../base/bytes/writer.ts';
import { systemClock, type Timer } from '../base/clock.ts';
import { errorName } from './socket.ts';
import { GRACE_MS, WRITE_LOST, writeTo } from './stream.ts';
import type { CloseReason, Connection } from './transport.ts';

/** Polling interval: a stream with `emitClose: false` emits nothing when the program destroys it. */
const WATCH_MS = 1000;

export class DuplexConnection implements Connection {
  readonly kind = 'memory';
  readonly remote: string;
  readonly remoteAddress: string;
  readonly local = 'program';
  readonly tls = null;
  private readonly stream: Duplex;
  private reading = false;
  private paused = false;
  private state: 'open' | 'shut' | 'ending' | 'closed' = 'open';
  private by: CloseReason['by'] = 'peer';
  private failure: string | undefined;
  private onEnded: (() => void) | null = null;
  private onClosed: ((reason: CloseReason) => void) | null = null;
  private onChunk: ((chunk: Buffer) => void) | null = null;
  private readonly watch: Timer;
  private readonly release: (() => void) | undefined;
  private timer: Timer | null = null;

  /** @param remoteAddress an IP address for limits and ACL rules, or ""; @param release called once it is closed */
  constructor(stream: Duplex, remote: string, remoteAddress: string, release?: () => void) {
    this.release = release;
    this.stream = stream;
    this.remote = remote;
    this.remoteAddress = remoteAddress;
    stream.on('error', (error) => {
      this.by = 'error';
      this.failure ??= errorName(error);
      this.abort();
    });
    stream.on('end', () => this.peerEnded());
    stream.on('close', () => this.closed());
    this.watch = systemClock.every(WATCH_MS, () => stream.destroyed && this.closed());
  }

  get queuedBytes(): number {
    return this.stream.writableLength;
  }

  write(bytes: Uint8Array, done: WriteDone): void {
    // Copy: a stream such as PassThrough calls back while it still holds the bytes.
    if (this.state === 'open' && this.stream.writable) writeTo(this.stream, Buffer.from(bytes), done);
    else process.nextTick(done, WRITE_LOST);
  }

  cork(): void {
    this.stream.cork();
  }

  uncork(): void {
    this.stream.uncork();
  }

  onData(handler: (chunk: Buffer) => void): void {
    this.onChunk = handler;
    if (this.reading) return;
    this.reading = true;
    this.stream.on('data', (chunk: unknown) => {
      if (this.state === 'open' || this.state === 'shut') this.onChunk?.(bytesOf(chunk));
    });
    if (this.paused) this.stream.pause();
  }

  onClose(handler: (reason: CloseReason) => void): void {
    this.onClosed = handler;
  }

  onEnd(handler: () => void): void {
    this.onEnded = handler;
  }

  pause(): void {
    this.paused = true;
    this.stream.pause();
  }

  resume(): void {
    this.paused = false;
    if (this.reading) this.stream.resume();
  }

  shutdown(): void {
    if (this.state !== 'open') return;
    this.state = 'shut';
    this.stream.end();
  }

  end(graceMs = GRACE_MS): void {
    if (this.state === 'ending' || this.state === 'closed') return;
    this.by = 'us';
    this.state = 'ending';
    this.timer = systemClock.after(graceMs, () => this.abort());
    // Discard further input, or the stream would never reach its end.
    this.stream.resume();
    this.stream.end(() => this.abort());
  }

  destroy(): void {
    if (this.state === 'closed') return;
    this.by = 'us';
    this.abort();
  }

  private abort(): void {
    this.stream.destroy();
    setImmediate(() => this.closed());
  }

  private peerEnded(): void {
    if (this.state === 'ending' || this.state === 'closed') return;
    if (this.onEnded !== null) this.onEnded();
    else this.end();
  }

  private closed(): void {
    if (this.state === 'closed') return;
    this.state = 'closed';
    this.timer?.cancel();
    this.watch.cancel();
    this.release?.();
    this.onClosed?.({ by: this.by, error: this.failure });
  }
}

/** A stream in object mode or with an encoding yields values other than Buffers. */
function bytesOf(chunk: unknown): Buffer {
  if (Buffer.isBuffer(chunk)) return chunk;
  if (chunk instanceof Uint8Array) return Buffer.from(chunk.buffer, chunk.byteOffset, chunk.byteLength);
  return typeof chunk === 'string' ? Buffer.from(chunk, 'utf8') : Buffer.alloc(0);
}
