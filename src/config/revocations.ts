// Whether a change of a key could let somebody in again. It errs on the safe side: a new value of a guarded key
// (guards.ts) counts, unless it plainly admits fewer. Pure.
import type { Tree } from './config.ts';
import { decidesLogins, guardOf, LOGIN } from './guards.ts';
import { same, valueAt } from './keep.ts';

type Path = readonly string[];

export function mayReadmit(path: Path, before: Tree, after: Tree): boolean {
  const [was, is] = [before, after].map((tree) => valueAt(tree, path));
  const { kind, name, entrance, order } = guardOf(path);
  if (same(was, is) || kind !== 'guarded') return false;
  const [from, to] = [was, is].map((value) => (typeof value === 'object' ? -1 : order.indexOf(String(value))));
  if (from >= 0 && (from === order.length - 1 || (to >= 0 && to < from)) && is !== undefined) return false;
  if (was === null && to === 0) return false;
  // An unnamed listener shares its block with the named ones, so only its keys show whether it is gone.
  if (entrance === null || valueAt(after, path.slice(0, entrance.length + 1)) !== undefined) return true;
  const has = (key: Path): boolean => !same(valueAt(after, key) ?? {}, {}) && valueAt(after, key) !== true;
  return LOGIN.test(name) && after[path[0]] !== null && !decidesLogins(path[0], has);
}

/** Why `--exact` is refused. */
export function readmissionText(keys: readonly string[]): string {
  return (
    `--exact could let somebody in again by changing ${keys.join(', ')}; put the site's value into the file, ` +
    'or make that change first without --exact (--unset hands a key back)'
  );
}
