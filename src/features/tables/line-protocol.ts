// Writes a row as one line of InfluxDB's line protocol, in a form that all its servers read alike.
// Source: https://docs.influxdata.com/influxdb/v2/reference/syntax/line-protocol/.
//
//   measurement,tag=text,tag=text field=1.5,field="text",field=true nanoseconds

import { isNumberText, KEY_TAG, type RowValue, TIME, TOPIC_TAG, withoutClosingNul } from '../../core/base/row.ts';
import { cutText } from '../../core/base/text/cut.ts';
import { timeInUtc } from '../../core/mqtt/time-value.ts';
import type { ParsedRow } from './binder.ts';
import { RowError } from './database.ts';
import type { FieldType, FieldTypes, FieldValue } from './field-types.ts';
import { isDouble, textOf } from './fit.ts';
import type { Notices } from './notices.ts';
import { FieldSpreader } from './spread.ts';
import { serialOf } from './times.ts';

const NS_PER_MS = 1_000_000;
const NS_DIGITS = 6;
/** Nanoseconds of 64 bits reach from 1677 to 2262. */
const MAX_TIME_MS = 9_223_372_036_853;
/** In a row that does not say whose its time is, one this close to the arrival is the rule's `now`. */
const NOW_MS = 1000;
const SHOWN_CHARACTERS = 40;
/** FULLWIDTH REVERSE SOLIDUS, which no parser takes for an escape. */
const HARMLESS_BACKSLASH = '\uff3c';

/** A member of a row: where it is, and the text before its value. */
type Member = readonly [index: number, prefix: string];

/** What follows from the names of the members that the rule has written. Those of "*" are all fields. */
interface LineShape {
  readonly names: readonly string[];
  /** In the order of their names, which spares the server sorting them. */
  readonly tags: readonly Member[];
  /** By index, whether a member is a tag or the time. */
  readonly isNoField: readonly boolean[];
  /** -1 if the row has no time of its own. */
  readonly time: number;
  /** The index of TOPIC_TAG or KEY_TAG, or -1, and the name of that tag. */
  readonly added: number;
  readonly addedTag: string | null;
}

const NO_SHAPE: LineShape = { names: [], tags: [], isNoField: [], time: -1, added: -1, addedTag: null };

export class LineEncoder {
  private readonly measurement: string;
  private readonly tags: readonly string[];
  private readonly types: FieldTypes;
  private readonly notices: Notices;
  private readonly spreader: FieldSpreader;
  private shape = NO_SHAPE;
  /** The tags that rows have got beside those of the table, and the ones among them that the server has as fields. */
  private readonly addedTags = new Set<string>();
  private readonly takenTags = new Set<string>();

  constructor(measurement: string, tags: readonly string[], types: FieldTypes, notices: Notices) {
    this.measurement = measurement.replace(/[, ]/g, '\\$&');
    this.tags = tags;
    this.types = types;
    this.notices = notices;
    this.spreader = new FieldSpreader(tags, types);
  }

  /** If version 3 has a field with the name of a tag that we add, the tag goes beside it. False if it has none. */
  keepFields(conflicts: ReadonlyMap<string, FieldType>): boolean {
    const taken = [...this.addedTags].filter((tag) => conflicts.has(tag) && !this.takenTags.has(tag));
    for (const tag of taken) this.takenTags.add(tag);
    this.shape = NO_SHAPE;
    return taken.length > 0;
  }

  /** null if the row has no field. Throws RowError if its time is none. */
  lineOf(given: ParsedRow): string | null {
    const { spreader } = this;
    const row = spreader.spread(given);
    const { names, values } = row;
    const shape = this.shapeOf(given.names);
    const time = nanosecondsOf(row, shape.time);
    const fields: string[] = [];
    const overflow: number[] = [];
    for (let i = 0; i < names.length; i++) {
      const isNamed = i < shape.names.length;
      if (isNamed && shape.isNoField[i]) continue;
      // Version 3 takes no field with the name of a tag.
      const value = names[i] === shape.addedTag && values[i] === values[shape.added] ? null : this.valueOf(row, i);
      if (value !== null && !this.addField(fields, names[i], value, names, isNamed || spreader.hasRoom))
        overflow.push(i);
    }
    if (overflow.length > 0) {
      const [field, text] = spreader.overflowOf(row, overflow);
      this.notices.once('TAB-FIELDS', { field });
      this.addField(fields, field, text, names, true);
    }
    if (fields.length === 0) return null;
    let series = this.measurement;
    for (const [i, prefix] of shape.tags) {
      const value = values[i];
      const text = value === null ? '' : plainText(value);
      if (text !== '') series += prefix + escapeName(text);
    }
    // Unlike a template, this makes one flat text, whose pieces need not live until the batch is answered.
    return [series, fields.join(','), time].join(' ');
  }

  /** False if the value needs a new field, and may not add one. */
  private addField(
    fields: string[],
    column: string,
    value: FieldValue,
    names: readonly string[],
    mayAdd: boolean,
  ): boolean {
    const { types, notices } = this;
    const isNewText = typeof value === 'string' && types.typeOf(column) === undefined;
    const field = types.fieldFor(column, value, names, mayAdd);
    // The batch is encoded again once the server has answered.
    if (types.hasQuestion) return true;
    if (field === null) return false;
    const { name, type, prefix } = field;
    if (name !== column) notices.once('TAB-BESIDE', { column, field: name });
    if (isNewText && !types.isText(column) && numberIn(value) !== null) notices.once('TAB-QUOTED', { column });
    if (type === 'float' && typeof value === 'bigint' && !isDouble(value)) notices.once('TAB-ROUNDED', { column });
    fields.push(prefix + literalOf(value, type));
    return true;
  }

