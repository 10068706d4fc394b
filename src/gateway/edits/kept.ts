// The files that the gateway writes to tidegate.d, next to the main file: their paths, and how they are read and
// replaced. 50-console.conf holds the changes that were kept; gateway/changes/saved.ts describes .previous.json.
import { constants, existsSync } from 'node:fs';
import { access, mkdir, readFile } from 'node:fs/promises';
import path from 'node:path';
import { errorText } from '../../core/base/errors.ts';
import { replaceFile } from '../../core/base/system/replace-file.ts';
import { decodeText } from '../../core/base/text/user-text.ts';
import type { ChangeResult } from '../../tools/admin/admin.ts';
import type { Loaded } from '../config/config.ts';
import { FOLDER, RECORD_NAME } from '../config/drop-ins.ts';
import { ConfigError, formatProblem, KEPT_NAME } from '../config/problem.ts';

/**
 * Rereads the startup files with `set` overrides, and `kept` in place of 50-console.conf. Throws like loadConfig.
 * @param from takes the files as they were when that was loaded
 */
export type LoadKept = (set?: readonly string[], kept?: string, from?: Loaded) => Loaded;

/** Null for a configuration that comes from no file. */
export function keptPath({ file, files }: Pick<Loaded, 'file' | 'files'>): string | null {
  return file === null || files.length === 0 ? null : path.join(path.dirname(files[0]), FOLDER, KEPT_NAME);
}

export function savedPath(keptFile: string): string {
  return path.join(path.dirname(keptFile), RECORD_NAME);
}

/** Why a change was refused: the problems of a configuration one per line, or the text of another error. */
export function reasonOf(error: unknown): string {
  return error instanceof ConfigError ? error.problems.map(formatProblem).join('\n') : errorText(error);
}

export function invalid(message: string): ChangeResult {
  return { ok: false, why: 'invalid', problems: [{ pointer: '', message }] };
}

export function unavailable(message: string): ChangeResult {
  return { ok: false, why: 'unavailable', message };
}

export async function readIfThere(file: string): Promise<string | null> {
  try {
    return decodeText(await readFile(file));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null;
    throw error;
  }
}

/** The nearest folder above a file that exists. */
export function existingParent(file: string): string {
  let folder = path.dirname(file);
  while (!existsSync(folder)) folder = path.dirname(folder);
  return folder;
}

/** Throws if replace() would lack the permission, or the file system is read-only. */
export function checkWritable(file: string): Promise<void> {
  return access(existingParent(file), constants.W_OK);
}

/** tidegate.d cannot be written. */
export class NotKept extends Error {
  constructor(cause: unknown) {
    super(`it cannot be kept: ${errorText(cause)}`, { cause });
  }
}

/** Replaces the file atomically, and creates its folder if needed. */
export async function replace(file: string, text: string): Promise<void> {
  await mkdir(path.dirname(file), { mode: 0o700, recursive: true });
  await replaceFile(file, text);
}
