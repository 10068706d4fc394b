// A trial proves that the desk reaches the configuration that runs. A start runs another one if some changes were not
// kept. So a kept change from a desk may alter the way to the desk only where the two agree. Pure.

import type { Author } from '../../tools/admin/admin.ts';
import type { Tree, TreeValue } from '../config/config.ts';
import { same, valueAt, withValue } from '../config/keep.ts';
import { formatPath } from '../config/text/node.ts';
import { isTree } from '../config/tree.ts';

/**
 * Throws if the desk could not be sure to reach the site after its next start.
 * @param before what a start would run without the change
 * @param after what it would run with it
 * @param running what the trial will run
 */
export function checkDeskWay(before: Tree, after: Tree, running: Tree, { name }: Author): void {
  const refuse = (path: readonly string[]): never => {
    const key = formatPath(path);
    throw new Error(
      `${key} has changes that were not kept, so the desk might not reach the site after its next start; ` +
        `keep those changes too, or end them with "ctl unset ${key}"`,
    );
  };
  const differs = (of: (tree: Tree) => TreeValue | undefined, a: Tree, b: Tree): boolean => !same(of(a), of(b));
  const author = ['site', 'operators', name];
  const operators = (tree: Tree) => valueAt(tree, ['site', 'operators']);
  if (differs(operators, before, after) && differs((tree) => valueAt(tree, author), after, running)) refuse(author);
  if (!differs((tree) => [addressOf(tree), connectionOf(tree)], before, after)) return;
  if (differs(addressOf, after, running)) refuse(['site']);
  if (differs(connectionOf, after, running)) refuse(uplinkPath(running));
}

function uplinkPath(tree: Tree): string[] {
  return ['bridges', 'mqtt', String(valueAt(tree, ['site', 'bridge']))];
}

function addressOf({ site }: Tree): TreeValue {
  return isTree(site) ? withValue(site, ['operators'], undefined) : null;
}

/** The uplink without its rules, which requests and replies do not use. */
function connectionOf(tree: Tree): TreeValue {
  const uplink = valueAt(tree, uplinkPath(tree));
  return isTree(uplink) ? { ...uplink, forwards: null, subscription: null } : null;
}
