// Detects and restores store files that were deleted or replaced while open. A deleted database still accepts commits
// that would be lost, so none is confirmed until the file is restored. Sources:
// https://www.sqlite.org/lang_vacuum.html, unlink(2).
import { chmodSync, existsSync, renameSync, rmSync, statSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { syncFile } from '../../base/system/replace-file.ts';
import type { Database } from './driver.ts';
import { FILE_MODE, makeFolder, setAside } from './open.ts';

/** A file's device and inode, or null if it does not exist. */
function identity(path: string): string | null {
  const found = statSync(path, { throwIfNoEntry: false });
  return found === undefined ? null : `${found.dev}:${found.ino}`;
}

export class Place {
  private readonly path: string;
  private readonly database: string | null;
  private readonly log: string | null;

  /** Construct after the database's first write, so that its log exists. */
  constructor(file: string) {
    this.path = resolve(file);
    this.database = identity(this.path);
    this.log = identity(`${this.path}-wal`);
  }

  /** True when the database or its write-ahead log was deleted or replaced. Two system calls. */
  get lost(): boolean {
    return identity(this.path) !== this.database || identity(`${this.path}-wal`) !== this.log;
  }

  /**
   * Writes all committed data back to the original path, setting aside any foreign file there. The connection must not
   * be used afterwards. If it throws, the connection still has all data. O(database size).
   */
  restore(db: Database, now: number): void {
    const { path } = this;
    if (identity(path) === this.database) {
      // Only the log is missing.
      db.prepare('PRAGMA wal_checkpoint(TRUNCATE)', true).all([]);
      syncFile(path);
      return;
    }
    const copy = `${path}.anew`;
    makeFolder(dirname(path));
    rmSync(copy, { force: true });
    db.prepare('VACUUM INTO ?', false).run([copy]);
    chmodSync(copy, FILE_MODE);
    syncFile(copy);
    if (existsSync(path)) setAside(path, now, 'other');
    rmSync(`${path}-wal`, { force: true });
    renameSync(copy, path);
    syncFile(dirname(path));
  }
}
