// Accounts for a request body's memory, from its first chunk to the response. Counts towards the total memory held for
// peers. Small requests pass even over the limit, because administrators need them to free memory.

import type { ConsoleOptions } from '../admin.ts';
import type { BodyRoom } from './body.ts';

/** Requests that change or remove something are smaller than this. */
const SMALL_BYTES = 65_536;

export class HeldBody {
  readonly room: BodyRoom = (bytes) => this.take(bytes);
  private bytes = 0;
  private readonly ledger: ConsoleOptions['ledger'];

  constructor(ledger: ConsoleOptions['ledger']) {
    this.ledger = ledger;
  }

  /** Call once the request is answered or its body is abandoned. */
  letGo(): void {
    this.ledger?.add('http', -this.bytes);
    this.bytes = 0;
  }

  private take(bytes: number): boolean {
    const { ledger } = this;
    if (ledger === undefined) return true;
    if (this.bytes + bytes > SMALL_BYTES && ledger.isFull(bytes)) return false;
    this.bytes += bytes;
    ledger.add('http', bytes);
    return true;
  }
}
