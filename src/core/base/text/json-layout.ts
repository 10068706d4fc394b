// Lays JSON out for a reader without parsing its numbers, so that each keeps its digits. The input is text that
// JSON.parse accepts. O(n), without recursion. Runs in browsers too. Source: RFC 8259.

/** Deeper levels stay on one line. Indenting them all would make the text grow with the square of its depth. */
const INDENTED_LEVELS = 16;
const TOKEN = /[[\]{},:"]|[^[\]{},:" \t\r\n]+/g;

/** Each mark, number, literal and string. A string has only the escapes that JSON.stringify writes. */
export function* jsonTokens(json: string): Generator<string> {
  const pattern = new RegExp(TOKEN);
  for (let found = pattern.exec(json); found !== null; found = pattern.exec(json)) {
    if (found[0] !== '"') {
      yield found[0];
      continue;
    }
    let end = found.index + 1;
    while (end < json.length && json[end] !== '"') end += json[end] === '\\' ? 2 : 1;
    pattern.lastIndex = end + 1;
    const quoted = json.slice(found.index, end + 1);
    yield quoted.includes('\\') ? JSON.stringify(JSON.parse(quoted)) : quoted;
  }
}

/**
 * As JSON.stringify would write the value, except that numbers keep their text and members their order.
 * @param indent spaces for each level; 0 = one line
 * @param most the text ends with the token that makes it longer than this
 */
export function layOutJson(json: string, indent: number, most = Number.POSITIVE_INFINITY): string {
  let text = '';
  let depth = 0;
  let before = '';
  const isSpread = (): boolean => indent > 0 && depth <= INDENTED_LEVELS;
  for (const token of jsonTokens(json)) {
    if (text.length > most) break;
    const isFirst = before === '[' || before === '{';
    const closes = token === ']' || token === '}';
    if (isSpread() && (closes ? !isFirst : isFirst || before === ','))
      text += `\n${' '.repeat(indent * (closes ? depth - 1 : depth))}`;
    text += token === ':' && isSpread() ? ': ' : token;
    if (closes) depth--;
    else if (token === '[' || token === '{') depth++;
    before = token;
  }
  return text;
}
