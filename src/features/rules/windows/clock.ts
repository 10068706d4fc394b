// The time by which windows go. It is the wall clock's, unless the gateway has started with a clock that is behind its
// stored windows, as a board without a battery does. Time then goes on from those windows until the clock is set, so
// that no start is used twice.
import type { Clock, Timer } from '../../../core/base/clock.ts';
import { EARLIEST_MS } from '../../../core/mqtt/time-value.ts';
import { DAY_MS } from '../keys/schema.ts';

/** If a clock that shows a real date is further behind, it is the stored windows that are wrong. */
const MAX_BEHIND_MS = 7 * DAY_MS;
/** A clock that nobody has set by then may be right. Time then runs at half speed, until that clock has caught up. */
const PATIENCE_MS = 3_600_000;
/** A smaller change between the wall clock and the monotonic one may come from reading one after the other. */
const STEP_MS = 2000;

export class WindowClock implements Pick<Clock, 'now' | 'mono' | 'after'> {
  private readonly clock: Clock;
  /** The time from which it goes on, and what both clocks showed then; null while it follows the wall clock. */
  private resumed: { readonly fromMs: number; readonly wallMs: number; readonly monoMs: number } | null = null;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  get isWall(): boolean {
    return this.resumed === null;
  }

  /** Goes on from this time, which lies ahead. False if the wall clock is more likely to be right. */
  resume(fromMs: number): boolean {
    const wallMs = this.clock.now();
    if (wallMs >= EARLIEST_MS && fromMs - wallMs > MAX_BEHIND_MS) return false;
    this.resumed = { fromMs, wallMs, monoMs: this.clock.mono() };
    return true;
  }

  now(): number {
    const { resumed } = this;
    const wallMs = this.clock.now();
    if (resumed === null) return wallMs;
    const passedMs = this.clock.mono() - resumed.monoMs;
    if (wallMs < EARLIEST_MS) return Math.floor(resumed.fromMs + passedMs);
    const nowMs = Math.floor(resumed.fromMs + passedMs - Math.max(passedMs - PATIENCE_MS, 0) / 2);
    if (nowMs > wallMs && Math.abs(wallMs - resumed.wallMs - passedMs) <= STEP_MS) return nowMs;
    this.resumed = null;
    return wallMs;
  }

  mono(): number {
    return this.clock.mono();
  }

  after(ms: number, run: () => void): Timer {
    return this.clock.after(ms, run);
  }
}
