// Extracts a number from a payload: the whole payload, or one JSON field. Used for series of recorded messages
// (recordings.ts) and for sparklines of recent values. Pure; input size is bounded.
import { jsonAt, parseJson } from '../../core/base/text/json.ts';

/** Longer payloads are not read. */
const MOST_BYTES = 65_536;
const NUMBER = /^\s{0,8}[-+]?(?:\d{1,32}(?:\.\d{0,32})?|\.\d{1,32})(?:[eE][-+]?\d{1,3})?\s{0,8}$/;

/** @param field path into a JSON payload, "a.b.0"; "" = the whole payload. Returns null unless finite. */
export function numberIn(payload: Uint8Array, field: string): number | null {
  if (payload.length === 0 || payload.length > MOST_BYTES) return null;
  const text = Buffer.from(payload.buffer, payload.byteOffset, payload.byteLength).toString();
  if (field === '') return NUMBER.test(text) ? finite(Number(text)) : null;
  const value = jsonAt(parseJson(text, false), field.split('.'));
  if (typeof value === 'boolean') return value ? 1 : 0;
  return typeof value === 'number' ? finite(value) : null;
}

function finite(value: number): number | null {
  return Number.isFinite(value) ? value : null;
}
