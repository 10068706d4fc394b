// Counts and rates.
import { serialize } from 'node:v8';
import { describe, expect, it } from 'vitest';
import { ConnectionCount, KeyedRate } from '../../../src/features/proxy/limits.ts';
import { StickyTable } from '../../../src/features/proxy/upstream/sticky.ts';

describe('a connection count', () => {
  it('accepts as many as allowed, and others when some have left', () => {
    const count = new ConnectionCount();
    expect([1, 2, 3].map(() => count.enter('a', 2))).toEqual([true, true, false]);
    expect(count.enter('b', 2)).toBe(true);
    count.leave('a');
    expect(count.enter('a', 2)).toBe(true);
  });

  it('counts without a limit too, and forgets keys that have none left', () => {
    const count = new ConnectionCount();
    for (let i = 0; i < 10; i++) count.enter('a', 0);
    expect(count.full('a', 10)).toBe(true);
    for (let i = 0; i < 10; i++) count.leave('a');
    expect(count.size).toBe(0);
  });
});

describe('a per-key rate', () => {
  it('lets each key have its burst, then as many as time allows, and bans one that is above', () => {
    const rate = new KeyedRate();
    const options = { perSecond: 1, burst: 3, banMs: 10_000 };
    const take = (key: string, nowMs: number): boolean => rate.take(key, options, nowMs);
    expect([1, 2, 3].map(() => take('a', 0))).toEqual([true, true, true]);
    expect([take('b', 0), take('a', 1000), take('a', 1500), rate.banned('a', 1500)]).toEqual([true, true, false, true]);
    expect([take('a', 11_499), take('b', 11_499), rate.banned('b', 11_499)]).toEqual([false, true, false]);
    expect([rate.banned('a', 11_500), take('a', 11_500)]).toEqual([false, true]);
  });

  it('is unlimited at 0, and follows a new rate', () => {
    const rate = new KeyedRate();
    const passed = (perSecond: number, nowMs: number): number =>
      Array.from({ length: 100 }).filter(() => rate.take('a', { perSecond, burst: 1, banMs: 0 }, nowMs)).length;
    expect([passed(0, 0), passed(3, 0), passed(20, 1000)]).toEqual([100, 3, 20]);
  });

  it('evicts the oldest key at its size limit', () => {
    const rate = new KeyedRate();
    const options = { perSecond: 0.001, burst: 1, banMs: 0 };
    expect([rate.take('a', options, 0), rate.take('a', options, 0)]).toEqual([true, false]);
    for (let i = 0; i < 100_000; i++) rate.take(`k${i}`, options, 0);
    expect([rate.take('a', options, 0), rate.take('k99999', options, 0)]).toEqual([true, false]);
  });
});

describe('long keys are distinguished without being stored', () => {
  const [one, other] = ['1', '2'].map((end) => 'x'.repeat(60_000) + end);

  it('by a rate', () => {
    const rate = new KeyedRate();
    const options = { perSecond: 1, burst: 1, banMs: 1000 };
    expect([one, other, one].map((key) => rate.take(key, options, 0))).toEqual([true, true, false]);
    expect(rate.banned(one, 0)).toBe(true);
    expect(serialize(rate).length).toBeLessThan(1000);
  });

  it('by a sticky table', () => {
    const table = new StickyTable(1000, 10);
    table.enter(one, 'a', 0);
    table.leave(one, 0);
    expect(serialize(table).length).toBeLessThan(1000);
    expect([table.find(one, 0), table.find(other, 0), table.find(one, 1000)]).toEqual(['a', null, null]);
  });
});
