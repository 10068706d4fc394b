// The output buffer of one peer, sent in a few large writes at the end of a turn. Holds no memory while idle: blocks
// come from a pool and return once written. It never drops or refuses data; callers check `queuedBytes` before
// appending and apply their own policy.
import type { Requester } from '../flow/coalescer.ts';
import type { Flushable, Turn } from '../flow/turn.ts';
import { type SharedBytes, SpareBuffers } from './shared-bytes.ts';
import { copyWords, WordView } from './words.ts';

/** Called once the bytes may be reused. Without `error` the OS has accepted them; with it they may be lost. */
export type WriteDone = (error?: Error | null) => void;

/** The destination. */
export interface ByteSink {
  write(bytes: Uint8Array, done: WriteDone): void;
  /** Batches the following writes into one system call if possible. */
  cork(): void;
  uncork(): void;
  /**
   * A write() without callback. Returns true if the OS accepted these and all earlier bytes. On false the rest is
   * queued or lost, as the next write will tell, and the bytes must not change until that completes. Between cork()
   * and uncork() the result is meaningless; check `taken` afterwards.
   */
  offer?(bytes: Uint8Array): boolean;
  /** An offer() of several pieces, for a sink that has a quicker way than offerCorked(). */
  offerAll?(pieces: readonly Uint8Array[]): boolean;
  /** The current outcome of the last offer(). */
  readonly taken?: boolean;
  /** Whether offer() is worth trying; false for TLS and other sinks that never complete synchronously. */
  readonly offers?: boolean;
}

/** Offers several pieces in one system call. */
export function offerTogether(sink: ByteSink, pieces: readonly Uint8Array[]): boolean {
  return sink.offerAll?.(pieces) ?? offerCorked(sink, pieces);
}

export function offerCorked(sink: ByteSink, pieces: readonly Uint8Array[]): boolean {
  sink.cork();
  for (const bytes of pieces) sink.offer?.(bytes);
  sink.uncork();
  return sink.taken === true;
}

export const LARGEST_BLOCK = 65_536;
/**
 * Peers start small and move up a size when they fill a block: idle and slow peers stay cheap, busy ones write 64 KB.
 */
const BLOCK_SIZES = [2048, 16_384, LARGEST_BLOCK] as const;
/** Free blocks pooled per size; any more are garbage collected. */
const KEPT = [1024, 256, 128] as const;

/** Blocks of fixed sizes for all writers of a gateway. Buffers are not zeroed: only written parts are ever sent. */
export class BlockPool {
  /** Bytes of the blocks in use, that is, the pending output of all peers. */
  usedBytes = 0;
  /** Larger buffers, for input and output. */
  readonly spare = new SpareBuffers();
  private readonly free: Buffer[][] = BLOCK_SIZES.map(() => []);

  take(size: number): Buffer {
    this.usedBytes += BLOCK_SIZES[size];
    return this.free[size].pop() ?? Buffer.allocUnsafeSlow(BLOCK_SIZES[size]);
  }

  /** A buffer for a piece larger than any block. */
  takeLarge(bytes: number): Buffer {
    const buffer = this.spare.take(bytes);
    this.usedBytes += buffer.length;
    return buffer;
  }

  /** Adds a reference to shared bytes, which count as used while referenced. */
  pin(shared: SharedBytes): void {
    if (shared.holders++ === 0) this.usedBytes += shared.bytes.length;
  }

  letGo(shared: SharedBytes): void {
    if (shared.letGo()) this.usedBytes -= shared.bytes.length;
  }

  give(block: Buffer): void {
    this.usedBytes -= block.length;
    const size = BLOCK_SIZES.indexOf(block.length as (typeof BLOCK_SIZES)[number]);
    if (size < 0) this.spare.give(block);
    else if (this.free[size].length < KEPT[size]) this.free[size].push(block);
  }
}

/** After this many consecutive mostly empty blocks, a peer gets smaller ones. */
const LITTLE_BLOCKS = 8;
/** Written after an incomplete offer() to get a completion callback. */
const NOTHING = Buffer.alloc(0);
const NO_BLOCK = Buffer.alloc(0);
/** With less room than this left in a block, a long piece starts in the next one. */
const ROOM_BYTES = 1024;

