// Reduces the effective block of a bridge to the keys that its user has written. The console edits that form, so that
// saving neither pins today's defaults nor adds keys that have no effect. Pure.
import { isDeepStrictEqual } from 'node:util';
import type { NngBridgeType } from './bridges.ts';
import { BRIDGE_KEYS, documentOf, toNode } from './documents.ts';
import type { Key } from './schema/key.ts';
import { Sink } from './sink.ts';
import { isNull, type Node } from './text/node.ts';
import { isList, isTree, type Tree, type TreeValue } from './tree.ts';

/**
 * The bridge's document with masked secrets. It has all keys if the written ones alone would give another bridge.
 * @param source the block in the files or in the last edit; undefined if it is not known
 */
export function writtenDocument(
  type: NngBridgeType | 'mqtt',
  source: Node | undefined,
  tree: Tree,
  masked: Tree,
): Tree {
  const whole = documentOf(type, masked);
  if (source === undefined) return whole;
  const [key, sink]: [Key<unknown>, Sink] = [BRIDGE_KEYS[type], new Sink()];
  const block = key.read(toNode(reduced(documentOf(type, tree), source), '', 0, sink), '', sink);
  const isSame = sink.problems.length === 0 && isDeepStrictEqual(key.show(block, false), tree);
  return isSame ? (reduced(whole, source) as Tree) : whole;
}

function reduced(value: TreeValue, source: Node): TreeValue {
  if (isList(value)) {
    // A single rule may be written without brackets.
    const items = source.kind === 'list' ? source.items : [source];
    return items.length === value.length ? value.map((item, i) => reduced(item, items[i])) : value;
  }
  if (!isTree(value) || source.kind !== 'block') return value;
  const members = Object.entries(value).flatMap(([name, member]) => {
    const written = source.fields.get(name)?.value;
    return written === undefined || isNull(written) ? [] : [[name, reduced(member, written)] as const];
  });
  return Object.fromEntries(members);
}
