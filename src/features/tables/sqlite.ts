// A table in an SQLite file. Sources: https://www.sqlite.org/datatype3.html, rescode.html and pragma.html.

import { isMissing, JOB_ID, ROW_ID, TIME } from '../../core/base/row.ts';
import { writeJson } from '../../core/base/text/json.ts';
import { type Database, rollBack, SqliteError, type Statement, transaction } from '../../core/store/sqlite/driver.ts';
import {
  type BoundRow,
  type BoundValue,
  type DatabaseColumn,
  keyColumnsIn,
  needOf,
  quoted,
  type RowCondition,
  RowError,
  rowAt,
  type TableDatabase,
  type TableLayout,
  textsOf,
  uniqueKeysOf,
  whereOf,
} from './database.ts';
import { holdsNumbers } from './fit.ts';
import { copyOf, onConflict, type Upsert, withCopied } from './newest.ts';
import { numberOf, query, type SqliteFile } from './sqlite-file.ts';

const SQLITE_ERROR = 1;
/** Too big, constraint and mismatch. */
const REFUSALS: readonly number[] = [18, 19, 20];
const INCREMENTAL_VACUUM = 2;
/** New rows will soon fill this part of the file again, so it is not worth moving pages for. */
const SPARE_PART = 0.1;
const RECLAIMED_PAGES = 1000;
/** What is read of a column to learn what it holds. It takes some milliseconds. */
const SAMPLE = { rows: 100_000, values: 1000, characters: 40 } as const;

interface InsertedRows {
  readonly rows: readonly BoundRow[];
  readonly upsert: Upsert | null;
  /** What follows the values in their statement, and the parameters of that. */
  readonly end: string;
  readonly more: readonly BoundValue[];
}

export class SqliteTable implements TableDatabase {
  /** A column need not wait for a value: without a type, the values that it holds decide (byItsValues). */
  readonly types = {
    null: '',
    boolean: 'INTEGER',
    number: 'NUMERIC',
    long: 'NUMERIC',
    text: 'TEXT',
    bytes: 'BLOB',
    json: 'TEXT',
    time: 'TEXT',
  };
  private readonly file: SqliteFile;
  private readonly name: string;
  private readonly table: string;
  /** By their text: libsql frees a statement only when it is collected. */
  private readonly statements = new Map<string, Statement>();
  /** The columns of numbers that were found without text. We write none into them, so one look is enough. */
  private readonly textless = new Set<string>();

  constructor(file: SqliteFile, name: string) {
    this.file = file;
    this.name = name;
    this.table = quoted(name);
  }

  async describe(): Promise<TableLayout | null> {
    return this.file.use((db) => {
      const found = query(
        db,
        'SELECT name, type, hidden, pk, "notnull", dflt_value IS NOT NULL FROM pragma_table_xinfo(?)',
        [this.name],
      );
      if (found.length === 0) return null;
      const unique = `SELECT i.name, c.name FROM pragma_index_list(?) AS i, pragma_index_info(i.name) AS c
        WHERE i."unique" AND NOT i.partial`;
      const hasRowid = compiles(db, `SELECT ${ROW_ID} FROM ${this.table}`);
      const keys = found.filter(([, , , pk]) => pk !== 0);
      // Such a key is the rowid, under a name by which a rule may fill it.
      const serial = keys.length === 1 && /^INTEGER$/i.test(String(keys[0][1])) ? String(keys[0][0]) : ROW_ID;
      const indexed = [...query(db, unique, [this.name]), ...(serial === ROW_ID ? [] : [[null, serial]])];
      return {
        columns: found.map(([name, type, hidden, , notNull, hasDefault]) => {
          const need = needOf(notNull !== 0, hasDefault !== 0 || name === serial);
          const column = { ...columnOf(String(name), String(type), hidden !== 0), ...need };
          const isOwn = [JOB_ID, TIME].includes(column.name.toLowerCase());
          if (isOwn) return column;
          if (type === '') return this.byItsValues(db, column, hasRowid);
          return holdsNumbers(column) && this.hasText(db, column, hasRowid) ? { ...column, takesText: true } : column;
        }),
        uniqueKeys: uniqueKeysOf(indexed),
        serial: hasRowid ? { name: serial, kind: 'integer' } : null,
        isAtomic: true,
      };
    });
  }

