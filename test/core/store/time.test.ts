// How a store estimates the gateway's downtime.
import { expect, test } from 'vitest';
import { LONGEST_REST_MS, type Noted, resumedMs } from '../../../src/core/store/journal/time.ts';

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
const WALL_MS = Date.UTC(2026, 5, 1);
const noted: Noted = { steadyMs: 1_000_000, wallMs: WALL_MS, boot: { id: 'a', uptimeMs: 5 * HOUR_MS } };

/** The estimated downtime in milliseconds. */
function passed(wallMs: number, id: string | null, uptimeMs: number, note: Noted = noted): number {
  return resumedMs(note, { wallMs, boot: { id, uptimeMs } }) - note.steadyMs;
}

test('within one boot the uptime counts, wherever the wall clock has jumped', () => {
  for (const wallMs of [0, WALL_MS - 400 * DAY_MS, WALL_MS, WALL_MS + 9000 * DAY_MS])
    expect(passed(wallMs, 'a', 7 * HOUR_MS)).toBe(2 * HOUR_MS);
});

test('over a reboot the wall clock counts', () => {
  expect(passed(WALL_MS + DAY_MS, 'b', 60_000)).toBe(DAY_MS);
});

test('a wall clock that went back or was never set is not trusted: the uptime is the lower bound', () => {
  for (const wallMs of [0, Date.UTC(1970, 0, 2), WALL_MS - DAY_MS]) expect(passed(wallMs, 'b', 60_000)).toBe(60_000);
});

test('a timestamp from before the wall clock was set is ignored', () => {
  const unset = { ...noted, wallMs: 3000 };
  expect(passed(WALL_MS, 'b', 60_000, unset)).toBe(60_000);
});

test('a downtime of many years is capped', () => {
  expect(passed(WALL_MS + 9000 * DAY_MS, 'b', 60_000)).toBe(LONGEST_REST_MS);
});

test('time never goes back', () => {
  expect(passed(WALL_MS - 1, 'b', 0)).toBe(0);
  expect(passed(WALL_MS + 5, 'a', HOUR_MS)).toBe(HOUR_MS);
});

test('without a boot id, the wall clock counts', () => {
  const nameless = { ...noted, boot: { id: null, uptimeMs: 5 } };
  expect(passed(WALL_MS + DAY_MS, null, 60_000, nameless)).toBe(DAY_MS);
});

test('without a boot id, a quick restart does not count as the whole uptime', () => {
  for (const [before, now] of [
    [null, null],
    ['a', null],
    [null, 'a'],
  ]) {
    const note = { ...noted, boot: { id: before, uptimeMs: 30 * DAY_MS } };
    for (const wallMs of [WALL_MS + 1000, 0]) expect(passed(wallMs, now, 30 * DAY_MS + 1000, note)).toBe(1000);
  }
});

test('a store without a timestamp begins with the wall clock', () => {
  expect(resumedMs(null, { wallMs: WALL_MS, boot: { id: 'a', uptimeMs: 1 } })).toBe(WALL_MS);
});
