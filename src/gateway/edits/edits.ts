// Edits of the running configuration: a bridge or rule that REST, the console or `ctl` has added, replaced or removed.
// They lie on top of the files until the next reload. Pure.

import type { Caution, ChangeResult } from '../../tools/admin/admin.ts';
import type { Config, Loaded, Tree } from '../config/config.ts';
import { withValue } from '../config/keep.ts';
import type { BlockNode } from '../config/text/node.ts';
import type { LoadKept } from './kept.ts';

/** One block in each of its forms. */
export interface EditedBlock<Value = unknown> {
  readonly value: Value;
  readonly tree: Tree;
  readonly masked: Tree;
  /** The document submitted at run time; null if the files define the block. */
  readonly node: BlockNode | null;
}

export interface Edit {
  readonly path: readonly string[];
  /** null removes the block. */
  readonly block: EditedBlock | null;
  /** Leaves the other sections the same objects, so that their parts are passed by. */
  readonly config: (config: Config) => Config;
}

/** A configuration in its layers, from the bottom up. Each is the one before it, with one more kind of change. */
export interface Revision {
  /** Takes the place of 50-console.conf while that file lags behind: on trial, or on a full disk. */
  readonly pendingText?: string;
  /** The files, which include the kept changes. */
  readonly afterRestart: Loaded;
  /** Keys set through REST; they override the files until the next restart. */
  readonly set: ReadonlyMap<string, string>;
  /** `afterRestart` with `set`. */
  readonly beforeEdits: Loaded;
  /** Not kept. At most one for each path. */
  readonly edits: readonly Edit[];
  /** `beforeEdits` with `edits`: what the gateway runs. */
  readonly effective: Loaded;
}

/** How an edit is written to tidegate.d. */
export interface EditPlan {
  /** The new contents of 50-console.conf. */
  readonly tree: BlockNode;
  /** Whether the resulting configuration contains the requested change. */
  readonly holds: (next: Loaded) => boolean;
  /** A note for the user if the change is saved in an unexpected form. */
  readonly note?: string;
  /** The edit to make instead, if the files cannot express the one that was asked for. */
  readonly edit?: (files: Loaded) => Edit;
}

export interface EditRequest {
  readonly edit: Edit;
  readonly plan: (kept: BlockNode, load: LoadKept) => EditPlan;
  /** What `check` would say of the block. */
  readonly warnings?: readonly string[];
}

/** Called once earlier changes are done; it may refuse. */
export type EditRequester = (running: Loaded) => EditRequest | ChangeResult;

export interface Editor {
  /** The running configuration, edits included. */
  readonly loaded: Loaded;
  /** `what` is logged if it is kept. Never rejects. */
  edit(what: string, keep: boolean, caution: Caution, request: EditRequester): Promise<ChangeResult>;
  /** The document of the edit at this path; null if there is none. */
  documentAt(path: readonly string[]): BlockNode | null;
  /** Its `beforeEdits` has the edits that were kept. */
  readonly revision: Pick<Revision, 'beforeEdits'>;
}

/** The keys that were set at run time, and further ones. Those that lie inside a new key are replaced by it. */
export function withKeys(set: Revision['set'], texts: Revision['set']): Revision['set'] {
  const isReplaced = (name: string): boolean => [...texts.keys()].some((key) => `${name}.`.startsWith(`${key}.`));
  return new Map([...[...set].filter(([name]) => !isReplaced(name)), ...texts]);
}

/** As `--set` takes them. */
export function overridesOf(set: Revision['set']): string[] {
  return [...set].map(([name, value]) => `${name}=${value}`);
}

export function edited(loaded: Loaded, { path, block, config }: Edit): Loaded {
  return {
    ...loaded,
    config: config(loaded.config),
    tree: withValue(loaded.tree, path, block?.tree),
    masked: withValue(loaded.masked, path, block?.masked),
  };
}

/** A copy of the list with the item of this name replaced, appended or, for null, removed. */
export function withNamed<T extends { readonly name: string }>(list: readonly T[], name: string, item: T | null): T[] {
  const at = list.findIndex((one) => one.name === name);
  return list.toSpliced(at < 0 ? list.length : at, 1, ...(item === null ? [] : [item]));
}