/** Output ready to send: the filled part of a block, or a range of shared bytes. */
interface Piece {
  readonly bytes: Buffer;
  readonly block: Buffer | null;
  readonly shared: SharedBytes | null;
}

export class Writer implements Flushable, Requester {
  dirty = false;
  requestedMs = Number.NEGATIVE_INFINITY;
  answered = false;
  /** Bytes appended and not yet confirmed by the sink. */
  queuedBytes = 0;
  /** The block being filled, valid after reserve(); write at `at`, then call advance(). */
  block: Buffer = NO_BLOCK;
  at = 0;
  private sink: ByteSink | null;
  private readonly turn: Turn;
  /** A view of `block`; an idle writer has neither. */
  private readonly view = new WordView();
  private readonly pool: BlockPool;
  private size = 0;
  /** Count of consecutive mostly empty blocks. */
  private little = 0;
  private full: Piece[] = [];
  /** Called after the sink has confirmed bytes, to resume waiting producers. */
  private readonly onRoom: (() => void) | null;

  constructor(turn: Turn, pool: BlockPool, sink: ByteSink, onRoom: (() => void) | null = null) {
    this.turn = turn;
    this.pool = pool;
    this.sink = sink;
    this.onRoom = onRoom;
  }

  /** Ensures that `block` has `bytes` contiguous free bytes starting at `at`. */
  reserve(bytes: number): void {
    if (this.block.length - this.at >= bytes) return;
    this.nextBlock(bytes);
  }

  /** Counts `bytes` written at `at` as appended. */
  advance(bytes: number): void {
    this.at += bytes;
    this.queuedBytes += bytes;
    if (!this.dirty) this.turn.touch(this);
  }

  /** Appends a copy of source[start, end). */
  append(source: Uint8Array, start: number, end: number): void {
    const bytes = end - start;
    this.reserve(bytes);
    copyWords(source, this.turn.source, start, this.block, this.view, this.at, bytes);
    this.advance(bytes);
  }

  /** Like append(), but may split the bytes across blocks. */
  spread(source: Uint8Array, start: number, end: number): void {
    let at = start;
    while (end - at > this.block.length - this.at) {
      const room = this.block.length - this.at;
      if (room >= ROOM_BYTES) {
        this.append(source, at, at + room);
        at += room;
      }
      this.nextBlock(Math.min(end - at, LARGEST_BLOCK));
    }
    this.append(source, at, end);
  }

  /** Appends shared.bytes[start, end) without a copy. */
  refer(shared: SharedBytes, start: number, end: number): void {
    this.closeBlock();
    this.pool.pin(shared);
    this.full.push({ bytes: shared.bytes.subarray(start, end), block: null, shared });
    this.queuedBytes += end - start;
    if (!this.dirty) this.turn.touch(this);
  }

  /** Sends what has been appended. Called by the turn; calling it directly is allowed before a connection ends. */
  flush(): void {
    const sink = this.sink;
    if (sink === null || this.turn.fenced?.() === true) return;
    this.answered = true;
    if (sink.offers === true) {
      if (this.full.length > 0) this.offerAll(sink);
      else if (this.at > 0) this.offerBlock(sink);
      return;
    }
    if (this.full.length === 0) {
      if (this.at > 0) this.send(sink);
      return;
    }
    sink.cork();
    // A synchronous sink may trigger more output during this loop; full blocks always precede the open one.
    while (this.full.length > 0) {
      const full = this.full;
      this.full = [];
      for (const piece of full) this.confirm(sink, piece);
    }
    if (this.at > 0) this.send(sink);
    sink.uncork();
  }

  /** Releases all blocks and discards pending bytes; nothing more is sent. */
  close(): void {
    this.sink = null;
    if (this.block !== NO_BLOCK) this.pool.give(this.block);
    for (const piece of this.full) this.free(piece);
    this.full = [];
    this.block = NO_BLOCK;
    this.view.clear();
    this.at = 0;
    this.queuedBytes = 0;
  }

