// The generator for the invariant of mqtt/ack-delay.ts: a publisher does drawn things, and then sends a burst. The
// burst may take at most one ack_delay longer than it takes with `ack_delay = 0`.
import { sleep } from '../../../../src/core/base/clock.ts';
import { Random } from '../../../harness/random.ts';
import { Plant, type PlantReceiver, type Traffic } from './plant.ts';

export const DELAY_MS = 250;

/** Intervals of events that happen independently of each other. */
export function poisson(seed: number, meanMs: number): (n: number) => number {
  return (n) => Math.round(-meanMs * Math.log((1 + new Random(seed + n * 7919).below(10_000)) / 10_000));
}

export interface BurstScript extends PlantReceiver {
  readonly roundTripMs: number;
  readonly qos: 1 | 2;
  /** Each is followed by a rest. */
  readonly before: readonly (Traffic & { readonly restMs: number })[];
  readonly burst: Traffic;
}

/** How much longer the burst takes than without delays. */
export async function latenessMs(script: BurstScript): Promise<number> {
  const play = (ackDelayMs: number): Promise<number> =>
    Plant.with({ ...script, ackDelayMs }, async (plant) => {
      const publisher = await plant.connect('device', script.roundTripMs, script.qos === 2, script.qos);
      for (const traffic of script.before) {
        await publisher.send(traffic);
        await sleep(plant.clock, traffic.restMs);
      }
      return publisher.send(script.burst);
    });
  return (await play(DELAY_MS)) - (await play(0));
}

function drawScript(random: Random): BurstScript {
  const windows = [1, 1, 1, 2, 5, 20, 1000];
  const before = Array.from({ length: random.below(4) }, () => {
    const meanMs = random.pick([0, 20, 50, 100, 200, 250, 300, 500, 1000, 5000]);
    const steady = random.below(3) > 0;
    const everyMs = steady ? () => meanMs : poisson(random.next(), meanMs);
    const count = random.pick([1, 5, Math.ceil(4000 / Math.max(30, meanMs)) + 12]);
    return { count, window: random.pick(windows), everyMs, meanMs, steady, restMs: random.pick([0, 0, 100, 3000]) };
  });
  const window = random.pick(windows);
  // A publisher that takes time for each message and does not wait for each sends a stream, not a burst.
  const thinkMs = window === 1 ? random.pick([0, 0, 3, 20]) : 0;
  return {
    ...random.pick([
      { answerMs: null },
      { answerMs: random.pick([2, 20, 60, 200, 600]) },
      { answerMs: 15, serial: true },
    ]),
    roundTripMs: random.pick([1, 1, 5, 20, 100, 300, 600, 1200]),
    qos: random.pick([1, 1, 1, 2]),
    before,
    burst: { count: random.pick([3, 50, 110]), window, thinkMs },
  };
}

/** Returns the breach, or null. */
export async function playBurst(seed: number): Promise<string | null> {
  const script = drawScript(new Random(seed));
  const lateMs = await latenessMs(script);
  return Math.round(lateMs) <= DELAY_MS
    ? null
    : `${Math.round(lateMs)} ms late (seed ${seed}, ${JSON.stringify(script)})`;
}
