// What a change over REST or from a desk may not do: touch the keys that the configuration file has locked, name
// files of its choice (file-access.ts), or lock the console's last admin out.
import { PHRASES } from '../../core/base/text/phrases.ts';
import type { Loaded, Tree, TreeValue } from '../config/config.ts';
import { same, valueAt } from '../config/keep.ts';
import { covers, lockedText, lockPath } from '../config/locks.ts';
import { changedKeys } from '../config/reload.ts';
import { isTree } from '../config/tree.ts';
import { lacksFirstUser } from '../config/web-users.ts';
import type { LoadKept } from '../edits/kept.ts';
import { checkFileAccess } from './file-access.ts';
import { overlap } from './patch.ts';

type Path = readonly string[];

/**
 * Throws if the change from `before` to `after` is not allowed.
 * @param named the keys that the request sets, whether or not their values change
 */
export function checkLimits(before: Loaded, after: Loaded, named: readonly Path[], load: LoadKept): void {
  const changed = changedKeys(before.tree, after.tree).flatMap(({ path }) => leavesAt(path, before.tree, after.tree));
  // A kept key that a lock has voided may be handed back.
  const inForce = named.filter((path) => !before.lockedOut?.some((other) => overlap(path, other)));
  for (const lock of ['remote_changes', ...before.config.remoteChanges.locked].map(lockPath)) {
    const path = [...inForce, ...changed].find((one) => covers(lock, one));
    if (path !== undefined) throw new Error(lockedText(path));
  }
  checkFileAccess(before, after, () => withoutChanges(before, load));
}

/** Throws if nobody could log in to undo the change. The login page takes no empty name or password. */
export function checkAdminStays(before: Loaded, after: Loaded): void {
  const hasAdmin = ({ config }: Loaded): boolean =>
    config.httpServer?.users.some(
      ({ role, username, password }) => role === 'admin' && username !== '' && password !== '',
    ) === true;
  if (hasAdmin(before) && !hasAdmin(after) && after.config.httpServer?.authType === 'basic')
    throw new Error('http_server: no admin with a name and a password would be left');
  if (lacksFirstUser(after.config) && !lacksFirstUser(before.config)) throw new Error(PHRASES.adminFirst);
}

function withoutChanges(running: Loaded, load: LoadKept): Loaded {
  try {
    return load([], '', running);
  } catch {
    // The files are not complete without the kept changes. The folders in use were all allowed at some time.
    return running;
  }
}

/** The keys at or below a path whose values differ, also inside a block that is added or removed. */
function leavesAt(path: Path, before: Tree, after: Tree): Path[] {
  const [was, is] = [before, after].map((tree) => valueAt(tree, path));
  const names = (value: TreeValue | undefined): string[] => (isTree(value) ? Object.keys(value) : []);
  const inner = [...new Set([...names(was), ...names(is)])];
  if (inner.length > 0) return inner.flatMap((name) => leavesAt([...path, name], before, after));
  return same(was ?? null, is ?? null) ? [] : [path];
}
