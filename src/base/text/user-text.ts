// Decodes the text files that users write: configurations, users, rights, keys, secrets, JSON. Every reader of such a
// file calls this first, so all formats accept the same encodings and line ends. Bytes that are not UTF-8 are marked,
// not guessed: a parser skips the marks in comments and refuses them anywhere else. Pure.
import { isUtf8 } from 'node:buffer';

/** Stands for bytes that are not UTF-8. A lone surrogate, so no decoded text contains it otherwise. */
const UNDECODABLE = '\udcff';
/** Under the flag u, this does not match the second half of a pair. */
const UNDECODABLE_PATTERN = /\udcff/u;

/** What to tell the user about such bytes. */
export const NOT_UTF8 = 'not UTF-8 text; save the file as UTF-8';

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

/**
 * The text of a file in UTF-8 or UTF-16, with LF line ends and without byte order marks. Line numbers are those that
 * an editor shows.
 */
export function decodeText(bytes: Uint8Array): string {
  return plainLines(decode(bytes));
}

/** A password or token from a file: all of its text but a byte order mark and the line ends after it. */
export function decodeSecret(bytes: Uint8Array): string {
  return decode(bytes)
    .replace(/^\ufeff/, '')
    .replace(/(?<![\r\n])[\r\n]+$/, '')
    .replace(/\udcff/gu, '\ufffd');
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

/** The byte order of UTF-16 text, by its mark or by an ASCII character at its start; null for other text. */
export function utf16Order(bytes: Uint8Array): 'le' | 'be' | null {
  if (bytes.length < 2 || bytes.length % 2 !== 0) return null;
  const [first, second] = bytes;
  if (first === 0xff && second === 0xfe) return 'le';
  if (first === 0xfe && second === 0xff) return 'be';
  if (bytes.length < 4) return null;
  if (first !== 0 && second === 0 && bytes[3] === 0) return 'le';
  return first === 0 && second !== 0 && bytes[2] === 0 ? 'be' : null;
}

export function hasByteOrderMark(bytes: Uint8Array): boolean {
  return decode(bytes.subarray(0, 4)).startsWith('\ufeff');
}

function decode(bytes: Uint8Array): string {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  const order = utf16Order(buffer);
  if (order !== null) {
    const little = order === 'le' ? buffer : Buffer.from(buffer).swap16();
    return little.toString('utf16le').replace(/\p{Surrogate}/gu, UNDECODABLE);
  }
  const text = buffer.toString('utf8');
  return isUtf8(buffer) ? text : text.replaceAll('\ufffd', UNDECODABLE);
}

/** The index of the first character of decodeText() that stands for bytes that are not UTF-8, or -1. */
export function undecodableAt(text: string): number {
  return text.search(UNDECODABLE_PATTERN);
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

/** A syntax error in a user's JSON. The message has no part of the text, which may hold secrets. */
export class JsonTextError extends Error {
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

/** Parses decoded text as JSON. Throws JsonTextError. */
export function parseJsonText(text: string): unknown {
  const undecodable = undecodableAt(text);
  if (undecodable >= 0) throw new JsonTextError(text, undecodable, NOT_UTF8);
  try {
    return JSON.parse(text);
  } catch {
    throw new JsonTextError(text, jsonErrorIndex(text), 'not valid JSON');
  }
}

/** What other languages write where JSON has something else. */
const JSON_MISTAKES: readonly (readonly [RegExp, string])[] = [
  [/^-?(?:nan|inf)/i, 'JSON has no NaN and no Infinity; write null'],
  [/^(?:True|False|None)/, 'JSON spells these true, false and null'],
  [/^'/, 'JSON needs double quotes'],
  [/^$/, 'the text ends too early'],
];

/** Where and why JSON.parse() refuses a text. Shows at most one character of it. */
export function jsonProblem(text: string): string {
  const index = jsonErrorIndex(text);
  const { line, column } = new JsonTextError(text, index, '');
  const rest = text.slice(index, index + 8);
  const found = /^[!-~]/.test(rest) ? rest[0] : `U+${rest.codePointAt(0)?.toString(16).toUpperCase().padStart(4, '0')}`;
  const cause = JSON_MISTAKES.find(([pattern]) => pattern.test(rest))?.[1] ?? `unexpected character ${found}`;
  return `not valid JSON at ${line > 1 ? `line ${line}, ` : ''}column ${column}: ${cause}`;
}

const JSON_BLANKS = /[ \t\n\r]*/y;
const JSON_WORD = /true|false|null|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?/y;
// biome-ignore lint/suspicious/noControlCharactersInRegex: RFC 8259 forbids them in strings
const JSON_STRING_PART = /[^"\\\u0000-\u001f]+|\\["\\/bfnrt]|\\u[0-9a-fA-F]{4}/y;

/** Where invalid JSON stops following RFC 8259. JSON.parse() gives no position for an unexpected token. */
function jsonErrorIndex(text: string): number {
  let at = 0;
  const skip = (pattern: RegExp): boolean => {
    pattern.lastIndex = at;
    if (!pattern.test(text)) return false;
    at = pattern.lastIndex;
    return true;
  };
  const take = (character: string): boolean => {
    skip(JSON_BLANKS);
    if (text[at] !== character) return false;
    at++;
    return true;
  };
  const restOfString = (): boolean => {
    while (skip(JSON_STRING_PART)) {}
    if (text[at] !== '"') return false;
    at++;
    return true;
  };
  const closers: string[] = [];
  for (;;) {
    if (closers.at(-1) === '}' && !(take('"') && restOfString() && take(':'))) return at;
    const closer = take('{') ? '}' : take('[') ? ']' : null;
    if (closer !== null && !take(closer)) {
      closers.push(closer);
      continue;
    }
    if (closer === null && !(take('"') ? restOfString() : skip(JSON_WORD))) return at;
    while (closers.length > 0 && take(closers[closers.length - 1])) closers.pop();
    skip(JSON_BLANKS);
    if (closers.length === 0 || !take(',')) return at;
  }
}
