// The marks of a block, which record what has become of its entries (block.ts). Pure.

import type { Value } from '../sqlite/driver.ts';
import { FINISHED, MARK_BYTES, readIndex } from './block.ts';

/** A new state for a range of a queue's sequences. */
export type StateChange = [from: number, to: number, state: number, packetId: number];

export interface Marked {
  readonly marks: Buffer;
  /** Entries that are left, and how many of them have been sent. */
  readonly open: number;
  readonly sent: number;
  /** Entries that these changes have finished, and their size. */
  readonly finished: number;
  readonly finishedBytes: number;
}

/** Appends a change; consecutive finished entries become one range. */
export function addChange(changes: StateChange[], from: number, to: number, state: number, packetId: number): void {
  const last = changes[changes.length - 1];
  if (state === FINISHED && last?.[2] === FINISHED && last[1] + 1 === from) last[1] = to;
  else changes.push([from, to, state, packetId]);
}

/** A block's marks, unless they are absent or damaged. */
export function marksOf(marks: Value, count: number): Uint8Array | null {
  if (!(marks instanceof Uint8Array) || marks.length !== count * MARK_BYTES) return null;
  for (let at = 0; at < marks.length; at += MARK_BYTES) if (marks[at] > FINISHED) return null;
  return marks;
}

/**
 * Applies the changes from index `next` on, sorted by their start, to the block that ends with sequence `last`. Returns
 * null if none concerns it.
 */
export function mark(
  block: { readonly last: number; readonly entries: Uint8Array; readonly marks: Value },
  changes: readonly StateChange[],
  next: number,
): Marked | null {
  const { last } = block;
  if (next >= changes.length || changes[next][0] > last) return null;
  const { sequences, sizes } = readIndex(block.entries, last);
  const marks = Buffer.alloc(sequences.length * MARK_BYTES);
  marks.set(marksOf(block.marks, sequences.length) ?? []);
  const marked = { marks, open: 0, sent: 0, finished: 0, finishedBytes: 0 };
  let changed = false;
  for (let n = next, first = 0; n < changes.length && changes[n][0] <= last; n++) {
    const [from, to, state, packetId] = changes[n];
    while (first < sequences.length && sequences[first] < from) first++;
    for (let i = first; i < sequences.length && sequences[i] <= to; i++) {
      if (marks[i * MARK_BYTES] === FINISHED) continue;
      marks[i * MARK_BYTES] = state;
      marks.writeUInt16LE(packetId & 0xffff, i * MARK_BYTES + 1);
      changed = true;
      if (state !== FINISHED) continue;
      marked.finished++;
      marked.finishedBytes += sizes[i];
    }
  }
  if (!changed) return null;
  for (let i = 0; i < marks.length; i += MARK_BYTES) {
    if (marks[i] !== FINISHED) marked.open++;
    if (marks[i] !== FINISHED && marks[i] !== 0) marked.sent++;
  }
  return marked;
}
