// What the loops of an expression cost for one message, estimated before they run. Used by expression.ts. Pure.
// A single loop is quadratic if every step reads a large value, as in `payload.a.exists(x, x in payload.b)`. Nearly
// every operator is linear in its operands, so the estimate counts the values read, whatever is done with them.

export const MACROS: ReadonlySet<string> = new Set(['all', 'exists', 'exists_one', 'map', 'filter']);
/** Variables whose size a publisher controls. */
const ROOTS: ReadonlySet<unknown> = new Set(['payload', 'rawPayload', 'properties', 'topic', 'clientId', 'username']);
/** Entries that all steps of a loop may read together. */
const MOST_ENTRIES = 1_000_000;
/** This many characters or bytes count as one entry. */
const ENTRY_CHARACTERS = 16;

/** The message is too large for an expression, although nothing else may be wrong with it. */
export class TooMuchWork extends Error {}

/** The parts of the library's syntax tree nodes that we use. */
export interface SyntaxNode {
  readonly op: string;
  readonly args: unknown;
}

/** A variable and the keys below it; null stands for a computed key. */
type Path = readonly (string | null)[];
/** What a loop runs over: a part of the message, a literal list of this length, or (null) a computed list. */
type Range = Path | number | null;

/** A part of the message that is read inside loops. */
export interface LoopRead {
  readonly path: Path;
  readonly ranges: readonly Range[];
  /** Only size() is taken, which costs nothing for a list. */
  readonly sizeOnly: boolean;
}

export function isNode(value: unknown): value is SyntaxNode {
  return typeof value === 'object' && value !== null && 'op' in value && 'args' in value;
}

/**
 * Every part of the message that a syntax tree reads inside a loop.
 * @param perItem it runs in one more loop, over the list `item` of the scope that boundReads() gets
 */
export function loopReads(root: unknown, perItem = false): LoopRead[] {
  const reads: LoopRead[] = [];
  const visit = (node: unknown, ranges: readonly Range[], sizeOnly = false): void => {
    if (Array.isArray(node)) for (const one of node) visit(one, ranges, sizeOnly);
    if (!isNode(node)) return;
    const computed: unknown[] = [];
    const path = pathOf(node, computed, perItem);
    if (path !== null) {
      // To read each item once is to read the message once.
      if (ranges.length > (path[0] === 'item' ? 1 : 0)) reads.push({ path, ranges, sizeOnly });
      visit(computed, ranges);
    } else if (node.op === 'call' || node.op === 'rcall') {
      const [name, operand, given] = node.args as [string, unknown, unknown];
      visit(operand, ranges, name === 'size');
      visit(given, MACROS.has(name) ? [...ranges, rangeOf(operand, perItem)] : ranges);
    } else visit(node.args, ranges);
  };
  visit(root, perItem ? [['item']] : []);
  return reads;
}

/** The part of the message that a node selects, else null. Adds the nodes of computed keys to `computed`. */
function pathOf(node: unknown, computed: unknown[], perItem: boolean): Path | null {
  if (!isNode(node)) return null;
  if (node.op === 'id' && node.args === 'item' && perItem) return ['item', null];
  if (node.op === 'id') return ROOTS.has(node.args) ? [String(node.args)] : null;
  if (!['.', '.?', '[]', '[?]'].includes(node.op)) return null;
  const [left, right] = node.args as readonly unknown[];
  const parent = pathOf(left, computed, perItem);
  if (parent === null) return null;
  const key = isNode(right) && right.op === 'value' ? right.args : right;
  if (typeof key === 'string') return [...parent, key];
  computed.push(right);
  return [...parent, null];
}

function rangeOf(node: unknown, perItem: boolean): Range {
  if (isNode(node) && node.op === 'list' && Array.isArray(node.args)) return node.args.length;
  return pathOf(node, [], perItem);
}

/** Throws when a loop would read too much of this message. `splits`: texts may become lists. O(message) a read. */
export function boundReads(scope: object, reads: readonly LoopRead[], splits: boolean): void {
  for (const { path, ranges, sizeOnly } of reads) {
    let entries = largestAt(scope, path, (value) => (sizeOnly && Array.isArray(value) ? 0 : entriesIn(value)));
    if (entries === 0) continue;
    for (const range of ranges) {
      if (range === null) entries *= largestIn(scope, splits);
      else entries *= typeof range === 'number' ? range : largestAt(scope, range, (value) => itemsOf(value).length);
    }
    if (entries > MOST_ENTRIES) throw new TooMuchWork('the message is too large to be read in every step of a loop');
  }
}

/** The largest measure among the values that a path can select. */
function largestAt(value: unknown, path: Path, measure: (value: unknown) => number, depth = 0): number {
  if (depth === path.length) return measure(value);
  if (typeof value !== 'object' || value === null) return 0;
  const key = path[depth];
  const selected = key === null ? itemsOf(value) : [value instanceof Map ? value.get(key) : Reflect.get(value, key)];
  let most = 0;
  for (const item of selected) most = Math.max(most, largestAt(item, path, measure, depth + 1));
  return most;
}

/** All entries below a value, keys included; 0 for a number or a short text. */
function entriesIn(value: unknown): number {
  if (typeof value === 'string' || value instanceof Uint8Array) return Math.floor(value.length / ENTRY_CHARACTERS);
  if (typeof value !== 'object' || value === null) return 0;
  let entries = 0;
  for (const item of itemsOf(value)) entries += 1 + entriesIn(item);
  if (Array.isArray(value)) return entries;
  for (const key of value instanceof Map ? value.keys() : Object.keys(value)) entries += entriesIn(key);
  return entries;
}

function itemsOf(value: unknown): readonly unknown[] {
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return [];
  if (Array.isArray(value)) return value;
  // Object.values() takes three times as long for a hash table.
  return value instanceof Map ? [...value.values()] : Object.keys(value).map((key) => Reflect.get(value, key));
}

/** Size of the largest list or object in `value`; with `texts`, string lengths count too. O(value). */
export function largestIn(value: unknown, texts: boolean): number {
  if (typeof value === 'string') return texts ? value.length : 0;
  const items = itemsOf(value);
  let most = items.length;
  for (const item of items) most = Math.max(most, largestIn(item, texts));
  return most;
}
