// Turns the members of "*" into fields of a point. Devices choose their names, so no name may cost the point, take the
// place of a tag or the time, or make the number of fields grow without end.

import { freeName, KEY_TAG, readRowValue, TIME, TOPIC_TAG } from '../../core/base/row.ts';
import { writeJson } from '../../core/base/text/json.ts';
import type { ParsedRow } from './binder.ts';
import type { FieldTypes } from './field-types.ts';
import { sortOf } from './fit.ts';

/** Of one measurement. An inverter or a PLC has some hundreds. */
const MAX_FIELDS = 10_000;
/** The same for a rule without `set`, with OVERFLOW. InfluxDB 3 Core refuses a table's 501st column. */
const MAX_UNASKED_FIELDS = 400;
/** Has the values for whose names there is no room, as a JSON object. */
const OVERFLOW = 'other_fields';
const MAX_NAME_CHARACTERS = 200;
/** Some server reserves or misreads each of these. */
const BAD_START = /^(?:[_#]|$)/;
const BAD_CHARACTERS = /["\\\p{Cc}\p{Cs}]/gu;

export interface SpreadRow extends ParsedRow {
  /** For the members from the end of the row's own on: the names that the device has given them. */
  readonly givenNames?: readonly string[];
}

export class FieldSpreader {
  private readonly tags: readonly string[];
  private readonly types: FieldTypes;

  constructor(tags: readonly string[], types: FieldTypes) {
    this.tags = tags;
    this.types = types;
  }

  /** Whether the measurement may get another field from "*". */
  get hasRoom(): boolean {
    return this.types.size < (this.types.hasUnaskedFields ? MAX_UNASKED_FIELDS - 1 : MAX_FIELDS);
  }

  /** The row with those members behind its own. */
  spread(row: ParsedRow): SpreadRow {
    const { spread } = row;
    if (spread === undefined) return row;
    const [names, values, sorts] = [[...row.names], [...row.values], [...row.sorts]];
    const renamed = new Set<string>();
    const isTaken = (one: string): boolean =>
      this.isReserved(one, row) || row.names.includes(one) || Object.hasOwn(spread, one) || renamed.has(one);
    const givenNames: string[] = [];
    for (const given of Object.keys(spread)) {
      const isReserved = this.isReserved(given, row);
      if (!isReserved && row.names.includes(given)) continue;
      const clean = this.types.typeOf(given) === undefined ? cleanName(given) : given;
      const name = isReserved || clean !== given ? freeName(clean, renamed.size, isTaken) : given;
      if (name !== given) renamed.add(name);
      const value = readRowValue(spread[given]);
      givenNames.push(given);
      names.push(name);
      values.push(value);
      sorts.push(sortOf(value, false));
    }
    return { ...row, names, values, sorts, givenNames };
  }

  /** The field for the members at these indexes, which have found no room, and its JSON text. */
  overflowOf(row: SpreadRow, indexes: readonly number[]): readonly [name: string, text: string] {
    const { names, givenNames = [], spread = {} } = row;
    const members = indexes.map((i) => givenNames[i - names.length + givenNames.length]);
    const name = freeName(OVERFLOW, names.length, (one) => this.isReserved(one, row) || names.includes(one));
    return [name, writeJson(new Map(members.map((given) => [given, spread[given]])))];
  }

  private isReserved(name: string, { names }: ParsedRow): boolean {
    if (name.length === TIME.length && name.toLowerCase() === TIME) return true;
    if (name === 'key' || name === 'key_tag') return this.tags.includes(name) || names.includes(KEY_TAG);
    return this.tags.includes(name) || (name === 'topic' && names.includes(TOPIC_TAG));
  }
}

function cleanName(name: string): string {
  const clean = name.slice(0, MAX_NAME_CHARACTERS).replace(BAD_CHARACTERS, '_');
  return BAD_START.test(clean) ? `field${clean}` : clean;
}
