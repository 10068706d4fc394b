// The store's schema, as a list of migrations. PRAGMA user_version records how many have run. Never edit a released
// migration; add a new one. INTEGER and BLOB are always declared, because the affinity converts the driver's REAL
// numbers back to integers (driver.ts).
import type { Database } from './driver.ts';

/** "TDGT": identifies our database files (PRAGMA application_id). */
export const APPLICATION_ID = 0x54444754;

/**
 * Messages are stored once and referenced by rows of `queued`. Retained messages and wills have separate lifetimes and
 * store their own bytes. Client input can never violate a constraint, since one failing batch would block all others.
 */
const VERSION_1 = `
CREATE TABLE format (version INTEGER PRIMARY KEY, applied_at INTEGER);
CREATE TABLE session (
  id INTEGER PRIMARY KEY, client_id TEXT, username TEXT, expires_at INTEGER, expiry_interval INTEGER, protocol INTEGER);
CREATE TABLE subscription (
  session INTEGER, topic_filter TEXT, options INTEGER, identifier INTEGER,
  PRIMARY KEY (session, topic_filter)) WITHOUT ROWID;
CREATE TABLE message (
  id INTEGER PRIMARY KEY, topic TEXT, payload BLOB, flags INTEGER, expires_at INTEGER, properties BLOB, origin BLOB);
CREATE TABLE queued (
  session INTEGER, sequence INTEGER, message INTEGER, flags INTEGER, state INTEGER, packet_id INTEGER, identifiers BLOB,
  PRIMARY KEY (session, sequence)) WITHOUT ROWID;
CREATE TABLE inbound (session INTEGER, packet_id INTEGER, PRIMARY KEY (session, packet_id)) WITHOUT ROWID;
CREATE TABLE will (
  session INTEGER PRIMARY KEY, due_at INTEGER, topic TEXT, payload BLOB, flags INTEGER, expires_at INTEGER,
  properties BLOB, origin BLOB);
CREATE TABLE retained (
  topic TEXT PRIMARY KEY, payload BLOB, flags INTEGER, expires_at INTEGER, properties BLOB, origin BLOB);
CREATE TABLE spool (id INTEGER PRIMARY KEY, bridge TEXT, sequence INTEGER, bytes BLOB);
CREATE UNIQUE INDEX spool_order ON spool (bridge, sequence);
`;

/**
 * Records a message's shared subscription, so that another member gets it when the session ends. NULL in existing rows.
 */
const VERSION_2 = 'ALTER TABLE queued ADD COLUMN share TEXT';

/**
 * Records session owners and retained message publishers (arrival.ts, JSON) for offline authorization. Each publisher
 * is stored once. Existing rows get NULL (unknown), so checks that need it are denied.
 */
const VERSION_3 = `
ALTER TABLE session ADD COLUMN arrival TEXT;
ALTER TABLE session ADD COLUMN valid_until INTEGER;
CREATE TABLE publisher (id INTEGER PRIMARY KEY, arrival TEXT UNIQUE);
ALTER TABLE retained ADD COLUMN publisher INTEGER;
`;

/** When the gateway was last known to run, on all clocks (time.ts); row 0 is the only one. */
const VERSION_4 =
  'CREATE TABLE clock (id INTEGER PRIMARY KEY, steady INTEGER, wall INTEGER, uptime INTEGER, boot TEXT)';

/**
 * Queues as blocks (queue-tables.ts). `slot` is the id of the session, unless the queue has a name. convert.ts moves
 * the rows of `queued`, `message` and `spool` here; those tables then stay empty.
 */
const VERSION_5 = `
CREATE TABLE queue (
  id INTEGER PRIMARY KEY, slot INTEGER UNIQUE, name TEXT, base INTEGER, top INTEGER, count INTEGER, bytes INTEGER);
CREATE TABLE block (
  id INTEGER PRIMARY KEY, count INTEGER, bytes INTEGER, queued_at INTEGER, bodies BLOB, entries BLOB, data BLOB);
CREATE TABLE progress (id INTEGER PRIMARY KEY, sent INTEGER, marks BLOB);
CREATE TABLE body (id INTEGER PRIMARY KEY, data BLOB);
CREATE TABLE holders (id INTEGER PRIMARY KEY, count INTEGER);
ALTER TABLE subscription ADD COLUMN asked TEXT;
`;

const MIGRATIONS: readonly string[] = [VERSION_1, VERSION_2, VERSION_3, VERSION_4, VERSION_5];

/** The format this program writes. */
export const FORMAT_VERSION = MIGRATIONS.length;

/** The migrations from version `from` to the current one, in order. */
export function upgrades(from: number): readonly string[] {
  return MIGRATIONS.slice(from);
}

/** Migrates from version `from` (0 = empty file) to FORMAT_VERSION. Call within a transaction. */
export function migrate(db: Database, from: number, now: number): void {
  if (from === FORMAT_VERSION) return;
  for (let version = from; version < FORMAT_VERSION; version++) {
    db.exec(MIGRATIONS[version]);
    db.prepare('INSERT OR REPLACE INTO format VALUES (?, ?)', false).run([version + 1, now]);
  }
  db.exec(`PRAGMA user_version = ${FORMAT_VERSION}`);
  db.exec(`PRAGMA application_id = ${APPLICATION_ID}`);
}

/** Whether the tables are those of a store, whatever the header says. */
export function isOurs(db: Database): boolean {
  const names = "'format', 'session', 'queued', 'message', 'inbound', 'retained'";
  const found = db.prepare(`SELECT count(*) FROM sqlite_schema WHERE type = 'table' AND name IN (${names})`, true);
  return Number(found.get([])?.[0] ?? 0) === 6;
}

/** The first column of format `version` that the file lacks. To SQLite, a damaged name is just another name. */
export function missingColumn(db: Database, version: number): string | null {
  const has = db.prepare('SELECT count(*) FROM pragma_table_info(?) WHERE name = ?', true);
  for (const statement of MIGRATIONS.slice(0, version).join(';').split(';')) {
    const table = /TABLE (\w+)/.exec(statement)?.[1];
    if (table === undefined) continue;
    for (const [, column] of statement.matchAll(/(\w+) (?:INTEGER|TEXT|BLOB)/g))
      if (Number(has.all([table, column])[0][0]) === 0) return `${table}.${column}`;
  }
  return null;
}
