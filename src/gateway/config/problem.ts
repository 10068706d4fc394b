// Configuration problems, their positions, and the error that config/ throws. A message never shows a value that may be
// a secret.
import { errorCode, errorText, GatewayError } from '../../core/base/errors.ts';

/** Where a value was written: 1-based line and column; line 0 for the environment, `--set` and defaults. */
export interface Position {
  readonly file: string;
  readonly line: number;
  readonly column: number;
  /** For the translation of one of NanoMQ's database rules, the key that the file has here. */
  readonly origin?: string;
}

/** One error or warning about a configuration. */
export interface Problem {
  readonly at: Position;
  /** Full key path, `bridges.nng.pub.p.forwards[0].qos`; `syntax` where the text could not be read at all. */
  readonly key: string;
  readonly message: string;
  /** A warning about who gets in, or what they may do. */
  readonly access?: true;
  /** A warning about a block that is switched off and incomplete, so that its name may be misspelt. */
  readonly incomplete?: true;
  /** A warning that would be an error, if the value were not stored data. A change must not add one. */
  readonly tolerated?: true;
  /** A warning about a kept change: it overrides a value of the files, or a lock has not settled it. */
  readonly kept?: 'overridden' | 'unsettled';
}

/** The file of tidegate.d that the gateway writes for kept changes; files that sort later override it. */
export const KEPT_NAME = '50-console.conf';

export function isKept({ file }: Position): boolean {
  return file.endsWith(KEPT_NAME);
}

export function isToml(file: string): boolean {
  return /\.toml$/i.test(file);
}

/** A quoted text, or the word of a setting such as `mode = dial`. */
const BARE_WORD = /"(?:[^"\\]|\\.)*"|(?<=[a-z] = )(?!true\b|false\b|text\b)[a-z][\w-]*/g;

/** Messages quote settings as in HOCON. In TOML their words need quotes, or the advice would be the next mistake. */
function inDialect({ at, key, message }: Problem): string {
  if (!isToml(at.file) || key === 'syntax') return message;
  return message.replace(BARE_WORD, (found) => (found.startsWith('"') ? found : `"${found}"`));
}

/** Names come from the file: escape them so that no control sequence reaches a terminal, and nothing is invisible. */
function visible(text: string): string {
  return text.replace(
    /[\p{Cc}\u00a0\u00ad\u200b\u200e\u200f\u2028-\u202e\u2060\u2066-\u2069\ufeff]/gu,
    (c) => `\\u${c.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

/** `key: message`. */
export function problemText(problem: Problem): string {
  return visible(`${problem.key}: ${inDialect(problem)}`);
}

/** `file:line:column: key: message`; without line and column for the environment and `--set`. */
export function formatProblem(problem: Problem): string {
  const { file, line, column } = problem.at;
  return `${visible(line > 0 ? `${file}:${line}:${column}` : file)}: ${problemText(problem)}`;
}

const FILE_ERRORS: ReadonlyMap<string, string> = new Map([
  ['ENOENT', 'no such file'],
  ['ENOTDIR', 'no such file'],
  ['EACCES', 'permission denied'],
  ['EISDIR', 'this is a folder'],
  ['ELOOP', 'too many levels of symbolic links'],
]);

/** A readable reason why a file could not be read. */
export function fileError(error: unknown): string {
  return FILE_ERRORS.get(errorCode(error)) ?? errorText(error);
}

/** CFG-INVALID with everything that was found; its message has one line for each problem. */
export class ConfigError extends GatewayError {
  readonly problems: readonly Problem[];

  constructor(problems: readonly Problem[]) {
    super('CFG-INVALID', problems.map(formatProblem).join('\n'));
    this.problems = problems;
  }
}

/** Null if `load` throws a ConfigError. Other errors pass. */
export function unlessInvalid<T>(load: () => T): T | null {
  try {
    return load();
  } catch (error) {
    if (error instanceof ConfigError) return null;
    throw error;
  }
}

/** For a file that cannot be parsed. */
export function syntaxError(at: Position, message: string): ConfigError {
  return new ConfigError([{ at, key: 'syntax', message }]);
}
