// Looks at the stored rows that a batch is about to replace. An upsert does not say which rows it has skipped, and it
// uses up a value of the table's serial even if it only updates. The statement alone still decides what is written, so
// a key that is not recognized here only goes uncounted.
import { timeInUtc } from '../../mqtt/time-value.ts';
import type { RowBinder } from './binder.ts';
import type { BoundRow, BoundValue, DatabaseColumn, TableDatabase } from './database.ts';
import { isOlder, keyOf, type TimedRow } from './newest.ts';

/** The spelling of instantOf() for whole milliseconds, which is also the one that a table is given. */
const USUAL_INSTANT = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$/;

export interface ComparedRows {
  /** Those that replace a row have its serial. */
  readonly rows: readonly TimedRow[];
  /** The given rows that are older than the one of their key. */
  readonly older: readonly TimedRow[];
}

export async function compareWithStored(
  database: TableDatabase,
  rows: readonly TimedRow[],
  { key, time, keptSerial }: RowBinder,
  nowMs: number,
): Promise<ComparedRows> {
  if (time === null && keptSerial === null) return { rows, older: [] };
  const nameOf = (values: readonly BoundValue[]): string => keyName(key, values);
  const names = rows.map((row) => nameOf(keyOf(row, key)));
  const keys = new Map(rows.map((row, i) => [names[i], keyOf(row, key)]));
  const found = await database.lookUp(key, [...keys.values()], [...key, time ?? key[0], keptSerial ?? key[0]]);
  const foundNames = found.map(nameOf);
  const reached = new Map(found.map((row, i) => [foundNames[i], millisecondsOf(row[key.length])]));
  // A column with fewer decimal places may have rounded the stored time up.
  const roundingMs = time?.kind === 'time' && time.scale !== undefined ? 10 ** (3 - time.scale) / 2 : 0;
  const older = rows.filter(({ columns, values, isForced }, i) => {
    const timeMs = time === null ? Number.NaN : millisecondsOf(values[columns.indexOf(time)]);
    if (isOlder(timeMs + roundingMs, reached.get(names[i]), nowMs)) return isForced !== true;
    reached.set(names[i], timeMs);
    return false;
  });
  if (keptSerial === null) return { rows, older };
  const serials = new Map(found.map((row, i) => [foundNames[i], row[key.length + 1]]));
  const widened = new Map<BoundRow['columns'], DatabaseColumn[]>();
  const withSerial = (row: TimedRow, i: number): TimedRow => {
    const serial = serials.get(names[i]) ?? null;
    if (serial === null || row.columns.some(({ name }) => name === keptSerial.name)) return row;
    const columns = widened.get(row.columns) ?? [...row.columns, keptSerial];
    widened.set(row.columns, columns);
    return { ...row, columns, values: [...row.values, serial] };
  };
  return { rows: rows.map(withSerial), older };
}

/** For each row, the time of the stored row with its key; NaN if there is none. */
export async function storedTimes(
  database: TableDatabase,
  rows: readonly (BoundRow | null)[],
  { key, time }: RowBinder,
): Promise<number[]> {
  const keys = rows.flatMap((row) => (row === null ? [] : [keyOf(row, key)]));
  const found = time === null || keys.length === 0 ? [] : await database.lookUp(key, keys, [...key, time]);
  const times = new Map(found.map((row) => [keyName(key, row), millisecondsOf(row[key.length])]));
  return rows.map((row) => (row && times.get(keyName(key, keyOf(row, key)))) ?? Number.NaN);
}

function keyName(key: readonly DatabaseColumn[], values: readonly BoundValue[]): string {
  return JSON.stringify(key.map(({ kind }, i) => (kind === 'time' ? instantOf(values[i]) : null) ?? String(values[i])));
}

/** One spelling for each instant. The databases keep UTC, and may leave the zone out. */
function instantOf(value: BoundValue): string | null {
  const text = String(value);
  if (USUAL_INSTANT.test(text)) return text;
  const utc = /^\d+(?:\.\d+)?$/.test(text)
    ? timeInUtc(Number(text), 0)
    : (timeInUtc(`${text}Z`, 0) ?? timeInUtc(text, 0));
  return utc?.replace(/(\.\d{3}\d*?)0+Z$/, '$1Z') ?? null;
}

function millisecondsOf(value: BoundValue): number {
  return Date.parse(instantOf(value) ?? '');
}
