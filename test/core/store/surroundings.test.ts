// File systems that are not what SQLite expects: without a size, and without room for temporary files.
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { openDatabase } from '../../../src/core/store/sqlite/driver.ts';
import { tempFolder } from '../../harness/folders.ts';
import { message, queued, session, settled, testJournal } from '../../harness/journal.ts';

const folder = tempFolder();
const mounted =
  process.geteuid?.() === 0 && spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=0', 'tmpfs', folder]).status === 0;
afterAll(() => {
  if (mounted) spawnSync('umount', ['-l', folder]);
});

test.skipIf(!mounted)(
  'a tmpfs without a size limit is not full (skipped where a tmpfs cannot be mounted)',
  async () => {
    const { journal } = testJournal(join(folder, 't.db'), { maxSize: 2 ** 30 });
    await journal.load();
    journal.sessionPut(session('c'));
    journal.messageQueued('c', queued(1, message('t')));
    expect(await settled(journal)).toBe(0);
    expect([journal.accepting, journal.freeBytes > 2 ** 29]).toEqual([true, true]);
    await journal.close();
  },
);

test('SQLite keeps temporary data in memory, so a full folder for temporary files does not matter', () => {
  const db = openDatabase(join(folder, 'other.db'));
  const MEMORY = 2;
  expect(db.prepare('PRAGMA temp_store', true).all([])).toEqual([[MEMORY]]);
  db.close();
});
