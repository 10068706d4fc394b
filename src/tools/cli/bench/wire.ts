// One load generator connection: reads into its own buffer and writes blocks. Used by publishers and subscribers.
// Allocates one view per read and nothing per packet.
import { systemErrorText } from '../../../core/base/system/system-error.ts';
import { dial } from '../../../core/transport/dial.ts';
import type { Connection, DialTarget, Intake } from '../../../core/transport/transport.ts';

export interface WireUser {
  /** Parses buffer[start, end) and returns the offset reached; the rest is passed again with the next data. */
  consume(buffer: Buffer, start: number, end: number): number;
  /** Called once when the connection is lost for any reason; never after close(). */
  lost(why: string): void;
}

export class Wire implements Intake {
  private readonly user: WireUser;
  private connection: Connection | null = null;
  private storage: Buffer;
  /** The free part of `storage`, as returned by place(). */
  private free: Buffer | null = null;
  private filled = 0;
  private closed = false;

  /** @param greeting sent on connect; the caller must not write until it is answered */
  constructor(target: DialTarget, bufferBytes: number, user: WireUser, greeting: Uint8Array) {
    this.user = user;
    this.storage = Buffer.allocUnsafeSlow(bufferBytes);
    dial(target).then(
      (connection) => this.open(connection, greeting),
      (error) => this.end(systemErrorText(error)),
    );
  }

  /** `done` is called when the bytes may be reused. */
  write(bytes: Uint8Array, done?: () => void): void {
    if (this.closed) return;
    if (done === undefined) this.connection?.offer?.(bytes);
    else this.connection?.write(bytes, done);
  }

  close(): void {
    this.closed = true;
    this.connection?.destroy();
  }

  place(): Buffer {
    this.free = this.storage.subarray(this.filled);
    return this.free;
  }

  take(buffer: Buffer, bytes: number): void {
    if (buffer === this.free) this.consume(bytes);
    else {
      for (let at = 0; at < bytes && !this.closed; ) {
        const copied = buffer.copy(this.storage, this.filled, at, bytes);
        at += copied;
        this.consume(copied);
      }
      // The next read may still land in the old buffer, and is then copied like this one.
      if (this.free !== null) this.storage = Buffer.from(this.storage);
      this.free = null;
    }
  }

  private open(connection: Connection, greeting: Uint8Array): void {
    this.connection = connection;
    connection.onClose(({ error }) => this.end(error ?? 'closed by the peer'));
    if (connection.fill?.(this) !== true) connection.onData((chunk) => this.take(chunk, chunk.length));
    if (this.closed) connection.destroy();
    this.write(greeting);
  }

  private end(why: string): void {
    if (this.closed) return;
    this.close();
    this.user.lost(why);
  }

  private consume(bytes: number): void {
    if (this.closed) return;
    this.filled += bytes;
    let used: number;
    try {
      used = this.user.consume(this.storage, 0, this.filled);
    } catch (error) {
      this.end(systemErrorText(error));
      return;
    }
    if (used > 0) {
      this.storage.copyWithin(0, used, this.filled);
      this.filled -= used;
    }
    if (this.filled === this.storage.length) {
      // A packet larger than the buffer; consume() has already checked its size limit.
      const larger = Buffer.allocUnsafeSlow(this.storage.length * 2);
      this.storage.copy(larger);
      this.storage = larger;
    }
  }
}
