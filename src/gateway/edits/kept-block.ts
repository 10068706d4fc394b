// What to write to 50-console.conf to keep an edit of a bridge or rule. If the files have that block too, later edits
// of those files should still count.
import type { BridgeType } from '../../core/bridge/bridge.ts';
import { bridgePath } from '../bridging.ts';
import type { Loaded, Tree } from '../config/config.ts';
import { documentOf, toNode } from '../config/documents.ts';
import { difference, flagNode, hidesFiles, keptText, leavesOf, same, valueAt, withoutNode } from '../config/keep.ts';
import { presetDefaults } from '../config/schema/preset.ts';
import { Sink } from '../config/sink.ts';
import { type BlockNode, type Node, nodeAt, textNode, withNode } from '../config/text/node.ts';
import { isTree } from '../config/tree.ts';
import type { Edit, EditPlan } from './edits.ts';
import type { LoadKept } from './kept.ts';

export interface KeptBridge {
  readonly type: BridgeType;
  readonly name: string;
  /** The block as it was submitted. */
  readonly node: BlockNode;
  /** Its effective value, defaults included. */
  readonly wanted: Tree;
}

/** Writes only the differences from the files. */
export function planBridge(bridge: KeptBridge, kept: BlockNode, load: LoadKept): EditPlan {
  const { type, name, node, wanted } = bridge;
  const path = bridgePath(type, name);
  const planOf = (block: BlockNode): EditPlan => ({
    tree: block.fields.size === 0 ? withoutNode(kept, path) : withNode(kept, path, block),
    holds: (next) => same(valueAt(next.tree, path), wanted),
  });
  const { tree, writtenBridges } = load([], '');
  const before = valueAt(tree, path);
  if (!isTree(before) || hidesFiles(kept, path)) return planOf(node);
  const source = writtenBridges && nodeAt(writtenBridges, path.slice(1));
  const overlay = difference(withPresetOver(source, bridge), wanted, before, source);
  const whole = toNode(documentOf(type, wanted), '', 0, new Sink());
  // A preset or a client id may also give a new value to a key that seemed unchanged. So whatever comes out wrong is
  // spelled out, but a null only if the values have not mended it: it would hide a later edit of the files.
  const spellOut = (block: BlockNode, withNulls: boolean): BlockNode => {
    const result = valueAt(load([], keptText(planOf(block).tree)).tree, path);
    const wrong = isTree(result) && whole.kind === 'block' ? leavesOf(difference(whole, wanted, result)) : [];
    return wrong
      .filter(({ node }) => withNulls || node.kind !== 'scalar' || node.value !== null)
      .reduce((all, leaf) => withNode(all, leaf.path, leaf.node), block);
  };
  return planOf(spellOut(spellOut(overlay, false), true));
}

/** Adds the preset's values for the keys that only the files set. A null would not do: a preset leaves it null. */
function withPresetOver(source: Node | undefined, { type, node, wanted }: KeptBridge): BlockNode {
  const defaults = Object.entries(presetDefaults(type)[String(wanted.preset)] ?? {});
  return defaults
    .filter(([key]) => !node.fields.has(key) && source !== undefined && nodeAt(source, [key]) !== undefined)
    .reduce((block, [key, text]) => withNode(block, [key], textNode(text, node.at)), node);
}

/** Lays the rule over that of the files, or replaces it where that would leave a key of theirs. */
export function planRule(
  path: readonly string[],
  rule: { readonly node: Node; readonly tree: Tree },
  kept: BlockNode,
  load: LoadKept,
): EditPlan {
  const holds = (next: Loaded): boolean => same(valueAt(next.tree, path), rule.tree);
  const over = withNode(kept, path, rule.node);
  try {
    if (holds(load([], keptText(over)))) return { tree: over, holds };
  } catch {
    // A key of the files does not go with the new ones.
  }
  return { tree: withNode(kept, path, { ...(rule.node as BlockNode), replaces: true }), holds };
}

/**
 * A block that the files define stays, switched off.
 * @param remaining the edit that leaves the block as a configuration has it
 */
export function planRemoval(
  kind: 'bridge' | 'rule',
  path: readonly string[],
  kept: BlockNode,
  load: LoadKept,
  remaining: (next: Loaded) => Edit,
): EditPlan {
  const before = valueAt(load([], '').tree, path);
  const tree = withoutNode(kept, path);
  if (!isTree(before) || hidesFiles(kept, path))
    return { tree, holds: (next) => valueAt(next.tree, path) === undefined };
  return {
    tree: withNode(tree, [...path, 'enable'], flagNode(false)),
    holds: (next) => same(valueAt(next.tree, path), { ...before, enable: false }),
    edit: remaining,
    note: `other files define this ${kind}, so it cannot be removed: it is kept disabled`,
  };
}
