import fc from 'fast-check';
import { expect, test } from 'vitest';
import { matches } from '../../../src/core/mqtt/topic.ts';
import { FilterSet } from '../../../src/features/uplinks/incoming/filter-set.ts';

const levels = (...names: string[]) => fc.array(fc.constantFrom(...names), { minLength: 1, maxLength: 3 });
const TOPIC = levels('a', 'b', '', '$c').map((names) => names.join('/'));
const FILTER = levels('a', '', '$c', '+', '#').map((names) => names.join('/').replace(/#.*/, '#'));

test('after any additions and removals, the set matches what one of its filters matches', () => {
  const steps = fc.array(fc.tuple(fc.boolean(), FILTER, TOPIC), { maxLength: 40, size: 'max' });
  const property = fc.property(steps, (drawn) => {
    const [set, model] = [new FilterSet(), new Set<string>()];
    for (const [adds, filter, topic] of drawn) {
      for (const one of [set, model]) one[adds ? 'add' : 'delete'](filter);
      expect(set.matches(topic)).toBe([...model].some((one) => matches(one, topic)));
    }
  });
  fc.assert(property, { numRuns: 200 });
});
