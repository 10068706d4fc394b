// The SQLite driver with fault injection: while the file `<database>.fail` exists, every commit fails with the result
// code written in it ("die": its thread ends; "late": it ends right after the commit; "hang": it waits). Bundled into
// the writer in place of store/sqlite/driver.ts by faultyWriter() to simulate a full disk or an I/O error.
import { existsSync, readFileSync } from 'node:fs';
import { type Database, openDatabase as open, SqliteError } from '../../src/core/store/sqlite/driver.ts';

export * from '../../src/core/store/sqlite/driver.ts';

const PAUSE = new Int32Array(new SharedArrayBuffer(4));

export function openDatabase(path: string, only?: Database['driver']): Database {
  const db = open(path, only);
  return {
    ...db,
    exec: (sql) => {
      if (sql === 'COMMIT' && existsSync(`${path}.fail`)) {
        const fault = readFileSync(`${path}.fail`, 'utf8');
        // "die" ends the writer thread in the middle of its work.
        if (fault === 'late') db.exec(sql);
        if (fault === 'die' || fault === 'late') process.exit(3);
        // "hang" simulates a disk that blocks until the file is removed.
        if (fault === 'hang') while (existsSync(`${path}.fail`)) Atomics.wait(PAUSE, 0, 0, 5);
        else throw new SqliteError(Number(fault), 'fault on demand');
      }
      db.exec(sql);
    },
  };
}
