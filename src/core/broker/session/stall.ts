// Handles a client that does not read its output. Its input is paused while too much is pending, and it is disconnected
// if there is no progress. One per client; serves client.ts and reader.ts.
import type { Writer } from '../../base/bytes/writer.ts';
import type { Connection } from '../../transport/transport.ts';

/** Messages may fill one write buffer, responses to the client's own packets a second. */
const BUFFERS = 2;

export class Stall {
  /** Monotonic time when the stall began, in milliseconds; 0 = not stalled. */
  private sinceMs = 0;
  private lastBytes = 0;
  private wake: (() => void) | null = null;

  /** Whether the output has been `full` without progress for over `timeoutMs`; 0 = no limit. */
  lasts(nowMs: number, full: boolean, connection: Connection, timeoutMs: number): boolean {
    const pending = full && timeoutMs > 0;
    const bytes = pending ? (connection.sentBytes ?? connection.queuedBytes) : 0;
    if (!pending || bytes !== this.lastBytes) {
      this.sinceMs = 0;
      this.lastBytes = bytes;
      return false;
    }
    if (this.sinceMs === 0) this.sinceMs = nowMs;
    return nowMs - this.sinceMs > timeoutMs;
  }

  /** Restarts the timeout. */
  excuse(): void {
    this.sinceMs = 0;
  }

  /** Resolves when the client has read most of its pending output; null if that is within the limit. */
  room(writer: Writer, writeBuffer: number): Promise<void> | null {
    if (writeBuffer === 0 || writer.queuedBytes < BUFFERS * writeBuffer) return null;
    return new Promise((resolve) => {
      this.wake = resolve;
    });
  }

  /** Call when bytes have been sent. */
  moved(writer: Writer, writeBuffer: number): void {
    if (this.wake === null || writer.queuedBytes > writeBuffer) return;
    const { wake } = this;
    this.wake = null;
    wake();
  }
}
