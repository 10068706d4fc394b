// The state of one series, and the functions that change it. A series keeps sums, not messages. Pure.
import { DAY_MS } from '../../../config/schema/rules.ts';
import type { WindowSummary } from '../expression.ts';

/** A counter that falls below this share of its value has been reset. Home Assistant draws the line there too. */
const RESET_SHARE = 0.9;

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
}

export const NO_WINDOW: WindowState = emptied(0, 0, 0);

/** The earliest time that the series still takes. */
export function earliestMs({ count, startMs, endMs }: WindowState): number {
  return count > 0 ? startMs : endMs;
}

/** The time of a reading that has none of its own. A clock that was set back a little makes no reading late. */
export function arrivalMs(state: WindowState, nowMs: number): number {
  return Math.max(nowMs, state.count > 0 ? state.lastMs : state.endMs);
}

/** Whether the open window must be closed before a reading of this time is folded. */
export function isOver({ count, endMs }: WindowState, timeMs: number): boolean {
  return count > 0 && timeMs >= endMs;
}

/** Adds a reading, which must be neither late nor beyond the open window. Opens a window if there is none. */
export function fold(
  state: WindowState,
  value: number,
  timeMs: number,
  lengthMs: number,
  isAcknowledged: boolean,
): WindowState {
  const isFirst = state.count === 0;
  const isLatest = isFirst || timeMs >= state.lastMs;
  const step = isLatest ? stepOf(state.counter, value) : null;
  return {
    startMs: isFirst ? startOf(timeMs, lengthMs, 0) : state.startMs,
    endMs: isFirst ? startOf(timeMs, lengthMs, 1) : state.endMs,
    count: state.count + 1,
    sum: state.sum + value,
    min: isFirst ? value : Math.min(state.min, value),
    max: isFirst ? value : Math.max(state.max, value),
    last: isLatest ? value : state.last,
    lastMs: isLatest ? timeMs : state.lastMs,
    increase: state.increase + (step ?? 0),
    counter: step === null ? state.counter : value,
    isAcknowledged: state.isAcknowledged || isAcknowledged,
  };
}

export function close({ startMs, endMs, counter }: WindowState): WindowState {
  return emptied(startMs, endMs, counter);
}

/** Closes the window, and lets the series take readings of any time again. */
export function rewind({ counter }: WindowState): WindowState {
  return emptied(0, 0, counter);
}

export function summaryOf({ startMs, count, sum, min, max, last, increase }: WindowState): WindowSummary {
  // Rounding errors of the sum must not put the mean of equal readings beside them.
  const mean = Number.isFinite(sum) ? Math.min(Math.max(sum / count, min), max) : Number.NaN;
  return { start: new Date(startMs), count: BigInt(count), sum, mean, min, max, last, increase };
}

function emptied(startMs: number, endMs: number, counter: number): WindowState {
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
