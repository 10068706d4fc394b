// Ordered output with back-pressure for a connection that has several writers. Used by client-side.ts for the client
// and by leg.ts for a server. Not MQTT-aware.
import type { Connection } from '../../../core/transport/transport.ts';
import { hasDrained, isCongested } from '../watermarks.ts';
import type { Loan } from './loan.ts';

/** An empty write, used to get a callback once the queued data is flushed. */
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

  /** `onFull` is called whenever `isFull` changes. */
  constructor(sink: Connection, loan: Loan, onFull: (full: boolean) => void) {
    this.sink = sink;
    this.loan = loan;
    this.onFull = onFull;
    this.offers = sink.offers === true;
  }

  /**
   * Sends bytes, which must not change until flushed. The output of one input chunk takes one system call per
   * connection, even if its packets alternate between servers.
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
