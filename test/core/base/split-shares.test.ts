// The part of the clients that a split takes (src/core/base/split-shares.ts).
import { expect, test } from 'vitest';
import { partTaken } from '../../../src/core/base/split-shares.ts';

test.for([
  [[10], 10],
  [[0.1, 0.2], 0.3],
  [[0], null],
  [[40, 60], null],
  [[10, '*'], null],
] as const)('a split of %j that passes on some clients takes %s percent', ([percents, taken]) => {
  expect(partTaken(percents.map((percent) => ({ percent, upstream: 'a' })))).toBe(taken);
});
