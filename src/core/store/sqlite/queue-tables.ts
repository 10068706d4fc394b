// The SQL of stored queues: appends blocks, records what has become of their entries, reads pages and cursors. The
// bytes are in format/block.ts. Invariants:
//   1. A block's id is its queue's id and the sequence of its last entry, so one queue's blocks are one range of rows,
//      and appending to a queue changes one table: a commit of one message writes one page.
//   2. A queue's row counts the unfinished entries of its blocks up to `top`. Blocks behind that have none finished,
//      and are few.
//   3. A body is there while a block refers to it.
//   4. Applying an event twice changes nothing more.
import { type BlockPage, FINISHED, MARK_BYTES, readIndex, readVarints, type StoredBlock } from '../format/block.ts';
import { BlockBuilder, type FramedEntry, isIntact } from '../format/block-builder.ts';
import type { FrameReader } from '../format/frame.ts';
import { addChange, mark, marksOf, type StateChange } from '../format/marks.ts';
import { Placer } from '../format/placer.ts';
import { type Row, type Statements, safely, type Value } from './driver.ts';

/** The bits of a block's id that hold its sequence, less the queue's base; the other 21 hold the queue's id. */
const SHIFT = 42;
const LAST = 2 ** SHIFT - 1;
const QUEUE_IDS = 2 ** 21;
/** A block's id from two parameters. SQL computes it, since it does not fit a JavaScript number. */
const ID = `(? << ${SHIFT} | ?)`;
/** A queue's row is brought up to date after this much has been appended. */
const UNCOUNTED_BLOCKS = 32;
const UNCOUNTED_BYTES = 64 * 1024;
/** Blocks fetched with one statement. */
const FETCH_FIRST = 4;
const FETCH_MOST = 256;

const WHOLE = `BETWEEN queue.id << ${SHIFT} AND queue.id << ${SHIFT} | ${LAST}`;
const TAIL_START = `(queue.id << ${SHIFT}) + top - base + 1`;
const TAIL = `FROM block WHERE block.id BETWEEN ${TAIL_START} AND queue.id << ${SHIFT} | ${LAST}`;
const TOTALS = [
  `coalesce((SELECT (max(block.id) & ${LAST}) + base ${TAIL}), top)`,
  `queue.count + (SELECT total(block.count) ${TAIL})`,
  `queue.bytes + (SELECT total(block.bytes) ${TAIL})`,
];

/** For each queue: id, slot, name, last sequence, count, bytes, entries that were sent, time of the first block. */
export const CURSORS = `SELECT ${safely([
  'id',
  'slot',
  'name',
  ...TOTALS,
  `(SELECT total(sent) FROM progress WHERE progress.id ${WHOLE})`,
  `(SELECT queued_at FROM block WHERE block.id ${WHOLE} ORDER BY block.id LIMIT 1)`,
])} FROM queue`;

const IS_EMPTY = `NOT EXISTS (SELECT 1 FROM block WHERE block.id ${WHOLE})`;
const HAS_NO_SESSION = 'name IS NULL AND slot NOT IN (SELECT id FROM session)';

const RANGE = `WHERE id BETWEEN ${ID} AND ${ID}`;
const AT = `id & ${LAST}`;
const WITH_MARKS = `FROM block LEFT JOIN progress USING (id) ${RANGE} ORDER BY id`;
const PAGE_COLUMNS = [AT, 'count', 'bytes', 'queued_at', 'bodies', 'entries', 'data', 'marks', 'sent'];
const SELECT = {
  queue: `SELECT ${safely(['id', 'base', ...TOTALS])} FROM queue WHERE slot = ?`,
  freeId:
    'SELECT min(id) + 1 FROM (SELECT 0 AS id UNION ALL SELECT id FROM queue) ' +
    'WHERE id + 1 NOT IN (SELECT id FROM queue)',
  sizes: `SELECT ${safely([AT, 'bytes'])} FROM block ${RANGE} ORDER BY id LIMIT ?`,
  page: `SELECT ${safely(PAGE_COLUMNS)} ${WITH_MARKS}`,
  indexes: `SELECT ${safely([AT, 'entries', 'marks', 'bodies'])} ${WITH_MARKS} LIMIT ?`,
  bodyLists: `SELECT ${safely([AT, 'bodies'])} FROM block ${RANGE} AND bodies IS NOT NULL ORDER BY id LIMIT ?`,
  body: `SELECT ${safely(['data'])} FROM body WHERE id = ?`,
};

