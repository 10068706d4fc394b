// Says where and why JSON.parse() has refused a text. Its own message quotes the text, which may hold secrets, and
// often has no position. Valid JSON never reaches the second parser.
import { type ParseErrorCode, printParseErrorCode, visit } from 'jsonc-parser';
import { oddCharacter, TextError } from './user-text.ts';

/** What other languages write where JSON has something else. */
const MISTAKES: readonly (readonly [RegExp, string])[] = [
  [/^-?(?:nan|inf)/i, 'JSON has no NaN and no Infinity; write null'],
  [/^(?:True|False|None)/, 'JSON spells these true, false and null'],
  [/^'/, 'JSON needs double quotes'],
  [/^\/[/*]/, 'JSON has no comments'],
];
/** Enough for each of the MISTAKES. */
const MISTAKE_CHARACTERS = 8;

/** Parses decoded text as JSON. Throws TextError. */
export function parseJsonText(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    const { index, cause } = firstError(text);
    throw new TextError(text, index, `not valid JSON: ${cause}`);
  }
}

/** Where and why JSON.parse() refuses a message or a line of a file. */
export function jsonProblem(text: string): string {
  const { line, column, reason } = locateJsonError(text);
  return `not valid JSON at ${line > 1 ? `line ${line}, ` : ''}column ${column}: ${reason}`;
}

/** Only the place and the cause, for a caller that says itself that the text is not JSON. */
export function locateJsonError(text: string): TextError {
  const { index, cause } = firstError(text);
  return new TextError(text, index, cause);
}

/** The index is that of the token which is wrong. */
function firstError(text: string): { index: number; cause: string } {
  // The parser recurses, so a text that overflows the stack ends without a call of onError.
  let found = { index: 0, cause: 'it is nested too deeply' };
  const onError = (code: ParseErrorCode, index: number, length: number): never => {
    found = { index, cause: causeOf(code, text, index, length) };
    throw found;
  };
  try {
    visit(text, { onError }, { disallowComments: true });
  } catch {
    // Only an exception stops the parser, which would otherwise go on to the end of the text.
  }
  return found;
}

function causeOf(code: ParseErrorCode, text: string, index: number, length: number): string {
  const name = printParseErrorCode(code);
  const isOpenString = name === 'UnexpectedEndOfString' && index + length === text.length;
  if (index === text.length || isOpenString) return 'the text ends too early';
  const odd = oddCharacter(text[index]);
  if (odd !== null) return `unexpected character ${odd}`;
  if (']}'.includes(text[index]) && text.slice(0, index).trimEnd().endsWith(',')) return 'a comma after the last item';
  const token = text.slice(index, index + MISTAKE_CHARACTERS);
  return MISTAKES.find(([pattern]) => pattern.test(token))?.[1] ?? name.replace(/\B[A-Z]/g, ' $&').toLowerCase();
}
