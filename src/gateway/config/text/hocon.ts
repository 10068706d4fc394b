// Parses HOCON text into an unresolved tree; resolve.ts does the rest. Specification:
// https://github.com/lightbend/config/blob/main/HOCON.md. Called by config/load.ts and by itself for includes.
// Synchronous; executes nothing, fetches nothing, opens only files under the main file's folder. Every value keeps
// file, line and column. Unsupported: url() and classpath() includes, includes without an extension. Bounds:
// MAX_FILE_BYTES over all files, MAX_DEPTH levels, MAX_INCLUDES nested files.
import { isAbsolute, resolve as resolvePath } from 'node:path';
import { betweenQuotes } from '../../../core/base/text/user-text.ts';
import { ConfigError, type Position, type Problem, unlessInvalid } from '../problem.ts';
import { Assembly } from './assembly.ts';
import { lostByAssignment, lostRules } from './lost-rules.ts';
import { FORBIDDEN_KEY, formatPath, joinPath, MAX_DEPTH, MAX_KEY, type ScalarNode } from './node.ts';
import { withPastedMark } from './pasted.ts';
import { joinText, layOver, put, type Raw, type RawBlock, type RawList, type RawReference } from './raw.ts';
import { Scanner } from './scanner.ts';

/** Opens included files: null = not found. Throws if a file is forbidden or unreadable. */
export interface IncludeSource {
  /** `path` is absolute; `at` and `key` locate the include. */
  open(path: string, at: Position, key: string): string | null;
  /** The path as it is shown in messages. */
  show(path: string): string;
}

