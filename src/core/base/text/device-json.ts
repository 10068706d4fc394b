// JSON as devices write it. Rules and the charts of recorded messages both read a payload this way. Pure.
import { withoutClosingNul } from '../row.ts';
import { parseJson } from './json.ts';
import { isBareNonNumber, readJson } from './json-reader.ts';

export const BEGINS_LIKE_JSON = /^\s*[{[]/;
export const MAY_HAVE_NON_NUMBER = /nan|inf/i;

/** The text without the NUL with which a program in C closes it. */
export function withoutNul(text: string): string {
  return text.endsWith('\0') ? (withoutClosingNul(text) ?? text) : text;
}

/**
 * Also reads what Python and C write for a float that JSON lacks. Undefined if the text is not JSON even then.
 * @param nonNumber stands for NaN and the infinities
 */
export function parseDeviceJson(text: string, nonNumber: string | null = null): unknown {
  const value = parseJson(text);
  if (value !== undefined) return value;
  // A log line with "info" must not cost an exception.
  const mayBeJson = BEGINS_LIKE_JSON.test(text) ? MAY_HAVE_NON_NUMBER.test(text) : isBareNonNumber(text);
  try {
    return mayBeJson ? readJson(text, true, nonNumber) : undefined;
  } catch {
    return undefined;
  }
}
