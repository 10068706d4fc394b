// Reads a time as devices send it: in ISO 8601, or as a count since 1970, whose size tells its unit. Pure.
import { LATEST_MS } from './arrival-time.ts';

/** An earlier time comes from a clock that is not set. */
export const EARLIEST_MS = Date.UTC(2020, 0, 1);

/** As milliseconds, a smaller time would lie before 1974; as seconds, a larger one after the year 5000. */
const MAX_SECONDS = LATEST_MS / 1000;
/** No zone sets its clocks back by more. */
const MAX_SHIFT_MS = 3 * 3_600_000;
const ISO_TIME = /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d)(?:(:\d\d)(?:[.,](\d+))?)? ?(Z|UTC|[-+]\d\d(?::?\d\d)?)?)?$/i;
/** Other counts of digits are more likely a date such as 20270104. */
const UNIX_TIME = /^\d{10}(?:(?:\d{3}){1,3}|\.\d+)?$/;

/**
 * The time in ISO 8601 and UTC, with all its decimal places; null if the value is no time. A time without a zone is
 * the machine's local one, and a day alone begins in UTC. Micro- and nanoseconds count only from 2020, since the ticks
 * of .NET and OPC UA would pass for 1990 and 1974.
 * @param nearMs of a local time that occurs twice, the instant nearer to this one is meant
 * @param mayBeUnset earlier ones count too, for a caller that takes them for a clock which is not set
 */
export function timeInUtc(value: string | number | bigint, nearMs: number, mayBeUnset = false): string | null {
  if (typeof value === 'string' && !UNIX_TIME.test(value)) return isoInUtc(value, nearMs);
  const number = Number(value);
  if (!(number >= 0 && number < LATEST_MS * 1e6)) return null;
  if (number < LATEST_MS) return new Date(Math.round(number < MAX_SECONDS ? number * 1000 : number)).toISOString();
  // Microseconds or nanoseconds, of which a double would lose the last digits.
  const digits = typeof value === 'number' ? value.toFixed(0) : String(value);
  const belowMs = number < LATEST_MS * 1000 ? 3 : 6;
  const ms = Number(digits.slice(0, -belowMs));
  if (ms < EARLIEST_MS && !mayBeUnset) return null;
  return new Date(ms).toISOString().replace('Z', `${digits.slice(-belowMs)}Z`);
}

/** The day with which a text in ISO 8601 begins; null for any other text. */
export function dayIn(text: string): string | null {
  return ISO_TIME.exec(text)?.[1] ?? null;
}

function isoInUtc(text: string, nearMs: number): string | null {
  const [, day, minute, second = ':00', fraction = '', zone = ''] = ISO_TIME.exec(text) ?? [];
  const offset = minute === undefined ? 'Z' : zone.replace(/^(?:z|utc)$/i, 'Z').replace(/^[-+]\d\d$/, '$&:00');
  const ms = Date.parse(`${day}T${minute ?? '00:00'}${second}${offset}`);
  // Date.parse() takes 30 February for a day in March.
  if (Number.isNaN(ms) || !new Date(`${day}T00:00Z`).toISOString().startsWith(day)) return null;
  const secondMs = offset === '' ? repeatOf(ms) : ms;
  const meantMs = nearMs > (ms + secondMs) / 2 ? secondMs : ms;
  return `${new Date(meantMs).toISOString().slice(0, -4)}${fraction.padEnd(3, '0')}Z`;
}

/** When the local clock shows the same again, as at the end of summer time; `ms` if it never does. */
function repeatOf(ms: number): number {
  const offsetMs = (atMs: number): number => new Date(atMs).getTimezoneOffset() * 60_000;
  const laterOffsetMs = offsetMs(ms + MAX_SHIFT_MS);
  const shiftMs = laterOffsetMs - offsetMs(ms);
  return shiftMs > 0 && offsetMs(ms + shiftMs) === laterOffsetMs ? ms + shiftMs : ms;
}
