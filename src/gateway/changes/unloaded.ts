// What a request that names keys has to know of the edits that a person has made in the files since they were last
// loaded. The request applies none of those edits (proposals.ts). Changes and writes nothing.

import { orNull } from '../../core/base/errors.ts';
import { PHRASES } from '../../core/base/text/phrases.ts';
import { same } from '../config/keep.ts';
import type { DiskSnapshot } from '../config/snapshot.ts';
import { overridesOf } from '../edits/edits.ts';
import { type LoadKept, reasonOf } from '../edits/kept.ts';
import type { Proposal, Proposing } from './proposals.ts';

/**
 * A warning if the files have edits that are not loaded. Throws if the next start could load those edits, but not
 * together with the change that is to be kept.
 * @param load reads the files as they are now
 */
export function unloadedEdits(
  current: Proposing,
  load: LoadKept,
  { next, paths, keeps }: Pick<Proposal, 'next' | 'paths' | 'keeps'>,
): string[] {
  if (paths === undefined || current.keptFile === null) return [];
  const set = overridesOf(next.set);
  try {
    const isSame = same(load(set, next.pendingText).tree, current.loadApplied(set, next.pendingText).tree);
    return isSame ? [] : [PHRASES.unloadedEdits];
  } catch (error) {
    if (keeps === undefined || orNull(() => load(set, current.revision.pendingText)) === null)
      return [PHRASES.unloadedErrors];
    throw new Error(`it does not fit the edits of the files that are not loaded yet: ${reasonOf(error)}`);
  }
}

/** An answer of lookAtFiles(), and what it was made from. */
export interface FilesLook {
  readonly warnings: string[];
  readonly revision: Proposing['revision'];
  /** Absent if the files are not valid. */
  readonly disk?: DiskSnapshot;
}

/** The warning for a page that keeps asking. A load with many rules stops traffic, so only changed files are loaded. */
export function lookAtFiles(current: Proposing, load: LoadKept, last: FilesLook | null): FilesLook {
  const { revision } = current;
  if (last?.revision === revision && last.disk?.isCurrent() === true) return last;
  let disk: DiskSnapshot | undefined;
  const noting: LoadKept = (set, kept) => {
    const loaded = load(set, kept);
    disk = loaded.snapshot;
    return loaded;
  };
  const warnings = unloadedEdits(current, noting, { next: revision, paths: [] });
  return { warnings, revision, disk };
}
