// The keys of rules.<name> and NanoMQ's `rules` blocks, with type, default and description. Data for
// config/schema/schema.ts; to add a key, add a row here and its code name to rules.ts, then run `make docs`.
// Expressions are CEL: expression.ts parses them when the rules are activated. Source of the repub keys: NanoMQ's
// documentation.

import { MOST_VALUES } from '../../../core/base/text/json.ts';
import { HARMLESS } from '../../../gateway/config/schema/access.ts';
import { block, list, namedExpected, pairs } from '../../../gateway/config/schema/blocks.ts';
import type { Key, ValueOf } from '../../../gateway/config/schema/key.ts';
import { decimal, digit, duration, flag, flagOrName, int, text, word } from '../../../gateway/config/schema/keys.ts';
import { OWN_LANGUAGE } from '../../../gateway/config/schema/notation.ts';
import {
  ALWAYS,
  anyOf,
  type Condition,
  hasFields,
  isOn,
  isSet,
  isUnset,
  type KeyScope,
  never,
} from '../../../gateway/config/schema/when.ts';
import { isNull, joinPath } from '../../../gateway/config/text/node.ts';
import type { TreeValue } from '../../../gateway/config/tree.ts';
import { checkTopicFilter, checkTopicName } from '../../../gateway/config/values.ts';
import { MAX_KEEP_MS } from '../../recording/keys.ts';

export const DAY_MS = 86_400_000;
export const REPUB_SERVER = 'mqtt-tcp://localhost:1883';

export type RuleKindName = 'messages' | 'alarms' | 'windows' | 'samples' | 'conditions';

/** What a rule sends. The stored options of a rule may lack keys. */
export function kindOfRule(
  rule: Readonly<Partial<Record<'windowMs' | 'everyMs' | 'forMs' | 'silentForMs', number>>>,
): RuleKindName {
  if (rule.windowMs) return 'windows';
  if (rule.everyMs) return 'samples';
  if (rule.forMs) return 'conditions';
  return rule.silentForMs ? 'alarms' : 'messages';
}

const WINDOW_LENGTH = duration({
  default: '0',
  max: DAY_MS,
  text:
    'Send one summary of each topic or item for every window of this length, and no single messages. ' +
    'It must divide a day. 1d is the local day. A list of local times, such as ["06:00", "14:00", "22:00"], ' +
    'gives shifts that begin at those times. 0 = off.',
  when: ALWAYS,
});

const SHIFT_STARTS = list(
  text({
    text: 'The start of a shift.',
    check: (time) => (/^(?:[01]?\d|2[0-3]):[0-5]\d$/.test(time) ? null : 'a time from "00:00" to "23:59" expected'),
  }),
  { min: 1, text: 'The starts of the shifts.' },
);

/** Milliseconds, or the starts of shifts. buildRule() gives the two their own names. */
const WINDOW: Key<number | readonly string[]> = {
  doc: { ...WINDOW_LENGTH.doc, type: 'times of day or duration' },
  inside: null,
  read: (node, path, sink) => (node.kind === 'list' ? SHIFT_STARTS : WINDOW_LENGTH).read(node, path, sink),
  missing: () => 0,
  show: (value) => (typeof value === 'number' ? value : [...value]),
};

function checkFrom(filter: string): string | null {
  if (filter.startsWith('nng:')) return filter === 'nng:' ? 'the name of a bridge is missing after nng:' : null;
  if (filter.startsWith('$share/')) return 'a shared subscription has no meaning in a rule';
  return checkTopicFilter(filter);
}

function looksLikeList(filter: string): string | null {
  return /, |\/[^/,]*,[^/,]+\//.test(filter)
    ? 'this is one filter with a comma in it; list each filter separately'
    : null;
}

/** Substituted values contain no wildcards, but field names may. */
function checkTo(topic: string): string | null {
  if (topic === '') return null;
  return checkTopicName(topic.replace(/\{(?:topic|[1-9][0-9]{0,2}|(?:json|item):[^{}]+)\}/g, 'x'));
}

/** Met with `window` or `every`, and otherwise if none of the other keys shapes the result. */
function withoutOthers(unmet: string, keys: readonly string[], advice?: string): Condition {
  const areUnset = (scope: KeyScope): boolean => !keys.some((key) => isOn(scope.value(key)));
  return { ...anyOf(unmet, [isSet('window', 'every'), { unmet, holds: areUnset }]), advice };
}

const VALUE_IS_USED: readonly Condition[] = [
  withoutOthers(
    'with for',
    ['for'],
    'the all-clear would get that value too. Send it from a second rule, as in ' +
      `rules.command { from = ["alarm/+"], where = "payload.active", value = "'OFF'", to = "cmnd/{1}/POWER" }`,
  ),
  withoutOthers('with silent_for, set or to_table, unless the rule has window or every', [
    'silent_for',
    'set',
    'to_table',
  ]),
];

