// Builds the rules from the checked tree: named rules and NanoMQ's repub rules alike. Pure: problems go to the sink.
// Expressions are parsed by the engine, which is loaded only if there are rules; it reports their errors at `places`.

import { type BrokerUrl, parseBrokerUrl } from '../../../core/base/net/broker-url.ts';
import { isLoopback } from '../../../core/base/net/networks.ts';
import { targetsOf } from '../../../core/base/receivers.ts';
import { MOST_VALUES } from '../../../core/base/text/json.ts';
import { isBareNonNumber } from '../../../core/base/text/json-reader.ts';
import { PHRASES } from '../../../core/base/text/phrases.ts';
import { hasWildcard, levels } from '../../../core/mqtt/topic.ts';
import { checkEffects } from '../../../gateway/config/effects.ts';
import { effective } from '../../../gateway/config/schema/effective.ts';
import type { ValueOf } from '../../../gateway/config/schema/key.ts';
import type { NNG_REQ, WORK } from '../../../gateway/config/schema/nng.ts';
import type { CheckedRoot } from '../../../gateway/config/schema/schema.ts';
import type { Sink } from '../../../gateway/config/sink.ts';
import { filtersMeet } from '../../../gateway/config/values.ts';
import { checkRowRule, mergesItems } from '../../tables/keys/build.ts';
import type { RuleConfig, Shifts } from './config.ts';
import { readSql } from './rule-sql.ts';
import { type CheckedRules, DAY_MS, REPUB, REPUB_SERVER, RULE } from './schema.ts';

