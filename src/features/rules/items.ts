// The items of a message for a rule with `each`, and the limits on them. All items of a message are handled in one go,
// so that their results are stored together with it. The limits keep that time short. Pure.

import { freeName } from '../../core/base/row.ts';
import { isRecord, writeJson } from '../../core/base/text/json.ts';
import type { Template } from '../../core/mqtt/template.ts';

/** Items that a rule may take from one message, together with all the messages that other rules make of it. */
export const MOST_ITEMS = 10_000;

/** Every value repeats the names above it, so this bounds the work of flatten(), and also its depth. */
const LONGEST_NAME = 512;

export interface Items {
  /** The names of a map; null for a list. */
  readonly keys: readonly unknown[] | null;
  readonly values: readonly unknown[];
}

/** The items of a map or a list; null for any other value. */
export function itemsIn(value: unknown): Items | null {
  if (Array.isArray(value)) return { keys: null, values: value };
  if (value instanceof Map) return { keys: [...value.keys()], values: [...value.values()] };
  if (typeof value !== 'object' || value === null) return null;
  // Bytes, times and durations are objects too.
  const prototype: unknown = Object.getPrototypeOf(value);
  if (prototype !== Object.prototype && prototype !== null) return null;
  const keys = Object.keys(value);
  return { keys, values: keys.map((key) => Reflect.get(value, key)) };
}

/** The name or the index of an item, as text. */
export function keyAt({ keys }: Items, index: number): string {
  return String(keys === null ? index : keys[index]);
}

/** Makes a map of a list, in which each item is named by one of its fields. Throws rather than leave an item out. */
export function keyBy(list: unknown, field: string): Map<string, unknown> {
  if (!Array.isArray(list)) throw new Error('keyBy() takes a list');
  const named = new Map<string, unknown>();
  for (const [index, item] of list.entries()) {
    const name: unknown = item instanceof Map ? item.get(field) : isRecord(item) ? item[field] : undefined;
    if (typeof name !== 'string' && typeof name !== 'number' && typeof name !== 'bigint')
      throw new Error(`keyBy(): item ${index} has no text or number in that field`);
    if (named.has(String(name))) throw new Error(`keyBy(): item ${index} has the name of an earlier item`);
    named.set(String(name), item);
  }
  return named;
}

/**
 * Makes one map of nested maps and lists, whose names and indexes it joins with "_". Any other value gets the name
 * "value". Throws rather than leave a value out.
 * @param renames never throw: cut a long name, and change one that is taken
 * @param maxItems a longer list stays whole
 */
export function flatten(value: unknown, renames = false, maxItems = Number.POSITIVE_INFINITY): Map<string, unknown> {
  const flat = new Map<string, unknown>();
  const add = ({ keys, values }: Items, prefix: string): void => {
    for (let i = 0; i < values.length; i++) {
      const name = prefix + String(keys === null ? i : keys[i]);
      const isLong = name.length > LONGEST_NAME;
      const item = values[i];
      const inner = isLong || (Array.isArray(item) && item.length > maxItems) ? null : itemsIn(item);
      if (inner !== null) add(inner, `${name}_`);
      else if (!isLong && !flat.has(name)) flat.set(name, item);
      else if (renames)
        flat.set(
          freeName(name.slice(0, LONGEST_NAME), flat.size, (one) => flat.has(one)),
          item,
        );
      else if (isLong) throw new Error(`flatten(): a name has more than ${LONGEST_NAME} characters`);
      else throw new Error(`flatten(): two values have the name ${JSON.stringify(name)}`);
    }
  };
  add(itemsIn(value) ?? { keys: ['value'], values: [value] }, '');
  return flat;
}

/** An item or a `value` as a payload: text without quotes, anything else as JSON. Throws if it has no JSON form. */
export function itemText(item: unknown): string {
  return typeof item === 'string' ? item : writeJson(item);
}

/** What `changed` and `throttle` remember an item by. No topic contains a NUL. */
export function stateOf(topic: string, key: string): string {
  return `${topic}\0${key}`;
}

/** The topic in a result of stateOf(). A plain topic is returned as it is. */
export function topicIn(state: string): string {
  const end = state.indexOf('\0');
  return end < 0 ? state : state.slice(0, end);
}

/** The key in a result of stateOf(); "" for a plain topic. */
export function keyIn(state: string): string {
  const end = state.indexOf('\0');
  return end < 0 ? '' : state.slice(end + 1);
}

/** What a rule has made so far of one message and its descendants. */
export interface ItemCount {
  items: number;
  bytes: number;
}

/** Travels with the results of `each` through later rules, so that a chain cannot multiply past the limits. */
export class ItemTally {
  private readonly counts = new Map<string, ItemCount>();
  private isDraft = false;

  /** A tally for asking whether there is room, which must not count against the real results. */
  draft(): ItemTally {
    if (this.isDraft) return this;
    const draft = new ItemTally();
    draft.isDraft = true;
    for (const [rule, count] of this.counts) draft.counts.set(rule, { ...count });
    return draft;
  }

  of(rule: string): ItemCount {
    let count = this.counts.get(rule);
    if (count === undefined) this.counts.set(rule, (count = { items: 0, bytes: 0 }));
    return count;
  }
}

const ITEM_PLACEHOLDER = /\{(key|item:[^{}]{1,200})\}/;

/** Adds {key} and {item:a.b} to a template. Its fields are then read from the variables, not from the payload. */
export function withItemFields({ parts }: Template): Template {
  const all = parts.flatMap((part): Template['parts'] => {
    if (part.kind === 'json') return [{ kind: 'json', path: ['payload', ...part.path] }];
    if (part.kind !== 'text') return [part];
    return part.text.split(ITEM_PLACEHOLDER).flatMap((text, i): Template['parts'] => {
      if (i % 2 === 1) return [{ kind: 'json', path: text.replace(':', '.').split('.') }];
      return text === '' ? [] : [{ kind: 'text', text }];
    });
  });
  return { parts: all, plain: all.every(({ kind }) => kind === 'text'), json: all.some(({ kind }) => kind === 'json') };
}