  async create(): Promise<void> {
    this.file.use((db) => {
      const create = (): void => {
        db.exec(`CREATE TABLE ${this.table} (${JOB_ID} TEXT UNIQUE, ${TIME} TEXT)`);
        db.exec(`CREATE INDEX ${this.newIndex(db, TIME)} ON ${this.table} (${TIME})`);
      };
      changing(() => transaction(db, create));
    });
  }

  async createKeyed(key: readonly string[]): Promise<void> {
    const texts = textsOf(key).map((name) => `${quoted(name)} TEXT NOT NULL, `);
    const sql = `CREATE TABLE ${this.table} (${texts.join('')}${TIME} TEXT, PRIMARY KEY (${key.map(quoted)}))`;
    this.file.use((db) => changing(() => db.exec(sql)));
  }

  async keyingOf(key: readonly string[], layout: TableLayout): Promise<string> {
    const { names, missing } = keyColumnsIn(layout, key);
    const adding = missing.map((name) => `ALTER TABLE ${this.table} ADD ${quoted(name)} TEXT; `);
    const index = this.file.use((db) => this.newIndex(db, 'key'));
    return `${adding.join('')}CREATE UNIQUE INDEX ${index} ON ${this.table} (${names.map(quoted).join(', ')})`;
  }

  async addColumn(name: string, type: string): Promise<void> {
    this.file.use((db) => changing(() => db.exec(`ALTER TABLE ${this.table} ADD COLUMN ${quoted(name)} ${type}`)));
  }

  async insert(rows: readonly BoundRow[]): Promise<void> {
    this.write([{ rows, upsert: null, end: '', more: [] }]);
  }

  async upsert(upserts: readonly Upsert[]): Promise<void> {
    const parts = upserts.map((upsert) => {
      const more: BoundValue[] = [];
      const end = onConflict(upsert, {
        quote: quoted,
        stored: quoted,
        fresh: (name) => `excluded.${quoted(name)}`,
        bind: (value) => `?${upsert.rows[0].columns.length + more.push(value)}`,
      });
      return { rows: upsert.rows, upsert, end, more };
    });
    this.write(parts);
  }

  async lookUp(
    key: readonly DatabaseColumn[],
    keys: readonly (readonly BoundValue[])[],
    columns: readonly DatabaseColumn[],
  ): Promise<(string | null)[][]> {
    // Qualified, since SQLite would take the quoted name of a column that is gone for a text.
    const own = ({ name }: DatabaseColumn): string => `stored.${quoted(name)}`;
    const sql = `SELECT json_group_array(json_array(${columns.map((one) => `CAST(${own(one)} AS TEXT)`)}))
      FROM json_each(?) AS wanted CROSS JOIN ${this.table} AS stored
      ON ${key.map((one, i) => `${own(one)} = wanted.value ->> ${i}`).join(' AND ')}`;
    return this.file.use((db) => {
      const statement = this.statements.get(sql) ?? changing(() => db.prepare(sql, true));
      // In libsql, a statement that has failed stays unusable.
      this.statements.delete(sql);
      const [[found]] = changing(() => statement.all([writeJson(keys)]));
      this.statements.set(sql, statement);
      return JSON.parse(String(found));
    });
  }

  async find({ name }: DatabaseColumn, jobIds: readonly string[], where: readonly RowCondition[]): Promise<string[]> {
    const { sql, values } = conditionOf(where);
    const ids = `SELECT ${quoted(name)} FROM ${this.table} WHERE ${sql}
      AND ${quoted(name)} IN (SELECT value FROM json_each(?))`;
    const found = this.file.use((db) => changing(() => query(db, ids, [...values, JSON.stringify(jobIds)])));
    return found.map(([id]) => String(id));
  }

  async valueAt({ name }: DatabaseColumn, where: readonly RowCondition[], index: number | null): Promise<BoundValue> {
    const { sql, values } = conditionOf(where);
    const column = quoted(name);
    // An integer of 64 bits survives only as text.
    const isInteger = `typeof(${column}) = 'integer'`;
    const select = `SELECT ${isInteger}, iif(${isInteger}, ${column} || '', ${column})`;
    return this.file.use((db) => {
      db.exec('BEGIN');
      try {
        // Counting reads only the smallest index, while stepping back through the rows would read them all.
        const counts = index !== null && index < -1 && where.length === 0;
        const at = counts ? numberOf(db, `SELECT count(*) FROM ${this.table}`) + index : index;
        if (counts && Number(at) < 0) return null;
        const [row] = query(db, `${select} FROM ${this.table} WHERE ${sql} ${rowAt(column, at)}`, values);
        return row?.[0] ? BigInt(String(row[1])) : (row?.[1] ?? null);
      } finally {
        rollBack(db);
      }
    });
  }

