// The type of each field of one measurement. InfluxDB refuses a whole point for a value of another type, and chooses
// the types again in each shard. So the first value decides here, until the field's expression changes or the server
// names another type. A value that does not fit goes into a field beside it.
//
// In a new shard the server takes any type, and queries then hide the field's earlier values. So a number *tries* a
// field of another type only if the server lists no such field, or if the rules give the column nothing but numbers,
// as double() does. Once the server takes the batch, the field is a float. That list also says whether a field that is
// not known here holds numbers. It is asked for at most once in a batch, and only if a value depends on it.
//
//   table  FIELDS_TABLE and the name of the table
//   key    the name of the field
//   value  a JSON list: its type, its column, and the digest of what has filled that column
import { createHash } from 'node:crypto';
import { SPREAD } from '../../core/base/row.ts';
import { parseJson } from '../../core/base/text/json.ts';
import type { StateTables } from '../../core/broker/broker.ts';
import type { FillingRule } from '../rules/rules.ts';
import { escapeName } from './line-protocol.ts';

export const FIELDS_TABLE = 'table-fields:';
/** Version 1 names one conflict in each answer, and a hundred lasting ones must not cost a hundred requests. */
const MAX_FAILED_TRIALS = 4;

/** The types that InfluxDB knows. */
const TYPES = ['float', 'integer', 'unsigned', 'boolean', 'string'] as const;
export type FieldType = (typeof TYPES)[number];

export type FieldValue = number | bigint | boolean | string;

/** The types of each field, of which different shards may have several. */
export type FieldList = ReadonlyMap<string, readonly FieldType[]>;

export interface FieldMemory {
  readonly state: StateTables;
  /** The rules that fill the table: the same list until one of them changes. */
  rules(): readonly FillingRule[];
}

export interface KnownField {
  readonly name: string;
  readonly type: FieldType;
  readonly column: string;
  /** The text before its value in a line. */
  readonly prefix: string;
}

function knownField(name: string, type: FieldType, column: string): KnownField {
  return { name, type, column, prefix: `${escapeName(name)}=` };
}

export class FieldTypes {
  private readonly table: string;
  private readonly measurement: string;
  private readonly memory: FieldMemory | null;
  private readonly fields = new Map<string, KnownField>();
  private rules: readonly FillingRule[] | null = null;
  /** The columns that a rule fills with text, and those that can get only numbers. */
  private texts: ReadonlySet<string> = new Set();
  private numbers: ReadonlySet<string> = new Set();
  /** In this batch: the fields whose type the server has named, and those for which its shards name different ones. */
  private readonly learned = new Set<string>();
  private readonly contested = new Set<string>();
  /** The fields that numbers try in the request at hand. */
  private readonly tried = new Map<string, KnownField>();
  /** The requests of this batch that were rejected while numbers tried their fields. */
  private failedTrials = 0;
  /** The fields that the server has listed in this batch; null if it does not say. */
  private listed: FieldList | null | 'unasked' | 'wanted' = 'unasked';
  /** The new fields of a batch without that list. The server may be away, so they count only once it takes them. */
  private readonly unconfirmed = new Map<string, KnownField>();

  /** @param measurement says where the points go, so that the types of another place are forgotten */
  constructor(table: string, measurement: string, memory: FieldMemory | null) {
    this.table = FIELDS_TABLE + table;
    this.measurement = measurement;
    this.memory = memory;
  }

  get size(): number {
    return this.fields.size;
  }

  /** Whether a rule without `set` adds the fields of its payloads. */
  get hasUnaskedFields(): boolean {
    return this.rules?.some(({ withFields }) => withFields !== undefined) === true;
  }

  /** Whether a value depends on the server's list. Until answer(), the fields given out mean nothing. */
  get hasQuestion(): boolean {
    return this.listed === 'wanted';
  }

  answer(listed: FieldList | null): void {
    this.listed = listed;
  }

  beginBatch(): void {
    this.listed = 'unasked';
    for (const name of this.unconfirmed.keys()) this.fields.delete(name);
    this.unconfirmed.clear();
    this.tried.clear();
    this.failedTrials = 0;
    this.learned.clear();
    this.contested.clear();
    const { memory } = this;
    if (memory === null || memory.rules() === this.rules) return;
    this.rules = memory.rules();
    this.texts = new Set(this.rules.flatMap(({ columns }) => columns.flatMap((one) => (one.isText ? one.name : []))));
    this.numbers = numberColumnsOf(this.rules);
    this.fields.clear();
    for (const [name, text] of [...(memory.state.all.get(this.table) ?? [])]) {
      const row = parseJson(text);
      const [type, column, digest] = Array.isArray(row) ? row : [];
      if (TYPES.includes(type) && digest === this.digestOf(column))
        this.fields.set(name, knownField(name, type, column));
      else memory.state.delete(this.table, name);
    }
  }

