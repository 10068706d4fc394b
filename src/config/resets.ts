// Ignores a reset (text/assembly.ts) that would stop the start, and warns of what others remove. Up to version 1.0.0, a
// reset did not reach beyond its own braces or file, so the block after it may lack keys that it still inherited. Each
// ignored reset gets a warning, and so does one that takes away something that `matters()`.
import { KEPT_NAME } from './drop-ins.ts';
import { admitsNoMore, decidesAccess, guardOf, parsedAt } from './guards.ts';
import { ConfigError, type Position, type Problem } from './problem.ts';
import { ACCESS } from './sink.ts';
import { Assembly } from './text/assembly.ts';
import { parsePath } from './text/hocon.ts';
import { type BlockNode, blockAt, formatPath, isNull, type Node, nodeAt } from './text/node.ts';

/** The configuration is loaded once for each of so many resets. If it needs that, further ones are ignored untried. */
const MAX_RESETS = 100;
const MAX_NAMED = 10;
const IGNORED = '; until you correct that, this line is ignored and the earlier keys of its block stay in force';

type Path = readonly string[];

interface Reading {
  readonly source: BlockNode;
  readonly loaded: { readonly warnings: readonly Problem[] };
}

/** Throws the error of the first reading if ignoring resets does not cure it. */
export function withUsableResets<T extends Reading>(
  load: (assembly: Assembly) => T,
): { result: T; warnings: Problem[] } {
  const attempt = (assembly: Assembly): T | ConfigError => {
    try {
      return load(assembly);
    } catch (error) {
      if (error instanceof ConfigError) return error;
      throw error;
    }
  };
  const first = new Assembly();
  const strict = attempt(first);
  const { resets } = first;
  const losses = ({ source }: T, ignored: Iterable<string>): Problem[] => {
    const byHand = [...resets].flatMap(([place, at]) => (isKept(at) ? [] : place));
    const merged = byHand.length === 0 ? null : attempt(new Assembly(new Set([...byHand, ...ignored])));
    return merged === null || merged instanceof ConfigError ? [] : lossWarnings(merged.source, source, source, []);
  };
  const problemOf = (reading: T | ConfigError, known: readonly Problem[]): Problem | undefined =>
    reading instanceof ConfigError
      ? reading.problems[0]
      : emptiedBlocks(reading).find(({ key }) => !known.some((other) => other.key === key));
  if (!(strict instanceof ConfigError) && problemOf(strict, []) === undefined)
    return { result: strict, warnings: losses(strict, []) };
  const ignored = new Set(resets.keys());
  const lenient = resets.size === 0 ? strict : attempt(new Assembly(ignored));
  if (lenient instanceof ConfigError) {
    if (strict instanceof ConfigError) throw strict;
    return { result: strict, warnings: losses(strict, []) };
  }
  const leftOutAnyway = lenient.loaded.warnings.filter(({ incomplete, orphan }) => incomplete || orphan);
  let result: T = lenient;
  const warnings: Problem[] = [];
  for (const [i, [place, at]] of [...resets].entries()) {
    ignored.delete(place);
    const next = i < MAX_RESETS ? attempt(new Assembly(ignored)) : strict;
    const problem = problemOf(next, leftOutAnyway);
    if (problem !== undefined) {
      ignored.add(place);
      warnings.push({ at, key: problem.key, message: problem.message + IGNORED, ...ACCESS });
    } else if (!(next instanceof ConfigError)) result = next;
  }
  return { result, warnings: [...warnings, ...losses(result, ignored)] };
}

/** The blocks that are left out because a reset leaves them incomplete. Their switch must not decide the reset. */
function emptiedBlocks({ source, loaded }: Reading): Problem[] {
  return loaded.warnings
    .filter(({ incomplete, key, orphan }) =>
      incomplete ? blockAt(source, ...(parsePath(key) ?? []))?.replaces : orphan === 'removed',
    )
    .map((warning) => ({ ...warning, message: 'lacks keys that it needs' }));
}

/** The problems for which resets are ignored, among the kept changes or in the user's own files. */
export function ignoredResets(warnings: readonly Problem[], where: 'kept' | 'files'): Problem[] {
  return warnings
    .filter(({ at, message }) => isKept(at) === (where === 'kept') && message.endsWith(IGNORED))
    .map(({ at, key, message }) => ({ at, key, message: message.slice(0, -IGNORED.length) }));
}

function isKept({ file }: Position): boolean {
  return file.endsWith(KEPT_NAME);
}

/** @param merged the tree as it would be without the resets */
function lossWarnings(merged: BlockNode, tree: BlockNode, node: Node, path: Path): Problem[] {
  if (node.kind !== 'block') return [];
  if (!node.replaces)
    return [...node.fields].flatMap(([name, { value }]) => lossWarnings(merged, tree, value, [...path, name]));
  const lost = lostKeys(merged, tree, path).map(formatPath);
  if (lost.length === 0) return [];
  const message =
    `replaces the whole block, which removes ${lost.slice(0, MAX_NAMED).join(', ')}` +
    `${lost.length > MAX_NAMED ? ' ...' : ''}; ` +
    'repeat in the new block what is to stay, and set to null there what is to go';
  return [{ at: node.at, key: formatPath(path), message, ...ACCESS }];
}

/** The outermost keys that only `merged` has, and whose loss matters. */
function lostKeys(merged: BlockNode, tree: BlockNode, path: Path): Path[] {
  const [was, is] = [nodeAt(merged, path), nodeAt(tree, path)];
  if (was?.kind === 'block' && is?.kind === 'block')
    return [...was.fields.keys()].flatMap((name) => lostKeys(merged, tree, [...path, name]));
  const isShorter = was?.kind === 'list' && is?.kind === 'list' && is.items.length < was.items.length;
  return (is === undefined || isShorter) && matters(merged, tree, path) ? [path] : [];
}

/** A server, the store, a restriction, the rules of a bridge, or the last login, without which anybody may get in. */
function matters(merged: BlockNode, tree: BlockNode, path: Path): boolean {
  const [was, { key, kind }] = [nodeAt(merged, path), guardOf(path)];
  if (was === undefined || isNull(was) || key?.doc.ignored) return false;
  if (namesUsers(merged, path) && !namesUsers(tree, path.slice(0, 1))) return true;
  if (key === undefined || kind === 'login') return false;
  if (kind === 'server' || kind === 'store') return true;
  if (was.kind === 'block') return [...was.fields.keys()].some((name) => matters(merged, tree, [...path, name]));
  const isRules = key.inside?.kind === 'list' && key.inside.item.inside !== null;
  if (isRules && (path[0] === 'bridges' || decidesAccess({ kind }))) return true;
  return !admitsNoMore(path, parsedAt(tree, path), parsedAt(merged, path));
}

/** Whether a login or a source of logins is written at this path, or below it. */
function namesUsers(tree: BlockNode, path: Path): boolean {
  const node = nodeAt(tree, path);
  if (node?.kind === 'block') return [...node.fields.keys()].some((name) => namesUsers(tree, [...path, name]));
  const { kind } = guardOf(path);
  return node !== undefined && !isNull(node) && (kind === 'login' || kind === 'credentials');
}
