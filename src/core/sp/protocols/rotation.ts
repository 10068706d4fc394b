// Round-robin sending for push0 and pair: one peer per message. Used by push.ts, pair.ts. Among several peers, one
// whose system buffers are full is passed over, so a stuck peer holds only what fits in those. Without `block`, a
// message may also wait in the shortest queue or evict an older one. Source: the nanomsg RFCs sp-pipeline, sp-pair.
import type { SharedBytes } from '../../base/bytes/shared-bytes.ts';
import { type Host, preferredPeers, type Receipt, type SpPeer, UNLABELLED } from '../pattern.ts';
import { receiptOf } from './fanout.ts';

export class Rotation {
  readonly plain: boolean;
  protected readonly host: Host;
  private next = 0;
  /** The peer the last message went to. */
  private last: SpPeer | null = null;

  constructor(host: Host) {
    this.host = host;
    this.plain = host.row.receives;
  }

  send(
    head: Uint8Array,
    body: Uint8Array,
    start: number,
    end: number,
    shared?: SharedBytes | null,
    label = UNLABELLED,
  ): boolean {
    const { host } = this;
    const { overflow, stats } = host;
    const bytes = head.length + end - start;
    const peer = this.nextReady(bytes) ?? (overflow === 'block' ? null : this.leastBehind());
    if (peer !== null) {
      this.last = peer;
      peer.send(head, body, start, end, shared, label);
      if (host.reachablePeers.length > 1) peer.writeSingly();
      stats.messagesSent++;
      stats.bytesSent += bytes;
      return true;
    }
    if (overflow === 'block') {
      for (let i = 0; i < host.peers.length; i++) host.peers[i].hurry(bytes);
      host.waiting = true;
      return false;
    }
    this.last = null;
    stats.dropped++;
    return true;
  }

  ready(bytes: number, priority = 0): boolean {
    const { peers, overflow } = this.host;
    for (let i = 0; i < peers.length; i++) if (this.isReady(peers[i], bytes)) return true;
    if (overflow !== 'block' && this.leastBehind()?.overtakes(priority) === true) return true;
    this.host.waiting = true;
    return false;
  }

  receipt(): Receipt {
    return receiptOf(this.last === null ? [] : [this.last]);
  }

  private isReady(peer: SpPeer, bytes: number): boolean {
    return peer.takes(bytes) && (this.host.reachablePeers.length === 1 || peer.keepsUp);
  }

  private nextReady(bytes: number): SpPeer | null {
    const { peers } = this.host;
    for (let i = 0; i < peers.length; i++) {
      if (this.next >= peers.length) this.next = 0;
      const peer = peers[this.next++];
      if (this.isReady(peer, bytes)) return peer;
    }
    return null;
  }

  /** The peer with the shortest queue. */
  private leastBehind(): SpPeer | null {
    const peers = preferredPeers(this.host);
    let best: SpPeer | null = null;
    for (let i = 0; i < peers.length; i++)
      if (best === null || peers[i].queuedBytes < best.queuedBytes) best = peers[i];
    return best;
  }
}
