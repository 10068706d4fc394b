// The verdict of the time model: during an attack no round of the event loop takes more than 50 ms, and a harmless
// client is answered. A test runs each attack once and counts work (work.ts). FULL=1 is the benchmark for a quiet
// machine: it judges the median processor time of ten runs, garbage collection aside. FIGURES=1 prints the figures.
// STACKS=1 shows where a failure spends its time. Its debugger can crash the compiler of Node.js 20.
import { expect } from 'vitest';
import { type Delays, WatchedGateway } from './watch.ts';

const HELD_MS = 50;
export const PING_MS = 200;
/** Only ends a start that hangs: instrumenting all sources takes long on a busy machine. */
export const START_LIMIT_MS = 600_000;
const FULL = process.env.FULL === '1';
const RUNS = FULL ? 10 : 1;
/** A step of a scan over bytes takes a fraction of the time of the router's, by which work is reckoned. */
const SLACK = FULL ? 1 : 4;

/** Resolves, with its connections, when the gateway has handled all of it. */
export type Attack = () => Promise<readonly { drop(): void }[]>;

export function startTarget(conf: string): Promise<WatchedGateway> {
  return WatchedGateway.start(conf, { countsWork: !FULL });
}

export async function withstands(gateway: WatchedGateway, attack: Attack): Promise<void> {
  const run = async (): Promise<void> => {
    for (const connection of await attack()) connection.drop();
  };
  const runs: Delays[] = [];
  while (runs.length < RUNS) runs.push(await gateway.during(run));
  const median = (key: 'heldMs' | 'pingMs'): number => runs.map((one) => one[key]).sort((a, b) => a - b)[RUNS >> 1];
  const figures = `round/ping in ms: ${runs.map((one) => `${one.heldMs}/${one.pingMs}`).join(' ')}`;
  if (process.env.FIGURES !== undefined) console.log(`${expect.getState().currentTestName}: ${figures}`);
  if (median('heldMs') <= SLACK * HELD_MS && median('pingMs') < SLACK * PING_MS) return;
  const { stack } = FULL && process.env.STACKS === '1' ? await gateway.during(run, HELD_MS) : { stack: [] };
  expect.fail([`the loop was held, ${figures}`, ...stack].join('\n  in '));
}
