// SEAM of config/nanomq/: rewrites NanoMQ's notation before the schema reads the tree. Applied to every file, so a
// nanomq.conf works unchanged. Settings that cannot be carried over get a warning with their line; keys that simply
// have no effect are `ignored` rows of the schema. Sources: NanoMQ 0.25.7, its documentation and example.

import { basename } from 'node:path';
import { formatSize } from '../../../core/base/text/units.ts';
import { MQTT } from '../schema/mqtt.ts';
import { ACCESS, Sink } from '../sink.ts';
import { put } from '../text/grow.ts';
import { type BlockNode, blockAt, blockNode, formatPath, joinPath, type Member, nodeAt, textAt } from '../text/node.ts';
import { parseSize } from '../values.ts';
import { withNanomqAuth, withoutDisabledRequests } from './auth.ts';
import { CACHE_SIZE, withAws, withCache, withInformationKeys } from './bridges.ts';
import { databaseBlocksOf, withDatabases } from './databases.ts';
import { warnOfDifferences } from './differences.ts';
import { withNanomqListeners, withoutBareWss } from './listeners.ts';
import { change, flagOf, isOn, membersAt, withoutEmpty } from './tidy.ts';
import { adaptFirstForm } from './v014.ts';

/** The maximum MQTT packet size. */
const MAX_PACKET = 268_435_460;

/** The tree in this gateway's format. `defaults`: use NanoMQ's defaults for unset keys. */
export function adaptNanomq(given: BlockNode, sink: Sink, defaults = false): BlockNode {
  const isNanomq = looksLikeNanomq(given);
  let tree = withoutEmpty(adaptFirstForm(withAws(dropValues(given, ['bridges', 'aws'], sink)), sink));
  tree = change(tree, ['mqtt', 'max_awaiting_rel'], (member) => {
    if (!/^\s*\d+\s*(ms|s|m|h|d)\s*$/.test(textAt(member.value))) return member;
    sink.needless(member.at, 'mqtt.max_awaiting_rel');
    return null;
  });
  tree = change(tree, ['mqtt', 'max_packet_size'], (member) => {
    const { value } = member;
    if (value.kind !== 'scalar' || (parseSize(value.text) ?? 0) <= MAX_PACKET) return member;
    sink.warn(value.at, 'mqtt.max_packet_size', 'more than MQTT has: 256MB');
    return { at: member.at, value: { ...value, value: MAX_PACKET, text: String(MAX_PACKET), quoted: false } };
  });
  tree = withoutCacheSize(withHttp(withDatabases(tree, sink), sink), sink);
  tree = withCache(dropValues(tree, ['bridges', 'mqtt'], sink), sink);
  tree = withoutDisabledRequests(withNanomqListeners(withInformationKeys(tree), sink), sink);
  refusePkcs11(tree, sink);
  if (!defaults && !isNanomq) return tree;
  sink.isNanomq = true;
  tree = withoutBareWss(withoutBareWills(withoutBareTls(tree, sink), sink), sink);
  warnOfDifferences(tree, sink);
  return withDefaults(withNanomqAuth(tree, sink), sink, defaults);
}

/** With sqlite, NanoMQ stores disk_cache_size messages whatever max_mqueue_len says. Names the limits here. */
function withoutCacheSize(tree: BlockNode, sink: Sink): BlockNode {
  const sqlite = blockAt(tree, 'sqlite');
  const mqtt = sqlite && MQTT.read(blockAt(tree, 'mqtt') ?? blockNode(tree.at), '', new Sink());
  if (sqlite === null || !mqtt?.queue) return tree;
  const { max_count: ownCount, max_size: ownBytes } = mqtt.queue;
  const [count, countKey] =
    ownCount === null ? [mqtt.max_mqueue_len ?? 0, 'max_mqueue_len'] : [ownCount, 'queue.max_count'];
  const [bytes, bytesKey] =
    ownBytes === null ? [mqtt.max_mqueue_bytes ?? 0, 'max_mqueue_bytes'] : [ownBytes, 'queue.max_size'];
  const limits = [
    count > 0 ? `${count} messages (mqtt.${countKey})` : [],
    bytes > 0 ? `${formatSize(bytes)} (mqtt.${bytesKey})` : [],
  ].flat();
  const here = `an absent client keeps at most ${limits.join(' and ') || 'what persistence.max_size has room for'}`;
  const [size, length] = [nodeAt(sqlite, ['disk_cache_size']), nodeAt(tree, ['mqtt', 'max_mqueue_len'])];
  if (!isOn(tree, 'sqlite')) {
    if (size) sink.needless(size.at, 'sqlite.disk_cache_size');
  } else if (size) sink.warn(size.at, 'sqlite.disk_cache_size', `has no effect: ${here}`);
  else if (length && count > 0 && count < CACHE_SIZE)
    sink.warn(length.at, 'mqtt.max_mqueue_len', `with sqlite, NanoMQ stores messages beyond this limit; here ${here}`);
  return change(tree, ['sqlite', 'disk_cache_size'], () => null);
}

/** NanoMQ takes the URI of a hardware token in place of a file. */
function refusePkcs11(tree: BlockNode, sink: Sink): void {
  const isOff = (path: readonly string[]): boolean =>
    path.some((_, i) => flagOf(nodeAt(tree, [...path.slice(0, i), 'enable'])) === false);
  for (const keys of ['listeners.*.*', 'listeners.*.*.*', 'bridges.mqtt.*.ssl.*'])
    for (const [path, value] of membersAt(tree, keys.split('.')))
      if (path.at(-1)?.endsWith('file') && /^pkcs11:/i.test(textAt(value)) && !isOff(path))
        sink.problem(value.at, formatPath(path), 'PKCS#11 is not supported; name a PEM file');
}

