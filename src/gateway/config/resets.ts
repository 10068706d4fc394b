// Explains what a reset has done. A *reset* is a null with a block after it (text/assembly.ts). It discards what
// earlier lines and files have said about that block:
//
//   tidegate.conf        auth { password.old = x, jwt.secret = s }
//   tidegate.d/a.conf    auth = null
//                        auth { password.new = y, jwt.issuer = plant }
//
// Here `jwt` now lacks its secret. That is an error, and its message names the reset as the cause.
//
// A reset can also remove more than its writer had in mind, such as the access rules beside the users. It then gets a
// warning that names what is gone; `matters()` decides which keys are worth naming.

import { admitsNoMore, decidesAccess, guardOf, parsedAt } from './guards.ts';
import { ConfigError, isKept, type Problem } from './problem.ts';
import { SECRET_HEADER } from './schema/listeners.ts';
import { ACCESS } from './sink.ts';
import { Assembly } from './text/assembly.ts';
import { parsePath } from './text/hocon.ts';
import { type BlockNode, blockAt, formatPath, isNull, type Node, nodeAt } from './text/node.ts';

const MAX_NAMED = 10;
const LOGIN_KEYS = new Set(['username', 'password', 'certfile', 'keyfile', 'cert', 'key', 'psk', 'psk_identity']);

export const REMOVED_BLOCK =
  'a kept change has removed this block of the files, so set all that it needs at once, ' +
  'or bring it back with tidegate ctl unset';

type Path = readonly string[];

/** The problem, with its cause if it is about something that a block lacks after a reset. */
export function withResetHint(problem: Problem, tree: BlockNode): Problem {
  const path = parsePath(problem.key) ?? [];
  if (nodeAt(tree, path)?.kind === 'scalar') return problem;
  const reset = path.map((_, i) => path.slice(0, i + 1)).findLast((outer) => blockAt(tree, ...outer)?.replaces);
  if (reset === undefined) return problem;
  const cause = isKept(problem.at)
    ? REMOVED_BLOCK
    : `${formatPath(reset)} = null has discarded the earlier keys of that block, so repeat those that it needs`;
  return { ...problem, message: `${problem.message}; ${cause}` };
}

/**
 * Warns of what the resets in people's files have removed.
 * @param assembly has put `tree` together
 * @param read puts the same files together with another assembly. Throws ConfigError.
 */
export function resetWarnings(tree: BlockNode, assembly: Assembly, read: (other: Assembly) => BlockNode): Problem[] {
  // The gateway itself writes the resets among the kept changes, to remove exactly what a user has asked to remove.
  const byHand = [...assembly.resets].flatMap(([place, at]) => (isKept(at) ? [] : place));
  try {
    return byHand.length === 0 ? [] : lossWarnings(read(new Assembly(new Set(byHand))), tree, tree, []);
  } catch (error) {
    // Without the resets, a reference may find a value that does not fit.
    if (error instanceof ConfigError) return [];
    throw error;
  }
}

function listed(keys: readonly string[]): string {
  return `${keys.slice(0, MAX_NAMED).join(', ')}${keys.length > MAX_NAMED ? ' ...' : ''}`;
}

/**
 * One warning for each block at or below `node` whose reset has removed something that matters.
 * @param merged the tree as it would be without the resets
 */
function lossWarnings(merged: BlockNode, tree: BlockNode, node: Node, path: Path): Problem[] {
  if (node.kind !== 'block') return [];
  if (!node.replaces)
    return [...node.fields].flatMap(([name, { value }]) => lossWarnings(merged, tree, value, [...path, name]));
  const lost = lostKeys(merged, tree, path).map(formatPath);
  if (lost.length === 0) return [];
  const message =
    `replaces the whole block, which removes ${listed(lost)}; ` +
    'repeat in the new block what is to stay, and set to null there what is to go';
  return [{ at: node.at, key: formatPath(path), message, ...ACCESS }];
}

/**
 * The keys at or below `path` that the reset has removed, and whose loss matters. A block that is gone is named as a
 * whole. A list that has become shorter counts too: after a reset, `forwards += rule` leaves only that one rule.
 */
function lostKeys(merged: BlockNode, tree: BlockNode, path: Path): Path[] {
  const [was, is] = [nodeAt(merged, path), nodeAt(tree, path)];
  if (was?.kind === 'block' && is?.kind === 'block')
    return [...was.fields.keys()].flatMap((name) => lostKeys(merged, tree, [...path, name]));
  const isShorter = was?.kind === 'list' && is?.kind === 'list' && is.items.length < was.items.length;
  return (is === undefined || isShorter) && matters(merged, tree, path) ? [path] : [];
}

/**
 * Whether the user should hear that this key is gone. That is so for a server, the place of the store, a restriction,
 * and the rules or the login of a bridge. Removing users is what resets are for, so that gets no warning, unless none
 * is left: without any source of users, anybody may get in.
 */
function matters(merged: BlockNode, tree: BlockNode, path: Path): boolean {
  const [was, { key, kind }] = [nodeAt(merged, path), guardOf(path)];
  if (was === undefined || isNull(was) || key?.doc.ignored) return false;
  if (namesUsers(merged, path) && !namesUsers(tree, path.slice(0, 1))) return true;
  if (isOwnLogin(path)) return true;
  if (key === undefined || kind === 'login') return false;
  if (kind === 'server' || kind === 'store') return true;
  if (was.kind === 'block') return [...was.fields.keys()].some((name) => matters(merged, tree, [...path, name]));
  const isRules = key.inside?.kind === 'list' && key.inside.item.inside !== null;
  if (isRules && (path[0] === 'bridges' || decidesAccess({ kind }))) return true;
  return !admitsNoMore(path, parsedAt(tree, path), parsedAt(merged, path));
}

/** Whether the gateway logs in with this key at a remote broker, an NNG peer, a database or an HTTP service. */
function isOwnLogin(path: Path): boolean {
  const name = path[path.length - 1];
  if (path[0] === 'bridges') return LOGIN_KEYS.has(name) && guardOf(path).key?.inside === null;
  if (path[0] === 'tables') return path.length === 3 && ['password', 'password_file'].includes(name);
  if (path[0] === 'webhooks') return path.at(-2) === 'headers';
  return ['webhook', 'tracing'].includes(path[0]) && path.at(-2) === 'headers' && SECRET_HEADER.test(name);
}

/** Whether a login or a source of logins is written at this path, or below it. */
function namesUsers(tree: BlockNode, path: Path): boolean {
  const node = nodeAt(tree, path);
  if (node?.kind === 'block') return [...node.fields.keys()].some((name) => namesUsers(tree, [...path, name]));
  const { kind } = guardOf(path);
  return node !== undefined && !isNull(node) && (kind === 'login' || kind === 'credentials');
}
