// JSON with exact integers. Integers too large for a double become bigint if they fit in 64 bits, and are written back
// unchanged. Cost is bounded by input length. Source: RFC 8259 (6. Numbers: interoperability ends at 2^53).
import { hasManyShapes, readJson } from './json-reader.ts';

/** Digit count at which an integer may exceed 2^53. */
const LONG_DIGITS = 16;

/** Values of a stranger's JSON that are read unless configured otherwise: the costliest take a microsecond each. */
export const MOST_VALUES = 20_000;

/**
 * Whether a JSON array or object in UTF-8 holds more than `most` values, at any depth. Names count as values, and so
 * does the inside of an empty one. False for any other text. O(n).
 */
export function hasMoreValues(bytes: Uint8Array, most = MOST_VALUES): boolean {
  if (bytes.length <= most) return false;
  let i = 0;
  while (i < bytes.length && bytes[i] <= 0x20) i++;
  if ((bytes[i] !== 0x5b && bytes[i] !== 0x7b) || !hasMoreMarks(bytes, most)) return false;
  let count = 0;
  for (; i < bytes.length && count <= most; i++) {
    const byte = bytes[i];
    if (byte === 0x2c || byte === 0x3a || byte === 0x5b || byte === 0x7b) count++;
    else if (byte === 0x22) for (i++; i < bytes.length && bytes[i] !== 0x22; i++) if (bytes[i] === 0x5c) i++;
  }
  return count > most;
}

/** Counts the marks that begin a value, also within strings. This fast search spares most texts the exact count. */
function hasMoreMarks({ buffer, byteOffset, length }: Uint8Array, most: number): boolean {
  const bytes = Buffer.from(buffer, byteOffset, length);
  let count = 0;
  for (const mark of [0x2c, 0x3a, 0x5b, 0x7b])
    for (let at = bytes.indexOf(mark); at >= 0 && count <= most; at = bytes.indexOf(mark, at + 1)) count++;
  return count > most;
}

/** The work that a bridge spends on one document, in plain values. Two million take about a tenth of a second. */
const MOST_WORK = 2_000_000;
/** An array, an object or a member's name, and an integer that is kept exact, in plain values. */
const STRUCTURE_WORK = 10;
const LONG_INTEGER_WORK = 50;
/** A member's name that was not seen shortly before: V8 has to store it and to change the object's shape. */
const NEW_NAME_WORK = 150;
const RECENT_NAMES = 1024;
/** The most work that one byte can stand for. */
const BYTE_WORK = 32;

/**
 * Whether a JSON document in UTF-8 is too large for a bridge to parse. It is weighed by cost, so that long series of
 * samples pass. O(n), and builds nothing.
 */
export function isTooCostly(bytes: Uint8Array): boolean {
  if (bytes.length * BYTE_WORK <= MOST_WORK) return false;
  const recent = new Int32Array(RECENT_NAMES);
  /** FNV-1a of the last string. */
  let hash = 0;
  let work = 0;
  let digits = 0;
  for (let i = 0; i < bytes.length && work <= MOST_WORK; i++) {
    const byte = bytes[i];
    if (byte >= 0x30 && byte <= 0x39) {
      if (++digits === LONG_DIGITS) work += LONG_INTEGER_WORK;
      continue;
    }
    // The digits of a fraction do not make an integer.
    digits = byte === 0x2e ? LONG_DIGITS : 0;
    if (byte === 0x5b || byte === 0x7b || byte === 0x3a) work += STRUCTURE_WORK;
    else if (byte === 0x2c) work++;
    else if (byte === 0x22) {
      for (hash = 0x811c9dc5 | 0, i++; i < bytes.length && bytes[i] !== 0x22; i++) {
        if (bytes[i] === 0x5c) i++;
        hash = Math.imul(hash ^ bytes[i], 0x01000193);
      }
    }
    if (byte !== 0x3a || recent[hash & (RECENT_NAMES - 1)] === hash) continue;
    recent[hash & (RECENT_NAMES - 1)] = hash;
    work += NEW_NAME_WORK;
  }
  return work > MOST_WORK;
}

/** Like join(','), which would copy a long text once for each level that it is nested in. */
export function withCommas(parts: readonly string[]): string {
  return parts.length === 0 ? '' : parts.reduce((all, part) => `${all},${part}`);
}

