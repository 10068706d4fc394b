// Compiles a rule's expressions and templates, reporting each problem with its key. Used by engine.ts to run, test and
// validate rules. Pure.

import { targetsOf } from '../../core/base/receivers.ts';
import { SPREAD, TIME } from '../../core/base/row.ts';
import { PHRASES } from '../../core/base/text/phrases.ts';
import { parseTemplate, type Template, wildcardCount } from '../../core/mqtt/template.ts';
import { isShared, isTopicFilter, isTopicName, matches } from '../../core/mqtt/topic.ts';
import { type Expression, Expressions, type ScopeKind } from './expression.ts';
import { withItemFields } from './items.ts';
import { kindOfRule } from './keys/schema.ts';
import { conditionApartFrom, type FieldPath, overlaps } from './reads.ts';
import type { PayloadDecoder, RuleOptions } from './rules.ts';

/** Where messages come from: a filter with its wildcards, or a bridge. */
export interface RuleSource {
  readonly filter: string;
  /** Name of the NNG bridge, or null for a Topic Filter. */
  readonly bridge: string | null;
  readonly captures: number;
  readonly to: Template;
  /** The payload's fields in `to` that `changed` does not read. They tell the devices of one topic apart. */
  readonly sender: Template | null;
  /** Whether this source matches a broker message on this topic. */
  takes(topic: string): boolean;
}

export interface CompiledRule {
  readonly options: RuleOptions;
  readonly sources: readonly RuleSource[];
  readonly each: Expression | null;
  readonly where: Expression | null;
  readonly set: readonly (readonly [string, Expression])[];
  readonly changed: Expression | null;
  readonly value: Expression | null;
  readonly time: Expression | null;
  /**
   * Set if `where` leaves `changed` only one value: the rest of `where`. A message that fails `where` but passes this
   * one still shows that the value has changed.
   */
  readonly observes: Expression | null;
  /** Message variables that the expressions and templates read. */
  readonly names: ReadonlySet<string>;
  /** The fields that they read directly from the payload. */
  readonly fields: ReadonlySet<string>;
  /** Whether they read any part of the payload, however that is written. */
  readonly readsFields: boolean;
  /** Whether a broken payload (payload.ts) is of use to it, and so no error. */
  readonly takesBroken: boolean;
  /** Whether one of them calls unpack(). */
  readonly unpacks: boolean;
  readonly decoder: PayloadDecoder | null;
}

export interface RuleProblem {
  /** The key within the rule: "where", "set.temp", "from" ... */
  readonly key: string;
  readonly text: string;
}

