// Deletes the rows of a table that `keep` and `keep_rows` no longer want, in small steps. Each pass first finds a
// boundary, and then deletes only below it. So it does not matter who else writes or deletes meanwhile.
//
// When in doubt, a row stays. Its time may come from a wrong clock, so `keep` also wants to know that the row has been
// in the table for long enough. A *mark* says which row was the last one at some moment; ageing.ts says how long ago.
import { type AgeLimit, DATED_MS, type RowMark } from './ageing.ts';
import type { RowBinder } from './binder.ts';
import type { BoundValue, DatabaseColumn, RowCondition, TableDatabase } from './database.ts';
import { fitted } from './fit.ts';

/** Yields after each step. */
export type PruningPass = AsyncGenerator<void, void>;

/** Rows to delete. Those of one plan do not overlap. */
export interface Deletion {
  /** The steps follow this column, which no row of them lacks. */
  readonly order: DatabaseColumn;
  readonly where: readonly RowCondition[];
  /** Whether `where` still means what it did. */
  readonly holds?: () => Promise<boolean>;
}

export interface PrunedTable {
  readonly database: TableDatabase;
  readonly binder: RowBinder;
  /** The table's serial, unless a rule supplies its values, or they do not rise. */
  readonly serial: DatabaseColumn | null;
}

/** Twice a batch, so that deleting keeps up with a flood. */
const STEP_ROWS = 2000;
/** The year 2100. A larger number counts milliseconds. */
const LATEST_SECONDS = Date.UTC(2100, 0, 1) / 1000;
const NUMERIC: readonly DatabaseColumn['kind'][] = ['integer', 'float', 'decimal'];
const TIMED: readonly DatabaseColumn['kind'][] = ['time', 'date', 'any', ...NUMERIC];

/** @param filled the columns that rules fill, in lower case */
export async function prunedTable(
  database: TableDatabase,
  binder: RowBinder,
  filled: readonly string[],
): Promise<PrunedTable> {
  const { serial } = binder.layout;
  if (serial === null || filled.includes(serial.name.toLowerCase())) return { database, binder, serial: null };
  return {
    database,
    binder,
    serial: database.risingSerial === undefined ? serial : await database.risingSerial(serial),
  };
}

/**
 * All but the last `keepRows` rows.
 * @param earliestMs the earliest time among the last rows that were written; Infinity if it is unknown
 */
export async function planByCount(table: PrunedTable, keepRows: number, earliestMs: number): Promise<Deletion[]> {
  const { database, serial, binder } = table;
  const { time } = binder;
  // A serial is better than the time, since the clock of a box can jump.
  const order = serial ?? time;
  if (order === null) throw new Error('keep_rows needs a serial column that counts up by itself, or one named time');
  const tested = (column: DatabaseColumn): RowCondition[] => (column === serial ? [] : [[column, 'IS NOT NULL']]);
  const newest = await database.valueAt(order, tested(order), -1);
  const where: RowCondition[] = [];
  for (const column of serial?.mayLag === true && time !== null ? [serial, time] : [order]) {
    const boundary = await database.valueAt(column, tested(column), -keepRows);
    if (newest === null || boundary === null) return [];
    where.push([column, column === order ? '<' : '<=', boundary]);
  }
  if (order === time && Number.isFinite(earliestMs)) where.push([time, '<', timeValue(earliestMs, time)]);
  // VACUUM and TRUNCATE number the rows again, which voids the boundary.
  const holds = async (): Promise<boolean> => (await database.valueAt(order, [[order, '>=', newest]], 0)) !== null;
  return [{ order, where, holds }];
}