function isDigitAt(text: string, at: number): boolean {
  return at >= 0 && at < text.length && (text.charCodeAt(at) - 0x30) >>> 0 <= 9;
}

/** Whether LONG_DIGITS digits in a row occur outside a fraction. A regex takes tens of milliseconds a megabyte. */
function hasLongDigits(text: string): boolean {
  // Such a row cannot lie between two of these positions.
  for (let at = LONG_DIGITS - 1; at < text.length; at += LONG_DIGITS) {
    if (!isDigitAt(text, at)) continue;
    let start = at;
    while (isDigitAt(text, start - 1)) start--;
    while (isDigitAt(text, at)) at++;
    if (at - start >= LONG_DIGITS && text[start - 1] !== '.') return true;
  }
  return false;
}

/**
 * Parses JSON; returns undefined if it is invalid. The last duplicate key wins, as in JSON.parse.
 * @param long false if a double will do for a long integer
 */
export function parseJson(text: string, long = true): unknown {
  try {
    const exact = long && hasLongDigits(text);
    return exact || hasManyShapes(text) ? readJson(text, exact) : (JSON.parse(text) as unknown);
  } catch {
    return undefined;
  }
}

/**
 * Serializes a value from parseJson(), or one built from such values. NaN and the infinities become null. Throws for
 * anything else that has no JSON form.
 */
export function writeJson(value: unknown): string {
  switch (typeof value) {
    case 'string':
      return quote(value);
    case 'number':
      if (!Number.isFinite(value)) return 'null';
      return Object.is(value, -0) ? '0' : String(value);
    case 'bigint':
    case 'boolean':
      return String(value);
    case 'object':
      return value === null ? 'null' : writeObject(value);
    default:
      throw new Error(`a ${typeof value} has no JSON form`);
  }
}

/** Strings up to this length are scanned character by character. */
const SHORT_TEXT = 64;

/** Quotes a string; short ones that need no escaping bypass JSON.stringify. */
function quote(text: string): string {
  if (text.length > SHORT_TEXT) return JSON.stringify(text);
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i);
    if (code < 0x20 || code === 0x22 || code === 0x5c || code >= 0xd800) return JSON.stringify(text);
  }
  return `"${text}"`;
}

function writeObject(value: object): string {
  if (Array.isArray(value)) return `[${withCommas(value.map(writeJson))}]`;
  if (value instanceof Uint8Array) return JSON.stringify(Buffer.from(value).toString('base64'));
  if (value instanceof Date) return JSON.stringify(value.toISOString());
  if (value instanceof Map)
    return `{${[...value].map(([key, item]) => `${JSON.stringify(String(key))}:${writeJson(item)}`).join(',')}}`;
  // Expression numbers and durations override valueOf(); a data field of that name is not a function.
  if (typeof value.valueOf === 'function' && value.valueOf !== Object.prototype.valueOf) {
    const plain: unknown = value.valueOf();
    return typeof plain === 'bigint' ? String(plain) : JSON.stringify(String(value));
  }
  // Object.entries() takes three times as long for a hash table.
  return `{${withCommas(Object.keys(value).map((key) => `${quote(key)}:${writeJson(Reflect.get(value, key))}`))}}`;
}

/** The value at `path` (own properties, keys of a Map and array indexes), or undefined. */
export function jsonAt(value: unknown, path: readonly string[]): unknown {
  let at = value;
  for (const name of path) {
    if (at instanceof Map) at = at.get(name);
    else if (typeof at !== 'object' || at === null || !Object.hasOwn(at, name)) return undefined;
    else at = (at as Readonly<Record<string, unknown>>)[name];
  }
  return at;
}

/**
 * Characters that JSON does not escape but terminals or viewers interpret: DEL and C1, line separators, bidirectional
 * and zero-width controls.
 */
const ODD = /[\u007f-\u009f\u061c\u200b-\u200f\u2028-\u202e\u2060-\u2069\ufeff]/g;

/** Escapes those characters in a line of JSON. */
export function escapeControls(line: string): string {
  return line.replace(ODD, (c) => `\\u${c.charCodeAt(0).toString(16).padStart(4, '0')}`);
}

/** Whether a parsed value is an object with named members: neither null nor an array. */
export function isRecord(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}
