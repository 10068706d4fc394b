// timestamp() of dates as mail, HTTP, Java, Go, JavaScript and `date` write them.
import { afterEach, expect, test, vi } from 'vitest';
import { timestampOf } from '../../../src/features/rules/expression.ts';
import { rounds } from '../../harness/rounds.ts';

const HOUR_MS = 3_600_000;
const msOf = (text: string): number => timestampOf(text, 0).getTime();

afterEach(() => vi.unstubAllEnvs());

/** The parts of a wall-clock time, which is given as if it were in UTC. */
function partsOf(wallMs: number) {
  const date = new Date(wallMs);
  const [weekday, dd, month, year, time] = date.toUTCString().replace(',', '').split(' ');
  const hour = date.getUTCHours();
  const twelve = `${hour % 12 || 12}:00 ${hour < 12 ? 'AM' : 'PM'}`;
  return { weekday, dd, d: Number(dd), month, year, time, twelve, iso: date.toISOString().slice(0, 10) };
}
type Parts = ReturnType<typeof partsOf>;

/** Each form with its offset in hours, for a gateway in Shanghai. */
const FORMS: readonly (readonly [number, (parts: Parts) => string])[] = [
  [1, (p) => `${p.weekday}, ${p.d} ${p.month} ${p.year} ${p.time} +0100`],
  [1, (p) => `${p.weekday}, ${p.dd} ${p.month} ${p.year} ${p.time} +0100 (CET)`],
  [-3.5, (p) => `${p.d} ${p.month} ${p.year} ${p.time} -03:30`],
  [0, (p) => `${p.weekday}, ${p.dd} ${p.month} ${p.year} ${p.time} GMT`],
  [0, (p) => `${p.weekday}, ${p.dd}-${p.month}-${p.year.slice(2)} ${p.time} GMT`],
  [0, (p) => `${p.time} ${p.dd}-${p.month.toUpperCase()}-${p.year} UTC`],
  [-5, (p) => `${p.weekday} ${p.month} ${p.dd} ${p.time} EST ${p.year}`],
  [8, (p) => `${p.weekday} ${p.month} ${p.dd} ${p.time} CST ${p.year}`],
  [8, (p) => `${p.weekday} ${p.month} ${p.dd} ${p.time} CST ${p.year} +0800`],
  [-6, (p) => `${p.weekday} ${p.month} ${p.dd} ${p.time} -0600 CST ${p.year}`],
  [3, (p) => `${p.weekday} ${p.month} ${String(p.d).padStart(2)} ${p.time} +03 ${p.year}`],
  [5.5, (p) => `${p.weekday} ${p.month} ${p.dd} ${p.time} GMT+05:30 ${p.year}`],
  [8, (p) => `${p.weekday} ${p.month} ${p.dd} ${p.year} ${p.time} GMT+0800 (China Standard Time)`],
  [8, (p) => `${p.iso} ${p.time} +0800 CST`],
  [2, (p) => `${p.iso} ${p.time}.000000001 +0200 CEST m=+12.000000001`],
  [8, (p) => `${p.iso.replaceAll('-', '/')} ${p.time}`],
  [8, (p) => `${p.d} ${p.month} ${p.year} ${p.time}`],
  [8, (p) => `${p.month} ${p.d}, ${p.year}, ${p.twelve}`],
  [8, (p) => `${p.month} ${p.d}, ${p.year}, ${p.twelve.replace(' ', '\u202f')}`],
  [8, (p) => `${p.iso.replaceAll('-', '/')} ${p.twelve.replace(' ', '  ')}`],
  [8, (p) => `${p.iso} ${p.time}:000`],
];

test.each(FORMS.map(([hours, write]) => [write(partsOf(Date.UTC(2028, 0, 4, 10))), hours, write] as const))(
  'the form of "%s" is read on every day of a year',
  (_, hours, write) => {
    vi.stubEnv('TZ', 'Asia/Shanghai');
    const stepMs = rounds(23, 1) * HOUR_MS;
    const wrong = [];
    for (let wallMs = Date.UTC(2028, 0); wallMs < Date.UTC(2029, 0); wallMs += stepMs) {
      const text = write(partsOf(wallMs));
      if (msOf(text) !== wallMs - hours * HOUR_MS) wrong.push(text);
    }
    expect(wrong).toEqual([]);
  },
);

test('a day that the calendar lacks is an error in every form', () => {
  vi.stubEnv('TZ', 'Asia/Shanghai');
  const forms = [...FORMS.map(([, write]) => write), (p: Parts) => `${p.iso}T${p.time}Z`, (p: Parts) => p.iso];
  for (const iso of ['02-29', '02-30', '02-31', '04-31', '06-31', '09-31', '11-31'].map((day) => `2027-${day}`)) {
    const dd = iso.slice(-2);
    const parts = { ...partsOf(Date.parse(`${iso.slice(0, 8)}01T10:00Z`)), iso, dd, d: Number(dd) };
    for (const write of forms) expect(() => msOf(write(parts)), write(parts)).toThrow('timestamp() takes');
  }
});

const BARE = 'Mon Jan 04 10:00:00 CST 2027';

test.each([
  ['Asia/Shanghai', 2],
  ['PRC', 2],
  ['America/Chicago', 16],
  ['US/Central', 16],
])('a bare CST goes by the zone %s', (zone, hour) => {
  vi.stubEnv('TZ', zone);
  expect(msOf(BARE)).toBe(Date.UTC(2027, 0, 4, hour));
});

test.each(['UTC', 'Europe/Berlin', 'Asia/Singapore', 'Australia/Darwin'])('in %s, CST needs an offset', (zone) => {
  vi.stubEnv('TZ', zone);
  expect(() => msOf(BARE)).toThrow('China or Chicago');
  expect(msOf(`${BARE} +0800`)).toBe(Date.UTC(2027, 0, 4, 2));
});

test.each(['Jan 2027', 'Jan 04 10:00:00', '10:00:00', '2027-01', 'Mon Jan 04 10:00:00 CET 2027', 'market 2027', ''])(
  '"%s" is no time',
  (text) => expect(() => msOf(text)).toThrow('timestamp() takes'),
);
