// The record of unpacked serials against a plain set, with restarts, and at its limits.
import { expect, test } from 'vitest';
import { SeenSerials } from '../../../../src/core/broker/admission/serials.ts';
import { JournalTables } from '../../../../src/core/broker/tables.ts';
import { memoryJournal } from '../../../../src/core/store/memory.ts';
import { Random } from '../../../harness/random.ts';

test('knows exactly the serials that were added and the gaps, in any order and across restarts', () => {
  const serials = Array.from({ length: 40 }, (_, i) => i + 1);
  for (let seed = 1; seed <= 60; seed++) {
    const random = new Random(seed);
    const tables = new JournalTables(memoryJournal());
    const model = new Set<number>();
    const known: number[] = [];
    let seen = new SeenSerials(tables, true);
    for (let step = 0; step < 80; step++) {
      const first = 1 + random.below(Math.min(36, step + 3));
      let last = first;
      if (random.below(8) === 0) {
        last += random.below(4);
        seen.expect('box', { stream: 's', first, last });
      } else if (model.delete(first)) seen.remove('box', 's', first);
      else {
        while (last < first + 3 && !model.has(last + 1) && random.below(2) === 0) model.add(++last);
        model.add(first);
        seen.add('box', 's', first, last);
      }
      known.push(first, last);
      if (random.below(5) === 0) {
        seen = new SeenSerials(tables, true);
        seen.restore();
      }
      expect(serials.filter((n) => seen.has('box', 's', n))).toEqual(serials.filter((n) => model.has(n)));
      expect(seen.missing('box')).toBe(Math.max(...known) - Math.min(...known) + 1 - model.size);
    }
  }
});

test('a box with endless gaps forgets its own oldest ranges, and takes no new serial for a repeat', () => {
  const tables = new JournalTables(memoryJournal());
  const seen = new SeenSerials(tables, true);
  seen.add('quiet', 's', 1, 5);
  for (let n = 2; n <= 220_000; n += 2) seen.add('loud', 's', n, n);
  expect([1, 3, 219_999, 220_000].map((n) => seen.has('loud', 's', n))).toEqual([false, false, false, true]);
  expect([seen.has('quiet', 's', 5), seen.missing('loud')]).toEqual([true, 109_999]);
  expect([...tables.all.values()].map(({ size }) => size)).toEqual([1, 16_384]);
}, 600_000);

test('without a store, an old serial that comes late opens no gap', () => {
  const seen = new SeenSerials(new JournalTables(memoryJournal()), false);
  expect([seen.add('box', 's', 1001, 1010), seen.add('box', 's', 5, 5), seen.missing('box')]).toEqual([0, 0, 0]);
});
