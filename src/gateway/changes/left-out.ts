// A start without the kept changes that cannot work at present, such as a file that has gone or has been mistyped.
// They were confirmed, so older values must not take their place where those decide who gets in: whatever such a key
// belongs to is switched off instead. Nothing is written, so the next start tries everything again.
import { RECEIVER_SECTIONS } from '../../core/base/receivers.ts';
import type { Loaded, Tree, TreeValue } from '../config/config.ts';
import { leavesOf, same, valueAt } from '../config/keep.ts';
import { type BlockNode, formatPath } from '../config/text/node.ts';
import { isTree } from '../config/tree.ts';
import { reasonOf } from '../edits/kept.ts';

type Path = readonly string[];

/** Without these, the gateway would use another store or skip the checks of a plugin. They are never units. */
const ESSENTIAL: readonly string[] = ['persistence', 'sqlite', 'plugins', 'broker'];
/** These admit nobody, so the values of the files can take their place. */
const HARMLESS: readonly string[] = [
  'log',
  'record',
  'tracing',
  'sparkplug',
  'sites',
  'rules',
  'site',
  ...RECEIVER_SECTIONS,
];
/** These hold doors, each of which is switched off alone. A key of any other section closes all that carry messages. */
const DOORS: readonly string[] = ['listeners', 'proxy', 'bridges', 'http_server', 'metrics'];

export interface Variants {
  readonly kept: BlockNode;
  /** Loads it without some kept keys, with some blocks removed, and with overrides. Throws like loadConfig. */
  load(omitted: readonly Path[], removed: readonly Path[], set: readonly string[]): Loaded;
  /** Why a start would fail; null if nothing shows that. */
  whyNot(loaded: Loaded): Promise<string | null>;
}

/** Keys that are left out together. */
interface Unit {
  readonly path: Path;
  readonly keys: Path[];
}

/** Null if leaving out kept changes does not help, or nothing shows why the start has failed. */
export async function withoutFailing(variants: Variants): Promise<Loaded | null> {
  const attempt = async (load: () => Loaded): Promise<{ loaded: Loaded | null; problem: string | null }> => {
    try {
      const loaded = load();
      return { loaded, problem: await variants.whyNot(loaded) };
    } catch (error) {
      return { loaded: null, problem: reasonOf(error) };
    }
  };
  const whole = await attempt(() => variants.load([], [], []));
  if (whole.problem === null) return null;
  let out = unitsOf(variants.kept);
  const keys = out.flatMap((unit) => unit.keys);
  // An error in the files that people edit stops the start. A stand-in does not use those files.
  if (!whole.loaded?.insteadOf && (await attempt(() => variants.load(keys, [], []))).problem === whole.problem)
    return null;
  let best = await attempt(() => without(out, whole.loaded, variants));
  // One unit may need another, so the search begins again after each that works.
  for (let i = 0; i < out.length; i++) {
    const rest = out.toSpliced(i, 1);
    const next = await attempt(() => without(rest, whole.loaded, variants));
    if (next.problem === null) [best, out, i] = [next, rest, -1];
  }
  if (best.problem !== null || best.loaded === null) return null;
  const names = out.map(({ path }) => formatPath(path)).join(', ');
  const closed = out.some(closesAll) ? ', and lets no client or peer in' : '';
  const problem = `it runs without what was kept for ${names}${closed}: ${whole.problem}`;
  return { ...best.loaded, leftOut: { problem, whole: whole.loaded } };
}

/** Nobody knows whom the plugins would refuse, so all that carries messages is switched off. Throws like loadConfig. */
export async function withoutPlugins(variants: Variants, why: string): Promise<Loaded> {
  const load: Variants['load'] = (omitted, removed, set) => {
    const off = carriersOf(variants.load(omitted, removed, set).tree).map(switchOff);
    return variants.load(omitted, [...removed, ['plugins']], [...set, ...off]);
  };
  const loaded = (await withoutFailing({ ...variants, load })) ?? load([], [], []);
  const closing = (next: Tree): string[] =>
    same(next.plugins, loaded.tree.plugins) ? [] : carriersOf(next).map(switchOff);
  const problems = [
    `it runs without its plugins, and lets no client or peer in: ${why}`,
    loaded.leftOut?.problem ?? [],
  ];
  return { ...loaded, leftOut: { problem: problems.flat().join('; '), whole: variants.load([], [], []), closing } };
}

