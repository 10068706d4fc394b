// The metrics declared by one birth, by name and by alias, with their latest values. Template members are separate
// metrics named instance/member. Source: Sparkplug 3.0.0 section 6.4.6.
import { BUFFER_BYTES, textBytes } from '../../core/base/flow/ledger.ts';
import type { Payload, WireMetric } from './payload.ts';
import type { Listed, MetricRow } from './sparkplug.ts';
import { shown, typedValue, typeName, type WireValue } from './value.ts';
import { DecodeBudget, type Integer } from './wire.ts';

const LONGEST_NAME = 512;
const LONGEST_UNIT = 64;
/** Size limit for stored strings, arrays and files, and limit on the fields or elements shown. */
const LONGEST_VALUE = 1024;
const SHOWN_ELEMENTS = 256;
/** The object, its boxed numbers and its entries in two maps. */
const METRIC_BYTES = 280;

/** Extra memory used by a value; Infinity if it is too large to keep. */
export function rawBytes(raw: WireValue): number {
  if (typeof raw !== 'string' && !(raw instanceof Uint8Array)) return 0;
  if (raw.length > LONGEST_VALUE) return Number.POSITIVE_INFINITY;
  return typeof raw === 'string' ? textBytes(raw) : BUFFER_BYTES + raw.length;
}

/** The fields of a row that show a value. */
export function valueFields(
  raw: WireValue,
  type: number,
  budget: DecodeBudget,
): Pick<MetricRow, 'type' | 'value' | 'omitted'> {
  try {
    return { type: typeName(type), value: shown(typedValue(raw, type, budget)), omitted: false };
  } catch {
    return { type: typeName(type), value: null, omitted: true };
  }
}

export class Metric implements Listed<MetricRow> {
  readonly name: string;
  readonly alias: Integer | null;
  readonly type: number;
  readonly unit: string | null;
  readonly isTemplate: boolean;
  raw: WireValue = null;
  omitted = false;
  quality: number | null = null;
  timestamp: number | null = null;

  constructor(name: string, { alias, type, unit, members }: WireMetric) {
    this.name = name;
    this.alias = alias;
    this.type = type;
    this.unit = unit !== null && unit.length <= LONGEST_UNIT ? unit : null;
    this.isTemplate = members !== null;
  }

  row(): MetricRow {
    const { name, unit, quality, timestamp } = this;
    const { type, value, omitted } = valueFields(this.raw, this.type, new DecodeBudget(SHOWN_ELEMENTS));
    return { name, alias: shown(this.alias), type, value, omitted: omitted || this.omitted, unit, quality, timestamp };
  }
}

/**
 * @param name null for an unknown alias
 * @param declared undefined if the birth did not declare it
 */
type Visit = (wire: WireMetric, name: string | null, declared: Metric | undefined) => void;

/** Member aliases are scoped to their template. Bigints are unsafe Map keys: too few of their bits are hashed. */
function aliasKey(prefix: string, alias: Integer | null): string | number {
  return prefix === '' && typeof alias === 'number' ? alias : `${prefix}${alias}`;
}

function fullName(prefix: string, { name }: WireMetric): string {
  if (prefix.length + name.length > LONGEST_NAME) throw new Error(`a name has more than ${LONGEST_NAME} characters`);
  return prefix + name;
}

export class Catalog {
  /** Memory, values included. */
  bytes = 0;
  /** Number of metrics, not counting the templates themselves. */
  size = 0;
  private readonly byName = new Map<string, Metric>();
  /** null: the alias is ambiguous and resolves to nothing. */
  private readonly byAlias = new Map<string | number, Metric | null>();

  /** Builds a catalog without values. Throws for a metric without a usable name. */
  static of(birth: Payload): Catalog {
    const catalog = new Catalog();
    catalog.declare(birth.metrics, '');
    return catalog;
  }

  aliasOf(name: string): Integer | null {
    return this.byName.get(name)?.alias ?? null;
  }

  *metrics(): Generator<Metric> {
    for (const metric of this.byName.values()) if (!metric.isTemplate) yield metric;
  }

  /** Visits the metrics of a message, and those inside its templates. Throws for a name that is too long. */
  walk(metrics: readonly WireMetric[], visit: Visit, prefix = ''): void {
    for (const wire of metrics) {
      const given = wire.name === '' ? null : fullName(prefix, wire);
      const declared = given === null ? this.byAlias.get(aliasKey(prefix, wire.alias)) : this.byName.get(given);
      const name = declared?.name ?? given;
      if (wire.members === null || name === null) {
        visit(wire, name, declared ?? undefined);
        continue;
      }
      for (const member of wire.members) {
        member.historical ||= wire.historical;
        member.timestamp ??= wire.timestamp;
      }
      this.walk(wire.members, visit, `${name}/`);
    }
  }

  private declare(metrics: readonly WireMetric[], prefix: string): void {
    for (const wire of metrics) {
      if (wire.name === '') throw new Error('a metric of a birth has no name');
      const name = fullName(prefix, wire);
      if (!this.byName.has(name)) this.add(new Metric(name, wire), prefix);
      if (wire.members !== null) this.declare(wire.members, `${name}/`);
    }
  }

  private add(metric: Metric, prefix: string): void {
    this.byName.set(metric.name, metric);
    this.bytes += METRIC_BYTES + textBytes(metric.name) + textBytes(metric.unit ?? '');
    if (!metric.isTemplate) this.size++;
    if (metric.alias === null) return;
    const key = aliasKey(prefix, metric.alias);
    this.byAlias.set(key, this.byAlias.has(key) ? null : metric);
    if (typeof key === 'string') this.bytes += textBytes(key);
  }
}
