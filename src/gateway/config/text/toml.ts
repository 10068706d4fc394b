// Parses TOML with @iarna/toml and adds source positions, which that package lacks. Format: https://toml.io, 1.0.
// The package is loaded here, only for .toml files. The finder runs first: the package reads only as far as the finder
// got, and keys inherited by every object (constructor, toString) are renamed beforehand, because the package would
// write the table [constructor] into Object itself. Sources: the package's error has 0-based `line` and `col`; `col`
// can be up to two past the end of the line.
import { createRequire } from 'node:module';
import { plainLines } from '../../../core/base/text/user-text.ts';
import { ConfigError, type Position, syntaxError } from '../problem.ts';
import { Assembly } from './assembly.ts';
import { type BlockNode, FORBIDDEN_KEY, MAX_DEPTH, MAX_KEY, type Member, type Node } from './node.ts';
import { markIn, withPastedMark } from './pasted.ts';
import { tomlAdvice } from './toml-advice.ts';

interface TomlPackage {
  parse(text: string): unknown;
}

/** The source position of a table key or list element, and of its children. */
interface Spot {
  at: Position;
  readonly keys: Map<string, Spot>;
  readonly items: Spot[];
  /** The value is written as 0o660. */
  isOctal?: boolean;
}

/** Throws ConfigError with the position of the first error. */
export function parseToml(text: string, file: string, assembly = new Assembly()): BlockNode {
  const lines = plainLines(text);
  const finder = new Finder(lines, file, assembly);
  try {
    const root = finder.find();
    const value = parse(finder.safeText(), file);
    const node = finder.finished ? convert(value, root, 0) : null;
    if (node?.kind === 'block') return node;
    throw syntaxError(finder.here(), 'not TOML');
  } catch (error) {
    throw withPastedMark(error, lines, file);
  }
}

/** Prefix for names inherited from Object.prototype; a private-use character that no key starts with by chance. */
const MARK = '\ue000';

function isInherited(key: string): boolean {
  return key in Object.prototype;
}

/**
 * Loaded on the first .toml file. The bundle has `require` and includes the package; source files have no `require`.
 */
function tomlPackage(): TomlPackage {
  if (typeof require === 'function') return require('@iarna/toml') as TomlPackage;
  return createRequire(import.meta.url)('@iarna/toml') as TomlPackage;
}

function parse(text: string, file: string): unknown {
  try {
    return tomlPackage().parse(text);
  } catch (error) {
    const { line, col, message } = error as { line?: number; col?: number; message?: string };
    const row = Math.max(0, line ?? 0);
    const written = text.split('\n')[row] ?? '';
    const column = Math.min(Math.max(0, col ?? 0), written.length) + 1;
    const first = (message ?? 'not TOML').split('\n')[0].replace(/ at row \d+, col \d+, pos \d+:?$/, '');
    const table = text.split('\n', row).findLast((line) => line.trimStart().startsWith('[')) ?? '';
    const advice = markIn(written) === null ? tomlAdvice(written, first, table) : null;
    throw syntaxError({ file, line: row + 1, column }, `TOML: ${advice ?? withCharacter(first, written, column)}`);
  }
}

/** The package gives the number of the character that it stopped at, or nothing. A letter could be part of a secret. */
function withCharacter(message: string, line: string, column: number): string {
  const code = /^Unknown character "(\d+)"$/.exec(message)?.[1];
  if (code !== undefined) return `unexpected character "${String.fromCodePoint(Number(code))}"`;
  const [found = ''] = line.slice(column - 1, column + 1);
  return /character/i.test(message) && /[\p{P}\p{S}]/u.test(found) ? `${message}; found "${found}"` : message;
}

function convert(value: unknown, spot: Spot, depth: number): Node {
  const at = spot.at;
  if (depth > MAX_DEPTH) throw syntaxError(at, `more than ${MAX_DEPTH} levels`);
  if (Array.isArray(value)) {
    return { kind: 'list', items: value.map((item, i) => convert(item, spot.items[i] ?? nowhere(at), depth + 1)), at };
  }
  if (value instanceof Date) return scalar(value.toISOString(), at);
  if (typeof value === 'object' && value !== null) return table(value, spot, depth);
  if (typeof value === 'bigint') return scalar(String(value), at, false);
  if (typeof value === 'number' || typeof value === 'boolean') {
    return { kind: 'scalar', value, text: String(value), quoted: false, at };
  }
  const text = String(value);
  if (/\p{Surrogate}/u.test(text)) {
    throw syntaxError(at, 'this string contains half of a surrogate pair');
  }
  return scalar(text, at);
}

