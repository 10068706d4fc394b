// Wraps a partly read connection so that a new reader sees it from the start. gateway/transports.ts provides it to
// proxy/, for preread clients routed to the built-in broker. No overhead once the bytes are delivered: the reader is
// then attached to the underlying connection.

import type { WriteDone } from '../../../core/base/bytes/writer.ts';
import { ConnectionLayer } from '../../../core/transport/layer.ts';
import type { CloseReason, Connection, TransportKind } from '../../../core/transport/transport.ts';

class Pushback extends ConnectionLayer<Connection> implements Connection {
  readonly kind: TransportKind;
  /** The pushed-back bytes; null once delivered or discarded. */
  private bytes: Buffer | null;
  private reader: ((chunk: Buffer) => void) | null = null;
  private scheduled = false;
  /** Set while the end of the input waits for the pushed-back bytes: even a paused socket reports its end. */
  private tellEnd: (() => void) | null = null;
  private readonly deliver = (): void => {
    this.scheduled = false;
    const { bytes, reader } = this;
    if (bytes === null || reader === null || this.paused) return;
    this.bytes = null;
    reader(bytes);
    // The reader may have replaced itself, paused, or ended the connection, so use the current state.
    this.attach(this.reader ?? reader);
    this.tellEnd?.();
  };

  constructor(below: Connection, bytes: Buffer) {
    super(below);
    this.bytes = bytes.length > 0 ? bytes : null;
    this.kind = below.kind;
    // The previous reader is still attached and must not receive the next reader's data.
    below.pause();
  }

  onData(handler: (chunk: Buffer) => void): void {
    this.reader = handler;
    if (this.bytes === null) this.attach(handler);
    else this.schedule();
  }

  onEnd(handler: () => void): void {
    this.below.onEnd(() => {
      if (this.bytes === null) handler();
      else this.tellEnd = handler;
    });
  }

  onClose(handler: (reason: CloseReason) => void): void {
    this.below.onClose((reason) => {
      this.bytes = null;
      handler(reason);
    });
  }

  write(bytes: Uint8Array, done: WriteDone): void {
    this.below.write(bytes, done);
  }

  resume(): void {
    this.paused = false;
    if (this.bytes !== null) this.schedule();
    else if (this.reader !== null) this.below.resume();
  }

  shutdown(): void {
    this.below.shutdown();
  }

  end(graceMs?: number): void {
    this.bytes = null;
    this.below.end(graceMs);
  }

  destroy(reset?: boolean): void {
    this.bytes = null;
    this.below.destroy(reset);
  }

  private attach(reader: (chunk: Buffer) => void): void {
    this.below.onData(reader);
    if (!this.paused) this.below.resume();
  }

  private schedule(): void {
    if (this.scheduled || this.reader === null) return;
    this.scheduled = true;
    setImmediate(this.deliver);
  }
}

/**
 * Wraps a connection so that its reader gets `bytes` first. The previous user must stop using the connection; its
 * handlers are replaced. `bytes` must not change.
 */
export function withPushback(connection: Connection, bytes: Buffer): Connection {
  return new Pushback(connection, bytes);
}
