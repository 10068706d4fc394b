// Remembers which messages of each box have been unpacked, to tell repeats and gaps. A box is a batch topic. It numbers
// its messages in streams, and the serials that have come are kept as ranges: one for a stream without gaps.
//
// Invariants:
//   1. has() is true only for a serial that was added. At the limits the oldest range is forgotten, so that at worst an
//      old repeat passes; a new message is never taken for one.
//   2. Only a serial between two ranges counts as missing. Those before the first may have gone to another hub, or to
//      this one before it lost its memory. Where a box reports a loss, an empty range marks the end of the gap.
import type { LostSpan } from '../../mqtt/codec/loss-report.ts';
import type { StateTables } from '../broker.ts';

/** Each box has a table. A row is a range: "<stream> <first>" -> "<last> <revision> <missing in the stream>". */
const TABLE = 'unpacked:';
/** Its one row only gives the store something to write. */
const PROBE_TABLE = 'unpacked';
/** More gaps than a box can have messages in flight. */
const MOST_BOX_RANGES = 16_384;
const MOST_RANGES = 100_000;

interface Range {
  readonly first: number;
  /** first - 1 if it is empty. */
  last: number;
}

interface Stream {
  /** Ascending, and never empty. */
  readonly ranges: Range[];
  /** The serials between its ranges. */
  missing: number;
}

/** The index of the last range that begins at or before `serial`; -1 if there is none. */
function search(ranges: readonly Range[], serial: number): number {
  let [low, high] = [0, ranges.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (ranges[middle].first <= serial) low = middle + 1;
    else high = middle;
  }
  return low - 1;
}

/** Moves an entry to the end of its map, as the most recently used, creating it if need be. */
function touch<Value>(map: Map<string, Value>, key: string, fresh: Value): Value {
  const value = map.get(key) ?? fresh;
  map.delete(key);
  map.set(key, value);
  return value;
}

export class SeenSerials {
  /** Streams by box. In both maps, the least recently used comes first. */
  private readonly boxes = new Map<string, Map<string, Stream>>();
  private readonly tables: StateTables;
  private readonly durable: boolean;
  private rangeCount = 0;
  /** Counts the rows written, so that a start can put them in the order of their use. */
  private revision = 0;

  constructor(tables: StateTables, durable: boolean) {
    this.tables = tables;
    this.durable = durable;
  }

  restore(): void {
    const tables = [...this.tables.all].filter(([name]) => name.startsWith(TABLE));
    const rows = tables.flatMap(([name, table]) =>
      [...table].map(([key, value]) => {
        const [id, first] = key.split(' ');
        const [last, revision, missing] = value.split(' ').map(Number);
        return { box: name.slice(TABLE.length), id, first: Number(first), last, revision, missing };
      }),
    );
    for (const { box, id, first, last, revision, missing } of rows.sort((a, b) => a.revision - b.revision)) {
      const stream = this.use(box, id);
      this.insert(stream, search(stream.ranges, first) + 1, { first, last });
      stream.missing = missing;
      this.revision = revision;
    }
  }

  names(): string[] {
    return [...this.boxes.keys()];
  }

  /** How many messages the box has numbered and skipped. One that comes late no longer counts. */
  missing(box: string): number {
    let sum = 0;
    for (const stream of this.boxes.get(box)?.values() ?? []) sum += stream.missing;
    return sum;
  }

  has(box: string, id: string, serial: number): boolean {
    const ranges = this.boxes.get(box)?.get(id)?.ranges ?? [];
    return (ranges[search(ranges, serial)]?.last ?? 0) >= serial;
  }

  /** Counts the serials of a span that have not come as missing. Returns by how many the gaps have grown. */
  expect(box: string, { stream, first, last }: LostSpan): number {
    const ranges = (): readonly Range[] => this.boxes.get(box)?.get(stream)?.ranges ?? [];
    const before =
      first < (ranges()[0]?.first ?? Number.POSITIVE_INFINITY) ? this.add(box, stream, first, first - 1) : 0;
    return before + (last > (ranges().at(-1)?.last ?? last) ? this.add(box, stream, last + 1, last) : 0);
  }

