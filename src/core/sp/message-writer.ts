// Pipe output for message-based transports (WebSocket): one write per message, no header. Tracks unconfirmed bytes.
// Made by pipe.ts, which decides what is sent and what is queued. Source: sp-websocket-mapping (one SP message is one
// binary WebSocket message).
import { copyBytes } from '../base/bytes/writer.ts';
import type { Connection } from '../transport/transport.ts';
import { TCP_HEADER_BYTES } from './wire.ts';

export class MessageWriter {
  /** Bytes written but not confirmed, counted as if each message had a frame header. */
  pendingBytes = 0;
  private readonly connection: Connection;
  private readonly hopBytes: 0 | 4;
  private readonly confirmed: (bytes: number, error: unknown) => void;

  /** @param confirmed called once per message; `error` is set if it was lost with the connection */
  constructor(connection: Connection, hopBytes: 0 | 4, confirmed: (bytes: number, error: unknown) => void) {
    this.connection = connection;
    this.hopBytes = hopBytes;
    this.confirmed = confirmed;
  }

  /** Sends protocol header + head + body[start, end). Copies before it returns. */
  send(head: Uint8Array, body: Uint8Array, start: number, end: number): void {
    const message = Buffer.allocUnsafe(this.hopBytes + head.length + end - start);
    if (this.hopBytes > 0) message.writeUInt32BE(1, 0);
    message.set(head, this.hopBytes);
    copyBytes(body, start, message, this.hopBytes + head.length, end - start);
    this.write(message);
  }

  /** Sends an already assembled message. */
  write(message: Buffer): void {
    const bytes = message.length + TCP_HEADER_BYTES;
    this.pendingBytes += bytes;
    this.connection.write(message, (error) => {
      this.pendingBytes -= bytes;
      this.confirmed(bytes, error);
    });
  }
}
