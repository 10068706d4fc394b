// Finds the rows of a batch that a table has already. If its unique key has the time before the job id, as that of a
// partitioned table often does, only a search within the times of the batch can use the index.
import { TIME } from '../../formats/row.ts';
import type { ParsedRow, RowBinder } from './binder.ts';
import type { BoundValue, DatabaseColumn, RowCondition, TableDatabase } from './database.ts';
import { fitted } from './fit.ts';

/** Times that are further apart are searched separately, so that one odd time does not make it read years of rows. */
const GAP_MS = 24 * 3_600_000;
/** A column may have rounded its times to seconds. */
const MARGIN_MS = 1000;

export async function knownJobIds(
  database: TableDatabase,
  { jobId, time, layout }: RowBinder,
  rows: readonly ParsedRow[],
): Promise<Set<string>> {
  const jobIds = rows.flatMap((row) => row.jobId ?? []);
  if (jobId === null || jobIds.length === 0) return new Set();
  const isTimed = time !== null && layout.jobKeys.every((key) => key.includes(TIME));
  const known: string[] = [];
  for (const where of (isTimed && rangesOf(rows, time)) || [[]])
    known.push(...(await database.find(jobId, jobIds, where)));
  return new Set(known);
}

/** null if the times of the rows do not tell where they would be. */
function rangesOf(rows: readonly ParsedRow[], time: DatabaseColumn): RowCondition[][] | null {
  const values = rows.flatMap((row) => storedTimes(row, time));
  const present = values.filter((value) => value !== null);
  const areTexts = typeof present[0] === 'string';
  const points = present.map((value) => (areTexts ? Date.parse(String(value)) : Number(value))).sort((a, b) => a - b);
  if (!points.every(Number.isFinite)) return null;
  const at = (point: number): BoundValue => (areTexts ? fitted(new Date(point), time, () => {}) : point);
  const ranges: RowCondition[][] = present.length < values.length ? [[[time, 'IS NULL']]] : [];
  for (let first = 0, i = 0; i < points.length; i++) {
    if (points[i + 1] - points[i] <= GAP_MS) continue;
    ranges.push([
      [time, '>=', at(Math.floor(points[first] - MARGIN_MS))],
      [time, '<=', at(Math.ceil(points[i] + MARGIN_MS))],
    ]);
    first = i + 1;
  }
  return ranges;
}

/** The times with which a row may have been written: the clock may have been set since. NaN stands for any time. */
function storedTimes({ names, values, timeMs, shownMs }: ParsedRow, time: DatabaseColumn): BoundValue[] {
  const own = names.findIndex((name) => name.toLowerCase() === TIME);
  if (own < 0 && Number.isNaN(shownMs)) return [Number.NaN];
  try {
    return (own < 0 ? [new Date(timeMs), new Date(shownMs)] : [values[own]]).map((one) => fitted(one, time, () => {}));
  } catch {
    // The table has never taken this row.
    return [];
  }
}