interface QueueRow {
  readonly id: number;
  readonly slot: number;
  /** Sequences are stored less this number. */
  base: number;
  top: number;
  count: number;
  bytes: number;
  uncountedBlocks: number;
  uncountedBytes: number;
  open: BlockBuilder | null;
  changes: StateChange[];
}

function blobOf(value: Value): Uint8Array | null {
  return value instanceof Uint8Array ? value : null;
}

export class QueueTables {
  private readonly sql: Statements;
  private readonly rows = new Map<number, QueueRow>();
  /** The queues that this batch changes. */
  private readonly touched = new Set<QueueRow>();
  private readonly placer = new Placer({
    blockFor: (entry) => this.blockFor(entry),
    newBodyId: () => this.newBodyId(),
  });
  private nextBody = 0;
  /** How many holders each body loses in this batch. */
  private readonly released = new Map<number, number>();

  constructor(sql: Statements) {
    this.sql = sql;
  }

  // ---- the events of a batch

  /** A MESSAGE event. */
  nextMessage(reader: FrameReader): void {
    this.placer.nextMessage(reader);
  }

  /** A QUEUED event. */
  append(reader: FrameReader, slot: number): void {
    const entry = this.placer.nextEntry(reader, slot);
    const queue = this.find(slot) ?? this.create(slot);
    // It is stored already if the thread that wrote it ended before it could say so.
    if (entry.sequence <= queue.top) this.change(slot, entry.sequence, entry.sequence, entry.state, entry.packetId);
    else this.placer.keep();
  }

  /** Gives the entries from `from` to `to` a state; FINISHED is final. Sequences that are not stored are ignored. */
  change(slot: number, from: number, to: number, state: number, packetId: number): void {
    const queue = this.find(slot);
    if (queue === null) return;
    this.touched.add(queue);
    addChange(queue.changes, from, to, state, packetId);
  }

  name(slot: number, name: string | null): void {
    const { id } = this.find(slot) ?? this.create(slot);
    this.sql.run('UPDATE queue SET name = ? WHERE id = ?', [name, id]);
  }

  delete(slot: number): void {
    this.placer.place();
    const queue = this.find(slot);
    if (queue === null) return;
    this.close(queue);
    this.deleteBlocks(queue, 0, LAST, true);
    this.sql.run('DELETE FROM queue WHERE id = ?', [queue.id]);
    this.rows.delete(slot);
    this.touched.delete(queue);
  }

  /** Writes what the events since the last call have left. */
  flush(): void {
    this.placer.place();
    for (const queue of this.touched) {
      this.close(queue);
      const finished = queue.changes.length > 0 && this.applyChanges(queue);
      if (finished || queue.uncountedBlocks >= UNCOUNTED_BLOCKS || queue.uncountedBytes >= UNCOUNTED_BYTES)
        this.record(queue);
    }
    for (const body of this.placer.bodies) {
      this.sql.run('INSERT OR REPLACE INTO body VALUES (?, ?)', [body.id, body.finish()]);
      this.sql.run('INSERT OR REPLACE INTO holders VALUES (?, ?)', [body.id, body.holders]);
    }
    for (const [id, count] of this.released) {
      const left = this.sql.all('UPDATE holders SET count = count - ? WHERE id = ? RETURNING count <= 0', [count, id]);
      if (left[0]?.[0] !== 1) continue;
      this.sql.run('DELETE FROM holders WHERE id = ?', [id]);
      this.sql.run('DELETE FROM body WHERE id = ?', [id]);
    }
    this.clear();
  }

