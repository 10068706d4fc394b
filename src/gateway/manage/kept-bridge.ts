// What to write to 50-console.conf to keep an added or changed bridge. If the files have that bridge too, only the
// differences are written, so that later edits of those files still count.
import type { BridgeType } from '../../bridge/bridge.ts';
import type { Tree } from '../../config/config.ts';
import { documentOf, toNode } from '../../config/documents.ts';
import { difference, hidesFiles, keptText, leavesOf, same, valueAt, withoutNode } from '../../config/keep.ts';
import { presetDefaults } from '../../config/schema/preset.ts';
import { Sink } from '../../config/sink.ts';
import { type BlockNode, type Node, nodeAt, textNode, withNode } from '../../config/text/node.ts';
import { isTree } from '../../config/tree.ts';
import { bridgePath } from '../bridging.ts';
import type { EditPlan } from './edits.ts';
import type { LoadKept } from './kept.ts';

export interface KeptBridge {
  readonly type: BridgeType;
  readonly name: string;
  /** The block as it was submitted. */
  readonly node: BlockNode;
  /** Its effective value, defaults included. */
  readonly wanted: Tree;
}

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
