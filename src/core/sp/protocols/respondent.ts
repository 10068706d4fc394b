// respondent0: answers each survey once, within the surveyor's deadline. Named in protocol.ts. Source: sp-survey of the
// nanomsg RFCs, nng_respondent(7).
import type { ProtocolRow } from '../pattern.ts';
import { rep0 } from './rep.ts';

export const respondent0: ProtocolRow = {
  ...rep0,
  number: 0x63,
  peer: 0x62,
  word: 'respondent',
  peerWord: 'surveyor',
};
