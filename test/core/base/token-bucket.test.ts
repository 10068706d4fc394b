// The token bucket behind every rate limit.
import { expect, it } from 'vitest';
import { TokenBucket } from '../../../src/core/base/flow/token-bucket.ts';

function drain(bucket: TokenBucket, nowMs: number): number {
  return Array.from({ length: 500 }).filter(() => bucket.tryTake(nowMs)).length;
}

it('allows a burst of one second, then the configured rate', () => {
  const bucket = new TokenBucket(100, 0);
  expect([0, 100, 105, 110, 60_000].map((at) => drain(bucket, at))).toEqual([100, 10, 0, 1, 100]);
});

it('lets one through below one a second', () => {
  const bucket = new TokenBucket(0.1, 0);
  expect([0, 1000, 9000, 10_000].map((at) => bucket.tryTake(at))).toEqual([true, false, false, true]);
});

it('repays a debt by waiting', () => {
  const bucket = new TokenBucket(10, 0);
  bucket.take(15);
  expect([bucket.available(0), bucket.waitMs(0, 0), bucket.waitMs(0), bucket.waitMs(600)]).toEqual([-5, 500, 600, 0]);
  expect([bucket.isFull(1400), bucket.isFull(1500)]).toEqual([false, true]);
});

it('keeps its balance when the limits change, up to the new burst', () => {
  const bucket = new TokenBucket(10, 0, 50);
  bucket.setRate(2, 5);
  expect([drain(bucket, 0), drain(bucket, 1000)]).toEqual([5, 2]);
});

it('loses nothing when time goes back', () => {
  expect(drain(new TokenBucket(10, 5000), 0)).toBe(10);
});
