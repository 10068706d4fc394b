// One row for each `key`: which rows of a batch have to be written, and the SQL by which one replaces another. Pure.
//
// A row replaces the stored one unless its time is older. A stored time in the future protects nothing. A NULL leaves
// its column alone, unless it stands for a word for a missing value. Writing some rows again, in their order, gives the
// same table, so it needs no job id.
//
// Databases check NOT NULL before they look for the stored row. So where a row has no value for such a column, the
// INSERT *copies* the stored one with a subquery. That leaves a stored row's column alone, and refuses only a new key.
import { LATEST_MS } from '../../core/mqtt/arrival-time.ts';
import { alignColumns, type BoundRow, type BoundValue, type DatabaseColumn } from './database.ts';
import { fitted } from './fit.ts';

/** Of one statement. Each opens the table once more, and planning them takes more than linear time. */
const MAX_COPIES = 100;

interface UpsertManner {
  /** The columns whose NULL replaces the stored value. */
  readonly cleared?: readonly DatabaseColumn[];
  /** The values are known to be the newest, whatever the stored time is. Only the time itself may be older. */
  readonly isForced?: boolean;
}

export interface TimedRow extends BoundRow, UpsertManner {
  /** Infinity if it is unknown. */
  readonly timeMs: number;
}

/** One statement. Its rows have the same columns, and different keys. */
export interface Upsert extends UpsertManner {
  readonly rows: readonly BoundRow[];
  /** The columns that its INSERT copies from the stored rows. */
  readonly copied: readonly DatabaseColumn[];
  readonly key: readonly DatabaseColumn[];
  /** null if the table has none; every row then replaces the stored one. */
  readonly time: DatabaseColumn | null;
  readonly nowMs: number;
}

/** How a database writes the parts of an upsert. */
export interface UpsertDialect {
  quote(name: string): string;
  /** A column of the stored row, and of the new one. */
  stored(name: string): string;
  fresh(name: string): string;
  /** Adds a value to the statement, and returns its placeholder. */
  bind(value: BoundValue, column: DatabaseColumn): string;
}

/**
 * Divides the rows into statements, in order. No statement may change one row twice, as PostgreSQL insists.
 * @param all the columns of the table
 */
export function upsertsOf(
  rows: readonly TimedRow[],
  table: Omit<Upsert, 'rows' | 'copied'>,
  all: readonly DatabaseColumn[],
): Upsert[] {
  const needy = all.filter(({ needsValue, isGenerated }) => needsValue !== undefined && isGenerated !== true);
  const byKey = new Map<string, TimedRow[]>();
  for (const row of rows) {
    const key = JSON.stringify(keyOf(row, table.key).map(String));
    byKey.set(key, withRow(byKey.get(key) ?? [], row, table.nowMs));
  }
  const rounds: Map<string, Upsert & { readonly rows: BoundRow[] }>[] = [];
  const shapes = [...new Set(rows.map(({ columns }) => columns))];
  for (const ofKey of byKey.values())
    for (const [i, row] of ofKey.entries()) {
      const { columns, cleared, isForced } = row;
      const copied = needy.filter((column) => lacks(row, column));
      const places = [cleared ?? [], copied].map((some) => some.map((one) => all.indexOf(one)));
      const manner = `${shapes.indexOf(columns)} ${isForced} ${places.join(' ')}`;
      rounds[i] ??= new Map();
      if (!rounds[i].has(manner)) rounds[i].set(manner, { ...table, cleared, isForced, copied, rows: [] });
      rounds[i].get(manner)?.rows.push(row);
    }
  return rounds.flatMap((round) => [...round.values()].flatMap(inParts));
}

/** Whether the column would refuse the row, although that leaves it alone. */
function lacks(row: TimedRow, column: DatabaseColumn): boolean {
  if (row.columns.includes(column)) return !assigns(row, column);
  return column.needsValue === 'always' && !row.columns.some(({ name }) => name === column.name);
}

function inParts(upsert: Upsert): Upsert[] {
  const { rows, copied } = upsert;
  if (copied.length === 0) return [upsert];
  const size = Math.ceil(MAX_COPIES / copied.length);
  const length = Math.ceil(rows.length / size);
  return Array.from({ length }, (_, i) => ({ ...upsert, rows: rows.slice(i * size, (i + 1) * size) }));
}

/** The columns of a server's INSERT, and the list of values for each row. */
export function tuplesOf(
  rows: readonly BoundRow[],
  upsert: Upsert | null,
  table: string,
  { quote, bind }: Pick<UpsertDialect, 'quote' | 'bind'>,
): { readonly columns: readonly DatabaseColumn[]; readonly tuples: readonly string[] } {
  const aligned = alignColumns(rows);
  const columns = withCopied(aligned.columns, upsert?.copied);
  const tuples = rows.map((row) => {
    const indexes = aligned.indexesOf(row);
    const places = columns.map((column, at) => {
      if (upsert?.copied.includes(column))
        return copyOf(upsert, column, table, quote, (one) => bind(valueIn(row, one), one));
      return indexes[at] < 0 ? 'DEFAULT' : bind(row.values[indexes[at]], column);
    });
    return `(${places.join(',')})`;
  });
  return { columns, tuples };
}

