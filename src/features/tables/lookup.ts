// Finds the rows of a batch that a table has already. If the time is a part of its unique key, as in a partitioned
// table, only a search within the times of the batch is sure to use the index.
import { TIME } from '../../core/base/row.ts';
import type { ParsedRow, RowBinder } from './binder.ts';
import type { DatabaseColumn, RowCondition, TableDatabase } from './database.ts';
import { fitted } from './fit.ts';

/** Times that are further apart are searched separately, so that one odd time does not make it read years of rows. */
const GAP_MS = 24 * 3_600_000;
/** A column may have rounded its times to seconds. */
const MARGIN_MS = 1000;

export async function knownJobIds(
  database: TableDatabase,
  { jobId, time, jobKeys }: RowBinder,
  rows: readonly ParsedRow[],
): Promise<Set<string>> {
  const jobIds = rows.flatMap((row) => row.jobId ?? []);
  if (jobId === null || jobIds.length === 0) return new Set();
  const isTimed = time !== null && jobKeys.every((key) => key.includes(TIME));
  const known: string[] = [];
  for (const where of isTimed ? rangesOf(rows, time) : [[]]) known.push(...(await database.find(jobId, jobIds, where)));
  return new Set(known);
}

/** Where the rows may be that the unique key would not stop. It does stop a row with a time of its own. */
function rangesOf(rows: readonly ParsedRow[], time: DatabaseColumn): RowCondition[][] {
  const timesMs: number[] = [];
  let hasNull = false;
  for (const { names, values, timeMs, shownMs } of rows) {
    const own = names.findIndex((name) => name.toLowerCase() === TIME);
    // The clock may have been set since the row was written.
    if (own < 0) timesMs.push(timeMs, shownMs);
    else hasNull ||= values[own] === null;
  }
  if (timesMs.some(Number.isNaN)) return [[]];
  timesMs.sort((a, b) => a - b);
  const ranges: RowCondition[][] = hasNull ? [[[time, 'IS NULL']]] : [];
  for (let first = 0, i = 0; i < timesMs.length; i++) {
    if (timesMs[i + 1] - timesMs[i] <= GAP_MS) continue;
    ranges.push([
      [time, '>=', fitted(new Date(timesMs[first] - MARGIN_MS), time, () => {})],
      [time, '<=', fitted(new Date(timesMs[i] + MARGIN_MS), time, () => {})],
    ]);
    first = i + 1;
  }
  return ranges;
}
