// Turns the members of "*" into fields of a point. Devices choose their names, so no name may cost the point, take the
// place of a tag or the time, or make the number of fields grow without end.
import { writeJson } from '../../base/text/json.ts';
import { freeName, JsonValue, readRowValue, TIME, TOPIC_TAG } from '../../formats/row.ts';
import type { ParsedRow } from './binder.ts';
import type { FieldTypes } from './field-types.ts';
import { sortOf } from './fit.ts';
import type { Notices } from './notices.ts';

/** Of one measurement. An inverter or a PLC has some hundreds. */
const MAX_FIELDS = 10_000;
/** Has the values for whose names there is no room, as a JSON object. */
const OVERFLOW = 'other_fields';
const MAX_NAME_CHARACTERS = 200;
/** Some server reserves or misreads each of these. */
const BAD_START = /^(?:[_#]|$)/;
const BAD_CHARACTERS = /["\\\p{Cc}\p{Cs}]/gu;

export class FieldSpreader {
  private readonly tags: readonly string[];
  private readonly types: FieldTypes;
  private readonly notices: Notices;

  constructor(tags: readonly string[], types: FieldTypes, notices: Notices) {
    this.tags = tags;
    this.types = types;
    this.notices = notices;
  }

  /** The row with those members among its own. */
  spread(row: ParsedRow): ParsedRow {
    const { spread } = row;
    if (spread === undefined) return row;
    const [names, values, sorts] = [[...row.names], [...row.values], [...row.sorts]];
    const renamed = new Set<string>();
    const rename = (name: string): string => {
      const isTaken = (one: string): boolean =>
        this.isReserved(one, row) || row.names.includes(one) || Object.hasOwn(spread, one) || renamed.has(one);
      const free = freeName(name, renamed.size, isTaken);
      renamed.add(free);
      return free;
    };
    const overflow = new Map<string, unknown>();
    let room = MAX_FIELDS - this.types.size;
    for (const given of Object.keys(spread)) {
      const isReserved = this.isReserved(given, row);
      if (!isReserved && row.names.includes(given)) continue;
      const isKnown = this.types.typeOf(given) !== undefined;
      const clean = isKnown ? given : cleanName(given);
      const name = isReserved || clean !== given ? rename(clean) : given;
      const member = spread[given];
      if (!(isKnown && name === given) && this.types.typeOf(name) === undefined && room-- <= 0) {
        overflow.set(given, member);
        continue;
      }
      const value = readRowValue(member);
      names.push(name);
      values.push(value);
      sorts.push(sortOf(value, false));
    }
    if (overflow.size > 0) {
      this.notices.once('TAB-FIELDS', { field: OVERFLOW });
      names.push(rename(OVERFLOW));
      values.push(new JsonValue(writeJson(overflow)));
      sorts.push('json');
    }
    return { ...row, names, values, sorts };
  }

  private isReserved(name: string, { names }: ParsedRow): boolean {
    if (name.length === TIME.length && name.toLowerCase() === TIME) return true;
    return this.tags.includes(name) || (name === 'topic' && names.includes(TOPIC_TAG));
  }
}

function cleanName(name: string): string {
  const clean = name.slice(0, MAX_NAME_CHARACTERS).replace(BAD_CHARACTERS, '_');
  return BAD_START.test(clean) ? `field${clean}` : clean;
}
