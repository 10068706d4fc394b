// A start must not need memory for all state rows at once: src/core/broker/tables.ts and
// src/core/store/sqlite/restore.ts.
import { rmSync } from 'node:fs';
import { dirname } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { JournalTables } from '../../../src/core/broker/tables.ts';
import { storePath, testJournal } from '../../harness/journal.ts';

/** More than fit into one pack. */
const ROWS = Array.from({ length: 5000 }, (_, i): [string, string] => [`${10_000 + i}`, `行 ${i}`.padEnd(100)]);

test('the rows of a table are decoded when that table is first used, and are all there', async () => {
  const path = storePath();
  onTestFinished(() => rmSync(dirname(dirname(path)), { recursive: true, force: true }));
  const [before, after] = [testJournal(path).journal, testJournal(path).journal];
  await before.load();
  const written = new JournalTables(before);
  for (const table of ['a', 'b']) for (const [key, value] of ROWS) written.put(table, key, value);
  await before.close();

  const { sessions } = await after.load();
  const reads = sessions.map((session) => vi.spyOn(session, 'subscriptions', 'get'));
  const tables = new JournalTables(after);
  for (const session of sessions) tables.restore(session);
  expect([...tables.all.keys()]).toEqual(['a', 'b']);
  tables.put('a', 'new', 'row');
  expect([...(tables.all.get('a') ?? [])]).toEqual([...ROWS, ['new', 'row']]);
  expect(reads.map(({ mock }) => mock.calls.length)).toEqual([1, 0]);
  await after.close();
});
