// Rewrites NanoMQ's bridges.aws, the cache of its bridges and its other spellings as keys of bridges.mqtt. Pure: the
// input tree is not modified. Source: NanoMQ's documentation of data bridges.
import type { Sink } from '../sink.ts';
import { nodeOf } from '../text/grow.ts';
import {
  type BlockNode,
  blockAt,
  blockNode,
  formatPath,
  type Node,
  nodeAt,
  textAt,
  textNode,
  withNode,
} from '../text/node.ts';
import { change, flagOf, isOn, membersAt, withDefault } from './tidy.ts';

/** NanoMQ's default for disk_cache_size, in messages. */
export const CACHE_SIZE = 102_400;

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

type Path = readonly string[];

const BRIDGES: Path = ['bridges', 'mqtt'];

/** NanoMQ reads these keys in their right spelling too, and prefers that. */
export function withInformationKeys(given: BlockNode): BlockNode {
  let tree = given;
  for (const key of ['request_problem_information', 'request_response_information'])
    for (const [path, value] of membersAt(given, [...BRIDGES, '*', 'conn_properties', key])) {
      const ours = path.with(-1, key.replace('information', 'infomation'));
      tree = withNode(
        change(tree, path, () => null),
        ours,
        value,
      );
    }
  return tree;
}

/**
 * The cache keeps up to disk_cache_size messages of each bridge on disk, beyond max_send_queue_len, and then drops the
 * oldest. It turns persistence on unless the file decides that elsewhere.
 */
export function withCache(given: BlockNode, sink: Sink): BlockNode {
  const blocks = [...membersAt(given, [...BRIDGES, '*'])].map(([path]) => path);
  const caches = blocks.filter((path) => ['cache', 'sqlite'].includes(path[2]) && !nodeAt(given, [...path, 'server']));
  const bridges = blocks.filter((path) => !caches.includes(path));
  return caches.reduce((rest, path) => withCacheAt(rest, path, bridges, sink), given);
}

/** Replaces the cache at `path` with limits in these bridges. */
function withCacheAt(given: BlockNode, path: Path, bridges: readonly Path[], sink: Sink): BlockNode {
  const [cache, name] = [blockAt(given, ...path), formatPath(path)];
  if (cache === null) return given;
  let tree = change(given, path, () => null);
  const size = nodeAt(cache, ['disk_cache_size']) ?? nodeOf(CACHE_SIZE, cache.at);
  if (flagOf(nodeAt(cache, ['enable'])) === false || textAt(size) === '0' || bridges.length === 0) {
    sink.needless(cache.at, name);
    return tree;
  }
  for (const [key, { at }] of cache.fields)
    if (!['enable', 'disk_cache_size', 'mounted_file_path'].includes(key)) sink.needless(at, `${name}.${key}`);
  for (const bridge of bridges) {
    const queue = blockAt(tree, ...bridge, 'queue') ?? blockNode(size.at);
    const lengthKey = [...bridge, 'max_send_queue_len'];
    const length = blockAt(tree, ...bridge)?.fields.get('max_send_queue_len');
    if (length !== undefined && !queue.fields.has('max_count')) {
      sink.warn(length.at, formatPath(lengthKey), `has no effect: ${name}.disk_cache_size limits the queue`);
      tree = change(tree, lengthKey, () => null);
    }
    // Not withNode() on the whole tree: that would give the bridge the position of the size.
    const limited = withNode(blockAt(tree, ...bridge) ?? cache, ['queue'], withLimit(queue, size));
    tree = change(tree, bridge, ({ at }) => ({ at, value: limited }));
  }
  return withStore(tree, cache);
}

function withLimit(queue: BlockNode, size: Node): BlockNode {
  return withDefault(withDefault(queue, 'max_count', size), 'overflow', textNode('drop_oldest', size.at));
}

function withStore(tree: BlockNode, cache: BlockNode): BlockNode {
  // That engine has no store.
  const isAedes = textAt(tree, 'broker', 'engine') === 'aedes';
  if (isAedes || tree.fields.has('persistence') || isOn(tree, 'sqlite')) return tree;
  const folder = cache.fields.get('mounted_file_path')?.value;
  const sqlite = blockNode(cache.at);
  return withNode(tree, ['sqlite'], folder === undefined ? sqlite : withNode(sqlite, ['mounted_file_path'], folder));
}
