// Runs a packet's many work steps in time slices, yielding to other clients in between. Used by subscribe/subscribe.ts,
// where a packet may contain thousands of filters and each may wait for authorization.
import type { Pace, Slice } from '../../base/pace.ts';

/** Steps between clock checks. */
const STEPS = 16;

/**
 * Runs step(0) to step(count - 1) in order, awaiting any promise that a step returns. Returns true if all finish
 * synchronously; otherwise a promise, which resolves to false if `goOn` cancelled the work and rejects if a step fails.
 */
export function inSlices(
  pace: Pace,
  count: number,
  step: (i: number) => Promise<void> | undefined,
  goOn: () => boolean,
): true | Promise<boolean> {
  let slice: Slice | null = null;
  for (let i = 0; i < count; i++) {
    if (i > 0 && i % STEPS === 0) {
      if (slice === null) slice = pace.begin();
      else if (pace.isOver(slice)) return later(pace, i, count, step, goOn);
    }
    const waiting = step(i);
    if (waiting !== undefined) return waiting.then(() => goOn() && later(pace, i + 1, count, step, goOn));
  }
  return true;
}

async function later(
  pace: Pace,
  from: number,
  count: number,
  step: (i: number) => Promise<void> | undefined,
  goOn: () => boolean,
): Promise<boolean> {
  let i = from;
  while (i < count) {
    await pace.turn();
    if (!goOn()) return false;
    for (const slice = pace.begin(); i < count; ) {
      const waiting = step(i++);
      if (waiting !== undefined) {
        await waiting;
        break;
      }
      if (i % STEPS === 0 && pace.isOver(slice)) break;
    }
  }
  return goOn();
}