  /** Whether a rule says that the column holds text, even if that reads like a number. */
  isText(column: string): boolean {
    return this.texts.has(column);
  }

  typeOf(field: string): FieldType | undefined {
    return this.fields.get(field)?.type;
  }

  holdsNumbers(field: string): boolean {
    const known = this.typeOf(field);
    const types = known === undefined ? (this.listedTypes(field) ?? []) : [known];
    return types.some((type) => type !== 'string' && type !== 'boolean');
  }

  /**
   * @param taken the other names in the point
   * @param mayAdd false: the result is null if the value needs a new field
   */
  fieldFor(column: string, value: FieldValue, taken: readonly string[], mayAdd = true): KnownField | null {
    const sort = typeof value === 'string' ? 'text' : typeof value === 'boolean' ? 'boolean' : 'number';
    for (let name = column; ; name += `_${sort}`) {
      if (name !== column && taken.includes(name)) continue;
      if (!mayAdd && !this.fields.has(name)) return null;
      const field = this.fields.get(name) ?? this.add(knownField(name, FIRST_TYPES[sort], column));
      if (fits(value, field.type) && !this.contested.has(name)) return field;
      const mayTry = sort === 'number' && name === column && !this.learned.has(name);
      if (!mayTry || this.failedTrials >= MAX_FAILED_TRIALS) continue;
      if (!this.numbers.has(column) && this.listedTypes(name)?.length !== 0) continue;
      const float = this.tried.get(name) ?? knownField(name, 'float', column);
      this.tried.set(name, float);
      return float;
    }
  }

  /** The server has taken the request. */
  accepted(): void {
    for (const field of [...this.unconfirmed.values(), ...this.tried.values()]) this.remember(field);
  }

  /**
   * Takes the types that the server has named in rejecting the request. False if sending the batch again would change
   * nothing. If it names none, the numbers may still be the cause, and try no more in this batch.
   */
  rejected(conflicts: ReadonlyMap<string, FieldType>): boolean {
    const hasLearned = [...conflicts].filter(([name, type]) => this.learn(name, type)).length > 0;
    if (this.tried.size === 0) return hasLearned;
    this.tried.clear();
    this.failedTrials = hasLearned ? this.failedTrials + 1 : MAX_FAILED_TRIALS;
    return true;
  }

  /** null if that is not known. */
  private listedTypes(field: string): readonly FieldType[] | null {
    if (this.listed === 'unasked') this.listed = 'wanted';
    return this.listed === 'wanted' || this.listed === null ? null : (this.listed.get(field) ?? []);
  }

  private learn(name: string, type: FieldType): boolean {
    const field = this.fields.get(name);
    if (field === undefined || this.contested.has(name) || (field.type === type && !this.tried.has(name))) return false;
    (this.learned.has(name) ? this.contested : this.learned).add(name);
    if (field.type !== type) this.remember({ ...field, type });
    return true;
  }

  private add(field: KnownField): KnownField {
    if (this.listed === null) {
      this.fields.set(field.name, field);
      this.unconfirmed.set(field.name, field);
    } else if (!this.hasQuestion) this.remember(field);
    return field;
  }

  private remember(field: KnownField): void {
    const { name, type, column } = field;
    this.unconfirmed.delete(name);
    this.fields.set(name, field);
    this.memory?.state.put(this.table, name, JSON.stringify([type, column, this.digestOf(column)]));
  }

  private digestOf(column: string): string {
    const all = (this.rules ?? []).flatMap(({ columns }) => columns);
    const filler = all.some(({ name }) => name === column) ? column : SPREAD;
    const sources = new Set(all.flatMap(({ name, source }) => (name === filler ? source : [])));
    return createHash('sha256')
      .update(JSON.stringify([this.measurement, ...[...sources].sort()]))
      .digest('base64url');
  }
}

function numberColumnsOf(rules: readonly FillingRule[]): Set<string> {
  const mayGiveOther = ({ columns, withFields }: FillingRule, column: string): boolean => {
    const named = columns.find(({ name }) => name === column);
    if (named !== undefined) return !named.isNumber;
    return withFields !== undefined || columns.some(({ name }) => name === SPREAD);
  };
  const names = rules.flatMap(({ columns }) => columns.map(({ name }) => name));
  return new Set(names.filter((name) => !rules.some((rule) => mayGiveOther(rule, name))));
}

/** A new field of numbers is a float, or 20.5 after 21 would not fit. */
const FIRST_TYPES = { text: 'string', boolean: 'boolean', number: 'float' } as const;

function fits(value: FieldValue, type: FieldType): boolean {
  if (typeof value === 'string' || typeof value === 'boolean') return type === typeof value;
  if (type === 'float') return true;
  if (typeof value === 'number' && !Number.isInteger(value)) return false;
  if (type === 'integer') return value >= -(2 ** 63) && value < 2 ** 63;
  return type === 'unsigned' && value >= 0 && value < 2 ** 64;
}
