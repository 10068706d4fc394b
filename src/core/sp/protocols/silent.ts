// Base for receive-only sockets: sends are discarded. Used by sub.ts and pull.ts.
import type { Receipt } from '../pattern.ts';
import { receiptOf } from './fanout.ts';

export class Silent {
  plain = true;

  send(): boolean {
    return true;
  }

  ready(): boolean {
    return false;
  }

  receipt(): Receipt {
    return receiptOf([]);
  }
}
