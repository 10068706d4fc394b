// Retry delays, with fixed random numbers.
import { expect, it } from 'vitest';
import { Backoff, backoffMs } from '../../../src/core/base/backoff.ts';

it('doubles up to its limit and stays there', () => {
  const backoff = new Backoff({ firstMs: 100, maxMs: 1000 });
  expect([1, 2, 3, 4, 5, 6].map(() => backoff.next())).toEqual([100, 200, 400, 800, 1000, 1000]);
  expect(backoff.failures).toBe(6);
});

it('stays at its limit when the power overflows', () => {
  expect(backoffMs(5000, { firstMs: 100, maxMs: 1000 })).toBe(1000);
});

it('cuts at most the jitter from a delay', () => {
  const delays = [0, 0.5, 1].map((at) => backoffMs(1, { firstMs: 100, maxMs: 1000, jitter: 0.5, random: () => at }));
  expect(delays).toEqual([200, 150, 100]);
});

it('starts over after reset', () => {
  const backoff = new Backoff({ firstMs: 100, maxMs: 1000 });
  backoff.next();
  backoff.next();
  backoff.reset();
  expect([backoff.failures, backoff.next()]).toEqual([0, 100]);
});

it('never waits longer than a limit below its first delay', () => {
  const backoff = new Backoff({ firstMs: 100, maxMs: 30 });
  expect([backoff.next(), backoff.next()]).toEqual([30, 30]);
});
