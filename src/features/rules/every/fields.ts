// Finds the values in a message, and says in which group and under which name each appears. Changes no value.
import { writeJson } from '../../../core/base/text/json.ts';
import { capturesOf } from '../../../core/mqtt/template.ts';
import { type CompiledRule, type RuleSource, sourceFor } from '../compiler.ts';
import { type ItemCount, keyAt } from '../items.ts';
import { type ItemFailure, mapItems, type SplitInput } from '../split.ts';
import { Transform, type TransformOutcome } from '../transform.ts';

/** In place of the JSON of a value that has been cleared. */
export const CLEARED = '';

export interface FoundValue {
  readonly outcome: 'passed';
  /** The name or index of its item; null without `each`. */
  readonly key: string | null;
  readonly json: string;
}

export interface FieldPlace {
  /** The filled `to`. */
  readonly group: string;
  /** The name of the field in JSON, with its colon. */
  readonly label: string;
}

export class FieldFinder {
  private readonly rule: CompiledRule;
  private readonly transform: Transform;

  constructor(rule: CompiledRule, now: () => number) {
    this.rule = rule;
    this.transform = new Transform(rule, now);
  }

  /** Returns at least one outcome, and adds the items to `count`. */
  find(message: SplitInput, count: ItemCount): (FoundValue | ItemFailure)[] {
    const { transform } = this;
    const { input, qos, origin } = message;
    if (this.rule.each === null)
      return [this.valueOf(transform.select(input, qos, origin.clientId, origin.username), null)];
    return mapItems(transform, message, count, (items) =>
      items.values.map((_, i) => this.valueOf(transform.selectItem(items, i), keyAt(items, i))),
    );
  }

  /** null if the rule does not read the topic, or `to` gives no topic for it. */
  placeOf(topic: string, key: string | null): FieldPlace | null {
    const { rule } = this;
    const source = sourceFor(rule, topic);
    const group = source === undefined ? null : this.transform.groupOf(source, topic, key ?? '');
    if (source === undefined || group === null) return null;
    const wildcards = source.captures === 0 ? [] : capturesOf(source.filter, topic);
    const levels = unusedWildcards(source).flatMap((i) => (wildcards[i] ? wildcards[i].split('/') : []));
    if (key !== null && !rule.options.to.includes('{key}')) levels.push(key);
    const name = (levels.length > 0 ? levels : distinctLevels(rule, source)).join('_') || 'value';
    return { group, label: `${writeJson(name)}:` };
  }

  private valueOf(selected: TransformOutcome, key: string | null): FoundValue | ItemFailure {
    const { transform } = this;
    if (selected !== 'passed') return { outcome: selected, key, error: transform.error };
    const value = transform.readingValue();
    if (value === undefined) return { outcome: 'error', key, error: transform.error };
    try {
      const json = writeJson(value);
      return { outcome: 'passed', key, json: json === 'null' ? CLEARED : json };
    } catch (error) {
      return { outcome: 'error', key, error: `value: ${(error as Error).message}` };
    }
  }
}

function hasWholeTopic({ to }: RuleSource): boolean {
  return to.parts.length === 0 || to.parts.some(({ kind }) => kind === 'topic');
}

/** The indexes of the wildcards that `to` leaves out. */
function unusedWildcards(source: RuleSource): number[] {
  const used = source.to.parts.flatMap((part) => (part.kind === 'capture' ? part.index : []));
  return hasWholeTopic(source) ? [] : [...Array(source.captures).keys()].filter((i) => !used.includes(i));
}

/** Several filters without such a wildcard would all fill `value`. The levels in which they differ tell them apart. */
function distinctLevels({ sources }: CompiledRule, source: RuleSource): string[] {
  if (hasWholeTopic(source)) return [];
  const rivals = sources.filter((one) => unusedWildcards(one).length === 0).map(({ filter }) => filter.split('/'));
  return source.filter
    .split('/')
    .filter((level, i) => level !== '+' && level !== '#' && rivals.some((levels) => levels[i] !== level));
}
