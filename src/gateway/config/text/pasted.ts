// Names the cause of a syntax error in text that was copied from a web page, a chat or a word processor. Pure.
import { oddCharacter } from '../../../core/base/text/user-text.ts';
import { ConfigError } from '../problem.ts';

/** Escapes, not the characters: one of them in a literal pattern doubles the memory of the bundle. */
const MARKS: readonly (readonly [RegExp, (found: string) => string])[] = [
  [/(?<=^\s{0,80})(?:```|~~~)/, (fence) => `this line is a code fence of Markdown (${fence}): delete it`],
  [/[\u2018-\u201f\u00ab\u00bb]/, (quote) => `this line has the curly quote ${quote}: write a straight "`],
  [/[\uff01-\uff5e]/, (wide) => `this line has the full-width ${wide}: write ${wide.normalize('NFKC')}`],
  [/&(?:quot|amp|lt|gt|nbsp|#\d{2,4});/, (entity) => `this line has the HTML entity ${entity}: write its character`],
];

export function markIn(line: string): string | null {
  for (const [pattern, advice] of MARKS) {
    const found = pattern.exec(line);
    if (found !== null) return advice(found[0]);
  }
  const odd = oddCharacter(line);
  if (odd === null) return null;
  const name = odd === 'U+00A0' ? `${odd} (a no-break space)` : odd;
  return `this line has ${name}, which editors show as a space or not at all`;
}

/** Returns `error` with the cause added, if it is about a line of `text` that has such a mark. */
export function withPastedMark(error: unknown, text: string, file: string): unknown {
  if (!(error instanceof ConfigError) || error.problems[0].at.file !== file) return error;
  const [first, ...others] = error.problems;
  const mark = markIn(text.split('\n', first.at.line)[first.at.line - 1] ?? '');
  return mark === null ? error : new ConfigError([{ ...first, message: `${first.message}; ${mark}` }, ...others]);
}
