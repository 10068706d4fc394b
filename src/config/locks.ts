// The patterns of remote_changes.locked, and the kept changes that they void. The files decide a locked key, with two
// exceptions, since a lock must not let anybody in or leave a store behind: a removed login or server stays removed,
// and a default does not take the place of a guarded key (guards.ts) or of the store's location. Pure.
import { decidesLogins, guardOf, LOGIN } from './guards.ts';
import { memberKey } from './reload.ts';
import type { Key } from './schema/key.ts';
import { ROOT } from './schema/schema.ts';
import { parsePath } from './text/hocon.ts';
import { type BlockNode, formatPath, isNull, type Node, nodeAt } from './text/node.ts';

type Path = readonly string[];

const STORE = /^persistence\/(?:path|url)$/;
/** Their defaults are on loopback. */
const ADDRESS = /\/(?:bind|ip_addr|port)$/;
/** These only add users. */
const USER_SOURCE = /^auth\/(?:password_file|scram_file|jwt|ldap)/;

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
    const voided = lock && voidedBy(lock, { path, node }, kept, files());
    return voided ? [voided] : [];
  });
}

/** The locked key or the block around it; null if the kept value stays in force. */
function voidedBy(lock: Path, { path, node }: KeptLeaf, kept: readonly KeptLeaf[], files: BlockNode): Path | null {
  const { kind, name, entrance, order } = guardOf(path);
  const isAdded = (block: Path): boolean => nodeAt(files, block) === undefined;
  if (isNull(node) && entrance?.length === path.length) return null;
  // A pre-shared key has taken the certificate's place.
  if (isNull(node) && kind === 'certificate' && name.endsWith('file')) return null;
  const login = LOGIN.test(name) ? entrance : USER_SOURCE.test(name) ? path.slice(0, 2) : null;
  if (login !== null && isAdded(login) && kind === 'guarded') {
    const barsAnonymous = (one: KeptLeaf): boolean =>
      one.path.join() === `${path[0]},allow_anonymous` && one.node.kind === 'scalar' && one.node.text === 'false';
    const has = (key: Path): boolean =>
      nodeAt(files, key)?.kind === 'scalar' ? !isNull(nodeAt(files, key) as Node) : holds(nodeAt(files, key), ['*']);
    return kept.some(barsAnonymous) || decidesLogins(path[0], has) ? login : null;
  }
  // A block that only the kept changes have is of no use without the locked key. Files without listeners imply one.
  const named = path.slice(0, lock.lastIndexOf('*') + 1);
  const isImplied = entrance?.join() === 'listeners,tcp' && isAdded(['listeners']);
  if (entrance !== null && isAdded(entrance) && !isImplied && (kind !== 'harmless' || lock.length <= entrance.length))
    return entrance;
  if (named.length > 1 && isAdded(named) && guardOf(named).kind === 'harmless' && !STORE.test(name)) return named;
  const value = node.kind === 'scalar' ? node.text : '';
  if ((kind === 'harmless' && !STORE.test(name)) || ADDRESS.test(name) || value === order.at(-1)) return path;
  // A file has to enable each NNG bridge, so its `enable = true` does not show that the owner wants it back.
  return isAdded(path) || /^bridges\/nng\/\w+\/enable$/.test(name) ? null : path;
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
