// Applies the rulings of locks.ts, which judges each key alone, to the whole configuration. Keys depend on each other:
// without any user, a gateway on loopback admits everybody. So a kept change is left out only if the result is valid
// and asks for a login wherever the kept changes did. Whatever the lock does not settle is named. Pure.
import type { Config } from './config.ts';
import { guardOf } from './guards.ts';
import { covers, type KeptLeaf, type Ruling, unsetCommand } from './locks.ts';
import type { Problem } from './problem.ts';
import { formatPath, isNull } from './text/node.ts';

type Path = readonly string[];

export interface LockOutcome {
  /** The kept keys to leave out. */
  readonly ignored: readonly Path[];
  /** The keys `allow_anonymous` to switch off, because they were off by default with the kept changes. */
  readonly shut: readonly Path[];
  readonly warnings: readonly Problem[];
}

/** A way into the broker, by the block that can have its `allow_anonymous`. */
interface Way {
  readonly path: Path;
  readonly isAnonymous: boolean;
  /** Nobody checks the user name that a client gives. */
  readonly isUnchecked: boolean;
}

const UNSETTLED = { access: true, kept: 'unsettled' } as const;

/** @param build the configuration without these kept keys; null if it is not valid */
export function lockOutcome(
  rulings: readonly Ruling[],
  build: (ignored: readonly Path[]) => Config | null,
): LockOutcome {
  const without = (some: readonly Ruling[]): Config | null => build(pathsOf(some));
  const ending = rulings.filter(({ fate }) => fate !== 'stays');
  const others = ending.filter((one) => !namesUsers(one));
  const harmless = ending.filter(({ path }) => guardOf(path).kind === 'harmless');
  // The files may have changed so that they no longer fit all the kept changes.
  const ended = [...([[], harmless, others].find(without) ?? ending)];
  const before = without(ended);
  if (before === null) return { ignored: pathsOf(ended), shut: [], warnings: [] };
  // To remove the last source of users has barred nobody.
  for (const one of rulings)
    if (one.fate === 'stays' && guardOf(one.path).kind === 'credentials' && isOpenToAll(before, one.path[0]))
      ending.push(one);
  let now = before;
  const tryToEnd = (group: readonly Ruling[], depth = 0): void => {
    const left = group.filter((one) => !ended.includes(one));
    if (left.length === 0) return;
    const next = without([...ended, ...left]);
    if (next !== null && !dropsLogin(now, next, left.some(namesUsers))) {
      ended.push(...left);
      now = next;
    } else if (left.length > 1 && guardOf(left[0].path.slice(0, depth)).kind !== 'login') {
      const byName = (name: string) => left.filter(({ path }) => path[depth] === name);
      for (const name of new Set(left.flatMap(({ path }) => path[depth] ?? []))) tryToEnd(byName(name), depth + 1);
    }
  };
  tryToEnd(others);
  tryToEnd(ending);
  const shut = waysOf(now)
    .filter((way) => way.isAnonymous && !counterpart(way, before)?.isAnonymous)
    .map(({ path }) => [...path, 'allow_anonymous']);
  const warnings = [
    ...rulings.flatMap((one) => warningsOf(one, ended.includes(one))),
    ...shut.map((path) => shutWarning(path, ended)),
  ];
  return { ignored: pathsOf(ended), shut, warnings };
}

function pathsOf(rulings: readonly Ruling[]): Path[] {
  return rulings.flatMap(({ leaves }) => leaves.map(({ path }) => path));
}

function namesUsers({ path }: Ruling): boolean {
  return ['credentials', 'login'].includes(guardOf(path).kind);
}

function waysOf({ listeners, auth, proxy }: Config): Way[] {
  const sources = [
    auth.passwordFile,
    auth.scramFile,
    auth.jwt,
    auth.ldap,
    auth.dynamicSecurity,
    auth.httpAuth?.authReq,
  ];
  const hasUsers = auth.users.length > 0 || sources.some(Boolean);
  const ways = listeners.map(({ kind, name, allowAnonymous, identity, passwordFile }) => {
    const isAnonymous = allowAnonymous && identity === null;
    const path = name === kind ? ['listeners', kind] : ['listeners', kind, name.slice(kind.length + 1)];
    return { path, isAnonymous, isUnchecked: isAnonymous && !hasUsers && passwordFile === null };
  });
  // The clients that a proxy hands to the broker have no listener.
  const proxied = { path: ['auth'], isAnonymous: auth.allowAnonymous, isUnchecked: auth.allowAnonymous && !hasUsers };
  return proxy.length > 0 ? [...ways, proxied] : ways;
}

function counterpart(way: Way, config: Config): Way | undefined {
  return waysOf(config).find(({ path }) => path.join() === way.path.join());
}

function isOpenToAll(config: Config, section: string): boolean {
  const { httpServer: http } = config;
  if (section !== 'http_server') return waysOf(config).every(({ isUnchecked }) => isUnchecked);
  return http?.authType === 'no_auth' || (http?.authType === 'basic' && !http.users.some((user) => user.password));
}

/**
 * Whether `next` checks no password where `now` does. Anonymous access that is new can be shut afterwards, but that is
 * of no use where it would leave no user at all.
 */
function dropsLogin(now: Config, next: Config, removesUsers: boolean): boolean {
  if (isOpenToAll(next, 'http_server') && !isOpenToAll(now, 'http_server')) return true;
  return waysOf(next).some((way) => {
    const was = counterpart(way, now);
    return way.isUnchecked && !was?.isUnchecked && (removesUsers || was?.isAnonymous);
  });
}

function warningsOf({ path, leaves, fate }: Ruling, hasEnded: boolean): Problem[] {
  const ignored = 'this kept change is ignored, because the key is locked';
  if (hasEnded && fate !== 'replaced')
    return leaves.map((leaf) => ({
      at: leaf.node.at,
      key: formatPath(leaf.path),
      message: `${ignored}; ${unsetCommand([leaf.path])} removes it`,
    }));
  const what = hasEnded
    ? `${ignored}; your file may admit somebody whom it barred`
    : 'this kept change stays in force, although the key is locked';
  const message = `${what}; on the gateway's machine, ${unsetCommand([path])} removes it`;
  return [{ at: leaves[0].node.at, key: formatPath(path), message, ...UNSETTLED }];
}

function shutWarning(path: Path, ended: readonly Ruling[]): Problem {
  const causes = pathsOf(ended.filter((one) => ['listeners', 'auth', 'proxy'].includes(one.path[0])));
  const message = `stays off, as it was before the lock; on the gateway's machine, ${unsetCommand(causes)} ends that`;
  return { at: ended[0].leaves[0].node.at, key: formatPath(path), message, ...UNSETTLED };
}

/** Names the kept keys of listeners that are not locked, but take the place of a locked key of auth. */
export function bypassWarnings(unlocked: readonly KeptLeaf[], locks: readonly Path[]): Problem[] {
  return unlocked.flatMap(({ path, node }) => {
    const name = guardOf(path).replaces?.find((one) => locks.some((lock) => covers(lock, ['auth', one])));
    if (name === undefined || isNull(node)) return [];
    const message = `this kept change stays in force in place of the locked auth.${name}`;
    return {
      at: node.at,
      key: formatPath(path),
      message: `${message}; ${unsetCommand([path])} removes it`,
      ...UNSETTLED,
    };
  });
}
