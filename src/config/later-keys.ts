// Leaves out the keys that earlier releases do not know, while they have their defaults. Whatever another gateway
// compares, or an earlier release reads after a roll-back, must pass through here. Pure.
import type { Node } from './text/node.ts';
import { isTree, type Tree, type TreeValue } from './tree.ts';

/** The later keys of a rule, with their defaults as a tree has them. */
const OF_RULE: ReadonlyMap<string, TreeValue> = new Map<string, TreeValue>([
  ['each', ''],
  ['silent_for', 0],
  ['to_table', ''],
  ['lenient', false],
  ['window', 0],
  ['value', ''],
  ['time', ''],
  ['wait', null],
]);

function isUnused(rule: Tree, key: string): boolean {
  return OF_RULE.has(key) && OF_RULE.get(key) === rule[key];
}

/** The tree of one rule. */
export function plainRule(rule: Tree): Tree {
  return Object.fromEntries(Object.entries(rule).filter(([key]) => !isUnused(rule, key)));
}

/** A rule as it was written. `rule` is its tree. */
export function plainRuleNode(node: Node, rule: Tree): Node {
  if (node.kind !== 'block') return node;
  return { ...node, fields: new Map([...node.fields].filter(([key]) => !isUnused(rule, key))) };
}

function plainTable(table: Tree): Tree {
  return Object.fromEntries(Object.entries(table).filter(([key, value]) => key !== 'keep' || value !== 0));
}

/** A whole configuration. The other keys keep their order, on which digests depend. */
export function plainTree(tree: Tree): Tree {
  const sections = Object.entries(tree).flatMap(([key, value]): [string, TreeValue][] => {
    if (!isTree(value)) return [[key, value]];
    if (key === 'tables' && Object.keys(value).length === 0) return [];
    if (key !== 'rules' && key !== 'tables') return [[key, value]];
    const plain = key === 'rules' ? plainRule : plainTable;
    const blocks = Object.entries(value).map(([name, block]) => [name, isTree(block) ? plain(block) : block]);
    return [[key, Object.fromEntries(blocks)]];
  });
  return Object.fromEntries(sections);
}
