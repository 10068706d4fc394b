// Work as a measure that no machine changes: every block and branch of src/ that runs is one step. What libraries and
// the runtime do is not counted; `make search NAME=limits` measures that, in processor time.
import type { Counters } from '../../harness/instrument.ts';

/** About what a server core runs of the router's code. */
const STEPS_PER_MS = 50_000;

export const WORK_COUNTERS: Counters = {
  banner: 'const $steps = (globalThis.$steps = new Float64Array(1));',
  hit: () => '$steps[0]++',
};

const steps: Float64Array | undefined = Reflect.get(globalThis, '$steps');

/** The work done so far, in milliseconds; null in a program without WORK_COUNTERS. */
export const workMs = steps === undefined ? null : (): number => steps[0] / STEPS_PER_MS;

/**
 * Adds the work to the clocks of this process. A time slice then ends after a bounded number of steps even on the
 * fastest machine, and only sooner on a slow or busy one.
 */
export function chargeWorkToClocks(): void {
  if (workMs === null) return;
  const now = performance.now.bind(performance);
  const { cpuUsage } = process;
  performance.now = () => now() + workMs();
  process.cpuUsage = () => {
    const { user, system } = cpuUsage();
    return { user: user + 1000 * workMs(), system };
  };
}
