// A few small runs of the dispatcher's simulation, for CI. simulation.test.ts and `make search NAME=simulate`
// have more.
import { expect, test } from 'vitest';
import { drawTrial, judge, withBatches, withLostAnswer } from './scenarios.ts';

const seeds = Array.from({ length: 12 }, (_, i) => 101 + i).filter((seed) => !drawTrial(seed).large);

test.each(seeds)('the scenario of seed %i keeps its bounds, with and without batches', async (seed) => {
  const trial = drawTrial(seed);
  expect((await judge(trial, seed)).breaches).toEqual([]);
  if (trial.kind === 'mqtt') expect((await judge(withBatches(trial, seed), seed)).breaches).toEqual([]);
});

test('one lost answer makes no dead letter of a message that was refused by chance', async () => {
  const seed = 270_284;
  const trial = withLostAnswer(drawTrial(seed), seed);
  expect([trial.family, (await judge(trial, seed)).breaches]).toEqual(['chance', []]);
});
