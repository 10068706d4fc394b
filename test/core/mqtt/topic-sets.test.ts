// Containment and intersection of Topic Filters.
import { describe, expect, it } from 'vitest';
import { levels } from '../../../src/core/mqtt/topic.ts';
import { covers, intersect } from '../../../src/core/mqtt/topic-sets.ts';

describe('covers', () => {
  it.each([
    ['#', 'a/b', true],
    ['a/#', 'a', true],
    ['a/#', 'a/+/c', true],
    ['a/#', 'a/b/#', true],
    ['a/+', 'a/b', true],
    ['a/+', 'a/+', true],
    ['a/+', 'a/#', false],
    ['a/+', 'a/b/c', false],
    ['a/b', 'a/+', false],
    ['a/b', 'a/#', false],
    ['+/b', '#', false],
    ['#', '$SYS/#', false],
    ['+/x', '$SYS/x', false],
    ['$SYS/#', '$SYS/x', true],
  ])('%s covers %s: %s', (wide, narrow, expected) => {
    expect(covers(levels(wide), levels(narrow))).toBe(expected);
  });
});

describe('intersect', () => {
  it.each([
    ['a/b', 'a/b', true],
    ['a/+', '+/b', true],
    ['a/#', 'a', true],
    ['a', 'a/#', true],
    ['a/#', '#', true],
    ['a/+/c', 'a/b/#', true],
    ['a/b', 'a/c', false],
    ['a/b', 'a/b/c', false],
    ['a/b/#', 'a/c/#', false],
  ])('%s and %s: %s', (one, other, expected) => {
    expect(intersect(levels(one), levels(other)) !== null).toBe(expected);
    expect(intersect(levels(other), levels(one)) !== null).toBe(expected);
  });

  it('lets a leading wildcard meet a $ topic only on request', () => {
    expect([false, true].map((dollar) => intersect(['#'], ['$SYS', 'x'], dollar))).toEqual([null, ['$SYS', 'x']]);
  });
});
