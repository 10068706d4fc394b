// Finds the windows that no later reading has closed in time, and notices when the clock is set back. A window is due
// `wait` after the latest of its end, its last arrival and the start of the gateway. The end is a time of the wall
// clock. The other two are monotonic, so that setting the clock does not cut off a device that is sending its buffer.
import type { Timer } from '../../../core/base/clock.ts';
import { BATCH_RESULTS } from '../outbox.ts';
import type { WindowClock } from './clock.ts';
import type { SeriesTable } from './series.ts';

/** How often the clocks are compared while a window is open. */
const TICK_MS = 1000;
/** If the clocks have moved apart by more, the due times are worked out again. */
const DRIFT_MS = 20;
/** Between two batches. It leaves time for other traffic, and for a subscriber to keep up. */
const PAUSE_MS = 10;
/** A search reads all series, so the next one waits a millisecond for every this many. */
const SERIES_A_MS = 500;

export interface TimeoutUser {
  readonly series: SeriesTable;
  readonly lengthMs: number;
  /** Whether earlier results have yet to leave. */
  readonly isBusy: boolean;
  waitMs(id: number): number;
  timedOut(id: number): void;
  /** The clock was set back by more than a window. */
  setBack(): void;
}

export class WindowTimeouts {
  private readonly clock: WindowClock;
  private readonly user: TimeoutUser;
  /** The monotonic time of the gateway's start; null while no window may time out. */
  private startedMs: number | null = null;
  private timer: Timer | null = null;
  /** Monotonic: when the timer fires, and when the next window may be due. */
  private timerMs = Number.POSITIVE_INFINITY;
  private searchMs = 0;
  /** The wall clock less the monotonic one: at the last look, and at the last search. */
  private offsetMs: number;
  private searchedOffsetMs = 0;
  /** What the last search has found, the first one last. */
  private due: number[] = [];

  constructor(clock: WindowClock, user: TimeoutUser) {
    this.clock = clock;
    this.user = user;
    this.offsetMs = clock.now() - clock.mono();
  }

  start(startedMs: number): void {
    this.startedMs = startedMs;
    this.searchMs = 0;
    if (this.user.series.hasOpen) this.arm(0);
  }

  stop(): void {
    this.startedMs = null;
    this.timer?.cancel();
    this.timerMs = Number.POSITIVE_INFINITY;
  }

  /** Call before each message, with the wall clock read first. */
  watchClock(nowMs: number, monoMs: number): void {
    const beforeMs = this.offsetMs - this.user.lengthMs;
    this.offsetMs = nowMs - monoMs;
    // The process may have been held up between reading the two clocks.
    if (this.offsetMs < beforeMs) this.offsetMs = this.clock.now() - this.clock.mono();
    if (this.offsetMs < beforeMs) this.user.setBack();
  }

  opened(id: number, nowMs: number, monoMs: number): void {
    if (this.startedMs === null) return;
    this.searchMs = Math.min(this.searchMs, monoMs + this.leftMs(id, nowMs, monoMs));
    this.arm(Math.min(this.searchMs, monoMs + TICK_MS));
  }

  private leftMs(id: number, nowMs: number, monoMs: number): number {
    const { series } = this.user;
    return (
      this.user.waitMs(id) +
      Math.max(series.endMs(id) - nowMs, Math.max(series.arrivedMs(id), this.startedMs ?? 0) - monoMs)
    );
  }

  private arm(atMs: number): void {
    if (atMs >= this.timerMs) return;
    this.timer?.cancel();
    this.timerMs = atMs;
    this.timer = this.clock.after(Math.ceil(atMs - this.clock.mono()), () => this.tick());
  }

  private tick(): void {
    const { clock, user } = this;
    const [nowMs, monoMs] = [clock.now(), clock.mono()];
    this.timerMs = Number.POSITIVE_INFINITY;
    this.watchClock(nowMs, monoMs);
    const hasDrifted = Math.abs(this.offsetMs - this.searchedOffsetMs) > DRIFT_MS;
    if (this.due.length === 0 && (monoMs >= this.searchMs || hasDrifted)) this.search(nowMs, monoMs);
    for (const id of user.isBusy ? [] : this.due.splice(-BATCH_RESULTS).reverse()) {
      if (!user.series.isOpen(id)) continue;
      // A reading may have come since the search.
      const leftMs = this.leftMs(id, nowMs, monoMs);
      if (leftMs <= 0) user.timedOut(id);
      else this.searchMs = Math.min(this.searchMs, monoMs + leftMs);
    }
    if (this.due.length > 0) this.arm(monoMs + PAUSE_MS);
    else if (user.series.hasOpen) this.arm(Math.min(this.searchMs, monoMs + TICK_MS));
  }

  /** O(series). */
  private search(nowMs: number, monoMs: number): void {
    const { series } = this.user;
    let soonestMs = Number.POSITIVE_INFINITY;
    for (const id of series.all()) {
      const leftMs = series.isOpen(id) ? this.leftMs(id, nowMs, monoMs) : Number.POSITIVE_INFINITY;
      if (leftMs <= 0) this.due.push(id);
      else soonestMs = Math.min(soonestMs, leftMs);
    }
    this.due.reverse();
    this.searchMs = monoMs + Math.max(soonestMs, series.size / SERIES_A_MS);
    this.searchedOffsetMs = this.offsetMs;
  }
}
