// The heads of the blocks that were written or read lately. With them, a batch that marks entries of these blocks takes
// one round trip instead of two. Kept by writer.ts. Invariant: a head that is here equals its committed row.
import { FrameReader } from '../../core/store/format/frame.ts';
import type { StateChange } from '../../core/store/format/marks.ts';

/** A row of `block` without its data. `count`, `bytes` and `sent` are those of its unfinished entries. */
export interface BlockHead {
  readonly slot: number;
  readonly last: number;
  readonly count: number;
  readonly bytes: number;
  readonly sent: number;
  readonly marks: Uint8Array | null;
  readonly bodies: Uint8Array | null;
  readonly entries: Uint8Array;
}

interface CachedHead extends BlockHead {
  /** Its first sequence. */
  readonly first: number;
}

/** At this size the cache starts empty again. It holds the heads of several 100,000 messages. */
const CACHE_BYTES = 4 * 1024 * 1024;
/** The memory of a head without its byte arrays' contents. */
const HEAD_BYTES = 500;

export class HeadCache {
  /** By slot, in the order of their sequences. */
  private readonly slots = new Map<number, CachedHead[]>();
  private bytes = 0;

  /** Records a block as it is committed; one without unfinished entries has been deleted. */
  put(head: BlockHead): void {
    if (this.bytes >= CACHE_BYTES) {
      this.slots.clear();
      this.bytes = 0;
    }
    const heads = this.slots.get(head.slot) ?? [];
    const at = indexOf(heads, head.last);
    if (heads[at]?.last === head.last) this.bytes -= sizeOf(heads.splice(at, 1)[0]);
    if (head.count > 0) {
      heads.splice(at, 0, copyOf(head));
      this.bytes += sizeOf(head);
    }
    if (heads.length > 0) this.slots.set(head.slot, heads);
    else this.slots.delete(head.slot);
  }

  /**
   * The blocks that `changes` concern, in order; null unless they hold every changed sequence up to `top`.
   * @param changes sorted by their start
   */
  find(slot: number, changes: readonly StateChange[], top: number): BlockHead[] | null {
    const heads = this.slots.get(slot) ?? [];
    const found: BlockHead[] = [];
    let covered = -1;
    for (const [from, to] of changes) {
      for (let next = Math.max(from, covered + 1); next <= Math.min(to, top); next = covered + 1) {
        const head = heads[indexOf(heads, next)];
        if (head === undefined || head.first > next) return null;
        found.push(head);
        covered = head.last;
      }
    }
    return found;
  }
}

/** The index of the first head that ends at or behind `sequence`. */
function indexOf(heads: readonly BlockHead[], sequence: number): number {
  let low = 0;
  for (let high = heads.length; low < high; ) {
    const middle = (low + high) >>> 1;
    if (heads[middle].last < sequence) low = middle + 1;
    else high = middle;
  }
  return low;
}

function sizeOf({ marks, bodies, entries }: BlockHead): number {
  return HEAD_BYTES + entries.length + (marks?.length ?? 0) + (bodies?.length ?? 0);
}

/** Its arrays are copied, since they may be small views of large buffers. */
function copyOf({ slot, last, count, bytes, sent, ...arrays }: BlockHead): CachedHead {
  const entries = new Uint8Array(arrays.entries);
  const [marks, bodies] = [arrays.marks, arrays.bodies].map((array) => array && new Uint8Array(array));
  const first = last - new FrameReader(entries.buffer, entries.length).varint();
  return { slot, first, last, count, bytes, sent, marks, bodies, entries };
}
