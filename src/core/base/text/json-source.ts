// The parts of a JSON document as they were written, for values that must not pass through a double: 21.0 is not 21 to
// every reader. The input is UTF-8 that JSON.parse has accepted. O(n), without recursion. Source: RFC 8259.

const [SPACE, QUOTE, COMMA, COLON, BACKSLASH] = [0x20, 0x22, 0x2c, 0x3a, 0x5c];

/** The position of the quote that ends the string which begins at `at`. */
function closingQuote(json: Buffer, at: number): number {
  let end = at + 1;
  while (end < json.length && json[end] !== QUOTE) end += json[end] === BACKSLASH ? 2 : 1;
  return end;
}

/** The items of an array, or the names and values of an object in turns. An empty one has one blank part. */
export function partsOf(json: Buffer): Buffer[] {
  const parts: Buffer[] = [];
  for (let at = 0, start = 0, depth = 0; at < json.length; at++) {
    const byte = json[at];
    if (byte === QUOTE) at = closingQuote(json, at);
    else if (byte === 0x5b || byte === 0x7b) {
      if (depth++ === 0) start = at + 1;
    } else if (byte === 0x5d || byte === 0x7d ? --depth === 0 : depth === 1 && (byte === COMMA || byte === COLON)) {
      parts.push(json.subarray(start, at));
      start = at + 1;
    }
  }
  return parts;
}

/** A member that the object has. The last of that name wins, as in JSON.parse. */
export function memberOf(json: Buffer, name: string): Buffer {
  const parts = partsOf(json);
  return parts[parts.findLastIndex((part, i) => i % 2 === 0 && JSON.parse(part.toString()) === name) + 1];
}

/** As JSON.stringify would write it, except that numbers keep their text and members their order. */
export function compact(json: Buffer): Buffer {
  // Text that is not UTF-8 would grow when it is written again.
  const source = json.includes(BACKSLASH) ? Buffer.from(json.toString()) : json;
  const written = Buffer.allocUnsafe(source.length);
  let length = 0;
  for (let at = 0; at < source.length; at++) {
    if (source[at] <= SPACE) continue;
    const end = source[at] === QUOTE ? closingQuote(source, at) : at;
    let escaped = false;
    for (let i = at; i <= end; i++) escaped = (written[length + i - at] = source[i]) === BACKSLASH || escaped;
    length += escaped
      ? written.write(JSON.stringify(JSON.parse(source.toString('utf8', at, end + 1))), length)
      : end + 1 - at;
    at = end;
  }
  return written.subarray(0, length);
}
