// Makes the revision that a request asks for (intents.ts). A change that is to be kept comes with the new text of
// 50-console.conf, and only if the files then really have it. Changes and writes nothing.

import type { Loaded } from '../../gateway/config/config.ts';
import { keptText } from '../../gateway/config/keep.ts';
import type { BlockNode } from '../../gateway/config/text/node.ts';
import { type Edit, edited, overridesOf, type Revision } from '../../gateway/edits/edits.ts';
import type { LoadKept } from '../../gateway/edits/kept.ts';
import type { JsonObject } from '../../tools/admin/admin.ts';

export const NO_FILE = 'changes can be kept only by a gateway that was started with a configuration file';

export interface Proposal {
  readonly next: Revision;
  /** The files were read again for it. */
  readonly reread: boolean;
  /** The keys that the request sets by name. Absent if it only applies the files. */
  readonly paths?: readonly (readonly string[])[];
  /** What is logged when `next.pendingText` is written; absent if nothing is to be kept. */
  readonly keeps?: string;
  /** For its report. */
  readonly warnings?: readonly string[];
  /** Further members of the report. */
  readonly report?: JsonObject;
}

/** A request, as the new state of each layer above the files. `set` and `edits` are the changes that are not kept. */
export interface Intent extends Pick<Revision, 'set' | 'edits'>, Omit<Proposal, 'next' | 'reread'> {
  /** The new contents of 50-console.conf; absent if they stay. */
  readonly keptTree?: BlockNode;
  /** Throws unless the change is in what a start would load with `keptTree`. */
  readonly verify?: (fromDisk: Loaded) => void;
  /** Set if only one block changes. The files are then taken as they were, so that nothing else does. */
  readonly edit?: () => Edit;
  /** The present revision is applied again, whatever the files say now. */
  readonly isUnchanged?: boolean;
  /** What can only be said of the finished revision. May refuse it. */
  readonly assess?: (next: Revision) => Pick<Proposal, 'keeps' | 'report'>;
}

/** The running configuration, as far as it is needed here. */
export interface Proposing {
  readonly revision: Revision;
  readonly keptFile: string | null;
  read(set: Revision['set'], edits: Revision['edits'], pendingText?: string): Revision;
}

/** Throws like loadConfig, or with the reason for a refusal. */
export function propose(current: Proposing, load: LoadKept, intent: Intent): Proposal {
  const { set, edits, keptTree, verify, edit, isUnchanged, assess, ...told } = intent;
  const { revision } = current;
  const pendingText = keptTree === undefined ? revision.pendingText : keptText(keptTree);
  verify?.(load([], pendingText));
  let next: Revision;
  if (edit === undefined) next = isUnchanged ? revision : current.read(set, edits, pendingText);
  else {
    const layers = keptTree === undefined ? revision : overSameFiles(revision, load, set, pendingText);
    next = { ...layers, set, edits, pendingText, effective: edited(revision.effective, edit()) };
  }
  return { ...told, next, reread: edit === undefined, ...assess?.(next) };
}

function overSameFiles(
  { beforeEdits: files }: Revision,
  load: LoadKept,
  set: Revision['set'],
  pendingText: string | undefined,
): Pick<Revision, 'afterRestart' | 'beforeEdits'> {
  const beforeEdits = load(overridesOf(set), pendingText, files);
  return { beforeEdits, afterRestart: set.size === 0 ? beforeEdits : load([], pendingText, files) };
}
