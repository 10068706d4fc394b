// sub0: receives messages that start with a subscribed prefix. Publishers send everything; filtering is local. Named in
// protocol.ts. Source: sp-pubsub of the nanomsg RFCs, nng_sub(7).
import type { Host, Pattern, ProtocolRow, SpPeer } from '../pattern.ts';
import { Prefixes } from '../prefixes.ts';
import { Silent } from './silent.ts';

class Sub extends Silent implements Pattern {
  override plain = false;
  private readonly host: Host;
  private readonly prefixes = new Prefixes();

  constructor(host: Host) {
    super();
    this.host = host;
  }

  subscribe(prefix: Uint8Array): void {
    this.prefixes.add(prefix);
    this.plain = this.prefixes.everything;
  }

  unsubscribe(prefix: Uint8Array): void {
    this.prefixes.remove(prefix);
    this.plain = this.prefixes.everything;
  }

  received(peer: SpPeer, bytes: Uint8Array, start: number, end: number): void {
    if (this.prefixes.matches(bytes, start, end)) this.host.deliver(bytes, start, end, peer);
  }
}

export const sub0: ProtocolRow = {
  number: 0x21,
  peer: 0x20,
  word: 'sub',
  peerWord: 'pub',
  sends: false,
  receives: true,
  single: false,
  headerBytes: 0,
  hops: false,
  open: (host: Host) => new Sub(host),
};
