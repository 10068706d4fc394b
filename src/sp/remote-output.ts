// Follows a pipe's output to another machine, where bytes that our kernel has taken can still be lost. Made by pipe.ts
// for its first receipt. It never closes the connection: a peer behind a broken line would not learn of that, and so
// would not dial again.
import type { Clock, Timer } from '../base/clock.ts';
import type { Connection } from '../transport/transport.ts';
import { TCP_HEADER_BYTES } from './wire.ts';

/** About TCP's shortest retransmission timeout. */
const CHECK_MS = 200;
/** Positions count a frame header for each message, where a WebSocket may send as little as two bytes. */
const WEBSOCKET_SCALE = TCP_HEADER_BYTES / 2;

interface SocketPeers {
  readonly peers: readonly { readonly reachable: boolean }[];
  pipeRoom(): void;
}

export class RemoteOutput {
  /** False while the peer's machine does not answer. One whose program has stopped reading does answer. */
  reachable = true;
  private readonly connection: Connection;
  private readonly clock: Clock;
  private readonly owner: SocketPeers;
  private timer: Timer | null = null;

  constructor(connection: Connection, clock: Clock, owner: SocketPeers) {
    this.connection = connection;
    this.clock = clock;
    this.owner = owner;
  }

  /** Whether what is pending should go to another peer, which may be the same one after a restart. */
  get abandoned(): boolean {
    return !this.reachable && this.owner.peers.some((peer) => peer.reachable);
  }

  /** The most that the peer's machine may lack, in positions of the pipe. */
  pending(): number {
    const { connection } = this;
    const bytes = connection.unacknowledgedBytes?.() ?? 0;
    if (bytes > 0 && Number.isFinite(bytes)) this.timer ??= this.clock.after(CHECK_MS, () => this.check());
    return connection.kind.startsWith('ws') ? bytes * WEBSOCKET_SCALE : bytes;
  }

  private check(): void {
    this.timer = null;
    this.pending();
    this.reachable = this.connection.checkReachable?.() !== false || this.timer === null;
    this.owner.pipeRoom();
  }
}
