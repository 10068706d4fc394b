// The net effect of one batch on the tables of PostgreSQL, as the arguments of one call of `apply` (schema.ts). Does no
// I/O: the caller reads the blocks that ranges() names and passes them to settle().

import { FINISHED, readVarints } from '../../core/store/format/block.ts';
import { BlockBuilder, type FramedEntry } from '../../core/store/format/block-builder.ts';
import { addChange, mark, type StateChange } from '../../core/store/format/marks.ts';
import { Placer } from '../../core/store/format/placer.ts';
import type { BatchTarget, QueueTarget, SessionTable } from '../../core/store/journal/write-batch.ts';
import type { Row, Value } from '../../core/store/sqlite/driver.ts';
import { byteaArray } from './connection.ts';
import type { BlockHead, HeadCache } from './head-cache.ts';
import { packRow, RECORD_KINDS, type RecordKind, recordKey } from './records.ts';

/** What the writer remembers of a queue that has blocks. */
export interface Extent {
  /** Its last sequence. */
  readonly top: number;
  readonly blocks: number;
}

interface NewBlock extends BlockHead {
  readonly queuedAt: number;
  readonly data: Uint8Array;
}

interface RecordChange {
  readonly slot: number;
  readonly kind: number;
  readonly key: Buffer;
  /** null deletes it. */
  readonly data: Buffer | null;
}

/** Changes that are nearer than this are looked up as one range, since they mostly share a block. */
const NEAR = 512;

export class BatchChanges implements BatchTarget {
  readonly queues: QueueTarget;
  /** After settle(): the extents that this batch changes. One without blocks is to be forgotten. */
  readonly extents = new Map<number, Extent>();
  private readonly stored: ReadonlyMap<number, Extent>;
  private readonly placer: Placer;
  private readonly cleared = new Set<number>();
  private readonly records = new Map<number, Map<string, RecordChange>>();
  private readonly builders = new Map<number, BlockBuilder[]>();
  private readonly changes = new Map<number, StateChange[]>();
  /** The stored blocks that ranges() has found in the cache. */
  private readonly cached: BlockHead[] = [];
  private readonly added: NewBlock[] = [];
  /** Blocks with new marks; those whose count is 0 are deleted. */
  private readonly marked: BlockHead[] = [];
  /** How many holders each body loses. */
  private readonly released = new Map<number, number>();

  constructor(stored: ReadonlyMap<number, Extent>, newBodyId: () => number) {
    const placer = new Placer({ blockFor: (entry) => this.blockFor(entry), newBodyId });
    this.stored = stored;
    this.placer = placer;
    this.queues = {
      nextMessage: (reader) => placer.nextMessage(reader),
      append: (reader, slot) => {
        placer.nextEntry(reader, slot);
        placer.keep();
      },
      change: (slot, from, to, state, packetId) => addChange(listIn(this.changes, slot), from, to, state, packetId),
      name: (slot, name) => this.record('name', slot, null, [name]),
      delete: (slot) => {
        this.changes.set(slot, [[0, Number.MAX_SAFE_INTEGER, FINISHED, 0]]);
        this.record('name', slot, null, null);
        this.record('top', slot, null, null);
      },
    };
  }

  put(table: SessionTable, row: Row): void {
    this.record(table, Number(row[0]), table === 'subscription' || table === 'inbound' ? row[1] : null, row);
  }

  remove(table: SessionTable, slot: number, key: Value): void {
    this.record(table, slot, key, null);
  }

  removeSession(slot: number): void {
    this.cleared.add(slot);
    const records = this.records.get(slot);
    for (const [name, { kind }] of records ?? []) if (kind <= RECORD_KINDS.will) records?.delete(name);
  }

  retain(message: Row, arrival: string | null): void {
    this.record('retained', 0, message[0], [...message, arrival]);
  }

  unretain(topic: Value): void {
    this.record('retained', 0, topic, null);
  }

  /** A null `row` deletes the record. */
  record(kind: RecordKind, slot: number, key: Value, row: Row | null): void {
    const change = { slot, kind: RECORD_KINDS[kind], key: recordKey(key), data: row === null ? null : packRow(row) };
    const records = this.records.get(slot) ?? new Map<string, RecordChange>();
    this.records.set(slot, records.set(`${kind} ${change.key.toString('latin1')}`, change));
  }

  /** After the last event: the ranges of sequences whose blocks must be read for settle(), as slots, firsts, lasts. */
  ranges(cache: HeadCache): [number[], number[], number[]] {
    const [slots, firsts, lasts]: number[][] = [[], [], []];
    for (const [slot, changes] of this.changes) {
      const top = this.stored.get(slot)?.top ?? -1;
      changes.sort((a, b) => a[0] - b[0]);
      const cached = cache.find(slot, changes, top);
      for (const head of cached ?? []) this.cached.push(head);
      for (const [from, to] of cached === null ? changes : []) {
        if (from > top) break;
        const n = slots.length - 1;
        if (slots[n] === slot && from <= lasts[n] + NEAR) lasts[n] = Math.max(lasts[n], Math.min(to, top));
        else {
          slots.push(slot);
          firsts.push(Math.max(0, from));
          lasts.push(Math.min(to, top));
        }
      }
    }
    return [slots, firsts, lasts];
  }

