// Assigns the members of a row to the columns of a table, as it was last described. Pure.
import { isMissing, JOB_ID, type RowValue, TIME } from '../../core/base/row.ts';
import { EARLIEST_MS, timeInUtc } from '../../core/mqtt/time-value.ts';
import {
  type BoundValue,
  columnNamed,
  type DatabaseColumn,
  RowError,
  type TableLayout,
  type ValueSort,
} from './database.ts';
import { fitted } from './fit.ts';
import { keyOf, type TimedRow } from './newest.ts';

export interface ParsedRow {
  readonly jobId: string | null;
  /** Wall-clock milliseconds of its arrival, and what the clock showed then; that may be NaN. */
  readonly timeMs: number;
  readonly shownMs: number;
  /** Its members. */
  readonly names: readonly string[];
  readonly values: readonly RowValue[];
  readonly sorts: readonly ValueSort[];
  /** The members of SPREAD, which is then not among `names` (spread.ts). */
  readonly spread?: Readonly<Record<string, unknown>>;
  /** The members whose NULL an expression has made of a word for a missing value. */
  readonly missing: readonly string[];
  /** Whether its time is the rule's `now`; null if it does not say. */
  readonly isNow: boolean | null;
  /** Its columns, in lower case, that have newer values (column-times.ts); null = the stored time decides. */
  readonly outdated: readonly string[] | null;
}

/** Hears of what is written, but not as its user would expect. */
export interface ColumnWatch {
  /** The column is declared with fewer digits than a value has. */
  rounded(column: DatabaseColumn): void;
  /** A column of text gets a number, which then compares as text. */
  mixed(column: DatabaseColumn): void;
}

/** What follows from the names of a row's members. */
interface RowShape {
  /** The indexes of the members that have a column, and the names of those that have none. */
  readonly present: readonly number[];
  readonly missing: readonly string[];
  /** Those of `present`, then the job id and the time of arrival, if the table takes them. */
  readonly columns: readonly DatabaseColumn[];
  readonly hasArrival: boolean;
}

export class RowBinder {
  readonly layout: TableLayout;
  /** null if the table has none. A job_id that holds numbers is the user's own. */
  readonly jobId: DatabaseColumn | null;
  readonly time: DatabaseColumn | null;
  /** The columns of `key`; none if the table keeps every row. */
  readonly key: readonly DatabaseColumn[];
  /** The serial of a table with a `key`, as a row has it that replaces another. */
  readonly keptSerial: DatabaseColumn | null;
  private readonly described: TableLayout;
  private readonly keyNames: readonly string[];
  private readonly shapes = new Map<string, RowShape>();
  private last: { readonly names: readonly string[]; readonly shape: RowShape } | null = null;

  constructor(layout: TableLayout, key: readonly string[]) {
    // A row that is replaced keeps its serial, which then says nothing about its age.
    this.layout = key.length === 0 ? layout : { ...layout, serial: null };
    this.keyNames = key;
    this.key = key.flatMap((name) => this.columnOf(name) ?? []);
    this.described = layout;
    // SQLite's rowid is no column, and is not used up. In a column without a type, 7 and "7" are different keys.
    const serial = layout.serial && this.columnOf(layout.serial.name);
    const isKept = serial !== null && key.length > 0 && this.key.every(({ kind }) => kind !== 'any');
    this.keptSerial = isKept ? { ...serial, isKept } : null;
    const [jobId, time] = [JOB_ID, TIME]
      .map((name) => this.columnOf(name))
      .map((one) => (one?.isGenerated ? null : one));
    this.jobId = jobId !== null && key.length === 0 && ['text', 'any', 'bytes'].includes(jobId.kind) ? jobId : null;
    this.time = time;
  }

  /** The columns of each unique index that contains job_id, in lower case. */
  get jobKeys(): TableLayout['uniqueKeys'] {
    return this.layout.uniqueKeys.filter((names) => names.includes(JOB_ID));
  }

  /** Whether the table itself keeps a row from being written twice. */
  get stopsRepeats(): boolean {
    return this.key.length > 0 || (this.jobId !== null && this.jobKeys.length > 0);
  }

  /** Whether the rows of a key replace each other by their time. */
  private get competes(): boolean {
    return this.time !== null && this.key.length > 0 && !this.key.includes(this.time);
  }

  /** Whether it has a `key`, but no unique index of exactly those columns. */
  get lacksKey(): boolean {
    const key = this.keyNames.map((name) => name.toLowerCase());
    const isKey = (names: readonly string[]): boolean =>
      names.length === key.length && key.every((name) => names.includes(name));
    return key.length > 0 && !this.layout.uniqueKeys.some(isKey);
  }

  /** The members for which the table has no column. */
  missingOf(row: Pick<ParsedRow, 'names'>): readonly string[] {
    return this.shapeOf(row).missing;
  }

  /** A binder in which the row's values have decided what its undecided columns hold; this one if there are none. */
  decidedBy(row: ParsedRow): RowBinder {
    const { present, columns } = this.shapeOf(row);
    const at = present.findIndex((member, i) => columns[i].isUndecided === true && row.sorts[member] !== 'null');
    if (at < 0) return this;
    const sort = row.sorts[present[at]];
    const holds = isNumber(sort) || sort === 'boolean' ? ({ kind: 'decimal' } as const) : { takesText: true };
    const decided = this.layout.columns.map(
      (one): DatabaseColumn => (one === columns[at] ? { ...one, ...holds, isUndecided: false } : one),
    );
    return new RowBinder({ ...this.described, columns: decided }, this.keyNames).decidedBy(row);
  }

