// Finds leaks in a churn run: steady growth, retained connections, memory that is not released. Used by run.ts and
// churn.test.ts on the report of churn.ts. Pure.
import type { ChurnReport } from './churn.ts';
import { lowest, type Sample, WINDOW_SAMPLES } from './sample.ts';

const MB = 1024 * 1024;
/** Allowed over the second half, as a share of the median. */
const GROWTH = 0.1;
/** Growth below these amounts is noise: a burst of connections, a step of the allocator, a busy machine. */
const NOISE: readonly (readonly [keyof Sample, number])[] = [
  ['heapBytes', 0],
  ['externalBytes', 2 * MB],
  ['residentBytes', 24 * MB],
  ['descriptors', 15],
  ['handles', 15],
  ['timers', 30],
  ['delayMs', 20],
];
/** Resident memory after idling, relative to an unused gateway: measured 1.5 after 568,000 connections. */
const RESTED = 1.8;

function median(values: readonly number[]): number {
  return [...values].sort((a, b) => a - b)[values.length >> 1];
}

/** Rise of the regression line from the first value to the last. Theil-Sen, so that outliers do not tilt it. */
function rise(values: readonly number[]): number {
  const slopes = values.flatMap((to, j) => values.slice(0, j).map((from, i) => (to - from) / (j - i)));
  return median(slopes) * (values.length - 1);
}

function secondHalf(samples: readonly Sample[]): readonly Sample[] {
  return samples.slice(samples.length >> 1);
}

/** How each figure moves over the second half, in its own unit. */
export function trends(samples: readonly Sample[]): { field: string; median: number; rise: number; most: number }[] {
  return NOISE.map(([field, noise]) => {
    const values = secondHalf(samples).map((sample) => sample[field]);
    return { field, median: median(values), rise: rise(values), most: Math.max(noise, median(values) * GROWTH) };
  });
}

/** Spread of the per-window heap minima in the second half, relative to the smallest. */
export function heapSpread(samples: readonly Sample[]): number {
  const half = secondHalf(samples);
  const lows: number[] = [];
  for (let at = 0; at < half.length; at += WINDOW_SAMPLES)
    lows.push(lowest(half.slice(at, at + WINDOW_SAMPLES), 'heapBytes'));
  return Math.max(...lows) / Math.min(...lows) - 1;
}

/** One line for each fault. */
export function faults(report: ChurnReport): string[] {
  const { idle, rested, samples } = report;
  const found = trends(samples)
    .filter((trend) => !(trend.rise <= trend.most))
    .map((trend) => `${trend.field} grows by ${Math.round(trend.rise)} in the second half`);
  if (heapSpread(samples) > GROWTH) found.push('the lowest heap is not flat in the second half');
  for (const [name, count] of Object.entries(report.work)) if (!(count > 0)) found.push(`there were no ${name}`);
  for (const { name, count, path } of report.left) found.push(`${count} ${name} of gone connections are held: ${path}`);
  if (report.sessions > report.kept)
    found.push(`${report.sessions} sessions, ${report.kept} are kept: ${report.sessionPath}`);
  if (rested.residentBytes > idle.residentBytes * RESTED)
    found.push(`${rested.residentBytes} bytes resident after a rest, ${idle.residentBytes} when idle`);
  return found;
}
