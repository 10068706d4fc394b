// Finds the keys by which one tree lets in other people than another. resets.ts asks this about the configuration that
// is in force and the one that the user meant, which need not be valid. Pure.
import { isDeepStrictEqual } from 'node:util';
import { decidesAccess, guardOf, isWritten, parsedAt } from './guards.ts';
import { type BlockNode, nodeAt } from './text/node.ts';

type Path = readonly string[];

/** The keys of `inForce`, at or below `path`, that decide who gets in and that `meant` lacks or sets differently. */
export function accessDifferences(inForce: BlockNode, meant: BlockNode, path: Path): Path[] {
  const [node, guard] = [nodeAt(inForce, path), guardOf(path)];
  if (!isWritten(inForce, path) || guard.key?.doc.ignored) return [];
  const counts = decidesAccess(guard) && !admitsNobody(inForce, meant, guard.entrance ?? path);
  if (node?.kind === 'block') {
    const isExtra = counts && !isWritten(meant, path) && isSwitchedOnByPresence(inForce, meant, path);
    if (isExtra) return [path];
    return [...node.fields.keys()].flatMap((name) => accessDifferences(inForce, meant, [...path, name]));
  }
  if (!counts || admitsNobody(inForce, meant, path.slice(0, -1)) || onlyRunsBridge(meant, path)) return [];
  return isDeepStrictEqual(parsedAt(inForce, path), parsedAt(meant, path)) ? [] : [path];
}

/** A listener, a login or a block such as `jwt` has an effect even if all of its keys have their defaults. */
function isSwitchedOnByPresence(inForce: BlockNode, meant: BlockNode, path: Path): boolean {
  const isListener = path[0] === 'listeners' && path.length === 2;
  return !admitsNobody(inForce, meant, path) && (isListener || parsedAt(meant, path) === null);
}

/** Whether the block is switched off or only dials, and was not meant to be otherwise. */
function admitsNobody(inForce: BlockNode, meant: BlockNode, block: Path): boolean {
  const has = (tree: BlockNode, key: string, value: string | boolean): boolean =>
    parsedAt(tree, [...block, key]) === value;
  const isOff = has(inForce, 'enable', false) && (!isWritten(meant, block) || has(meant, 'enable', false));
  return isOff || (block[0] === 'bridges' && has(inForce, 'mode', 'dial'));
}

/** A user who writes an NNG bridge again wants it to run, so its inherited switch and address are no surprise. */
function onlyRunsBridge(meant: BlockNode, path: Path): boolean {
  const isOwnKey = path[0] === 'bridges' && path.length === 5 && isWritten(meant, path.slice(0, -1));
  return isOwnKey && (['enable', 'mode'].includes(path[4]) || guardOf(path).kind === 'address');
}
