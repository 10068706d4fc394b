// Bridge rule counters: the series that exist before any traffic.
import { expect, test } from 'vitest';
import { Metrics } from '../../../src/core/base/metrics.ts';
import { DROPS, RuleCounters } from '../../../src/core/bridge/counters.ts';

const NAME = 'tidegate_bridge_dropped_total';

test.each(Object.entries(DROPS))('the drop counters of a rule of kind %s start at 0', (_, reasons) => {
  const metrics = new Metrics();
  const counters = new RuleCounters(metrics, 'b', 'pair', '0', reasons);
  const values = reasons.map((reason) => metrics.value(NAME, { bridge: 'b', type: 'pair', rule: '0', reason }));
  expect(values).toEqual(reasons.map(() => 0));
  expect(counters.view(0).dropped).toEqual({});
});

test('a view lists the drops', () => {
  const counters = new RuleCounters(new Metrics(), 'b', 'sub', '0', DROPS.in);
  counters.drop('rate');
  counters.drop('rate');
  expect(counters.view(0).dropped).toEqual({ rate: 2 });
});
