// The packet ids of dead letters, across restarts. recovery.test.ts shows their effect on the wire.
import { expect, test } from 'vitest';
import { MOST_ORPHANS, OrphanedIds } from '../../../src/bridge/mqtt/orphans.ts';
import { JournalTables } from '../../../src/broker/tables.ts';
import { memoryJournal } from '../../../src/store/memory.ts';

test('an id stays out of use after a restart, and is released again, until its exchange has ended', () => {
  const tables = new JournalTables(memoryJournal());
  const before = new OrphanedIds(tables, 'mqtt:up');
  for (const packetId of [7, 8]) before.add(packetId);
  expect([before.nextToRelease(), before.nextToRelease(), before.nextToRelease()]).toEqual([7, 8, undefined]);
  before.delete(7);
  const after = new OrphanedIds(tables, 'mqtt:up');
  expect([after.has(7), after.has(8), after.nextToRelease()]).toEqual([false, true, 8]);
  expect(new OrphanedIds(tables, 'mqtt:other').has(8)).toBe(false);
  after.clear();
  expect([after.has(8), tables.all.size]).toEqual([false, 0]);
});

test('the oldest ids give way at the limit', () => {
  const tables = new JournalTables(memoryJournal());
  const orphans = new OrphanedIds(tables, 'mqtt:up');
  for (let packetId = 1; packetId <= MOST_ORPHANS + 1; packetId++) orphans.add(packetId);
  const rows = [...tables.all.values()].map(({ size }) => size);
  expect([orphans.has(1), orphans.nextToRelease(), rows]).toEqual([false, 2, [MOST_ORPHANS]]);
});
