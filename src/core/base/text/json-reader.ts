// A JSON parser for the two kinds of document that JSON.parse serves badly: it rounds long integers, and V8 builds a
// hidden class for each new sequence of names, which takes microseconds. This one keeps 64-bit integers and builds
// objects as hash tables. O(n), without recursion. Source: RFC 8259.

const [QUOTE, COMMA, COLON, BACKSLASH] = [0x22, 0x2c, 0x3a, 0x5c];
const [BEGIN_ARRAY, END_ARRAY, BEGIN_OBJECT, END_OBJECT] = [0x5b, 0x5d, 0x7b, 0x7d];
const NUMBER = /-?(?:0|[1-9][0-9]*)(?:\.[0-9]+)?(?:[eE][+-]?[0-9]+)?/y;
const LONG_INTEGER = /-?[1-9][0-9]{15,19}(?![0-9.eE])/y;
const LITERALS = Object.entries({ true: true, false: false, null: null });
/** Python, C and Go write these for floats that JSON has no form for. "(ind)" is from Microsoft's C library. */
const NON_NUMBER = /[-+]?(?:NaN|nan(?:\(ind\))?|Infinity|[Ii]nf)/y;
/** Go always writes a sign, so "Inf" alone is a name or a log level. */
const BARE_NON_NUMBER = new RegExp(`^\\s*(?!Inf\\b)${NON_NUMBER.source}\\s*$`);
const MOST = 2n ** 64n;
const LEAST = -(2n ** 63n);
const MOST_SAFE = BigInt(Number.MAX_SAFE_INTEGER);
const LEAST_SAFE = -MOST_SAFE;
/** A longer slice is no copy in V8, and would keep the whole document in memory. */
const LONGEST_SLICE = 12;
/** V8 builds this number of hidden classes in a few milliseconds. */
const MOST_SHAPES = 2000;
/** JSON.parse itself makes a hash table of an object with this number of members. */
const TABLE_MEMBERS = 128;

type Container = unknown[] | Record<string, unknown>;

/**
 * Accepts what JSON.parse accepts, and throws for the rest.
 * @param exact whether an integer beyond 2^53 becomes a bigint if it fits in 64 bits
 * @param nonNumber if given, NaN and the infinities are accepted too, as this value
 */
export function readJson(text: string, exact: boolean, nonNumber?: string | null): unknown {
  return new Reader(text, exact, nonNumber).document();
}

/** Whether the whole text is a word for NaN or an infinity. */
export function isBareNonNumber(text: string): boolean {
  return BARE_NON_NUMBER.test(text);
}

/** The position at which a text stops being JSON; -1 if it is JSON. */
export function jsonErrorAt(text: string, isLax = false): number {
  const reader = new Reader(text, false, isLax ? null : undefined);
  try {
    reader.document();
    return -1;
  } catch {
    return reader.at;
  }
}

/** Whether the objects begin with enough different sequences of names to make readJson() faster than JSON.parse. */
export function hasManyShapes(text: string): boolean {
  if (text.length < MOST_SHAPES * '"a":1,'.length || !hasManyColons(text)) return false;
  const shapes = new Set<number>();
  const outer: number[] = [];
  /** A hash of the names that the innermost object has so far. */
  let shape = 0;
  let members = 0;
  for (let at = 0, name = 0, nameEnd = 0; at < text.length && shapes.size <= MOST_SHAPES; at++) {
    const code = text.charCodeAt(at);
    if (code === QUOTE) {
      name = at;
      at = nameEnd = closingQuote(text, at);
    } else if (code === COLON && ++members < TABLE_MEMBERS) {
      while (name < nameEnd) shape = Math.imul(shape ^ text.charCodeAt(name++), 0x01000193);
      // Small integers are not allocated.
      shapes.add(shape >> 2);
    } else if (code === BEGIN_OBJECT) {
      outer.push(shape, members);
      shape = members = 0;
    } else if (code === END_OBJECT) {
      members = outer.pop() ?? 0;
      shape = outer.pop() ?? 0;
    }
  }
  return shapes.size > MOST_SHAPES;
}

function hasManyColons(text: string): boolean {
  let count = 0;
  for (let at = text.indexOf(':'); at >= 0 && count <= MOST_SHAPES; at = text.indexOf(':', at + 1)) count++;
  return count > MOST_SHAPES;
}

