// The thread in which SQLite makes or completes the copy of one database. Its calls block for minutes, and libsql lets
// go of a file only when its thread ends. Sources: https://www.sqlite.org/lang_vacuum.html, /wal.html.
import { workerData } from 'node:worker_threads';
import { forgetIds } from '../../store/sqlite/copy-mark.ts';
import { openDatabase, SQLITE_CORRUPT, SqliteError } from '../../store/sqlite/driver.ts';

export interface CopyTask {
  readonly copy: string;
  /** A database that others have open. Absent = the copy exists, perhaps with a write-ahead log. */
  readonly source?: string;
  readonly isStore?: boolean;
}

const { copy, source, isStore }: CopyTask = workerData.task;
const db = openDatabase(source ?? copy);
if (source !== undefined) db.prepare('VACUUM INTO ?', false).run([copy]);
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
