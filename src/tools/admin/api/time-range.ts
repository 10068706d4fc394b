// Parses the `from` and `to` query parameters of history calls. A time is milliseconds since the epoch, ISO 8601, or
// relative to now ("-10m"). Pure.

import * as v from 'valibot';
import { type Answer, fail } from '../http/answer.ts';
import { parameter, TEXT } from '../http/schema.ts';

const UNITS: Readonly<Record<string, number>> = { s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };
const ISO = /^\d{4}-\d{2}-\d{2}(?:T\d{2}:\d{2}(?::\d{2}(?:\.\d{1,9})?)?(?:Z|[+-]\d{2}:?\d{2})?)?$/;

export interface TimeRange {
  /** Wall-clock milliseconds, both inclusive. */
  readonly from: number;
  readonly to: number;
}

/** null if the text is in none of the three formats. */
export function readMoment(text: string, nowMs: number): number | null {
  const before = /^-(\d{1,9})([smhd])$/.exec(text);
  if (before !== null) return nowMs - Number(before[1]) * UNITS[before[2]];
  if (/^\d{1,15}$/.test(text)) return Number(text);
  const time = ISO.test(text) ? Date.parse(text) : Number.NaN;
  return Number.isNaN(time) ? null : time;
}

export const MOMENT = v.pipe(
  TEXT,
  v.check((text) => readMoment(text, 0) !== null, 'milliseconds, an ISO 8601 time or a time such as -10m'),
);

/** @param since the default for `from` */
export function rangeQuery(since = '-1h') {
  const forms = 'milliseconds since the epoch, ISO 8601, or a relative time such as -10m, -2h, -7d';
  return {
    from: parameter(`earliest time: ${forms}`, MOMENT, since),
    to: parameter('latest time, in the same format as from; now by default', MOMENT),
  };
}

/** The times that two checked texts stand for. */
export function timesOf({ from, to = '-0s' }: { from: string; to?: string }, nowMs: number): TimeRange {
  return { from: readMoment(from, nowMs) ?? 0, to: readMoment(to, nowMs) ?? 0 };
}

/** Queries the archive over a range of time; a failure of the archive becomes an error response. */
export async function within<Reply>(
  range: TimeRange,
  query: (range: TimeRange) => Reply | Promise<Reply>,
): Promise<Reply | Answer> {
  return range.from > range.to ? fail('query', 'from must not be after to') : fromArchive(() => query(range));
}

export async function fromArchive<Reply>(query: () => Reply | Promise<Reply>): Promise<Reply | Answer> {
  try {
    return await query();
  } catch (error) {
    return fail('unavailable', (error as Error).message);
  }
}
