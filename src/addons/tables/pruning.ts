// Deletes the rows of a table that `keep` and `keep_rows` no longer want, in small steps. Each pass first finds a
// boundary, and then deletes only below it. So it does not matter who else writes or deletes meanwhile.
import { DATED_MS } from './ageing.ts';
import type { RowBinder } from './binder.ts';
import type { BoundValue, DatabaseColumn, RowCondition, TableDatabase } from './database.ts';
import { fitted } from './fit.ts';

/** Yields after each step. */
export type PruningPass = AsyncGenerator<void, void>;

/** Twice a batch, so that deleting keeps up with a flood. */
const STEP_ROWS = 2000;
const NUMERIC: readonly DatabaseColumn['kind'][] = ['integer', 'float', 'decimal'];
const TIMED: readonly DatabaseColumn['kind'][] = ['time', 'date', 'any', ...NUMERIC];

/** Deletes all but the last `keepRows` rows. */
export async function* pruneByCount(database: TableDatabase, binder: RowBinder, keepRows: number): PruningPass {
  const { serial } = binder.layout;
  // A serial is better than the time, since the clock of a box can jump.
  const column = serial ?? binder.time;
  if (column === null) throw new Error('keep_rows needs a serial column, or one named time');
  const where: RowCondition[] = serial === null ? [[column, 'IS NOT NULL']] : [];
  const newest = await database.valueAt(column, where, -1);
  const boundary = await database.valueAt(column, where, -keepRows);
  if (newest === null || boundary === null) return;
  // VACUUM and TRUNCATE number the rows again, which voids the boundary.
  const holds = async (): Promise<boolean> => (await database.valueAt(column, [[column, '>=', newest]], 0)) !== null;
  yield* deleteInSteps(database, column, [[column, '<', boundary]], holds);
  if (serial === null) await database.delete([[column, 'IS NULL']]);
}

/** Deletes the rows from before `boxCutoffMs`, which is `keepMs` ago by the clock of this box. */
export async function* pruneByAge(
  database: TableDatabase,
  { time, layout }: RowBinder,
  boxCutoffMs: number,
  keepMs: number,
): PruningPass {
  if (time === null || !TIMED.includes(time.kind)) throw new Error('keep needs a column time of times or numbers');
  // One box with a wrong clock must not empty a table that many share.
  const cutoffMs = Math.floor(Math.min(boxCutoffMs, ((await database.nowMs?.()) ?? Infinity) - keepMs));
  if (cutoffMs <= 0) return;
  const at = (ms: number): BoundValue => fitted(new Date(ms), time, () => {});
  const isUnset = cutoffMs + keepMs < DATED_MS;
  const between = (first: BoundValue, end: BoundValue): RowCondition[] => [
    [time, '>=', first],
    [time, 'before', end],
  ];
  const [dated, cutoff] = [at(isUnset ? 0 : DATED_MS), at(cutoffMs)];
  if (layout.serial !== null) yield* deleteUndated(database, layout.serial, time, dated, cutoff);
  yield* deleteInSteps(database, time, between(dated, cutoff));
  // A rule may fill a column of milliseconds with a device's seconds.
  if (NUMERIC.includes(time.kind) && time.isNarrow !== true && !isUnset)
    yield* deleteInSteps(database, time, between(DATED_MS / 1000, Math.floor(cutoffMs / 1000)));
}

/** A row of unknown age stays until a later one is too old, and no row before that one is still young. */
async function* deleteUndated(
  database: TableDatabase,
  serial: DatabaseColumn,
  time: DatabaseColumn,
  dated: BoundValue,
  cutoff: BoundValue,
): PruningPass {
  const kinds: RowCondition[] = [
    [time, 'IS NULL'],
    [time, '<', dated],
  ];
  const old: RowCondition[] = [
    [time, '>=', dated],
    [time, 'before', cutoff],
  ];
  for (const undated of kinds) {
    if ((await database.valueAt(serial, [undated], null)) === null) continue;
    if ((await database.valueAt(serial, old, null)) === null) return;
    const firstYoung = await database.valueAt(serial, [[time, '>=', cutoff]], 0);
    const lastOld = await database.valueAt(serial, firstYoung === null ? old : [...old, [serial, '<', firstYoung]], -1);
    if (lastOld !== null) yield* deleteInSteps(database, serial, [undated, [serial, '<', lastOld]]);
  }
}

/** @param holds whether `where` still means what it did */
async function* deleteInSteps(
  database: TableDatabase,
  order: DatabaseColumn,
  where: readonly RowCondition[],
  holds?: () => Promise<boolean>,
): PruningPass {
  for (let previous: BoundValue = null; (await holds?.()) !== false; ) {
    const last = await database.valueAt(order, where, STEP_ROWS - 1);
    if (last !== null && last === previous) throw new Error('the rows stay although they are deleted');
    await database.delete(last === null ? where : [...where, [order, '<=', last]]);
    if (last === null) return;
    previous = last;
    yield;
  }
}
