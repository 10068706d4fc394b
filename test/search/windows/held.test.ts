// A short run of the search for `every` and `for`, and the proof that its judge objects to what it should.
import { expect, onTestFinished, test, vi } from 'vitest';
import { upTo } from '../../harness/plant.ts';
import { playHeld } from './held.ts';
import { judgeHeld } from './held-judge.ts';
import { AUTUMN, judgeLine, playLine, SPRING } from './line.ts';

// In the last story, a repeat at QoS 1 arrives after the QoS 2 that was sent behind it.
test.each([...upTo(7), 288])('samples and alarms follow from the acknowledged changes: seed %i', async (seed) => {
  expect(judgeHeld(await playHeld(seed + 1))).toEqual([]);
});

test('the judge notices samples and alarms that are missing, repeated or wrong', async () => {
  const story = await playHeld(1);
  const { results } = story;
  const judged = (changed: typeof results): string => judgeHeld({ ...story, results: changed }).join();
  const without = (prefix: string): string => judged(results.filter(({ topic }) => !topic.startsWith(prefix)));
  expect(without('out/lasting')).toContain('a gap of');
  expect(without('out/brief')).toContain('is undefined');
  expect(without('out/hot')).toContain('has raised no alarm');
  expect(judged([...results, ...results])).toMatch(/2 samples.*nothing has caused/);
  expect(judged(results.map((one) => ({ ...one, fields: { ...one.fields, temp: -1 } })))).toContain('temp is -1');
});

test.each([
  ['7', SPRING],
  ['9', AUTUMN],
])("the guide's line gives the right figures for a night of %s hours", async (_, bounds) => {
  vi.stubEnv('TZ', 'Europe/Berlin');
  onTestFinished(() => void vi.unstubAllEnvs());
  expect(judgeLine(await playLine(1, 2, bounds.slice(0, 2)))).toEqual([]);
});
