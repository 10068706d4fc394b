// What ordinary runs leave out, `make test-full` must take.
import { afterEach, expect, test, vi } from 'vitest';
import { rounds, sampled } from '../harness/rounds.ts';

afterEach(() => void vi.unstubAllEnvs());

test('a full run takes all rounds and rows', () => {
  vi.stubEnv('ALL_ROUNDS', '1');
  expect([rounds(2, 9), sampled([1, 2, 3], 2, 1)]).toEqual([9, [1, 2, 3]]);
});

test.each([1, 2, 7, 12])('four seeds, or four shifts, cover a table of %i rows, and none takes nothing', (length) => {
  vi.stubEnv('ALL_ROUNDS', '');
  const rows = Array.from({ length }, (_, i) => i);
  const byShift = [0, 1, 2, 3].map((shift) => sampled(rows, 4, shift));
  const bySeed = [1, 2, 3, 4].map((seed) => {
    vi.stubEnv('SEED', `${seed}`);
    return sampled(rows, 4);
  });
  for (const samples of [byShift, bySeed]) {
    expect(new Set(samples.flat())).toEqual(new Set(rows));
    expect(samples.filter((one) => one.length === 0 || one.length > Math.ceil(length / 4))).toEqual([]);
  }
});
