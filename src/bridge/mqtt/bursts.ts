// Paces messages of QoS 0 on a line whose queueing is limited. No acknowledgement holds such messages back, so they
// would fill megabytes of buffers, and any other packet would wait behind them. They go in bursts instead, each
// followed by a ping. The next burst is twice or half as large, depending on how soon that ping is answered.
import type { RemoteConnection } from './connection.ts';

const LEAST_BYTES = 4096;
const MOST_BYTES = 4 * 1024 * 1024;

export class Bursts {
  private readonly connection: RemoteConnection;
  private readonly mostQueueingMs: number;
  private bytes = LEAST_BYTES;
  /** When the last burst began. */
  private beganMs = 0;
  /** When the last burst ended; null while one is being sent. */
  private endedMs: number | null = null;

  /** @param mostQueueingMs how long a burst may take, beyond two round trips */
  constructor(connection: RemoteConnection, mostQueueingMs: number) {
    this.connection = connection;
    this.mostQueueingMs = mostQueueingMs;
  }

  /** Whether the current burst has room. */
  get hasRoom(): boolean {
    return this.endedMs === null && this.connection.written - this.connection.confirmed < this.bytes;
  }

  /** Returns true if another message may go. Otherwise a ping is on its way, and writable() follows its answer. */
  tryContinue(nowMs: number): boolean {
    const { connection, endedMs } = this;
    if (this.hasRoom) return true;
    if (!connection.fence()) {
      this.endedMs ??= nowMs;
      return false;
    }
    if (endedMs === null) return true;
    const allowedMs = this.mostQueueingMs + 2 * connection.roundTripMs;
    if (nowMs - endedMs >= allowedMs) this.bytes = Math.max(LEAST_BYTES, this.bytes / 2);
    // A burst that has trickled out proves nothing about the line.
    else if (nowMs - this.beganMs < allowedMs) this.bytes = Math.min(MOST_BYTES, this.bytes * 2);
    this.beganMs = nowMs;
    this.endedMs = null;
    return true;
  }
}
