// The grammar of mosquitto.conf: splits a text into key-value lines and notes oddities. Pure. mosquitto splits only at
// spaces and recognises a comment only by the first byte; unambiguous input that it refuses (a tab, an indented
// comment) is accepted and reported. Sources: mosquitto.conf(5), observed behaviour of mosquitto 2.0.11.

import { asItLooks, betweenQuotes, oddCharacter } from '../../../core/base/text/user-text.ts';
import type { Position } from '../problem.ts';
import type { Report } from '../report.ts';
import { type NodeValue, put } from '../text/grow.ts';
import type { BlockNode } from '../text/node.ts';

/** One setting. */
export interface Line {
  readonly at: Position;
  readonly key: string;
  /** Trimmed; '' where there is none. */
  readonly value: string;
}

/** Something mosquitto itself refuses. */
export interface Oddity {
  readonly at: Position;
  readonly message: string;
}

const SETTING = /^([ \t]*)([^ \t]+)([ \t]*)(.*)$/s;
/** Options whose value is kept to the letter. */
const CREDENTIALS = /^(?:remote_|local_)?(?:password|username|clientid)$/;

/** O(length). `text` has LF line ends. */
export function linesOf(text: string, file: string): { lines: Line[]; odd: Oddity[] } {
  const lines: Line[] = [];
  const odd: Oddity[] = [];
  const rows = text.split('\n');
  let comments = 0;
  let firstComment: Position | null = null;
  for (const [i, written] of rows.entries()) {
    const at = { file, line: i + 1, column: 1 };
    const row = asItLooks(written);
    if (row.startsWith('#')) continue;
    const found = SETTING.exec(row);
    if (found === null) continue;
    const [, indent, key, gap, rest] = found;
    if (key.startsWith('#')) {
      comments++;
      firstComment ??= { ...at, column: indent.length + 1 };
      continue;
    }
    const column = indent.length + 1;
    const isLiteral = CREDENTIALS.test(key) && written.startsWith(`${indent}${key}${gap}`);
    const value = (isLiteral ? written.slice(row.length - rest.length) : rest).replace(/[ \t]+$/, '');
    lines.push({ at: { ...at, column }, key, value });
    const character = oddCharacter(written);
    if (character !== null && oddCharacter(value) === null)
      odd.push({ at, message: `has ${character}, which mosquitto takes for part of a word; read as it looks` });
    if (words(value).some((word) => !word.startsWith('"') && betweenQuotes(word) !== null))
      odd.push({ at, message: 'has single or curly quotes, which are part of the value, as in mosquitto' });
    if (`${indent}${gap}`.includes('\t'))
      odd.push({ at, message: 'has a tab, which mosquitto rejects here; read as a space' });
  }
  if (firstComment !== null) {
    const many = comments === 1 ? 'is an indented comment' : `is the first of ${comments} indented comments`;
    odd.push({ at: firstComment, message: `${many}, which mosquitto rejects; taken as comments` });
  }
  return { lines, odd };
}

/** Splits a value into words: `a b c` -> a, b, c. */
export function words(value: string): string[] {
  return value === '' ? [] : value.split(/[ \t]+/);
}

/** Parses a number like mosquitto 2.0, ignoring trailing characters. Null if there are no digits. */
export function numberOf(value: string): { value: number; exact: boolean } | null {
  const [word = ''] = words(value);
  const found = /^([+-]?)(0[xX][0-9a-fA-F]{1,12}|0[0-7]{0,15}|[1-9]\d{0,14})(.*)$/.exec(word);
  if (found === null) return null;
  const [, sign, digits, rest] = found;
  const size = /^0[0-7]+$/.test(digits) ? Number.parseInt(digits, 8) : Number(digits);
  return { value: sign === '-' ? -size : size, exact: rest === '' };
}

export function flagOf(value: string): boolean | null {
  const [word = ''] = words(value);
  return word === 'true' || word === '1' ? true : word === 'false' || word === '0' ? false : null;
}

/** Sets a key for a line that the file has; by default to the line's text. */
export function carry(line: Line | undefined, block: BlockNode, path: string, value?: NodeValue): void {
  if (line !== undefined) put(block, path, value ?? line.value, line.at);
}

/** Reports a difference for a line that the file has. */
export function tell(line: Line | undefined, report: Report, message: string): void {
  if (line !== undefined) report.change(line.at, line.key, message);
}