/** NanoMQ ignores http_server.tls, so its files may have that block without a certificate. */
function withoutBareTls(tree: BlockNode, sink: Sink): BlockNode {
  const server = blockAt(tree, 'http_server');
  if (server === null || !isOn(server, 'tls') || textAt(server, 'tls', 'keyfile') || textAt(server, 'tls', 'certfile'))
    return tree;
  return change(tree, ['http_server', 'tls'], ({ at }) => {
    sink.warn(
      at,
      'http_server.tls',
      'has no effect without keyfile and certfile: the server speaks plain HTTP',
      ACCESS,
    );
    return null;
  });
}

/** NanoMQ sends no will without a topic, whatever else its block says. */
function withoutBareWills(tree: BlockNode, sink: Sink): BlockNode {
  let tidy = tree;
  for (const name of blockAt(tree, 'bridges', 'mqtt')?.fields.keys() ?? []) {
    const path = ['bridges', 'mqtt', name, 'will'];
    const will = blockAt(tree, ...path);
    if (will === null || will.fields.has('topic')) continue;
    sink.warn(will.at, formatPath(path), 'has no effect without a topic: the bridge has no will');
    tidy = change(tidy, path, () => null);
  }
  return tidy;
}

/** auth.http is the old name of auth.http_auth; an authentication source must not be ignored silently. */
function withHttp(tree: BlockNode, sink: Sink): BlockNode {
  const auth = tree.fields.get('auth')?.value;
  const old = auth?.kind === 'block' ? auth.fields.get('http') : undefined;
  if (auth?.kind !== 'block' || old === undefined || auth.fields.has('http_auth')) return tree;
  sink.warn(old.at, 'auth.http', 'is read as auth.http_auth, its current name');
  const fields = new Map([...auth.fields].map(([key, member]) => [key === 'http' ? 'http_auth' : key, member]));
  return change(tree, ['auth'], (member) => ({ at: member.at, value: { ...auth, fields } }));
}

/** Old files have plain keys directly in a block of named bridges; these are dropped. */
function dropValues(tree: BlockNode, path: readonly string[], sink: Sink): BlockNode {
  return change(tree, path, (member) => {
    if (member.value.kind !== 'block') return member;
    const fields = new Map<string, Member>();
    for (const [name, inner] of member.value.fields) {
      if (inner.value.kind === 'block') fields.set(name, inner);
      else sink.warn(inner.at, joinPath(path.join('.'), name), 'not a bridge block; it has no effect');
    }
    return { at: member.at, value: { ...member.value, fields } };
  });
}

// ---- what is not written

/** Keys that only files written for NanoMQ have. */
const OWN_KEYS: readonly (readonly string[])[] = [
  ...['system', 'sqlite', 'plugin', 'exchange_client', 'parquet', 'authorization'].map((key) => [key]),
  ...['property_size', 'retry_interval', 'await_rel_timeout', 'batch_resend', 'session'].map((key) => ['mqtt', key]),
  ['rules', 'repub'],
  ['auth', 'cache'],
  ['http_server', 'jwt', 'private'],
  ['log', 'uds_addr'],
  ['bridges', 'mqtt', 'cache'],
  ['bridges', 'mqtt', 'nodes'],
  ['bridges', 'aws'],
];

export function isNanomqName(file: string): boolean {
  return /nanomq/i.test(basename(file));
}

/** By the name of the file, or by a key. */
export function looksLikeNanomq(tree: BlockNode): boolean {
  return isNanomqName(tree.at.file) || OWN_KEYS.some((path) => nodeAt(tree, path)) || databaseBlocksOf(tree).length > 0;
}

const ANONYMOUS = 'anonymous clients, here none unless all listeners are on loopback and there is no source of users';

/** NanoMQ's more permissive defaults: applied on request, otherwise reported in one warning. */
function withDefaults(tree: BlockNode, sink: Sink, take: boolean): BlockNode {
  const open: (readonly [what: string, path: string, value: string | boolean])[] = [];
  if (!nodeAt(tree, ['listeners']) && !nodeAt(tree, ['proxy']))
    open.push(['MQTT on 0.0.0.0:1883, here on 127.0.0.1:1883', 'listeners.tcp.bind', '0.0.0.0:1883']);
  if (isOn(tree, 'http_server') && !nodeAt(tree, ['http_server', 'ip_addr']))
    open.push(['http_server on 0.0.0.0, here on 127.0.0.1', 'http_server.ip_addr', '0.0.0.0']);
  if (!nodeAt(tree, ['auth', 'allow_anonymous'])) open.push([ANONYMOUS, 'auth.allow_anonymous', true]);
  if (open.length === 0) return tree;
  if (!take) {
    const what = open.map(([text]) => text).join('; ');
    sink.warn(tree.at, 'defaults', `NanoMQ would take ${what}. --nanomq-defaults takes its defaults`);
    return tree;
  }
  const taken = copyOf(tree);
  for (const [, path, value] of open) put(taken, path, value, tree.at);
  return taken;
}

/** Copies blocks, shares values. */
function copyOf(block: BlockNode): BlockNode {
  const copy = blockNode(block.at);
  for (const [key, { at, value }] of block.fields)
    copy.fields.set(key, { at, value: value.kind === 'block' ? copyOf(value) : value });
  return copy;
}
