// Writes CSV (RFC 4180) that a spreadsheet opens without running any of its text as a formula. Runs in browsers too.

const FORMULA = /^[\t\r]|^\s*[=+\-@]/;
/** Payloads are text, so a reading of -18.5 arrives here as a string. */
const NUMBER = /^ *[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:[eE][+-]?\d+)?\s*$/;
/** After a semicolon only "=" is marked, since signs and dashes there are ordinary readings. */
const INNER_FORMULA = /;(?= *=)/g;

/**
 * An RFC 4180 field; text that a spreadsheet would treat as a formula gets a leading apostrophe. So does "="
 * after a semicolon: a spreadsheet that splits only at semicolons ignores our quotes, since they open within its cell.
 */
export function csvField(value: unknown): string {
  if (value === null || value === undefined) return '';
  const text = typeof value === 'object' ? JSON.stringify(value) : String(value);
  const mark = typeof value === 'string' && FORMULA.test(text) && !NUMBER.test(text) ? "'" : '';
  const safe = mark + text.replaceAll(INNER_FORMULA, ";'");
  return /[",;\r\n]|\t *[=+\-@]/.test(safe) ? `"${safe.replaceAll('"', '""')}"` : safe;
}

export function csvLine(fields: readonly unknown[]): string {
  return `${fields.map(csvField).join(',')}\r\n`;
}
