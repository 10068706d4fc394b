// Fan-out sending for pub0, bus0 and surveys: one copy per peer. Used by pub.ts, bus.ts and surveyor.ts. Without peers
// the message is discarded. Source: sp-pubsub and sp-bus of the nanomsg RFCs.
import type { SharedBytes } from '../../base/bytes/shared-bytes.ts';
import { type Host, preferredPeers, type Receipt, type SpPeer, UNLABELLED } from '../pattern.ts';

export class Fanout {
  readonly plain: boolean;
  protected readonly host: Host;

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
    const { peers, stats } = host;
    const bytes = head.length + end - start;
    if (host.overflow === 'block' && label.conflate === null) {
      for (let i = 0; i < peers.length; i++) {
        if (peers[i].fits(bytes)) continue;
        host.waiting = true;
        return false;
      }
    }
    if (shared) for (let i = 0; i < peers.length; i++) peers[i].widenFor?.(bytes);
    for (let i = 0; i < peers.length; i++) peers[i].send(head, body, start, end, shared, label);
    stats.messagesSent += peers.length;
    stats.bytesSent += bytes * peers.length;
    return true;
  }

  ready(bytes: number, priority = 0): boolean {
    const { peers } = this.host;
    for (let i = 0; i < peers.length; i++) if (peers[i].takes(bytes) || peers[i].overtakes(priority)) return true;
    this.host.waiting = true;
    return false;
  }

  receipt(): Receipt {
    return receiptOf(preferredPeers(this.host));
  }
}

/** The receipt of what was last sent to each of `peers`. */
export function receiptOf(peers: readonly SpPeer[]): Receipt {
  if (peers.length === 1) return peers[0].receipt();
  const receipts = peers.map((peer) => peer.receipt());
  return {
    closing: () => receipts.every((receipt) => receipt.state() === 'lost' || receipt.closing?.() === true),
    state: () => {
      const states = receipts.map((receipt) => receipt.state());
      return states.includes('taken') ? 'taken' : states.includes('waiting') ? 'waiting' : 'lost';
    },
  };
}
