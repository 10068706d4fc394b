// Applies a rule to one message: gives a result or a failure for the whole of it, or with `each` for each item, in
// order. Pure, like transform.ts, so a real message and the question whether the store has room get the same answer.

import type { RowMember } from '../../core/base/row.ts';
import type { Origin } from '../../core/mqtt/message.ts';
import type { Qos } from '../../core/mqtt/packet.ts';
import { type Properties, propertiesMemory } from '../../core/mqtt/property.ts';
import type { CompiledRule, RuleSource } from './compiler.ts';
import { type ItemCount, type Items, keyAt, MOST_ITEMS, stateOf } from './items.ts';
import type { ResultContent } from './output.ts';
import { type ChangedValue, MOST_BYTES } from './pace.ts';
import type { NullFields, ResultFormat, RuleInput, Transform, TransformOutcome } from './transform.ts';

/** Characters of a key that an error shows. */
const SHOWN = 64;
const CONTENT_TYPES = { json: 'application/json', text: 'text/plain', bytes: 'application/octet-stream' } as const;

export interface ItemResult extends ResultContent {
  readonly outcome: 'passed';
  /** Its name or index; null for a whole message. */
  readonly key: string | null;
  readonly changed: ChangedValue | null;
  readonly nulls: NullFields | null;
  /** As in Transform. */
  readonly members?: readonly RowMember[] | null;
}

export interface ItemFailure {
  readonly outcome: Exclude<TransformOutcome, 'passed'>;
  /** null if the message as a whole has no result. */
  readonly key: string | null;
  readonly error: string;
  /** As in Transform. */
  readonly isUnread?: boolean;
  /** For an item that `where` has rejected: see Transform.observedValue(). */
  readonly observed?: { readonly state: string; readonly value: ChangedValue };
}

export type ItemOutcome = ItemResult | ItemFailure;

/** The message to split. */
export interface SplitInput {
  readonly source: RuleSource;
  readonly input: RuleInput;
  readonly qos: Qos;
  readonly origin: Origin;
}

/** For a rule without `each`. The payload of a result is valid until `transform` runs again. */
export function outcomeOfWhole(rule: CompiledRule, transform: Transform, message: SplitInput): ItemOutcome {
  const { source, input, qos, origin } = message;
  let outcome = transform.run(source, input, qos, origin.clientId, origin.username);
  const changed = outcome === 'passed' ? transform.changedValue() : null;
  if (outcome === 'passed' && changed === null && rule.changed !== null) outcome = 'error';
  if (outcome === 'error') return { outcome, key: null, error: transform.error, isUnread: transform.isUnread };
  if (outcome !== 'passed') {
    const value = outcome === 'filtered' && rule.observes !== null ? transform.observedValue() : null;
    const observed = value === null ? undefined : { state: transform.stateFor(source, input.topic), value };
    return { outcome, key: null, error: '', observed };
  }
  const state = transform.stateFor(source, input.topic);
  const properties = described(input.properties, transform.format);
  const { topic, payload } = transform;
  return { outcome, key: null, state, topic, payload, properties, changed, nulls: transform.nulls() };
}

/** Returns at least one outcome, and adds the items to `count`. A message that would exceed a limit gives no result. */
export function split(rule: CompiledRule, transform: Transform, message: SplitInput, count: ItemCount): ItemOutcome[] {
  return mapItems(transform, message, count, (items) => outcomesOf(rule, transform, message, items, count));
}

/** Reads a message and gives its items to `map`, or returns the one failure of the whole message. */
export function mapItems<T>(
  transform: Transform,
  message: SplitInput,
  count: ItemCount,
  map: (items: Items) => T[],
): T[] | ItemFailure[] {
  const { input, qos, origin } = message;
  const read = transform.read(input, qos, origin.clientId, origin.username);
  if (read !== 'passed') return whole(read, transform.error, transform.isUnread);
  const items = transform.items();
  if (items === null) return whole('error', transform.error, transform.isUnread);
  const { length } = items.values;
  if (length === 0) return whole('filtered', transform.explained('each gives no item'));
  if (count.items + length > MOST_ITEMS) {
    const earlier = count.items === 0 ? '' : ', with those of the same original message';
    return whole('error', `each: more than ${MOST_ITEMS} items${earlier}`, true);
  }
  count.items += length;
  if (!transform.beginItems(items)) return whole('error', transform.error, true);
  // Every item may fail, and most of an error's cost is its stack, which nobody reads.
  const { stackTraceLimit } = Error;
  Reflect.set(Error, 'stackTraceLimit', 0);
  try {
    return map(items);
  } finally {
    Reflect.set(Error, 'stackTraceLimit', stackTraceLimit);
  }
}

function whole(outcome: ItemFailure['outcome'], error: string, isUnread = false): ItemFailure[] {
  return [{ outcome, key: null, error, isUnread }];
}

function outcomesOf(
  rule: CompiledRule,
  transform: Transform,
  { source, input }: SplitInput,
  items: Items,
  count: ItemCount,
): ItemOutcome[] {
  const { keys, values } = items;
  const outcomes: ItemOutcome[] = [];
  const byFormat: Partial<Record<ResultFormat, Properties | null>> = {};
  const propertyBytes = propertiesMemory(input.properties);
  const isPaced = rule.changed !== null || rule.options.throttleMs > 0;
  // A list that names its items may have other items at the same index in the next message.
  const isNamed = keys === null && rule.options.to.includes('{item:');
  const sender = transform.stateFor(source, input.topic);
  const stateAt = (key: string): string => stateOf(sender, isNamed ? transform.topic : key);
  for (let i = 0; i < values.length; i++) {
    const key = keyAt(items, i);
    let outcome = transform.runItem(source, input, items, i);
    const changed = outcome === 'passed' ? transform.changedValue() : null;
    if (outcome === 'passed' && changed === null && rule.changed !== null) outcome = 'error';
    if (outcome !== 'passed') {
      const error = outcome === 'error' ? transform.error : '';
      const value = outcome === 'filtered' ? transform.observedValue() : null;
      const isKnown = value !== null && (!isNamed || transform.fillTopic(source, input.topic) === 'passed');
      outcomes.push({ outcome, key, error, observed: isKnown ? { state: stateAt(key), value } : undefined });
      continue;
    }
    const { topic, bytes: payload, members } = transform;
    // Each result repeats the properties, and perhaps the topic or a part of the payload.
    count.bytes += topic.length + payload.length + propertyBytes;
    if (count.bytes > MOST_BYTES)
      return whole('error', `each: the results have more than ${MOST_BYTES >> 20} MB`, true);
    const state = isPaced ? stateAt(key) : input.topic;
    const properties = (byFormat[transform.format] ??= described(input.properties, transform.format));
    outcomes.push({ outcome, key, state, topic, payload, properties, changed, nulls: transform.nulls(), members });
  }
  return outcomes;
}

/** The input's properties, with the format of the result. */
function described(properties: Properties | null, format: ResultFormat): Properties | null {
  if (properties === null || format === 'input') return properties;
  return { ...properties, payloadFormatIndicator: format === 'bytes' ? 0 : 1, contentType: CONTENT_TYPES[format] };
}

/** The error, with the item that has caused it. */
export function failureText({ key, error }: ItemFailure): string {
  return key === null ? error : `item ${JSON.stringify(key.slice(0, SHOWN))}: ${error}`;
}
