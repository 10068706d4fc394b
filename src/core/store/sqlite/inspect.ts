// Reads a store file without changing it, for `tidegate store check` and `export`. An older format is migrated in a
// transaction that is never committed; an unwritable file is copied first. Must not repair, set aside or sweep
// anything. Sources: https://www.sqlite.org/lang_transaction.html, /wal.html.
import { accessSync, constants, copyFileSync, existsSync, mkdtempSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join, resolve } from 'node:path';
import { Applier } from './apply.ts';
import { Converter } from './convert.ts';
import { forgetIdsOfCopy } from './copy-mark.ts';
import { closeAfterError, type Database, openDatabase, SqliteError } from './driver.ts';
import { readNote } from './note.ts';
import { followLink, identify, OpenError, refusal } from './open.ts';
import { upgrades } from './schema.ts';

export interface Inspected {
  /** Its tables are in the current format. */
  readonly db: Database;
  /** The format in the file. */
  readonly format: number;
  readonly applier: Applier;
  /** Rows of an older format that could not be read. */
  readonly skipped: number;
  close(): void;
}

/**
 * Opens a store for reading. Throws OpenError if it is missing, not a store, unreadable, in use or too new. O(1) unless
 * it needs migrating; pages are not checked.
 */
export function inspectStore(file: string): Inspected {
  const path = followLink(resolve(file));
  const found = statSync(path, { throwIfNoEntry: false });
  if (found === undefined) throw new OpenError(`${path} does not exist`);
  if (!found.isFile()) throw new OpenError(`${path} is not a file`);
  if (found.size === 0) throw new OpenError(`${path} is empty`);
  const copy = isWritable(path) ? null : copyOf(path);
  try {
    return open(path, copy);
  } catch (error) {
    if (copy !== null) rmSync(dirname(copy), { recursive: true, force: true });
    throw refusal(path, error);
  }
}

function open(path: string, copy: string | null): Inspected {
  const db = openDatabase(copy ?? path);
  try {
    // Fail if a running gateway holds the file, rather than read data that is about to change.
    db.prepare('PRAGMA locking_mode = EXCLUSIVE', true).all([]);
    const format = identify(db, path);
    if (format === 0) throw new OpenError(`${path} is empty`);
    db.exec('PRAGMA cache_spill = OFF');
    db.exec('BEGIN IMMEDIATE');
    for (const sql of upgrades(format)) db.exec(sql);
    const applier = new Applier(db);
    const converter = new Converter(db, applier, readNote(db, format)?.steadyMs ?? Date.now());
    while (converter.pending) converter.step();
    forgetIdsIfReadable(db);
    const close = (): void => {
      db.exec('ROLLBACK');
      db.close();
      if (copy !== null) rmSync(dirname(copy), { recursive: true, force: true });
    };
    return { db, format, applier, skipped: converter.skipped, close };
  } catch (error) {
    closeAfterError(db);
    throw error;
  }
}

function forgetIdsIfReadable(db: Database): void {
  try {
    forgetIdsOfCopy(db);
  } catch (error) {
    // The caller reports damage when it reads the table, and goes on with the others.
    if (!(error instanceof SqliteError)) throw error;
  }
}

function isWritable(path: string): boolean {
  try {
    accessSync(path, constants.R_OK | constants.W_OK);
    accessSync(dirname(path), constants.W_OK);
    return true;
  } catch {
    return false;
  }
}

/** Copies the database and its write-ahead log to a temporary folder. */
function copyOf(path: string): string {
  const folder = mkdtempSync(join(tmpdir(), 'tidegate-inspect-'));
  try {
    for (const suffix of ['', '-wal']) {
      if (existsSync(path + suffix)) copyFileSync(path + suffix, join(folder, basename(path) + suffix));
    }
  } catch (error) {
    rmSync(folder, { recursive: true, force: true });
    throw new OpenError(`${path} cannot be read (${(error as Error).message})`, error);
  }
  return join(folder, basename(path));
}
