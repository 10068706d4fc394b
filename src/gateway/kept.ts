// Persists run-time changes atomically to tidegate.d/50-console.conf, next to the main file. The caller serializes the
// changes. Writes no other file, and only after loading the whole configuration with the new text and verifying the
// intended effect.
import { constants, existsSync } from 'node:fs';
import { access, mkdir, readFile, rm } from 'node:fs/promises';
import path from 'node:path';
import type { ChangeResult } from '../admin/admin.ts';
import { errorText } from '../base/errors.ts';
import type { Log } from '../base/log.ts';
import { replaceFile } from '../base/replace-file.ts';
import { decodeText } from '../base/user-text.ts';
import type { Loaded } from '../config/config.ts';
import { FOLDER, KEPT_NAME } from '../config/drop-ins.ts';
import { keptText, readKept } from '../config/keep.ts';
import { ConfigError, formatProblem } from '../config/problem.ts';
import type { BlockNode } from '../config/text/node.ts';

/** A planned write, and how to verify and apply it. */
export interface Plan {
  /** The new contents of the file. */
  readonly tree: BlockNode;
  /** Whether the resulting configuration contains the requested change. */
  readonly holds: (next: Loaded, text: string) => boolean;
  /** Applies the change; on failure the file is rolled back. */
  readonly apply: (next: Loaded) => Promise<ChangeResult>;
  /** A note for the user if the change is saved in an unexpected form. */
  readonly note?: string;
}

/**
 * Rereads the startup files with `set` overrides, and `kept` in place of 50-console.conf. Throws like loadConfig.
 * @param from takes the files as they were when that was loaded
 */
export type LoadKept = (set?: readonly string[], kept?: string, from?: Loaded) => Loaded;

/** Builds a plan from the file's current contents and the rest of the configuration. */
export type Planner = (kept: BlockNode, load: LoadKept) => Plan | ChangeResult;

const OVERRULED = 'the environment, --set or a later file of tidegate.d overrides it: it would not survive a restart';
export const NO_FILE = 'changes can be kept only by a gateway that was started with a configuration file';

/** Null for a configuration that comes from no file. */
export function keptPath({ file, files }: Loaded): string | null {
  return file === null || files.length === 0 ? null : path.join(path.dirname(files[0]), FOLDER, KEPT_NAME);
}

export class KeptFile {
  /** null if there is no main configuration file. */
  readonly file: string | null;
  private readonly load: LoadKept;
  private readonly log: Log;

  constructor(file: string | null, load: LoadKept, log: Log) {
    this.file = file;
    this.load = load;
    this.log = log;
  }

  /** Writes and applies a change. On failure, nothing changes and the result says why. Never rejects. */
  async change(what: string, planner: Planner): Promise<ChangeResult> {
    const { file } = this;
    if (file === null) return invalid(NO_FILE);
    let plan: Plan;
    let text: string;
    let next: Loaded;
    try {
      const planned = planner(readKept(file), this.load);
      if ('ok' in planned) return planned;
      plan = planned;
      text = keptText(plan.tree);
      next = this.load([], text);
      if (!plan.holds(next, text)) return invalid(OVERRULED);
    } catch (error) {
      return invalid(reasonOf(error));
    }
    return this.write(file, text, what, plan, next);
  }

  private async write(file: string, text: string, what: string, plan: Plan, next: Loaded): Promise<ChangeResult> {
    let before: string | null;
    try {
      before = await readIfThere(file);
      await replace(file, text);
    } catch (error) {
      return notKept(error);
    }
    const result = await this.applied(plan, next);
    if (!result.ok) {
      await this.restore(before);
      return result;
    }
    this.log('warn', 'CFG-KEPT', { file, what });
    const { note } = plan;
    return { ok: true, report: { ...result.report, kept: file, ...(note === undefined ? {} : { note }) } };
  }

  private async applied(plan: Plan, next: Loaded): Promise<ChangeResult> {
    try {
      return await plan.apply(next);
    } catch (error) {
      return { ok: false, why: 'unavailable', message: errorText(error) };
    }
  }

  /** The file's text; null if there is none. */
  async text(): Promise<string | null> {
    return this.file === null ? null : readIfThere(this.file);
  }

  /** Puts back what text() returned. Never rejects. */
  async restore(before: string | null): Promise<void> {
    const { file } = this;
    try {
      if (file === null || before === (await this.text())) return;
      if (before === null) await rm(file);
      else await replace(file, before);
    } catch (error) {
      this.log('error', 'GW-INTERNAL', { part: file, error: errorText(error) });
    }
  }
}

/** Why a change was refused: the problems of a configuration one per line, or the text of another error. */
export function reasonOf(error: unknown): string {
  return error instanceof ConfigError ? error.problems.map(formatProblem).join('\n') : errorText(error);
}

export function invalid(message: string): ChangeResult {
  return { ok: false, why: 'invalid', problems: [{ pointer: '', message }] };
}

export async function readIfThere(file: string): Promise<string | null> {
  try {
    return decodeText(await readFile(file));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null;
    throw error;
  }
}

/** Throws if replace() would lack the permission, or the file system is read-only. */
export async function checkWritable(file: string): Promise<void> {
  let folder = path.dirname(file);
  while (!existsSync(folder)) folder = path.dirname(folder);
  await access(folder, constants.W_OK);
}

export function notKept(error: unknown): ChangeResult {
  return { ok: false, why: 'unavailable', message: `it cannot be kept: ${errorText(error)}` };
}

/** Replaces the file atomically, and creates its folder if needed. */
export async function replace(file: string, text: string): Promise<void> {
  await mkdir(path.dirname(file), { mode: 0o700, recursive: true });
  await replaceFile(file, text);
}
