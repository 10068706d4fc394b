// Reads bridges given as JSON documents at run time (REST, `ctl bridge add`). Uses the same schema and checks as for a
// file. Pure. A document is a bridge's block; a bare number has the key's unit, as in a file, and "***" leaves a secret
// unchanged.

import { hasMaskedUrl } from '../../core/base/net/url.ts';
import { buildRule } from '../../features/rules/keys/build.ts';
import type { RuleConfig } from '../../features/rules/keys/config.ts';
import { RULE } from '../../features/rules/keys/schema.ts';
import { buildMqttBridge } from '../../features/uplinks/keys/build.ts';
import type { MqttBridgeConfig } from '../../features/uplinks/keys/config.ts';
import { MQTT_BRIDGE } from '../../features/uplinks/keys/schema.ts';
import type {
  ForwardRuleConfig,
  NngBridgeConfig,
  NngBridgeType,
  NngCompat,
  NngPubConfig,
  NngReqConfig,
  NngSubConfig,
  SubscriptionRule,
} from './bridges.ts';
import { buildPair, buildPub, buildPull, buildPush, buildRep, buildReq, buildSub } from './build/bridges.ts';
import type { Tree, TreeValue } from './config.ts';
import { checkEffects } from './effects.ts';
import type { Key } from './schema/key.ts';
import { NNG_PAIR, NNG_PUB, NNG_PULL, NNG_PUSH, NNG_REP, NNG_REQ, NNG_SUB } from './schema/nng.ts';
import { withUnits } from './schema/units.ts';
import { Sink } from './sink.ts';
import { type BlockNode, FORBIDDEN_KEY, joinPath, MAX_DEPTH, type Member, type Node, textNode } from './text/node.ts';
import { isList } from './tree.ts';

/** An error in a document: a JSON pointer (RFC 6901) and a message that names the key. */
export interface DocumentProblem {
  readonly pointer: string;
  readonly message: string;
}
export type Read<T> =
  | {
      readonly ok: true;
      readonly value: T;
      readonly tree: Tree;
      readonly masked: Tree;
      readonly warnings: readonly string[];
      /** The document as it would be written to a file: no defaults, "***" replaced by the current secrets. */
      readonly node: Node;
    }
  | { readonly ok: false; readonly problems: readonly DocumentProblem[] };

const PLACE = { file: 'document', line: 0, column: 0 };

/** `current`: the unmasked tree of the bridge being changed; null for a new one. */
export function readNngPub(name: string, document: Tree, compat: NngCompat, current: Tree | null): Read<NngPubConfig> {
  return read(NNG_PUB, document, current, (block, sink) => buildPub(name, block, compat, sink));
}

export function readNngSub(name: string, document: Tree, compat: NngCompat, current: Tree | null): Read<NngSubConfig> {
  return read(NNG_SUB, document, current, (block, sink) => buildSub(name, block, compat, sink));
}

/** A bridge of any type. */
export function readNng(
  type: NngBridgeType,
  name: string,
  document: Tree,
  compat: NngCompat,
  current: Tree | null,
): Read<NngBridgeConfig> {
  switch (type) {
    case 'pub':
      return readNngPub(name, document, compat, current);
    case 'sub':
      return readNngSub(name, document, compat, current);
    case 'push':
      return read(NNG_PUSH, document, current, (block, sink) => buildPush(name, block, compat, sink));
    case 'pull':
      return read(NNG_PULL, document, current, (block, sink) => buildPull(name, block, compat, sink));
    case 'pair':
      return read(NNG_PAIR, document, current, (block, sink) => buildPair(name, block, compat, sink));
    case 'req':
      return read(NNG_REQ, document, current, (block, sink) => buildReq(name, block, compat, sink));
    case 'rep':
      return read(NNG_REP, document, current, (block, sink) => buildRep(name, block, compat, sink));
  }
}

export function readMqttBridge(name: string, document: Tree, current: Tree | null): Read<MqttBridgeConfig> {
  return read(MQTT_BRIDGE, document, current, (block, sink) => buildMqttBridge(name, block, sink));
}