const OF_WINDOW: readonly string[] = ['start', 'count', 'sum', 'mean', 'min', 'max', 'increase'];
/** What `set` sees in a rule that makes results of its own. */
const RESULT_SCOPES = { alarms: 'alarm', windows: 'window', samples: 'sample', conditions: 'condition' } as const;
const NNG_SOURCE = 'nng:';
const FIELD = /\bpayload(?:\.(\w+)|\[['"]([^'"]+))/g;

export class Compiler {
  private readonly expressions: Partial<Record<ScopeKind, Expressions>> = {};
  private readonly decoder: PayloadDecoder | null;

  constructor(decoder: PayloadDecoder | null = null) {
    this.decoder = decoder;
  }

  /** Returns the compiled rule, or all its problems. */
  compile(options: RuleOptions): CompiledRule | readonly RuleProblem[] {
    const problems: RuleProblem[] = [];
    const input = options.each === '' ? 'message' : 'item';
    const expression = (key: string, source: string, kind: ScopeKind = input): Expression | null => {
      const renames = key === `set.${SPREAD}` && options.toTable !== '';
      const compiled = (this.expressions[kind] ??= new Expressions(kind)).compile(source, renames);
      if (typeof compiled === 'string') {
        problems.push({ key, text: placeholderAdvice(source, options.from) ?? withAdvice(compiled, kind) });
        return null;
      }
      const text = unpackProblem(compiled, options, kind);
      if (text !== null) problems.push({ key, text });
      return compiled;
    };
    const each = options.each === '' ? null : expression('each', options.each, 'message');
    if (each !== null && !/^(?:dyn|list|map)/.test(each.type))
      problems.push({ key: 'each', text: `the value must be a map or a list, not of the type ${each.type}` });
    const ruleKind = kindOfRule(options);
    const whereScope = ruleKind === 'conditions' ? 'watched' : input;
    const where = options.where === '' ? null : expression('where', options.where, whereScope);
    const changed = options.changed === '' ? null : expression('changed', options.changed);
    const hasWindow = ruleKind === 'windows';
    const hasValue = hasWindow || ruleKind === 'samples';
    const sendsValue = ruleKind === 'messages' && options.set.length === 0 && options.toTable === '';
    const value = !(hasValue || sendsValue) || options.value === '' ? null : expression('value', options.value);
    const time = !hasWindow || options.time === '' ? null : expression('time', options.time);
    const result = ruleKind === 'messages' ? input : RESULT_SCOPES[ruleKind];
    const set = keysOf(options).flatMap(([name, source]) => {
      const compiled = expression(`set.${name}`, source, result);
      return compiled === null ? [] : [[name, compiled] as const];
    });
    const watched = changed?.paths ?? [];
    const sources = sourcesOf(options, watched, problems);
    if (problems.length > 0) return problems;
    const rest = where === null || changed === null ? null : conditionApartFrom(where.source, changed.source);
    const observes = rest === null ? null : expression('where', rest);
    const ofMessage = [each, where, changed, value, time].filter((one) => one !== null);
    const expressions = [...ofMessage, ...set.map(([, one]) => one)];
    const names = new Set(expressions.flatMap((one) => [...one.names]));
    if (sources.some(({ to }) => to.json) || (hasValue && value === null && each === null)) names.add('payload');
    const decoder = options.payload === 'auto' ? this.decoder : null;
    const fields = new Set(
      expressions.flatMap(({ source }) => [...source.matchAll(FIELD)].map((one) => one[1] ?? one[2])),
    );
    const paths = expressions.flatMap((one) => one.paths);
    const readsFields = paths.some(([name, field]) => name === 'payload' && (field !== undefined || each !== null));
    // With `every`, the rawPayload of `set` is the sample.
    const readsRaw = (ruleKind === 'samples' ? ofMessage : expressions).some((one) => one.names.has('rawPayload'));
    const spreadsPayload = set.some(([name, one]) => name === SPREAD && one.names.has('payload'));
    const takesBroken =
      !(readsFields || spreadsPayload) || readsRaw || (ruleKind === 'messages' && forwardsAnyway(options));
    const unpacks = expressions.some((one) => one.unpacks.length > 0);
    const reads = { names, fields, readsFields, takesBroken, unpacks };
    return { options, sources, decoder, each, where, set, changed, value, time, observes, ...reads };
  }
}

/** The entry of `from` that fills {1} for this topic. A bridge may bring any topic. */
export function sourceFor({ sources }: CompiledRule, topic: string): RuleSource | undefined {
  return sources.find((one) => one.takes(topic)) ?? sources.find(({ bridge }) => bridge !== null);
}

/** Whether a column is meant to hold text, even if that reads like a number or a word for a missing value. */
export function givesText({ set }: RuleOptions, { type, source }: Expression): boolean {
  return type === 'string' || source === 'rawPayload' || set.length === 0;
}

/** `set`, or what stands for it: the fields of an alarm or a window, or the columns of a row. */
export function keysOf(options: RuleOptions): RuleOptions['set'] {
  const { set, toTable, payload, each, silentForMs, windowMs, forMs, everyMs } = options;
  const lacksTime = windowMs > 0 && toTable !== '' && set.every(([name]) => name.toLowerCase() !== TIME);
  if (set.length > 0) return lacksTime ? [[TIME, 'start'], ...set] : set;
  if (silentForMs > 0) return ['topic', 'silent', 'last'].map((name) => [name, name]);
  if (forMs > 0) return ['topic', 'active', 'since'].map((name) => [name, name]);
  if (windowMs > 0) {
    const names = [TIME, ...(toTable === '' ? [] : ['topic', 'key']), 'count', 'mean', 'min', 'max', 'last'];
    return names.map((name) => [name, name === TIME ? 'start' : name]);
  }
  if (toTable === '') return set;
  // A column has one type, whichever item comes first. So all are kept as text, and numbers also as numbers.
  if (each !== '' && !everyMs)
    return Object.entries({
      topic: 'topic',
      key: 'string(key)',
      payload: 'type(item) == string || item == null ? item : json(item)',
      value: 'type(item) == double || type(item) == int || type(item) == uint ? item : dyn(null)',
    });
  return [
    ['topic', 'topic'],
    ['payload', payload === 'bytes' ? 'payload' : 'rawPayload'],
  ];
}

/** Whether the rule says what to do with a message that lacks its fields. A table has its dead letters for that. */
function forwardsAnyway({ lenient, fallbackTopic, toTable }: RuleOptions): boolean {
  return toTable === '' && (lenient || fallbackTopic !== '');
}

/** Without `payload = bytes`, a frame would be text or JSON whenever its bytes happen to be that. */
function unpackProblem({ unpacks }: Expression, { payload }: RuleOptions, kind: ScopeKind): string | null {
  if (!unpacks.includes('payload') && !unpacks.includes('rawPayload')) return null;
  if (kind === 'sample') return 'with every, the payload of set is the sample; use unpack() in value or each';
  if (unpacks.includes('rawPayload')) return 'rawPayload may be text; write unpack(payload, ...) and payload = bytes';
  return payload === 'bytes' ? null : 'unpack(payload, ...) needs payload = bytes in its rule';
}

/** For an expression that is written like the `to` of a rule; null for any other. */
function placeholderAdvice(source: string, from: readonly string[]): string | null {
  const code = source.replace(/'[^']*'|"[^"]*"/g, '');
  const [placeholder, number, field] = /\{(?:(\d+)|topic|key|(?:json|item):([\w.]+))\}/.exec(code) ?? [];
  if (placeholder === undefined) return null;
  const wildcards = (from[0] ?? '').split('/').flatMap((level, i) => (level === '+' || level === '#' ? i : []));
  const variable = /[a-z]+/.exec(placeholder)?.[0].replace('json', 'payload');
  const instead = variable === undefined ? `topic.split('/')[${wildcards[Number(number) - 1] ?? number}]` : variable;
  return `${placeholder} works only in to; in an expression, write ${instead}${field === undefined ? '' : `.${field}`}`;
}

/** Says where a variable exists, if an expression has used it elsewhere. */
function withAdvice(error: string, kind: ScopeKind): string {
  const name = /^Unknown variable: (\w+)/.exec(error)?.[1];
  if (name === undefined) return error;
  if (kind === 'alarm') return `${error}; with silent_for, set has only topic, silent, last and now`;
  if (kind === 'window') return `${error}; with window, set has only topic, key, ${OF_WINDOW.join(', ')} and last`;
  if (kind === 'sample') return `${error}; with every, set has only topic, payload, rawPayload and now`;
  if (name === 'active') return `${error}; where and set have it in a rule with for`;
  if (name === 'since') return `${error}; set has it in a rule with for`;
  if (OF_WINDOW.includes(name)) return `${error}; set has it in a rule with window`;
  if (name === 'key' || name === 'item') return `${error}; where, set and changed have it in a rule with each`;
  return name === 'silent' || name === 'last' ? `${error}; set has it in a rule with silent_for` : error;
}

/** @param hasItems the paths of the template begin with a variable, and not within the payload */
function senderOf({ parts }: Template, hasItems: boolean, watched: readonly FieldPath[]): Template | null {
  const fields = parts.filter((part) => {
    const path = part.kind !== 'json' ? [] : hasItems ? part.path : ['payload', ...part.path];
    return path[0] === 'payload' && !overlaps(path, watched);
  });
  if (fields.length === 0) return null;
  return { parts: fields.flatMap((field) => [field, { kind: 'text', text: '/' }]), plain: false, json: true };
}

function sourcesOf(options: RuleOptions, watched: readonly FieldPath[], problems: RuleProblem[]): RuleSource[] {
  const { from, to, fallbackTopic } = options;
  if (from.length === 0) problems.push({ key: 'from', text: 'names no topic filter' });
  if (fallbackTopic !== '' && !isTopicName(fallbackTopic))
    problems.push({ key: 'fallback_topic', text: `"${fallbackTopic}" is not a topic name` });
  return from.map((filter) => {
    const bridge = filter.startsWith(NNG_SOURCE) ? filter.slice(NNG_SOURCE.length) : null;
    if (bridge === null && (!isTopicFilter(filter) || isShared(filter)))
      problems.push({ key: 'from', text: `"${filter}" is not a topic filter` });
    const captures = bridge === null ? wildcardCount(filter) : 0;
    const parsed = parseTemplate(to, captures, ['topic', 'json']);
    const template = options.each === '' ? parsed : withItemFields(parsed);
    if (template.plain && to !== '' && !isTopicName(to))
      problems.push({ key: 'to', text: `"${to}" is not a topic name` });
    if (to === '' && targetsOf(options).length === 0) problems.push({ key: 'to', text: PHRASES.needsTarget });
    const takes = (topic: string): boolean => bridge === null && matches(filter, topic);
    return { filter, bridge, captures, to: template, sender: senderOf(template, options.each !== '', watched), takes };
  });
}
