// Writes a row as one line of InfluxDB's line protocol, in a form that all its servers read alike. Pure.
// Source: https://docs.influxdata.com/influxdb/v2/reference/syntax/line-protocol/.
//
//   measurement,tag=text,tag=text field=1.5,field="text",field=true nanoseconds
import { cutText } from '../../base/text/cut.ts';
import { type RowValue, TIME, withoutClosingNul } from '../../formats/row.ts';
import { timeInUtc } from '../../mqtt/time-value.ts';
import type { ParsedRow } from './binder.ts';
import { RowError } from './database.ts';
import { isDouble, textOf } from './fit.ts';
import { serialOf } from './times.ts';

const NS_PER_MS = 1_000_000;
const NS_DIGITS = 6;
/** Nanoseconds of 64 bits reach from 1677 to 2262. */
const MAX_TIME_MS = 9_223_372_036_853;
/** A rule's `now` is this close to the time of arrival. */
const NOW_MS = 1000;
const SHOWN_CHARACTERS = 40;
/** FULLWIDTH REVERSE SOLIDUS, which no parser takes for an escape. */
const HARMLESS_BACKSLASH = '\uff3c';

/** A member of a row: where it is, and the text before its value. */
type Member = readonly [index: number, prefix: string];

/** What follows from the names of a row's members. */
interface LineShape {
  readonly names: readonly string[];
  /** In the order of their names, which spares the server sorting them. */
  readonly tags: readonly Member[];
  readonly fields: readonly Member[];
  /** -1 if the row has no time of its own. */
  readonly time: number;
}

export class LineEncoder {
  private readonly measurement: string;
  private readonly tags: readonly string[];
  private readonly rounded: (field: string) => void;
  private shape: LineShape = { names: [], tags: [], fields: [], time: -1 };

  /** @param rounded called for an integer that has more digits than a float */
  constructor(measurement: string, tags: readonly string[], rounded: (field: string) => void) {
    this.measurement = measurement.replace(/[, ]/g, '\\$&');
    this.tags = tags.toSorted();
    this.rounded = rounded;
  }

  /** null if the row has no field. Throws RowError if its time is none. */
  lineOf(row: ParsedRow): string | null {
    const { names, values, sorts } = row;
    const shape = this.shapeOf(names);
    let fields = '';
    for (const [i, prefix] of shape.fields) {
      const value = values[i];
      // A word for a missing value would make the field one of text, and the server would then refuse its numbers.
      if (value === null || sorts[i] === 'null') continue;
      if (typeof value === 'bigint' && !isDouble(value)) this.rounded(names[i]);
      const text = fieldOf(value);
      if (text !== null) fields += (fields === '' ? ' ' : ',') + prefix + text;
    }
    if (fields === '') return null;
    let series = this.measurement;
    for (const [i, prefix] of shape.tags) {
      const value = values[i];
      const text = value === null ? '' : plainText(value);
      if (text !== '') series += prefix + escapeName(text);
    }
    return `${series}${fields} ${nanosecondsOf(row, shape.time)}`;
  }

  private shapeOf(names: readonly string[]): LineShape {
    const { shape, tags } = this;
    if (shape.names.length === names.length && shape.names.every((name, i) => name === names[i])) return shape;
    const time = names.findIndex((name) => name.toLowerCase() === TIME);
    this.shape = {
      names,
      tags: tags.filter((tag) => names.includes(tag)).map((tag) => [names.indexOf(tag), `,${escapeName(tag)}=`]),
      fields: names.flatMap((name, i): Member[] =>
        i === time || tags.includes(name) ? [] : [[i, `${escapeName(name)}=`]],
      ),
      time,
    };
    return this.shape;
  }
}

/** Every number is a float, or 21 after 20.5 would be a conflict of types. null if a float cannot hold it. */
function fieldOf(value: Exclude<RowValue, null>): string | null {
  if (typeof value === 'boolean') return String(value);
  if (typeof value === 'number' || typeof value === 'bigint')
    return Number.isFinite(Number(value)) ? String(Number(value)) : null;
  return `"${onOneLine(plainText(value)).replace(/["\\]/g, '\\$&')}"`;
}

function plainText(value: Exclude<RowValue, null>): string {
  return textOf(typeof value === 'string' ? (withoutClosingNul(value) ?? Buffer.from(value)) : value);
}

/** The protocol has no escape for a line break, and what follows one would be read as a point of its own. */
function onOneLine(text: string): string {
  return text.replaceAll('\n', '\\n').replaceAll('\r', '\\r');
}

/** For tags and the names of fields. The servers disagree about a backslash before a separator, so none is sent. */
function escapeName(text: string): string {
  if (!/[\\, =\r\n]/.test(text)) return text;
  return onOneLine(text)
    .replace(/\\(?=[, =]|$)/g, HARMLESS_BACKSLASH)
    .replace(/[, =]/g, '\\$&');
}

/**
 * Points with the same tags and time overwrite each other. So a time of arrival gets the row's serial as its digits
 * below the millisecond, which are the same at each attempt. A time that the rule supplies stays exact.
 */
function nanosecondsOf({ values, sorts, jobId, timeMs, shownMs }: ParsedRow, at: number): string {
  const own = at < 0 || sorts[at] === 'null' ? null : values[at];
  if (own === null) return joined(timeMs, serialOf(jobId) % NS_PER_MS);
  if (own instanceof Date)
    return joined(own.getTime(), Math.abs(own.getTime() - shownMs) < NOW_MS ? serialOf(jobId) % NS_PER_MS : 0);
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
