// bus0: sends to and receives from every peer; never relays between peers. Named in protocol.ts. Source: sp-bus of the
// nanomsg RFCs, nng_bus(7).
import type { Host, ProtocolRow } from '../pattern.ts';
import { Fanout } from './fanout.ts';

export const bus0: ProtocolRow = {
  number: 0x70,
  peer: 0x70,
  word: 'bus',
  peerWord: 'bus',
  sends: true,
  receives: true,
  single: false,
  headerBytes: 0,
  hops: false,
  open: (host: Host) => new Fanout(host),
};
