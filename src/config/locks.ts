// The patterns of remote_changes.locked, and the kept changes that they void. The files decide a locked key, with two
// exceptions, since a lock must not let anybody in or leave a store behind: a removed login stays removed, and a
// default does not take the place of a restriction or of the store's location. Pure.
import { memberKey } from './reload.ts';
import type { Key } from './schema/key.ts';
import { ROOT } from './schema/schema.ts';
import { parsePath } from './text/hocon.ts';
import { type BlockNode, formatPath, isNull, type Node, nodeAt } from './text/node.ts';

type Path = readonly string[];

const LOGIN = /^(?:site\.operators|auth\.password|http_server\.users)\./;
const RESTRICTION = /^plugins$|^persistence\.(?:path|url)$|^auth\.(?:acl\.rules|no_match)$|\.(?:acl_file|crlfile)$/;

/** A kept value, list or empty block. */
export interface KeptLeaf {
  readonly path: Path;
  readonly node: Node;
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

/** The kept keys and blocks that do not count. @param files the tree without the kept changes */
export function lockedOut(kept: readonly KeptLeaf[], locks: readonly Path[], files: () => BlockNode): Path[] {
  return kept.flatMap(({ path, node }) => {
    const removes = (lock: Path): boolean =>
      isNull(node) && meets(lock, path) && holds(nodeAt(files(), path), lock.slice(path.length));
    const lock = locks.find((one) => (path.length < one.length ? removes(one) : meets(one, path)));
    const key = path.join('.');
    if (lock === undefined || (isNull(node) && path.length === 3 && LOGIN.test(key))) return [];
    // A block that only the kept changes have is of no use without the locked key.
    const block = path.slice(0, Math.max(lock.lastIndexOf('*') + 1, path[0] === 'listeners' ? path.length - 1 : 0));
    if (block.length > 1 && nodeAt(files(), block) === undefined) return [block];
    const barsAnonymous = path.at(-1) === 'allow_anonymous' && node.kind === 'scalar' && node.text === 'false';
    return (barsAnonymous || RESTRICTION.test(key)) && nodeAt(files(), path) === undefined ? [] : [path];
  });
}

function meets(lock: Path, path: Path): boolean {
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
