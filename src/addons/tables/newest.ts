// One row for each `key`: which rows of a batch have to be written, and the SQL by which one replaces another. Pure.
//
// A row replaces the stored one unless its time is older. A stored time in the future protects nothing, and a NULL
// leaves its column alone. Writing some rows again, in their order, gives the same table, so it needs no job id.
import { LATEST_MS } from '../../mqtt/arrival-time.ts';
import type { BoundRow, BoundValue, DatabaseColumn } from './database.ts';
import { fitted } from './fit.ts';

export interface TimedRow extends BoundRow {
  /** Infinity if it is unknown. */
  readonly timeMs: number;
}

/** One statement. Its rows have the same columns, and different keys. */
export interface Upsert {
  readonly rows: readonly BoundRow[];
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

/** Divides the rows into statements, in order. No statement may change one row twice, as PostgreSQL insists. */
export function upsertsOf(rows: readonly TimedRow[], table: Omit<Upsert, 'rows'>): Upsert[] {
  const byKey = new Map<string, TimedRow[]>();
  for (const row of rows) {
    const key = JSON.stringify(keyOf(row, table.key).map(String));
    byKey.set(key, withRow(byKey.get(key) ?? [], row, table.nowMs));
  }
  const rounds: Map<BoundRow['columns'], BoundRow[]>[] = [];
  for (const ofKey of byKey.values())
    for (const [i, row] of ofKey.entries()) {
      rounds[i] ??= new Map();
      if (!rounds[i].has(row.columns)) rounds[i].set(row.columns, []);
      rounds[i].get(row.columns)?.push(row);
    }
  return rounds.flatMap((round) => [...round.values()].map((alike) => ({ ...table, rows: alike })));
}

export function keyOf({ columns, values }: BoundRow, key: readonly DatabaseColumn[]): BoundValue[] {
  return key.map((column) => values[columns.indexOf(column)]);
}

/** The rows of one key with a further one, less those that would leave no trace whatever is stored. */
function withRow(earlier: TimedRow[], row: TimedRow, nowMs: number): TimedRow[] {
  const last = earlier.at(-1);
  if (last !== undefined && row.timeMs < last.timeMs) return last.timeMs > nowMs ? [...earlier, row] : earlier;
  // A row from the future lets an older one in behind it, so it may leave that trace.
  const isNeeded = (one: TimedRow, i: number): boolean => earlier[i + 1]?.timeMs < one.timeMs || !covers(row, one);
  return [...earlier.filter(isNeeded), row];
}

function covers(later: BoundRow, { columns, values }: BoundRow): boolean {
  return columns.every(
    (column, i) => values[i] === null || (later.values[later.columns.indexOf(column)] ?? null) !== null,
  );
}

/** The columns that an upsert assigns. The time comes last, since MySQL's assignments see each other. */
export function assignedBy({ rows: [{ columns }], key, time }: Upsert): DatabaseColumn[] {
  const others = columns.filter((column) => column !== time && !key.includes(column));
  // A statement needs one assignment, even if the key is all that a row has.
  return time !== null ? [...others, time] : others.length > 0 ? others : [key[0]];
}

/** The condition under which the new row replaces the stored one. */
export function replaces({ time, nowMs }: Upsert, { stored, fresh, bind }: UpsertDialect): string {
  if (time === null) return 'TRUE';
  const old = stored(time.name);
  const now = fitted(new Date(nowMs), time, () => {});
  const tests = [`${old} IS NULL`, `${old} <= ${fresh(time.name)}`, `${old} > ${bind(now, time)}`];
  // A rule may fill a column of milliseconds with a device's seconds.
  if (typeof now === 'number' && time.isNarrow !== true)
    tests.push(`${old} > ${bind(Math.ceil(nowMs / 1000), time)} AND ${old} < ${LATEST_MS / 1000}`);
  return tests.join(' OR ');
}

/** The end of the INSERT in SQLite and PostgreSQL. */
export function onConflict(upsert: Upsert, dialect: UpsertDialect): string {
  const { quote, stored, fresh } = dialect;
  const assignments = assignedBy(upsert).map(
    ({ name }) => `${quote(name)} = coalesce(${fresh(name)}, ${stored(name)})`,
  );
  return `ON CONFLICT (${upsert.key.map(({ name }) => quote(name))}) DO UPDATE SET ${assignments.join(', ')}
    WHERE ${replaces(upsert, dialect)}`;
}
