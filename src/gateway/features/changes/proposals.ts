// Turns a request into the revision that it asks for: keys that are set, an edit of a bridge or rule, or a patch. A
// change that is to be kept comes with the new text of 50-console.conf, and only if the files then really have it.
// Changes and writes nothing. Every function throws like loadConfig, or with the reason for a refusal.
import type { Caution, JsonObject } from '../../../admin/admin.ts';
import { phrase } from '../../../base/text/phrases.ts';
import type { Loaded, Tree } from '../../../config/config.ts';
import { hidesFiles, keptText, readKept, same, valueAt } from '../../../config/keep.ts';
import { keptForm } from '../../../config/kept-digest.ts';
import { diffConfig } from '../../../config/reload.ts';
import { REMOVED_BLOCK } from '../../../config/resets.ts';
import { type BlockNode, formatPath, withNode } from '../../../config/text/node.ts';
import { typedNode } from '../../../config/typed-value.ts';
import { type EditRequest, edited, overridesOf, type Revision } from '../../manage/edits.ts';
import type { LoadKept } from '../../manage/kept.ts';
import { checkRevocations, keptOutcome, overlap, patched, refuseLocked, replaced } from './patch.ts';
import { openedFor } from './removed-blocks.ts';

const OVERRULED = 'the environment, --set or a later file of tidegate.d overrides it: it would not survive a restart';
export const NO_FILE = 'changes can be kept only by a gateway that was started with a configuration file';

export interface Proposal {
  readonly next: Revision;
  /** The files were read again for it. */
  readonly reread: boolean;
  /** The keys that the request sets by name. Absent if it only applies the files. */
  readonly paths?: readonly (readonly string[])[];
  /** What is logged when `next.kept` is written; absent if nothing is to be kept. */
  readonly keeps?: string;
  /** For its report. */
  readonly warnings?: readonly string[];
  /** Further members of the report. */
  readonly report?: JsonObject;
}

export type Values = ReadonlyMap<string, string | number | boolean>;

/** The running configuration, as far as it is needed here. */
export interface Proposing {
  readonly revision: Revision;
  readonly keptFile: string | null;
  read(set: Revision['set'], edits: Revision['edits'], kept?: string): Revision;
}

export function proposeKeys(current: Proposing, load: LoadKept, values: Values, keep: boolean): Proposal {
  const { revision } = current;
  const texts = new Map([...values].map(([name, value]) => [name, String(value)]));
  const paths = [...texts.keys()].map((name) => name.split('.'));
  if (!keep) {
    const next = current.read(new Map([...revision.set, ...texts]), revision.edits);
    return { next, reread: true, paths };
  }
  let tree = keptTree(current);
  for (const [name, text] of texts) {
    const path = name.split('.');
    tree = withNode(openedFor(tree, path, load), path, typedNode(path, text, tree.at));
  }
  const kept = keptText(tree);
  const written = load([], kept);
  refuseLocked(written, paths);
  // In the kept file, the switch of a removed or unknown bridge passes for a leftover.
  const isLeftover = (path: string[]): boolean => path.at(-1) === 'enable' && valueAt(written.tree, path) === undefined;
  if (paths.some((path) => hidesFiles(tree, path) && isLeftover(path))) throw new Error(REMOVED_BLOCK);
  const asked = load(overridesOf(texts), kept);
  refuseIncomplete(written, asked);
  if (!same(written.tree, asked.tree)) throw new Error(OVERRULED);
  // Keys that are written to the file no longer need their run-time overrides.
  const set = new Map([...revision.set].filter(([name]) => !texts.has(name)));
  return { next: current.read(set, revision.edits, kept), reread: true, paths, keeps: [...texts.keys()].join(' ') };
}

/** @param keeps what to log if it is to be kept; null = it is not */
export function proposeEdit(current: Proposing, load: LoadKept, request: EditRequest, keeps: string | null): Proposal {
  const { revision } = current;
  const { edit, plan } = request;
  const known = revision.loaded.warnings.filter(({ key }) => key.startsWith(`${formatPath(edit.path)}.`));
  const warnings = (request.warnings ?? []).filter((line) => !known.some(({ message }) => line.endsWith(message)));
  const edits = revision.edits.filter(({ path }) => !same(path, edit.path));
  const common = { reread: false, paths: [], warnings };
  if (keeps === null)
    return {
      ...common,
      next: { ...revision, edits: [...edits, edit], loaded: edited(revision.loaded, edit) },
    };
  const tree = edit.block === null ? keptTree(current) : openedFor(keptTree(current), edit.path, load);
  const planned = plan(tree, (set, kept = revision.kept) => load(set, kept));
  const kept = keptText(planned.tree);
  const written = load([], kept);
  if (!planned.holds(written)) {
    refuseLocked(written, [edit.path]);
    throw new Error(OVERRULED);
  }
  const set = new Map([...revision.set].filter(([name]) => !overlap(name.split('.'), edit.path)));
  const files = load(overridesOf(set), kept, revision.files);
  const lasting = set.size === 0 ? files : load([], kept, revision.files);
  const loaded = edited(revision.loaded, planned.edit?.(written) ?? edit);
  const { note } = planned;
  return {
    ...common,
    next: { files, lasting, set, edits, kept, loaded },
    keeps,
    report: note === undefined ? {} : { note },
  };
}

export async function proposePatch(
  current: Proposing,
  load: LoadKept,
  patch: Tree,
  unset: readonly string[],
  { dryRun = false, exact = false }: Caution,
): Promise<Proposal> {
  const { revision } = current;
  const { tree, paths, missing } = exact
    ? await replaced(keptTree(current), revision, patch, load)
    : await patched(keptTree(current), revision, patch, unset, load);
  const isLeft = (path: readonly string[]): boolean => !paths.some((other) => overlap(path, other));
  const set = new Map([...revision.set].filter(([name]) => isLeft(name.split('.'))));
  const edits = revision.edits.filter(({ path }) => isLeft(path));
  if (paths.length === 0 && missing.length > 0 && !dryRun)
    throw new Error(
      missing
        .map((name) => (unset.includes(name) ? phrase('notChanged', { name }) : phrase('notThere', { name })))
        .join('; '),
    );
  const kept = keptText(tree);
  const next = current.read(set, edits, kept);
  if (exact) checkRevocations(keptTree(current), revision, next, load);
  const upToDate = kept === keptText(keptTree(current)) || same(keptOutcome(revision.kept, load), load([], kept).tree);
  // A kept key that has the value of the file still hides a later edit of that file.
  const isExact = !exact || keptForm(keptTree(current)) === keptForm(readKept('', kept));
  const isDone = upToDate && isExact && diffConfig(revision.loaded, next.loaded).length === 0;
  const report = { ...(dryRun ? { upToDate: isDone } : {}), ...(missing.length > 0 ? { missing } : {}) };
  return { next, reread: true, paths, keeps: dryRun && isDone ? undefined : paths.map(formatPath).join(' '), report };
}

/** A request that switches off a misspelt name must fail, because the block that it meant is still on. */
export function refuseIncomplete(before: Loaded, after: Loaded): void {
  const keysOf = ({ warnings }: Loaded): string[] => warnings.flatMap(({ incomplete, key }) => (incomplete ? key : []));
  const known = keysOf(before);
  const added = keysOf(after).find((key) => !known.includes(key));
  if (added !== undefined) throw new Error(`${added}: there is no complete block of this name to switch off`);
}

function keptTree({ keptFile, revision }: Proposing): BlockNode {
  if (keptFile === null) throw new Error(NO_FILE);
  return readKept(keptFile, revision.kept);
}
