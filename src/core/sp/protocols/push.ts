// push0: sends each message to one puller, round-robin. A puller that sends is closed, as in nng. Named in protocol.ts.
// Source: sp-pipeline of the nanomsg RFCs, nng_push(7).
import type { Host, ProtocolRow } from '../pattern.ts';
import { Rotation } from './rotation.ts';

export const push0: ProtocolRow = {
  number: 0x50,
  peer: 0x51,
  word: 'push',
  peerWord: 'pull',
  sends: true,
  receives: false,
  single: false,
  headerBytes: 0,
  hops: false,
  open: (host: Host) => new Rotation(host),
};