/** Keeps keys in file order: a JavaScript object would put numeric names first. */
function table(value: object, spot: Spot, depth: number): BlockNode {
  const fields = new Map<string, Member>();
  const given = Object.keys(value).map((name) =>
    name.startsWith(MARK) && isInherited(name.slice(1)) ? name.slice(1) : name,
  );
  const names = new Set([...spot.keys.keys(), ...given]);
  for (const name of names) {
    const inner = Object.getOwnPropertyDescriptor(value, isInherited(name) ? MARK + name : name)?.value;
    if (inner === undefined) continue;
    const place = spot.keys.get(name) ?? nowhere(spot.at);
    // Permissions are read as octal digits, so the number 0o660 would become the mode 432.
    const meant = place.isOctal && name.endsWith('mode') ? inner.toString(8).padStart(4, '0') : inner;
    fields.set(name, { at: place.at, value: convert(meant, place, depth + 1) });
  }
  return { kind: 'block', fields, at: spot.at };
}

function scalar(text: string, at: Position, quoted = true): Node {
  return { kind: 'scalar', value: text, text, quoted, at };
}

function nowhere(at: Position): Spot {
  return { at, keys: new Map(), items: [] };
}

const BARE = /[A-Za-z0-9_-]+/y;
// Repeat only plain character classes: anything else uses the regex stack, which long input would overflow.
const BASIC_PLAIN = /[^"\\\n]+/y;
const BLANKS = /[ \t\r]+/y;
const SPACE = /\s+/y;
const COMMENT = /#[^\n]*/y;
const PLAIN_VALUE = /[^,\]}\n#]+/y;

class Finder {
  private readonly text: string;
  private readonly file: string;
  private readonly root: Spot;
  private pos = 0;
  private line = 1;
  private lineStart = 0;
  private lineEnd: number;
  /** Keys to rename: their range and replacement. */
  private readonly renamed: { readonly from: number; readonly to: number; readonly text: string }[] = [];
  private readonly assembly: Assembly;
  /** Whether the whole text was scanned. */
  finished = false;

  constructor(text: string, file: string, assembly: Assembly) {
    this.assembly = assembly;
    this.text = text;
    this.file = file;
    this.root = nowhere({ file, line: 1, column: 1 });
    this.lineEnd = this.endOfLine();
  }

  find(): Spot {
    let table = this.root;
    for (;;) {
      this.skipSpace();
      if (this.pos >= this.text.length) {
        this.finished = true;
        break;
      }
      const before = this.pos;
      if (this.text[this.pos] === '[') table = this.header() ?? table;
      else this.pair(table, 0);
      if (this.pos === before) break;
    }
    return this.root;
  }

  /** The package's input: the text up to where the finder stopped, with some keys renamed. */
  safeText(): string {
    let out = '';
    let done = 0;
    for (const { from, to, text } of this.renamed) {
      out += this.text.slice(done, from) + text;
      done = to;
    }
    const end = this.finished ? this.text.length : this.text.indexOf('\n', this.pos);
    return out + this.text.slice(done, end < 0 ? undefined : end);
  }

  private header(): Spot | null {
    const double = this.text.startsWith('[[', this.pos);
    this.pos += double ? 2 : 1;
    const at = this.here();
    const path = this.path();
    if (path === null) return null;
    this.match(BLANKS);
    this.pos += double ? 2 : 1;
    let spot = this.root;
    for (const key of path.slice(0, -1)) spot = last(this.enter(spot, key, at));
    const end = this.enter(spot, path[path.length - 1], at);
    if (!double) return last(end);
    end.items.push(this.spotAt(at));
    return last(end);
  }

  /** key = value. */
  private pair(table: Spot, depth: number): void {
    const at = this.here();
    const path = this.path();
    if (path === null) return;
    this.match(BLANKS);
    if (this.text[this.pos] !== '=') return;
    this.pos++;
    this.match(BLANKS);
    let spot = table;
    for (const key of path) spot = this.enter(spot, key, at);
    this.value(spot, depth);
  }

  private value(spot: Spot, depth: number): void {
    spot.at = this.here();
    const c = this.text[this.pos];
    if (depth > MAX_DEPTH) throw syntaxError(spot.at, `more than ${MAX_DEPTH} levels`);
    if (c === '[') {
      this.members(']', () => {
        const item = this.spotAt(this.here());
        spot.items.push(item);
        this.value(item, depth + 1);
      });
    } else if (c === '{') this.members('}', () => this.pair(spot, depth + 1));
    else if (c === '"' || c === "'") this.quoted(c, true);
    else spot.isOctal = this.match(PLAIN_VALUE).startsWith('0o');
  }

