// The SQLite driver: node:sqlite if available, otherwise the optional libsql package. No other file may use either
// package. It hides libsql's pitfalls: run(buffer) or a boolean aborts the process (so pass arrays, and 0 or 1); every
// number is bound as REAL (columns need INTEGER affinity); and close() keeps the file locked until the statements are
// collected or the thread ends. Newer SQLite reads the N of pragma_quick_check(N) and pragma_integrity_check(N) as a
// table name: use LIMIT.
import { createRequire } from 'node:module';
import { errorText } from '../../base/errors.ts';
import { missingText } from '../../base/system/packages.ts';
import { enterNative, leaveNative } from '../../base/system/thread.ts';

export type Value = number | string | Uint8Array | null;
/** Values in column order. Integers beyond 2^53 do not occur in our tables. */
export type Row = Value[];

/** Only a bigint is bound as an INTEGER. */
type Parameter = Value | bigint;

export interface Statement {
  run(values: readonly Parameter[]): void;
  get(values: readonly Value[]): Row | undefined;
  all(values: readonly Value[]): Row[];
  /** As all(), for more rows than should be in memory at once. Read it to its end. */
  each(values: readonly Value[]): Iterable<Row>;
}

export interface Database {
  readonly driver: 'node:sqlite' | 'libsql';
  exec(sql: string): void;
  /** `rows`: the statement returns rows (SELECT, a PRAGMA query, RETURNING). */
  prepare(sql: string, rows: boolean): Statement;
  close(): void;
}

/** A connection's statements, each prepared once. */
export class Statements {
  private readonly db: Database;
  private readonly known = new Map<string, Statement>();

  constructor(db: Database) {
    this.db = db;
  }

  run(sql: string, values: readonly Value[]): void {
    this.prepared(sql, false).run(values);
  }

  /** The first row. The statement runs to its end, so that it keeps no read transaction open. */
  get(sql: string, values: readonly Value[]): Row | undefined {
    return this.all(sql, values)[0];
  }

  all(sql: string, values: readonly Value[]): Row[] {
    return this.prepared(sql, true).all(values);
  }

  private prepared(sql: string, rows: boolean): Statement {
    let statement = this.known.get(sql);
    if (statement === undefined) {
      statement = this.db.prepare(sql, rows);
      this.known.set(sql, statement);
    }
    return statement;
  }
}

/**
 * A list of columns that can be read from a damaged row: libsql aborts the process on text that is not UTF-8, and
 * node:sqlite throws on a huge integer. Text arrives as bytes.
 */
export function safely(columns: readonly string[]): string {
  const safe = (value: string): string =>
    `CASE typeof(${value}) WHEN 'text' THEN CAST(${value} AS BLOB) ` +
    `WHEN 'integer' THEN (${value}) + 0.0 ELSE ${value} END`;
  return columns.map((column, i) => `${safe(column)} AS c${i}`).join(', ');
}

/** Runs `work` in a transaction, which is rolled back if it or the commit throws. */
export function transaction(db: Database, work: () => void): void {
  db.exec('BEGIN IMMEDIATE');
  try {
    work();
    db.exec('COMMIT');
  } catch (error) {
    rollBack(db);
    throw error;
  }
}

export function rollBack(db: Database): void {
  try {
    db.exec('ROLLBACK');
  } catch {
    // SQLite has rolled back by itself (full disk, I/O error).
  }
}

/** The SQLite result codes we act on (https://www.sqlite.org/rescode.html); the low byte is the primary code. */
export const SQLITE_BUSY = 5;
export const SQLITE_LOCKED = 6;
const SQLITE_NOMEM = 7;
export const SQLITE_READONLY = 8;
export const SQLITE_IOERR = 10;
export const SQLITE_CORRUPT = 11;
export const SQLITE_FULL = 13;
export const SQLITE_CANTOPEN = 14;
export const SQLITE_NOTADB = 26;

/** A SQLite error with its primary result code, or 0 if it has none. */
export class SqliteError extends Error {
  readonly code: number;

  constructor(code: number, text: string, cause?: unknown) {
    super(text, { cause });
    this.name = 'SqliteError';
    this.code = code;
  }
}

interface RawStatement {
  run(...values: unknown[]): unknown;
  get(...values: unknown[]): unknown;
  all(...values: unknown[]): unknown;
  iterate(...values: unknown[]): Iterator<unknown>;
  raw?(on: boolean): unknown;
  setReturnArrays?(on: boolean): void;
}
interface RawDatabase {
  exec(sql: string): unknown;
  prepare(sql: string): RawStatement;
  close(): void;
}
type RawConstructor = new (path: string, options?: { timeout?: number; readOnly?: boolean }) => RawDatabase;

