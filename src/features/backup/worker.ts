// The thread in which SQLite makes or completes the copy of one database. Its calls block for minutes, and libsql lets
// go of a file only when its thread ends. Sources: https://www.sqlite.org/wal.html, /howtocorrupt.html.
import { rmSync } from 'node:fs';
import { workerData } from 'node:worker_threads';
import { forgetIds } from '../../core/store/sqlite/copy-mark.ts';
import { openDatabase, SQLITE_CORRUPT, SqliteError } from '../../core/store/sqlite/driver.ts';
import { logHeaderOf, openPlain, piecesIn, piecesOf, writeCopy } from './copying.ts';

export interface CopyTask {
  readonly copy: string;
  /** A database that others have open. Absent = the copy exists, perhaps with a write-ahead log. */
  readonly source?: string;
  readonly isStore?: boolean;
}

const { copy, source, isStore }: CopyTask = workerData.task;
const db = openDatabase(source ?? copy);
if (source !== undefined) await copyWhileReading(source);
else {
  // So the log needs no shared memory, which the backup's disk may lack.
  db.exec('PRAGMA locking_mode = EXCLUSIVE');
  const [[isSound]] = db.prepare("SELECT quick_check = 'ok' FROM pragma_quick_check LIMIT 1", true).all([]);
  if (isSound !== 1) throw new SqliteError(SQLITE_CORRUPT, 'it is damaged');
  if (isStore) forgetIds(db);
  // This moves the log into the file.
  db.exec('PRAGMA journal_mode = DELETE');
}
db.close();

/**
 * While a transaction reads, the log keeps all that is written, and starts over at most once. VACUUM INTO would make
 * each table again, which fails for some that SQLite can use, such as one with a text in double quotes.
 */
async function copyWhileReading(database: string): Promise<void> {
  db.exec('BEGIN');
  db.prepare('SELECT count(*) FROM sqlite_master', true).all([]);
  // It stays open until the thread ends, because closing it would drop SQLite's locks.
  await writeCopy(piecesIn(openPlain(database)), copy);
  let copied: string | null = null;
  for (let header = await logHeaderOf(database); header !== copied; header = await logHeaderOf(database)) {
    rmSync(`${copy}-wal`, { force: true });
    await writeCopy(piecesOf(`${database}-wal`), `${copy}-wal`);
    copied = header;
  }
  db.exec('COMMIT');
}
