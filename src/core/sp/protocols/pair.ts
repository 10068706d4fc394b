// pair0 and pair1: bidirectional, with one peer. As in nng, the first peer stays and others are refused. pair1 adds a
// four-byte hop count. Named in protocol.ts. Source: sp-pair of the nanomsg RFCs, nng_pair(7).
import type { Host, ProtocolRow } from '../pattern.ts';
import { Rotation } from './rotation.ts';

export const pair0: ProtocolRow = {
  number: 0x10,
  peer: 0x10,
  word: 'pair',
  peerWord: 'pair',
  sends: true,
  receives: true,
  single: true,
  headerBytes: 0,
  hops: false,
  open: (host: Host) => new Rotation(host),
};

export const pair1: ProtocolRow = {
  ...pair0,
  number: 0x11,
  peer: 0x11,
  word: 'pair1',
  peerWord: 'pair1',
  headerBytes: 4,
  hops: true,
};
