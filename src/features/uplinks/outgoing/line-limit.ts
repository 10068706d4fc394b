// The one limit on the bytes that a remote has not read yet. A tunnel or a modem takes megabytes from the kernel at
// once, and nothing urgent can overtake them there. Acknowledgements and pings (line/pings.ts) show what has been read.
//
// As in BBR, the limit is what the line carries in two round trips, and a little more. It is measured in *rounds*: a
// round ends when the remote has read something that was written during it. The limit doubles with each round until
// the line is full. Now and then a full line is drained, because only an empty one shows its round trip.
//
// The limit only serves latency, so it lapses while the remote does not answer pings.
import type { Clock } from '../../../core/base/clock.ts';
import { MARKER_BYTES, type RemoteConnection } from '../line/connection.ts';

/** The smallest limits. A narrow one suits the slowest lines, but costs QoS 0 a ping each time that it is reached. */
export const LEAST_UNREAD = { narrow: 4096, wide: 2 * MARKER_BYTES } as const;
/** Covers the jitter of a line, and pauses of both event loops. */
const SLACK_MS = 250;
/** The time between two drains, each of which leaves the line idle for a round trip. */
const DRAIN = { everyMs: 10_000, roundTrips: 20 } as const;

export class LineLimit {
  bytes: number;
  private readonly connection: RemoteConnection;
  private readonly clock: Clock;
  private readonly leastBytes: number;
  /** The time and the connection's counts when the round began. */
  private round: { readonly sinceMs: number; readonly confirmed: number; readonly written: number };
  private confirmed: number;
  /** The position up to which the line is being drained; null = it is not. */
  private drainTo: number | null = null;
  /** Not at first: the time until CONNACK includes the login. */
  private drainedMs = Number.NEGATIVE_INFINITY;

  constructor(connection: RemoteConnection, clock: Clock, leastBytes: number) {
    this.connection = connection;
    this.clock = clock;
    this.bytes = this.leastBytes = leastBytes;
    this.confirmed = connection.confirmed;
    this.round = { sinceMs: clock.mono(), confirmed: connection.confirmed, written: connection.written };
  }

  get hasRoom(): boolean {
    const { connection } = this;
    const isBelow = connection.written - connection.confirmed < this.bytes;
    return (isBelow && this.drainTo === null && !connection.recounting) || connection.isBlind;
  }

  get draining(): boolean {
    return this.drainTo !== null && !this.connection.isBlind;
  }

  /** Call when a message waits for room. writable() follows the remote's next answer. */
  wait(): void {
    const { connection } = this;
    const dueMs = this.drainedMs + DRAIN.everyMs + DRAIN.roundTrips * connection.roundTripMs;
    if (this.drainTo === null && this.clock.mono() >= dueMs) {
      this.drainTo = connection.written;
      connection.mark();
    }
    connection.awaitAnswer();
  }

  /** Call after each answer of the remote. */
  update(): void {
    const { connection, round } = this;
    const { confirmed, written } = connection;
    if (this.drainTo !== null && confirmed >= this.drainTo && !connection.recounting) {
      this.drainTo = null;
      this.drainedMs = this.clock.mono();
      connection.measureRoundTrip();
    }
    if (confirmed === this.confirmed) return;
    const nowMs = this.clock.mono();
    const scale = Math.min(2, (2 * connection.roundTripMs + SLACK_MS) / (nowMs - round.sinceMs));
    const measured = this.leastBytes + scale * (confirmed - round.confirmed);
    const ends = confirmed > round.written || scale < 1;
    this.confirmed = confirmed;
    this.bytes = ends ? measured : Math.max(this.bytes, measured);
    if (ends) this.round = { sinceMs: nowMs, confirmed, written };
    connection.markerBytes = Math.min(MARKER_BYTES, Math.max(LEAST_UNREAD.narrow, this.bytes / 2));
  }
}
