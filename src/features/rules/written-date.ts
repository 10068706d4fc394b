// Reads a date that is not in ISO 8601, as mail, HTTP, Java, Go and `date` write it. Used by expression.ts. JavaScript
// parses it, but would read 04.01.2027 as a day in April, take 30 February for a day in March, let a zone's name
// overrule an offset, and take CST for Chicago in China too. So the day, the time and the zone are taken apart first.

const MAX_CHARACTERS = 100;
const MONTHS = ['jan', 'feb', 'mar', 'apr', 'may', 'jun', 'jul', 'aug', 'sep', 'oct', 'nov', 'dec'];
const MONTH_NAME = new RegExp(`(?<![a-z])(?:${MONTHS.join('|')})`, 'i');
/** Captures the month. */
const YEAR_FIRST = /^\D*\d{4}[-/.] ?(\d\d?)[-/.] ?\d/;
/** Beside a month's name, these show which number is the day: a whole year, 04-Jan-27, or the weekday of a mail. */
const CLEAR_YEAR = /(?<!\d)\d{4}\b|[a-z]-\d\d |^[a-z]+, \d\d? [a-z]/i;
/** Such as "(China Standard Time)" from JavaScript, and Go's reading of its monotonic clock. */
const REMARK = /\([^()]*\)| m=[-+][\d.]+$/g;
const TIME = /(?:(?<=\d)T)?(\d\d?:\d\d?(?::\d\d?(?:[.:]\d+)?)?(?: ?[ap]m\b)?)/i;
/** It follows the time, a space or a zone's name. After anything else, a hyphen belongs to the date. */
const OFFSET = /(?<=^|\s|UTC|(?<!OC|GUS)T|Z)([-+])(\d\d?)(?::?(\d\d))?\b/gi;
/** JavaScript knows those of UTC and North America. The others, such as CET and MSK, count only beside an offset. */
const ZONE_NAME = /(?<![a-z])(?!SAT|OCT|SEPT)(?:UTC|MSK|Z|[a-z]{1,3}T)(?![a-z])/gi;
/** What CST means, by the name of the gateway's own zone in winter. */
const CST_OFFSETS: Readonly<Record<string, string>> = {
  'China Standard Time': '+0800',
  'Central Standard Time': '-0600',
};
const WINTER_MS = Date.UTC(2027, 0, 15);

/** Milliseconds since 1970; NaN if the text is no date, or an ambiguous one. Throws for a CST that may be either. */
export function writtenDateMs(given: string): number {
  if (given.length > MAX_CHARACTERS) return Number.NaN;
  // Java puts a narrow space before PM.
  const text = given.replace(REMARK, '').replace(/\s+/g, ' ');
  const time = TIME.exec(text);
  const before = text.slice(0, time?.index);
  const after = time === null ? '' : text.slice(time.index + time[0].length);
  const rest = `${before} ${after.replace(OFFSET, '')}`;
  const day = rest.replace(ZONE_NAME, '');
  if (!isRealDay(day)) return Number.NaN;
  const zone = offsetIn(after) ?? zoneNamedIn(rest);
  return Date.parse(`${day} ${time?.[1] ?? '00:00'} ${zone}`);
}

/** Whether the text is one day beyond doubt, and the calendar has that day. */
function isRealDay(text: string): boolean {
  const name = MONTH_NAME.exec(text)?.[0].toLowerCase();
  if (name !== undefined && (!CLEAR_YEAR.test(text) || text.match(/\d+/g)?.length !== 2)) return false;
  const month = name === undefined ? Number(YEAR_FIRST.exec(text)?.[1]) - 1 : MONTHS.indexOf(name);
  return new Date(`${text} 00:00 GMT`).getUTCMonth() === month;
}

function offsetIn(text: string): string | null {
  const [found] = text.matchAll(OFFSET);
  if (found === undefined) return null;
  const [, sign, hours, minutes = '00'] = found;
  return `GMT${sign}${hours.padStart(2, '0')}${minutes}`;
}

/** "" if the text names no zone, so that the gateway's own counts. */
function zoneNamedIn(text: string): string {
  const name = text.match(ZONE_NAME)?.[0].toUpperCase() ?? '';
  if (name !== 'CST') return name;
  const ownZone = new Date(WINTER_MS).toLocaleTimeString('en-US', { timeZoneName: 'long' });
  for (const [zone, offset] of Object.entries(CST_OFFSETS)) if (ownZone.endsWith(`M ${zone}`)) return offset;
  throw new Error('timestamp() cannot tell whether CST means China or Chicago; add an offset such as +0800');
}
