// A short run of the search, and the proof that its judge objects to what it should.
import { expect, test } from 'vitest';
import { upTo } from '../../harness/plant.ts';
import { isAcknowledged, judge } from './judge.ts';
import { judgeMeters, playMeters } from './meters.ts';
import { play } from './play.ts';

test.each(upTo(40))('an acknowledged reading is in exactly one window, which is sent once: seed %i', async (seed) => {
  const observed = await play(seed + 1);
  expect(observed.readings.filter(isAcknowledged).length).toBeGreaterThan(5);
  expect(judge(observed)).toEqual([]);
});

// In the last, a device's clock that is an hour ahead seems right, since the gateway's shows 2035.
test.each([...upTo(7), 379])(
  'increase is what was used, whatever meters send and clocks show: seed %i',
  async (seed) => {
    const day = await playMeters(seed + 1);
    expect(judgeMeters(day)).toEqual([]);
    expect(judgeMeters({ ...day, results: [...day.results, ...day.results] }).join()).toContain('but has used');
  },
);

test('the judge notices a window that is missing, and one that comes twice', async () => {
  let observed = await play(1);
  for (let seed = 2; !observed.rules.includes('arrival'); seed++) observed = await play(seed);
  const { results } = observed;
  const others = results.filter(({ topic }) => topic !== 'out/arrival/0');
  expect(judge({ ...observed, results: others }).join()).toMatch(/arrival\/0: .* counts 0 times/);
  expect(judge({ ...observed, resultQos: 2, results: [...results, ...results] }).join()).toMatch(/counts 2 times/);
});
