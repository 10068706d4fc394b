// The JSON form of a message: its one writer and its one reader, for frames with `payload = json`, the rep bridge and
// recordings. Pure. Source: docs/reference/message-json.md.
//
//   {"topic":"a/b","qos":1,"retain":false,"time":1780000000000,"properties":{"content_type":"x"},"payload":"text"}
//
// The reader takes every spelling that any writer has used. It names the members that it has no use for instead of
// refusing them, because programs have always been free to send members of their own.
import { isUtf8 } from 'node:buffer';
import { strictBase64 } from '../base/bytes/base64.ts';
import { PLAUSIBLE_MS } from '../base/clock.ts';
import { cutText } from '../base/text/cut.ts';
import { isRecord, parseJson } from '../base/text/json.ts';
import { jsonProblem } from '../base/text/json-error.ts';
import { compact, memberOf } from '../base/text/json-source.ts';
import { type ArrivalTime, givenTime, LATEST_MS } from './arrival-time.ts';
import { MESSAGE_PROPERTIES, unmetRequirement } from './message-property.ts';
import type { Qos } from './packet.ts';
import { type Properties, type PropertyRow, spelled } from './property.ts';

type Members = Readonly<Record<string, unknown>>;

/** What `metadata` adds to a message. */
export interface MessageMetadata {
  /** null if it is unknown. */
  readonly timeMs: number | null;
  readonly properties: Properties | null;
}

/** A message as it was read. Members that were absent are null. */
export interface ReadMessage {
  readonly topic: string | null;
  readonly payload: Uint8Array;
  readonly qos: Qos | null;
  readonly retain: boolean | null;
  readonly time: ArrivalTime | null;
  readonly properties: Properties | null;
  /** The names of the members that had no effect. */
  readonly ignored: readonly string[];
}

const PROPERTY_ROWS = new Map(MESSAGE_PROPERTIES.map((row) => [spelled(row.key, '_'), row]));
/** The members that are always used, and those with which a recording describes a message. */
const KNOWN = new Set(['topic', 'qos', 'retain', 'payload', 'at', 'from', 'username', 'bytes']);
/** Limits on the names that are reported, which a peer chooses. */
const MOST_NAMES = 8;
const NAME_CHARACTERS = 64;

// ---- writing

/**
 * Without metadata, the text has the members and the spelling of bytes that its place was released with.
 * @param extent the metadata, or else the place: a frame, or a row in the answer of a rep bridge
 */
export function writeMessageJson(
  { topic, qos, retain }: { readonly topic: string; readonly qos: Qos; readonly retain: boolean },
  payload: Uint8Array,
  extent: MessageMetadata | 'frame' | 'row',
): string {
  const isText = isUtf8(payload);
  const text = bufferOf(payload).toString(isText ? 'utf8' : 'base64');
  if (extent === 'frame')
    return JSON.stringify({ topic, qos, retain, payload: text, encoding: isText ? undefined : 'base64' });
  const name = isText ? 'payload' : 'payload_base64';
  if (extent === 'row') return JSON.stringify({ topic, [name]: text, qos });
  const properties = writeProperties(extent.properties);
  return JSON.stringify({ topic, qos, retain, time: extent.timeMs ?? undefined, properties, [name]: text });
}

/** The member `properties`. */
export function writeProperties(properties: Properties | null): Record<string, unknown> {
  const members: Record<string, unknown> = {};
  if (properties === null) return members;
  for (const [name, { key }] of PROPERTY_ROWS) {
    const value = properties[key];
    if (value !== undefined) members[name] = value instanceof Uint8Array ? bufferOf(value).toString('base64') : value;
  }
  return members;
}

function bufferOf(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
}

// ---- reading

/** The members of a JSON object, or what is wrong with the text. */
export function parseMembers(text: string): Members | string {
  const value = parseJson(text, false);
  if (value === undefined) return jsonProblem(text);
  return isRecord(value) ? value : 'it is not a JSON object';
}

