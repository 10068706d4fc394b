// Tells a burst for a connected peer, which is stored whole, from a camera that is always faster than that peer. Its
// pictures would fill the store, and each alarm would wait behind them all. So once the peer has kept falling behind
// for a while, large messages wait in the backlog, which drops some, until it has caught up. Small ones are stored.
import type { Clock } from '../../base/clock.ts';

const PERIOD_MS = 10_000;
const LARGE_BYTES = 32 * 1024;

export class PeerLag {
  private readonly clock: Clock;
  /** What waited at the start of the current period; null = nothing has had to wait. */
  private period: { readonly sinceMs: number; readonly waitingBytes: number } | null = null;
  private isOverloaded = false;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /**
   * Call for each message that could be stored.
   * @param waitingBytes what waits for the peer; 0 while it is away
   * @param toleratedBytes by how much that may grow in one period
   */
  sheds(payloadBytes: number, waitingBytes: number, toleratedBytes: number): boolean {
    const { period } = this;
    const nowMs = this.clock.mono();
    if (waitingBytes === 0) this.isOverloaded = false;
    if (waitingBytes === 0 || period === null || nowMs - period.sinceMs >= PERIOD_MS) {
      this.isOverloaded ||= period !== null && waitingBytes > period.waitingBytes + toleratedBytes;
      this.period = waitingBytes === 0 ? null : { sinceMs: nowMs, waitingBytes };
    }
    return this.isOverloaded && payloadBytes >= LARGE_BYTES;
  }
}
