// What a kept change means for a block that an earlier one has removed. A key that is set in it brings back the block
// of the files, unless that would also bring back users or another server. Then the block starts empty.
import type { Loaded, Tree, TreeValue } from '../../../config/config.ts';
import { decidesAccess, guardOf } from '../../../config/guards.ts';
import { hidesFiles, valueAt, withoutNode } from '../../../config/keep.ts';
import { ConfigError } from '../../../config/problem.ts';
import { ignoredFileResets, ignoredKeptResets } from '../../../config/resets.ts';
import { type BlockNode, nodeAt, withNode } from '../../../config/text/node.ts';
import { isTree } from '../../../config/tree.ts';
import type { LoadKept } from '../../manage/kept.ts';

type Path = readonly string[];

export const REMOVED_BLOCK =
  'a kept change has removed this block of the files, so set all that it needs at once, ' +
  'or bring it back with tidegate ctl unset';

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

/** null if the files do not load by themselves. */
function blockOfFiles(path: Path, load: LoadKept): Tree | null {
  try {
    const block = valueAt(load([], '').tree, path);
    return isTree(block) ? block : {};
  } catch (error) {
    // The files may refer to a kept value.
    if (error instanceof ConfigError) return null;
    throw error;
  }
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

/** Throws if a block that starts empty is incomplete: its null would be ignored, and all that it removed be back. */
export function refuseIgnoredResets(before: Loaded, after: Loaded): void {
  const known = ignoredKeptResets(before.warnings);
  const added = ignoredKeptResets(after.warnings).find((problem) => !known.includes(problem));
  if (added !== undefined) throw new Error(`${added}; ${REMOVED_BLOCK}`);
  refuseRevivedResets(before, after);
}

/** Throws if a change completes the block after an ignored null: that null would count, and remove other keys. */
export function refuseRevivedResets(before: Loaded, after: Loaded): void {
  const left = ignoredFileResets(after.warnings);
  const place = ignoredFileResets(before.warnings).find((one) => !left.includes(one));
  if (place !== undefined)
    throw new Error(`${place}: the ignored null would now remove its block; correct that file and reload first`);
}
