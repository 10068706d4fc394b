// Topic mapping for MQTT bridges, from a rule's filter, target, prefix and suffix. Pure; results are cached.
// The result is a valid Topic Name or null, never a wildcard.
// Source: docs/reference/mqtt-bridges.md; NanoMQ's remote_topic, local_topic, prefix and suffix.

import { BoundedCache } from '../../core/base/collections/bounded.ts';
import { jsonOf } from '../../core/bridge/trace.ts';
import { fillFromJson, parseTemplate, type Template } from '../../core/mqtt/template.ts';
import { captures, isTopicName, levels, matches } from '../../core/mqtt/topic.ts';

export interface TopicMapping {
  readonly filter: string;
  /** "" = keep the topic. */
  readonly target: string;
  readonly prefix: string;
  readonly suffix: string;
}

/** Cache size; most rules see few topics. */
const REMEMBERED = 1000;
/** Longer topics are not cached: a thousand of 64 KB each would use too much memory. */
const LONG_CHARACTERS = 256;

export class TopicMapper {
  /** Whether the target has {json:} fields; if so, use mapFrom() instead of map(). */
  readonly json: boolean;
  private readonly mapping: TopicMapping;
  private readonly template: Template;
  /** The result if all topics map to the same one (null = invalid); otherwise undefined. */
  private readonly constant: string | null | undefined;
  private readonly keeps: boolean;
  private readonly known = new BoundedCache<string, string | null>(REMEMBERED);
  private readonly matched = new BoundedCache<string, boolean>(REMEMBERED);

  constructor(mapping: TopicMapping) {
    this.mapping = mapping;
    const { target, prefix, suffix } = mapping;
    this.template = parseTemplate(target, 0, ['json']);
    this.json = this.template.json;
    this.keeps = target === '' && prefix === '' && suffix === '';
    const fixed = target !== '' && !/[+#]/.test(target);
    this.constant = fixed ? named(prefix + target + suffix) : undefined;
  }

  /**
   * Maps a matching `topic` using the payload's JSON fields. Returns null for an invalid Topic Name, undefined if a
   * field is missing. Fields cannot add wildcards, so any in the target come from the rule.
   */
  mapFrom(topic: string, value: unknown): string | null | undefined {
    const target = fillFromJson(this.template, '', '', [], value);
    return target === null ? undefined : mapTopic({ ...this.mapping, target }, topic);
  }

  /** Maps a message with the payload bytes[start, end); results as for mapFrom(), unless there is a `fallback`. */
  mapMessage(topic: string, bytes: Uint8Array, start: number, end: number, fallback = ''): string | null | undefined {
    if (!this.json) return this.map(topic);
    const mapped = this.mapFrom(topic, jsonOf(bytes, start, end));
    return mapped === undefined && fallback !== '' ? fallback : mapped;
  }

  /** Whether the filter matches a topic. */
  matches(topic: string): boolean {
    let matched = this.matched.get(topic);
    if (matched === undefined) {
      matched = matches(this.mapping.filter, topic);
      if (topic.length <= LONG_CHARACTERS) this.matched.set(topic, matched);
    }
    return matched;
  }

  /** Maps a matching `topic`; returns null if the result is not a valid Topic Name. */
  map(topic: string): string | null {
    if (this.keeps) return topic;
    if (this.constant !== undefined) return this.constant;
    let mapped = this.known.get(topic);
    if (mapped === undefined) {
      mapped = mapTopic(this.mapping, topic);
      if (topic.length <= LONG_CHARACTERS) this.known.set(topic, mapped);
    }
    return mapped;
  }

  /** The reverse of map(): a matching topic that is mapped to `mapped`, or null if `mapped` does not tell of one. */
  sourceOf(mapped: string): string | null {
    const { filter, target, prefix, suffix } = this.mapping;
    if (this.json || !mapped.startsWith(prefix) || !mapped.endsWith(suffix)) return null;
    const bare = mapped.slice(prefix.length, mapped.length - suffix.length);
    // Mapping the filter itself shows where each of its wildcards ends up.
    const source = named(target === '' ? bare : fillTarget(fillTarget(filter, target, filter), filter, bare));
    return source !== null && matches(filter, source) && mapTopic(this.mapping, source) === mapped ? source : null;
  }
}

function named(topic: string): string | null {
  return isTopicName(topic) ? topic : null;
}

/**
 * Maps a topic: each '+' in the target takes the filter's next '+', and '#' takes the tail. If the filter has no '#',
 * it takes the remaining '+' captures. A wildcard without a capture is removed with its level. Returns null for an
 * invalid Topic Name.
 */
export function mapTopic(mapping: TopicMapping, topic: string): string | null {
  const { filter, target, prefix, suffix } = mapping;
  return named(prefix + (target === '' ? topic : fillTarget(filter, target, topic)) + suffix);
}

/** A filter that matches every result of the mapping, and perhaps more. A fallback topic is not covered. */
export function mappedFilter({ filter, target, prefix, suffix }: TopicMapping): string {
  const pattern = levels(prefix + (target === '' ? filter : fillTarget(filter, target, filter)) + suffix);
  const open = pattern.findIndex((level) => /#|\{json:/.test(level));
  // If '#' stands for no level, a suffix joins the level before it.
  const end = open < 0 ? undefined : open > 0 && /#./.test(pattern[open]) ? open - 1 : open;
  const fixed = pattern.slice(0, end).map((level) => (level.includes('+') ? '+' : level));
  return (open < 0 ? fixed : [...fixed, '#']).join('/');
}

function fillTarget(filter: string, target: string, topic: string): string {
  const all = captures(filter, topic);
  const hasTail = filter.endsWith('#');
  const tail = hasTail ? all.pop() : null;
  const single = all.map((level) => level ?? '');
  const made: string[] = [];
  let next = 0;
  for (const level of levels(target)) {
    if (level === '+') {
      if (next < single.length) made.push(single[next++]);
    } else if (level === '#') {
      if (!hasTail) made.push(...single.slice(next));
      else if (tail != null) made.push(tail);
    } else made.push(level);
  }
  return made.join('/');
}