  /** The transaction was rolled back. */
  reset(): void {
    this.clear();
    this.rows.clear();
    this.nextBody = 0;
  }

  /** Deletes the queues that nobody can read any more. Call within a transaction. O(queues). */
  sweep(): void {
    this.deleteWhere(`(${HAS_NO_SESSION}) OR ${IS_EMPTY}`);
    // Bodies outlive blocks that were lost to damage.
    if (this.sql.get('SELECT 1 FROM block LIMIT 1', []) !== undefined) return;
    for (const table of ['body', 'holders', 'progress']) this.sql.run(`DELETE FROM ${table} WHERE id >= 0`, []);
  }

  /**
   * The part of sweep() that is safe in a running gateway, whose start may not have been able to write. A session whose
   * queue was empty then has counted from 1 again, and append() would take its messages for ones that it has stored.
   */
  sweepEmptySessions(): void {
    this.deleteWhere(`name IS NULL AND ${IS_EMPTY}`);
  }

  // ---- reading

  /**
   * The blocks with entries from sequence `from` on, up to `maxBytes` of entries but at least one block. Also returns
   * the sequences that end the damaged ones, for discard().
   */
  read(slot: number, from: number, maxBytes: number): { page: BlockPage; damaged: number[] } {
    const blocks: StoredBlock[] = [];
    const bodies = new Map<number, Uint8Array>();
    const page = { blocks, bodies, damaged: 0, damagedBytes: 0, damagedSent: 0, next: from, last: true };
    const damaged: number[] = [];
    const queue = this.find(slot);
    if (queue === null) return { page, damaged };
    const { id, base } = queue;
    const start = Math.max(0, from - base);
    const end = this.endOfPage(id, start, maxBytes);
    for (const row of end < 0 ? [] : this.sql.all(SELECT.page, [id, start, id, end])) {
      const last = base + Number(row[0]);
      const block = this.checked(row, last, bodies);
      page.next = last + 1;
      if (block !== null) {
        blocks.push(block);
        continue;
      }
      const lost = unfinished(row);
      page.damaged += lost.count;
      page.damagedBytes += lost.bytes;
      page.damagedSent += Number(row[8]) || 0;
      damaged.push(last);
    }
    page.last = end < 0 || page.next > queue.top;
    return { page, damaged };
  }

  /** Deletes the blocks that read() has found damaged. Call within a transaction. */
  discard(slot: number, damaged: readonly number[], { damaged: count, damagedBytes }: BlockPage): void {
    const queue = this.find(slot);
    if (queue === null) return;
    // Their lists of bodies cannot be trusted, so the bodies stay until the store is empty.
    for (const last of damaged) this.deleteBlocks(queue, last - queue.base, last - queue.base, false);
    queue.count -= count;
    queue.bytes -= damagedBytes;
    this.record(queue);
  }

  // ---- inside

  private deleteWhere(condition: string): void {
    const slots = this.sql.all(`SELECT ${safely(['slot'])} FROM queue WHERE ${condition}`, []);
    for (const [slot] of slots) this.delete(Number(slot));
    this.flush();
  }

  private clear(): void {
    this.touched.clear();
    this.placer.clear();
    this.released.clear();
  }

  private find(slot: number): QueueRow | null {
    const known = this.rows.get(slot);
    if (known !== undefined) return known;
    const row = this.sql.get(SELECT.queue, [slot]);
    if (row === undefined) return null;
    const [id, base, top, count, bytes] = row.map(Number);
    // It may have uncounted blocks already.
    return this.remember({ id, slot, base, top, count, bytes }, UNCOUNTED_BLOCKS);
  }

  private create(slot: number): QueueRow {
    let id = Number(this.sql.get('SELECT max(id) FROM queue', [])?.[0] ?? 0) + 1;
    if (id >= QUEUE_IDS) id = Number(this.sql.get(SELECT.freeId, [])?.[0]);
    if (id >= QUEUE_IDS) throw new RangeError(`a store holds at most ${QUEUE_IDS - 1} queues`);
    const queue = this.remember({ id, slot, base: 0, top: -1, count: 0, bytes: 0 }, 0);
    // Blocks outlive a queue's row that was lost to damage.
    this.deleteBlocks(queue, 0, LAST, false);
    this.sql.run('INSERT INTO queue VALUES (?, ?, NULL, 0, -1, 0, 0)', [id, slot]);
    return queue;
  }

