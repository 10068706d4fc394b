// Adapts the first HOCON format of nanomq.conf (0.14). Covers mqtt.session, short certificate key names,
// bridges.mqtt.nodes, rules.option and authorization.sources. A tree without such keys is unchanged. Sources: NanoMQ's
// documentation of 0.14.
import type { Position } from '../problem.ts';
import { FALSE } from '../schema/keys.ts';
import type { Sink } from '../sink.ts';
import { child, put } from '../text/grow.ts';
import { type BlockNode, blockAt, blockNode, isNull, type Member, type Node, nodeAt, textAt } from '../text/node.ts';
import { change } from './tidy.ts';

export function adaptFirstForm(given: BlockNode, sink: Sink): BlockNode {
  let tree = withSession(given, sink);
  tree = withShortNames(tree);
  tree = withNodes(tree, sink);
  tree = withShortRules(tree, 'forwards', forwardOf);
  tree = withShortRules(tree, 'subscription', subscriptionOf);
  return withSources(withRuleSwitches(tree, sink), sink);
}

/** A shallow copy without `key`, safe to modify. */
function without(block: BlockNode, key: string): BlockNode {
  const fields = new Map(block.fields);
  fields.delete(key);
  return { ...block, fields };
}

// ---- mqtt.session

const SESSION: ReadonlyMap<string, string> = new Map([
  ['msq_len', 'mqtt.max_mqueue_len'],
  ['max_packet_size', 'mqtt.max_packet_size'],
  ['keepalive_backoff', 'mqtt.keepalive_multiplier'],
  ['allow_anonymous', 'auth.allow_anonymous'],
]);
const SESSION_NEEDLESS = ['property_size', 'qos_duration', 'client_max_packet_size'];

function withSession(tree: BlockNode, sink: Sink): BlockNode {
  const session = blockAt(tree, 'mqtt', 'session');
  const mqtt = blockAt(tree, 'mqtt');
  if (session === null || mqtt === null) return tree;
  const root = without(tree, '');
  root.fields.set('mqtt', { at: mqtt.at, value: without(mqtt, 'session') });
  const auth = blockAt(tree, 'auth');
  if (auth !== null) root.fields.set('auth', { at: auth.at, value: without(auth, '') });
  for (const [key, { at, value }] of session.fields) {
    const to = SESSION.get(key);
    // In 0.14 a bare number meant kilobytes.
    if (key === 'max_packet_size' && /^\d+$/.test(textAt(value)))
      put(root, 'mqtt.max_packet_size', `${textAt(value)}KB`, at);
    // NanoMQ's samples write 1250 for 1.25.
    else if (key === 'keepalive_backoff' && Number(textAt(value)) >= 1000)
      put(root, 'mqtt.keepalive_multiplier', Number(textAt(value)) / 1000, at);
    else if (to !== undefined) put(root, to, value, at);
    else if (SESSION_NEEDLESS.includes(key)) sink.needless(at, `mqtt.session.${key}`);
    else sink.warn(at, `mqtt.session.${key}`, 'unknown key; it has no effect');
  }
  return root;
}

// ---- rules.option

/** NanoMQ does not read this key either. But the versions whose samples have it obey `enable` in rules.repub. */
function withRuleSwitches(given: BlockNode, sink: Sink): BlockNode {
  const option = nodeAt(given, ['rules', 'option']);
  // A block is a rule that has this name.
  if (option?.kind !== 'scalar' || isNull(option)) return given;
  sink.warn(option.at, 'rules.option', 'has no effect: each block of rules has its own switch, `enable`');
  const isOff = (node: Node): boolean => FALSE.has(textAt(node, 'enable').toLowerCase());
  let tree = change(given, ['rules', 'option'], () => null);
  tree = change(tree, ['rules', 'repub'], (member) => (isOff(member.value) ? null : member));
  tree = change(tree, ['rules', 'repub', 'rules'], ({ at, value }) => ({
    at,
    value: value.kind === 'list' ? { ...value, items: value.items.filter((item) => !isOff(item)) } : value,
  }));
  tree = change(tree, ['rules', 'repub', 'rules', 'enable'], () => null);
  return change(tree, ['rules', 'repub', 'enable'], () => null);
}

// ---- listeners.ssl

const SHORT: ReadonlyMap<string, string> = new Map([
  ['key', 'keyfile'],
  ['keypass', 'key_password'],
  ['cert', 'certfile'],
  ['cacert', 'cacertfile'],
]);

function withShortNames(tree: BlockNode): BlockNode {
  return change(tree, ['listeners', 'ssl'], (member) => {
    const { value } = member;
    if (value.kind !== 'block') return member;
    const isShort = (key: string, inner: Member): boolean =>
      SHORT.has(key) && inner.value.kind === 'scalar' && !value.fields.has(SHORT.get(key) ?? '');
    if (![...value.fields].some(([key, inner]) => isShort(key, inner))) return member;
    const fields = new Map(
      [...value.fields].map(([key, inner]) => [isShort(key, inner) ? (SHORT.get(key) ?? key) : key, inner]),
    );
    return { at: member.at, value: { ...value, fields } };
  });
}

