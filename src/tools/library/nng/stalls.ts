// Warns when one peer of a pub0 or bus0 has stopped reading, and the others get nothing because of it.
import { systemClock, type Timer } from '../../../core/base/clock.ts';
import type { SpPeer } from '../../../core/sp/pattern.ts';
import { printWarning } from './errors.ts';

const STALLED_MS = 5000;

export class FanoutStalls {
  private readonly peers: ReadonlySet<SpPeer>;
  private readonly warned = new WeakSet<SpPeer>();
  private timer: Timer | null = null;

  constructor(peers: ReadonlySet<SpPeer>) {
    this.peers = peers;
  }

  /** A frame of `bytes` has to wait, although some peer would take it. */
  blocked(bytes: number): void {
    if (this.timer !== null) return;
    const full = [...this.peers].filter((peer) => !peer.fits(bytes) && !this.warned.has(peer));
    if (full.length === 0) return;
    const sent = full.map((peer) => peer.messagesSent);
    this.timer = systemClock.after(STALLED_MS, () => {
      this.timer = null;
      for (const [i, peer] of full.entries())
        if (this.peers.has(peer) && peer.messagesSent === sent[i]) this.warn(peer);
      this.blocked(bytes);
    });
  }

  private warn(peer: SpPeer): void {
    this.warned.add(peer);
    printWarning(
      'SP-STALLED',
      `${peer.url}: the peer ${peer.remote} reads nothing, so send() waits and the other peers get nothing either; ` +
        "with the option overflow: 'drop_oldest', they go on",
    );
  }
}
