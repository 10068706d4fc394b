// Extracts a number from a payload, as rules read it: the whole payload, or one JSON field. Used for series of recorded
// messages (recordings.ts). Pure; input size is bounded.
import { isNumberText } from '../../core/base/row.ts';
import { parseDeviceJson, withoutNul } from '../../core/base/text/device-json.ts';
import { jsonAt } from '../../core/base/text/json.ts';

/** Longer payloads are not read. */
const MOST_BYTES = 65_536;

/** @param field path into a JSON payload, "a.b.0"; "" = the whole payload. Returns null unless finite. */
export function numberIn(payload: Uint8Array, field: string): number | null {
  if (payload.length === 0 || payload.length > MOST_BYTES) return null;
  const text = withoutNul(Buffer.from(payload.buffer, payload.byteOffset, payload.byteLength).toString());
  const json = parseDeviceJson(text);
  const value = field === '' ? (json ?? text) : jsonAt(json, field.split('.'));
  const isNumeric =
    typeof value === 'string' ? isNumberText(value) : ['number', 'bigint', 'boolean'].includes(typeof value);
  return isNumeric && Number.isFinite(Number(value)) ? Number(value) : null;
}