  async count(where: readonly RowCondition[]): Promise<number> {
    const { sql, values } = conditionOf(where);
    return this.file.use((db) => Number(query(db, `SELECT count(*) FROM ${this.table} WHERE ${sql}`, values)[0][0]));
  }

  async delete(where: readonly RowCondition[]): Promise<void> {
    const { sql, values } = conditionOf(where);
    this.file.use((db, flusher) =>
      flusher.commit(() => db.prepare(`DELETE FROM ${this.table} WHERE ${sql}`, false).run(values)),
    );
  }

  rests(mayWait: boolean): boolean {
    return this.file.rests(mayWait);
  }

  get warning(): string | null {
    return this.file.warning;
  }

  async reclaim(): Promise<boolean> {
    return this.file.use((db) => {
      const hasSpare = (): boolean =>
        numberOf(db, 'PRAGMA freelist_count') >
        Math.max(RECLAIMED_PAGES / 10, SPARE_PART * numberOf(db, 'PRAGMA page_count'));
      if (numberOf(db, 'PRAGMA auto_vacuum') !== INCREMENTAL_VACUUM || !hasSpare()) return false;
      db.exec(`PRAGMA incremental_vacuum(${RECLAIMED_PAGES})`);
      if (hasSpare()) return true;
      // The file shrinks only with a checkpoint.
      query(db, 'PRAGMA wal_checkpoint(PASSIVE)');
      return false;
    });
  }

  close(): void {}

  /** In one transaction. */
  private write(parts: readonly InsertedRows[]): void {
    this.file.use((db, flusher) => {
      let sql = '';
      const insert = ({ rows, upsert, end, more }: InsertedRows): void => {
        let last: { readonly columns: BoundRow['columns']; readonly statement: Statement } | null = null;
        for (const { columns, values } of rows) {
          if (last === null || last.columns !== columns) {
            sql = `${this.insertOf(columns, upsert)} ${end}`;
            last = { columns, statement: this.statements.get(sql) ?? db.prepare(sql, false) };
            this.statements.set(sql, last.statement);
          }
          last.statement.run(more.length === 0 ? values : [...values, ...more]);
        }
      };
      try {
        flusher.commit(() => parts.forEach(insert));
      } catch (error) {
        // In libsql, a statement that has failed stays unusable.
        this.statements.delete(sql);
        throw classified(error, () => compiles(db, sql));
      }
    });
  }

  /** A quoted name that is free. A table that was renamed has kept the names of its indexes. */
  private newIndex(db: Database, suffix: string): string {
    let index = `${this.name}_${suffix}`;
    while (query(db, 'SELECT 1 FROM sqlite_master WHERE name = ? COLLATE NOCASE', [index]).length > 0) index += '_';
    return quoted(index);
  }

  /** A column without a type counts as one of numbers if its latest values are numbers. */
  private byItsValues(db: Database, column: DatabaseColumn, hasRowid: boolean): DatabaseColumn {
    const sql = `SELECT typeof(one), iif(typeof(one) = 'text', substr(one, 1, ${SAMPLE.characters}), NULL)
      FROM (${this.latestOf(column, hasRowid)}) WHERE one IS NOT NULL LIMIT ${SAMPLE.values}`;
    const found = query(db, sql);
    if (found.length === 0) return { ...column, isUndecided: true };
    const types = found.flatMap(([type, text]) => (text !== null && isMissing(String(text)) ? [] : type));
    return types.length > 0 && types.every((type) => type === 'integer' || type === 'real')
      ? { ...column, kind: 'decimal' }
      : { ...column, takesText: true };
  }

  /** Whether a column of numbers has lately got other text than words for a missing value. It then takes both. */
  private hasText(db: Database, column: DatabaseColumn, hasRowid: boolean): boolean {
    if (this.textless.has(column.name) || column.isGenerated === true) return false;
    const sql = `SELECT DISTINCT substr(one, 1, ${SAMPLE.characters})
      FROM (${this.latestOf(column, hasRowid)}) WHERE typeof(one) = 'text' LIMIT ${SAMPLE.values}`;
    if (query(db, sql).some(([text]) => !isMissing(String(text)))) return true;
    this.textless.add(column.name);
    return false;
  }