  get closed(): boolean {
    return this.sink === null;
  }

  /** Sends just the open block. The OS usually accepts it immediately, so no callback is needed. */
  private offerBlock(sink: ByteSink): void {
    const before = this.queuedBytes - this.at;
    const { block } = this;
    const bytes = this.takeBytes();
    if (before === 0 && sink.offer?.(bytes) === true) {
      this.pool.give(block);
      this.left(bytes.length);
    } else this.confirm(sink, { bytes, block, shared: null }, before === 0 ? NOTHING : bytes);
  }

  /** Filled blocks and the open one, in one write. */
  private offerAll(sink: ByteSink): void {
    const pieces = this.full;
    this.full = [];
    if (this.at > 0) pieces.push(this.takeBlock());
    const all: Buffer[] = [];
    let total = 0;
    for (let i = 0; i < pieces.length; i++) {
      all.push(pieces[i].bytes);
      total += all[i].length;
    }
    if (offerTogether(sink, all)) this.done(pieces, total);
    else sink.write(NOTHING, () => this.done(pieces, total));
  }

  private done(pieces: readonly Piece[], bytes: number): void {
    for (const piece of pieces) this.free(piece);
    this.left(bytes);
  }

  /** Accounts for bytes that the sink has accepted. */
  private left(bytes: number): void {
    if (this.sink === null) return;
    this.queuedBytes -= bytes;
    if (this.onRoom !== null) this.onRoom();
  }

  private send(sink: ByteSink): void {
    this.confirm(sink, this.takeBlock());
  }

  private takeBlock(): Piece {
    const { block } = this;
    return { bytes: this.takeBytes(), block, shared: null };
  }

  /** Lets go of the open block and returns its filled part. */
  private takeBytes(): Buffer {
    const block = this.block;
    const bytes = block.subarray(0, this.at);
    // Shrink mostly empty blocks, so that broadcasts to many idle peers use little memory. Wait for several in a row,
    // or bursts would be fragmented.
    if (this.at * 16 >= block.length) this.little = 0;
    else if (this.size > 0 && ++this.little >= LITTLE_BLOCKS) {
      this.size--;
      this.little = 0;
    }
    this.block = NO_BLOCK;
    this.view.clear();
    this.at = 0;
    return bytes;
  }

  /** Frees the piece once `bytes` have been written. */
  private confirm(sink: ByteSink, piece: Piece, bytes: Buffer = piece.bytes): void {
    sink.write(bytes, () => {
      this.free(piece);
      this.left(piece.bytes.length);
    });
  }

  private free({ block, shared }: Piece): void {
    if (block !== null) this.pool.give(block);
    if (shared !== null) this.pool.letGo(shared);
  }

  /** Queues the open block for sending; nothing more is appended to it. */
  private closeBlock(): void {
    const { block } = this;
    if (this.at === 0) return;
    this.full.push({ bytes: block.subarray(0, this.at), block, shared: null });
    this.block = NO_BLOCK;
    this.view.clear();
    this.at = 0;
  }

  private nextBlock(bytes: number): void {
    if (this.at > 0) {
      this.closeBlock();
      if (this.size < BLOCK_SIZES.length - 1) this.size++;
    } else if (this.block !== NO_BLOCK) this.pool.give(this.block);
    while (this.size < BLOCK_SIZES.length - 1 && BLOCK_SIZES[this.size] < bytes) this.size++;
    this.block = bytes > BLOCK_SIZES[this.size] ? this.pool.takeLarge(bytes) : this.pool.take(this.size);
    this.at = 0;
  }
}

/** Below this a loop is faster than the built-in copy (make bench, "copy"). */
const LOOP_BYTES = 32;

/** Copies `bytes` from source[from..] to target[at..]. The buffers must be different. */
export function copyBytes(source: Uint8Array, from: number, target: Uint8Array, at: number, bytes: number): void {
  if (bytes <= LOOP_BYTES) for (let i = 0; i < bytes; i++) target[at + i] = source[from + i];
  else target.set(bytes === source.length ? source : source.subarray(from, from + bytes), at);
}