  /** Applies the changes to `heads`, which are in the order of their sequences, and to the new blocks. */
  settle(heads: readonly BlockHead[]): void {
    this.placer.place();
    const blocks = new Map<number, (BlockHead | NewBlock)[]>();
    for (const head of [...heads, ...this.cached]) listIn(blocks, head.slot).push(head);
    for (const [slot, builders] of this.builders) {
      for (const builder of builders) {
        const { last, count, bytes, sent, queuedAt } = builder;
        listIn(blocks, slot).push({ slot, last, count, bytes, sent, queuedAt, ...builder.finish() });
      }
    }
    for (const [slot, list] of blocks) this.settleQueue(slot, list);
  }

  /** Deletes a damaged block. Its list of bodies cannot be trusted, so these stay. */
  discard(head: BlockHead): void {
    const extent = this.extents.get(head.slot) ?? this.stored.get(head.slot);
    this.marked.push({ ...head, count: 0 });
    if (extent !== undefined) this.extents.set(head.slot, { top: extent.top, blocks: extent.blocks - 1 });
  }

  /** After settle(): the blocks that this batch adds, changes or deletes. */
  get heads(): BlockHead[] {
    return [...this.marked, ...this.added];
  }

  /** The arguments of `apply` behind the batch's number. */
  values(): unknown[] {
    const records = [...this.records.values()].flatMap((ofSlot) => [...ofSlot.values()]);
    const { bodies } = this.placer;
    return [
      [...this.cleared],
      ...columns(records, ['slot', 'kind'], ['key', 'data']),
      ...columns(
        this.added,
        ['slot', 'last', 'count', 'bytes', 'sent', 'queuedAt'],
        ['marks', 'bodies', 'entries', 'data'],
      ),
      ...columns(this.marked, ['slot', 'last', 'count', 'bytes', 'sent'], ['marks']),
      ...columns(bodies, ['id', 'holders'], []),
      byteaArray(bodies.map((body) => body.finish())),
      [...this.released.keys()],
      [...this.released.values()],
    ];
  }

  private blockFor(entry: FramedEntry): BlockBuilder {
    const builders = listIn(this.builders, entry.slot);
    if (!builders.at(-1)?.fits(entry)) builders.push(new BlockBuilder(entry));
    return builders[builders.length - 1];
  }

  private settleQueue(slot: number, list: readonly (BlockHead | NewBlock)[]): void {
    const changes = this.changes.get(slot) ?? [];
    let { top, blocks } = this.stored.get(slot) ?? { top: -1, blocks: 0 };
    let next = 0;
    /** The last sequence of the last block that is deleted. */
    let gone = -1;
    for (const before of list) {
      const block = marked(before, changes, next);
      while (next < changes.length && changes[next][1] <= block.last) next++;
      top = Math.max(top, block.last);
      if (block.count === 0) {
        gone = block.last;
        for (const id of readVarints(block.bodies)) this.released.set(id, (this.released.get(id) ?? 0) + 1);
      }
      if ('data' in block && block.count > 0) {
        this.added.push(block);
        blocks++;
      } else if (!('data' in block) && block !== before) {
        this.marked.push(block);
        if (block.count === 0) blocks--;
      }
    }
    if (gone === top && blocks > 0) this.record('top', slot, null, [top]);
    this.extents.set(slot, { top, blocks });
  }
}

/** Returns `block` itself if no change concerns it. */
function marked<B extends BlockHead>(block: B, changes: readonly StateChange[], next: number): B {
  const found = mark(block, changes, next);
  if (found === null) return block;
  const { open, finishedBytes, sent, marks } = found;
  return { ...block, count: open, bytes: block.bytes - finishedBytes, sent, marks: open === 0 ? null : marks };
}

function listIn<T>(lists: Map<number, T[]>, slot: number): T[] {
  let list = lists.get(slot);
  if (list === undefined) {
    list = [];
    lists.set(slot, list);
  }
  return list;
}

/** One array parameter for each of the named fields. */
function columns<T>(rows: readonly T[], numbers: readonly (keyof T)[], blobs: readonly (keyof T)[]): unknown[] {
  return [
    ...numbers.map((name) => `{${rows.map((row) => row[name]).join()}}`),
    ...blobs.map((name) => byteaArray(rows.map((row) => row[name] as Uint8Array | null))),
  ];
}
