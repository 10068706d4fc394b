// Derives a record's type, SQL and conversions from its table of fields. A record goes into a frame (write), from there
// into a row (readRow), and at the next start from the row back into a record (restore).
import type { Arrival } from '../../mqtt/message.ts';
import { type Row, safely } from '../sqlite/driver.ts';
import type { FrameReader, FrameWriter } from './frame.ts';
import { KINDS, NEVER, type StoredKind, TEXT_KINDS, type ValueOfKind, whole } from './values.ts';

interface Field<K extends StoredKind> {
  readonly column: string;
  readonly kind: K;
  /** Its bits, if it shares the column with other fields. */
  readonly mask?: number;
  /** Its value in older rows (NULL), in older exports, and when a writer omits it. */
  readonly default?: ValueOfKind<K>;
}
export type RecordFields = Readonly<Record<string, { [K in StoredKind]: Field<K> }[StoredKind]>>;
export type RecordOf<F extends RecordFields> = { readonly [K in keyof F]: ValueOfKind<F[K]['kind']> };

type Defaulted<F> = { [K in keyof F]: 'default' extends keyof F[K] ? K : never }[keyof F];
/** A record that may omit the fields that have a default. */
export type SparseRecordOf<F extends RecordFields> = Omit<RecordOf<F>, Defaulted<F>> & Partial<RecordOf<F>>;

export class RecordLayout<const F extends RecordFields> {
  readonly fields: F;
  readonly defaults: Pick<RecordOf<F>, Defaulted<F>>;
  /** The columns of a row: the session's id, the fields, then `trailing`, which the caller writes and reads itself. */
  readonly columns: readonly string[];
  readonly insert: string;
  readonly select: string;
  /** Each field with its index in a row, the position of its lowest bit, and the bits in use in its column. */
  private readonly placed: readonly (Field<StoredKind> & { key: string; at: number; shift: number; used: number })[];

  constructor(table: string, id: string, fields: F, trailing: readonly string[] = []) {
    const all = Object.values(fields);
    const columns = [id, ...new Set(all.map((field) => field.column)), ...trailing];
    this.fields = fields;
    this.columns = columns;
    this.insert = `INSERT OR REPLACE INTO ${table} (${columns.join()}) VALUES (${columns.map(() => '?').join()})`;
    this.select = `SELECT ${safely(columns)} FROM ${table}`;
    this.placed = Object.entries(fields).map(([key, { column, kind, mask, default: fallback }]) => {
      const shift = mask === undefined ? 0 : Math.log2(mask & -mask);
      const used = all.reduce((bits, other) => (other.column === column ? bits | (other.mask ?? 0) : bits), 0);
      return { key, column, kind, mask, default: fallback, at: columns.indexOf(column), shift, used };
    });
    const defaults = this.placed.flatMap((field) => (field.default === undefined ? [] : [[field.key, field.default]]));
    this.defaults = Object.fromEntries(defaults);
  }

  /** Writes each field as a text or an f64. */
  write(frame: FrameWriter, record: SparseRecordOf<F>): void {
    for (const { key, kind, default: fallback } of this.placed) {
      const value = record[key] ?? fallback ?? null;
      if (kind === 'arrival') frame.arrival(value as Arrival | null);
      else if (TEXT_KINDS.has(kind)) frame.text(value as string | null);
      else frame.f64(kind === 'deadline' && value === Number.POSITIVE_INFINITY ? NEVER : Number(value));
    }
  }

  /** Reads what write() wrote, as the values for `insert`. */
  readRow(frame: FrameReader, id: number): Row {
    const row: Row = [id];
    for (const { kind, mask, at, shift } of this.placed) {
      if (mask === undefined) row[at] = TEXT_KINDS.has(kind) ? frame.text() : frame.f64();
      else row[at] = Number(row[at] ?? 0) | (frame.f64() << shift);
    }
    return row;
  }

  /** The record in a row of `select`. Throws RangeError when a value is damaged. */
  restore(row: Row): RecordOf<F> {
    const record: Record<string, unknown> = {};
    for (const { key, kind, mask, default: fallback, at, shift, used } of this.placed) {
      if (row[at] === null && fallback !== undefined) record[key] = fallback;
      else record[key] = KINDS[kind](mask === undefined ? row[at] : (whole(row[at], used) & mask) >> shift);
    }
    return record as RecordOf<F>;
  }
}
