// Limits the bytes that a remote has not read yet, for messages that no acknowledgement holds back. A tunnel or a modem
// takes megabytes from the kernel at once, and an urgent message cannot overtake them there. The pings that follow such
// messages show what the remote has read. As in BBR, the limit is what it has read in the last two round trips, and a
// little more: that doubles in each round trip until the line is full, and then stays.
import { Fifo } from '../../base/queue.ts';
import { MARKER_BYTES, type RemoteConnection } from './connection.ts';

/** With this much unread, a ping or an acknowledgement is certainly on its way. */
const LEAST_BYTES = 2 * MARKER_BYTES;
/** Covers the jitter of a line, and pauses of both event loops. */
const SLACK_MS = 250;
const SAMPLE_MS = 10;

export class LineLimit {
  private readonly connection: RemoteConnection;
  private readonly now: () => number;
  /** How far the remote had read, oldest first. Taken only while the limit matters. */
  private readonly samples = new Fifo<{ readonly atMs: number; readonly confirmed: number }>();
  private sampledMs = Number.NEGATIVE_INFINITY;

  constructor(connection: RemoteConnection, now: () => number) {
    this.connection = connection;
    this.now = now;
  }

  /** If not, writable() follows the remote's next answer. */
  hasRoom(): boolean {
    const { written, confirmed, answersPings, roundTripMs } = this.connection;
    const { samples } = this;
    if (written - confirmed < LEAST_BYTES || !answersPings) return true;
    const nowMs = this.now();
    if (nowMs - this.sampledMs >= SAMPLE_MS) samples.push({ atMs: (this.sampledMs = nowMs), confirmed });
    while ((samples.peek()?.atMs ?? nowMs) < nowMs - 2 * roundTripMs - SLACK_MS) samples.shift();
    return written - confirmed < LEAST_BYTES + confirmed - (samples.peek()?.confirmed ?? confirmed);
  }
}
