// What a kept change means for a block that an earlier one has removed. A key that is set in it brings back the block
// of the files, unless that would also bring back users or another server. Then the block starts empty.
import type { Loaded, TreeValue } from '../../../config/config.ts';
import { decidesAccess, guardOf } from '../../../config/guards.ts';
import { valueAt, withoutNode } from '../../../config/keep.ts';
import { ConfigError } from '../../../config/problem.ts';
import { ignoredKeptResets } from '../../../config/resets.ts';
import { type BlockNode, nodeAt } from '../../../config/text/node.ts';
import { isTree } from '../../../config/tree.ts';
import type { LoadKept } from '../../manage/kept.ts';

type Path = readonly string[];

/** The kept changes, ready for a value at `path`. */
export function openedFor(kept: BlockNode, path: Path, load: LoadKept): BlockNode {
  const around = path.map((_, i) => path.slice(0, i));
  const removed = around.find((one) => (nodeAt(kept, one)?.kind ?? 'block') !== 'block');
  return removed === undefined || bringsAccess(removed, path, load) ? kept : withoutNode(kept, removed);
}

function bringsAccess(removed: Path, named: Path, load: LoadKept): boolean {
  const guard = guardOf(removed);
  if (!decidesAccess(guard)) return false;
  const kinds = [guard.kind, guardOf([...removed, 'enable']).kind];
  if (kinds.includes('login') || kinds.includes('credentials')) return true;
  if (removed.length === 1 && ['auth', 'site'].includes(removed[0])) return true;
  try {
    return hasOtherServer(valueAt(load([], '').tree, removed), removed, named);
  } catch (error) {
    // The files may refer to a kept value.
    if (error instanceof ConfigError) return true;
    throw error;
  }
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
  if (added === undefined) return;
  const advice = 'set all that it needs at once, or bring it back with tidegate ctl unset';
  throw new Error(`${added}; a kept change has removed this block of the files, so ${advice}`);
}
