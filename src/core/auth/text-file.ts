// Reads a size-limited file of users or permissions as lines of text. Must never return part of a file: any read
// failure is an error that names the path.

import { errorCode, errorText, GatewayError } from '../base/errors.ts';
import { loadRegularFile } from '../base/system/regular-file.ts';
import { decodeFile, TextError } from '../base/text/user-text.ts';

/** About 300,000 users with the longest hashes; small enough to read at once. */
const LARGEST_BYTES = 64 * 1024 * 1024;

export interface TextFile {
  readonly path: string;
  /** Without their line ends. The last line may be empty. */
  readonly lines: readonly string[];
  /** Permission bits. */
  readonly mode: number;
}

/**
 * An error that names file and line, in the form editors understand. Never shows the line's text: it may hold a secret.
 */
export function lineError(path: string, line: number, text: string): GatewayError {
  return new GatewayError('AUTH-SOURCE', `${path}:${line}: ${text}`);
}

const WHY: ReadonlyMap<string, string> = new Map([
  ['ENOENT', 'no such file'],
  ['ENOTDIR', 'no such file'],
  ['EACCES', 'permission denied'],
  ['EPERM', 'permission denied'],
  ['ELOOP', 'too many symbolic links'],
]);

/** Splits a file into lines. Throws AUTH-SOURCE with the line on a NUL, or on invalid UTF-8 outside a comment. */
export function textFile(path: string, bytes: Buffer, mode: number): TextFile {
  try {
    return { path, lines: decodeFile(bytes, 'lines').split('\n'), mode };
  } catch (error) {
    throw error instanceof TextError ? lineError(path, error.line, error.reason) : error;
  }
}

/** Reads a whole file; throws AUTH-SOURCE naming the path (and line) when that is not possible. */
export async function readTextFile(path: string): Promise<TextFile> {
  try {
    const { bytes, stats } = await loadRegularFile(path, LARGEST_BYTES);
    return textFile(path, bytes, stats.mode & 0o7777);
  } catch (error) {
    if (error instanceof GatewayError) throw error;
    throw new GatewayError('AUTH-SOURCE', `${path}: ${WHY.get(errorCode(error)) ?? errorText(error)}`, error);
  }
}

/** Whitespace as in C: space, \t, \n, \v, \f, \r. Nothing else is trimmed, so names may contain anything else. */
function isSpace(code: number): boolean {
  return code === 32 || (code >= 9 && code <= 13);
}

export function trimEnd(text: string): string {
  let end = text.length;
  while (end > 0 && isSpace(text.charCodeAt(end - 1))) end--;
  return end === text.length ? text : text.slice(0, end);
}

export function trim(text: string): string {
  let start = 0;
  while (start < text.length && isSpace(text.charCodeAt(start))) start++;
  return trimEnd(start === 0 ? text : text.slice(start));
}
