// Edits of the running configuration: a bridge or rule that REST, the console or `ctl` has added, replaced or removed.
// They lie on top of the files until the next reload. Pure.

import type { Caution, ChangeResult } from '../admin/admin.ts';
import type { Config, Loaded, Tree } from '../config/config.ts';
import { withValue } from '../config/keep.ts';
import type { BlockNode } from '../config/text/node.ts';
import type { LoadKept, Plan } from './kept.ts';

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

/** How an edit is written to tidegate.d. */
export interface EditPlan extends Omit<Plan, 'apply'> {
  /** The edit to make instead, if the files cannot express the one that was asked for. */
  readonly edit?: (files: Loaded) => Edit;
}

export interface EditRequest {
  readonly edit: Edit;
  /** Called only if the edit is to be kept. */
  readonly plan: (kept: BlockNode, load: LoadKept) => EditPlan;
  /** What cannot be undone. Called once the edit is in force and, on probation, confirmed. */
  readonly finish?: () => void;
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
