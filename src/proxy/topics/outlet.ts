// What goes out on one connection that several others write to: order is kept, and a reader that is slow is told of in
// time. Used by clientside.ts for the client and by leg.ts for a server. Knows nothing of MQTT.
import type { Connection } from '../../transport/transport.ts';
import { hasDrained, isCongested } from '../watermarks.ts';
import type { Loan } from './loan.ts';

/** Written behind what waits, to be told when that is taken. */
const NOTHING = Buffer.alloc(0);

export class Outlet {
  sentBytes = 0;
  private pieces = 0;
  private full = false;
  private corked = false;
  private readonly sink: Connection;
  private readonly loan: Loan;
  private readonly offers: boolean;
  private readonly onFull: (full: boolean) => void;
  private readonly taken = (): void => {
    this.pieces--;
    if (!this.full || !hasDrained(this.sink, this.pieces)) return;
    this.full = false;
    this.onFull(false);
  };

  /** `onFull` is called whenever that changes. */
  constructor(sink: Connection, loan: Loan, onFull: (full: boolean) => void) {
    this.sink = sink;
    this.loan = loan;
    this.onFull = onFull;
    this.offers = sink.offers === true;
  }

  /**
   * Sends bytes that stay as they are until they are taken. What one chunk leads to leaves in one system call, also
   * where its packets go to several servers in turn.
   */
  write(bytes: Buffer): void {
    const { sink } = this;
    this.sentBytes += bytes.length;
    if (this.corked) sink.offer?.(bytes);
    else if (!this.offers || sink.queuedBytes > 0) this.wait(bytes);
    else {
      this.corked = true;
      sink.cork();
      sink.offer?.(bytes);
      if (!this.loan.gather(this)) this.flush();
    }
  }

  flush(): void {
    this.corked = false;
    this.sink.uncork();
    if (this.sink.queuedBytes > 0) this.wait(NOTHING);
  }

  private wait(rest: Buffer): void {
    const { sink } = this;
    this.loan.kept = true;
    this.pieces++;
    sink.write(rest, this.taken);
    if (this.full || !isCongested(sink, this.pieces)) return;
    this.full = true;
    this.onFull(true);
  }

  get isFull(): boolean {
    return this.full;
  }
}
