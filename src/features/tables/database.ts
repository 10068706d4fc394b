// What a kind of database must do for one table. writer.ts does everything that the kinds have in common.

import { TIME } from '../../core/base/row.ts';
import type { TableConfig } from '../rules/keys/config.ts';
import type { Upsert } from './newest.ts';

export type ServerSettings = Pick<TableConfig, 'url' | 'table' | 'password' | 'passwordFile' | 'tls'>;

export const SERVER_LIMITS = {
  /** Longer than the 5 s that a silent first name server takes. */
  connectMs: 8000,
  /** Longer than the 5 s after which a server reports a lock. */
  answerMs: 10_000,
  /** A step of deleting, which may have to do without an index. The rows wait meanwhile, also on a dead line. */
  stepMs: 40_000,
  /** A statement that may read a table of many gigabytes. */
  upkeepMs: 600_000,
  /** The server ends a transaction of ours that is silent for this long, which frees its locks if the line has died. */
  idleSeconds: 20,
  /** The values of one statement; both protocols count them in 16 bits. */
  parameters: 65_535,
} as const;

/** The sorts of value from which a new column gets its type. `long` is an integer beyond 2^53. */
export type ValueSort = 'null' | 'boolean' | 'number' | 'long' | 'text' | 'bytes' | 'json' | 'time';

export interface DatabaseColumn {
  readonly name: string;
  /** any: it keeps each value as it is. other: the database reads the value from its text. */
  readonly kind: 'any' | 'text' | 'bytes' | 'json' | 'time' | 'date' | 'integer' | 'float' | 'decimal' | 'other';
  /** An integer or a float of at most 32 bits. */
  readonly isNarrow?: boolean;
  /** The decimal places that it keeps, of a number or of a second; absent = all. */
  readonly scale?: number;
  /** As in SQLite, it also stores values that are not of its kind, and its integers have 64 bits. */
  readonly isLoose?: boolean;
  /** In SQLite: it has a type that is unknown there, such as JSON or STRING, or it holds text already. */
  readonly takesText?: boolean;
  /** It has no type, and no value yet that would tell whether it holds numbers. */
  readonly isUndecided?: boolean;
  readonly isBoolean?: boolean;
  /** It takes no JSON with \u0000 in a text, as PostgreSQL's jsonb. */
  readonly refusesNul?: boolean;
  /** A serial whose sequence this user may not read. New rows may get lower numbers than rows that were copied in. */
  readonly mayLag?: boolean;
  /** With `mayLag`: how an operator gives that right. */
  readonly grant?: string;
  /** The members of MySQL's ENUM or SET, which takes any other number for a member's position. */
  readonly members?: readonly string[];
  /** It is NOT NULL: `always` if it has no default either, so that every INSERT must give it a value. */
  readonly needsValue?: 'always' | 'if-named';
  /** The database computes it. */
  readonly isGenerated?: boolean;
  /** A serial for which a row gives the value of the row that it replaces, so that no new one is used up. */
  readonly isKept?: boolean;
}

/** DatabaseColumn.needsValue, as a part of its column. */
export function needOf(isNotNull: boolean, hasDefault: boolean): Pick<DatabaseColumn, 'needsValue'> {
  return isNotNull ? { needsValue: hasDefault ? 'if-named' : 'always' } : {};
}

export interface TableLayout {
  readonly columns: readonly DatabaseColumn[];
  /** The columns of each unique index, in lower case. */
  readonly uniqueKeys: readonly (readonly string[])[];
  /** A column that counts up with each row; null if there is none. */
  readonly serial: DatabaseColumn | null;
  /** False if the rows before a refused one would stay in the table. */
  readonly isAtomic: boolean;
}

/** A time is ISO 8601 in UTC. Only a column that is loose or holds bytes gets bytes. */
export type BoundValue = null | number | bigint | string | Uint8Array;

export interface BoundRow {
  readonly jobId: string | null;
  /** Rows with the same columns share this array. All other columns get their defaults. */
  readonly columns: readonly DatabaseColumn[];
  readonly values: readonly BoundValue[];
}

/** before: as `<`, but only for a value that certainly is an earlier time. */
export type RowCondition =
  | readonly [column: DatabaseColumn, test: 'IS NULL' | 'IS NOT NULL']
  | readonly [column: DatabaseColumn, test: '<' | '<=' | '=' | '>=' | 'before', value: BoundValue]
  | readonly [column: DatabaseColumn, test: 'NOT BETWEEN', first: BoundValue, last: BoundValue];

/**
 * refused: the database objects to one of the rows. repeat: the job id of one is there already. changed: the table or
 * a column is not as it was described. Any other error means that the database is unavailable.
 */
export class RowError extends Error {
  readonly fault: 'refused' | 'repeat' | 'changed';

  constructor(fault: RowError['fault'], text: string) {
    super(text);
    this.fault = fault;
  }
}

/** The statement that writes one row; `upsert` is null for an INSERT. */
export interface RowStatement {
  readonly row: BoundRow;
  readonly upsert: Upsert | null;
}

export type TableRight = 'create' | 'insert' | 'update' | 'alter' | 'delete';