const MIN_WINDOW_MS = 1000;
const MIN_EVERY_MS = 100;
const MINUTE_MS = 60_000;
/** `payload` itself or a method of it, but no field. */
const WHOLE_PAYLOAD = /\bpayload\b(?:\.\w+\(|(?![.[]))/;
const STRING_LITERAL = /(['"])(.*?)\1/g;
const DECODED_PAYLOAD = /\bfrom(?:Hex|Base64)\(\s*payload\s*\)/;

/** Whether a connection to this loopback address reaches the gateway's own broker. */
type OwnAddressTest = (server: BrokerUrl) => boolean;

export function buildRules(root: CheckedRoot, isOwn: OwnAddressTest, sink: Sink): RuleConfig[] {
  const rules = [...root.rules.named].map(([name, block]) => buildRule(name, block, sink));
  for (const [index, block] of root.rules.repub.entries()) rules.push(...buildRepub(index, block, isOwn, sink));
  for (const block of root.rules.repub) checkEffects(REPUB, block, sink);
  const has = (type: NngType, name: string): boolean => root.bridges.nng[type].has(name);
  const webhooks = { webhook: root.webhook, webhooks: [...root.webhooks.keys()].map((name) => ({ name })) };
  for (const rule of rules)
    for (const [key, message] of looseEnds(rule, has, webhooks)) {
      // A mistyped name would lose every alarm.
      const isMistake = key === 'to_webhook' && rule.toWebhook !== true && rule.enable;
      sink[isMistake ? 'problem' : 'warn'](rule.source, `rules.${rule.name}.${key}`, message);
    }
  for (const bridge of root.bridges.nng.req.values()) checkOrder(bridge, rules, sink);
  return rules;
}

/** A window closes with the first reading for a later one, and a counter that steps back looks like a reset. */
function checkOrder(bridge: ValueOf<typeof NNG_REQ>, rules: readonly RuleConfig[], sink: Sink): void {
  if (!bridge.enable || bridge.order === 'topic' || bridge.affinity === 'topic' || sink.written(bridge, 'order'))
    return;
  const results = bridge.work.filter((one) => one.result_topic !== '').map(resultFilter);
  const reads = (filter: string): boolean =>
    !filter.startsWith('nng:') && results.some((one) => filtersMeet(one, filter));
  const rule = rules.find(({ enable, windowMs, from }) => enable && windowMs > 0 && from.some(reads));
  if (rule === undefined) return;
  const advice = 'write order = topic, or order = none if there is only one worker';
  sink.doubt(
    bridge,
    'order',
    `several workers reorder their results, which spoils the windows of rules.${rule.name}; ${advice}`,
  );
}

/** A filter for the topics of a worker's results. */
function resultFilter({ local_topic: filter, result_topic: result }: ValueOf<typeof WORK>): string {
  const wildcards = levels(filter).filter(hasWildcard);
  const filled = result.replaceAll('{topic}', filter).replace(/\{(\d+)\}/g, (_, n) => wildcards[Number(n) - 1] ?? '+');
  const all = levels(filled).map((level) => (level.includes('#') ? '#' : /[+{]/.test(level) ? '+' : level));
  return all.slice(0, all.indexOf('#') + 1 || undefined).join('/');
}

type NngType = 'pub' | 'sub' | 'push' | 'pull' | 'pair';

/** The keys of a rule that name something which is not configured. */
export function* looseEnds(
  { toNng, from, toWebhook }: RuleConfig,
  hasBridge: (type: NngType, name: string) => boolean,
  { webhook, webhooks }: { readonly webhook: object | null; readonly webhooks: readonly { readonly name: string }[] },
): Generator<[key: string, message: string]> {
  const lacks = (types: readonly NngType[], name: string): boolean => !types.some((type) => hasBridge(type, name));
  if (toNng !== '' && lacks(['pub', 'push', 'pair'], toNng)) yield ['to_nng', `no NNG bridge named "${toNng}" sends`];
  for (const source of from)
    if (source.startsWith('nng:') && lacks(['sub', 'pull', 'pair'], source.slice(4)))
      yield ['from', `no NNG bridge named "${source.slice(4)}" receives`];
  if (toWebhook === true && webhook === null) {
    const advice = webhooks.length === 0 ? '' : ` without a name; write to_webhook = ${webhooks[0].name}`;
    yield ['to_webhook', `no webhook is configured${advice}`];
  }
  if (typeof toWebhook === 'string' && !webhooks.some(({ name }) => name === toWebhook))
    yield ['to_webhook', `there is no webhook named "${toWebhook}"`];
}

/** Builds one rules.<name>; also used for REST input. */
export function buildRule(name: string, block: ValueOf<typeof RULE>, sink: Sink): RuleConfig {
  const { window } = block;
  const keys = effective(RULE, block);
  const rule = { ...keys, ...(typeof window === 'number' ? { windowMs: window } : shiftsOf(window, block, sink)) };
  if (rule.toTable !== '') checkRowRule(block, sink);
  else if (rule.to === '' && targetsOf(rule).length === 0) sink.refuse(block, 'to', PHRASES.needsTarget);
  checkKind(rule, block, sink);
  checkWords(rule, block, sink);
  if (rule.enable) checkDecoding(rule, block, sink);
  if (rule.windowMs > 0) checkWindow(rule, block, sink);
  else if (rule.everyMs > 0) checkEvery(rule, block, sink);
  else if (rule.forMs > 0) checkFor(rule, block, sink);
  const fields = block.set.map(([field]) => field);
  if (rule.to !== '' && !/\{(?:key|item)/.test(rule.to) && mergesItems(block, fields))
    sink.refuse(block, 'to', 'the results of the items could not be told apart; add {key}, or put key into set');
  if (rule.each !== '') checkEach(rule, block, sink);
  const places = Object.fromEntries(
    ['from', 'each', 'where', 'set', 'to', 'changed', 'value', 'time'].map(
      (key) => [key, sink.at(block, key)] as const,
    ),
  );
  return { ...rule, name, places, source: sink.at(block) };
}

/** Refuses the keys that mean nothing beside `silent_for`, and warns of placeholders that need `each`. */
function checkKind(
  rule: Pick<RuleConfig, 'each' | 'silentForMs' | 'throttleMs' | 'to'>,
  block: object,
  sink: Sink,
): void {
  const ofItem = rule.each === '' ? /\{key\}|\{item:[^{}]+\}/.exec(rule.to)?.[0] : undefined;
  if (rule.silentForMs === 0) {
    if (ofItem !== undefined) sink.doubt(block, 'to', `${ofItem} stays as it is without each`);
    return;
  }
  if (rule.each !== '')
    sink.refuse(block, 'each', 'cannot be used with silent_for; split in one rule, and watch its results in another');
  if (rule.throttleMs > 0) sink.refuse(block, 'throttle', 'cannot be used with silent_for, which forwards no messages');
  const field = ofItem ?? /\{json:[^{}]+\}/.exec(rule.to)?.[0];
  if (field !== undefined)
    sink.refuse(block, 'to', `${field} cannot be used with silent_for, because a silent topic has no message`);
}

function shiftsOf(starts: readonly string[], block: object, sink: Sink): { windowMs: number; shifts: Shifts } {
  // A start that could not be read is undefined, and has been reported.
  const times = starts.filter(Boolean).map((start) => start.split(':').map(Number));
  const minutes = times.map(([hour, minute]) => hour * 60 + minute).sort((a, b) => a - b);
  if (new Set(minutes).size < minutes.length) sink.refuse(block, 'window', 'has the same time twice');
  const lengths = minutes.map((start, i) => (minutes[i + 1] ?? minutes[0] + DAY_MS / MINUTE_MS) - start);
  const zone = Intl.DateTimeFormat().resolvedOptions().timeZone;
  return { windowMs: Math.max(1, ...lengths) * MINUTE_MS, shifts: { minutes, zone } };
}

type RuleKeys = Omit<RuleConfig, 'name' | 'places' | 'source'>;

/** Warns of an expression that looks for a payload such as `nan`, which it would never find. */
function checkWords(rule: RuleKeys, block: object, sink: Sink): void {
  if (rule.payload !== 'auto') return;
  const { where, changed, value, set } = rule;
  for (const [key, source] of [...Object.entries({ where, changed, value }), ...set.map(([, one]) => ['set', one])]) {
    const texts = WHOLE_PAYLOAD.test(source) ? [...source.matchAll(STRING_LITERAL)] : [];
    const word = texts.map((match) => match[2]).find(isBareNonNumber);
    if (word !== undefined)
      sink.doubt(block, key, `the payload ${word} is read as null; to read it as text, write payload = text`);
  }
}

/** Text in hexadecimal or Base64 is lost whenever it happens to be a JSON number. */
function checkDecoding({ payload, each, where, changed, value, time, set }: RuleKeys, block: object, sink: Sink): void {
  if (payload === 'text' || payload === 'json') return;
  const advice = 'needs payload = text, since 1200 would be read as a number; for text in quotes, write payload = json';
  const sources = [...Object.entries({ each, where, changed, value, time }), ...set.map(([, one]) => ['set', one])];
  for (const [key, source] of sources) {
    const call = DECODED_PAYLOAD.exec(source.replace(STRING_LITERAL, ''))?.[0];
    if (call !== undefined) sink.refuseUnlessStored(block, key, `${call} ${advice}`);
  }
}

/** Refuses a second kind, and the keys that need single messages. */
function checkAlone(own: 'window' | 'every' | 'for', rule: RuleKeys, block: object, sink: Sink): void {
  const { everyMs, forMs, silentForMs, throttleMs, changed } = rule;
  const others = { every: everyMs, for: forMs, silent_for: silentForMs, throttle: throttleMs, changed };
  for (const [key, value] of Object.entries(others))
    if (value && key !== own)
      sink.refuse(block, key, `cannot be used with ${own}; put it into a second rule that reads the results`);
}

function checkEvery(rule: RuleKeys, block: object, sink: Sink): void {
  if (rule.everyMs < MIN_EVERY_MS) sink.refuse(block, 'every', `must be at least ${MIN_EVERY_MS}ms`);
  if (rule.holdMs === null)
    sink.refuse(block, 'hold', 'is missing: say how long a value counts, as in 5m, or write 0 for until the next one');
  if (rule.time !== '') sink.refuse(block, 'time', 'cannot be used with every, which holds the value that came last');
  checkAlone('every', rule, block, sink);
  checkNoFields('every', rule, block, sink);
}

function checkFor(rule: RuleKeys, block: object, sink: Sink): void {
  if (rule.where === '') sink.refuse(block, 'where', 'is missing: for needs a condition');
  if (rule.each !== '')
    sink.refuse(block, 'each', 'cannot be used with for; split in one rule, and watch its results in another');
  checkAlone('for', rule, block, sink);
  checkNoFields('for', rule, block, sink);
}

function checkWindow(rule: RuleKeys, block: object, sink: Sink): void {
  if (rule.shifts === undefined && (rule.windowMs < MIN_WINDOW_MS || DAY_MS % rule.windowMs !== 0))
    sink.refuse(block, 'window', 'must be at least 1s and divide a day, as 10s, 1m, 15m, 1h and 1d do');
  checkAlone('window', rule, block, sink);
  checkNoFields('window', rule, block, sink);
}

/** Refuses the placeholders of `to` that need a single message. */
function checkNoFields(own: string, rule: RuleKeys, block: object, sink: Sink): void {
  const [field, kind, path] = /\{(json|item):([^{}]+)\}/.exec(rule.to) ?? [];
  const advice =
    kind === 'json'
      ? `give each device a topic first, in a rule with to = "device/${field}", and read "device/+" here`
      : `name the items with each = "keyBy(..., '${path}')", and write {key}`;
  if (field !== undefined)
    sink.refuse(block, 'to', `${field} cannot be used with ${own}, whose result stands for many messages; ${advice}`);
}

/** Refuses what can give no item, and what only looks like a placeholder of an item. */
function checkEach(rule: Pick<RuleConfig, 'each' | 'payload' | 'to'>, block: object, sink: Sink): void {
  const wrong = /\{(?:item:?|item[. ][^{}]*|key[:. ][^{}]*)\}/.exec(rule.to)?.[0];
  if (wrong !== undefined) sink.refuse(block, 'to', `${wrong} is not a placeholder; write {key} or {item:a.b}`);
  const variable = /^\s*(payload|rawPayload)(?:\.\w+|\[[^\]]*\])*\s*$/.exec(rule.each)?.[1];
  if (variable === 'rawPayload') sink.refuse(block, 'each', 'rawPayload is never a map or a list');
  else if (variable === 'payload' && (rule.payload === 'text' || rule.payload === 'bytes'))
    sink.refuse(block, 'each', `with payload = ${rule.payload}, the payload is never a map or a list`);
}

function buildRepub(
  index: number,
  block: CheckedRules['repub'][number],
  isOwn: OwnAddressTest,
  sink: Sink,
): RuleConfig[] {
  const server = parseBrokerUrl(block.server);
  if (typeof server === 'string') {
    sink.refuse(block, 'server', server);
    return [];
  }
  if (sink.written(block, 'server') && !(isLoopback(server.host) && isOwn(server))) {
    const problem = 'rules publish here; another broker needs a bridge (bridges.mqtt) for the topic';
    // The default stands in NanoMQ's sample file, where it means the gateway, and stays there when the listener moves.
    if (block.server === REPUB_SERVER) sink.doubt(block, 'server', problem);
    else sink.refuse(block, 'server', problem);
  }
  const sql = readSql(block.sql);
  if (typeof sql === 'string') {
    sink.refuse(block, 'sql', sql);
    return [];
  }
  const name = `repub:${index}`;
  const at = sink.at(block, 'sql');
  const places = { from: at, where: at, set: at, to: sink.at(block, 'topic'), changed: at };
  return [
    {
      ...DEFAULTS,
      ...sql,
      name,
      to: block.topic,
      places,
      source: sink.at(block),
    },
  ];
}

/** Defaults for the fields a repub rule lacks. */
const DEFAULTS = {
  enable: true,
  payload: 'auto',
  fallbackTopic: '',
  toNng: '',
  toWebhook: false,
  toTable: '',
  qos: 0,
  retain: false,
  each: '',
  silentForMs: 0,
  forMs: 0,
  everyMs: 0,
  holdMs: null,
  windowMs: 0,
  value: '',
  time: '',
  waitMs: null,
  changed: '',
  by: 0,
  throttleMs: 0,
  maxValues: MOST_VALUES,
  lenient: true,
} as const;
