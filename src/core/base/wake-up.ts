// One timer for a caller that may wait for several moments: it fires at the earliest, and the caller then looks again.
import type { Clock, Timer } from './clock.ts';

export class WakeUp {
  private readonly clock: Clock;
  private readonly wake: () => void;
  private pending: { readonly timer: Timer; readonly dueMs: number } | null = null;

  constructor(clock: Clock, wake: () => void) {
    this.clock = clock;
    this.wake = wake;
  }

  /** Returns whether the monotonic time `dueMs` is yet to come. If so, the caller is woken then at the latest. */
  waitsUntil(dueMs: number): boolean {
    const leftMs = dueMs - this.clock.mono();
    if (leftMs > 0) this.arm(dueMs, leftMs);
    return leftMs > 0;
  }

  /** For a caller that has decided to wait: it is woken even if the process is paused for that long during the call. */
  after(delayMs: number): void {
    this.arm(this.clock.mono() + delayMs, delayMs);
  }

  private arm(dueMs: number, leftMs: number): void {
    if (this.pending !== null && this.pending.dueMs <= dueMs) return;
    this.cancel();
    const timer = this.clock.after(Math.ceil(leftMs), () => {
      this.pending = null;
      this.wake();
    });
    this.pending = { timer, dueMs };
  }

  cancel(): void {
    this.pending?.timer.cancel();
    this.pending = null;
  }
}
