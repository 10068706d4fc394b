// What a kept change means for a block that an earlier one has removed. A key that is set in it brings back the block
// of the files, unless that would also bring back users or another server. Then the block starts empty.
import type { Loaded, Tree, TreeValue } from '../config/config.ts';
import { decidesAccess, guardOf } from '../config/guards.ts';
import { hidesFiles, valueAt, withoutNode } from '../config/keep.ts';
import { unlessInvalid } from '../config/problem.ts';
import { type BlockNode, nodeAt, withNode } from '../config/text/node.ts';
import { isTree } from '../config/tree.ts';
import type { LoadKept } from '../edits/kept.ts';

type Path = readonly string[];

/** The kept changes, ready for a value at `path`. */
export function openedFor(kept: BlockNode, path: Path, load: LoadKept): BlockNode {
  if (!hidesFiles(kept, path)) return kept;
  const removed = path.map((_, i) => path.slice(0, i)).find((one) => hidesFiles(kept, [...one, ''])) as Path;
  const [node, block] = [nodeAt(kept, removed), blockOfFiles(removed, load)];
  // A null that hides nothing would only make the site differ from others with the same keys (kept-digest.ts).
  const hidesNothing = block !== null && Object.keys(block).length === 0;
  if (node?.kind === 'block')
    return hidesNothing ? openedFor(withNode(kept, removed, { ...node, replaces: undefined }), path, load) : kept;
  return !hidesNothing && bringsAccess(block, removed, path) ? kept : withoutNode(kept, removed);
}

/** null if they do not load without the kept changes, to which they may refer. */
function filesAlone(load: LoadKept): Loaded | null {
  return unlessInvalid(() => load([], ''));
}

/** null if it is not known. */
function blockOfFiles(path: Path, load: LoadKept): Tree | null {
  const files = filesAlone(load);
  if (files === null) return null;
  const block = valueAt(files.tree, path);
  return isTree(block) ? block : {};
}

function bringsAccess(block: Tree | null, removed: Path, named: Path): boolean {
  const guard = guardOf(removed);
  if (!decidesAccess(guard)) return false;
  const kinds = [guard.kind, guardOf([...removed, 'enable']).kind];
  if (kinds.includes('login') || kinds.includes('credentials')) return true;
  if (removed.length === 1 && ['auth', 'site'].includes(removed[0])) return true;
  return block === null || hasOtherServer(block, removed, named);
}

function hasOtherServer(block: TreeValue | undefined, path: Path, named: Path): boolean {
  if (!isTree(block)) return false;
  return Object.entries(block).some(([name, value]) => {
    const inner = [...path, name];
    const isOther = guardOf(inner).kind === 'server' && inner.some((step, i) => step !== named[i]);
    return isOther ? isTree(value) && Object.keys(value).length > 0 : hasOtherServer(value, inner, named);
  });
}