  /** Throws RowError if a value does not fit its column. */
  bind(row: ParsedRow, watch: ColumnWatch): TimedRow {
    const { present, columns, hasArrival } = this.shapeOf(row);
    const { jobId, timeMs } = row;
    const values: BoundValue[] = present.map((member, i) => {
      // keyed() replaces such a time, which need not fit.
      if (columns[i] === this.time && this.competes && keyedTimeOf(row).isUnset) return null;
      if (holdsText(columns[i]) && isNumber(row.sorts[member]) && !this.key.includes(columns[i]))
        watch.mixed(columns[i]);
      return fitted(row.values[member], columns[i], watch.rounded, timeMs);
    });
    if (this.jobId !== null) values.push(fitted(jobId, this.jobId, watch.rounded));
    if (hasArrival) values.push(fitted(new Date(timeMs), columns[values.length], watch.rounded));
    const bound = { jobId, columns, values, timeMs };
    return this.key.length === 0 ? bound : this.keyed(bound, row, watch);
  }

  /** Gives the row the time by which it competes with others. Throws RowError if it has no key. */
  private keyed(bound: TimedRow & { values: BoundValue[] }, row: ParsedRow, watch: ColumnWatch): TimedRow {
    const { key, time } = this;
    const lacking = keyOf(bound, key).findIndex((value) => (value ?? null) === null);
    if (lacking >= 0) throw new RowError('refused', `the column "${key[lacking].name}" of the key is NULL`);
    const { columns, values } = bound;
    const outdated = time === null ? null : row.outdated;
    const cleared = this.shapeOf(row).present.flatMap((member, i) => {
      const name = row.names[member];
      if (outdated?.includes(name.toLowerCase())) values[i] = null;
      else if (values[i] === null && columns[i] !== time && (row.values[member] !== null || row.missing.includes(name)))
        return columns[i];
      return [];
    });
    if (time === null) return { ...bound, cleared, timeMs: 0 };
    const at = columns.indexOf(time);
    const { timeMs, isUnset } = key.includes(time) ? { timeMs: timeMsOf(row), isUnset: false } : keyedTimeOf(row);
    // With the stored time left alone, `keep` would delete a device that still speaks.
    if (values[at] === null || isUnset) values[at] = fitted(new Date(timeMs), time, watch.rounded);
    return { ...bound, cleared, timeMs, isForced: isUnset || outdated !== null };
  }

  private columnOf(name: string): DatabaseColumn | null {
    return columnNamed(this.layout.columns, name);
  }

  private shapeOf({ names }: Pick<ParsedRow, 'names'>): RowShape {
    const { last } = this;
    if (last?.names.length === names.length && last.names.every((name, i) => name === names[i])) return last.shape;
    const key = names.join('\0');
    const shape = this.shapes.get(key) ?? this.newShape(names);
    this.shapes.set(key, shape);
    this.last = { names, shape };
    return shape;
  }

  private newShape(names: readonly string[]): RowShape {
    const own = names.flatMap((name) => this.columnOf(name) ?? []);
    const arrival = this.time !== null && !own.includes(this.time) ? this.time : null;
    return {
      present: names.flatMap((name, i) => (this.columnOf(name) === null ? [] : i)),
      missing: names.filter((name) => this.columnOf(name) === null),
      columns: [...own, this.jobId, arrival].filter((column) => column !== null),
      hasArrival: arrival !== null,
    };
  }
}

function holdsText({ kind, takesText }: DatabaseColumn): boolean {
  return kind === 'text' || (kind === 'any' && takesText === true);
}

function isNumber(sort: ValueSort): boolean {
  return sort === 'number' || sort === 'long';
}

/**
 * The time by which a row competes with others of its key. One from a clock that is not set is the newest, and gets the
 * second of its arrival: the device's next time may have no fraction.
 */
export function keyedTimeOf(row: ParsedRow): { readonly timeMs: number; readonly isUnset: boolean } {
  const at = row.names.findIndex((name) => name.toLowerCase() === TIME);
  const own = row.values[at] ?? null;
  const timeMs = own === null || (typeof own === 'string' && isMissing(own)) ? row.timeMs : timeMsOf(row);
  const isUnset = timeMs < EARLIEST_MS;
  return { timeMs: isUnset ? row.timeMs - (row.timeMs % 1000) : timeMs, isUnset };
}

/** The time of a row: its own, or else that of its arrival. Infinity if it has none. */
export function timeMsOf({ names, values, timeMs }: ParsedRow): number {
  const at = names.findIndex((name) => name.toLowerCase() === TIME);
  if (at < 0) return timeMs;
  const own = values[at];
  if (own instanceof Date) return own.getTime();
  const utc = typeof own === 'object' || typeof own === 'boolean' ? null : timeInUtc(own, timeMs, true);
  return utc === null ? Number.POSITIVE_INFINITY : Date.parse(utc);
}