/** The columns that an INSERT names: those of its rows, and the ones that it copies. */
export function withCopied(columns: readonly DatabaseColumn[], copied: Upsert['copied'] = []): DatabaseColumn[] {
  return [...new Set([...columns, ...copied])];
}

/**
 * The subquery for the stored value of a column. MySQL lets it read the table of its INSERT only through a derived
 * table, which LIMIT keeps from being merged.
 * @param placeOf gives the placeholder of the row's value for a column of the key
 */
export function copyOf(
  { key }: Upsert,
  column: DatabaseColumn,
  table: string,
  quote: UpsertDialect['quote'],
  placeOf: (column: DatabaseColumn) => string,
): string {
  const isOwn = key.map((one) => `own.${quote(one.name)} = ${placeOf(one)}`).join(' AND ');
  const stored = `SELECT own.${quote(column.name)} AS one FROM ${table} AS own WHERE ${isOwn} LIMIT 1`;
  return `(SELECT one FROM (${stored}) found)`;
}

/** The row's value for one of its columns. */
function valueIn({ columns, values }: BoundRow, column: DatabaseColumn): BoundValue {
  return values[columns.indexOf(column)];
}

/** Whether a stored time keeps out a row of this time. */
export function isOlder(timeMs: number, storedMs: number | undefined, nowMs: number): boolean {
  return storedMs !== undefined && timeMs < storedMs && storedMs <= nowMs;
}

export function keyOf(row: BoundRow, key: readonly DatabaseColumn[]): BoundValue[] {
  return key.map((column) => valueIn(row, column));
}

/** The rows of one key with a further one, less those that would leave no trace whatever is stored. */
function withRow(earlier: TimedRow[], row: TimedRow, nowMs: number): TimedRow[] {
  if (row.isForced !== true && isOlder(row.timeMs, earlier.at(-1)?.timeMs, nowMs)) return earlier;
  const isNeeded = (one: TimedRow, i: number): boolean =>
    one.timeMs > row.timeMs ||
    // A row from the future lets an older one in behind it.
    (one.timeMs > nowMs && earlier[i + 1]?.timeMs < one.timeMs) ||
    (one.isForced === true && row.isForced !== true) ||
    one.columns.some((column) => assigns(one, column) && !assigns(row, column));
  return [...earlier.filter(isNeeded), row];
}

function assigns({ columns, values, cleared }: TimedRow, column: DatabaseColumn): boolean {
  return (values[columns.indexOf(column)] ?? null) !== null || cleared?.includes(column) === true;
}

/** The columns that an upsert assigns. The time comes last, since MySQL's assignments see each other. */
export function assignedBy({ rows: [{ columns }], key, time }: Upsert): DatabaseColumn[] {
  const others = columns.filter((column) => column !== time && column.isKept !== true && !key.includes(column));
  // A statement needs one assignment, even if the key is all that a row has.
  return time !== null ? [...others, time] : others.length > 0 ? others : [key[0]];
}

/** The value that an upsert gives a column of the stored row, if the new row replaces that. */
export function assignment(upsert: Upsert, column: DatabaseColumn, dialect: UpsertDialect): string {
  const [old, fresh] = [dialect.stored(column.name), dialect.fresh(column.name)];
  if (column === upsert.time && upsert.isForced === true)
    return `CASE WHEN ${isNewer(upsert, dialect)} THEN ${fresh} ELSE ${old} END`;
  return upsert.cleared?.includes(column) ? 'NULL' : `coalesce(${fresh}, ${old})`;
}

/** The condition under which the new row replaces the stored one. */
export function replaces(upsert: Upsert, dialect: UpsertDialect): string {
  return upsert.isForced === true ? 'TRUE' : isNewer(upsert, dialect);
}

function isNewer({ time, nowMs }: Upsert, { stored, fresh, bind }: UpsertDialect): string {
  if (time === null) return 'TRUE';
  const old = stored(time.name);
  const now = fitted(new Date(nowMs), time, () => {});
  const tests = [`${old} IS NULL`, `${old} <= ${fresh(time.name)}`];
  if (typeof now !== 'number' || time.isNarrow === true) return [...tests, `${old} > ${bind(now, time)}`].join(' OR ');
  // A rule may fill a column of milliseconds with a device's time in any unit, which its size tells.
  const seconds = BigInt(LATEST_MS / 1000);
  const future = [1n, 1000n, 1_000_000n].map(
    (unit) => `${old} > ${bind((BigInt(now) * unit + 999n) / 1000n, time)} AND ${old} < ${seconds * unit}`,
  );
  return [
    ...tests,
    ...future,
    `${old} > ${bind(BigInt(now) * 1_000_000n, time)}`,
    // The gateway has put the arrival in place of a device's seconds.
    `${old} >= ${seconds} AND ${fresh(time.name)} < ${seconds} AND ${old} / 1000 <= ${fresh(time.name)}`,
  ].join(' OR ');
}

/** The end of the INSERT in SQLite and PostgreSQL. */
export function onConflict(upsert: Upsert, dialect: UpsertDialect): string {
  const { quote } = dialect;
  const assignments = assignedBy(upsert).map((one) => `${quote(one.name)} = ${assignment(upsert, one, dialect)}`);
  return `ON CONFLICT (${upsert.key.map(({ name }) => quote(name))}) DO UPDATE SET ${assignments.join(', ')}
    WHERE ${replaces(upsert, dialect)}`;
}
