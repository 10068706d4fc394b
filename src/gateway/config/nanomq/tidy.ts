// Normalises NanoMQ's notations for "not set" and its alternative names. Tree transformations for nanomq.ts. Pure: the
// input tree is not modified.
import { type BlockNode, blockAt, type Member, type Node, nodeAt, textAt, withNode } from '../text/node.ts';

/**
 * The tree with one member changed, or removed if `edit` returns null; `*` matches every block at that level. Shared
 * nodes are not modified.
 */
export function change(block: BlockNode, path: readonly string[], edit: (member: Member) => Member | null): BlockNode {
  const [name, ...rest] = path;
  if (name === '*') {
    let tree = block;
    for (const key of block.fields.keys()) if (key !== '*') tree = change(tree, [key, ...rest], edit);
    return tree;
  }
  const member = block.fields.get(name);
  if (member === undefined) return block;
  const changed = rest.length === 0 ? edit(member) : { at: member.at, value: within(member.value, rest, edit) };
  if (changed === member || changed?.value === member.value) return block;
  const fields = new Map(block.fields);
  if (changed === null) fields.delete(name);
  else fields.set(name, changed);
  return { ...block, fields };
}

/** In a list, applies to every block. */
function within(node: Node, path: readonly string[], edit: (member: Member) => Member | null): Node {
  if (node.kind === 'block') return change(node, path, edit);
  if (node.kind !== 'list') return node;
  const items = node.items.map((item) => within(item, path, edit));
  return items.every((item, i) => item === node.items[i]) ? node : { ...node, items };
}

/** The members at a path in which `*` stands for every key of a block. */
export function* membersAt(
  block: BlockNode,
  [name, ...rest]: readonly string[],
  above: readonly string[] = [],
): Generator<[path: string[], value: Node, block: BlockNode]> {
  for (const [key, { value }] of block.fields) {
    if (name !== '*' && name !== key) continue;
    if (rest.length === 0) yield [[...above, key], value, block];
    else if (value.kind === 'block') yield* membersAt(value, rest, [...above, key]);
  }
}

export function withDefault(block: BlockNode, key: string, value: Node): BlockNode {
  return block.fields.has(key) ? block : withNode(block, [key], value);
}

/** Null if the value is absent, or not a flag. */
export function flagOf(node: Node | undefined): boolean | null {
  const text = node === undefined ? '' : textAt(node);
  return /^(?:true|on|yes|1)$/i.test(text) ? true : /^(?:false|off|no|0)$/i.test(text) ? false : null;
}

/** Whether the block is present and not disabled. */
export function isOn(tree: BlockNode, key: string): boolean {
  return blockAt(tree, key) !== null && flagOf(nodeAt(tree, [key, 'enable'])) !== false;
}

/** Optional keys that files often set to "". */
const OPTIONAL: readonly (readonly string[])[] = [
  ...['clientid', 'username', 'password'].map((key) => ['bridges', 'mqtt', '*', key]),
  ...['keyfile', 'certfile', 'cacertfile', 'key_password', 'sni'].map((key) => ['bridges', 'mqtt', '*', 'ssl', key]),
  ...['content_type', 'response_topic', 'correlation_data'].map((key) => [
    'bridges',
    'mqtt',
    '*',
    'will',
    'properties',
    key,
  ]),
  ['bridges', 'mqtt', '*', 'tcp', 'bind_interface'],
  ['listeners', 'ssl', 'key_password'],
  ['listeners', 'ssl', '*', 'key_password'],
];

/** Keys where 2 means "unchanged". */
const KEEPS: readonly (readonly string[])[] = ['forwards', 'subscription'].map((list) => [
  'bridges',
  'mqtt',
  '*',
  list,
  'retain',
]);

const WILL: readonly string[] = ['bridges', 'mqtt', '*', 'will'];

/** Removes keys whose value means "not set". */
export function withoutEmpty(tree: BlockNode): BlockNode {
  let tidy = tree;
  const unlessEmpty = (member: Member): Member | null =>
    member.value.kind === 'scalar' && member.value.text === '' ? null : member;
  for (const path of OPTIONAL) tidy = change(tidy, path, unlessEmpty);
  for (const path of KEEPS) tidy = change(tidy, path, (member) => (textAt(member.value) === '2' ? null : member));
  return change(tidy, WILL, (member) => (member.value.kind === 'block' && isBlank(member.value) ? null : member));
}

function isBlank(node: Node, key = ''): boolean {
  if (node.kind === 'block') return [...node.fields].every(([name, { value }]) => isBlank(value, name));
  return node.kind === 'scalar' && node.text === '' && (key === 'topic' || key === 'payload');
}
