// The console logins that a change takes away, and how that is carried into every configuration that could come back:
// the kept changes, the revision before a trial, and a stand-in. A login is taken away if its user is removed, gets
// another password or a lower role. The first user takes away the access that everybody on the machine had.
// Changes and writes nothing.

import { ROLES } from '../../tools/admin/admin.ts';
import type { Loaded, Tree, TreeValue } from '../config/config.ts';
import { flagNode, keptText, NULL_NODE, readKept, same, valueAt, withoutNode, withValue } from '../config/keep.ts';
import { AMENDS } from '../config/kept-logins.ts';
import { nodeAt, textNode, withNode } from '../config/text/node.ts';
import { isTree } from '../config/tree.ts';
import type { Revision } from '../edits/edits.ts';
import type { LoadKept } from '../edits/kept.ts';
import { overlap } from './patch.ts';
import { openedFor } from './removed-blocks.ts';

type Path = readonly string[];

const USERS: Path = ['http_server', 'users'];
/** Together they are one login. */
const MAIN_USER: readonly Path[] = [
  ['http_server', 'username'],
  ['http_server', 'password'],
];

const ADMIN = ROLES.indexOf('admin');

interface Login {
  readonly username: string;
  readonly password: TreeValue;
  readonly rank: number;
  /** The keys that define it. */
  readonly paths: readonly Path[];
}

function loginsOf({ http_server: server }: Tree): Login[] {
  if (!isTree(server)) return [];
  const login = (username: string, { password, role }: Tree, paths: readonly Path[]): Login => {
    return { username, password, rank: (ROLES as readonly TreeValue[]).indexOf(role), paths };
  };
  const named = Object.entries(server.users as Tree).flatMap(([name, user]) =>
    isTree(user) && user.enable ? login(name, user, [[...USERS, name]]) : [],
  );
  const { username, password } = server;
  return typeof username === 'string' ? [login(username, { password, role: 'admin' }, MAIN_USER), ...named] : named;
}

/** The keys of the logins that `before` admits and `after` does not, or with fewer rights. */
export function revokedLogins(before: Tree, after: Tree): Path[] {
  // A server whose block is removed keeps its users until it ends.
  if (!isTree(before.http_server) || !isTree(after.http_server)) return [];
  const [was, is] = [loginsOf(before), loginsOf(after)];
  const stays = ({ username, password, rank }: Login): boolean =>
    is.some((now) => now.username === username && now.password === password && now.rank >= rank);
  return (was.length === 0 ? is : was.filter((login) => !stays(login))).flatMap(({ paths }) => paths);
}

/** Whether the key is one of these, or lies inside one. */
export function isAmong(key: Path, paths: readonly Path[]): boolean {
  return paths.some((path) => key.length >= path.length && overlap(key, path));
}

export function isLoginKey(key: Path): boolean {
  return isAmong(key, [USERS, ...MAIN_USER]);
}

/**
 * Those of `paths` at which `old` would let somebody in again whom `running` does not. If `old` has no other
 * admin, those of `running` are among them, as after a user's name was mistyped.
 */
export function readmitted(old: Tree, running: Tree, paths: readonly Path[]): Path[] {
  const found = revokedLogins(old, running).filter((path) => isAmong(path, paths));
  const adminsOf = (tree: Tree): Path[] => loginsOf(tree).flatMap((one) => (one.rank === ADMIN ? one.paths : []));
  const isLast = found.length > 0 && adminsOf(withValuesOf(old, running, found)).length === 0;
  return isLast ? [...found, ...adminsOf(running).filter((path) => !isAmong(path, found))] : found;
}

export function withValuesOf(tree: Tree, source: Tree, paths: readonly Path[]): Tree {
  return paths.reduce((rest, path) => withValue(rest, path, valueAt(source, path)), tree);
}