  private remember(
    { id, slot, base, top, count, bytes }: Pick<QueueRow, 'id' | 'slot' | 'base' | 'top' | 'count' | 'bytes'>,
    uncountedBlocks: number,
  ): QueueRow {
    const queue = { id, slot, base, top, count, bytes, uncountedBlocks, uncountedBytes: 0, open: null, changes: [] };
    this.rows.set(slot, queue);
    return queue;
  }

  private record(queue: QueueRow): void {
    const { id, base, top, count, bytes } = queue;
    this.sql.run('UPDATE queue SET base = ?, top = ?, count = ?, bytes = ? WHERE id = ?', [
      base,
      top,
      count,
      bytes,
      id,
    ]);
    queue.uncountedBlocks = 0;
    queue.uncountedBytes = 0;
  }

  private newBodyId(): number {
    this.nextBody ||= Number(this.sql.get('SELECT max(id) FROM body', [])?.[0] ?? 0) + 1;
    return this.nextBody++;
  }

  private blockFor(entry: FramedEntry): BlockBuilder {
    const queue = this.find(entry.slot) ?? this.create(entry.slot);
    if (queue.open?.fits(entry)) return queue.open;
    this.close(queue);
    if (entry.sequence - queue.base > LAST / 2 && this.isEmpty(queue)) {
      queue.base = entry.sequence;
      queue.top = entry.sequence - 1;
      this.record(queue);
    }
    this.touched.add(queue);
    queue.open = new BlockBuilder(entry);
    return queue.open;
  }

  private isEmpty({ id }: QueueRow): boolean {
    return this.sql.get(`SELECT 1 FROM block ${RANGE} LIMIT 1`, [id, 0, id, LAST]) === undefined;
  }

  /** Writes the queue's open block. */
  private close(queue: QueueRow): void {
    const { open, id } = queue;
    if (open === null) return;
    queue.open = null;
    const at = open.last - queue.base;
    if (at > LAST) throw new RangeError('a queue has used up its sequence numbers; it must be emptied once');
    const { bodies, entries, data, marks } = open.finish();
    const values = [id, at, open.count, open.bytes, open.queuedAt, bodies, entries, data];
    this.sql.run(`INSERT OR REPLACE INTO block VALUES (${ID}, ?, ?, ?, ?, ?, ?)`, values);
    if (marks !== null)
      this.sql.run(`INSERT OR REPLACE INTO progress VALUES (${ID}, ?, ?)`, [id, at, open.sent, marks]);
    queue.top = open.last;
    queue.count += open.count;
    queue.bytes += open.bytes;
    queue.uncountedBlocks++;
    queue.uncountedBytes += open.bytes;
  }

  /** Applies the queue's changes to the blocks that they concern. Returns true if an entry was finished. */
  private applyChanges(queue: QueueRow): boolean {
    const { id, base, count: before } = queue;
    const changes = queue.changes.sort((a, b) => a[0] - b[0]);
    queue.changes = [];
    let next = 0;
    let from = 0;
    let deleted = false;
    for (let limit = FETCH_FIRST; next < changes.length; limit = Math.min(FETCH_MOST, limit * 4)) {
      from = Math.max(from, changes[next][0] - base);
      const rows = from > LAST ? [] : this.sql.all(SELECT.indexes, [id, from, id, LAST, limit]);
      if (rows.length === 0) break;
      /** The first of a run of finished blocks, or -1. */
      let run = -1;
      for (const row of rows) {
        const at = Number(row[0]);
        const finished = this.markBlock(queue, row, changes, next);
        if (finished) this.release(row[3]);
        else if (run >= 0) this.deleteBlocks(queue, run, at - 1, false);
        run = !finished ? -1 : run >= 0 ? run : at;
        deleted ||= finished;
        from = at + 1;
        while (next < changes.length && changes[next][1] <= base + at) next++;
        if (next === changes.length) break;
      }
      if (run >= 0) this.deleteBlocks(queue, run, from - 1, false);
    }
    // Entries that were lost to damage are still counted.
    if (deleted && queue.count !== 0 && this.isEmpty(queue)) {
      queue.count = 0;
      queue.bytes = 0;
    }
    return deleted || queue.count !== before;
  }

