// The retry policy for HTTP: what a result says about its request, and how long to wait before the next one.
// Sources: RFC 9110 sections 10.2.3 (Retry-After) and 15, RFC 6585 section 4, RFC 8470 section 5.2.
import type { HttpResult } from './http.ts';

/**
 * accepted: 2xx. refused: this request will never be accepted. unavailable: the service cannot be reached or asks for
 * patience. misdirected: the credentials, proxy or address are wrong, for every request alike. failed: the service
 * broke while it had the request, which may or may not be the cause.
 */
export type HttpVerdict = 'accepted' | 'refused' | 'unavailable' | 'misdirected' | 'failed';

const UNAVAILABLE: readonly number[] = [408, 425, 429, 502, 503, 504];
const MISDIRECTED: readonly number[] = [401, 407, 421, 511];
/** A wrong clock or a slip on the server must not silence a sender for days. */
const LONGEST_ASKED_MS = 3_600_000;

export function verdictOf({ status, failure, headers }: HttpResult): HttpVerdict {
  if (status === null) return failure === 'cut' ? 'failed' : failure === 'unreachable' ? 'unavailable' : 'misdirected';
  if (status >= 200 && status < 300) return 'accepted';
  if (UNAVAILABLE.includes(status) || headers['retry-after'] !== undefined) return 'unavailable';
  // A captive portal answers everything with a redirect.
  if (MISDIRECTED.includes(status) || status < 400) return 'misdirected';
  return status >= 500 ? 'failed' : 'refused';
}

/** The wait that Retry-After asks for, as seconds or as a date; 0 if there is none. */
export function retryAfterMs({ headers }: HttpResult, nowMs: number): number {
  const asked = headers['retry-after']?.trim() ?? '';
  // Counted from the server's own Date, since a box without a battery may not know the time.
  const ms = /^\d+$/.test(asked) ? Number(asked) * 1000 : httpDate(asked) - (httpDate(headers.date ?? '') || nowMs);
  return ms > 0 ? Math.min(ms, LONGEST_ASKED_MS) : 0;
}

/** NaN if invalid. The asctime form names no zone and means GMT. */
function httpDate(text: string): number {
  return /^[A-Z][a-z]{2}/.test(text) ? Date.parse(/GMT$/.test(text) ? text : `${text} GMT`) : Number.NaN;
}
