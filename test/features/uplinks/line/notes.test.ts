// The notes of the values that subscribers have had stay small, however many topics the commands use.
import { expect, test } from 'vitest';
import { JournalTables } from '../../../../src/core/broker/tables.ts';
import { memoryJournal } from '../../../../src/core/store/memory.ts';
import { RemoteNotes } from '../../../../src/features/uplinks/line/notes.ts';

test.each([
  ['seen', 'seen-values:mqtt:up', 10_000],
  ['owed', 'owed:mqtt:up', 11_000],
] as const)('of 11,000 topics, the notes of the kind %s keep the newest', (kind, table, count) => {
  const tables = new JournalTables(memoryJournal());
  const notes = new RemoteNotes(tables, kind, 'mqtt:up');
  const topics = Array.from({ length: 11_000 }, (_, i) => `cmd/req/${i}`);
  for (const topic of topics) notes.set(topic, '1 1');
  expect([...(tables.all.get(table)?.keys() ?? [])]).toEqual(topics.slice(-count));
});