export function hasPayload(members: Members): boolean {
  return members.payload !== undefined || typeof members.payload_base64 === 'string';
}

/**
 * A text in place of the message says what is wrong with it.
 * @param source what the members were parsed from
 */
export function readMessageJson(members: Members, source: Uint8Array): ReadMessage | string {
  const { topic = null, qos = null, retain = null, time = null, properties: given = null, ...rest } = members;
  if (topic !== null && typeof topic !== 'string') return 'topic must be a text';
  if ((qos !== null && qos !== 0 && qos !== 1 && qos !== 2) || (retain !== null && typeof retain !== 'boolean'))
    return 'qos must be 0, 1 or 2, retain true or false';
  const ignored = Object.keys(rest).filter((name) => !KNOWN.has(name) && !PAYLOAD_MEMBERS.has(name));
  const payload = readPayload(members, source, ignored);
  if (typeof payload === 'string') return payload;
  const properties = isRecord(given) ? readProperties(given, ignored) : null;
  if (typeof properties === 'string') return properties;
  if (given !== null && !isRecord(given)) ignored.push('properties');
  const arrived = readTime(time);
  if (time !== null && arrived === null) ignored.push('time');
  return { topic, payload, qos, retain, time: arrived, properties, ignored };
}

/** null unless it is a plausible time in milliseconds: one in seconds must not become a day in 1970. */
export function readTime(time: unknown): ArrivalTime | null {
  return typeof time === 'number' && time >= PLAUSIBLE_MS && time < LATEST_MS ? givenTime(Math.floor(time)) : null;
}

const PAYLOAD_MEMBERS = new Set(['payload_base64', 'encoding']);

/** The payload alone, or what is wrong with it. Adds the members that it has no use for to `ignored`. */
export function readPayload(members: Members, source: Uint8Array, ignored: string[] | null = null): Buffer | string {
  const { payload, payload_base64: base64 = null, encoding = null } = members;
  if (encoding !== null && encoding !== 'base64') ignored?.push('encoding');
  if (base64 !== null) {
    const bytes = typeof base64 === 'string' ? strictBase64(base64) : null;
    if (payload === undefined || payload === null) return bytes ?? 'payload_base64 must be base64';
    // A recording has both, and its text lacks a byte order mark. If they differ otherwise, the text was edited.
    if (bytes !== null && new TextDecoder().decode(bytes) === payload) return bytes;
    ignored?.push('payload_base64');
  }
  if (payload === undefined) return 'payload or payload_base64 is required';
  if (encoding === 'base64') return (typeof payload === 'string' && strictBase64(payload)) || 'payload must be base64';
  return typeof payload === 'string' ? Buffer.from(payload) : compact(memberOf(bufferOf(source), 'payload'));
}

/** The member `properties`, or what is wrong with it; null if it has none. Adds unknown names to `ignored`. */
export function readProperties(members: Members, ignored: string[] | null = null): Properties | string | null {
  let properties: Properties | null = null;
  for (const [name, member] of Object.entries(members)) {
    const row = PROPERTY_ROWS.get(name);
    if (row === undefined) ignored?.push(`properties.${name}`);
    if (row === undefined || member === null) continue;
    const value = propertyValue(row, member);
    const requirement = unmetRequirement(row, value);
    if (requirement !== null)
      return `properties.${name} must be ${row.type === 'binary' ? 'base64 of ' : ''}${requirement}`;
    properties = Object.assign(properties ?? {}, { [row.key]: value });
  }
  return properties;
}

function propertyValue({ type }: PropertyRow, member: unknown): unknown {
  if (type === 'pair' && isRecord(member)) return Object.entries(member);
  return type === 'binary' && typeof member === 'string' ? strictBase64(member) : member;
}

/** The first of the ignored names, shortened for an answer or a line of the log. */
export function shownNames(ignored: readonly string[]): string[] {
  return ignored.slice(0, MOST_NAMES).map((name) => cutText(name, NAME_CHARACTERS));
}
