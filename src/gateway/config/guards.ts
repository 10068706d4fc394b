// Finds the part that a key plays in who gets in (schema/access.ts), and compares its parsed values. For locks.ts and
// revocations.ts. Pure.
import { isDeepStrictEqual } from 'node:util';
import { memberKey } from './reload.ts';
import { type KeyAccess, RESTRICTION } from './schema/access.ts';
import type { Key } from './schema/key.ts';
import { ROOT } from './schema/schema.ts';
import { Sink } from './sink.ts';
import { type BlockNode, isNull, nodeAt, textAt } from './text/node.ts';
import { isTree, type TreeValue } from './tree.ts';

type Path = readonly string[];

export interface Guard extends KeyAccess {
  /** undefined for an unknown key, and for an entry of a map. */
  readonly key: Key<unknown> | undefined;
  /** The innermost server or login that the key is or belongs to. */
  readonly entrance: Path | null;
}

export function guardOf(path: Path): Guard {
  let key: Key<unknown> | undefined = ROOT;
  let part = RESTRICTION;
  let entrance: Path | null = null;
  for (const [i, step] of path.entries()) {
    const inner: Key<unknown> | undefined = key && memberKey(key, step);
    const isName = key?.doc.type === 'map of texts' || (key?.inside?.kind === 'named' && inner === key.inside.item);
    part = inner?.doc.access ?? (isName || part.kind === 'harmless' ? part : RESTRICTION);
    if (part.kind === 'server' || part.kind === 'login') entrance = path.slice(0, i + 1);
    key = inner;
  }
  return { ...part, key, entrance };
}

export function decidesAccess({ kind }: KeyAccess): boolean {
  return kind !== 'harmless' && kind !== 'store' && kind !== 'certificate';
}

/** Whether the tree gives the key a value. */
export function isWritten(tree: BlockNode, path: Path): boolean {
  const node = nodeAt(tree, path);
  return node !== undefined && !isNull(node);
}

/**
 * The value as the gateway reads it, or its default, so `on` is `true` and `1KB` is 1024. The rest of the tree need not
 * be valid. null for a named block that is not there; undefined for an invalid value or an unknown key.
 */
export function parsedAt(tree: BlockNode, path: Path): TreeValue | undefined {
  const [{ key }, { key: parent }] = [guardOf(path), guardOf(path.slice(0, -1))];
  if (parent?.doc.type === 'map of texts') return isWritten(tree, path) ? textAt(tree, ...path) : null;
  if (key === undefined) return undefined;
  if (parent?.inside?.kind === 'named' && key === parent.inside.item && !isWritten(tree, path)) return null;
  const [node, sink] = [nodeAt(tree, path), new Sink()];
  const value = node === undefined ? key.missing(tree.at, '', sink) : key.read(node, '', sink);
  return sink.problems.length > 0 ? undefined : (key.show(value, false) ?? null);
}

/** Whether `a` is certain to admit nobody whom `b` bars, all other keys being equal. undefined = not known. */
export function admitsNoMore(path: Path, a: TreeValue | undefined, b: TreeValue | undefined): boolean {
  const guard = guardOf(path);
  if (!decidesAccess(guard)) return true;
  if (guard.entrance?.length === path.length && a === null) return true;
  if (a === undefined || b === undefined) return false;
  if (isDeepStrictEqual(a, b)) return true;
  if (!isTree(a) || !isTree(b)) return guard.within?.(a, b) ?? false;
  return Object.keys({ ...a, ...b }).every((name) => admitsNoMore([...path, name], a[name] ?? null, b[name] ?? null));
}
