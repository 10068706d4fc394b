// The HOCON scanner: position, whitespace, comments, quoted strings, located errors. hocon.ts builds its grammar on it.
// Lines and columns count from 1, columns in UTF-16 units as in editors. Source: HOCON.md, "Comments", "Whitespace",
// "Multi-line strings"; RFC 8259 section 7 for escapes.

import { type Position, syntaxError } from '../problem.ts';

const BLANKS = /[^\S\n]+/y;
const COMMENT = /(?:#|\/\/)[^\n]*/y;
// Repeat only plain character classes: anything else uses the regex stack, which long input would overflow.
const STRING_PLAIN = /[^"\\\n\r]+/y;
/** Control characters that JSON requires to be escaped; tabs are allowed because NanoMQ's files contain them. */
const CONTROL = /[^\P{Cc}\t\u007f-\u009f]/u;
// Excludes the characters forbidden by HOCON.md, "Unquoted strings". A run also ends at "//".
const RUN = /[^$"{}[\]:=,+#`^?!@*&\\\s/]+/y;
const RESERVED = /[:=+?!@*&^`\\$]/y;
const TOML_HEADER = /\[\[?[a-z][\w."-]*\]/y;
const LONE_SURROGATE = /\p{Surrogate}/u;
const ESCAPES: ReadonlyMap<string, string> = new Map([
  ['"', '"'],
  ['\\', '\\'],
  ['/', '/'],
  ['b', '\b'],
  ['f', '\f'],
  ['n', '\n'],
  ['r', '\r'],
  ['t', '\t'],
]);

export class Scanner {
  protected readonly text: string;
  protected pos = 0;
  /** The current line. */
  protected line = 1;
  private readonly file: string;
  private lineStart = 0;

  /** `file` is the name shown in messages. */
  constructor(text: string, file: string) {
    this.text = text;
    this.file = file;
  }

  peek(): string {
    return this.text[this.pos] ?? '';
  }

  match(pattern: RegExp): string {
    pattern.lastIndex = this.pos;
    const found = pattern.exec(this.text)?.[0] ?? '';
    this.pos += found.length;
    return found;
  }

  /** Whether match() would find something here. */
  sees(pattern: RegExp): boolean {
    pattern.lastIndex = this.pos;
    return pattern.test(this.text);
  }

  atComment(): boolean {
    return this.peek() === '#' || (this.peek() === '/' && this.text[this.pos + 1] === '/');
  }

  /** Unquoted characters up to whitespace, punctuation or a comment. */
  matchRun(): string {
    const from = this.pos;
    for (;;) {
      this.match(RUN);
      if (this.peek() !== '/' || this.atComment()) return this.text.slice(from, this.pos);
      this.pos++;
    }
  }

  /** Skips whitespace within a line and returns it. */
  skipSpaces(): string {
    return this.match(BLANKS);
  }

  /** Skips whitespace, newlines and comments. */
  skipBlank(): void {
    for (;;) {
      this.skipSpaces();
      if (this.peek() === '\n') {
        this.pos++;
        this.newLine(this.pos);
      } else if (this.match(COMMENT) === '') return;
    }
  }

  private newLine(start: number): void {
    this.line++;
    this.lineStart = start;
  }

  here(): Position {
    return { file: this.file, line: this.line, column: this.pos - this.lineStart + 1 };
  }

  found(): string {
    const c = this.text.codePointAt(this.pos);
    if (c === undefined) return 'the end of the file';
    if (c === 10) return 'the end of the line';
    return c < 32 || c === 127 ? 'a control character' : `"${String.fromCodePoint(c)}"`;
  }

  unexpected(): string {
    return `a comma or a new line expected, found ${this.found()}${this.valueAdvice()}`;
  }

  /** The end of a message about the character here, where a value or its end was expected. */
  valueAdvice(): string {
    return this.sees(RESERVED) ? '; a string with this character needs quotes' : '';
  }

  /** Like valueAdvice(), where a key or its end was expected. */
  keyAdvice(): string {
    const isFirst = this.text.slice(this.lineStart, this.pos).trim() === '';
    if (isFirst && this.sees(TOML_HEADER)) return '; this looks like TOML, which only a main file named *.toml may be';
    return this.sees(RESERVED) ? '; a name with this character needs quotes, as in "ops@example.org"' : '';
  }

  fail(message: string): never {
    this.failAt(this.here(), message);
  }

  failAt(at: Position, message: string): never {
    throw syntaxError(at, message);
  }

  parseString(): string {
    const at = this.here();
    if (this.text.startsWith('"""', this.pos)) return this.parseTripleString(at);
    this.pos++;
    let value = '';
    for (;;) {
      const from = this.pos;
      const plain = this.match(STRING_PLAIN);
      const control = plain.search(CONTROL);
      if (control >= 0) {
        this.pos = from + control;
        this.fail('a control character inside quotes; write it as \\u00..');
      }
      value += plain;
      const c = this.peek();
      if (c === '"') break;
      if (c !== '\\') this.failAt(at, 'this string has no closing quote');
      value += this.parseEscape();
    }
    this.pos++;
    if (LONE_SURROGATE.test(value)) this.failAt(at, 'this string contains half of a surrogate pair');
    return value;
  }

  private parseEscape(): string {
    const c = this.text[this.pos + 1] ?? '';
    if (c === 'u') {
      const hex = this.text.slice(this.pos + 2, this.pos + 6);
      if (!/^[0-9a-fA-F]{4}$/.test(hex)) this.fail('\\u needs four hexadecimal digits');
      this.pos += 6;
      return String.fromCharCode(Number.parseInt(hex, 16));
    }
    const value = ESCAPES.get(c);
    if (value === undefined) this.fail('unknown escape; write \\\\ for a backslash');
    this.pos += 2;
    return value;
  }

  /** Verbatim text up to the last three quotes of the first run of three or more. */
  private parseTripleString(at: Position): string {
    const from = this.pos + 3;
    let end = this.text.indexOf('"""', from);
    if (end < 0) this.failAt(at, 'this string has no closing """');
    while (this.text[end + 3] === '"') end++;
    const value = this.text.slice(from, end);
    for (let i = value.indexOf('\n'); i >= 0; i = value.indexOf('\n', i + 1)) this.newLine(from + i + 1);
    this.pos = end + 3;
    return value;
  }
}
