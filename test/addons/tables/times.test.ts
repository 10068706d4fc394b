// The times and job ids that a batch reads from the labels of its rows.
import { expect, test } from 'vitest';
import { RowTimes } from '../../../src/addons/tables/times.ts';
import { systemClock } from '../../../src/base/clock.ts';
import type { ArrivalTime } from '../../../src/mqtt/arrival-time.ts';

const BOOTS: Readonly<Record<string, number | undefined>> = { a: 1000, b: 2000 };

test('a row has the time of the row before it only if their stamps agree', () => {
  const wallMs = ({ boot, sinceMs }: ArrivalTime): number | null => (BOOTS[boot] ? BOOTS[boot] + sinceMs : null);
  const times = { keep: () => {}, now: () => ({ boot: 'a', sinceMs: 0 }), wallMs };
  const labels = ['a.1.s.1.5', 'a.1.s.2.5', 'a.2.s.3.5', 'b.2.s.4.5', 'unset.2.s.5.5', 'unset.2.s.6.7'];
  expect(new RowTimes(times, systemClock, () => {}).read(labels.map((label) => `@${label} `))).toEqual({
    jobIds: ['s1', 's2', 's3', 's4', 's5', 's6'],
    timesMs: [1001, 1001, 1002, 2002, 5, 7],
    shownMs: [5, 5, 5, 5, 5, 7],
  });
});
