// Decodes the text files that users write: configurations, users, rights, keys, secrets, JSON. Every reader of such a
// file calls this first, so all formats accept the same encodings and line ends: UTF-8, or UTF-16 with a byte order
// mark. Other bytes become U+FFFD. Pure. Source: the WHATWG Encoding Standard, "decode".
import { isUtf8 } from 'node:buffer';
import { legacyHookDecode } from '@exodus/bytes/encoding-lite.js';

/** What to tell the user about such bytes. */
export const NOT_UTF8 = 'not UTF-8 text; save the file as UTF-8';
export const HAS_NUL =
  'has a NUL character: the file is damaged, or in UTF-16 without a byte order mark; save it as UTF-8';

/** Group 1 is a comment. Strings are matched too, because a # inside them begins none. */
const COMMENTS = {
  hocon: /"""[\s\S]*?(?:"{3,}|$)|"[^"\\\n]*(?:\\.[^"\\\n]*)*"?|((?:#|\/\/)[^\n]*)/g,
  toml: /"""(?:\\[\s\S]|[^\\])*?(?:"{3,}|$)|'''[\s\S]*?(?:'{3,}|$)|"[^"\\\n]*(?:\\.[^"\\\n]*)*"?|'[^'\n]*'?|(#[^\n]*)/g,
  /** Only a whole line can be a comment, as in mosquitto's files. */
  lines: /(?<=^|\n)([^\S\n]*(?:#|\/\/)[^\n]*)/g,
  json: null,
} as const;

export type Syntax = keyof typeof COMMENTS;

/** Spaces that word processors, web pages and input methods put where a plain one is meant. */
const ODD_SPACES = '\u0085\u00a0\u1680\u2000-\u200a\u2028\u2029\u202f\u205f\u3000';
/** Characters without width. The joiners U+200C and U+200D are left out: Persian and emoji need them. */
const INVISIBLES = '\u00ad\u200b\u200e\u200f\u202a-\u202e\u2060\u2066-\u2069\ufeff';
const ODD_SPACE = new RegExp(`[${ODD_SPACES}]`, 'g');
const INVISIBLE = new RegExp(`[${INVISIBLES}]`, 'g');
const ODD = new RegExp(`[${ODD_SPACES}${INVISIBLES}]`);
const ODD_IN_VALUE = new RegExp(`[${INVISIBLES}]|^[${ODD_SPACES}]|[${ODD_SPACES}]$`);
/** In a string, which the build escapes: one such character in a literal pattern doubles the memory of the bundle. */
const QUOTES = '"\'`´‘’‚“”„«»‹›';
const QUOTED = new RegExp(`^[${QUOTES}](.*)[${QUOTES}]$`, 's');

/** A mistake in a user's file. The message has no part of the text, which may hold secrets. */
export class TextError extends Error {
  readonly line: number;
  readonly column: number;
  readonly reason: string;

  constructor(text: string, index: number, reason: string) {
    const before = text.slice(0, index).split('\n');
    const column = before[before.length - 1].length + 1;
    super(`line ${before.length}, column ${column}: ${reason}`);
    this.line = before.length;
    this.column = column;
    this.reason = reason;
  }
}

/** The text of a file, with LF line ends and without byte order marks. Line numbers are those that an editor shows. */
export function decodeText(bytes: Uint8Array): string {
  return plainLines(legacyHookDecode(bytes));
}

/**
 * Like decodeText(), for a file that has names or topics. Only its comments may be in another encoding: a deny rule for
 * a topic that was not decoded would deny nothing. Throws TextError.
 */
export function decodeFile(bytes: Uint8Array, syntax: Syntax): string {
  const text = unlessNul(decodeText(bytes));
  // In valid UTF-8, U+FFFD is a character like any other, and the gateway stores it in the names that it is given.
  const replacedAt = isUtf8(bytes) ? -1 : withoutComments(text, syntax).indexOf('\ufffd');
  if (replacedAt >= 0) throw new TextError(text, replacedAt, NOT_UTF8);
  return text;
}

/** Blanks take their place, so that everything else keeps its index. */
function unlessNul(text: string): string {
  if (text.includes('\0')) throw new TextError(text, text.indexOf('\0'), HAS_NUL);
  return text;
}

function withoutComments(text: string, syntax: Syntax): string {
  const pattern = COMMENTS[syntax];
  return pattern === null
    ? text
    : text.replace(pattern, (found, comment) => (comment ? ' '.repeat(found.length) : found));
}

/** A password or token from a file, without a byte order mark, its line end and blank last lines. Throws TextError. */
export function decodeSecret(bytes: Uint8Array): string {
  const text = unlessNul(legacyHookDecode(bytes));
  const start = text.trimEnd();
  // Spaces at the end of the secret's own line belong to it.
  return start + text.slice(start.length).split(/[\r\n]/, 1)[0];
}

/**
 * Turns CRLF and CR into LF. Removes byte order marks, which joined files also have at the start of later lines, and
 * the end-of-file character of DOS.
 */
export function plainLines(text: string): string {
  // CR CR LF is what a second conversion to CRLF leaves.
  const lines = text.replace(/\r\r?\n|\r/g, '\n').replace(/(?<=^|\n)\ufeff+/g, '');
  return lines.endsWith('\u001a') ? lines.slice(0, -1) : lines;
}

/** Names the first odd space or invisible character, e.g. "U+00A0"; null if there is none. */
export function oddCharacter(text: string): string | null {
  return nameOf(ODD.exec(text));
}

/** Like oddCharacter(), but accepts odd spaces between words, where they may be meant. */
export function oddCharacterInValue(text: string): string | null {
  return nameOf(ODD_IN_VALUE.exec(text));
}

function nameOf(found: RegExpExecArray | null): string | null {
  return found === null ? null : `U+${found[0].charCodeAt(0).toString(16).toUpperCase().padStart(4, '0')}`;
}

/** The text as it looks: odd spaces become plain ones, invisible characters are removed. */
export function asItLooks(text: string): string {
  return text.replace(ODD_SPACE, ' ').replace(INVISIBLE, '');
}

/** The text between quotes of any kind; null if it is not in quotes. */
export function betweenQuotes(text: string): string | null {
  return QUOTED.exec(text)?.[1] ?? null;
}
