// The archive file: opens it, moves a damaged one aside, enforces its limits. Runs on the archive thread. Knows the
// tables, not the meaning of the rows. Sources: https://www.sqlite.org/pragma.html, /wal.html.
import { closeSync, existsSync, mkdirSync, openSync, renameSync, rmSync, statSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { roomIn } from '../../core/base/system/disk-room.ts';
import {
  type Database,
  openDatabase,
  SQLITE_CORRUPT,
  SQLITE_IOERR,
  SQLITE_NOTADB,
  SqliteError,
} from '../../core/store/sqlite/driver.ts';
import { BLOCK, countBlocks, NEWEST } from './blocks.ts';
import { SET_CLOCK_MS } from './clock-steps.ts';
import type { ArchiveLimits } from './protocol.ts';

/** 'TGar' as SQLite's application_id, so no other database is mistaken for an archive. */
const APPLICATION_ID = 0x54476172;
const FORMAT = 2;

const TABLES = `
CREATE TABLE topic (id INTEGER PRIMARY KEY, name TEXT NOT NULL UNIQUE);
CREATE TABLE message (id INTEGER PRIMARY KEY, topic INTEGER NOT NULL, time INTEGER NOT NULL, flags INTEGER NOT NULL,
  payload BLOB NOT NULL, extra TEXT NOT NULL);
CREATE INDEX message_time ON message (time);
CREATE TABLE figure (level INTEGER NOT NULL, time INTEGER NOT NULL, figures TEXT NOT NULL,
  PRIMARY KEY (level, time)) WITHOUT ROWID;
CREATE TABLE event (
  id INTEGER PRIMARY KEY AUTOINCREMENT, time INTEGER NOT NULL, kind TEXT NOT NULL, level TEXT NOT NULL,
  text TEXT NOT NULL, fields TEXT NOT NULL);
CREATE INDEX event_time ON event (time);
PRAGMA application_id = ${APPLICATION_ID};`;

/** Added in format 2 (blocks.ts). */
const BLOCKS = `
DROP INDEX IF EXISTS message_topic;
CREATE INDEX message_block ON message (${BLOCK}, topic, time);
CREATE TABLE block (number INTEGER PRIMARY KEY, oldest INTEGER NOT NULL, newest INTEGER NOT NULL,
  messages INTEGER NOT NULL);
CREATE TRIGGER message_deleted AFTER DELETE ON message BEGIN
  UPDATE block SET messages = messages - 1 WHERE number = old.${BLOCK};
  DELETE FROM block WHERE number = old.${BLOCK} AND messages = 0;
END;
${countBlocks(0)}
PRAGMA user_version = ${FORMAT};`;

/** Counts our tables whose definition is no longer ASCII. To SQLite, a damaged column name is just another name. */
const MISSPELT = `SELECT count(*) FROM sqlite_schema WHERE type = 'table' AND sql GLOB '*[^\n -~]*'
  AND name IN ('topic', 'message', 'figure', 'event', 'block')`;

/** Messages deleted per batch; takes a few milliseconds. */
const PRUNE_ROWS = 2000;
/** Overhead per message beyond payload and publisher, indexes included. */
const ROW_BYTES = 40;
/** Free pages released per pass. */
const VACUUM_PAGES = 500;
const CHECKPOINT_PAGES = 1000;
/** About 6 MB at the maximum field length. */
const KEPT_EVENTS = 8000;
/** Disk space left free (a quarter of a small disk): more than the store needs to accept messages. */
const RESERVE_BYTES = 64 << 20;
/**
 * Free space that opening needs, with a margin. SQLite maps the index of the write-ahead log into memory, and allocates
 * only one block in every 4 KB of it. With smaller blocks, a full disk then ends the whole process with SIGBUS.
 */
const OPENING_BYTES = 256 << 10;

/** The file cannot be opened; the message is human-readable. */
export class ArchiveRefused extends Error {}

/** Opens or creates the file. A damaged one is renamed and replaced, as `note` reports. Throws ArchiveRefused. */
export function openArchive(file: string, small: boolean): { db: Database; note: string } {
  const path = resolve(file);
  try {
    mkdirSync(dirname(path), { recursive: true });
    if (roomIn(dirname(path)).freeBytes < OPENING_BYTES) throw new ArchiveRefused(`${path}: the disk is full`);
    // Owner only: the file contains clients' messages.
    closeSync(openSync(path, 'a', 0o600));
    return { db: preparedTwice(path, small), note: '' };
  } catch (error) {
    if (!isDamage(error)) throw refused(path, error);
  }
  const aside = `${path}.damaged-${Date.now()}`;
  try {
    renameSync(path, aside);
    for (const tail of ['-wal', '-shm']) if (existsSync(path + tail)) rmSync(path + tail);
    closeSync(openSync(path, 'a', 0o600));
    return { db: prepared(path, small), note: `it was damaged and is now ${aside}` };
  } catch (error) {
    throw refused(path, error);
  }
}

/** SQLite reports a failed read (EIO) as corruption, so it counts only if a second attempt confirms it. */
function preparedTwice(path: string, small: boolean): Database {
  try {
    return prepared(path, small);
  } catch (error) {
    if (!isDamage(error)) throw error;
    return prepared(path, small);
  }
}

function isDamage(error: unknown): boolean {
  return error instanceof SqliteError && (error.code === SQLITE_CORRUPT || error.code === SQLITE_NOTADB);
}

function refused(path: string, error: unknown): ArchiveRefused {
  if (error instanceof ArchiveRefused) return error;
  return new ArchiveRefused(`${path}: ${(error as Error).message}`, { cause: error });
}

function prepared(path: string, small: boolean): Database {
  const shared = canShareLog(path);
  const db = openDatabase(path);
  try {
    if (!shared) db.exec('PRAGMA locking_mode = EXCLUSIVE');
    const version = numberOf(db, 'PRAGMA user_version');
    if (version > FORMAT) throw new ArchiveRefused(`${path}: written by a newer version (format ${version})`);
    const tables = numberOf(db, 'SELECT count(*) FROM sqlite_schema');
    if (tables > 0 && numberOf(db, 'PRAGMA application_id') !== APPLICATION_ID)
      throw new ArchiveRefused(`${path}: is not a Tidegate archive`);
    if (tables === 0) db.exec('PRAGMA auto_vacuum = INCREMENTAL');
    db.exec('PRAGMA journal_mode = WAL');
    // Commits survive a process crash; the last ones before a power cut may be lost.
    db.exec('PRAGMA synchronous = NORMAL');
    db.exec(`PRAGMA wal_autocheckpoint = ${CHECKPOINT_PAGES}`);
    db.exec(`PRAGMA journal_size_limit = ${8 << 20}`);
    db.exec(`PRAGMA cache_size = -${small ? 1024 : 8192}`);
    if (tables === 0) db.exec(`BEGIN IMMEDIATE;${TABLES}${BLOCKS}COMMIT;`);
    else if (numberOf(db, "SELECT quick_check = 'ok' FROM pragma_quick_check") !== 1 || numberOf(db, MISSPELT) > 0)
      throw new SqliteError(SQLITE_CORRUPT, 'the file is damaged');
    else if (version < FORMAT) db.exec(`BEGIN IMMEDIATE;${BLOCKS}COMMIT;`);
    return db;
  } catch (error) {
    db.close();
    throw error;
  }
}

/**
 * Other programs can read the archive only if the index of its write-ahead log is a shared mapping, which JFFS2 and
 * some FUSE file systems lack. A scratch file finds out, since a failed connection may keep its lock.
 */
function canShareLog(path: string): boolean {
  const scratch = `${path}.probe`;
  const db = openDatabase(scratch);
  try {
    db.exec('PRAGMA synchronous = OFF; PRAGMA journal_mode = WAL; PRAGMA user_version = 1');
    return true;
  } catch (error) {
    // A full disk gives the same error.
    return !(error instanceof SqliteError && error.code === SQLITE_IOERR && diskRoom(path) > 0);
  } finally {
    db.close();
    for (const tail of ['', '-wal', '-shm']) rmSync(scratch + tail, { force: true });
  }
}

function numberOf(db: Database, sql: string): number {
  return Number(db.prepare(sql, true).get([])?.[0] ?? 0);
}

/** Free bytes on the disk of `file`, minus the reserve; may be negative. */
export function diskRoom(file: string): number {
  const { freeBytes, totalBytes } = roomIn(dirname(file));
  return freeBytes - Math.min(RESERVE_BYTES, totalBytes / 4);
}

/**
 * Makes sure that the write-ahead log can grow by `bytes` within `maxBytes` (0 = no limit) and the free disk space.
 * Throws if it cannot: the log is reused only once every reader has finished, and a query by another program may take
 * hours. An empty log takes any write.
 */
export function reserveLog(db: Database, file: string, bytes: number, maxBytes: number): void {
  const logBytes = (): number => statSync(`${file}-wal`, { throwIfNoEntry: false })?.size ?? 0;
  const used = logBytes();
  if (used === 0 || ((maxBytes === 0 || used + bytes <= maxBytes) && bytes <= diskRoom(file))) return;
  const patienceMs = numberOf(db, 'PRAGMA busy_timeout');
  db.exec('PRAGMA busy_timeout = 0');
  try {
    db.prepare('PRAGMA wal_checkpoint(TRUNCATE)', true).all([]);
  } finally {
    db.exec(`PRAGMA busy_timeout = ${patienceMs}`);
  }
  if (logBytes() > 0) throw new Error('another program is reading the file, so its write-ahead log cannot be reused');
}

/** Enforces the file's limits incrementally. */
export class Bounds {
  limits: ArchiveLimits;
  private readonly db: Database;
  private readonly topicsDeleted: () => void;
  /** Bytes in use when disk space ran low; null while there is enough. */
  private ceiling: number | null = null;

  /** @param topicsDeleted called when cached topic ids have become invalid */
  constructor(db: Database, limits: ArchiveLimits, topicsDeleted = (): void => {}) {
    this.topicsDeleted = topicsDeleted;
    this.db = db;
    this.limits = limits;
  }

  /** Bytes in use in the file. */
  bytes(): number {
    const { db } = this;
    const pages = numberOf(db, 'PRAGMA page_count') - numberOf(db, 'PRAGMA freelist_count');
    return pages * numberOf(db, 'PRAGMA page_size');
  }

  /**
   * Runs `write` within the caller's transaction. While the disk is `short`, the file does not grow: new messages
   * replace the oldest. Throws when there are not enough of those.
   */
  add(short: boolean, write: () => void): void {
    this.ceiling = short ? (this.ceiling ?? this.bytes()) : null;
    const lastId = short ? numberOf(this.db, 'SELECT max(id) FROM message') : 0;
    write();
    while (this.ceiling !== null && this.bytes() > this.ceiling)
      if (!this.deleteOldest(this.bytes() - this.ceiling, lastId)) throw new Error('the disk is nearly full');
  }

  /** Deletes about `bytes` of the messages up to `lastId`, at most one batch. False if there are none. */
  private deleteOldest(bytes: number, lastId: number): boolean {
    const { db } = this;
    const sizes = `SELECT id, time, length(payload) + length(extra) + ${ROW_BYTES} AS size FROM message
      WHERE +id <= ${lastId} ORDER BY time LIMIT ${Math.min(PRUNE_ROWS, Math.ceil(bytes / ROW_BYTES))}`;
    const sums = `SELECT id, sum(size) OVER (ORDER BY time, id) - size AS earlier FROM (${sizes})`;
    const oldest = `SELECT id FROM (${sums}) WHERE earlier < ${bytes}`;
    const topics = db.prepare(`DELETE FROM message WHERE id IN (${oldest}) RETURNING topic`, true).all([]);
    // Names count towards the size too: left until the next sweep, they could fill the file on their own.
    db.exec(`DELETE FROM topic WHERE id IN (${topics}) AND ${NEWEST} IS NULL`);
    if (numberOf(db, 'SELECT changes()') > 0) this.topicsDeleted();
    return topics.length > 0;
  }

  /**
   * Deletes at most one batch of data over the age or size limit. Returns true if more remains. A message from a clock
   * that was not set has no known age: it stays until a later one is too old, or until `outlasted`.
   */
  prune(nowMs: number, outlasted = false): boolean {
    const { db } = this;
    const { keepMs, maxBytes } = this.limits;
    let more = false;
    if (maxBytes > 0 && this.bytes() > maxBytes) {
      this.deleteOldest(this.bytes() - maxBytes, Number.MAX_SAFE_INTEGER);
      more = numberOf(db, 'SELECT EXISTS (SELECT 1 FROM message)') === 1 && this.bytes() > maxBytes;
    } else if (keepMs > 0) {
      const before = Math.floor(nowMs - keepMs);
      const sparing = !outlasted && before > SET_CLOCK_MS;
      if (sparing) this.deleteUndated(before);
      const since = sparing ? `time >= ${SET_CLOCK_MS} AND` : '';
      const aged = `SELECT id FROM message WHERE ${since} time < ${before} ORDER BY time LIMIT ${PRUNE_ROWS}`;
      if (numberOf(db, `SELECT EXISTS (${aged})`) === 1) {
        db.exec(`DELETE FROM message WHERE id IN (${aged})`);
        more = numberOf(db, `SELECT EXISTS (${aged})`) === 1;
      }
    }
    db.exec(`DELETE FROM event WHERE id <= (SELECT max(id) FROM event) - ${KEPT_EVENTS}`);
    db.exec(`PRAGMA incremental_vacuum(${VACUUM_PAGES})`);
    return more;
  }

  /** Deletes the messages of unknown time that precede one which is older than `beforeMs`. */
  private deleteUndated(beforeMs: number): void {
    const aged = `time >= ${SET_CLOCK_MS} AND time < ${beforeMs}`;
    const later = `SELECT id FROM message WHERE ${aged} ORDER BY time DESC LIMIT 1`;
    const laterId = numberOf(this.db, later);
    if (laterId === 0) return;
    const undated = `SELECT id FROM message WHERE time < ${SET_CLOCK_MS} AND +id < ${laterId} LIMIT ${PRUNE_ROWS}`;
    this.db.exec(`DELETE FROM message WHERE id IN (${undated})`);
  }

  /** Deletes topic names that have no messages. */
  sweepTopics(): void {
    this.db.exec(`DELETE FROM topic WHERE ${NEWEST} IS NULL`);
  }
}