/** The rows that are older than `keepMs`. */
export async function planByAge(table: PrunedTable, limit: AgeLimit, keepMs: number): Promise<Deletion[]> {
  const { database, binder, serial } = table;
  const { time, jobId } = binder;
  if (time === null || !TIMED.includes(time.kind)) throw new Error('keep needs a column time of times or numbers');
  // One box with a wrong clock must not empty a table that many share.
  const cutoffMs = Math.floor(Math.min(limit.cutoffMs, ((await database.nowMs?.()) ?? Infinity) - keepMs));
  const before = (endMs: number, ...more: RowCondition[]): Deletion[] =>
    rangesBefore(endMs, time).map((range) => ({ order: time, where: [...range, ...more] }));
  // Another program has written these, and has said how old they are.
  const foreign = jobId === null ? [] : before(cutoffMs, [jobId, 'IS NULL']);
  const own: RowCondition[] = jobId === null ? [] : [[jobId, 'IS NOT NULL']];
  if (serial === null) return [...foreign, ...before(Math.min(cutoffMs, limit.earliestMs), ...own)];
  const { mark } = limit;
  if (mark === null || mark.serial === null || !(await stillMarks(mark, table, serial))) return foreign;
  const marked: RowCondition = [serial, '<=', boundOf(mark.serial)];
  // A sequence that lags gives new rows numbers below the mark.
  if (serial.mayLag === true) return [...foreign, ...before(Math.min(cutoffMs, limit.earliestMs), marked, ...own)];
  const undated = limit.isMarkOld ? undatedRanges(time) : [];
  return [
    ...undated.map((range) => ({ order: serial, where: [...range, marked] })),
    ...foreign,
    ...before(cutoffMs, marked, ...own),
  ];
}

/** Marks the last row of the table. */
export async function markOf(table: PrunedTable): Promise<RowMark> {
  const { database, serial } = table;
  const last = serial === null ? null : await database.valueAt(serial, [], -1);
  if (serial === null || last === null) return { serial: null, row: null };
  return { serial: String(last), row: await identityAt(table, serial, last) };
}

export async function* deleteInSteps(database: TableDatabase, { order, where, holds }: Deletion): PruningPass {
  for (let previous: BoundValue = null; (await holds?.()) !== false; ) {
    const last = await database.valueAt(order, where, STEP_ROWS - 1);
    if (last !== null && last === previous) throw new Error('the rows stay although they are deleted');
    await database.delete(last === null ? where : [...where, [order, '<=', last]]);
    if (last === null) return;
    previous = last;
    yield;
  }
}

/** False if the rows have been numbered again, as in a table that was emptied or replaced. */
async function stillMarks(mark: RowMark, table: PrunedTable, serial: DatabaseColumn): Promise<boolean> {
  const next = await table.database.valueAt(serial, [[serial, '>=', boundOf(mark.serial)]], 0);
  if (next === null) return false;
  return String(next) !== mark.serial || (await identityAt(table, serial, next)) === mark.row;
}

/** What tells the row with this number from a later one with the same. */
async function identityAt(table: PrunedTable, serial: DatabaseColumn, at: BoundValue): Promise<string | null> {
  const column = table.binder.jobId ?? table.binder.time;
  const value = column && (await table.database.valueAt(column, [[serial, '=', at]], null));
  return value === null ? null : String(value);
}

/** A rule may fill a column of milliseconds with a device's seconds. */
function maySeconds(time: DatabaseColumn): boolean {
  return NUMERIC.includes(time.kind) && time.isNarrow !== true;
}

/** The times from 2020 until `endMs`. */
function rangesBefore(endMs: number, time: DatabaseColumn): RowCondition[][] {
  if (endMs <= DATED_MS) return [];
  const between = (first: BoundValue, end: BoundValue): RowCondition[] => [
    [time, '>=', first],
    [time, 'before', end],
  ];
  const inSeconds = maySeconds(time) ? [between(DATED_MS / 1000, Math.floor(endMs / 1000))] : [];
  return [between(timeValue(DATED_MS, time), timeValue(endMs, time)), ...inSeconds];
}

/** The times that say nothing about the age of their row. */
function undatedRanges(time: DatabaseColumn): RowCondition[][] {
  const none: RowCondition[] = [[time, 'IS NULL']];
  if (!maySeconds(time)) return [none, [[time, '<', timeValue(DATED_MS, time)]]];
  const noSeconds: RowCondition[] = [
    [time, '>=', LATEST_SECONDS],
    [time, '<', DATED_MS],
  ];
  return [none, [[time, '<', DATED_MS / 1000]], noSeconds];
}

/** A column that has cut the milliseconds off a row's time would make that row seem older than its own time. */
function timeValue(ms: number, time: DatabaseColumn): BoundValue {
  const isCoarse = time.kind === 'time' && (time.scale ?? 3) < 3;
  return fitted(new Date(isCoarse ? ms - (ms % 1000) : ms), time, () => {});
}

function boundOf(serial: string | null): BoundValue {
  return serial !== null && /^-?\d+$/.test(serial) ? BigInt(serial) : serial;
}