export const RULE = block(
  {
    enable: flag({ default: true, text: 'Whether the rule is active.', when: ALWAYS }),
    from: list(text({ text: 'A topic filter.', check: checkFrom, doubt: looksLikeList }), {
      min: 1,
      single: true,
      text: 'MQTT topic filters, or nng:<bridge> for messages from that NNG bridge.',
      example: ['sensor/+/data'],
      when: ALWAYS,
    }),
    each: text({
      default: '',
      text: 'CEL expression for a map or a list, whose items each give a result. Empty = off.',
      example: 'payload.values',
      notation: OWN_LANGUAGE,
      when: ALWAYS,
    }),
    silent_for: duration({
      default: '0',
      max: MAX_KEEP_MS,
      text: 'Forward nothing, but report each topic that has had no message for this time. 0 = off.',
      when: ALWAYS,
    }),
    for: duration({
      default: '0',
      max: MAX_KEEP_MS,
      text:
        'Forward nothing, but report when where has been true for a topic for this time, ' +
        'and when that ends. 0 = off.',
      when: ALWAYS,
    }),
    every: duration({
      default: '0',
      max: DAY_MS,
      text: 'Send the last values of all topics with the same to at this interval, and no single messages. 0 = off.',
      when: ALWAYS,
    }),
    hold: duration({
      default: null,
      max: MAX_KEEP_MS,
      text: 'How long a value counts without a new message. 0 = until the next one. Required with every.',
      example: '5m',
      when: isSet('every'),
    }),
    window: WINDOW,
    value: text({
      default: '',
      text:
        'CEL expression for the number that a window sums up, the value that every holds, ' +
        'or else the whole result, in which text has no quotes. Empty = the item, or the payload.',
      example: 'payload.temp',
      notation: OWN_LANGUAGE,
      when: VALUE_IS_USED,
    }),
    time: text({
      default: '',
      text: 'CEL expression for the time of a reading, which chooses its window. Empty = the time of arrival.',
      example: 'payload.time',
      notation: OWN_LANGUAGE,
      when: isSet('window'),
    }),
    wait: duration({
      default: null,
      max: MAX_KEEP_MS,
      text:
        'How long a window stays open after its end, its last reading and the start of the gateway. ' +
        'Absent = with time, one window but at least an hour. Without time, 0, ' +
        'or one window for messages that bring their time along.',
      example: '5m',
      when: isSet('window'),
    }),
    where: text({
      default: '',
      text:
        'CEL condition over topic, payload, rawPayload, qos, retain, clientId, username, properties and now, ' +
        'and with for also active. Only messages for which it is true are processed. Empty = all.',
      example: 'payload.temp > 20',
      notation: OWN_LANGUAGE,
      when: ALWAYS,
    }),
    set: pairs({
      text:
        'The new JSON payload: each key with a CEL expression; ' +
        '"*" copies all fields of an object. Empty = the payload is unchanged.',
      example: { device: 'topic', temp: 'payload.temp' },
      notation: OWN_LANGUAGE,
      when: ALWAYS,
    }),
    payload: word(['auto', 'json', 'text', 'bytes'], {
      default: 'auto',
      text:
        'Type of payload in expressions. auto: JSON if valid, else text, else bytes. ' +
        'json: other messages are dropped and counted.',
      when: ALWAYS,
    }),
    max_values: int({
      default: MOST_VALUES,
      min: 1,
      text: 'Most values in a JSON payload that the rule reads; more are an error. Limits the time for one message.',
      when: ALWAYS,
    }),
    to: text({
      default: '',
      text:
        'Topic of the result; {1} is the level matched by the first wildcard, ' +
        '{topic} the topic, {json:a.b} a field of the payload. With each, also {key} and {item:a.b}.',
      check: checkTo,
      example: 'out/{1}',
      notation: { fills: ['{1}', '{topic}', '{json:}'], filter: 'from' },
      when: ALWAYS,
    }),
    fallback_topic: text({
      default: '',
      text: 'Topic used when a {json:} field of to is missing. Empty = the message is dropped and counted.',
      check: (topic) => (topic === '' ? null : checkTopicName(topic)),
      when: anyOf(hasFields('to').unmet, [hasFields('to'), isSet('each')]),
    }),
    to_nng: text({
      default: '',
      text:
        'Name of a sending NNG bridge. ' +
        'The result is sent there, in the frame format of its first rule, and not published.',
      example: 'analytics',
      when: ALWAYS,
    }),
    to_webhook: flagOrName({
      text:
        'Name of one of webhooks, which also gets the result, as it is. ' +
        'true = the block webhook gets it, as on_message_publish.',
      when: ALWAYS,
    }),
    to_table: text({
      default: '',
      text: 'Name of a table. The result is a row there, with the keys of set as columns, and is not published.',
      when: ALWAYS,
    }),
    lenient: flag({
      default: false,
      text: "As in NanoMQ's SQL: without an error, a where that fails is false and a key of set is left out.",
      when: isSet('where', 'set'),
    }),
    qos: digit([0, 1, 2], {
      default: null,
      text: 'QoS of the result. Absent = that of the message, or 1 with silent_for, for, every or window.',
      example: 1,
      when: ALWAYS,
    }),
    retain: flag({ default: false, text: 'RETAIN flag of the result.', when: isUnset('to_table') }),
    changed: text({
      default: '',
      text:
        'CEL expression. Only messages for which its value differs from that ' +
        'of the previous message on the same topic are processed. Empty = all.',
      example: 'payload.temp',
      notation: OWN_LANGUAGE,
      when: ALWAYS,
    }),
    by: decimal({
      default: 0,
      min: 0,
      text: 'Smallest difference that counts for changed, for numbers. 0 = any difference.',
      when: isSet('changed'),
    }),
    throttle: duration({
      default: '0',
      max: MAX_KEEP_MS,
      text: 'At most one message per topic in this time; the last one is kept and sent at its end. 0 = off.',
      when: ALWAYS,
    }),
  },
  { unknown: 'error', text: 'One rule.' },
);

