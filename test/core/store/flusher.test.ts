// Commits with less wear: src/core/store/sqlite/flusher.ts. Power cuts are in test/faults/power.test.ts.
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { openDatabase } from '../../../src/core/store/sqlite/driver.ts';
import { LogFlusher } from '../../../src/core/store/sqlite/flusher.ts';
import { numberOf, query } from '../../../src/features/tables/sqlite-file.ts';
import { tempFolder } from '../../harness/folders.ts';

const [NORMAL, FULL] = [1, 2];

test('every other write flushes by itself, also after a commit that has failed', () => {
  const folder = tempFolder();
  const db = openDatabase(join(folder, 't.db'));
  query(db, 'PRAGMA journal_mode = WAL');
  db.exec('PRAGMA synchronous = FULL; CREATE TABLE t (a)');
  const flusher = new LogFlusher(db, join(folder, 't.db'));
  onTestFinished(() => {
    flusher.close();
    db.close();
    rmSync(folder, { recursive: true });
  });
  const modes: number[] = [];
  const note = (): void => void modes.push(numberOf(db, 'PRAGMA synchronous'));
  flusher.commit(note);
  note();
  expect(() => flusher.commit(() => db.exec('INSERT INTO missing VALUES (1)'))).toThrow('missing');
  note();
  expect(modes).toEqual([NORMAL, FULL, FULL]);
});
