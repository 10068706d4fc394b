// pub0: a copy of each message for every subscriber. A subscriber that sends is closed, as in nng.
// Named in protocol.ts. Source: sp-pubsub of the nanomsg RFCs, nng_pub(7).
import type { Host, ProtocolRow } from '../pattern.ts';
import { Fanout } from './fanout.ts';

export const pub0: ProtocolRow = {
  number: 0x20,
  peer: 0x21,
  word: 'pub',
  peerWord: 'sub',
  sends: true,
  receives: false,
  single: false,
  headerBytes: 0,
  hops: false,
  open: (host: Host) => new Fanout(host),
};