function asSqliteError(thrown: unknown): SqliteError {
  if (thrown instanceof SqliteError) return thrown;
  const error = thrown as { errcode?: unknown; rawCode?: unknown; message?: unknown };
  const text = typeof error.message === 'string' ? error.message : String(thrown);
  let code = 0;
  if (typeof error.errcode === 'number') code = error.errcode;
  else if (typeof error.rawCode === 'number') code = error.rawCode;
  // libsql's constructor reports the code only at the end of its message.
  else if (text.startsWith('ConnectionFailed(')) code = Number(/: (\d{1,4})"\)$/.exec(text)?.[1] ?? SQLITE_CANTOPEN);
  return new SqliteError(code & 0xff, text, thrown);
}

/** Runs `fn`, turning whatever the driver throws into a SqliteError. */
function guarded<T>(fn: () => T): T {
  enterNative();
  try {
    return fn();
  } catch (error) {
    throw asSqliteError(error);
  } finally {
    leaveNative();
  }
}

/** The rows of a query, with each step guarded. */
function* guardedRows(begin: () => Iterator<unknown>): Iterable<unknown> {
  const rows = guarded(begin);
  const next = (): IteratorResult<unknown> => rows.next();
  for (let step = guarded(next); step.done !== true; step = guarded(next)) yield step.value;
}

/** A smaller allocation that fails ends the process, so only a value of this size can be bound in vain. */
const LARGE_BYTES = 16_384;
/** An expression that fails when it is evaluated, with this text. */
const [FAILURE, FAILURE_TEXT] = ['abs(-9223372036854775807 - 1)', 'integer overflow'];

function isLarge(value: Parameter): boolean {
  return value !== null && typeof value !== 'number' && typeof value !== 'bigint' && value.length >= LARGE_BYTES;
}

/** The statement, made to fail if a parameter whose value is large has become NULL. */
function insistingOn(sql: string, values: readonly Parameter[]): string {
  let highest = 0;
  return sql.replace(/\?(\d*)/g, (parameter, digits: string) => {
    const number = digits === '' ? highest + 1 : Number(digits);
    highest = Math.max(highest, number);
    return isLarge(values[number - 1]) ? `coalesce(${parameter}, ${FAILURE})` : parameter;
  });
}

/**
 * libsql: every call takes one array. It ignores that SQLite had no memory to bind a value, and would store NULL. After
 * an error, its get() goes on with the parameters of the call that failed.
 */
class LibsqlStatement implements Statement {
  private raw: RawStatement;
  private hasFailed = false;
  private readonly db: RawDatabase;
  private readonly sql: string;
  private readonly rows: boolean;
  private readonly insisting = new Map<string, RawStatement>();

  constructor(db: RawDatabase, sql: string, rows: boolean) {
    this.db = db;
    this.sql = sql;
    this.rows = rows;
    this.raw = this.prepare(sql);
  }
  run(values: readonly Parameter[]): void {
    const hasLarge = values.some(isLarge);
    enterNative();
    try {
      (hasLarge ? this.forLarge(values) : this.raw).run(values);
    } catch (error) {
      if (hasLarge && errorText(error).includes(FAILURE_TEXT)) throw new SqliteError(SQLITE_NOMEM, 'out of memory');
      throw asSqliteError(error);
    } finally {
      leaveNative();
    }
  }
  get(values: readonly Value[]): Row | undefined {
    enterNative();
    try {
      if (this.hasFailed) this.raw = this.prepare(this.sql);
      this.hasFailed = false;
      return this.raw.get(values) as Row | undefined;
    } catch (error) {
      this.hasFailed = true;
      throw asSqliteError(error);
    } finally {
      leaveNative();
    }
  }
  all(values: readonly Value[]): Row[] {
    enterNative();
    try {
      return this.raw.all(values) as Row[];
    } catch (error) {
      throw asSqliteError(error);
    } finally {
      leaveNative();
    }
  }
  each(values: readonly Value[]): Iterable<Row> {
    return guardedRows(() => this.raw.iterate(values)) as Iterable<Row>;
  }
  private prepare(sql: string): RawStatement {
    const raw = this.db.prepare(sql);
    if (this.rows) raw.raw?.(true);
    return raw;
  }
  private forLarge(values: readonly Parameter[]): RawStatement {
    const sql = insistingOn(this.sql, values);
    const raw = this.insisting.get(sql) ?? this.prepare(sql);
    this.insisting.set(sql, raw);
    return raw;
  }
}

const EMPTY_BLOB = new Uint8Array(new ArrayBuffer(1), 0, 0);

/** Node.js 22 binds an empty array that has no memory behind it as NULL. */
function bindable(value: Parameter): Parameter {
  return value instanceof Uint8Array && value.length === 0 ? EMPTY_BLOB : value;
}

/**
 * node:sqlite: values are separate arguments; rows are objects in column order before setReturnArrays existed (22.16).
 */
class NodeStatement implements Statement {
  private readonly raw: RawStatement;
  private readonly arrays: boolean;

  constructor(raw: RawStatement, rows: boolean) {
    this.raw = raw;
    this.arrays = rows && raw.setReturnArrays !== undefined;
    if (this.arrays) raw.setReturnArrays?.(true);
  }
  run(values: readonly Parameter[]): void {
    try {
      this.raw.run(...values.map(bindable));
    } catch (error) {
      throw asSqliteError(error);
    }
  }
  get(values: readonly Value[]): Row | undefined {
    try {
      const row = this.raw.get(...values.map(bindable));
      return row === undefined ? undefined : this.row(row);
    } catch (error) {
      throw asSqliteError(error);
    }
  }
  all(values: readonly Value[]): Row[] {
    try {
      const rows = this.raw.all(...values.map(bindable)) as unknown[];
      return this.arrays ? (rows as Row[]) : rows.map((row) => this.row(row));
    } catch (error) {
      throw asSqliteError(error);
    }
  }
  *each(values: readonly Value[]): Iterable<Row> {
    for (const row of guardedRows(() => this.raw.iterate(...values.map(bindable)))) yield this.row(row);
  }
  private row(row: unknown): Row {
    return this.arrays ? (row as Row) : (Object.values(row as object) as Row);
  }
}

/** Lock timeout: a previous process using this store may still be exiting. */
const BUSY_MS = 3000;

/** node:sqlite, or undefined if unavailable (before 22.13 it needed a flag). */
function builtin(): RawConstructor | undefined {
  const ask = (process as { getBuiltinModule?: (id: string) => unknown }).getBuiltinModule;
  // The module announces itself as experimental while it loads, which is of no use to an operator.
  const { emitWarning } = process;
  process.emitWarning = (): void => {};
  try {
    return (ask?.call(process, 'node:sqlite') as { DatabaseSync?: RawConstructor } | undefined)?.DatabaseSync;
  } finally {
    process.emitWarning = emitWarning;
  }
}

/**
 * Opens or creates a database file. Throws SqliteError, with code 0 if no SQLite is available.
 * @param only forces 'node:sqlite' or 'libsql' (for tests)
 */
export function openDatabase(path: string, only?: Database['driver']): Database {
  const Builtin = only === 'libsql' ? undefined : builtin();
  if (Builtin !== undefined) {
    const raw = guarded(() => new Builtin(path));
    return wrap('node:sqlite', raw, (sql, rows) => new NodeStatement(raw.prepare(sql), rows));
  }
  if (only === 'node:sqlite') throw new SqliteError(0, 'this Node.js has no node:sqlite');
  let Libsql: RawConstructor;
  try {
    Libsql = guarded(() => createRequire(import.meta.url)('libsql') as RawConstructor);
  } catch (error) {
    throw new SqliteError(0, `no SQLite here: ${missingText('sqlite', 'libsql', error)}`, error);
  }
  const raw = guarded(() => new Libsql(path));
  return wrap('libsql', raw, (sql, rows) => new LibsqlStatement(raw, sql, rows));
}

function wrap(
  driver: Database['driver'],
  raw: RawDatabase,
  statement: (sql: string, rows: boolean) => Statement,
): Database {
  guarded(() => raw.exec(`PRAGMA busy_timeout = ${BUSY_MS}`));
  // The folder for temporary files may be full or read-only.
  guarded(() => raw.exec('PRAGMA temp_store = MEMORY'));
  return {
    driver,
    exec: (sql) => {
      guarded(() => raw.exec(sql));
    },
    prepare: (sql, rows) => guarded(() => statement(sql, rows)),
    close: () => guarded(() => raw.close()),
  };
}

export function closeAfterError(db: Database): void {
  try {
    db.close();
  } catch {
    // The first error is the one to tell.
  }
}
