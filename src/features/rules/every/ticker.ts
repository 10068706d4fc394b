// The timer of a rule with `every`. Ticks lie on the multiples of the interval by the wall clock, so that each window
// gets the same number of samples. The wait itself is monotonic, and two ticks are at least half an interval apart. So
// setting the clock causes neither a burst nor a pause.
import type { Clock, Timer } from '../../../core/base/clock.ts';

/** A timer may fire this much before the wall clock has reached its time. */
const EARLY_MS = 50;

export class Ticker {
  private readonly clock: Clock;
  private everyMs = 0;
  private tick: (() => void) | null = null;
  private timer: Timer | null = null;
  /** When the next tick is due, by both clocks; null if that has yet to be chosen. */
  private due: { readonly wallMs: number; readonly monoMs: number } | null = null;
  private lastMonoMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /** After stop(), a tick that was pending keeps its time unless the interval changes, so a reload loses none. */
  start(everyMs: number, tick: () => void): void {
    if (everyMs !== this.everyMs) this.due = null;
    this.everyMs = everyMs;
    this.tick = tick;
    this.arm();
  }

  stop(): void {
    this.timer?.cancel();
  }

  /** Forgets the pending tick. */
  reset(): void {
    this.due = null;
  }

  private arm(): void {
    const { clock, everyMs } = this;
    const [wallMs, monoMs] = [clock.now(), clock.mono()];
    if (this.due === null) {
      let waitMs = everyMs - (wallMs % everyMs);
      if (monoMs + waitMs - this.lastMonoMs < everyMs / 2) waitMs += everyMs;
      this.due = { wallMs: wallMs + waitMs, monoMs: monoMs + waitMs };
    }
    this.wait(this.due.monoMs - monoMs);
  }

  private wait(ms: number): void {
    this.timer?.cancel();
    this.timer = this.clock.after(Math.max(Math.ceil(ms), 0), () => this.fire());
  }

  private fire(): void {
    if (this.due === null) return;
    // An early sample would count in the window before its own.
    const earlyMs = this.due.wallMs - this.clock.now();
    if (earlyMs > 0 && earlyMs <= EARLY_MS) {
      this.wait(earlyMs);
      return;
    }
    this.lastMonoMs = this.due.monoMs;
    this.due = null;
    this.arm();
    this.tick?.();
  }
}
