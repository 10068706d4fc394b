// The patterns of remote_changes.locked, and what a lock does to a change that was kept before it. The files decide a
// locked key, but a lock must not let anybody in or leave a store behind. So the two parsed values are compared:
//
//   the files' value admits no more        the kept change ends
//   the kept value admits fewer            it stays
//   unknown, and the files set the key     the files' value replaces it: a desk's password must not outlast the lock
//   unknown, and they do not               it stays, unless it only says who the users are
//
// The third ruling can admit somebody again, so it is always named. To admit only those whom both values admit would
// let a desk shut out the owner's devices with a file of its own, even under a lock that ended it releases ago.
//
// lock-outcome.ts checks these rulings against the whole configuration. Pure.
import { isDeepStrictEqual } from 'node:util';
import { admitsNoMore, decidesAccess, guardOf, isWritten, parsedAt } from './guards.ts';
import { memberKey } from './reload.ts';
import type { Key } from './schema/key.ts';
import { ROOT } from './schema/schema.ts';
import { parsePath } from './text/hocon.ts';
import { type BlockNode, formatPath, isNull, type Node, nodeAt } from './text/node.ts';

type Path = readonly string[];

/** A kept value, list or empty block. */
export interface KeptLeaf {
  readonly path: Path;
  readonly node: Node;
}

/** The written configuration without the kept changes, and with them. */
export interface KeptSides {
  readonly files: BlockNode;
  readonly kept: BlockNode;
}

/** What becomes of a kept key under a lock, or of a block that only the kept changes have. */
export interface Ruling {
  readonly path: Path;
  readonly leaves: readonly KeptLeaf[];
  readonly fate: 'ends' | 'replaced' | 'stays';
}

/** The names in a pattern; `*` stands for any. */
export function lockPath(pattern: string): readonly string[] {
  return parsePath(pattern) ?? pattern.split('.');
}

export function covers(lock: Path, key: Path): boolean {
  // NanoMQ's sqlite block stands for persistence.
  const path = key[0] === 'sqlite' ? ['persistence'] : key;
  return (path.length >= lock.length || path[0] === 'persistence') && meets(lock, path);
}

export function lockedText(path: Path): string {
  return `${formatPath(path)} is locked (remote_changes.locked); change it in the configuration file`;
}

/** The command that removes kept changes, as it can be pasted into a shell. */
export function unsetCommand(paths: readonly Path[]): string {
  const keys = paths.map(formatPath).map((key) => (key.includes('"') ? `'${key.replaceAll("'", "'\\''")}'` : key));
  return `\`tidegate ctl unset ${keys.join(' ')}\``;
}

export function rulingsOn(leaves: readonly KeptLeaf[], locks: readonly Path[], sides: KeptSides): Ruling[] {
  const { files } = sides;
  const rulings: Ruling[] = [];
  const judged = new Set<KeptLeaf>();
  const locked = leaves.flatMap((leaf) => {
    const { path, node } = leaf;
    const removes = (lock: Path): boolean => isNull(node) && holds(nodeAt(files, path), lock.slice(path.length));
    const own = locks.filter((lock) => meets(lock, path) && (path.length >= lock.length || removes(lock)));
    const removesEntrance = isNull(node) && guardOf(path).entrance?.length === path.length;
    // The record of a revoked login that the files never had is no conflict with them.
    if (removesEntrance && !isWritten(files, path)) return [];
    return own.map((lock) => ({ leaf, block: removesEntrance ? null : addedBlock(lock, path, files) }));
  });
  const depthOf = ({ leaf, block }: (typeof locked)[number]): number => (block ?? leaf.path).length;
  for (const { leaf, block } of locked.sort((a, b) => depthOf(a) - depthOf(b))) {
    if (judged.has(leaf)) continue;
    const path = block ?? leaf.path;
    const members = path.length < leaf.path.length ? leaves.filter((one) => belongsTo(path, one.path)) : [leaf];
    const isEntrance = block !== null && guardOf(block).entrance?.length === block.length;
    rulings.push({ path, leaves: members, fate: isEntrance ? 'ends' : fateOf(path, sides) });
    for (const member of members) judged.add(member);
  }
  return rulings;
}

function fateOf(path: Path, { files, kept }: KeptSides): Ruling['fate'] {
  const guard = guardOf(path);
  if (guard.kind === 'harmless') return 'ends';
  const [own, changed] = [parsedAt(files, path), parsedAt(kept, path)];
  if (!decidesAccess(guard)) return isWritten(files, path) || isDeepStrictEqual(own, changed) ? 'ends' : 'stays';
  if (admitsNoMore(path, own, changed)) return 'ends';
  if (admitsNoMore(path, changed, own)) return 'stays';
  const onlyNamesUsers = guard.kind === 'credentials' && guard.key?.inside === null;
  return isWritten(files, path) || onlyNamesUsers ? 'replaced' : 'stays';
}

/** The block around a locked key that only the kept changes have, if it stands or falls with that key. */
function addedBlock(lock: Path, path: Path, files: BlockNode): Path | null {
  const { kind, entrance } = guardOf(path);
  if (entrance !== null && !hasEntrance(files, entrance) && (kind !== 'harmless' || lock.length <= entrance.length))
    return entrance;
  if (kind === 'harmless') {
    const named = path.slice(0, lock.lastIndexOf('*') + 1);
    return named.length > 1 && !isWritten(files, named) && guardOf(named).kind === 'harmless' ? named : null;
  }
  const isAdded = (block: Path): boolean => {
    const inside = guardOf(block).key?.inside;
    return inside?.kind === 'fields' && inside.optional && !isWritten(files, block);
  };
  return path.map((_, i) => path.slice(0, i + 1)).find(isAdded) ?? null;
}

/** The keys of an unnamed listener lie beside the named ones, which do not belong to it. */
function belongsTo(block: Path, path: Path): boolean {
  const isInside = block.every((name, i) => name === path[i]);
  return isInside && (path.length === block.length || guardOf(path.slice(0, block.length + 1)).kind !== 'server');
}

function hasEntrance(tree: BlockNode, path: Path): boolean {
  const node = nodeAt(tree, path);
  if (node?.kind !== 'block' || node.fields.size === 0) return isWritten(tree, path);
  return [...node.fields.keys()].some((name) => belongsTo(path, [...path, name]));
}

/** Whether the key is locked, or is a block that could have a locked key. */
export function meets(lock: Path, path: Path): boolean {
  return lock.every((name, i) => i >= path.length || name === '*' || name === path[i]);
}

function holds(node: Node | undefined, [name, ...rest]: Path): boolean {
  if (name === undefined) return node !== undefined;
  const fields = node?.kind === 'block' ? [...node.fields] : [];
  return fields.some(([key, { value }]) => (name === '*' || name === key) && holds(value, rest));
}

/** Whether a pattern can match a key. A list is locked only as a whole. */
export function locksAnything(pattern: string): boolean {
  return matches(ROOT, lockPath(pattern));
}

function matches(key: Key<unknown>, [name, ...rest]: readonly string[]): boolean {
  if (name === undefined) return true;
  if (key.doc.type === 'map of texts') return rest.length === 0;
  const block = key.inside?.kind === 'named' && key.inside.group ? key.inside.item.inside : key.inside;
  const names = name === '*' && block?.kind === 'fields' ? [name, ...Object.keys(block.fields)] : [name];
  return names.some((one) => {
    const inner = memberKey(key, one);
    // NanoMQ's `plugin` is ignored, and one letter away from `plugins`.
    return inner !== undefined && !inner.doc.ignored && matches(inner, rest);
  });
}