  /** Scans members up to `close`; stops at one it cannot parse. */
  private members(close: ']' | '}', member: () => void): void {
    this.pos++;
    for (;;) {
      this.skipSpace();
      if (this.text[this.pos] === ',') {
        this.pos++;
        continue;
      }
      if (this.text[this.pos] === close || this.pos >= this.text.length) break;
      const before = this.pos;
      member();
      if (this.pos === before) return;
    }
    this.pos++;
  }

  /** a."b c".d, or null when there is no key. */
  private path(): string[] | null {
    const path: string[] = [];
    for (;;) {
      this.match(BLANKS);
      const from = this.pos;
      const at = this.here();
      const c = this.text[this.pos];
      const quoted = c === '"' || c === "'" ? this.quoted(c, false) : '';
      const key = quoted === '' ? this.match(BARE) : c === '"' ? unquoteKey(quoted) : quoted.slice(1, -1);
      if (key === '' && quoted === '') return null;
      if (key.length > MAX_KEY) throw syntaxError(at, `a name of more than ${MAX_KEY} characters`);
      if (key === FORBIDDEN_KEY)
        throw new ConfigError([{ at, key: FORBIDDEN_KEY, message: 'this name cannot be used' }]);
      if (isInherited(key)) this.renamed.push({ from, to: this.pos, text: JSON.stringify(MARK + key) });
      path.push(key);
      if (path.length > MAX_DEPTH) throw syntaxError(at, `more than ${MAX_DEPTH} levels`);
      this.match(BLANKS);
      if (this.text[this.pos] !== '.') return path;
      this.pos++;
    }
  }

  /** Consumes a quoted string; '' if it is unterminated. */
  private quoted(quote: '"' | "'", mayBeLong: boolean): string {
    const from = this.pos;
    const long = mayBeLong && this.text.startsWith(quote.repeat(3), from);
    const close = long ? quote.repeat(3) : quote;
    this.pos += close.length;
    for (;;) {
      if (quote === "'") {
        const end = this.text.indexOf(close, this.pos);
        this.pos = end < 0 ? this.text.length : end;
      } else this.match(BASIC_PLAIN);
      const c = this.text[this.pos];
      if (this.text.startsWith(close, this.pos)) break;
      if (c === undefined || (c === '\n' && !long)) {
        this.pos = from;
        return '';
      }
      this.pos += c === '\\' ? 2 : 1;
    }
    this.pos += close.length;
    while (long && this.text[this.pos] === quote) this.pos++;
    return this.text.slice(from, this.pos);
  }

  /** Skips whitespace, newlines and comments. */
  private skipSpace(): void {
    while (this.match(SPACE) !== '' || this.match(COMMENT) !== '') {}
  }

  private enter(spot: Spot, key: string, at: Position): Spot {
    const known = spot.keys.get(key);
    if (known !== undefined) return known;
    if (spot.keys.size === 0) this.assembly.countBlock(at);
    const made = this.spotAt(at);
    spot.keys.set(key, made);
    return made;
  }

  private spotAt(at: Position): Spot {
    this.assembly.count(at);
    return nowhere(at);
  }

  private match(pattern: RegExp): string {
    pattern.lastIndex = this.pos;
    const found = pattern.exec(this.text)?.[0] ?? '';
    this.pos += found.length;
    return found;
  }

  here(): Position {
    while (this.lineEnd < this.pos) {
      this.line++;
      this.lineStart = this.lineEnd + 1;
      this.lineEnd = this.endOfLine();
    }
    return { file: this.file, line: this.line, column: this.pos - this.lineStart + 1 };
  }

  private endOfLine(): number {
    const end = this.text.indexOf('\n', this.lineStart);
    return end < 0 ? this.text.length : end;
  }
}

/** The element that a header after [[...]] refers to. */
function last(spot: Spot): Spot {
  return spot.items.length > 0 ? spot.items[spot.items.length - 1] : spot;
}

/** Unquotes a TOML basic string. One that is not valid JSON is left as is, so only the package finds that key. */
function unquoteKey(quoted: string): string {
  try {
    const value: unknown = JSON.parse(quoted);
    return typeof value === 'string' ? value : quoted;
  } catch {
    return quoted;
  }
}
