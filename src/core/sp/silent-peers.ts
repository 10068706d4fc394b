// Watches whether the machines of a socket's peers answer. Some peers must hear our close (Pipe.mustHearClose). One
// that only receives never learns of a reset that was lost on a broken line: a dialer would not dial again, and a pair
// would refuse us for ever. So TCP probes these without giving up, and only they go beyond the first of three steps:
//   1. A peer that does not answer gets nothing (Pipe.reachable), and soon no longer counts (Pipe.silent).
//   2. It is set aside: it loses its backlog and its jobs, but its connection stays open.
//   3. It is closed when its machine answers again. A machine that has restarted resets the connection itself.
// It is closed unheard only if connections become scarce. Without koffi, TCP gives up after ten probes, so an idle
// dialer is then probed only if a new peer may be its successor.
import type { Clock, Timer } from '../base/clock.ts';
import type { Pipe } from './pipe.ts';
import type { PipeContext } from './pipe-owner.ts';

/** Idle times before a probe: usually, on a pair, where a dead peer blocks its successor, and in case of doubt. */
const IDLE_MS = { usual: 60_000, pair: 3000, doubt: 1000 } as const;
const LOOK_MS = 5000;
/** How long a doubt lasts if the peer answers. */
const DOUBT_MS = 8000;
/** Silence before step 2: if a rival asks for the pair, if others wait for the peer, and otherwise, as in TCP. */
const SILENCE_MS = { rival: 3000, inTheWay: 60_000, usual: 900_000 } as const;
const MAX_SET_ASIDE = 64;

interface WatchedPeer {
  doubtUntilMs: number;
  /** The idle time that its socket has been given. */
  idleMs: number;
}

export class SilentPeers {
  private readonly context: PipeContext;
  private readonly clock: Clock;
  private readonly watched = new Map<Pipe, WatchedPeer>();
  /** Oldest first. */
  private readonly setAside = new Set<Pipe>();
  private timer: Timer | null = null;
  private periodMs = LOOK_MS;

  constructor(context: PipeContext) {
    this.context = context;
    this.clock = context.clock;
  }

  add(pipe: Pipe): void {
    if (pipe.isLocal) return;
    const peer = { doubtUntilMs: 0, idleMs: 0 };
    this.watched.set(pipe, peer);
    this.tune(pipe, peer);
  }

  remove(pipe: Pipe): void {
    this.watched.delete(pipe);
    this.setAside.delete(pipe);
    if (this.watched.size + this.setAside.size > 0) return;
    this.timer?.cancel();
    this.timer = null;
  }

  /** A new peer may be an old one that has restarted, or that has a new address. */
  doubtBecauseOf({ connection }: Pipe): void {
    for (const [pipe, peer] of this.watched)
      if (this.context.row.single || pipe.connection.remoteAddress === connection.remoteAddress) this.doubt(pipe, peer);
  }

  /** Frees the connections of silent peers, and looks for more of them. */
  makeRoom(): void {
    for (const [pipe, peer] of this.watched)
      if (pipe.reachable) this.doubt(pipe, peer);
      else if (pipe.mustHearClose) this.putAside(pipe);
    this.closeSetAside();
  }

  closeSetAside(): void {
    for (const pipe of this.setAside) this.close(pipe);
  }

  private doubt(pipe: Pipe, peer: WatchedPeer): void {
    peer.doubtUntilMs = this.clock.mono() + DOUBT_MS;
    this.tune(pipe, peer);
  }

  private tune({ connection, dialed, reach, mustHearClose }: Pipe, peer: WatchedPeer): void {
    const isDoubted = reach.state !== 'answering' || peer.doubtUntilMs > this.clock.mono();
    const idleMs = isDoubted ? IDLE_MS.doubt : this.context.row.single ? IDLE_MS.pair : IDLE_MS.usual;
    if (mustHearClose && idleMs !== peer.idleMs && connection.peerState?.probePatiently(idleMs) !== true)
      connection.probeAfter?.(isDoubted || dialed ? idleMs : 0);
    peer.idleMs = idleMs;
    this.lookWithin(isDoubted ? IDLE_MS.doubt : LOOK_MS);
  }

  private lookWithin(ms: number): void {
    if (this.timer !== null && this.periodMs <= ms) return;
    this.timer?.cancel();
    this.periodMs = ms;
    this.timer = this.clock.after(ms, () => this.look());
  }

  private look(): void {
    this.timer = null;
    for (const pipe of this.setAside) if (pipe.connection.peerState?.answers() !== false) this.close(pipe);
    for (const pipe of this.watched.keys()) pipe.reach.check();
    for (const [pipe, peer] of this.watched) {
      if (pipe.mustHearClose && pipe.reach.muteMs >= this.patienceMs(pipe, peer)) this.putAside(pipe);
      else this.tune(pipe, peer);
    }
    if (this.setAside.size > 0) this.lookWithin(LOOK_MS);
  }

  private patienceMs(pipe: Pipe, peer: WatchedPeer): number {
    const { row, options } = this.context;
    if (row.single && peer.doubtUntilMs > this.clock.mono()) return SILENCE_MS.rival;
    // A name that we dial may have a new address by now. A worker holds its jobs.
    const isInTheWay = pipe.dialed || (pipe.hasStandIn && (options.overflow === 'block' || row.word === 'req'));
    return isInTheWay ? SILENCE_MS.inTheWay : SILENCE_MS.usual;
  }

  private putAside(pipe: Pipe): void {
    pipe.setAside();
    pipe.connection.peerState?.probePatiently(IDLE_MS.usual);
    this.watched.delete(pipe);
    this.setAside.add(pipe);
    const [oldest] = this.setAside;
    if (this.setAside.size > MAX_SET_ASIDE) this.close(oldest);
    this.lookWithin(LOOK_MS);
  }

  private close(pipe: Pipe): void {
    this.remove(pipe);
    pipe.connection.destroy();
  }
}
