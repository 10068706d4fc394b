// Checks the width of lines, since the formatter wraps neither comments nor strings. Called by layers.ts. Pure.

/** Maximum columns per line. */
const WIDTH = 120;
/** A line with a comment in JavaScript, C or shell syntax. */
const COMMENT = /(?:^|\s)\/\/ |^\s*(?:\/\*|\* |# )/;
/** A line that opens a test or a group with its title. */
const TITLE = /^\s*(?:it|test|describe)(?:\.\w+\(.*\))?\(['"`]/;

export interface LineViolation {
  readonly file: string;
  readonly line: number;
  readonly text: string;
}

/** Checks every line of a file. */
export function checkLines(file: string, source: string): LineViolation[] {
  return source
    .split('\n')
    .flatMap(({ length }, i) =>
      length > WIDTH ? { file, line: i + 1, text: `a line of ${length} columns; the limit is ${WIDTH}` } : [],
    );
}

/** Checks only comments and test titles, because test data and page templates cannot always be wrapped. */
export function checkProse(file: string, source: string): LineViolation[] {
  const lines = source.split('\n');
  return checkLines(file, source).filter(({ line }) => COMMENT.test(lines[line - 1]) || TITLE.test(lines[line - 1]));
}