/** The schema key for each bridge type. */
export const BRIDGE_KEYS = {
  pub: NNG_PUB,
  sub: NNG_SUB,
  push: NNG_PUSH,
  pull: NNG_PULL,
  pair: NNG_PAIR,
  req: NNG_REQ,
  rep: NNG_REP,
  mqtt: MQTT_BRIDGE,
} as const;

/**
 * Converts a bridge's tree to a document. The tree uses milliseconds, but a bare number in a document has its key's
 * unit, so durations of keys in seconds get an explicit unit.
 */
export function documentOf(type: NngBridgeType | 'mqtt', tree: Tree): Tree {
  return withUnits(BRIDGE_KEYS[type], tree, false, inSeconds) as Tree;
}

/** Whole seconds stay in seconds: forms show "60s", not "1m". */
function inSeconds(ms: number): string {
  return ms % 1000 === 0 ? `${ms / 1000}s` : `${ms}ms`;
}

/** Like documentOf(), for a rule. */
export function ruleDocument(tree: Tree): Tree {
  return withUnits(RULE, tree, false, inSeconds) as Tree;
}

/** A rule of the gateway. */
export function readRule(name: string, document: Tree): Read<RuleConfig> {
  return read(RULE, document, null, (block, sink) => buildRule(name, block, sink));
}

/** One rule of a pub bridge, for a dry run. Pointers are relative to the rule. */
export function readForward(rule: Tree, compat: NngCompat): Read<ForwardRuleConfig> {
  const whole = { enable: true, pub_url: 'inproc://trial', forwards: [rule] };
  return ofRule(readNngPub('trial', whole, compat, null), (bridge) => bridge.forwards[0]);
}

/** One rule of a sub bridge. */
export function readSubscription(rule: Tree, compat: NngCompat): Read<SubscriptionRule> {
  const whole = { enable: true, sub_url: 'inproc://trial', subscription: [rule] };
  return ofRule(readNngSub('trial', whole, compat, null), (bridge) => bridge.subscription[0]);
}

/** One entry of `work` or `requests` of a req bridge. */
export function readReqRule(
  list: 'work' | 'requests',
  rule: Tree,
  compat: NngCompat,
): Read<NngReqConfig[typeof list][number]> {
  const whole = { enable: true, req_url: 'inproc://trial', [list]: [rule] };
  const bridge = read(NNG_REQ, whole, null, (block, sink) => buildReq('trial', block, compat, sink));
  return ofRule(bridge, (built) => built[list][0]);
}

const RULE_PREFIX = /\b(?:forwards|subscription|work|requests)\[0\]\./;

function ofRule<B, R>(whole: Read<B>, pick: (bridge: B) => R): Read<R> {
  if (whole.ok) {
    // The other warnings are about the bridge around the rule, which is made up.
    const own = whole.warnings.filter((text) => RULE_PREFIX.test(text)).map((text) => text.replace(RULE_PREFIX, ''));
    return { ...whole, value: pick(whole.value), warnings: own };
  }
  const problems = whole.problems.map(({ pointer, message }) => ({
    pointer: pointer.replace(/^\/\w+\/0/, ''),
    message,
  }));
  return { ok: false, problems };
}

function read<B, T>(key: Key<B>, document: Tree, current: Tree | null, build: (block: B, sink: Sink) => T): Read<T> {
  const sink = new Sink();
  const node = keepSecrets(toNode(document, '', 0, sink), key, current, '', sink);
  const block = sink.problems.length > 0 ? undefined : key.read(node, '', sink);
  const value = block === undefined || sink.problems.length > 0 ? undefined : build(block, sink);
  if (value !== undefined && sink.problems.length === 0) checkEffects(key, block, sink);
  if (block === undefined || value === undefined || sink.problems.length > 0) {
    return {
      ok: false,
      problems: sink.problems.map((p) => ({ pointer: pointer(p.key), message: `${p.key}: ${p.message}` })),
    };
  }
  const warnings = [...sink.warnings, ...sink.needlessLine()].map((w) => `${w.key}: ${w.message}`);
  const shown = (mask: boolean): Tree => key.show(block, mask) as Tree;
  return { ok: true, value, tree: shown(false), masked: shown(true), warnings, node };
}