function unitsOf(kept: BlockNode): Unit[] {
  const units = new Map<string, Unit>();
  for (const { path: key } of leavesOf(kept)) {
    if (ESSENTIAL.includes(key[0])) continue;
    const path = key.slice(0, depthOf(key));
    const name = JSON.stringify(path);
    units.set(name, { path, keys: [...(units.get(name)?.keys ?? []), key] });
  }
  // While all doors are closed, one that cannot be opened would seem to work.
  return [...units.values()].sort((a, b) => Number(closesAll(b)) - Number(closesAll(a)));
}

/** How many names of a key's path make its unit: a named block, or else one key of a section. */
function depthOf([section, ...rest]: Path): number {
  // The keys of an unnamed listener lie beside the named ones.
  if (section === 'listeners') return rest.length > 2 ? 3 : 2;
  if (section === 'bridges') return rest[0] === 'nng' ? 4 : 3;
  if (section === 'site' && rest[0] === 'operators') return 3;
  return ['proxy', 'rules'].includes(section) || ![...HARMLESS, ...DOORS].includes(section) ? 2 : 1;
}

function closesAll({ path: [section] }: Unit): boolean {
  return !HARMLESS.includes(section) && !DOORS.includes(section);
}

function without(units: readonly Unit[], whole: Loaded | null, variants: Variants): Loaded {
  const omitted = units.flatMap(({ keys }) => keys);
  const { tree } = variants.load(omitted, [], []);
  const isAffected = (door: Path): boolean =>
    units.some(({ path, keys }) => (path.length === door.length ? [path] : keys).some((one) => isIn(door, one)));
  // Without any listener of its own, a configuration gets the default one.
  const isDefault = (door: Path): boolean =>
    whole === null
      ? door.join('.') === 'listeners.tcp' &&
        omitted.some(([section]) => section === 'listeners' || section === 'proxy')
      : valueAt(whole.tree, [...door, 'enable']) === undefined;
  const off = [
    ...carriersOf(tree).filter((door) => units.some(closesAll) || isAffected(door) || isDefault(door)),
    ...(isTree(tree.http_server) ? [['http_server']] : []).filter(isAffected),
  ];
  const operators = Object.keys(valueAt(tree, ['site', 'operators']) ?? {}).map((name) => ['site', 'operators', name]);
  const removed = [...operators, ...(isTree(tree.metrics) ? [['metrics']] : [])].filter(isAffected);
  const set = off.map(switchOff);
  return off.length + removed.length === 0 ? variants.load(omitted, [], []) : variants.load(omitted, removed, set);
}

/** The uplink is not among them: it obeys only signed requests, and the desk has to repair the box through it. */
function carriersOf(tree: Tree): Path[] {
  const uplink = ['bridges', 'mqtt', String(valueAt(tree, ['site', 'bridge']))];
  return ['listeners', 'proxy', 'bridges']
    .flatMap((name) => switchesIn(tree[name], [name]))
    .filter((door) => !isIn(door, uplink));
}

function isIn(door: Path, path: Path): boolean {
  return path.every((name, i) => name === door[i]);
}

function switchOff(door: Path): string {
  return `${[...door, 'enable'].map((name) => JSON.stringify(name)).join('.')}=false`;
}

/** The paths of the blocks that have the key `enable`. */
function switchesIn(value: TreeValue | undefined, path: Path): Path[] {
  if (!isTree(value)) return [];
  const isSwitch = 'enable' in value && !isTree(value.enable);
  if (isSwitch && path[0] !== 'listeners') return [path];
  const inner = Object.entries(value as Tree).flatMap(([name, member]) => switchesIn(member, [...path, name]));
  return isSwitch ? [path, ...inner] : inner;
}
