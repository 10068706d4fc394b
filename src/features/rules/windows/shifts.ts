// The windows of a rule whose `window` is a list of local times. Pure, except that it uses the zone of the process.
import type { Shifts } from '../keys/config.ts';

const MINUTE_MS = 60_000;
/** A whole day has been skipped in some zones, so the neighbouring days are not always enough. */
const DAYS = [-2, -1, 0, 1, 2];

export class ShiftCalendar {
  private readonly minutes: readonly number[];
  /** The last answer, which all series share. */
  private bounds: readonly [startMs: number, endMs: number] = [0, 0];

  constructor({ minutes }: Shifts) {
    this.minutes = minutes;
  }

  /** The shift that contains this time. */
  boundsOf(timeMs: number): readonly [startMs: number, endMs: number] {
    if (timeMs >= this.bounds[0] && timeMs < this.bounds[1]) return this.bounds;
    const starts = DAYS.flatMap((days) => this.minutes.map((minute) => instantOf(new Date(timeMs), days, minute)));
    const next = starts.findIndex((startMs) => startMs > timeMs);
    this.bounds = [starts[next - 1], starts[next]];
    return this.bounds;
  }
}

/** A local time that repeats means its first occurrence, and one that is skipped the first instant after the gap. */
function instantOf(day: Date, laterDays: number, minute: number): number {
  const fields = [day.getFullYear(), day.getMonth(), day.getDate() + laterDays, 0, minute] as const;
  const localMs = (ms: number): number => ms - new Date(ms).getTimezoneOffset() * MINUTE_MS;
  // Date moves a skipped time forward by the length of the gap.
  let ms = new Date(...fields).getTime();
  while (localMs(ms - MINUTE_MS) > Date.UTC(...fields)) ms -= MINUTE_MS;
  return ms;
}
