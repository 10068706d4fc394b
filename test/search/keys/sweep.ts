// Changes every key of a block, in one mode. The change must be read by the running gateway, or `check` must name it.
// One run serves all keys: until a gateway reads a changed value, it does just what the unchanged one does.
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import type { Loaded, Problem } from '../../../src/gateway/config/config.ts';
import { type Doc, documentOf, type Leaf, leavesOf, type Path, valueAt, valuesFor, withValue } from './changes.ts';
import { LATE } from './late.ts';
import { COMMON, type Mode } from './modes.ts';
import { Run, type Subject } from './subject.ts';
import { exercise } from './traffic.ts';
import { fill, type World } from './world.ts';

/** read: by the gateway. named: by a warning. refused: by an error. lost and unread are faults. */
export type Outcome = 'read' | 'named' | 'refused' | 'lost' | 'unread' | 'late';

export interface Verdict {
  readonly key: string;
  outcome: Outcome;
  /** The places in the built configuration that the change alters. */
  readonly places: readonly string[];
}

export function tryLoad({ load }: Subject, doc: Doc): Loaded | readonly Problem[] {
  try {
    return load({ text: { text: JSON.stringify(doc), dialect: 'hocon' }, env: {} });
  } catch (error) {
    return (error as { problems?: Problem[] }).problems ?? (Promise.reject(error) as never);
  }
}

export function differences(a: Doc, b: Doc, place: string, found: string[] = []): string[] {
  if (a?.column !== undefined || typeof a === 'function') return found;
  const [x, y] = [a, b].map((one) => (one instanceof Map ? Object.fromEntries(one) : one));
  const isBlock = (one: Doc): boolean => one?.constructor === Object;
  const areBlocks = Array.isArray(x) ? x.length === y?.length && isBlock(x[0]) : isBlock(x) && isBlock(y);
  if (areBlocks) for (const key of Object.keys({ ...x, ...y })) differences(x[key], y[key], `${place}.${key}`, found);
  else if (!isDeepStrictEqual(x, y)) found.push(place);
  return found;
}

export function pathText(steps: Path): string {
  return steps.join('.').replace(/\.0\b/g, '[0]');
}

/** Whether a warning says of this key, or of a block around it, that it has no effect. */
function isNamed(leaf: Leaf, warnings: readonly Problem[]): boolean {
  const own = pathText(leaf.path);
  return warnings.some(
    ({ key, message }) => `${own}.`.startsWith(`${key}.`) && /no effect|not supported|always on/.test(message),
  );
}

function judge(subject: Subject, leaf: Leaf, base: Loaded): Verdict {
  const now = valueAt(base.tree, leaf.path);
  const verdict = (outcome: Outcome, places: string[] = []): Verdict => ({ key: leaf.name, outcome, places });
  for (const value of valuesFor(leaf.key, now)) {
    const changed = value === undefined ? [] : tryLoad(subject, withValue(leaf.doc, leaf.path, value));
    if (!('config' in changed) || isDeepStrictEqual(valueAt(changed.tree, leaf.path), now)) continue;
    if (isNamed(leaf, changed.warnings)) return verdict('named');
    const places = differences(base.config, changed.config, '');
    // An absent flag means one of its two values.
    if (places.length > 0 || now !== null || value !== true)
      return verdict(places.length > 0 ? 'unread' : 'lost', places);
  }
  return verdict('refused');
}

/** Null if this machine lacks a server that the mode needs. */
export async function sweep(subject: Subject, world: World, mode: Mode, patienceMs: number): Promise<Verdict[] | null> {
  const places = await world.site();
  const doc = fill(documentOf({ ...COMMON, ...mode.conf }), places);
  if (/<\w+>/.test(JSON.stringify(doc))) return null;
  const base = tryLoad(subject, doc);
  if (!('config' in base)) throw new Error(`${mode.name}: ${JSON.stringify(base)}`);
  const file = path.join(String(places.dir), 'site.json');
  writeFileSync(file, JSON.stringify(doc));
  const run = new Run(subject, file);
  try {
    const leaves = mode.blocks.flatMap((block) => [...leavesOf(subject.root, doc, block.split('.'))]);
    // Turning off a block that is absent changes nothing.
    const isSwitch = ({ path: steps }: Leaf): boolean =>
      steps.at(-1) === 'enable' && Object.keys(valueAt(doc, steps.slice(0, -1)) ?? {}).length === 0;
    const verdicts = leaves.filter((leaf) => !isSwitch(leaf)).map((leaf) => judge(subject, leaf, base));
    if (!(await run.ready())) throw new Error(`${mode.name} does not start: ${run.output}`);
    const isLate = ({ key }: Verdict): boolean => LATE.some(([pattern]) => pattern.test(`${key} in ${mode.name}`));
    const open = (): Verdict[] => {
      for (const one of verdicts) if (one.places.some((place) => run.read.has(place))) one.outcome = 'read';
      return verdicts.filter((one) => one.outcome === 'unread' && !isLate(one));
    };
    await exercise(mode, places, (pausedMs) => open().length === 0 || pausedMs > patienceMs);
    for (const one of verdicts) if (one.outcome === 'unread' && isLate(one)) one.outcome = 'late';
    return verdicts;
  } finally {
    await run.stop();
  }
}
