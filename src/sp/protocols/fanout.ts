// Fan-out sending for pub0, bus0 and surveys: one copy per peer. Used by pub.ts, bus.ts and surveyor.ts. Without peers
// the message is discarded. Source: sp-pubsub and sp-bus of the nanomsg RFCs.
import type { FlowLabel } from '../../base/fair-backlog.ts';
import type { SharedBytes } from '../../base/shared-bytes.ts';
import { type Host, type Receipt, type SpPeer, UNLABELLED } from '../pattern.ts';

/** Minimum message count for which a run is worth its setup cost. */
const FEW = 4;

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

  sendMany(head: Uint8Array, source: Uint8Array, spans: Int32Array, count: number, label = UNLABELLED): number {
    const { host } = this;
    const { peers } = host;
    if (count >= FEW && host.overflow !== 'block') {
      for (let i = 0; i < peers.length; i++) this.sendAll(peers[i], head, source, spans, count, label);
      return count;
    }
    let sent = 0;
    if (count >= FEW && peers.length === 1) {
      sent = peers[0].sendReady(head, source, spans, 0, count);
      countRun(host, head, spans, sent);
    }
    while (sent < count && this.send(head, source, spans[2 * sent], spans[2 * sent + 1], null, label)) sent++;
    return sent;
  }

  ready(bytes: number, priority = 0): boolean {
    const { peers } = this.host;
    for (let i = 0; i < peers.length; i++) if (peers[i].takes(bytes) || peers[i].overtakes(priority)) return true;
    this.host.waiting = true;
    return false;
  }

  receipt(): Receipt {
    return receiptOf(this.host.peers);
  }

  /** Sends the whole run to one peer, independently of the others; overflow is dropped. */
  private sendAll(
    peer: SpPeer,
    head: Uint8Array,
    source: Uint8Array,
    spans: Int32Array,
    count: number,
    label: FlowLabel,
  ): void {
    for (let i = peer.sendReady(head, source, spans, 0, count); i < count; i++)
      peer.send(head, source, spans[2 * i], spans[2 * i + 1], null, label);
    countRun(this.host, head, spans, count);
  }
}

/** Counts the first `count` messages of a run as sent to one peer. */
export function countRun(host: Host, head: Uint8Array, spans: Int32Array, count: number): void {
  let bytes = count * head.length;
  for (let i = 0; i < count; i++) bytes += spans[2 * i + 1] - spans[2 * i];
  host.stats.messagesSent += count;
  host.stats.bytesSent += bytes;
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
