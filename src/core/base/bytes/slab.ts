// A slab allocator for small pieces that outlive their input chunk. Used by mqtt/message.ts for the payloads of
// kept messages. As with Node's buffer pool, a slab lives as long as any of its pieces.
import { SharedBytes, type SpareBuffers } from './shared-bytes.ts';
import { copyWords, WordView } from './words.ts';

/** Same size as Node's buffer pool; the most memory that one piece can pin. */
const SLAB_BYTES = 8192;
/** Larger pieces get memory of their own. */
export const PIECE_BYTES = 1024;
/** Pieces follow each other if no more than this lies between them: a packet's header and topic. */
const GAP_BYTES = 128;
const NOWHERE = -GAP_BYTES - 1;

export class Slab {
  /** For short-lived data too large for a slab. */
  readonly spare: SpareBuffers;
  /** The slab that holds the latest copy. */
  buffer: Buffer = Buffer.allocUnsafeSlow(SLAB_BYTES);
  private readonly source: WordView;
  private readonly target = new WordView();
  private at = 0;
  private input: Uint8Array | null = null;
  private inputEnd = 0;
  /** input[copiedStart, copiedEnd) is in `buffer` already, `shift` bytes further on. */
  private copiedStart = 0;
  private copiedEnd = NOWHERE;
  private shift = 0;

  /** `source` is the view of the chunk that is being read (Turn.source). */
  constructor(source: WordView, spare: SpareBuffers) {
    this.spare = spare;
    this.source = source;
  }

  /** Copies from[start, end) for sending; the caller must call handled(). */
  share(from: Uint8Array, start: number, end: number): SharedBytes {
    const memory = this.spare.take(end - start);
    memory.set(from.subarray(start, end), 0);
    return new SharedBytes(memory.subarray(0, end - start), this.spare, memory);
  }

  /**
   * Says that input[0, end) stays as it is until the next call; null = no input is being read. Pieces that follow each
   * other in it are then copied many at a time.
   */
  reading(input: Uint8Array | null, end: number): void {
    this.input = input;
    this.inputEnd = end;
    this.copiedEnd = NOWHERE;
  }

  /** Copies from[start, start + bytes), at most PIECE_BYTES, and returns where the copy starts in `buffer`. */
  copy(from: Uint8Array, start: number, bytes: number): number {
    const follows = from === this.input && start >= this.copiedStart && start <= this.copiedEnd + GAP_BYTES;
    if (follows && start + bytes <= this.copiedEnd) return start + this.shift;
    if (this.at + bytes > SLAB_BYTES) {
      this.buffer = Buffer.allocUnsafeSlow(SLAB_BYTES);
      this.at = 0;
    }
    const { at } = this;
    const count = follows ? Math.max(bytes, Math.min(this.inputEnd - start, SLAB_BYTES - at)) : bytes;
    copyWords(from, this.source, start, this.buffer, this.target, at, count);
    // Round up to keep eight-byte copies aligned.
    this.at = (at + count + 7) & ~7;
    this.copiedStart = start;
    this.copiedEnd = from === this.input ? start + count : NOWHERE;
    this.shift = at - start;
    return at;
  }
}
