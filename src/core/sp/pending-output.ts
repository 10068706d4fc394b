// How much of a pipe's output could still be lost, although our kernel has taken it. That is what the peer's machine
// lacks or, where reading counts (Pipe.dependsOnReading), what its program has not read. If the kernel tells neither,
// nothing more will ever be known, and the pipe's orderly end is the only protection.
import type { Clock, Timer } from '../base/clock.ts';
import type { Connection, PeerState } from '../transport/transport.ts';
import type { Reachability } from './reachability.ts';
import { TCP_HEADER_BYTES } from './wire.ts';

/** About TCP's shortest retransmission timeout. */
const CHECK_MS = 200;
/** Positions count a frame header for each message, where a WebSocket may send as little as two bytes. */
const WEBSOCKET_SCALE = TCP_HEADER_BYTES / 2;
const TLS_RECORD_BYTES = 16 * 1024;

/** See Pipe. */
interface FollowedPipe {
  readonly connection: Connection;
  readonly isLocal: boolean;
  readonly dependsOnReading: boolean;
  readonly mustHearClose: boolean;
  readonly mustReset: boolean;
  readonly receiving: boolean;
  readonly reachable: boolean;
  readonly hasStandIn: boolean;
  readonly reach: Pick<Reachability, 'check'>;
}

export class PendingOutput {
  private readonly pipe: FollowedPipe;
  private readonly peer: PeerState;
  private readonly clock: Clock;
  private timer: Timer | null = null;

  constructor(pipe: FollowedPipe, peer: PeerState, clock: Clock) {
    this.pipe = pipe;
    this.peer = peer;
    this.clock = clock;
  }

  /** Whether what is pending should go to another peer, which may be the same one after a restart. */
  get abandoned(): boolean {
    return !this.pipe.reachable && this.pipe.hasStandIn;
  }

  /**
   * An upper bound, in positions of the pipe.
   * @param isOrderly the connection has ended without an error
   * @param isRough as in PeerState.unreadBytes()
   */
  bytes(isOrderly = false, isRough = false): number {
    const { pipe, peer } = this;
    const unacknowledged = pipe.isLocal ? 0 : (peer.unacknowledgedBytes() ?? 0);
    if (unacknowledged > 0) this.watch();
    const unread = pipe.dependsOnReading && !(isOrderly && peer.hasClosed) ? (peer.unreadBytes(isRough) ?? 0) : 0;
    // The library of a peer that is behind holds the last frame or TLS record that it has read, and drops it too.
    const held = unread === 0 ? 0 : pipe.connection.tls === null ? 1 : TLS_RECORD_BYTES;
    return Math.max(unacknowledged, unread + held) * (pipe.connection.kind.startsWith('ws') ? WEBSOCKET_SCALE : 1);
  }

  /** Keeps asking whether the peer's machine answers, until it has all the output. */
  watch(): void {
    if (this.pipe.receiving) this.timer ??= this.clock.after(CHECK_MS, () => this.check());
  }

  private check(): void {
    const { pipe } = this;
    this.timer = null;
    pipe.reach.check();
    // After a close or a kill, old output could reach a listener behind the newer messages of the next connection.
    if (!pipe.mustHearClose) this.peer.discardOnClose(pipe.mustReset);
    if (pipe.reachable) this.bytes();
    else this.watch();
  }
}
