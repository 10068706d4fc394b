// Deletes the rows of a table that `keep` and `keep_rows` no longer want, in small steps. Each pass first finds a
// boundary, and then deletes only below it. So it does not matter who else writes or deletes meanwhile.
//
// When in doubt, a row stays. Its time may come from a wrong clock, so `keep` also wants to know that the row has been
// in the table for long enough. A *mark* says which row was the last one at some moment; ageing.ts says how long ago.
import { type AgeLimit, DATED_MS, type RowMark } from './ageing.ts';
import type { RowBinder } from './binder.ts';
import type { BoundValue, DatabaseColumn, RowCondition, TableDatabase } from './database.ts';
import { fitted } from './fit.ts';
import type { TimeSpan } from './spans.ts';

/** Yields after each step. */
export type PruningPass = AsyncGenerator<void, void>;

/** Rows to delete. Those of one plan do not overlap. */
export interface Deletion {
  /** The steps follow this column, which no row of them lacks. */
  readonly order: DatabaseColumn;
  readonly where: readonly RowCondition[];
  /** Only their times tell these rows from new ones, so the times that were written lately are spared. */
  readonly isByTime?: boolean;
  /** Whether `where` still means what it did. */
  readonly holds?: () => Promise<boolean>;
}

export interface AgePlan {
  readonly deletions: readonly Deletion[];
  /** Rows that seem old, but have to stay, and the reason. */
  readonly held?: readonly Deletion[];
  readonly why?: 'undated' | 'renumbered';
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
const DAY_MS = 24 * 3_600_000;
/** The times that every database can compare. */
const [FIRST_MS, LAST_MS] = [Date.parse('0001-01-01T00:00:00Z'), Date.parse('9999-12-31T23:59:59Z')];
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

/** All but the last `keepRows` rows. */
export async function planByCount(table: PrunedTable, keepRows: number): Promise<Deletion[]> {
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
  // VACUUM and TRUNCATE number the rows again, which voids the boundary.
  const holds = async (): Promise<boolean> => (await database.valueAt(order, [[order, '>=', newest]], 0)) !== null;
  return [{ order, where, holds, isByTime: order === time }];
}

/** The rows that are older than `keepMs`. */
export async function planByAge(table: PrunedTable, limit: AgeLimit, keepMs: number): Promise<AgePlan> {
  const { database, binder, serial } = table;
  const { time, jobId } = binder;
  if (time === null || !TIMED.includes(time.kind)) throw new Error('keep needs a column time of times or numbers');
  // One box with a wrong clock must not empty a table that many share.
  const cutoffMs = Math.floor(Math.min(limit.cutoffMs, ((await database.nowMs?.()) ?? Infinity) - keepMs));
  const old = (...more: RowCondition[]): Deletion[] =>
    rangesBefore(cutoffMs, time).map((range) => ({ order: time, where: [...range, ...more] }));
  // Another program has written these, and has said how old they are.
  const foreign = jobId === null ? [] : old([jobId, 'IS NULL']);
  const own: RowCondition[] = jobId === null ? [] : [[jobId, 'IS NOT NULL']];
  const byTime = (...more: RowCondition[]): Deletion[] =>
    old(...more, ...own).map((one) => ({ ...one, isByTime: true }));
  const undated = limit.isMarkOld ? undatedRanges(time) : [];
  const unsure = undated.map((where) => ({ order: time, where }));
  if (serial === null) return { deletions: [...foreign, ...byTime()], held: unsure, why: 'undated' };
  const { mark } = limit;
  if (mark === null) return { deletions: foreign };
  if (mark.serial === null || !(await stillMarks(mark, table, serial))) {
    // The table may have been restored, or its last rows deleted. In a file, the new rows are ours, and we know their
    // times. On a server, they may be those of another gateway.
    if (database.nowMs === undefined) return { deletions: [...foreign, ...byTime()] };
    return { deletions: foreign, held: byTime(), why: 'renumbered' };
  }
  const marked: RowCondition = [serial, '<=', boundOf(mark.serial)];
  // A sequence that lags gives new rows numbers below the mark.
  if (serial.mayLag === true) return { deletions: [...foreign, ...byTime(marked)], held: unsure, why: 'undated' };
  const aged = undated.map((range) => ({ order: serial, where: [...range, marked] }));
  return { deletions: [...aged, ...foreign, ...old(marked, ...own)] };
}

/** The rows of a deletion, without those that may have been written lately. */
export function sparing({ order: time, where, isByTime }: Deletion, spans: readonly TimeSpan[]): RowCondition[] {
  if (isByTime !== true || spans.length === 0) return [...where];
  // Any other column holds times as they were sent, in no order that we know.
  if (time.kind === 'any' || !TIMED.includes(time.kind)) return [...where, [time, '<', timeValue(spans[0][0], time)]];
  // A date is the day in the sender's zone, and other columns may round a time up.
  const [earlyMs, lateMs] = time.kind === 'date' ? [DAY_MS, DAY_MS] : [0, (time.scale ?? 3) < 3 ? 1000 : 1];
  const bound = (ms: number): BoundValue => timeValue(Math.min(LAST_MS, Math.max(FIRST_MS, ms)), time);
  const outside = spans.flatMap(([firstMs, lastMs]): RowCondition[] => {
    const inSeconds: RowCondition = [time, 'NOT BETWEEN', Math.floor(firstMs / 1000), Math.ceil(lastMs / 1000)];
    return [
      [time, 'NOT BETWEEN', bound(firstMs - earlyMs), bound(lastMs + lateMs)],
      ...(maySeconds(time) ? [inSeconds] : []),
    ];
  });
  return [...where, ...outside];
}

/** Marks the last row of the table. */
export async function markOf(table: PrunedTable): Promise<RowMark> {
  const { database, serial } = table;
  const last = serial === null ? null : await database.valueAt(serial, [], -1);
  if (serial === null || last === null) return { serial: null, row: null };
  return { serial: String(last), row: await identityAt(table, serial, last) };
}

/** @param spans are asked for at each step, since rows come between the steps */
export async function* deleteInSteps(
  database: TableDatabase,
  deletion: Deletion,
  spans: () => readonly TimeSpan[],
): PruningPass {
  const { order, holds } = deletion;
  for (let previous: BoundValue = null; (await holds?.()) !== false; ) {
    const where = sparing(deletion, spans());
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
