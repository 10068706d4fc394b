// A connection from which something has been read already, given to somebody who is to read it from the beginning.
// Given by gateway/transports.ts to proxy/, for when a client that was pre-read goes to the built-in broker. Costs
// nothing once the bytes are delivered: from then on the reader is attached to the connection below.

import { ConnectionLayer } from './layer.ts';
import type { CloseReason, Connection, TransportKind } from './transport.ts';

class Pushback extends ConnectionLayer<Connection> implements Connection {
  readonly kind: TransportKind;
  /** What comes first; null once it is delivered or nobody wants it any more. */
  private bytes: Buffer | null;
  private reader: ((chunk: Buffer) => void) | null = null;
  private scheduled = false;
  private readonly deliver = (): void => {
    this.scheduled = false;
    const { bytes, reader } = this;
    if (bytes === null || reader === null || this.paused) return;
    this.bytes = null;
    reader(bytes);
    // The reader may have set another one, paused, or ended the connection: all of that is in the state by now.
    this.attach(this.reader ?? reader);
  };

  constructor(below: Connection, bytes: Buffer) {
    super(below);
    this.bytes = bytes.length > 0 ? bytes : null;
    this.kind = below.kind;
    // Whoever read before is still attached and must not get what belongs to the next reader.
    below.pause();
  }

  onData(handler: (chunk: Buffer) => void): void {
    this.reader = handler;
    if (this.bytes === null) this.attach(handler);
    else this.schedule();
  }

  onEnd(handler: () => void): void {
    this.below.onEnd(handler);
  }

  onClose(handler: (reason: CloseReason) => void): void {
    this.below.onClose((reason) => {
      this.bytes = null;
      handler(reason);
    });
  }

  write(bytes: Uint8Array, done: () => void): void {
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
 * The same connection, whose reader gets `bytes` first and then what comes. Whoever read before has to leave the
 * connection alone from now on, its handlers are replaced; the bytes must not change.
 */
export function withPushback(connection: Connection, bytes: Buffer): Connection {
  return new Pushback(connection, bytes);
}
