// The state of one series, and the functions that change it. A series keeps sums, not messages. Pure.
//
// A reading without a usable time must not make later readings late. So a window that it opens is *provisional*: the
// first reading with a time can move it back. placement.ts chooses the time of a reading, and counter.ts its step.

import type { WindowSummary } from '../expression.ts';
import { DAY_MS } from '../keys/schema.ts';
import { type CounterState, countReading } from './counter.ts';
import type { ShiftCalendar } from './shifts.ts';

/** How far the clock of a device may be ahead. */
export const AHEAD_MS = 60_000;
export const FIXED = -1;

export interface WindowRule {
  /** With shifts, that of the longest one. */
  readonly lengthMs: number;
  readonly shifts?: ShiftCalendar;
  /** Whether it has the key `time`. */
  readonly hasTime: boolean;
}

export interface ReadingPlace {
  /** guess: it has no time, and counts at the one that its device should show. late: it is left out. */
  readonly by: 'own' | 'guess' | 'arrival' | 'late';
  readonly timeMs: number;
  /** As in WindowState, with this reading; null if it is not doubtful. */
  readonly doubtMs: number | null;
  /** It is a further sample of a value that `increase` holds back, and so does not confirm that. */
  readonly isCopy?: boolean;
}

export interface WindowState extends CounterState {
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
  /** Whether one of its readings had QoS 1 or 2. */
  readonly isAcknowledged: boolean;
  /** How far the last reading with a time was behind its arrival. */
  readonly lagMs: number;
  /** How far a provisional window can move back without reaching a closed one; otherwise FIXED. */
  readonly slackMs: number;
  /** For how long all readings have been doubtful (placement.ts), up to one window. */
  readonly doubtMs: number;
}

export const NO_WINDOW: WindowState = {
  startMs: 0,
  endMs: 0,
  count: 0,
  sum: 0,
  min: 0,
  max: 0,
  last: 0,
  lastMs: 0,
  increase: 0,
  counter: 0,
  isAcknowledged: false,
  lagMs: 0,
  slackMs: 0,
  largestStep: 0,
  held: 0,
  heldNext: 0,
  doubtMs: 0,
};

/** The earliest time that the series still takes. */
export function earliestMs({ count, startMs, endMs, slackMs }: WindowState): number {
  return count > 0 ? startMs - Math.max(slackMs, 0) : endMs;
}

/** Whether a window is open, and one of its readings had a time. */
export function isFixed({ count, slackMs }: WindowState): boolean {
  return count > 0 && slackMs === FIXED;
}

/** The latest time that the series has had. */
export function reachedMs({ count, lastMs, endMs }: WindowState): number {
  return count > 0 ? lastMs : endMs;
}

/** Whether the open window must be closed before a reading of this time is folded. */
export function isOver({ count, endMs }: WindowState, timeMs: number): boolean {
  return count > 0 && timeMs >= endMs;
}

/** Adds a reading, which must be neither late nor beyond the open window. Opens a window if there is none. */
export function fold(
  state: WindowState,
  value: number,
  { by, timeMs, doubtMs, isCopy }: ReadingPlace,
  rule: WindowRule,
  nowMs: number,
  isAcknowledged: boolean,
): WindowState {
  const isTimed = by === 'own';
  const isFirst = state.count === 0;
  const setsStart = isFirst || (rule.hasTime && isTimed && !isFixed(state));
  const startMs = setsStart ? startOf(timeMs, rule, 0) : state.startMs;
  const isLatest = setsStart || timeMs >= state.lastMs;
  const { counter, largestStep, held, heldNext, step } = countReading(state, isLatest && !isCopy ? value : 0);
  return {
    startMs,
    endMs: setsStart ? startOf(timeMs, rule, 1) : state.endMs,
    count: state.count + 1,
    sum: state.sum + value,
    min: isFirst ? value : Math.min(state.min, value),
    max: isFirst ? value : Math.max(state.max, value),
    last: isLatest ? value : state.last,
    lastMs: isLatest ? timeMs : state.lastMs,
    increase: state.increase + step,
    counter,
    isAcknowledged: state.isAcknowledged || isAcknowledged,
    lagMs: by === 'arrival' ? 0 : doubtMs === null ? Math.max(nowMs - timeMs, 0) : state.lagMs,
    slackMs: isTimed ? FIXED : isFirst ? Math.max(startMs - state.endMs, 0) : state.slackMs,
    largestStep,
    held,
    heldNext,
    doubtMs: doubtMs ?? 0,
  };
}

export function close(state: WindowState): WindowState {
  const { startMs, endMs, counter, lagMs, largestStep, held, heldNext, doubtMs } = state;
  return { ...NO_WINDOW, startMs, endMs, counter, lagMs, largestStep, held, heldNext, doubtMs };
}

/** Closes the window, and lets the series take readings of any time again. */
export function rewind(state: WindowState): WindowState {
  return { ...close(state), startMs: 0, endMs: 0, lagMs: 0, doubtMs: 0 };
}

export function summaryOf({ startMs, count, sum, min, max, last, increase }: WindowState): WindowSummary {
  // Rounding errors of the sum must not put the mean of equal readings beside them.
  const mean = Number.isFinite(sum) ? Math.min(Math.max(sum / count, min), max) : Number.NaN;
  return { start: new Date(startMs), count: BigInt(count), sum, mean, min, max, last, increase };
}

/** The start of the window that contains this time, or with `later` = 1 of the next one. */
function startOf(timeMs: number, { lengthMs, shifts }: WindowRule, later: 0 | 1): number {
  if (shifts !== undefined) return shifts.boundsOf(timeMs)[later];
  if (lengthMs !== DAY_MS) return (Math.floor(timeMs / lengthMs) + later) * lengthMs;
  const time = new Date(timeMs);
  return new Date(time.getFullYear(), time.getMonth(), time.getDate() + later).getTime();
}
