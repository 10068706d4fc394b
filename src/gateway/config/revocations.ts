// Whether a change of a key could let somebody in again. It errs on the safe side: a new value of a guarded key
// (guards.ts) counts, unless it plainly admits fewer. Pure.
import type { Tree } from './config.ts';
import { decidesAccess, guardOf } from './guards.ts';
import { same, valueAt } from './keep.ts';

type Path = readonly string[];

export function mayReadmit(path: Path, before: Tree, after: Tree): boolean {
  const [was, is] = [before, after].map((tree) => valueAt(tree, path));
  const guard = guardOf(path);
  const { entrance } = guard;
  if (same(was, is) || !decidesAccess(guard)) return false;
  // Fewer users or a nearer address would not do: they can turn anonymous access on by default.
  if (guard.kind === 'restriction' && was !== undefined && is !== undefined && guard.within?.(is, was)) return false;
  // An unnamed listener shares its block with the named ones, so only its keys show whether it is gone.
  if (entrance === null || valueAt(after, path.slice(0, entrance.length + 1)) !== undefined) return true;
  return guardOf(entrance).kind === 'login' && after[path[0]] !== null && !decidesLogins(path[0], after);
}

/** Whether a configuration says who may log in. If it does not, everyone on this machine may. */
function decidesLogins(section: string, tree: Tree): boolean {
  const keys =
    section === 'auth' ? ['allow_anonymous', 'password', 'password_file', 'scram_file'] : ['password', 'users'];
  const values = keys.map((key) => valueAt(tree, [section, key]) ?? {});
  return section === 'site' || values.some((value) => value !== true && !same(value, {}));
}

/** Why `--exact` is refused. */
export function readmissionText(keys: readonly string[]): string {
  return (
    `--exact could let somebody in again by changing ${keys.join(', ')}; put the site's value into the file, ` +
    'or make that change first without --exact (--unset hands a key back)'
  );
}
