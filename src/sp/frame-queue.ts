// FIFO queue of wire frames for one slow pipe, stored in pooled blocks. Of a large frame they store only the beginning,
// and its body is held where it lies. The oldest frame can be dropped. Called by pipe.ts only while the writer is
// backed up. Enforces no limit itself: the pipe checks `bytes`.
import { Fifo } from '../base/queue.ts';
import type { SharedBytes } from '../base/shared-bytes.ts';
import { type BlockPool, copyBytes, LARGEST_BLOCK, type Writer } from '../base/writer.ts';
import { readLength, TCP_HEADER_BYTES } from './wire.ts';

/** The pool's largest size. */
const BLOCK_SIZE = 2;

/** The end of a frame: shared.bytes[start, end). */
interface HeldBody {
  /** The number of frames that were queued before it. */
  readonly frame: number;
  readonly shared: SharedBytes;
  readonly start: number;
  readonly end: number;
}

export class FrameQueue {
  /** Total size of the queued frames, headers included. */
  bytes = 0;
  frames = 0;
  /** The block being filled, valid after reserve(); write a frame at `at`, then call commit(). */
  block: Buffer | null = null;
  at = 0;
  private readonly pool: BlockPool;
  /** Bytes before the length in each header: 1 for ipc. */
  private readonly prefixBytes: number;
  private readonly blocks: Buffer[] = [];
  /** How far each block is filled; frames never span blocks. */
  private readonly ends: number[] = [];
  /** Index of the oldest block; the array is compacted once half is consumed. */
  private first = 0;
  private headAt = 0;
  private readonly held = new Fifo<HeldBody>();
  /** The number of frames that have left the queue. */
  private gone = 0;

  /** @param prefixBytes bytes before the length in each frame header */
  constructor(pool: BlockPool, prefixBytes: number) {
    this.pool = pool;
    this.prefixBytes = prefixBytes;
  }

  /** Reserves `bytes` contiguous bytes at block[at]. */
  reserve(bytes: number): void {
    if (this.block !== null && this.block.length - this.at >= bytes) return;
    this.block = bytes > LARGEST_BLOCK ? this.pool.takeLarge(bytes) : this.pool.take(BLOCK_SIZE);
    this.at = 0;
    this.blocks.push(this.block);
    this.ends.push(0);
  }

  /** Before commit(): the frame goes on with shared.bytes[start, end). */
  hold(shared: SharedBytes, start: number, end: number): void {
    this.pool.hold(shared);
    this.held.push({ frame: this.gone + this.frames, shared, start, end });
    this.bytes += end - start;
  }

  commit(bytes: number): void {
    this.at += bytes;
    this.ends[this.ends.length - 1] = this.at;
    this.bytes += bytes;
    this.frames++;
  }

  /** Bytes of the oldest frame with its header, 0 when there is none. */
  headBytes(): number {
    if (this.frames === 0) return 0;
    const block = this.blocks[this.first];
    return this.prefixBytes + TCP_HEADER_BYTES + readLength(block, this.headAt + this.prefixBytes);
  }

  /** Drops the oldest frame. */
  dropHead(): void {
    const body = this.held.peek();
    if (body?.frame === this.gone) this.passHeld(body, null);
    else this.skip(this.headBytes(), 1);
  }

  /**
   * Moves whole frames to the writer until it holds `limit` bytes; returns the count. An empty writer accepts a frame
   * of any size.
   */
  moveTo(writer: Writer, limit: number): number {
    let moved = 0;
    while (this.frames > 0 && (writer.queuedBytes === 0 || writer.queuedBytes < limit)) {
      const body = this.held.peek();
      if (body?.frame === this.gone) {
        this.passHeld(body, writer);
        moved++;
        continue;
      }
      const whole = body === undefined ? this.frames : body.frame - this.gone;
      const block = this.blocks[this.first];
      const blockEnd = this.ends[this.first];
      const room = limit - writer.queuedBytes;
      let bytes = 0;
      let count = 0;
      let at = this.headAt;
      while (at < blockEnd && count < whole && (count === 0 || bytes < room)) {
        at += this.prefixBytes + TCP_HEADER_BYTES + readLength(block, at + this.prefixBytes);
        bytes = at - this.headAt;
        count++;
      }
      writer.append(block, this.headAt, at);
      moved += count;
      this.skip(bytes, count);
    }
    return moved;
  }

  /** Removes the oldest frame and returns a copy of its body, which must not be a held one. */
  takeBody(): Buffer {
    const bytes = this.headBytes();
    const from = this.headAt + this.prefixBytes + TCP_HEADER_BYTES;
    const body = Buffer.allocUnsafe(this.headAt + bytes - from);
    copyBytes(this.blocks[this.first], from, body, 0, body.length);
    this.skip(bytes, 1);
    return body;
  }

  clear(): void {
    for (let body = this.held.shift(); body !== undefined; body = this.held.shift()) this.pool.letGo(body.shared);
    for (let i = this.first; i < this.blocks.length; i++) this.pool.give(this.blocks[i]);
    this.blocks.length = 0;
    this.ends.length = 0;
    this.first = 0;
    this.headAt = 0;
    this.block = null;
    this.at = 0;
    this.bytes = 0;
    this.frames = 0;
  }

  /** Removes the oldest frame, which ends with this body; without a writer it is dropped. */
  private passHeld({ shared, start, end }: HeldBody, writer: Writer | null): void {
    const stored = this.headBytes() - (end - start);
    writer?.append(this.blocks[this.first], this.headAt, this.headAt + stored);
    writer?.refer(shared, start, end);
    this.held.shift();
    this.pool.letGo(shared);
    this.bytes -= end - start;
    this.skip(stored, 1);
  }

  private skip(bytes: number, count: number): void {
    this.gone += count;
    this.headAt += bytes;
    this.bytes -= bytes;
    this.frames -= count;
    if (this.frames === 0) {
      this.clear();
      return;
    }
    if (this.headAt < this.ends[this.first]) return;
    this.pool.give(this.blocks[this.first]);
    this.headAt = 0;
    this.first++;
    if (this.first >= 64 && this.first * 2 >= this.blocks.length) {
      this.blocks.splice(0, this.first);
      this.ends.splice(0, this.first);
      this.first = 0;
    }
  }
}
