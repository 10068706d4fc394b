// The rate limit of a rule: src/bridge/rate.ts.
import { expect, test } from 'vitest';
import { RateLimit } from '../../src/bridge/rate.ts';

test("a burst after an idle time is one second's worth", () => {
  let nowMs = 0;
  const rate = new RateLimit(100, () => nowMs);
  const burst = (): number => Array.from({ length: 500 }).filter(() => rate.allow()).length;
  nowMs += 60_000;
  expect(burst()).toBe(100);
  nowMs += 100;
  expect(burst()).toBe(10);
});
