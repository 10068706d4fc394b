// Tracks current and recent QoS 2 exchanges with one remote broker. Made by outbox.ts, which distrusts QoS 1
// acknowledgements while there are any (doubt.ts): the remote may still count exchanges that are complete locally.
import type { Clock } from '../../base/clock.ts';

/** Time after a QoS 2 exchange in which acknowledgements of QoS 1 may be in doubt. */
const MIXED_MS = 10_000;

export class RemoteExchanges {
  private readonly clock: Clock;
  /** In flight on this connection. */
  private count = 0;
  /** When the last one began. */
  private begunMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /** Resets the count for a new connection. */
  open(): void {
    this.count = 0;
  }

  begin(): void {
    this.count++;
    this.begunMs = this.clock.mono();
  }

  end(): void {
    if (this.count > 0) this.count--;
  }

  /** True if an exchange is in flight or began recently. */
  get mix(): boolean {
    return this.count > 0 || this.clock.mono() - this.begunMs < MIXED_MS;
  }
}