/** The configuration with the logins at these keys as `source` has them. */
export function withLogins(loaded: Loaded, source: Loaded, paths: readonly Path[]): Loaded {
  const [own, other] = [loaded.config.httpServer, source.config.httpServer];
  if (own === null || other === null || paths.length === 0) return loaded;
  const tree = withValuesOf(loaded.tree, source.tree, paths);
  const users = loginsOf(tree).flatMap(({ username, paths: [path] }) =>
    (isAmong(path, paths) ? other : own).users.filter((user) => user.username === username),
  );
  const { username, password } = isAmong(MAIN_USER[0], paths) ? other : own;
  const httpServer = { ...own, username, password, users, namesUsers: own.namesUsers || other.namesUsers };
  const masked = withValuesOf(loaded.masked, source.masked, paths);
  return { ...loaded, tree, masked, config: { ...loaded.config, httpServer } };
}

/** A revision that a trial may return to, without the logins that `running` has taken away at these keys. */
export function withoutRevoked(old: Revision, running: Revision, paths: readonly Path[]): Revision {
  const mend = (loaded: Loaded, source: Loaded): Loaded =>
    withLogins(loaded, source, readmitted(loaded.tree, source.tree, paths));
  const lost = readmitted(old.effective.tree, running.effective.tree, paths);
  const isLost = ([key]: readonly [string, string]): boolean => isAmong(key.split('.'), lost);
  return {
    ...old,
    set: new Map([...[...old.set].filter((entry) => !isLost(entry)), ...[...running.set].filter(isLost)]),
    beforeEdits: mend(old.beforeEdits, running.effective),
    effective: mend(old.effective, running.effective),
    afterRestart: mend(old.afterRestart, running.afterRestart),
  };
}

/**
 * A text of 50-console.conf with which a start has the logins at these keys as they run. Only the values that differ
 * are written, so the files go on deciding the others. Throws if that cannot be done.
 * @param isKept also a user that a start would not know is written
 */
export function savedLogins(
  before: string,
  running: Tree,
  paths: readonly Path[],
  isKept: boolean,
  load: LoadKept,
): string {
  const text = withoutRemoved(before, running, paths, load);
  const { tree } = load([], text);
  const wanted = loginsOf(running).flatMap((login) => login.paths.filter((path) => isKept && isAmong(path, paths)));
  const due = [...readmitted(tree, running, paths), ...wanted];
  if (due.length === 0) return text;
  let kept = readKept('', text);
  const isOfFiles = (path: Path): boolean =>
    [tree, running].every((one) => isTree(valueAt(one, path))) && nodeAt(kept, [...path, 'password']) === undefined;
  const marks = due.filter(isOfFiles).map((path): [Path, TreeValue] => [[...path, AMENDS], true]);
  for (const [key, value] of [...due.flatMap((path) => valuesAt(running, path)), ...marks]) {
    if (same(valueAt(tree, key), value)) continue;
    const node = typeof value === 'boolean' ? flagNode(value) : value ? textNode(String(value), kept.at) : NULL_NODE;
    kept = withNode(openedFor(kept, key, load), key, node);
  }
  const saved = keptText(kept);
  if (readmitted(load([], saved).tree, running, paths).length > 0)
    throw new Error('the environment, --set, a lock or a later file of tidegate.d overrides it');
  return saved;
}

/** The kept changes without the users at these keys who are gone. Of one whom the files define, a null remains. */
function withoutRemoved(text: string, running: Tree, paths: readonly Path[], load: LoadKept): string {
  const gone = paths.filter((path) => isAmong(path, [USERS]) && valueAt(running, path) === undefined);
  if (gone.length === 0) return text;
  const before = readKept('', text);
  const bare = gone.reduce(withoutNode, before);
  const { tree } = load([], keptText(bare));
  const ofFiles = gone.filter((path) => valueAt(tree, path) !== undefined);
  const kept = ofFiles.reduce((rest, path) => withNode(rest, path, NULL_NODE), bare);
  return keptText(kept) === keptText(before) ? text : keptText(kept);
}

/** A user who is switched off keeps the other keys. */
function valuesAt(tree: Tree, path: Path): [Path, TreeValue][] {
  const value = valueAt(tree, path) ?? null;
  if (!isTree(value)) return [[path, value]];
  const user = value.enable ? value : { enable: false };
  return Object.entries(user).map(([name, inner]) => [[...path, name], inner]);
}
