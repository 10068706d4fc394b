// The verdict of the time model: during an attack no round of the event loop takes long, and a harmless client is
// answered. A test runs each attack once and counts work (work.ts). FULL=1 is the benchmark: it judges the median of
// ten runs by processor time, garbage collection aside, as a ratio to yardstick.ts. FIGURES=1 prints the figures.
// STACKS=1 shows where a failure spends its time. Its debugger can crash the compiler of Node.js 20.
import { expect } from 'vitest';
import { type Delays, WatchedGateway } from './watch.ts';
import { yardstickMs } from './yardstick.ts';

/** How many of the longest rounds a harmless client may wait. */
export const PING_ROUNDS = 4;
/** Only ends a start that hangs: instrumenting all sources takes long on a busy machine. */
export const START_LIMIT_MS = 600_000;
const FULL = process.env.FULL === '1';
const RUNS = FULL ? 10 : 1;
/** A step of a scan over bytes takes a fraction of the time of the router's, by which work is reckoned. */
const ROUND_WORK_MS = 200;
const ROUND_YARDSTICKS = 2;
/** A round consists of time slices, which are no shorter on a faster processor. */
const LEAST_ROUND_MS = 50;

/** The processor time that a round may take on this machine, as measured now. */
export function roundBoundMs(): number {
  return Math.max(LEAST_ROUND_MS, Math.round(ROUND_YARDSTICKS * yardstickMs()));
}

/** Resolves, with its connections, when the gateway has handled all of it. */
export type Attack = () => Promise<readonly { drop(): void }[]>;

export function startTarget(conf: string): Promise<WatchedGateway> {
  return WatchedGateway.start(conf, { countsWork: !FULL });
}

export async function withstands(gateway: WatchedGateway, attack: Attack): Promise<void> {
  const run = async (): Promise<void> => {
    for (const connection of await attack()) connection.drop();
  };
  const runs: (Delays & { boundMs: number })[] = [];
  while (runs.length < RUNS)
    runs.push({ boundMs: FULL ? roundBoundMs() : ROUND_WORK_MS, ...(await gateway.during(run)) });
  const ratio = (key: 'heldMs' | 'pingMs'): number =>
    runs.map((one) => one[key] / one.boundMs).sort((a, b) => a - b)[RUNS >> 1];
  const each = runs.map(({ heldMs, pingMs, boundMs }) => `${heldMs}/${pingMs}/${boundMs}`).join(' ');
  const figures = `${ratio('heldMs').toFixed(2)} of the bound; round/ping/bound in ms: ${each}`;
  if (process.env.FIGURES !== undefined) console.log(`${expect.getState().currentTestName}: ${figures}`);
  if (ratio('heldMs') <= 1 && ratio('pingMs') < PING_ROUNDS) return;
  const { stack } = FULL && process.env.STACKS === '1' ? await gateway.during(run, roundBoundMs()) : { stack: [] };
  expect.fail([`the loop was held, ${figures}`, ...stack].join('\n  in '));
}
