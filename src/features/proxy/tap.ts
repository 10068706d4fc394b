// Wraps a connection handed to the built-in broker, to count its bytes and report its close. Made by relay.ts for
// routes to "local". With `inspect`, packets in both directions pass through the client's filter; otherwise nothing is
// changed.

import type { WriteDone } from '../../core/base/bytes/writer.ts';
import type { CloseReason, Connection, TlsInfo, TransportKind } from '../../core/transport/transport.ts';
import type { FilterGuard } from './inspect/guard.ts';
import type { Out } from './inspect/packet-stream.ts';

const NOTHING = Buffer.alloc(0);

export class Tap implements Connection {
  readonly kind: TransportKind;
  readonly remote: string;
  readonly remoteAddress: string;
  readonly local: string;
  readonly tls: TlsInfo | null;
  bytesIn = 0;
  bytesOut = 0;
  private readonly below: Connection;
  private handler: ((reason: CloseReason) => void) | null = null;
  private reader: ((chunk: Buffer) => void) | null = null;
  private guard: FilterGuard | null = null;
  private paused = false;
  private held = false;

  /** `onClosed` is called once, after the broker has been notified. */
  constructor(below: Connection, onClosed: (reason: CloseReason) => void) {
    this.below = below;
    this.kind = below.kind;
    this.remote = below.remote;
    this.remoteAddress = below.remoteAddress;
    this.local = below.local;
    this.tls = below.tls;
    below.onClose((reason) => {
      this.handler?.(reason);
      onClosed(reason);
    });
  }

  get queuedBytes(): number {
    return this.below.queuedBytes;
  }

  probeAfter(idleMs: number): void {
    this.below.probeAfter?.(idleMs);
  }

  /** Installs the filter that `make` returns, if any. `make` receives the outputs to the broker and the client. */
  filter(make: (toBroker: Out, toClient: Out) => FilterGuard | null): void {
    this.guard = make(
      (bytes) => this.reader?.(bytes),
      (bytes) => {
        this.bytesOut += bytes.length;
        this.below.write(bytes, () => {});
      },
    );
  }

  onData(handler: (chunk: Buffer) => void): void {
    this.reader = handler;
    this.below.onData((chunk) => {
      this.bytesIn += chunk.length;
      if (this.guard === null) handler(chunk);
      else this.guard.fromClient(chunk);
    });
  }

  onEnd(handler: () => void): void {
    this.below.onEnd(() => (this.guard === null ? handler() : this.guard.afterInput(handler)));
  }

  onClose(handler: (reason: CloseReason) => void): void {
    this.handler = handler;
  }

  write(bytes: Uint8Array, done: WriteDone): void {
    if (this.guard === null) {
      this.bytesOut += bytes.length;
      this.below.write(bytes, done);
      return;
    }
    // Copy: the filter may keep a partial packet, and the writer reuses these bytes after done().
    this.guard.fromServer(Buffer.from(bytes));
    this.below.write(NOTHING, done);
  }

  cork(): void {
    this.below.cork();
  }

  uncork(): void {
    this.below.uncork();
  }

  /** Pauses or resumes reading for the filter, independently of the broker's pause(). */
  hold(on: boolean): void {
    this.held = on;
    if (on) this.below.pause();
    else if (!this.paused) this.below.resume();
  }

  pause(): void {
    this.paused = true;
    this.below.pause();
  }

  resume(): void {
    this.paused = false;
    if (!this.held) this.below.resume();
  }

  shutdown(): void {
    this.below.shutdown();
  }

  end(graceMs?: number): void {
    this.below.end(graceMs);
  }

  destroy(reset?: boolean): void {
    this.below.destroy(reset);
  }
}
