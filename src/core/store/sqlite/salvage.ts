// Copies the readable rows of a damaged store into a new file, which then takes its place. The writer thread
// (worker.ts) makes the copy; thread.ts puts it in place once that thread has ended. A copy gets its name only when it
// is complete, so a kill at any moment leaves the old file or the new one.
import { closeSync, existsSync, openSync, renameSync, rmSync } from 'node:fs';
import { dirname } from 'node:path';
import { syncFile } from '../../base/system/replace-file.ts';
import { type Database, SQLITE_CORRUPT, SqliteError } from './driver.ts';
import { FILE_MODE } from './open.ts';
import { APPLICATION_ID, upgrades } from './schema.ts';

const ROWS_AT_ONCE = 256;
const HIGHEST_KEY = 2n ** 63n - 1n;
/** Tables without a rowid are copied session by session. */
const BY_SESSION = new Set(['subscription', 'queued', 'inbound']);

const salvageOf = (path: string): string => `${path}.salvage`;

export function hasSalvage(path: string): boolean {
  return existsSync(salvageOf(path));
}

/** Moves a complete copy to `path`, where no file may be. Returns false if there is none. */
export function adoptSalvage(path: string): boolean {
  if (!hasSalvage(path)) return false;
  renameSync(salvageOf(path), path);
  syncFile(dirname(path));
  return true;
}

/** Before a start: finishes a replacement that was interrupted, or deletes a copy that it did not get to use. */
export function resumeSalvage(path: string): void {
  if (!hasSalvage(path)) return;
  if (existsSync(path)) rmSync(salvageOf(path));
  else adoptSalvage(path);
}

/** Returns false if the store's format cannot be read. Throws if the copy cannot be written. O(size of the store). */
export function salvage(db: Database, path: string): boolean {
  const version = Number(db.prepare('PRAGMA user_version', true).all([])[0]?.[0]);
  const all = upgrades(0);
  if (!(version >= 1 && version <= all.length)) return false;
  const draft = `${salvageOf(path)}-draft`;
  rmSync(draft, { force: true });
  closeSync(openSync(draft, 'ax', FILE_MODE));
  db.prepare('ATTACH ? AS copy', false).run([draft]);
  try {
    db.exec('PRAGMA copy.auto_vacuum = INCREMENTAL; PRAGMA copy.journal_mode = MEMORY; PRAGMA copy.synchronous = OFF');
    const schema = all.slice(0, version).join(';');
    db.exec(schema.replaceAll(/(?:CREATE|ALTER) (?:TABLE|UNIQUE INDEX) /g, '$&copy.'));
    for (const [, table] of schema.matchAll(/CREATE TABLE (\w+)/g)) if (table !== 'format') copyTable(db, table);
    db.exec(`INSERT INTO copy.format VALUES (${version}, ${Date.now()})`);
    db.exec(`PRAGMA copy.user_version = ${version}; PRAGMA copy.application_id = ${APPLICATION_ID}`);
  } catch (error) {
    rmSync(draft, { force: true });
    throw error;
  } finally {
    db.exec('DETACH copy');
  }
  syncFile(draft);
  renameSync(draft, salvageOf(path));
  return true;
}

/** The result of `read`, or undefined if it meets damage. */
function unlessDamaged<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (error instanceof SqliteError && error.code === SQLITE_CORRUPT) return undefined;
    throw error;
  }
}

/** Keys travel as text, since they do not fit a JavaScript number. */
function copyTable(db: Database, table: string): void {
  const key = BY_SESSION.has(table) ? 'session' : 'rowid';
  const keys = `SELECT ${key} AS k FROM main.${table} WHERE ${key} >= CAST(? AS INTEGER) ORDER BY ${key} LIMIT ?`;
  const select = db.prepare(`SELECT CAST(CAST(max(k) AS INTEGER) AS TEXT) FROM (${keys})`, true);
  const range = `${key} BETWEEN CAST(? AS INTEGER) AND CAST(? AS INTEGER)`;
  const insert = db.prepare(`INSERT OR IGNORE INTO copy.${table} SELECT * FROM main.${table} WHERE ${range}`, false);
  /** The last key of `count` rows from `from` on; null if there are none; undefined if they cannot be read. */
  const endOf = (from: bigint, count: number): bigint | null | undefined => {
    const found = unlessDamaged(() => select.all([String(from), count])[0][0]);
    if (found === undefined || found === null) return found;
    return BigInt(String(found)) >= from ? BigInt(String(found)) : undefined;
  };
  const copied = (from: bigint, to: bigint): boolean =>
    unlessDamaged(() => insert.run([String(from), String(to)]) ?? true) === true;
  for (let from = 0n, count = ROWS_AT_ONCE; from <= HIGHEST_KEY; ) {
    const end = endOf(from, count);
    if (end === null) return;
    const whole = end !== undefined && copied(from, end);
    if (!whole && count > 1) count = Math.ceil(count / 4);
    else {
      from = end === undefined ? pastDamage(from, (at) => endOf(at, 1) !== undefined) : end + 1n;
      if (whole) count = Math.min(ROWS_AT_ONCE, count * 2);
    }
  }
}

/** The first key above `from` at which the table can be read again, by exponential and then binary search. */
function pastDamage(from: bigint, readable: (key: bigint) => boolean): bigint {
  let [bad, good] = [from, from + 1n];
  while (good <= HIGHEST_KEY && !readable(good)) [bad, good] = [good, from + 2n * (good - from)];
  if (good > HIGHEST_KEY) return good;
  while (good - bad > 1n) {
    const middle = (bad + good) / 2n;
    if (readable(middle)) good = middle;
    else bad = middle;
  }
  return good;
}
