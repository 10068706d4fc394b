// Translates the three forms of a request into an Intent (proposals.ts): keys that are set, an edit of a bridge or
// rule, and a patch. Every function throws like loadConfig, or with the reason for a refusal.

import { phrase } from '../../core/base/text/phrases.ts';
import type { Caution } from '../../tools/admin/admin.ts';
import type { Loaded, Tree } from '../config/config.ts';
import { hidesFiles, keptText, readKept, same, valueAt } from '../config/keep.ts';
import { keptForm } from '../config/kept-digest.ts';
import { diffConfig } from '../config/reload.ts';
import { REMOVED_BLOCK } from '../config/resets.ts';
import { type BlockNode, formatPath, withNode } from '../config/text/node.ts';
import { typedNode } from '../config/typed-value.ts';
import { type EditRequest, overridesOf, type Revision, withKeys } from '../edits/edits.ts';
import { checkRevocations, keptOutcome, overlap, patched, refuseLocked, replaced } from './patch.ts';
import { type Intent, NO_FILE, type Proposing } from './proposals.ts';
import { openedFor } from './removed-blocks.ts';

const OVERRULED = 'the environment, --set or a later file of tidegate.d overrides it: it would not survive a restart';

export type Values = ReadonlyMap<string, string | number | boolean>;

export function keysIntent(current: Proposing, values: Values, keep: boolean): Intent {
  const { revision, loadApplied: load } = current;
  const { set, edits } = revision;
  const texts = new Map([...values].map(([name, value]) => [name, String(value)]));
  const paths = [...texts.keys()].map((name) => name.split('.'));
  if (!keep) return { paths, set: withKeys(set, texts), edits };
  const keptTree = [...texts].reduce((tree, [name, text]) => {
    const path = name.split('.');
    return withNode(openedFor(tree, path, load), path, typedNode(path, text, tree.at));
  }, keptTreeOf(current));
  const verify = (fromDisk: Loaded): void => {
    refuseLocked(fromDisk, paths);
    // In the kept file, the switch of a removed or unknown bridge passes for a leftover.
    const isLeftover = (path: string[]): boolean =>
      path.at(-1) === 'enable' && valueAt(fromDisk.tree, path) === undefined;
    if (paths.some((path) => hidesFiles(keptTree, path) && isLeftover(path))) throw new Error(REMOVED_BLOCK);
    const intended = load(overridesOf(texts), keptText(keptTree));
    refuseIncomplete(fromDisk, intended);
    if (!same(fromDisk.tree, intended.tree)) throw new Error(OVERRULED);
  };
  // Keys that are written to the file no longer need their run-time overrides.
  const others = new Map([...set].filter(([name]) => !texts.has(name)));
  return { paths, set: others, edits, keptTree, verify, keeps: [...texts.keys()].join(' ') };
}

/** @param keeps what to log if it is to be kept; null = it is not */
export function editIntent(current: Proposing, request: EditRequest, keeps: string | null): Intent {
  const { revision, loadApplied: load } = current;
  const { edit, plan } = request;
  const known = revision.effective.warnings.filter(({ key }) => key.startsWith(`${formatPath(edit.path)}.`));
  const warnings = (request.warnings ?? []).filter((line) => !known.some(({ message }) => line.endsWith(message)));
  const edits = revision.edits.filter(({ path }) => !same(path, edit.path));
  if (keeps === null) return { paths: [], warnings, set: revision.set, edits: [...edits, edit], edit: () => edit };
  const before = edit.block === null ? keptTreeOf(current) : openedFor(keptTreeOf(current), edit.path, load);
  const { tree, holds, note, edit: instead } = plan(before, (set, text = revision.pendingText) => load(set, text));
  return {
    paths: [],
    warnings,
    set: setBeside(revision, [edit.path]),
    edits,
    keptTree: tree,
    verify(fromDisk) {
      if (holds(fromDisk)) return;
      refuseLocked(fromDisk, [edit.path]);
      throw new Error(OVERRULED);
    },
    edit: () => instead?.(load([], keptText(tree))) ?? edit,
    keeps,
    report: note === undefined ? {} : { note },
  };
}

/** patch.ts verifies each key while it builds the kept changes. */
export async function patchIntent(
  current: Proposing,
  patch: Tree,
  unset: readonly string[],
  { dryRun = false, exact = false }: Caution,
): Promise<Intent> {
  const { revision, loadApplied: load } = current;
  const before = keptTreeOf(current);
  const { tree, paths, missing } = exact
    ? await replaced(before, revision, patch, load)
    : await patched(before, revision, patch, unset, load);
  if (paths.length === 0 && missing.length > 0 && !dryRun)
    throw new Error(
      missing.map((name) => phrase(unset.includes(name) ? 'notChanged' : 'notThere', { name })).join('; '),
    );
  const isDone = (next: Revision): boolean => {
    const text = keptText(tree);
    const isSame = text === keptText(before) || same(keptOutcome(revision.pendingText, load), load([], text).tree);
    // A kept key that has the value of the file still hides a later edit of that file.
    const isExact = !exact || keptForm(before) === keptForm(readKept('', text));
    return isSame && isExact && diffConfig(revision.effective, next.effective).length === 0;
  };
  return {
    paths,
    set: setBeside(revision, paths),
    edits: revision.edits.filter(({ path }) => !paths.some((other) => overlap(path, other))),
    keptTree: tree,
    assess(next) {
      if (exact) checkRevocations(before, revision, next, load);
      const upToDate = dryRun && isDone(next);
      const report = { ...(dryRun ? { upToDate } : {}), ...(missing.length > 0 ? { missing } : {}) };
      return { keeps: upToDate ? undefined : paths.map(formatPath).join(' '), report };
    },
  };
}

/** A request that switches off a misspelt name must fail, because the block that it meant is still on. */
export function refuseIncomplete(before: Loaded, after: Loaded): void {
  const keysOf = ({ warnings }: Loaded): string[] => warnings.flatMap(({ incomplete, key }) => (incomplete ? key : []));
  const known = keysOf(before);
  const added = keysOf(after).find((key) => !known.includes(key));
  if (added !== undefined) throw new Error(`${added}: there is no complete block of this name to switch off`);
}

/** The keys that were set at run time, and that have nothing to do with these paths. */
function setBeside({ set }: Revision, paths: readonly (readonly string[])[]): Revision['set'] {
  return new Map([...set].filter(([name]) => !paths.some((path) => overlap(name.split('.'), path))));
}

function keptTreeOf({ keptFile, revision }: Proposing): BlockNode {
  if (keptFile === null) throw new Error(NO_FILE);
  return readKept(keptFile, revision.pendingText);
}