/** It connects when it has to. Every call ends within a time limit, and none is made while another is under way. */
export interface TableDatabase {
  /** The type of a new column; null = the column is added only with a later value. */
  readonly types: Readonly<Record<ValueSort, string | null>>;
  /** null if there is no such table. Changes nothing. */
  describe(): Promise<TableLayout | null>;
  /** Creates the table with a serial `rowid`, a unique `job_id` and an indexed `time`. */
  create(): Promise<void>;
  /** Creates it with a unique key of text columns, in which case counts, and `time`. The key may contain that too. */
  createKeyed(key: readonly string[]): Promise<void>;
  /** The SQL with which an operator gives the existing table that key. */
  keyingOf(key: readonly string[], layout: TableLayout): Promise<string>;
  addColumn(name: string, type: string): Promise<void>;
  /** Writes all rows durably and in order. After a RowError, none of them is written. */
  insert(rows: readonly BoundRow[]): Promise<void>;
  /** Runs them durably and in order. After a RowError, the earlier ones may have taken effect. */
  upsert(upserts: readonly Upsert[]): Promise<void>;
  /**
   * Runs them in order, in one transaction, without a round trip for each row. A statement that fails on its row costs
   * no other. Returns for each its error, or null. After a RowError of its own, none of the rows is written.
   */
  writeEach?(statements: readonly RowStatement[]): Promise<(RowError | null)[]>;
  /** These columns, as text, of the rows that have one of the keys. None if the database objects to one of the keys. */
  lookUp(
    key: readonly DatabaseColumn[],
    keys: readonly (readonly BoundValue[])[],
    columns: readonly DatabaseColumn[],
  ): Promise<(string | null)[][]>;
  /** Which of these values the column has in the rows that meet `where`; none if this user may not read the table. */
  find(column: DatabaseColumn, jobIds: readonly string[], where: readonly RowCondition[]): Promise<string[]>;
  /**
   * One of the column's values in the rows that meet `where`, fit for a condition; null if there are too few.
   * @param index in ascending order, as for Array.at(); null = any
   */
  valueAt(column: DatabaseColumn, where: readonly RowCondition[], index: number | null): Promise<BoundValue>;
  count(where: readonly RowCondition[]): Promise<number>;
  delete(where: readonly RowCondition[]): Promise<void>;
  /** The serial as it is now; null if new rows do not get its highest values. Absent: they always do. */
  risingSerial?(serial: DatabaseColumn): Promise<DatabaseColumn | null>;
  /** The time by the server's own clock. */
  nowMs?(): Promise<number>;
  /** Call before each change. True: it has waited a moment for a rest that it needs, and should get a longer one. */
  rests?(mayWait: boolean): boolean;
  /** What an operator should know, although rows can be written. */
  readonly warning?: string | null;
  /** Returns some of the room of deleted rows to the disk. True if there is more. */
  reclaim?(): Promise<boolean>;
  /** Throws if this user lacks that right on the table. Changes nothing. */
  checkRight?(right: TableRight): Promise<void>;
  /** Also ends a call that is under way. */
  close(): void;
}

/** A name as standard SQL quotes it. */
export function quoted(name: string): string {
  return `"${name.replaceAll('"', '""')}"`;
}

/** @param bind adds a value to the statement, and returns its placeholder */
export function whereOf(
  where: readonly RowCondition[],
  quote: (name: string) => string,
  bind: (value: BoundValue, column: DatabaseColumn) => string,
): string {
  const tests = where.map(([column, test, ...values]) => {
    const operands = values.map((value) => ` ${bind(value, column)}`).join(' AND');
    return `${quote(column.name)} ${test === 'before' ? '<' : test}${operands}`;
  });
  return tests.join(' AND ') || 'TRUE';
}

/** The end of a query for valueAt(). */
export function rowAt(column: string, index: number | null): string {
  if (index === null) return 'LIMIT 1';
  return `ORDER BY ${column} ${index < 0 ? `DESC LIMIT 1 OFFSET ${-index - 1}` : `LIMIT 1 OFFSET ${index}`}`;
}

/** The time limit of that query: a server on a memory card reads 20 rows in a millisecond. */
export function rowAtMs(index: number | null): number {
  return Math.min(SERVER_LIMITS.upkeepMs, SERVER_LIMITS.stepMs + Math.ceil(Math.abs(index ?? 0) / 20));
}

/** The columns of each index, from a pair of index and column for each of them. */
export function uniqueKeysOf(pairs: readonly (readonly unknown[])[]): string[][] {
  const keys = new Map<unknown, string[]>();
  for (const [index, column] of pairs) keys.set(index, [...(keys.get(index) ?? []), String(column).toLowerCase()]);
  return [...keys.values()];
}

/** The columns of a key that a new table gets as text. */
export function textsOf(key: readonly string[]): string[] {
  return key.filter((name) => name.toLowerCase() !== TIME);
}

/** The columns of a key, as an existing table spells them, and those that it lacks. */
export function keyColumnsIn({ columns }: TableLayout, key: readonly string[]): { names: string[]; missing: string[] } {
  const found = key.map((name) => columnNamed(columns, name));
  return { names: key.map((name, i) => found[i]?.name ?? name), missing: key.filter((_, i) => found[i] === null) };
}

/** Unquoted names have no case in any database, so a table's author may have written another. */
export function columnNamed(columns: readonly DatabaseColumn[], name: string): DatabaseColumn | null {
  const lower = name.toLowerCase();
  return columns.find((one) => one.name === name) ?? columns.find((one) => one.name.toLowerCase() === lower) ?? null;
}

/** The columns that any of the rows has, and for each row the index of their values; -1 = it gets the default. */
export function alignColumns(rows: readonly BoundRow[]): {
  readonly columns: readonly DatabaseColumn[];
  readonly indexesOf: (row: BoundRow) => readonly number[];
} {
  const shapes = [...new Set(rows.map(({ columns }) => columns))];
  const columns = [...new Set(shapes.flat())];
  const indexes = new Map(shapes.map((shape) => [shape, columns.map((column) => shape.indexOf(column))]));
  return { columns, indexesOf: (row) => indexes.get(row.columns) ?? [] };
}
