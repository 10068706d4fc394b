// Diffs two configurations and determines what applying each change requires. Pure. Source positions are ignored.

import type { DeclaredSections } from '../../core/base/declared.ts';
import { placed } from '../../core/base/placed.ts';
import { NNG_TYPES, type NngBridgeType } from './bridges.ts';
import type { Config, Loaded } from './config.ts';
import type { ListenerConfig } from './listeners.ts';
import { codeName } from './schema/effective.ts';
import type { Key } from './schema/key.ts';
import { FEATURE_SECTIONS, ROOT, type ROOT_FIELDS } from './schema/schema.ts';
import { isTree, type Tree } from './tree.ts';

export type ChangeKind = 'added' | 'removed' | 'changed';

export interface Change {
  readonly part:
    | 'listeners'
    | keyof typeof WHOLE
    | keyof DeclaredSections
    | `bridges.${'mqtt' | `nng.${NngBridgeType}`}`
    | keyof typeof LISTS;
  /** Name of the listener, bridge, proxy or upstream; null for whole sections. */
  readonly name: string | null;
  readonly kind: ChangeKind;
  /** Requires a restart. */
  readonly restart: boolean;
  /** Listeners only: the socket must be reopened; false = only access settings changed. */
  readonly rebind: boolean;
}

/** The gateway's own sections that are compared as a whole: name in the file, name in Config. */
const WHOLE = {
  mqtt: 'mqtt',
  auth: 'auth',
  plugins: 'plugins',
  topics: 'topics',
  persistence: 'persistence',
  http_server: 'httpServer',
  metrics: 'metrics',
  broker: 'broker',
  preset: 'presets',
  log: 'log',
} as const satisfies Partial<Record<keyof typeof ROOT_FIELDS, keyof Config>>;

/** Those that are compared item by item, besides listeners and bridges. So is every list of a feature. */
const LISTS = { validation: 'validation', quotas: 'quotas' } as const;

/** A configuration and the tree it was built from. */
type Side = Pick<Loaded, 'config' | 'tree'>;

/** Every difference, listeners first, then sections, bridges, proxies and upstreams. */
export function diffConfig({ config: before, tree: was }: Side, { config: after, tree: is }: Side): Change[] {
  const changes: Change[] = named('listeners', before.listeners, after.listeners, rebinds);
  for (const [part, key] of sectionsOf(after, false)) {
    const kind = kindOf(before[key], after[key]);
    if (kind === null) continue;
    const restart = needsRestart(part, was, is);
    changes.push({ part, name: null, kind, restart, rebind: false });
  }
  return [
    ...changes,
    ...NNG_TYPES.flatMap((type) => named(`bridges.nng.${type}`, before.bridges.nng[type], after.bridges.nng[type])),
    ...named('bridges.mqtt', before.bridges.mqtt, after.bridges.mqtt),
    ...sectionsOf(after, true).flatMap(([part, key]) =>
      named(part, before[key] as NamedItems, after[key] as NamedItems),
    ),
  ];
}

type NamedItems = readonly { readonly name: string }[];

/** The sections that are lists, or those that are not, each with its name in Config. */
function sectionsOf(config: Config, lists: boolean): [Change['part'], keyof Config][] {
  const added = FEATURE_SECTIONS.map(({ name, after }) => ({ name, after, value: codeName(name, {}) as keyof Config }));
  const wanted = added.filter(({ value }) => Array.isArray(config[value]) === lists);
  return placed<keyof Config>(lists ? LISTS : WHOLE, wanted) as [Change['part'], keyof Config][];
}

/** Whether any changed key of the section requires a restart. */
function needsRestart(section: string, before: Tree, after: Tree): boolean {
  const keys = [...keysBelow([section], ROOT, before, after)];
  // If no key differs, the change came from another section (sqlite for persistence): assume all changed.
  return keys.length > 0 ? keys.some(({ restart }) => restart) : hasRestartKey(memberKey(ROOT, section));
}

/** Fields that hold source positions. */
const PLACES: ReadonlySet<string> = new Set(['source', 'places']);

/** A key whose value differs between two trees. A list is one key, and so is a block that only one of them has. */
export interface KeyChange {
  readonly path: readonly string[];
  /** Undefined inside a map of texts. */
  readonly key: Key<unknown> | undefined;
  readonly restart: boolean;
}

export function changedKeys(before: Tree, after: Tree): KeyChange[] {
  return namesIn(before, after).flatMap((name) => [...keysBelow([name], ROOT, before, after)]);
}

