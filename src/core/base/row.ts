// A row on its way from a rule to a table: a JSON object with a member for each column. Queues store rows in this form,
// so it may only be extended. Pure.
//
// Values that JSON lacks are objects with one member: {"$bytes":"<base64>"} and {"$time":"<ISO 8601>"}. An object of
// the message that could be taken for one of these is wrapped in {"$json":...}. A word for a missing value is wrapped
// in {"$text":...} if the rule says that its column holds text. {"$missing":true} is a NULL that an expression has made
// of such a word. In the column `time`, "now" beside "$time" tells the rule's clock from a device's time.
//
// A message of which no row could be made is a list: the reason, and the payload as a member. It becomes a dead letter.
import { isUtf8 } from 'node:buffer';
import { isRecord, parseJson, writeJson } from './text/json.ts';

/** The columns that a table fills itself. A rule may supply only the time. */
export const JOB_ID = 'job_id';
export const TIME = 'time';
/** The member whose own members become fields of a point in InfluxDB. */
export const SPREAD = '*';
export const ROW_ID = 'rowid';
/** The member that InfluxDB gets as the tag `topic`. No rule can give a column of InfluxDB such a name. */
export const TOPIC_TAG = '_topic';
/** Likewise for the tag `key`. No row has both. */
export const KEY_TAG = '_key';

/** An object or a list, as its JSON text. */
export class JsonValue {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

export const MISSING_MEMBER = '{"$missing":true}';

/** A bigint is an integer beyond 2^53. */
export type RowValue = null | boolean | number | bigint | string | Uint8Array | Date | JsonValue;

/** In lower case: those that pandas reads as missing, and the two states of Home Assistant. */
const MISSING: ReadonlySet<string> = new Set([
  ...['', '#n/a', '#n/a n/a', '#na', '-1.#ind', '-1.#qnan', '-nan', '1.#ind', '1.#qnan', '<na>', 'n/a', 'na', 'nan'],
  ...['none', 'null', 'unavailable', 'unknown'],
]);
const MISSING_CHARACTERS = 32;

/** Whether the text is a word for a missing value. */
export function isMissing(text: string): boolean {
  return text.length < MISSING_CHARACTERS && MISSING.has(withoutClosingNul(text)?.trim().toLowerCase() ?? text);
}

/**
 * The member for the value of an expression. Throws if it has no JSON form.
 * @param isText the expression is meant to give text
 */
export function writeRowValue(value: unknown, isText = false): string {
  const json = writeJson(value);
  if (isText && typeof value === 'string' && isMissing(value)) return `{"$text":${json}}`;
  if (typeof value !== 'object') return json;
  if (value instanceof Uint8Array) return `{"$bytes":${json}}`;
  if (value instanceof Date) return `{"$time":${json}}`;
  return json.startsWith('{"$') ? `{"$json":${json}}` : json;
}

export function writeRowTime(time: Date, isNow: boolean): string {
  return `{"$time":${writeJson(time)},"now":${isNow}}`;
}

export function withTag(row: string, tag: typeof TOPIC_TAG | typeof KEY_TAG, text: string): string {
  return `${row.slice(0, -1)},"${tag}":${writeJson(text)}}`;
}

/** A member as it was written. `name` differs from its column only within SPREAD. */
export interface RowMember {
  readonly column: string;
  readonly name: string;
  readonly json: string;
}

/**
 * The value of SPREAD.
 * @param written gets its members, unless this throws
 */
export function writeRowFields(
  fields: Iterable<readonly [unknown, unknown]>,
  written: RowMember[] | null = null,
): string {
  const members: RowMember[] = [];
  let json = '';
  for (const [key, value] of fields) {
    const [name, member] = [String(key), writeRowValue(value)];
    if (written !== null) members.push({ column: SPREAD, name, json: member });
    json += `${json === '' ? '' : ','}${writeJson(name)}:${member}`;
  }
  for (const member of members) written?.push(member);
  return `{${json}}`;
}

export function isNullMember(json: string): boolean {
  return json === 'null' || json === MISSING_MEMBER;
}

/** Whether writeRowTime() has made the member of the rule's clock. */
export function isNowMember(json: string): boolean {
  return json.endsWith(',"now":true}');
}

/**
 * The name of a field that a device has chosen: itself, or else NAME_field, NAME_field2 and so on.
 * @param count the names so far. After 9 the numbers go on from there, so that many equal names take no quadratic time.
 */
export function freeName(name: string, count: number, isTaken: (name: string) => boolean): string {
  let free = name;
  for (let n = 1; isTaken(free); n = n === 9 ? n + count : n + 1) free = `${name}_field${n === 1 ? '' : n}`;
  return free;
}

export function writeFailedRow(reason: string, payload: Buffer): string {
  return `[${writeJson(reason)},${writeRowValue(asSent(payload))}]`;
}

/** Whether writeFailedRow() has made these bytes. */
export function isFailedRow(row: Uint8Array): boolean {
  return row[0] === '['.charCodeAt(0);
}

/** The members of a row. Throws with the reason if the text is none. */
export function parseRow(text: string): Readonly<Record<string, unknown>> {
  const row = parseJson(text);
  if (isRecord(row)) return row;
  throw new Error(Array.isArray(row) && typeof row[0] === 'string' ? row[0] : 'the message is no row');
}

type Members = Readonly<Record<string, unknown>>;

/** The members that the rule has named, and those of SPREAD. */
export function splitRow(row: Members): readonly [written: Members, spread?: Members] {
  if (!(SPREAD in row)) return [row];
  const { [SPREAD]: spread, ...written } = row;
  return isRecord(spread) ? [written, spread] : [written];
}

export function readRowValue(member: unknown): RowValue {
  if (typeof member !== 'object' || member === null) return member as RowValue;
  const json = writeJson(member);
  if (!json.startsWith('{"$') || !isRecord(member)) return new JsonValue(json);
  if (typeof member.$bytes === 'string') return Buffer.from(member.$bytes, 'base64');
  if (member.$missing === true) return null;
  if (typeof member.$text === 'string') return member.$text;
  if (typeof member.$time === 'string') return new Date(member.$time);
  return new JsonValue(writeJson(member.$json ?? member));
}

/** A payload as it was sent: text if it is UTF-8, otherwise a copy of its bytes. */
export function asSent(payload: Buffer): string | Uint8Array {
  return isUtf8(payload) ? payload.toString() : Uint8Array.from(payload);
}

/**
 * Text without the NULs with which a device written in C closes it. null if it is binary data that happens to be valid
 * UTF-8: it has a NUL, and is not otherwise printable.
 */
export function withoutClosingNul(text: string): string | null {
  const end = text.indexOf('\0');
  if (end < 0) return text;
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i);
    const isPrintable = code >= 0x20 || code === 0x09 || code === 0x0a || code === 0x0d;
    if (i < end ? !isPrintable : code !== 0) return null;
  }
  return text.slice(0, end);
}

/** Whether the text is a decimal number, as devices send in quotes. */
export function isNumberText(text: string): boolean {
  return /^\s*[-+]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[-+]?\d+)?\s*$/i.test(text);
}