const UNCONNECTED: Condition = { ...never('here: no connection is made'), weight: 'needless' };

export const REPUB = block(
  {
    server: text({
      default: REPUB_SERVER,
      text: 'The gateway itself. For another broker use bridges.mqtt.',
      when: ALWAYS,
    }),
    topic: text({ text: 'Topic to publish to.', check: checkTopicName, example: 'topic/repub1', when: ALWAYS }),
    sql: text({
      text: 'SELECT ... FROM "filter" WHERE ...',
      example: 'SELECT topic, payload FROM "abc"',
      notation: OWN_LANGUAGE,
      when: ALWAYS,
    }),
    proto_ver: int({ default: 4, text: 'No effect: no connection is made.', when: UNCONNECTED }),
    clientid: text({ default: '', text: 'No effect.', when: UNCONNECTED }),
    keepalive: text({ default: '', text: 'No effect.', when: UNCONNECTED }),
    clean_start: flag({ default: true, text: 'No effect.', when: UNCONNECTED }),
    username: text({ default: '', text: 'No effect.', when: UNCONNECTED }),
    password: text({ default: '', secret: true, text: 'No effect.', when: UNCONNECTED }),
  },
  { unknown: 'warn', text: 'One rule of rules.repub.' },
);
export const REPUBS = block(
  { rules: list(REPUB, { text: 'Rules in order.' }) },
  { unknown: 'warn', text: "NanoMQ's rules that republish messages." },
);

export interface CheckedRules {
  readonly named: ReadonlyMap<string, ValueOf<typeof RULE>>;
  readonly repub: readonly ValueOf<typeof REPUB>[];
}

const NAME = /^[\w.:-]{1,64}$/;

/** Rules by name; the names of NanoMQ's blocks keep their meaning. */
export const RULES: Key<CheckedRules> = {
  doc: {
    type: 'named blocks',
    access: HARMLESS,
    default: null,
    text:
      'Rules that filter, change and route messages. ' +
      'repub { rules = [...] } is read as in NanoMQ, and so are its databases with enable = true.',
  },
  inside: { kind: 'named', item: RULE, example: 'name', group: false },
  read(node, path, sink) {
    if (isNull(node)) return this.missing(node.at, path, sink);
    if (node.kind !== 'block') return sink.problem(node.at, path, namedExpected(node, path));
    const rules = new Map<string, ValueOf<typeof RULE>>();
    let repub: CheckedRules['repub'] = [];
    for (const [name, { value, at }] of node.fields) {
      const inner = joinPath(path, name);
      if (isNull(value)) continue;
      if (name === 'repub') repub = REPUBS.read(value, inner, sink)?.rules ?? [];
      else if (!NAME.test(name)) sink.problem(at, inner, 'rule names may contain letters, digits and . : _ -');
      else rules.set(name, RULE.read(value, inner, sink) as ValueOf<typeof RULE>);
    }
    return { named: rules, repub };
  },
  missing: () => ({ named: new Map(), repub: [] }),
  show: (value, mask) => {
    const shown = Object.create(null) as Record<string, TreeValue>;
    for (const [name, rule] of value.named) shown[name] = RULE.show(rule, mask) ?? null;
    if (value.repub.length > 0) shown.repub = REPUBS.show({ rules: value.repub }, mask) ?? null;
    return shown;
  },
};
