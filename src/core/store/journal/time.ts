// Continues the expiry clock across restarts by estimating the downtime. Starts from the time recorded by the previous
// process. Pure. The wall clock is only partly trusted: boards without a battery start in 1970, and clocks get
// adjusted. Within one boot, uptime gives the exact answer; across boots it is a lower bound, which the wall clock may
// raise up to a limit.
import { type Boot, PLAUSIBLE_MS } from '../../base/clock.ts';

/** A moment on all clocks. */
export interface Moment {
  readonly wallMs: number;
  readonly boot: Boot;
}

/** A moment recorded in the store, with its steady time. */
export interface Noted extends Moment {
  readonly steadyMs: number;
}

/** Longer downtimes are implausible: the clock was wrong then or is wrong now. */
export const LONGEST_REST_MS = 366 * 24 * 3600 * 1000;

/** The current steady time, based on the last record; without one, the wall clock. */
export function resumedMs(noted: Noted | null, now: Moment): number {
  return noted === null ? now.wallMs : noted.steadyMs + restMs(noted, now);
}

function restMs(noted: Noted, now: Moment): number {
  const sinceMs = now.boot.uptimeMs - noted.boot.uptimeMs;
  if (now.boot.id !== null && now.boot.id === noted.boot.id && sinceMs >= 0) return sinceMs;
  // Without boot ids, an uptime that has grown may belong to the same boot.
  const maybeSame = (now.boot.id === null || noted.boot.id === null) && sinceMs >= 0;
  // Another boot: the machine has been up for this long without the gateway.
  const leastMs = Math.min(maybeSame ? sinceMs : now.boot.uptimeMs, LONGEST_REST_MS);
  if (noted.wallMs < PLAUSIBLE_MS || now.wallMs < PLAUSIBLE_MS) return leastMs;
  return Math.min(Math.max(leastMs, now.wallMs - noted.wallMs), LONGEST_REST_MS);
}
