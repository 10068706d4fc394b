// Decides at which time a reading counts. Pure.
//
// A reading is *doubtful* if its time does not move its series on: it has none, or one that the series has reached.
// A few of those must not close the open window, or they would make the rest of a buffer late. But after one window of
// nothing else, the device's clock is wrong, and they count by their arrival.

import {
  AHEAD_MS,
  earliestMs,
  isFixed,
  type ReadingPlace,
  reachedMs,
  type WindowRule,
  type WindowState,
} from './window.ts';

export interface ReadingTime {
  /** null if it has no usable time of its own. */
  readonly timeMs: number | null;
  /** The second instant of a local time that has occurred twice; otherwise the same as `timeMs`. */
  readonly repeatMs: number | null;
}

/** @param gapMs since the reading before it, if that was doubtful; otherwise 0 */
export function place(state: WindowState, time: ReadingTime, rule: WindowRule, nowMs: number, gapMs = 0): ReadingPlace {
  const ownMs = ownTimeOf(state, time, nowMs);
  const arrivalMs = Math.max(nowMs, reachedMs(state));
  if (ownMs === null && !rule.hasTime) return { by: 'arrival', timeMs: arrivalMs, doubtMs: null };
  const firstMs = rule.hasTime || state.count === 0 ? earliestMs(state) : state.startMs;
  const fits = ownMs !== null && ownMs >= firstMs;
  if (fits && (!isFixed(state) || ownMs > state.lastMs)) return { by: 'own', timeMs: ownMs, doubtMs: null };
  // Two stray readings of a healthy device may have an outage between them, so it takes at least three.
  const doubtMs = Math.min(state.doubtMs + Math.ceil(Math.min(gapMs, rule.lengthMs / 2)), rule.lengthMs);
  const isAstray = doubtMs === rule.lengthMs;
  if (ownMs === null) {
    const timeMs = Math.max(isFixed(state) && !isAstray ? 0 : nowMs - state.lagMs, reachedMs(state));
    return { by: 'guess', timeMs, doubtMs };
  }
  if (isAstray) return { by: 'arrival', timeMs: arrivalMs, doubtMs };
  return { by: fits || !rule.hasTime ? 'own' : 'late', timeMs: Math.max(ownMs, firstMs), doubtMs };
}

function ownTimeOf(state: WindowState, { timeMs, repeatMs }: ReadingTime, nowMs: number): number | null {
  if (timeMs === null || repeatMs === null || repeatMs === timeMs) return timeMs;
  // A buffer has the repeated hour twice, so the arrival alone cannot decide.
  const hasPassed = timeMs < earliestMs(state) || reachedMs(state) - timeMs > (repeatMs - timeMs) / 2;
  return hasPassed || Math.abs(nowMs - state.lagMs - repeatMs) <= AHEAD_MS ? repeatMs : timeMs;
}