/** @param parent the key of the block that `before` and `after` are values of */
function* keysBelow(path: readonly string[], parent: Key<unknown>, before: Tree, after: Tree): Generator<KeyChange> {
  const name = path[path.length - 1];
  const [was, is] = [before, after].map((tree) => (Object.hasOwn(tree, name) ? tree[name] : undefined));
  const key = memberKey(parent, name);
  if (key !== undefined && isTree(was) && isTree(is))
    for (const inner of namesIn(was, is)) yield* keysBelow([...path, inner], key, was, is);
  // NanoMQ's sqlite block stands for persistence.
  else if (!same(was, is)) yield { path, key, restart: path[0] === 'sqlite' || hasRestartKey(key ?? parent) };
}

/** Whether the key at this path requires a restart, or any key in the block there. */
export function needsRestartAt(path: readonly string[]): boolean {
  let key: Key<unknown> = ROOT;
  for (const name of path) {
    const inner = memberKey(key, name);
    // The names inside a map of texts have no keys of their own.
    if (inner === undefined) return path[0] === 'sqlite' || !!key.doc.restart;
    key = inner;
    if (key.doc.restart) return true;
  }
  return path[0] === 'sqlite' || hasRestartKey(key);
}

function namesIn(before: Tree, after: Tree): string[] {
  return [...new Set([...Object.keys(before), ...Object.keys(after)])];
}

function hasRestartKey(key: Key<unknown> | undefined): boolean {
  return key?.inside?.kind === 'fields' ? Object.values(key.inside.fields).some(hasRestartKey) : !!key?.doc.restart;
}

/** The key of a member of a block; undefined if the schema has none. */
export function memberKey({ inside }: Key<unknown>, name: string): Key<unknown> | undefined {
  if (inside === null || inside.kind === 'list') return undefined;
  if (inside.kind === 'fields') return Object.hasOwn(inside.fields, name) ? inside.fields[name] : undefined;
  // A group holds the keys of its unnamed block alongside the named blocks.
  return (inside.group ? memberKey(inside.item, name) : undefined) ?? inside.item;
}

/** Listener settings that are read at every CONNECT and need no new socket. */
const ACCESS: readonly string[] = [
  'allowAnonymous',
  'passwordFile',
  'aclFile',
  'identity',
  'mountPoint',
  'source',
] satisfies (keyof ListenerConfig)[];

function rebinds(before: object, after: object): boolean {
  const socket = (value: object) => Object.fromEntries(Object.entries(value).filter(([key]) => !ACCESS.includes(key)));
  return !same(socket(before), socket(after));
}

function kindOf(before: unknown, after: unknown): ChangeKind | null {
  if (same(before, after)) return null;
  return before === null ? 'added' : after === null ? 'removed' : 'changed';
}

function named(
  part: Change['part'],
  before: NamedItems,
  after: NamedItems,
  rebind: (before: object, after: object) => boolean = () => false,
): Change[] {
  const old = new Map(before.map((item) => [item.name, item]));
  const changes: Change[] = [];
  for (const item of after) {
    const was = old.get(item.name);
    old.delete(item.name);
    if (was === undefined) changes.push({ part, name: item.name, kind: 'added', restart: false, rebind: false });
    else if (!same(was, item)) {
      changes.push({ part, name: item.name, kind: 'changed', restart: false, rebind: rebind(was, item) });
    }
  }
  const removed = [...old.keys()].map((name) => ({
    part,
    name,
    kind: 'removed' as const,
    restart: false,
    rebind: false,
  }));
  return [...removed, ...changes];
}

/** Deep equality, ignoring source positions. O(size). */
export function same(a: unknown, b: unknown): boolean {
  if (Object.is(a, b)) return true;
  if (typeof a !== 'object' || typeof b !== 'object' || a === null || b === null) return false;
  if (a instanceof RegExp || b instanceof RegExp) return String(a) === String(b);
  if (a instanceof Map && b instanceof Map) return same([...a], [...b]);
  const x = Object.entries(a).filter(isSetting);
  const y = new Map(Object.entries(b).filter(isSetting));
  return x.length === y.size && x.every(([key, value]) => y.has(key) && same(value, y.get(key)));
}

/** False for positions in a file, and for functions, which are compiled from settings beside them. */
function isSetting([key, value]: [string, unknown]): boolean {
  return typeof value !== 'function' && !(PLACES.has(key) && typeof value === 'object');
}