/** A JSON value as a node of the parse tree. */
export function toNode(value: TreeValue, path: string, depth: number, sink: Sink): Node {
  if (depth > MAX_DEPTH) {
    sink.problem(PLACE, path, `more than ${MAX_DEPTH} levels`);
    return textNode('', PLACE);
  }
  if (isList(value)) {
    const items = value.map((item, i) => toNode(item, `${path}[${i}]`, depth + 1, sink));
    return { kind: 'list', items, at: PLACE };
  }
  if (typeof value === 'object' && value !== null) {
    const fields = new Map<string, Member>();
    for (const [name, inner] of Object.entries(value)) {
      const key = path === '' ? name : `${path}.${name}`;
      if (name === FORBIDDEN_KEY) sink.problem(PLACE, key, 'this name cannot be used');
      else fields.set(name, { at: PLACE, value: toNode(inner, key, depth + 1, sink) });
    }
    return { kind: 'block', fields, at: PLACE };
  }
  return { kind: 'scalar', value, text: String(value), quoted: typeof value === 'string', at: PLACE };
}

/** Replaces masks with the current secrets: "***" itself, and a URL with it in place of a password or token. */
function keepSecrets(node: Node, key: Key<unknown>, current: TreeValue | undefined, path: string, sink: Sink): Node {
  const items = isList(current) ? current : [];
  if (key.inside?.kind === 'list' && node.kind === 'list') {
    const { item } = key.inside;
    // Items may have moved. Of two with the same mask, each keeps its own.
    const itemOf = (one: Node, i: number): Node => unmasked(one, item, [items[i], ...items], `${path}[${i}]`, sink);
    return { ...node, items: node.items.map(itemOf) };
  }
  // One URL may stand for a list of them.
  if (key.inside?.kind === 'list') return unmasked(node, key.inside.item, items, path, sink);
  if (node.kind === 'scalar') return unmasked(node, key, [current], path, sink);
  if (node.kind !== 'block' || key.inside?.kind !== 'fields') return node;
  const known = key.inside.fields;
  const now = typeof current === 'object' && current !== null && !isList(current) ? current : undefined;
  const fields: BlockNode['fields'] = new Map();
  for (const [name, member] of node.fields) {
    const spec = Object.hasOwn(known, name) ? known[name] : undefined;
    const value =
      spec === undefined ? member.value : keepSecrets(member.value, spec, now?.[name], joinPath(path, name), sink);
    fields.set(name, { at: member.at, value });
  }
  return { kind: 'block', fields, at: node.at };
}

function unmasked(node: Node, key: Key<unknown>, current: readonly unknown[], path: string, sink: Sink): Node {
  if (node.kind !== 'scalar' || typeof node.value !== 'string' || !node.value.includes('***')) return node;
  const texts = current.filter((one) => typeof one === 'string');
  // Some keys are secret only for some values, and an empty secret is shown as it is.
  const isMaskOf = (text: string): boolean =>
    key.show(text, true) === node.value || (key.doc.secret === true && node.value === '***');
  const secret = texts.find(isMaskOf);
  if (secret !== undefined) return textNode(secret, node.at);
  if (hasMaskedUrl(node.value) || (key.doc.secret === true && node.value === '***'))
    sink.problem(node.at, path, '*** is a masked secret; a new bridge or a changed URL needs its secret again');
  return node;
}

/** forwards[0].qos -> /forwards/0/qos */
function pointer(key: string): string {
  const parts = key.match(/"(?:[^"\\]|\\.)*"|[^.[\]]+/g) ?? [];
  return parts
    .map((part) => `/${(part.startsWith('"') ? part.slice(1, -1) : part).replace(/~/g, '~0').replace(/\//g, '~1')}`)
    .join('');
}