// ---- bridges.mqtt.nodes

function withNodes(tree: BlockNode, sink: Sink): BlockNode {
  const mqtt = blockAt(tree, 'bridges', 'mqtt');
  const nodes = mqtt?.fields.get('nodes')?.value;
  if (mqtt === null || nodes?.kind !== 'list') return tree;
  return change(tree, ['bridges', 'mqtt'], (member) => {
    const made = without(mqtt, 'nodes');
    for (const [i, node] of nodes.items.entries()) {
      if (node.kind !== 'block') continue;
      const name = textAt(node, 'name') || `node${i + 1}`;
      made.fields.set(name, { at: node.at, value: bridgeOf(node, `bridges.mqtt.nodes[${i}]`, sink) });
    }
    return { at: member.at, value: made };
  });
}

const NODE_NEEDLESS = /^(?:name|parallel|congestion_control|multi_stream|quic_.*)$/;

function bridgeOf(node: BlockNode, path: string, sink: Sink): BlockNode {
  const bridge = blockNode(node.at);
  // In 0.14 nodes were disabled by default.
  if (!node.fields.has('enable')) put(bridge, 'enable', false, node.at);
  for (const [key, { at, value }] of node.fields) {
    if (key === 'connector' && value.kind === 'block')
      for (const [name, inner] of value.fields) bridge.fields.set(name, inner);
    else if (NODE_NEEDLESS.test(key)) {
      if (key !== 'name') sink.needless(at, `${path}.${key}`);
    } else bridge.fields.set(key, { at, value });
  }
  return bridge;
}

/** Later versions kept the short forms of rules for named bridges. */
function withShortRules(tree: BlockNode, list: string, expand: (item: Node) => Node): BlockNode {
  return change(tree, ['bridges', 'mqtt', '*', list], (member) => {
    const { at, value } = member;
    if (value.kind !== 'list') return member;
    const items = value.items.map(expand);
    return items.every((item, i) => item === value.items[i]) ? member : { at, value: { ...value, items } };
  });
}

function forwardOf(item: Node): Node {
  if (item.kind !== 'scalar') return item;
  const rule = blockNode(item.at);
  put(rule, 'local_topic', item.text, item.at);
  return rule;
}

function subscriptionOf(item: Node): Node {
  if (item.kind !== 'block' || !item.fields.has('topic') || item.fields.has('remote_topic')) return item;
  const fields = new Map([...item.fields].map(([key, member]) => [key === 'topic' ? 'remote_topic' : key, member]));
  return { kind: 'block', fields, at: item.at };
}

// ---- authorization

function withSources(tree: BlockNode, sink: Sink): BlockNode {
  const old = blockAt(tree, 'authorization');
  if (old === null) return tree;
  const root = without(tree, 'authorization');
  const auth = blockAt(tree, 'auth');
  root.fields.set('auth', { at: old.at, value: auth === null ? blockNode(old.at) : without(auth, '') });
  for (const [key, { at, value }] of old.fields) {
    if (key === 'sources' && value.kind === 'list')
      for (const source of value.items) placeSource(source, root, at, sink);
    else put(root, `auth.${key}`, value, at);
  }
  return root;
}

function placeSource(source: Node, root: BlockNode, at: Position, sink: Sink): void {
  if (source.kind !== 'block') return;
  const { fields } = source;
  const type = textAt(source, 'type');
  if (/^(?:false|off|no)$/.test(textAt(source, 'enable'))) return;
  const auth = child(root, 'auth', at);
  const taken =
    type === 'file' ? blockAt(auth, 'acl')?.fields.has('rules') : type === 'http' && auth.fields.has('http_auth');
  if (taken) sink.problem(source.at, 'authorization.sources', `only one source of type ${type} is supported`);
  else if (type === 'simple') {
    const users = fields.get('users')?.value;
    for (const user of users?.kind === 'list' ? users.items : []) {
      const name = textAt(user, 'username');
      const password = nodeAt(user, ['password']);
      if (name !== '' && password !== undefined) child(auth, 'password', at).fields.set(name, { at, value: password });
    }
  } else if (type === 'file') {
    const rules = fields.get('rules')?.value;
    if (rules !== undefined) put(root, 'auth.acl.rules', rules, at);
  } else if (type === 'http') {
    const http = without(without(source, 'type'), 'enable');
    auth.fields.set('http_auth', { at, value: http });
  } else sink.problem(source.at, 'authorization.sources', `a source of type ${type || 'nothing'} is not known`);
}
