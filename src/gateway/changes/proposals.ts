// Makes the revision that a request asks for (intents.ts). A change that is to be kept comes with the new text of
// 50-console.conf, and only if the files then really have it. Changes and writes nothing.
//
// A request that names keys, a bridge or a rule changes only those. It works on the files as they were last loaded, so
// a person's edits of the files wait for a reload or a start.

import type { JsonObject } from '../../tools/admin/admin.ts';
import type { Loaded } from '../config/config.ts';
import { keptText } from '../config/keep.ts';
import type { BlockNode } from '../config/text/node.ts';
import { type Edit, edited, overridesOf, type Revision } from '../edits/edits.ts';
import type { LoadKept } from '../edits/kept.ts';

export const NO_FILE = 'changes can be kept only by a gateway that was started with a configuration file';

export interface Proposal {
  readonly next: Revision;
  /** Every part takes part in the change, and opens its own files again, such as a password file. */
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
  /** Throws unless the change is in what the loaded files give together with `keptTree`. */
  readonly verify?: (fromDisk: Loaded) => void;
  /** Set if only one block changes. The other parts of the gateway are then passed by. */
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
  /** Loads the files without the edits that a person has made since the last reload or start. */
  readonly loadApplied: LoadKept;
  /** @param load by default it reads the files as they are now */
  read(set: Revision['set'], edits: Revision['edits'], pendingText?: string, load?: LoadKept): Revision;
}

/** Throws like loadConfig, or with the reason for a refusal. */
export function propose(current: Proposing, intent: Intent): Proposal {
  const { set, edits, keptTree, verify, edit, isUnchanged, assess, ...told } = intent;
  const { revision, loadApplied: load } = current;
  const pendingText = keptTree === undefined ? revision.pendingText : keptText(keptTree);
  verify?.(load([], pendingText));
  let next: Revision;
  if (isUnchanged) next = revision;
  else if (edit === undefined) next = current.read(set, edits, pendingText, told.paths && load);
  else {
    const layers = keptTree === undefined ? revision : layersOf(load, set, pendingText);
    next = { ...layers, set, edits, pendingText, effective: edited(revision.effective, edit()) };
  }
  return { ...told, next, reread: edit === undefined, ...assess?.(next) };
}

function layersOf(
  load: LoadKept,
  set: Revision['set'],
  pendingText: string | undefined,
): Pick<Revision, 'afterRestart' | 'beforeEdits'> {
  const beforeEdits = load(overridesOf(set), pendingText);
  return { beforeEdits, afterRestart: set.size === 0 ? beforeEdits : load([], pendingText) };
}
