// What the texts of one configuration share while they are put together: the count of their values, and their resets.
// A reset is a null, or another value that is not a block, with a block after it. It hides its key's older blocks.
import { getHeapStatistics } from 'node:v8';
import { type Position, syntaxError } from '../problem.ts';
import { MAX_NODES } from './node.ts';

/** A block takes about half of this while it is read, and one that means something takes more later on. */
const BLOCK_BYTES = 2048;

function placeOf({ file, line, column }: Position): string {
  return `${file}:${line}:${column}`;
}

export class Assembly {
  /** The resets that have been met, by placeOf(). */
  readonly resets: Map<string, Position>;
  /** For advice: the key of each value that may be a list, as it is written in its own braces. */
  readonly writtenKeys = new WeakMap<object, readonly string[]>();
  private readonly ignored: ReadonlySet<string>;
  private nodes = 0;
  private blocksLeft = getHeapStatistics().heap_size_limit / BLOCK_BYTES;

  /** @param ignored the resets that hide nothing outside their own braces or file, for config/resets.ts to compare */
  constructor(ignored: ReadonlySet<string> = new Set(), resets = new Map<string, Position>()) {
    this.ignored = ignored;
    this.resets = resets;
  }

  /** For another reading of the same texts. */
  again(): Assembly {
    return new Assembly(this.ignored, this.resets);
  }

  /** Call wherever a node is made. Throws ConfigError beyond MAX_NODES. */
  count(at: Position, nodes = 1): void {
    this.nodes += nodes;
    if (this.nodes > MAX_NODES) throw syntaxError(at, `more than ${MAX_NODES} values`);
  }

  /** Call also for each node that holds others: on a small heap, these fill it before MAX_NODES is reached. */
  countBlock(at: Position): void {
    if (--this.blocksLeft < 0)
      throw syntaxError(at, `more than ${MAX_NODES} values, or more blocks than fit into memory`);
  }

  /** Whether the value at this position hides what other braces and files have said before. */
  hides(at: Position): boolean {
    const place = placeOf(at);
    this.resets.set(place, at);
    return !this.ignored.has(place);
  }
}
