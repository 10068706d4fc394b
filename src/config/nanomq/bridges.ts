// Rewrites NanoMQ's bridges.aws and the cache of its bridges as keys of bridges.mqtt. Pure: the input tree is not
// modified. Source: NanoMQ's documentation of data bridges.
import type { Sink } from '../sink.ts';
import { nodeOf } from '../text/grow.ts';
import { type BlockNode, blockAt, blockNode, formatPath, type Node, textAt, textNode, withNode } from '../text/node.ts';
import { change, isOn } from './tidy.ts';

/** NanoMQ's default for disk_cache_size, in messages. */
export const CACHE_SIZE = 102_400;

function withDefault(block: BlockNode, key: string, value: Node): BlockNode {
  return block.fields.has(key) ? block : withNode(block, [key], value);
}

/** Each block of bridges.aws becomes a bridge with the preset aws-iot, named aws-<name> if its name is taken. */
export function withAws(tree: BlockNode): BlockNode {
  const bridges = blockAt(tree, 'bridges');
  const aws = blockAt(tree, 'bridges', 'aws');
  if (bridges === null || aws === null) return tree;
  let mqtt = blockAt(bridges, 'mqtt') ?? blockNode(aws.at);
  for (const [given, { at, value }] of aws.fields) {
    if (value.kind !== 'block') continue;
    let name = given;
    while (mqtt.fields.has(name)) name = `aws-${name}`;
    const bridge = change(value, ['server'], (member) => {
      const server = textAt(member.value);
      if (server === '' || server.includes('://')) return member;
      return { at: member.at, value: textNode(`tls+mqtt-tcp://${server}`, member.value.at) };
    });
    mqtt = withNode(mqtt, [name], withDefault(bridge, 'preset', textNode('aws-iot', at)));
  }
  const moved = withNode(bridges, ['mqtt'], mqtt);
  moved.fields.delete('aws');
  return withNode(tree, ['bridges'], moved);
}

/**
 * The cache keeps up to disk_cache_size messages of each bridge on disk, beyond max_send_queue_len, and then drops the
 * oldest. It turns persistence on unless the file decides that elsewhere.
 */
export function withCache(given: BlockNode, sink: Sink): BlockNode {
  let tree = given;
  for (const name of ['cache', 'sqlite']) {
    const mqtt = blockAt(tree, 'bridges', 'mqtt');
    const cache = blockAt(tree, 'bridges', 'mqtt', name);
    if (mqtt === null || cache === null || cache.fields.has('server')) continue;
    tree = change(tree, ['bridges', 'mqtt', name], () => null);
    const size = cache.fields.get('disk_cache_size')?.value ?? nodeOf(CACHE_SIZE, cache.at);
    if (!isOn(mqtt, name) || textAt(size) === '0' || mqtt.fields.size === 1) {
      sink.needless(cache.at, `bridges.mqtt.${name}`);
      continue;
    }
    for (const [key, { at }] of cache.fields) {
      if (!['enable', 'disk_cache_size', 'mounted_file_path'].includes(key))
        sink.needless(at, `bridges.mqtt.${name}.${key}`);
    }
    for (const [bridge, { value }] of mqtt.fields) {
      const path = ['bridges', 'mqtt', bridge, 'max_send_queue_len'];
      const length = value.kind === 'block' ? value.fields.get('max_send_queue_len') : undefined;
      if (length === undefined || blockAt(mqtt, bridge, 'queue')?.fields.has('max_count') === true) continue;
      sink.warn(length.at, formatPath(path), `has no effect: bridges.mqtt.${name}.disk_cache_size limits the queue`);
      tree = change(tree, path, () => null);
    }
    tree = change(tree, ['bridges', 'mqtt'], (member) => ({ at: member.at, value: withLimit(member.value, size) }));
    tree = withStore(tree, cache);
  }
  return tree;
}

function withLimit(mqtt: Node, size: Node): Node {
  if (mqtt.kind !== 'block') return mqtt;
  const fields = new Map(mqtt.fields);
  for (const [name, { at, value }] of mqtt.fields) {
    if (value.kind !== 'block') continue;
    const queue = withDefault(blockAt(value, 'queue') ?? blockNode(size.at), 'max_count', size);
    const limited = withDefault(queue, 'overflow', textNode('drop_oldest', size.at));
    fields.set(name, { at, value: withNode(value, ['queue'], limited) });
  }
  return { ...mqtt, fields };
}

function withStore(tree: BlockNode, cache: BlockNode): BlockNode {
  // That engine has no store.
  const isAedes = textAt(tree, 'broker', 'engine') === 'aedes';
  if (isAedes || tree.fields.has('persistence') || isOn(tree, 'sqlite')) return tree;
  const folder = cache.fields.get('mounted_file_path')?.value;
  const sqlite = blockNode(cache.at);
  return withNode(tree, ['sqlite'], folder === undefined ? sqlite : withNode(sqlite, ['mounted_file_path'], folder));
}