  /** Changes a row that means nothing. SQLite would not write one that stays the same. */
  touch(nowMs: number): void {
    this.tables.put(PROBE_TABLE, 'probe', `${nowMs} ${++this.revision}`);
  }

  /** Adds consecutive serials that it does not have. Returns the size of the gap that they open. */
  add(box: string, id: string, first: number, last: number): number {
    const stream = this.use(box, id);
    const { ranges } = stream;
    let at = search(ranges, first);
    const mark = ranges[at + 1]?.first;
    // The serials may lie on both sides of an empty range.
    if (mark <= last) return this.add(box, id, first, mark - 1) + this.add(box, id, mark, last);
    const growth = this.growthOfGaps(ranges, first, last);
    stream.missing = Math.max(0, stream.missing + growth);
    if (ranges[at]?.last === first - 1) ranges[at].last = last;
    else this.insert(stream, ++at, { first, last });
    if (ranges[at + 1]?.first === last + 1) {
      ranges[at].last = ranges[at + 1].last;
      this.forget(box, id, at + 1);
    }
    this.save(box, id, stream, ranges[at]);
    this.trim(box);
    return Math.max(0, growth);
  }

  /** Takes a serial back, because its message was refused after all. It is missing until it comes again. */
  remove(box: string, id: string, serial: number): void {
    if (!this.has(box, id, serial)) return;
    const stream = this.use(box, id);
    const { ranges } = stream;
    const at = search(ranges, serial);
    const range = ranges[at];
    this.insert(stream, at + 1, { first: serial + 1, last: range.last });
    range.last = serial - 1;
    stream.missing++;
    for (const half of ranges.slice(at, at + 2)) this.save(box, id, stream, half);
  }

  private growthOfGaps(ranges: readonly Range[], first: number, last: number): number {
    const [lowest, highest] = [ranges.at(0), ranges.at(-1)];
    if (lowest === undefined || highest === undefined) return 0;
    if (first > highest.last) return first - 1 - highest.last;
    if (first >= lowest.first) return first - 1 - last;
    // An old dead letter that is retried says nothing of what came before a restart without a store.
    return this.durable || last < first ? lowest.first - 1 - last : 0;
  }

  private use(box: string, id: string): Stream {
    return touch(touch(this.boxes, box, new Map<string, Stream>()), id, { ranges: [], missing: 0 });
  }

  private insert({ ranges }: Stream, at: number, range: Range): void {
    ranges.splice(at, 0, range);
    this.rangeCount++;
  }

  private save(box: string, id: string, { missing }: Stream, { first, last }: Range): void {
    this.tables.put(TABLE + box, `${id} ${first}`, `${last} ${++this.revision} ${missing}`);
  }

  /** A box at its own limit gives up a range itself, so that it cannot make the gateway forget the others. */
  private trim(grown: string): void {
    const isFull = (this.tables.all.get(TABLE + grown)?.size ?? 0) > MOST_BOX_RANGES;
    if (!isFull && this.rangeCount <= MOST_RANGES) return;
    const [box] = isFull ? [grown] : this.boxes.keys();
    const [id] = this.boxes.get(box)?.keys() ?? [];
    this.forget(box, id, 0);
  }

  private forget(box: string, id: string, at: number): void {
    const streams = this.boxes.get(box);
    const ranges = streams?.get(id)?.ranges ?? [];
    const [{ first }] = ranges.splice(at, 1);
    this.rangeCount--;
    this.tables.delete(TABLE + box, `${id} ${first}`);
    if (ranges.length === 0) streams?.delete(id);
    if (streams?.size === 0) this.boxes.delete(box);
  }
}
