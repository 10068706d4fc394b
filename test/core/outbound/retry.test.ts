// What an HTTP result means, and how long the next request waits.
import { expect, it } from 'vitest';
import type { HttpResult } from '../../../src/core/outbound/http.ts';
import { retryAfterMs, verdictOf } from '../../../src/core/outbound/retry.ts';

function result(status: number | null, more: Partial<HttpResult> = {}): HttpResult {
  return { status, failure: null, why: '', headers: {}, body: Buffer.alloc(0), ...more };
}

it.each([
  ['accepted', [200, 202, 204]],
  ['refused', [400, 403, 404, 413, 422]],
  ['unavailable', [408, 425, 429, 502, 503, 504]],
  ['misdirected', [301, 302, 307, 401, 407, 511]],
  ['failed', [500, 501, 507]],
])('%s: %j', (verdict, statuses) => {
  for (const status of statuses) expect(verdictOf(result(status))).toBe(verdict);
});

it('a refusal with Retry-After is temporary', () => {
  expect(verdictOf(result(413, { headers: { 'retry-after': '5' } }))).toBe('unavailable');
});

it.each([
  [{ 'retry-after': '120' }, 120_000],
  [{ 'retry-after': 'Tue, 01 Jan 2030 00:00:30 GMT' }, 30_000],
  [{ 'retry-after': 'Tuesday, 01-Jan-30 00:00:30 GMT' }, 30_000],
  [{ 'retry-after': 'Tue Jan  1 00:00:30 2030' }, 30_000],
  [{ 'retry-after': 'Sat, 01 Jan 2050 00:00:07 GMT', date: 'Sat, 01 Jan 2050 00:00:00 GMT' }, 7000],
  [{ 'retry-after': 'Mon, 01 Jan 2001 00:00:00 GMT' }, 0],
  [{ 'retry-after': '9'.repeat(400) }, 3_600_000],
  [{ 'retry-after': '-5' }, 0],
  [{ 'retry-after': 'soon' }, 0],
  [{}, 0],
])('Retry-After in %j is %i ms', (headers, ms) => {
  expect(retryAfterMs(result(503, { headers }), Date.UTC(2030, 0, 1))).toBe(ms);
});