const MAX_INCLUDES = 16;
const NUMBER = /-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?/y;
const WHOLE_NUMBER = /^-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?$/;
/** The colon of an unquoted URL or address is another mistake. */
const ASSIGNMENT = /\+?=|:(?![/\d])/y;
/** A key with the sign that its value follows. */
const NEXT_KEY = /(?:"[^"\n]{0,1000}"|[A-Za-z_][\w.-]{0,1000})[^\S\n]*(?:=|\{|:(?!\/\/))/y;
const NEXT_ITEM = /["{[\w.-]/y;
const INCLUDE = /include(?=[\s"])[^\S\n]*(?="|required\s*\(|file\s*\(|url\s*\(|classpath\s*\()/y;

/** NanoMQ takes a space for a comma. In HOCON, values that stand side by side are joined. */
export interface Commas {
  readonly optional: boolean;
  /** Set by the parser if one was left out. */
  leftOut: boolean;
}

/**
 * Parses the text of the file at `path` (absolute) and its includes. Throws ConfigError at the first error; suspicious
 * but valid input goes to `warnings`.
 */
export function parseHocon(
  text: string,
  path: string,
  source: IncludeSource,
  warnings: Problem[],
  commas?: Commas,
  assembly = new Assembly(),
): RawBlock {
  return new Parser(text, path, { source, warnings, commas, assembly }, [], [], 0).parseRoot();
}

/** Parses a key path as in `--set`: `a."b.c".d` -> [a, b.c, d]; null if invalid. */
export function parsePath(text: string): string[] | null {
  const source: IncludeSource = { open: () => null, show: () => '' };
  const parser = new Parser(text, '', { source, warnings: [], assembly: new Assembly() }, [], [], 0);
  return unlessInvalid(() => parser.parseWholePath());
}

/** State shared by the parsers of a file and its includes. */
interface Reading {
  readonly source: IncludeSource;
  readonly warnings: Problem[];
  readonly commas?: Commas;
  readonly assembly: Assembly;
}

class Parser extends Scanner {
  private readonly path: string;
  private readonly reading: Reading;
  /** Files being read, to detect include cycles. */
  private readonly stack: readonly string[];
  private readonly prefix: readonly string[];
  private depth: number;
  /** The current key path from the root of the main file. */
  private readonly keys: string[];
  /** The texts of its first levels. Thousands of values below one long path share them. */
  private readonly keyTexts: string[] = [];
  /** Where the last value ended without a comma or a new line. */
  private gapAt = -1;
  /** From then on, an assignment can replace the rules of another file. */
  private hasIncluded = false;

  constructor(
    text: string,
    path: string,
    reading: Reading,
    stack: readonly string[],
    prefix: readonly string[],
    depth: number,
  ) {
    super(text, reading.source.show(path));
    this.path = path;
    this.reading = reading;
    this.stack = [...stack, path];
    this.prefix = prefix;
    this.keys = [...prefix];
    this.depth = depth;
  }

  parseRoot(): RawBlock {
    try {
      return this.parseDocument();
    } catch (error) {
      throw withPastedMark(error, this.text, this.here().file);
    }
  }

  private parseDocument(): RawBlock {
    this.skipBlank();
    const block: RawBlock = { kind: 'block', fields: new Map(), at: this.here() };
    if (this.peek() === '[') this.fail(`the file must be a block of keys, not a list${this.keyAdvice()}`);
    if (this.peek() === '{') {
      this.pos++;
      this.parseFields(block, '}');
      this.skipBlank();
      if (this.pos < this.text.length) this.fail(`nothing may follow the last brace, found ${this.found()}`);
      return block;
    }
    this.parseFields(block, '');
    return block;
  }

  parseWholePath(): string[] {
    const path = this.parseKey();
    if (this.pos < this.text.length) this.fail('not a key path');
    return path;
  }

  // --- blocks
  // -------------------------------------------------------------------------------------------------------------

  /** Reads fields up to `end` ("}" or the end of the text), which is consumed. */
  private parseFields(block: RawBlock, end: '}' | ''): void {
    this.enter();
    const opened = this.here();
    for (;;) {
      this.skipBlank();
      const c = this.peek();
      if (c === '' && end === '') break;
      if (c === '') this.failAt(opened, 'this brace is never closed');
      if (c === '}') {
        if (end === '') this.fail('a closing brace without an opening one');
        this.pos++;
        break;
      }
      if (c === ',') this.fail('a comma without a value before it');
      if (!this.tryInclude(block)) this.parseField(block);
      this.parseSeparator(end === '}' ? '}' : '');
    }
    this.depth--;
  }

  private parseField(block: RawBlock): void {
    const at = this.here();
    const from = this.pos;
    const path = this.parseKey();
    if (!this.text.slice(from, this.pos).includes('"')) for (const name of path) this.warnOfQuotes(name, at);
    this.depth += path.length - 1;
    if (this.depth > MAX_DEPTH) this.failAt(at, `more than ${MAX_DEPTH} levels`);
    this.keys.push(...path);
    const isCut = this.atComment() && !/[\s"]/.test(this.text[this.pos - 1]);
    this.skipBlank();
    const c = this.peek();
    let append = false;
    if (c === '+' && this.text[this.pos + 1] === '=') {
      append = true;
      this.pos += 2;
    } else if (c === '=' || c === ':') this.pos++;
    else if (c !== '{' && isCut) this.failAt(at, 'a comment begins inside this name; put the name in quotes');
    else if (c !== '{' && this.line > at.line) this.failWithoutValue(at);
    else if (c !== '{')
      this.fail(`"=", ":" or "{" expected after ${formatPath(path)}, found ${this.found()}${this.keyAdvice()}`);
    const value = this.parseAssigned(at);
    const { assembly, warnings } = this.reading;
    if (value.kind !== 'scalar' && value.kind !== 'block') assembly.writtenKeys.set(value, path);
    if (this.hasIncluded && !append && value.kind !== 'scalar') {
      const above = this.keys.slice(0, -path.length);
      for (const lost of lostByAssignment(block, path, { entries: [value], at }, assembly, above)) warnings.push(lost);
    }
    put(block, path, append ? this.appendTo(value, at) : value, at, assembly);
    this.keys.length -= path.length;
    this.keyTexts.length = Math.min(this.keyTexts.length, this.keys.length);
    this.depth -= path.length - 1;
  }

  /** The current key path, for messages. */
  private keyText(): string {
    const { keys, keyTexts } = this;
    while (keyTexts.length < keys.length) keyTexts.push(joinPath(keyTexts.at(-1) ?? '', keys[keyTexts.length]));
    return keyTexts.at(-1) ?? '';
  }

  /** The value of the key at `at`. It may begin on a later line, so a forgotten one makes the next key look like it. */
  private parseAssigned(at: Position): Raw {
    const { line } = this;
    this.skipBlank();
    if (['', '}', ','].includes(this.peek())) this.failWithoutValue(at);
    if (this.line === line) return this.parseValue(NEXT_KEY);
    if (this.sees(INCLUDE)) {
      const message = 'has no value on its line, so the include below is taken as its text';
      this.reading.warnings.push({ at, key: this.keyText(), message });
    }
    const value = this.parseValue(NEXT_KEY);
    const isNamedBlock =
      value.kind === 'concat' && value.parts[0].kind === 'scalar' && value.parts.at(-1)?.kind === 'block';
    if (isNamedBlock || (value.kind === 'scalar' && this.sees(ASSIGNMENT))) this.failWithoutValue(at);
    return value;
  }

  private failWithoutValue(at: Position): never {
    throw new ConfigError([{ at, key: this.keyText(), message: 'has no value; write "" for an empty text' }]);
  }

  /** a += v stands for a = ${?a} [v]. */
  private appendTo(value: Raw, at: Position): Raw {
    const key = this.keyText();
    const own = this.keys.slice();
    const before: RawReference = { kind: 'reference', path: own, name: '', optional: true, prefix: [], key, at };
    const added: RawList = { kind: 'list', items: [value], at };
    return { kind: 'concat', parts: [before, added], added, key, at };
  }

  /** A path expression: quoted and unquoted pieces, split at dots outside quotes. */
  private parseKey(): string[] {
    const at = this.here();
    const path: string[] = [];
    let part = '';
    let hasPart = false;
    for (;;) {
      if (part.length > MAX_KEY) this.failAt(at, `a name of more than ${MAX_KEY} characters`);
      const c = this.peek();
      if (c === '"') {
        part += this.parseString();
        hasPart = true;
        continue;
      }
      const blanks = this.skipSpaces();
      if (blanks !== '') {
        const next = this.peek();
        const goesOn = next !== '' && next !== '\n' && !'=:{+#}],['.includes(next) && !this.atComment();
        if (goesOn && (hasPart || part !== '')) part += blanks;
        continue;
      }
      const run = this.matchRun();
      if (run === '') break;
      const pieces = run.split('.', MAX_DEPTH + 2);
      for (let i = 0; i < pieces.length; i++) {
        if (i > 0) {
          if (part === '' && !hasPart) this.failAt(at, 'a dot without a name before it');
          path.push(part);
          part = '';
          hasPart = false;
        }
        part += pieces[i];
      }
    }
    if (part === '' && !hasPart) {
      this.failAt(
        path.length > 0 ? at : this.here(),
        path.length > 0 ? 'a dot without a name after it' : `a key expected, found ${this.found()}${this.keyAdvice()}`,
      );
    }
    path.push(part);
    if (path.some((name) => name.length > MAX_KEY)) this.failAt(at, `a name of more than ${MAX_KEY} characters`);
    if (path.includes(FORBIDDEN_KEY)) {
      throw new ConfigError([{ at, key: formatPath([...this.keys, ...path]), message: 'this name cannot be used' }]);
    }
    return path;
  }

  /** After a member, expects a newline, one comma or the end of the block. */
  private parseSeparator(end: '}' | ']' | ''): void {
    if (this.pos === this.gapAt) return;
    const before = this.line;
    this.skipBlank();
    const c = this.peek();
    if (c === ',') {
      this.pos++;
      this.skipBlank();
      if (this.peek() === ',') this.fail('two commas without a value between them');
      return;
    }
    if (c === '' || c === end || this.line > before) return;
    this.fail(this.unexpected());
  }

  // --- values
  // -------------------------------------------------------------------------------------------------------------

  /** @param next what the following member looks like */
  private parseValue(next: RegExp): Raw {
    const at = this.here();
    const from = this.pos;
    const parts: Raw[] = [];
    for (;;) {
      const blanks = this.skipSpaces();
      const partAt = this.here();
      if (this.endsWithoutComma(parts.at(-1), blanks, next)) break;
      const part = this.parsePart();
      if (part === null) break;
      this.reading.assembly.count(partAt);
      if (part.kind === 'block') this.reading.assembly.countBlock(partAt);
      if (blanks !== '' && parts.length > 0) {
        parts.push({ kind: 'scalar', value: blanks, text: blanks, quoted: false, at: partAt });
      }
      parts.push(part);
    }
    if (parts.length === 0) this.fail(`a value expected, found ${this.found()}${this.valueAdvice()}`);
    const value = parts.length === 1 ? parts[0] : joinText(parts, at);
    if (value?.kind === 'scalar' && this.text[from] !== '"') this.warnOfQuotes(value.text, at);
    return value ?? { kind: 'concat', parts, key: this.keyText(), at };
  }

  private endsWithoutComma(last: Raw | undefined, blanks: string, next: RegExp): boolean {
    const { commas, warnings } = this.reading;
    if (last === undefined || last.kind === 'reference') return false;
    const twoTexts = last.kind === 'scalar' && last.quoted && this.peek() === '"';
    if (blanks === '' && last.kind === 'scalar' && !twoTexts) return false;
    if (!this.sees(next)) return false;
    const problem = { at: this.here(), key: this.keyText() };
    if (commas?.optional !== true) {
      if (twoTexts)
        warnings.push({ ...problem, message: 'without a comma between them, these two texts are joined into one' });
      return false;
    }
    warnings.push({ ...problem, message: 'a comma or a new line is missing here; NanoMQ takes a space for it' });
    commas.leftOut = true;
    this.gapAt = this.pos;
    return true;
  }

  /** In HOCON, single and curly quotes are ordinary characters. */
  private warnOfQuotes(unquoted: string, at: Position): void {
    if (betweenQuotes(unquoted) === null) return;
    const message = 'these quotes are part of the text; write "straight double quotes"';
    this.reading.warnings.push({ at, key: this.keyText(), message });
  }

  private parsePart(): Raw | null {
    const at = this.here();
    switch (this.peek()) {
      case '{': {
        const block: RawBlock = { kind: 'block', fields: new Map(), at };
        this.pos++;
        this.parseFields(block, '}');
        return block;
      }
      case '[':
        return this.parseList(at);
      case '"': {
        const value = this.parseString();
        return { kind: 'scalar', value, text: value, quoted: true, at };
      }
      case '$':
        return this.parseReference(at);
      default:
        return this.parseUnquoted(at);
    }
  }

  private parseUnquoted(at: Position): ScalarNode | null {
    if (this.atComment()) return null;
    let text = this.match(NUMBER);
    text += this.matchRun();
    if (text === '') return null;
    if (this.atComment()) {
      const message = 'a comment begins inside this value and cuts it; put the value in quotes';
      this.reading.warnings.push({ at, key: this.keyText(), message });
    }
    return { kind: 'scalar', value: plainValue(text), text, quoted: false, at };
  }

  private parseList(at: Position): RawList {
    const items: Raw[] = [];
    this.pos++;
    this.enter();
    for (;;) {
      this.skipBlank();
      const c = this.peek();
      if (c === '') this.failAt(at, 'this bracket is never closed');
      if (c === ']') break;
      if (c === ',') this.fail('a comma without a value before it');
      const value = this.parseValue(NEXT_ITEM);
      if (value.kind === 'concat' && value.parts.filter((part) => part.kind === 'block').length > 1) {
        // HOCON merges them into one element, NanoMQ sees two: an error is better than silently losing a rule.
        this.failAt(value.at, 'two blocks side by side in a list: put a comma or a new line between them');
      }
      items.push(value);
      this.parseSeparator(']');
    }
    this.pos++;
    this.depth--;
    return { kind: 'list', items, at };
  }

  private parseReference(at: Position): RawReference {
    if (this.text[this.pos + 1] !== '{') this.fail('"$" must be followed by "{"; put the value in quotes');
    this.pos += 2;
    const optional = this.peek() === '?';
    if (optional) this.pos++;
    const from = this.pos;
    const path = this.parseKey();
    const name = this.text.slice(from, this.pos).trim();
    if (this.peek() !== '}') this.failAt(at, 'this ${ has no closing brace');
    this.pos++;
    return { kind: 'reference', path, name, optional, prefix: this.prefix, key: this.keyText(), at };
  }

  // --- includes
  // -----------------------------------------------------------------------------------------------------------

  private tryInclude(block: RawBlock): boolean {
    const at = this.here();
    if (this.match(INCLUDE) === '') return false;
    let closing = 0;
    let required = false;
    for (let word = this.includeWord(); word !== ''; word = this.includeWord()) {
      if (word === 'required') required = true;
      else if (word !== 'file') this.failAt(at, `include ${word}() is not supported, only files`);
      closing++;
    }
    if (this.peek() !== '"') this.fail('the name of a file in quotes expected');
    const name = this.parseString();
    for (; closing > 0; closing--) {
      this.skipBlank();
      if (this.peek() !== ')') this.fail('")" expected');
      this.pos++;
    }
    this.include(block, name, required, at);
    return true;
  }

  private includeWord(): string {
    const word = /[a-z]+(?=\s*\()/y;
    word.lastIndex = this.pos;
    const found = word.exec(this.text)?.[0] ?? '';
    if (found === '') return '';
    this.pos += found.length;
    this.skipBlank();
    this.pos++;
    this.skipBlank();
    return found;
  }

  private include(block: RawBlock, name: string, required: boolean, at: Position): void {
    const path = isAbsolute(name) ? name : resolvePath(this.path, '..', name);
    const key = 'include';
    if (this.stack.includes(path)) throw new ConfigError([{ at, key, message: `${name} includes itself` }]);
    if (this.stack.length >= MAX_INCLUDES) {
      throw new ConfigError([{ at, key, message: `more than ${MAX_INCLUDES} files include each other` }]);
    }
    const text = this.reading.source.open(path, at, key);
    if (text === null) {
      // Here a missing file is always an error: a typo could drop users and rights and leave the gateway open.
      const must = required || ['auth', 'authorization', 'listeners'].includes(this.keys[0]);
      const problem = { at, key, message: `there is no file ${name}` };
      if (must) throw new ConfigError([problem]);
      this.reading.warnings.push({ ...problem, message: `${problem.message}, nothing is included` });
      return;
    }
    const inner = new Parser(text, path, this.reading, this.stack, this.keys.slice(), this.depth).parseRoot();
    for (const warning of lostRules(block, inner, this.reading.assembly, this.keys))
      this.reading.warnings.push(warning);
    this.hasIncluded = true;
    layOver(block, inner, this.reading.assembly);
  }

  private enter(): void {
    if (++this.depth > MAX_DEPTH) this.fail(`more than ${MAX_DEPTH} levels`);
  }
}

function plainValue(text: string): string | number | boolean | null {
  if (text === 'true') return true;
  if (text === 'false') return false;
  if (text === 'null') return null;
  return WHOLE_NUMBER.test(text) ? Number(text) : text;
}
