// A connection in memory that behaves like a socket to a peer in another place: the kernel takes every write at once,
// and the peer gets it later.
import type { MemoryNetwork } from '../../src/core/transport/memory.ts';
import type { Connection, PeerState } from '../../src/core/transport/transport.ts';

export interface PeerPlace {
  /** "" for a Unix socket. */
  readonly address: string;
  /** Calls `arrive` when the peer gets a write, or never. */
  carry(arrive: () => void): void;
  answers?(): boolean;
  /** The connection has been reset, so the kernel discards what it holds. */
  reset?(): void;
  /** A write that does not fit into this much is done only when it has arrived. */
  readonly bufferBytes?: number;
}

/** Puts each peer that dials `name` from now on into the place that `placeOf` returns. */
export function placePeers(network: MemoryNetwork, name: string, placeOf: () => PeerPlace): void {
  const open = network.open.bind(network);
  network.open = (opened, options) =>
    open(opened, opened === name ? { ...options, accept: (one) => options.accept(placed(one, placeOf())) } : options);
}

/** The same for each listener that is dialled under `name`. The dialer's end is placed. */
export function placeListeners(network: MemoryNetwork, name: string, placeOf: () => PeerPlace): void {
  const dial = network.dial.bind(network);
  network.dial = (dialed) => (dialed === name ? placed(dial(dialed), placeOf()) : dial(dialed));
}

function placed(connection: Connection, place: PeerPlace): Connection {
  const [write, end] = [connection.write.bind(connection), connection.end.bind(connection)];
  const destroy = connection.destroy.bind(connection);
  let [pending, sentBytes] = [0, 0];
  const peerState: PeerState = {
    hasClosed: false,
    unacknowledgedBytes: () => (place.address === '' ? 0 : pending),
    unreadBytes: () => (place.address === '' ? pending : null),
    showsOnlyWholeWrites: () => false,
    answers: () => place.answers?.() ?? true,
    probePatiently: () => true,
    discardOnClose: () => {},
  };
  const changes: Partial<Connection> = {
    remoteAddress: place.address,
    peerState,
    write: (bytes, done) => {
      const copy = Buffer.from(bytes);
      pending += copy.length;
      sentBytes += copy.length;
      const fits = pending <= (place.bufferBytes ?? pending);
      if (fits) process.nextTick(done);
      place.carry(() =>
        write(copy, (error) => {
          pending -= error ? 0 : copy.length;
          if (!fits) done(error);
        }),
      );
    },
    end: (graceMs) => place.carry(() => end(graceMs)),
    destroy: (resets) => {
      if (resets) place.reset?.();
      destroy(resets);
    },
  };
  return Object.defineProperty(Object.assign(connection, changes), 'sentBytes', { get: () => sentBytes });
}