/** The position of the quote that ends the string which begins at `start`, or else the end of the text. */
function closingQuote(text: string, start: number): number {
  for (let end = text.indexOf('"', start + 1); end >= 0; end = text.indexOf('"', end + 1)) {
    let backslashes = 0;
    while (text.charCodeAt(end - backslashes - 1) === BACKSLASH) backslashes++;
    if (backslashes % 2 === 0) return end;
  }
  return text.length;
}

class Reader {
  private readonly text: string;
  private readonly exact: boolean;
  private readonly nonNumber: string | null | undefined;
  at = 0;

  constructor(text: string, exact: boolean, nonNumber?: string | null) {
    this.nonNumber = nonNumber;
    this.text = text;
    this.exact = exact;
  }

  document(): unknown {
    const root: unknown[] = [];
    const open: Container[] = [root];
    do {
      if (this.item(open)) continue;
      while (open.length > 1 && !this.take(COMMA)) this.close(open.pop());
    } while (open.length > 1);
    this.peek();
    return this.at === this.text.length ? root[0] : this.fail();
  }

  /** Adds the next item or member to the innermost container. Returns whether it has opened another. */
  private item(open: Container[]): boolean {
    const holder = open[open.length - 1];
    const depth = open.length;
    if (Array.isArray(holder)) holder.push(this.value(open));
    else {
      const name = this.string();
      holder[name] = this.take(COLON) ? this.value(open) : this.fail();
    }
    return open.length > depth;
  }

  private value(open: Container[]): unknown {
    const code = this.peek();
    if (code === QUOTE) return this.string();
    if (code !== BEGIN_ARRAY && code !== BEGIN_OBJECT) return this.number() ?? this.literal();
    this.at++;
    const isArray = code === BEGIN_ARRAY;
    if (this.take(isArray ? END_ARRAY : END_OBJECT)) return isArray ? [] : {};
    // Without a prototype an object starts as a hash table, and __proto__ is a name like any other.
    const container: Container = isArray ? [] : Object.create(null);
    open.push(container);
    return container;
  }

  private close(container: Container | undefined): void {
    const isArray = Array.isArray(container);
    if (!this.take(isArray ? END_ARRAY : END_OBJECT)) this.fail();
    if (!isArray) Object.setPrototypeOf(container, Object.prototype);
  }

  private string(): string {
    if (!this.take(QUOTE)) this.fail();
    const { text, at: start } = this;
    while (this.at - start <= LONGEST_SLICE) {
      const code = text.charCodeAt(this.at++);
      if (code === QUOTE) return text.slice(start, this.at - 1);
      if (code === BACKSLASH || code < 0x20) break;
    }
    this.at = closingQuote(text, start - 1) + 1;
    return JSON.parse(text.slice(start - 1, this.at));
  }

  private number(): number | bigint | null {
    const token = this.exact ? this.token(LONG_INTEGER) : null;
    if (token === null) {
      const plain = this.token(NUMBER);
      return plain === null ? null : Number(plain);
    }
    const integer = BigInt(token);
    const isLong = integer > MOST_SAFE ? integer < MOST : integer < LEAST_SAFE && integer >= LEAST;
    return isLong ? integer : Number(token);
  }

  private token(pattern: RegExp): string | null {
    const { text, at: start } = this;
    pattern.lastIndex = start;
    if (!pattern.test(text)) return null;
    this.at = pattern.lastIndex;
    return text.slice(start, this.at);
  }

  private literal(): boolean | string | null {
    if (this.nonNumber !== undefined && this.token(NON_NUMBER) !== null) return this.nonNumber;
    const [word, value] = LITERALS.find(([one]) => this.text.startsWith(one, this.at)) ?? this.fail();
    this.at += word.length;
    return value;
  }

  /** Skips white space and returns the code of the next character; -1 at the end. */
  private peek(): number {
    for (const { text } = this; this.at < text.length; this.at++) {
      const code = text.charCodeAt(this.at);
      if (code !== 0x20 && code !== 0x0a && code !== 0x0d && code !== 0x09) return code;
    }
    return -1;
  }

  private take(code: number): boolean {
    if (this.peek() !== code) return false;
    this.at++;
    return true;
  }

  private fail(): never {
    throw new SyntaxError(`invalid JSON at position ${this.at}`);
  }
}
