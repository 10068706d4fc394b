// Reads what InfluxDB says about a write that it has not accepted whole, and about its fields. Pure.
// Source: https://docs.influxdata.com/influxdb/v2/write-data/troubleshoot/, and the same page of version 3.
import { cutText } from '../../core/base/text/cut.ts';
import { isRecord, parseJson } from '../../core/base/text/json.ts';
import type { FieldList, FieldType } from './field-types.ts';

/** An answer may quote a whole line, with the reason behind it. */
const ANSWER_CHARACTERS = 240;
/** In the words of versions 1 and 2, and of version 3. */
const CONFLICTS = [
  /input field "([^"]+)" on measurement "[^"]+" is type \w+, already exists as type (\w+)/g,
  /invalid column type for column '([^"]+?)', expected iox::column_type::field::(\w+)/g,
] as const;
const TYPES: ReadonlyMap<string, FieldType> = new Map([
  ...(['float', 'integer', 'unsigned', 'boolean', 'string'] as const).map((type) => [type, type] as const),
  ['uinteger', 'unsigned'],
]);
const EXPIRED = /^[\w :]*partial write: (?:dropped \d+ )?points (?:beyond|outside) retention policy.* dropped=(\d+)/s;
const UNPARSED = 'partial write: unable to parse ';
/** A line that is longer may be beyond the limit for its tags, which a count of expired points would hide. */
const MAX_KEY_BYTES = 65_535;

export class InfluxAnswer {
  /** The server's own words. Versions 1 and 3 put them into `error`, and 2 into `message`. */
  private readonly words: string;
  /** Version 3 lists the bad lines there. */
  private readonly data: unknown;

  constructor(body: Buffer) {
    const json = parseJson(body.toString());
    const { error, message, data } = isRecord(json) ? json : ({} as Record<string, unknown>);
    const words = data === undefined ? (error ?? message) : null;
    this.words = typeof words === 'string' ? words : body.toString();
    this.data = data;
  }

  /** On one short line. */
  get text(): string {
    return shortened(this.words);
  }

  /** The fields that the server has with another type, and that type. */
  conflicts(): Map<string, FieldType> {
    const found = CONFLICTS.flatMap((form) => [...this.words.matchAll(form)]);
    return new Map(
      found.flatMap(([, field, name]) => {
        const type = TYPES.get(name);
        return type === undefined ? [] : [[field, type] as const];
      }),
    );
  }

  /** The reasons by the index of their line, if the answer says that all other lines are written; otherwise null. */
  refused(lines: readonly string[]): Map<number, string> | null {
    const count = Number(EXPIRED.exec(this.words)?.[1]);
    // Points outside a write window are counted too, and need not be the oldest.
    if (count > 0 && count <= lines.length && !this.words.includes('outside write window')) {
      if (lines.some((line) => Buffer.byteLength(line) > MAX_KEY_BYTES)) return null;
      const { text } = this;
      return new Map(
        oldestFirst(lines)
          .slice(0, count)
          .map((i) => [i, text]),
      );
    }
    const listed = this.listed(lines);
    // If no line is good, the mistake may be the table's, and the backlog must wait until it is mended.
    const isOfPoints = listed.size < lines.length || [...listed.values()].every((one) => /retention/.test(one));
    return listed.size > 0 && isOfPoints ? listed : null;
  }

  private listed(lines: readonly string[]): Map<number, string> {
    const { words, data } = this;
    if (words.startsWith(UNPARSED)) {
      const { text } = this;
      return new Map(lines.flatMap((line, i) => (words.includes(`unable to parse '${line}': `) ? [[i, text]] : [])));
    }
    const entries = (Array.isArray(data) ? data : []).map(
      (one) => [Number(one?.line_number) - 1, shortened(String(one?.error_message))] as const,
    );
    return new Map(entries.every(([i]) => i in lines) ? entries : []);
  }
}

/** Reads the answer to SHOW FIELD KEYS; null if it is none. VictoriaMetrics, which has no types, lists no field. */
export function listedFields(body: Buffer): FieldList | null {
  const json = parseJson(body.toString());
  const result: unknown = isRecord(json) && Array.isArray(json.results) ? json.results[0] : null;
  if (!isRecord(result) || result.error !== undefined) return null;
  const fields = new Map<string, FieldType[]>();
  for (const row of (Array.isArray(result.series) ? result.series : []).flatMap((one) => one?.values ?? [])) {
    const type = TYPES.get(row?.[1]);
    if (type !== undefined) fields.set(row[0], [...(fields.get(row[0]) ?? []), type]);
  }
  return fields;
}

/** The indexes of the lines, in the order of their times. */
function oldestFirst(lines: readonly string[]): number[] {
  const times = lines.map((line) => BigInt(line.slice(line.lastIndexOf(' ') + 1)));
  return [...lines.keys()].sort((a, b) => Number(times[a] - times[b]));
}

function shortened(words: string): string {
  const text = words.replace(/\s+/g, ' ').trim();
  const half = ANSWER_CHARACTERS / 2;
  return text.length <= ANSWER_CHARACTERS
    ? text
    : `${cutText(text, half)} ${text.slice(-half).replace(/^\p{Cs}/u, '')}`;
}
