// Assembles the blocks and bodies of one batch from its frame. The layouts are in block.ts. Copies encoded bytes
// without decoding them.
import { crc32 } from 'node:zlib';
import { CHECKSUM_BYTES, MARK_BYTES } from './block.ts';
import { FrameWriter } from './frame.ts';

/** A block or body ends here: it is the unit of reading, of freeing space and of damage. */
const BLOCK_BYTES = 32 * 1024;
const BLOCK_ENTRIES = 512;
/** How many of the latest phrases are searched for a repetition. */
const RECENT_PHRASES = 8;
/** How much younger an entry may become by being stored, rather than begin a block of its own. */
const AGE_TOLERANCE_MS = 1000;
const FIRST_BYTES = 256;

/** A part of the frame. */
export interface Piece {
  start: number;
  end: number;
}

/** The message that the QUEUED events in hand refer to. */
export interface FramedMessage {
  readonly origin: Piece;
  readonly record: Piece;
}

/** A QUEUED event. */
export interface FramedEntry {
  slot: number;
  sequence: number;
  state: number;
  packetId: number;
  queuedAt: number;
  size: number;
  readonly envelope: Piece;
}

/** The CRC-32 of `parts` and of `data` behind its checksum. */
export function checksumOf(data: Uint8Array, ...parts: readonly (Uint8Array | null)[]): number {
  let sum = 0;
  for (const part of [...parts, data.subarray(CHECKSUM_BYTES)])
    if (part !== null && part.length > 0) sum = crc32(part, sum);
  return sum;
}

/** Whether the checksum of a block's or body's data holds. */
export function isIntact(data: Uint8Array | null, ...parts: readonly (Uint8Array | null)[]): data is Uint8Array {
  if (data === null || data.length < CHECKSUM_BYTES) return false;
  return new DataView(data.buffer, data.byteOffset).getUint32(0, true) === checksumOf(data, ...parts);
}

function newData(): FrameWriter {
  const data = new FrameWriter(new ArrayBuffer(FIRST_BYTES));
  data.u32(0);
  return data;
}

function sealed(writer: FrameWriter, ...parts: readonly (Uint8Array | null)[]): Buffer {
  const data = writer.written();
  data.writeUInt32LE(checksumOf(data, ...parts), 0);
  return data;
}

/** The phrases of one kind in a block or body, as places in the frame. */
class Phrases {
  private readonly starts: number[] = [];
  private readonly ends: number[] = [];

  write(out: FrameWriter, frame: Buffer, { start, end }: Piece): void {
    const { starts, ends } = this;
    for (let n = starts.length - 1; n >= 0 && n >= starts.length - RECENT_PHRASES; n--) {
      if (ends[n] - starts[n] !== end - start) continue;
      let i = end - start - 1;
      while (i >= 0 && frame[start + i] === frame[starts[n] + i]) i--;
      if (i >= 0) continue;
      out.varint(n + 1);
      return;
    }
    starts.push(start);
    ends.push(end);
    out.varint(0);
    out.varint(end - start);
    out.copy(frame, start, end);
  }
}

/** Messages that all have the same receivers, so that no queue pins messages of another. */
export class BodyBuilder {
  readonly id: number;
  count = 0;
  /** Blocks that refer to it. */
  holders = 0;
  private readonly data = newData();
  private readonly origins = new Phrases();

  constructor(id: number) {
    this.id = id;
  }

  fits({ record }: FramedMessage): boolean {
    return this.data.at + record.end - record.start <= BLOCK_BYTES;
  }

  /** Returns the message's index. */
  add(frame: Buffer, { origin, record }: FramedMessage): number {
    this.origins.write(this.data, frame, origin);
    this.data.copy(frame, record.start, record.end);
    return this.count++;
  }

  finish(): Buffer {
    return sealed(this.data);
  }
}

export interface BuiltBlock {
  readonly bodies: Buffer | null;
  readonly entries: Buffer;
  readonly data: Buffer;
  /** null while no entry has been sent. */
  readonly marks: Buffer | null;
}

export class BlockBuilder {
  readonly queuedAt: number;
  last = 0;
  count = 0;
  bytes = 0;
  sent = 0;
  private readonly first: number;
  private latestAt: number;
  private readonly data = newData();
  /** Without the first entry's distance, which is known only at the end. */
  private readonly index = new FrameWriter(new ArrayBuffer(FIRST_BYTES));
  /** Index, state and packet id of each entry that has been sent. */
  private readonly marked: number[] = [];
  private readonly bodies: BodyBuilder[] = [];
  private readonly envelopes = new Phrases();
  private readonly origins = new Phrases();

  constructor({ sequence, queuedAt }: FramedEntry) {
    this.first = sequence;
    this.queuedAt = Math.floor(queuedAt);
    this.latestAt = this.queuedAt;
  }

  fits({ size, queuedAt }: FramedEntry): boolean {
    // Times only rise within a block, so an older entry, moved from another queue, would lose its age in this one.
    if (queuedAt < this.latestAt - AGE_TOLERANCE_MS) return false;
    return this.count < BLOCK_ENTRIES && this.bytes + size <= BLOCK_BYTES;
  }

  /** Adds an entry with its own copy of the message. */
  add(frame: Buffer, entry: FramedEntry, { origin, record }: FramedMessage): void {
    this.begin(frame, entry, 0);
    this.origins.write(this.data, frame, origin);
    this.data.copy(frame, record.start, record.end);
  }

  /** Adds an entry whose message is at `position` in a body. */
  refer(frame: Buffer, entry: FramedEntry, body: BodyBuilder, position: number): void {
    this.begin(frame, entry, 1);
    let at = this.bodies.lastIndexOf(body);
    if (at < 0) {
      at = this.bodies.push(body) - 1;
      body.holders++;
    }
    this.data.varint(at);
    this.data.varint(position);
  }

  finish(): BuiltBlock {
    const columns = new FrameWriter(new ArrayBuffer(FIRST_BYTES + this.index.at));
    for (const { id } of this.bodies) columns.varint(id);
    const split = columns.at;
    columns.varint(this.last - this.first);
    columns.copy(this.index.written(), 0, this.index.at);
    const both = columns.written();
    const [bodies, entries] = [split === 0 ? null : both.subarray(0, split), both.subarray(split)];
    const { marked } = this;
    const marks = marked.length === 0 ? null : Buffer.alloc(this.count * MARK_BYTES);
    for (let i = 0; marks !== null && i < marked.length; i += 3) {
      marks[marked[i] * MARK_BYTES] = marked[i + 1];
      marks.writeUInt16LE(marked[i + 2], marked[i] * MARK_BYTES + 1);
    }
    return { bodies, entries, data: sealed(this.data, bodies, entries), marks };
  }

  private begin(frame: Buffer, entry: FramedEntry, shared: 0 | 1): void {
    if (this.count > 0) this.index.varint(entry.sequence - this.last);
    this.index.varint(entry.size);
    if (entry.state !== 0) {
      this.marked.push(this.count, entry.state, entry.packetId & 0xffff);
      this.sent++;
    }
    const laterMs = Math.max(0, Math.floor(entry.queuedAt) - this.latestAt);
    this.latestAt += laterMs;
    this.data.varint(2 * laterMs + shared);
    this.envelopes.write(this.data, frame, entry.envelope);
    this.last = entry.sequence;
    this.count++;
    this.bytes += entry.size;
  }
}
