import { expect, test, vi } from 'vitest';
import type { SubscriptionView } from '../../../src/core/broker/broker.ts';
import { Transparent } from '../../../src/features/uplinks/incoming/transparent.ts';
import { FakeClock } from '../../harness/clock.ts';

const SINK = { subscribe: () => {}, unsubscribe: () => {} };

function mirrorOf(filters: string[]): Transparent {
  const subscriptions = () => filters.map((topicFilter) => ({ topicFilter, qos: 0 }) as SubscriptionView);
  const transparent = new Transparent({ onEvent: () => () => {}, subscriptions }, new FakeClock());
  transparent.attach(SINK);
  return transparent;
}

test('a message takes as many steps with 10,000 mirrored filters as with 100', () => {
  const steps = (count: number): number => {
    const transparent = mirrorOf(Array.from({ length: count }, (_, i) => `dev/${i}/+`));
    const spies = [vi.spyOn(String.prototype, 'split'), vi.spyOn(String.prototype, 'startsWith')];
    const wanted = [transparent.wants(`dev/${count - 1}/t`), transparent.wants('dev/other/t')];
    const calls = spies.reduce((sum, spy) => sum + spy.mock.calls.length, 0);
    for (const spy of spies) spy.mockRestore();
    expect(wanted).toEqual([true, false]);
    return calls;
  };
  expect(steps(10_000)).toBe(steps(100));
});

test('a filter is wanted after it is renewed, and not after its last subscriber has gone', () => {
  const filters = ['a/#', 'a/b', 'c'];
  const transparent = mirrorOf(filters);
  transparent.renew('c');
  filters.shift();
  transparent.attach(SINK);
  expect(['a/x', 'a/b', 'c'].map((topic) => transparent.wants(topic))).toEqual([false, true, true]);
});