  /** null if the point has no such field. */
  private valueOf({ names, values, sorts }: ParsedRow, i: number): FieldValue | null {
    const given = values[i];
    const type = typeof given === 'string' ? this.types.typeOf(names[i]) : undefined;
    // A field of text takes a word such as "none" as it is. But that word must not make a field one of text.
    if (given === null || (sorts[i] === 'null' && type !== 'string')) return null;
    if (typeof given === 'boolean') return given;
    if (typeof given === 'number' || typeof given === 'bigint') return Number.isFinite(Number(given)) ? given : null;
    const text = plainText(given);
    // Text that looks like a number may be an id or a colour, unless its field says otherwise.
    const number =
      typeof given === 'string' && type !== 'string' && !this.types.isText(names[i]) ? numberIn(text) : null;
    return number !== null && this.types.holdsNumbers(names[i]) ? number : text;
  }

  private shapeOf(names: readonly string[]): LineShape {
    const { shape, tags } = this;
    if (shape.names.length === names.length && shape.names.every((name, i) => name === names[i])) return shape;
    const time = names.findIndex((name) => name.toLowerCase() === TIME);
    const added = names.findIndex((name) => name === TOPIC_TAG || name === KEY_TAG);
    const addedTag = added < 0 ? null : this.nameOfTag(names[added], names);
    const own = tags.filter((tag) => names.includes(tag) && tag !== addedTag);
    this.shape = {
      names,
      tags: [...own, ...(addedTag === null ? [] : [addedTag])]
        .sort()
        .map((tag) => [own.includes(tag) ? names.indexOf(tag) : added, `,${escapeName(tag)}=`]),
      isNoField: names.map((name, i) => i === time || i === added || tags.includes(name)),
      time,
      added,
      addedTag,
    };
    return this.shape;
  }

  private nameOfTag(member: string, names: readonly string[]): string {
    const [tag, beside] = member === TOPIC_TAG ? ['topic', 'topic_tag'] : ['key', 'key_tag'];
    const isTaken = this.takenTags.has(tag) || (member === KEY_TAG && names.includes(tag));
    if (!isTaken) this.addedTags.add(tag);
    return isTaken ? beside : tag;
  }
}

/** The number that a device has sent in quotes. null also for more digits than a float has, which are an id. */
function numberIn(text: string): number | null {
  if (!isNumberText(text) || !Number.isFinite(Number(text))) return null;
  return /^\s*[-+]?\d{16,}\s*$/.test(text) && !isDouble(BigInt(text.trim())) ? null : Number(text);
}

function literalOf(value: FieldValue, type: FieldType): string {
  if (typeof value === 'string') return `"${onOneLine(value).replace(/["\\]/g, '\\$&')}"`;
  if (type === 'integer' || type === 'unsigned') return `${BigInt(value)}${type[0]}`;
  return String(type === 'float' ? Number(value) : value);
}

function plainText(value: Exclude<RowValue, null>): string {
  return textOf(typeof value === 'string' ? (withoutClosingNul(value) ?? Buffer.from(value)) : value);
}

/** The protocol has no escape for a line break, and what follows one would be read as a point of its own. */
function onOneLine(text: string): string {
  return text.replaceAll('\n', '\\n').replaceAll('\r', '\\r');
}

/** For tags and the names of fields. The servers disagree about a backslash before a separator, so none is sent. */
export function escapeName(text: string): string {
  if (!/[\\, =\r\n]/.test(text)) return text;
  return onOneLine(text)
    .replace(/\\(?=[, =]|$)/g, HARMLESS_BACKSLASH)
    .replace(/[, =]/g, '\\$&');
}

/**
 * Points with the same tags and time overwrite each other. So a time of arrival gets the row's serial as its digits
 * below the millisecond, which are the same at each attempt. A time that the rule supplies stays exact.
 */
function nanosecondsOf({ values, sorts, jobId, timeMs, shownMs, isNow }: ParsedRow, at: number): string {
  const own = at < 0 || sorts[at] === 'null' ? null : values[at];
  if (own === null) return joined(timeMs, serialOf(jobId) % NS_PER_MS);
  if (own instanceof Date) {
    const isArrival = isNow ?? Math.abs(own.getTime() - shownMs) < NOW_MS;
    return joined(own.getTime(), isArrival ? serialOf(jobId) % NS_PER_MS : 0);
  }
  const utc = typeof own === 'object' || typeof own === 'boolean' ? null : timeInUtc(own, timeMs);
  if (utc === null) {
    const shown = cutText(textOf(own), SHOWN_CHARACTERS);
    throw new RowError('refused', `${shown} is no time: ISO 8601 expected, or seconds or milliseconds since 1970`);
  }
  const belowMs = /\.\d{3}(\d{0,6})/.exec(utc)?.[1] ?? '';
  return joined(Date.parse(utc), Number(belowMs.padEnd(NS_DIGITS, '0')));
}

function joined(ms: number, ns: number): string {
  if (!(Math.abs(ms) <= MAX_TIME_MS)) throw new RowError('refused', 'its time is not within the years 1678 to 2261');
  const whole = Math.floor(ms);
  return whole > 0
    ? whole + String(ns).padStart(NS_DIGITS, '0')
    : String(BigInt(whole) * BigInt(NS_PER_MS) + BigInt(ns));
}
