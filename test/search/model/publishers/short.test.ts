// A few runs of the publishers' model, for `make test`. publishers.test.ts has more.
import { expect, test } from 'vitest';
import { DELAY_MS, playBurst, poisson } from './burst.ts';
import { Plant } from './plant.ts';

test('drawn bursts end at most one delay late', async () => {
  for (let seed = 1001; seed <= 1020; seed++) expect(await playBurst(seed)).toBeNull();
});

test('20 messages a second for a receiver that is away share at most 5 commits', async () => {
  const rate = await Plant.with({ ackDelayMs: DELAY_MS, answerMs: null }, async (plant) => {
    void (await plant.connect('bridge', 1)).send({ count: 1e6, window: 20, everyMs: poisson(1, 50) });
    return plant.commitRate(5000, 20_000, 20);
  });
  expect(rate).toBeLessThanOrEqual(5);
});
