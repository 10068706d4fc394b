// Opens a store file, verifies its format and integrity, and sets damaged files aside. Does not touch session data.
// Sources: https://www.sqlite.org/fileformat2.html, /pragma.html, /wal.html.
import {
  accessSync,
  closeSync,
  constants,
  existsSync,
  lstatSync,
  mkdirSync,
  openSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
} from 'node:fs';
import { dirname, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { isDiskError, systemErrorText } from '../../base/system/system-error.ts';
import {
  closeAfterError,
  type Database,
  openDatabase,
  SQLITE_BUSY,
  SQLITE_CANTOPEN,
  SQLITE_CORRUPT,
  SQLITE_FULL,
  SQLITE_LOCKED,
  SQLITE_NOTADB,
  SQLITE_READONLY,
  SqliteError,
} from './driver.ts';
import { headerDamage } from './header.ts';
import { APPLICATION_ID, FORMAT_VERSION, isOurs, missingColumn } from './schema.ts';

export interface OpenOptions {
  readonly path: string;
  /** full: commits are on disk on return; normal: they survive a crash, but a power cut may lose the latest. */
  readonly synchronous: 'full' | 'normal';
  /** Write-ahead log size at which a commit triggers a checkpoint. */
  readonly checkpointBytes: number;
  readonly driver?: Database['driver'];
  /** Use a small page cache. */
  readonly small?: boolean;
}

export interface OpenDatabase {
  readonly db: Database;
  readonly pageBytes: number;
  /** The file's format version; 0 = empty. */
  readonly version: number;
  /** Why its disk allowed opening it only for reading. */
  readonly readOnly?: string;
}

/** A store that cannot be opened; the text says what to do. Becomes GatewayError STORE-OPEN in the main thread. */
export class OpenError extends Error {
  /** The file is damaged: it may be set aside. */
  readonly damaged: boolean;
  /** There is no room for a new file; nothing was stored before. */
  readonly full: boolean;

  constructor(text: string, cause?: unknown, damaged = false, full = false) {
    super(text, { cause });
    this.name = 'OpenError';
    this.damaged = damaged;
    this.full = full;
  }
}

class UnreadableError extends Error {}

/** Opens a store; an older format is left as it is. Throws OpenError. */
export function openStore(options: OpenOptions): OpenDatabase {
  const path = resolve(options.path);
  try {
    return openForWriting(path, options);
  } catch (error) {
    // Without a file, a read-only folder is more likely a wrong path or a missing mount than a failed disk.
    const fault = existsSync(path) ? diskFaultAt(path) : null;
    const { cause } = error as Error;
    if (fault === null || (cause instanceof SqliteError && cause.code === SQLITE_BUSY)) throw error;
    return openForReading(path, options, fault);
  }
}

/** Why the disk takes no new file beside `path`; null if it does, or if permissions are the reason. */
export function diskFaultAt(path: string): string | null {
  try {
    closeSync(openSync(`${path}.probe`, 'w', FILE_MODE));
    rmSync(`${path}.probe`);
    return null;
  } catch (error) {
    return isDiskError(error) ? systemErrorText(error) : null;
  }
}

/** Why the disk keeps a store from being read, after opening it has failed with `error`; null = it is not the disk. */
export function readFaultAt(path: string, error: unknown): string | null {
  if (error instanceof UnreadableError) return error.message;
  for (const file of [path, `${path}-wal`]) {
    try {
      headerDamage(file);
    } catch (cause) {
      if (isDiskError(cause)) return `${file} cannot be read: ${systemErrorText(cause)}`;
    }
  }
  return null;
}

/**
 * Reading a write-ahead log without a -shm file takes an exclusive lock, which a read-only file cannot give, so locks
 * are turned off. If there is no log, `immutable` keeps SQLite from creating one. Source: sqlite.org/uri.html.
 */
function openForReading(path: string, options: OpenOptions, fault: string): OpenDatabase {
  accessSync(path, constants.R_OK);
  checkFile(path);
  const way = existsSync(`${path}-wal`) ? 'vfs=unix-none' : 'immutable=1';
  const db = openByUri(`${pathToFileURL(path)}?mode=ro&${way}`, [options.driver, 'libsql']);
  if (db === null) throw new UnreadableError(`${fault}, and this version of Node.js cannot read ${path} there`);
  db.exec('PRAGMA locking_mode = EXCLUSIVE; PRAGMA cell_size_check = ON');
  const version = identify(db, path);
  if (version < FORMAT_VERSION) throw new OpenError(`${path} has to be migrated, but ${fault}`);
  return { db, pageBytes: number(db, 'page_size'), version, readOnly: fault };
}

/** node:sqlite takes no URI in Node.js 22.13, where libsql may be installed too. null = no driver can open it. */
function openByUri(uri: string, drivers: readonly OpenOptions['driver'][]): Database | null {
  for (const driver of drivers) {
    try {
      return openDatabase(uri, driver);
    } catch (error) {
      if (!(error instanceof SqliteError) || (error.code !== SQLITE_CANTOPEN && error.code !== 0)) throw error;
    }
  }
  return null;
}

function openForWriting(path: string, options: OpenOptions): OpenDatabase {
  const made = prepare(path);
  try {
    return tryOpen(path, options);
  } catch (error) {
    // A file created but never initialized would look damaged at the next start.
    if (made) rmSync(path, { force: true });
    const full = made && error instanceof SqliteError && error.code === SQLITE_FULL;
    throw full
      ? new OpenError(`${path} cannot be created: the disk is full`, error, false, true)
      : refusal(path, error);
  }
}

/** Whether a gateway holds the store. Changes and creates no file, and needs only the right to read. */
export function isInUse(path: string): boolean {
  const db = openByUri(`${pathToFileURL(path)}?mode=ro`, [undefined, 'libsql']);
  if (db === null) return false;
  try {
    // Without a holder this fails too, but with another code, and before SQLite would create the log.
    db.exec('PRAGMA busy_timeout = 0; PRAGMA locking_mode = EXCLUSIVE; PRAGMA user_version');
    return false;
  } catch (error) {
    return error instanceof SqliteError && error.code === SQLITE_BUSY;
  } finally {
    closeAfterError(db);
  }
}

/** The target if `path` is a symbolic link, else `path`. SQLite keeps the write-ahead log beside the target. */
export function followLink(path: string): string {
  return existsSync(path) && lstatSync(path).isSymbolicLink() ? realpathSync(path) : path;
}

/** Of a new store. A commit writes whole pages, so half of SQLite's default spares flash memory. */
const PAGE_BYTES = 2048;
/** Page cache size on a small machine; SQLite's default is 2,000 KB. */
const SMALL_CACHE_KB = 512;
/** The smallest page size; a shorter file is truncated. */
const LEAST_BYTES = 512;

/** Readable by the service's group, as the folder is. */
export const FILE_MODE = 0o640;

/** Checks or creates the file; returns true if it was created. */
function prepare(path: string): boolean {
  try {
    makeFolder(dirname(path));
    // SQLite would report a read-only file system only as "disk I/O error".
    accessSync(dirname(path), constants.W_OK);
    if (!existsSync(path)) {
      // SQLite would create the file world-readable. The write-ahead log inherits this mode.
      closeSync(openSync(path, 'ax', FILE_MODE));
      return true;
    }
    accessSync(path, constants.R_OK | constants.W_OK);
  } catch (error) {
    const full = (error as NodeJS.ErrnoException).code === 'ENOSPC' && !existsSync(path);
    throw new OpenError(`${path} cannot be written (${systemErrorText(error)})`, error, false, full);
  }
  checkFile(path);
  return false;
}

function checkFile(path: string): void {
  const found = statSync(path);
  if (!found.isFile()) throw new OpenError(`${path} is not a file`);
  // SQLite would treat an empty or tiny file as a new database and overwrite it.
  const damage = found.size < LEAST_BYTES ? `${found.size} bytes are not a database` : plainDamage(path);
  if (damage !== null) throw new OpenError(`${path} is damaged (${damage})`, undefined, true);
}

/** Checks the header, unless the write-ahead log may hold a newer one; SQLite then decides (see refusal). */
function plainDamage(path: string): string | null {
  const log = statSync(`${path}-wal`, { throwIfNoEntry: false });
  return log === undefined || log.size === 0 ? headerDamage(path) : null;
}

/** Like mkdir -p. Recursive mkdirSync loops forever when the kernel returns ENOENT for a folder in /proc. */
export function makeFolder(path: string): void {
  if (existsSync(path)) return;
  makeFolder(dirname(path));
  mkdirSync(path, { mode: 0o750 });
}

/** Converts an error to an OpenError with a one-line message. */
export function refusal(path: string, error: unknown): OpenError {
  if (error instanceof OpenError) return error;
  const code = error instanceof SqliteError ? error.code : 0;
  const text = (error as Error).message;
  if (code === SQLITE_CORRUPT || code === SQLITE_NOTADB)
    return new OpenError(`${path} is damaged (${text})`, error, true);
  const damage = existsSync(path) && statSync(path).size >= LEAST_BYTES ? headerDamage(path) : null;
  if (damage !== null) return new OpenError(`${path} is damaged (${damage})`, error, true);
  if (code === SQLITE_BUSY || code === SQLITE_LOCKED)
    return new OpenError(`${path} is in use by another process`, error);
  if (code === SQLITE_READONLY) return new OpenError(`${path} is read-only`, error);
  if (code === SQLITE_CANTOPEN) return new OpenError(`${path} cannot be opened or created (permissions?)`, error);
  return new OpenError(`${path}: ${text}`, error);
}

function number(db: Database, pragma: string): number {
  return Number(db.prepare(`PRAGMA ${pragma}`, true).get([])?.[0] ?? 0);
}

function tryOpen(path: string, options: OpenOptions): OpenDatabase {
  const db = openDatabase(path, options.driver);
  try {
    // One process owns the file for as long as it runs; the index of the write-ahead log then lives in memory, without
    // a -shm file.
    db.prepare('PRAGMA locking_mode = EXCLUSIVE', true).all([]);
    const version = identify(db, path);
    // These pragmas always write, and must be set before the first table is created.
    if (version === 0) db.exec(`PRAGMA page_size = ${PAGE_BYTES}; PRAGMA auto_vacuum = INCREMENTAL`);
    const mode = String(db.prepare('PRAGMA journal_mode = WAL', true).get([])?.[0]);
    if (mode !== 'wal')
      throw new OpenError(`${path}: the file system does not allow a write-ahead log (journal mode ${mode})`);
    db.exec(`PRAGMA synchronous = ${options.synchronous.toUpperCase()}`);
    if (options.small) db.exec(`PRAGMA cache_size = -${SMALL_CACHE_KB}`);
    const pageBytes = number(db, 'page_size');
    db.prepare(
      `PRAGMA wal_autocheckpoint = ${Math.max(64, Math.floor(options.checkpointBytes / pageBytes))}`,
      true,
    ).all([]);
    // Keep the log at its usual size: overwriting is cheaper than regrowing the file.
    db.prepare(`PRAGMA journal_size_limit = ${options.checkpointBytes * 2}`, true).all([]);
    // Finds a damaged page when it is read.
    db.exec('PRAGMA cell_size_check = ON');
    return { db, pageBytes, version };
  } catch (error) {
    closeAfterError(db);
    throw error;
  }
}

/** How far ahead a newer format version can plausibly be. */
const PLAUSIBLE_STEPS = 100;

/** The format version, 0 for an empty file. Throws OpenError for a newer format or a foreign database. */
export function identify(db: Database, path: string): number {
  const tables = Number(db.prepare('SELECT count(*) FROM sqlite_schema', true).get([])?.[0] ?? 0);
  const application = number(db, 'application_id');
  const version = number(db, 'user_version');
  if (tables === 0 && application === 0) return 0;
  const ours = isOurs(db);
  if (application !== APPLICATION_ID && !ours) throw new OpenError(`${path} is a database of another program`);
  // The version is also the key of a table; a mismatch means that the header is damaged.
  const noted = ours ? Number(db.prepare('SELECT CAST(max(rowid) AS REAL) FROM format', true).get([])?.[0] ?? 0) : 0;
  const newer = version > FORMAT_VERSION && (version === noted || version <= FORMAT_VERSION + PLAUSIBLE_STEPS);
  if (application !== APPLICATION_ID || (version !== noted && !newer)) {
    throw new OpenError(`${path} is damaged (its header says format ${version}, its tables ${noted})`, undefined, true);
  }
  if (version > FORMAT_VERSION) {
    throw new OpenError(
      `${path} has format ${version}, this version knows up to ${FORMAT_VERSION}: a newer Tidegate wrote it`,
    );
  }
  return version;
}

/** A larger store is not checked at the start, which would take minutes; its damage shows when a page is read. */
const CHECKED_BYTES = 16 * 1024 * 1024;

/** Checks the columns, and every page of a small store or of one that is about to be migrated. Throws SqliteError. */
export function checkPages({ db, pageBytes, version }: OpenDatabase): void {
  const missing = missingColumn(db, version);
  if (missing !== null) throw new SqliteError(SQLITE_CORRUPT, `the column ${missing} is missing`);
  if (version === 0 || (version === FORMAT_VERSION && number(db, 'page_count') * pageBytes > CHECKED_BYTES)) return;
  const found = db.prepare('PRAGMA quick_check(1)', true).all([])[0]?.[0];
  if (found !== 'ok') throw new SqliteError(SQLITE_CORRUPT, String(found).replaceAll('\n', ' '));
}

/**
 * Renames a damaged or foreign database and its companion files to `<name>.<word>-<time>`; returns the new name. The
 * thread that opened it must have exited, or closing its connection would delete the new database's write-ahead log.
 */
export function setAside(file: string, now: number, word: 'bad' | 'other' = 'bad'): string {
  const path = resolve(file);
  const stamp = new Date(now).toISOString().replaceAll(/[-:]/g, '').replace(/\.\d+/, '');
  let target = `${path}.${word}-${stamp}`;
  for (let n = 2; existsSync(target); n++) target = `${path}.${word}-${stamp}-${n}`;
  try {
    for (const suffix of ['-wal', '-shm', '']) {
      if (existsSync(path + suffix)) renameSync(path + suffix, target + suffix);
    }
  } catch (error) {
    throw new OpenError(`${path} cannot be set aside: ${(error as Error).message}`, error);
  }
  return target;
}