  private latestOf({ name }: DatabaseColumn, hasRowid: boolean): string {
    const order = hasRowid ? `ORDER BY ${ROW_ID} DESC` : '';
    return `SELECT ${quoted(name)} AS one FROM ${this.table} ${order} LIMIT ${SAMPLE.rows}`;
  }

  private insertOf(columns: readonly DatabaseColumn[], upsert: Upsert | null): string {
    if (columns.length === 0) return `INSERT INTO ${this.table} DEFAULT VALUES`;
    const placeOf = (column: DatabaseColumn): string => `?${columns.indexOf(column) + 1}`;
    const all = withCopied(columns, upsert?.copied);
    const places = all.map((column) => {
      if (upsert?.copied.includes(column) !== true) return placeOf(column);
      const copy = copyOf(upsert, column, this.table, quoted, placeOf);
      // The statement must have a place for each of the row's values, also for this NULL.
      return columns.includes(column) ? `coalesce(${placeOf(column)}, ${copy})` : copy;
    });
    const names = all.map(({ name }) => quoted(name));
    return `INSERT INTO ${this.table} (${names.join(', ')}) VALUES (${places.join(', ')})`;
  }
}

/** By SQLite's rules of affinity. It has no type for times, and Grafana reads them from text in ISO 8601. */
function columnOf(name: string, type: string, isGenerated: boolean): DatabaseColumn {
  const column = { name, isGenerated, isLoose: true };
  if (/INT/i.test(type)) return { ...column, kind: 'decimal' };
  if (/CHAR|CLOB|TEXT/i.test(type)) return { ...column, kind: name.toLowerCase() === TIME ? 'time' : 'text' };
  if (/BLOB/i.test(type)) return { ...column, kind: 'bytes' };
  if (/^(?:ANY)?$/i.test(type)) return { ...column, kind: 'any' };
  if (/REAL|FLOA|DOUB/i.test(type)) return { ...column, kind: 'float' };
  if (/DATE|TIME/i.test(type)) return { ...column, kind: 'time' };
  return { ...column, kind: 'decimal', takesText: !/NUM|DEC/i.test(type) };
}

/** Times are compared as text, which the index can do. But another program may write them with a space or a zone. */
function conditionOf(where: readonly RowCondition[]): { readonly sql: string; readonly values: BoundValue[] } {
  const values: BoundValue[] = [];
  let sql = whereOf(where, quoted, (value) => `?${values.push(value)}`);
  const day = (value: BoundValue): string => `julianday(?${values.push(value)})`;
  for (const [{ name }, test, value, last = null] of where) {
    if (typeof value !== 'string') continue;
    const stored = `julianday(${quoted(name)})`;
    if (test === 'before') sql += ` AND ${stored} < ${day(value)}`;
    if (test === 'NOT BETWEEN') sql += ` AND (${stored} BETWEEN ${day(value)} AND ${day(last)}) IS NOT 1`;
  }
  return { sql, values };
}

function compiles(db: Database, sql: string): boolean {
  try {
    db.prepare(sql, false);
    return true;
  } catch (error) {
    if (error instanceof SqliteError && error.code === SQLITE_ERROR) return false;
    throw error;
  }
}

/** SQLite has one code for a missing table or column, and for a function that fails on a value, as in a CHECK. */
function classified(error: unknown, stillCompiles: () => boolean): unknown {
  if (!(error instanceof SqliteError)) return error;
  const { code, message } = error;
  if (code === SQLITE_ERROR) return new RowError(stillCompiles() ? 'refused' : 'changed', message);
  if (!REFUSALS.includes(code)) return error;
  return new RowError(/UNIQUE constraint failed: .*\.job_id(?:,|$)/i.test(message) ? 'repeat' : 'refused', message);
}

/** Runs a statement that fails if another program has just changed the table. */
function changing<T>(work: () => T): T {
  try {
    return work();
  } catch (error) {
    throw error instanceof SqliteError && error.code === SQLITE_ERROR ? new RowError('changed', error.message) : error;
  }
}
