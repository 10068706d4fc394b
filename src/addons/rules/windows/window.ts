// The state of one series, and the functions that change it. A series keeps sums, not messages. Pure.
//
// A reading without a usable time must not make later readings late. So it joins the open window. If there is none, it
// opens a *provisional* one, at the time that its device's clock should show. The first reading with a time can move
// that window back.
import { DAY_MS } from '../../../config/schema/rules.ts';
import type { WindowSummary } from '../expression.ts';

/** A counter that falls below this share of its value has been reset. Home Assistant draws the line there too. */
const RESET_SHARE = 0.9;

/** How far the clock of a device may be ahead. */
export const AHEAD_MS = 60_000;
const FIXED = -1;

export interface ReadingTime {
  /** null if it has no usable time of its own. */
  readonly timeMs: number | null;
  /** The second instant of a local time that has occurred twice; otherwise the same as `timeMs`. */
  readonly repeatMs: number | null;
}

export interface WindowState {
  /** The open window, or the last closed one. The start belongs to it, and the end does not. */
  readonly startMs: number;
  readonly endMs: number;
  /** Its readings; 0 = it is closed. */
  readonly count: number;
  readonly sum: number;
  readonly min: number;
  readonly max: number;
  /** The reading with the latest time, and that time. */
  readonly last: number;
  readonly lastMs: number;
  readonly increase: number;
  /** The value from which the next step of `increase` counts; 0 = there is none yet. */
  readonly counter: number;
  /** Whether one of its readings had QoS 1 or 2. */
  readonly isAcknowledged: boolean;
  /** How far the last reading with a time was behind its arrival. */
  readonly lagMs: number;
  /** How far a provisional window can move back without reaching a closed one; otherwise FIXED. */
  readonly slackMs: number;
}

export const NO_WINDOW: WindowState = emptied(0, 0, 0, 0);

/** The earliest time that the series still takes. */
export function earliestMs({ count, startMs, endMs, slackMs }: WindowState): number {
  return count > 0 ? startMs - Math.max(slackMs, 0) : endMs;
}

/** Whether a window is open, and one of its readings had a time. */
export function isFixed({ count, slackMs }: WindowState): boolean {
  return count > 0 && slackMs === FIXED;
}

/** The time at which a reading counts. A clock that was set back a little makes no reading late. */
export function timeOf(state: WindowState, { timeMs, repeatMs }: ReadingTime, nowMs: number): number {
  const reachedMs = state.count > 0 ? state.lastMs : state.endMs;
  if (timeMs === null) return isFixed(state) ? reachedMs : Math.max(nowMs - state.lagMs, reachedMs);
  if (repeatMs === null || repeatMs === timeMs) return timeMs;
  // A buffer has the repeated hour twice, so the arrival alone cannot decide.
  const hasPassed = timeMs < earliestMs(state) || reachedMs - timeMs > (repeatMs - timeMs) / 2;
  return hasPassed || Math.abs(nowMs - state.lagMs - repeatMs) <= AHEAD_MS ? repeatMs : timeMs;
}

/** Whether the open window must be closed before a reading of this time is folded. */
export function isOver({ count, endMs }: WindowState, timeMs: number): boolean {
  return count > 0 && timeMs >= endMs;
}

/** Adds a reading, which must be neither late nor beyond the open window. Opens a window if there is none. */
export function fold(
  state: WindowState,
  value: number,
  time: ReadingTime,
  nowMs: number,
  lengthMs: number,
  isAcknowledged: boolean,
): WindowState {
  const timeMs = timeOf(state, time, nowMs);
  const isTimed = time.timeMs !== null;
  const isFirst = state.count === 0;
  const setsStart = isFirst || (isTimed && !isFixed(state));
  const startMs = setsStart ? startOf(timeMs, lengthMs, 0) : state.startMs;
  const isLatest = setsStart || timeMs >= state.lastMs;
  const step = isLatest ? stepOf(state.counter, value) : null;
  return {
    startMs,
    endMs: setsStart ? startOf(timeMs, lengthMs, 1) : state.endMs,
    count: state.count + 1,
    sum: state.sum + value,
    min: isFirst ? value : Math.min(state.min, value),
    max: isFirst ? value : Math.max(state.max, value),
    last: isLatest ? value : state.last,
    lastMs: isLatest ? timeMs : state.lastMs,
    increase: state.increase + (step ?? 0),
    counter: step === null ? state.counter : value,
    isAcknowledged: state.isAcknowledged || isAcknowledged,
    lagMs: isTimed && isLatest ? Math.max(nowMs - timeMs, 0) : state.lagMs,
    slackMs: isTimed ? FIXED : isFirst ? Math.max(startMs - state.endMs, 0) : state.slackMs,
  };
}

export function close({ startMs, endMs, counter, lagMs }: WindowState): WindowState {
  return emptied(startMs, endMs, counter, lagMs);
}

/** Closes the window, and lets the series take readings of any time again. */
export function rewind({ counter }: WindowState): WindowState {
  return emptied(0, 0, counter, 0);
}

export function summaryOf({ startMs, count, sum, min, max, last, increase }: WindowState): WindowSummary {
  // Rounding errors of the sum must not put the mean of equal readings beside them.
  const mean = Number.isFinite(sum) ? Math.min(Math.max(sum / count, min), max) : Number.NaN;
  return { start: new Date(startMs), count: BigInt(count), sum, mean, min, max, last, increase };
}

function emptied(startMs: number, endMs: number, counter: number, lagMs: number): WindowState {
  return {
    startMs,
    endMs,
    count: 0,
    sum: 0,
    min: 0,
    max: 0,
    last: 0,
    lastMs: 0,
    increase: 0,
    counter,
    isAcknowledged: false,
    lagMs,
    slackMs: 0,
  };
}

/** What a reading adds to `increase`; null if it is ignored. A meter that starts reports 0. A small fall is noise. */
function stepOf(counter: number, value: number): number | null {
  if (value === 0) return null;
  if (counter === 0) return 0;
  if (value >= counter) return value - counter;
  return value < counter * RESET_SHARE ? Math.max(value, 0) : null;
}

/** The start of the window that contains this time, or with `later` = 1 of the next one. */
function startOf(timeMs: number, lengthMs: number, later: 0 | 1): number {
  if (lengthMs !== DAY_MS) return (Math.floor(timeMs / lengthMs) + later) * lengthMs;
  const time = new Date(timeMs);
  return new Date(time.getFullYear(), time.getMonth(), time.getDate() + later).getTime();
}
