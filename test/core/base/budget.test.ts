// How sources are slowed down while the gateway is over its memory budget.
import { expect, test, vi } from 'vitest';
import { Budget } from '../../../src/core/base/flow/budget.ts';
import { FakeClock } from '../../harness/clock.ts';

test.each([
  [0, false],
  [99, true],
  [100, false],
])('100 bytes exceed a budget of %i: %s', (limit, exceeded) => {
  const budget = new Budget(
    new FakeClock(),
    () => {},
    () => 100,
  );
  budget.limit = limit;
  expect(budget.exceeded).toBe(exceeded);
});

test('throttled sources share one timer, and are read again unless they have ended', () => {
  const clock = new FakeClock();
  const log = vi.fn();
  const budget = new Budget(clock, log, () => 100);
  budget.limit = 50;
  const sources = [0, 1, 2].map(() => ({ pause: vi.fn(), resume: vi.fn() }));
  const [, ended, flooding] = sources;
  flooding.resume.mockImplementationOnce(() => budget.throttle(flooding));
  for (const source of sources) budget.throttle(source);
  budget.release(ended);
  expect(clock.waiting).toBe(1);
  clock.advance(40);
  expect(sources.map(({ pause }) => pause.mock.calls.length)).toEqual([1, 1, 2]);
  expect(sources.map(({ resume }) => resume.mock.calls.length)).toEqual([1, 0, 2]);
  expect(clock.waiting).toBe(0);
  expect(log.mock.calls).toMatchObject([['warn', 'GW-BUDGET', { usedBytes: 100, limitBytes: 50 }]]);
});