  /** Applies the changes from `next` on to one block. Returns true if all its entries are finished. */
  private markBlock(queue: QueueRow, row: Row, changes: readonly StateChange[], next: number): boolean {
    const at = Number(row[0]);
    const entries = blobOf(row[1]) ?? new Uint8Array(0);
    const marked = mark({ last: queue.base + at, entries, marks: row[2] }, changes, next);
    if (marked === null) return false;
    const { open, sent, marks } = marked;
    queue.count -= marked.finished;
    queue.bytes -= marked.finishedBytes;
    if (open > 0) this.sql.run(`INSERT OR REPLACE INTO progress VALUES (${ID}, ?, ?)`, [queue.id, at, sent, marks]);
    return open === 0;
  }

  private release(bodies: Value): void {
    for (const id of readVarints(blobOf(bodies))) this.released.set(id, (this.released.get(id) ?? 0) + 1);
  }

  private deleteBlocks({ id }: QueueRow, from: number, to: number, releasing: boolean): void {
    for (let at = from; releasing && at <= to; ) {
      const rows = this.sql.all(SELECT.bodyLists, [id, at, id, to, FETCH_MOST]);
      for (const row of rows) this.release(row[1]);
      at = rows.length < FETCH_MOST ? to + 1 : Number(rows[rows.length - 1][0]) + 1;
    }
    this.sql.run(`DELETE FROM block ${RANGE}`, [id, from, id, to]);
    this.sql.run(`DELETE FROM progress ${RANGE}`, [id, from, id, to]);
  }

  /** Where the last block of a page is; -1 if there is no block from `start` on. Reads no messages. */
  private endOfPage(id: number, start: number, maxBytes: number): number {
    let [end, bytes] = [-1, 0];
    for (let limit = 2 * FETCH_FIRST; ; limit = Math.min(FETCH_MOST, limit * 4)) {
      const rows = this.sql.all(SELECT.sizes, [id, Math.max(start, end + 1), id, LAST, limit]);
      for (const [at, size] of rows) {
        end = Number(at);
        bytes += Number(size);
        if (!(bytes < maxBytes)) return end;
      }
      if (rows.length < limit) return end;
    }
  }

  /** The block of a row if it and its bodies are intact; these are added to `bodies`. */
  private checked(row: Row, last: number, bodies: Map<number, Uint8Array>): StoredBlock | null {
    const [ids, entries, data] = [blobOf(row[4]), blobOf(row[5]), blobOf(row[6])];
    if (entries === null || !isIntact(data, ids, entries)) return null;
    for (const id of readVarints(ids)) {
      if (bodies.has(id)) continue;
      const body = blobOf(this.sql.get(SELECT.body, [id])?.[0] ?? null);
      if (!isIntact(body)) return null;
      bodies.set(id, body);
    }
    const marks = row[7] === null ? null : marksOf(row[7], readIndex(entries, last).sizes.length);
    return { last, queuedAt: Number(row[3]) || 0, bodies: ids, entries, data, marks };
  }
}

/** What a damaged block still held, from its plain columns. */
function unfinished(row: Row): { count: number; bytes: number } {
  const all = Math.max(1, Math.min(0xffff, Math.floor(Number(row[1])) || 1));
  const marks = marksOf(row[7], all);
  let count = all;
  for (let at = 0; marks !== null && at < marks.length; at += MARK_BYTES) if (marks[at] === FINISHED) count--;
  return { count, bytes: Math.floor((Math.max(0, Number(row[2]) || 0) * count) / all) };
}
