// A keyed table reports its rows as written only once the store has the times of their columns.
import { setImmediate as turn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { JournalTables } from '../../../src/core/broker/tables.ts';
import { memoryJournal } from '../../../src/core/store/memory.ts';
import { fillingRules } from '../../../src/features/rules/columns.ts';
import { ColumnTimes, TIMES_TABLE } from '../../../src/features/tables/column-times.ts';
import { NOTHING_DONE, type RowWriter } from '../../../src/features/tables/writer.ts';
import { RULE } from '../rules/support.ts';

const NOW_MS = Date.UTC(2027, 0, 1);
const writer: RowWriter = {
  write: async ({ rows }) => ({ ...NOTHING_DONE, settled: rows.length, storedMs: [] }),
  trim: async () => NOTHING_DONE,
  forecast: async () => NOTHING_DONE,
  close: async () => {},
};

it.each([
  ['waits', ['time'], false],
  ['does not wait', [], true],
])('a batch %s for the store if two rules have the further columns %j', async (_, more, isDone) => {
  const setOf = (name: string) => ['d', name, ...more].map((column) => [column, 'payload'] as const);
  const rules = fillingRules(['a', 'b'].map((name) => ({ ...RULE, name, to: '', toTable: 't', set: setOf(name) })));
  const state = new JournalTables(memoryJournal());
  let commit = (): void => {};
  const stored = (): Promise<void> => new Promise((resolve) => (commit = resolve));
  const times = new ColumnTimes('t', ['d'], { writer, state, rules: () => rules, stored });
  const batch = { rows: ['{"d":"x","a":1}'], jobIds: [null], timesMs: [NOW_MS], shownMs: [NOW_MS] };
  const writing = times.write({ ...batch, nowMs: NOW_MS, mayWait: false });
  expect(await Promise.race([writing.then(() => true), turn(false)])).toBe(isDone);
  expect(state.all.get(`${TIMES_TABLE}t`)?.size).toBe(1);
  commit();
  expect((await writing).settled).toBe(1);
});
