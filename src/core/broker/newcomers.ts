// Limits on new connections: rate, number awaiting admission, and total memory. broker/base.ts calls it for each new
// connection. Closes nothing itself.
import type { Clock } from '../base/clock.ts';
import type { Ledger } from '../base/flow/ledger.ts';
import type { SessionLimits } from './session/session.ts';
import { connectionLimit } from './session/weight.ts';

export class Newcomers {
  private readonly clock: Clock;
  private readonly ledger: Ledger;
  private sinceMs = 0;
  private count = 0;

  constructor(clock: Clock, ledger: Ledger) {
    this.clock = clock;
    this.ledger = ledger;
  }

  /**
   * Returns the reason to refuse a connection, or null.
   * @param pending connections not yet admitted
   */
  refusal(limits: SessionLimits, pending: number): string | null {
    const tooFast = this.tooFast(limits.maxConnectRate);
    const most = connectionLimit(limits);
    if (most > 0 && (this.ledger.of('connections') >= most || this.ledger.isFull(0)))
      return 'no memory for more connections';
    if (tooFast) return 'too many connections per second';
    const { maxPendingConnections } = limits;
    return maxPendingConnections > 0 && pending >= maxPendingConnections
      ? 'too many unauthenticated connections'
      : null;
  }

  private tooFast(maxConnectRate: number): boolean {
    if (maxConnectRate === 0) return false;
    const nowMs = this.clock.mono();
    if (nowMs - this.sinceMs >= 1000) {
      this.sinceMs = nowMs;
      this.count = 0;
    }
    return ++this.count > maxConnectRate;
  }
}
