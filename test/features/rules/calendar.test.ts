// The parts of a time are the same in whichever zone the gateway runs.
import { expect, it, onTestFinished, vi } from 'vitest';
import { Expressions, type Scope } from '../../../src/features/rules/expression.ts';

const PARTS = ['FullYear', 'Month', 'Date', 'DayOfMonth', 'DayOfWeek', 'DayOfYear', 'Hours', 'Minutes', 'Seconds'];
const CASES: readonly (readonly [time: string, zone: string, parts: readonly number[]])[] = [
  ['2027-07-01T00:10:20Z', '', [2027, 6, 1, 0, 4, 181, 0, 10, 20]],
  ['2027-06-30T22:10:20Z', "'Europe/Berlin'", [2027, 6, 1, 0, 4, 181, 0, 10, 20]],
  // Berlin skips this hour, and New York the next.
  ['2027-03-28T02:30:00Z', "'UTC'", [2027, 2, 28, 27, 0, 86, 2, 30, 0]],
  ['2027-03-13T17:30:00Z', "'Asia/Tokyo'", [2027, 2, 14, 13, 0, 72, 2, 30, 0]],
  ['2028-12-31T18:14:59.999Z', "'Asia/Kathmandu'", [2028, 11, 31, 30, 0, 365, 23, 59, 59]],
  ['2027-01-01T03:00:00Z', "'America/St_Johns'", [2026, 11, 31, 30, 4, 364, 23, 30, 0]],
  ['1970-01-01T01:00:00Z', "'Africa/Monrovia'", [1970, 0, 1, 0, 4, 0, 0, 15, 30]],
];

function evaluate(source: string, time: string): unknown {
  const expression = new Expressions().compile(source);
  return typeof expression === 'string' ? expression : expression.evaluate({ payload: new Date(time) } as Scope);
}

it.each(['UTC', 'Europe/Berlin', 'America/New_York', 'Australia/Lord_Howe'])('with TZ=%s', (own) => {
  vi.stubEnv('TZ', own);
  onTestFinished(() => void vi.unstubAllEnvs());
  for (const [time, zone, parts] of CASES)
    expect(evaluate(`[${PARTS.map((part) => `payload.get${part}(${zone})`)}]`, time)).toEqual(parts.map(BigInt));
});

it('a duration keeps its hours, and an unknown zone is an error', () => {
  expect(evaluate("duration('90m').getHours()", '2027-01-01')).toBe(1n);
  expect(() => evaluate("payload.getHours('Europe/Berln')", '2027-01-01')).toThrow(/time zone/);
});
