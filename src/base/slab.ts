// A slab allocator for small pieces that outlive their input chunk. Each costs one view and no allocation. Used by
// mqtt/message.ts for the payloads of kept messages. As with Node's buffer pool, a slab lives as long as any of its
// pieces.
import { SharedBytes, SpareBuffers } from './shared-bytes.ts';
import { copyWords, WordView } from './words.ts';

/** Same size as Node's buffer pool; the most memory that one piece can pin. */
const SLAB_BYTES = 8192;
/** Larger pieces get memory of their own. */
const PIECE_BYTES = 1024;

export class Slab {
  /** For short-lived data too large for a slab. */
  readonly spare = new SpareBuffers();
  private readonly source: WordView;
  private readonly target = new WordView();
  private buffer: Buffer = Buffer.allocUnsafeSlow(SLAB_BYTES);
  private at = 0;

  /** `source` is the view of the chunk that is being read (Turn.source). */
  constructor(source: WordView) {
    this.source = source;
  }

  /** Copies from[start, end) for sending; the caller must call handled(). */
  share(from: Uint8Array, start: number, end: number): SharedBytes {
    const memory = this.spare.take(end - start);
    memory.set(from.subarray(start, end), 0);
    return new SharedBytes(memory.subarray(0, end - start), this.spare, memory);
  }

  /** A private copy of from[start, start + bytes). */
  copy(from: Uint8Array, start: number, bytes: number): Buffer {
    if (bytes > PIECE_BYTES) {
      const own = Buffer.allocUnsafe(bytes);
      own.set(from.subarray(start, start + bytes));
      return own;
    }
    if (this.at + bytes > SLAB_BYTES) {
      this.buffer = Buffer.allocUnsafeSlow(SLAB_BYTES);
      this.at = 0;
    }
    const at = this.at;
    copyWords(from, this.source, start, this.buffer, this.target, at, bytes);
    // Round up to keep eight-byte copies aligned.
    this.at = (at + bytes + 7) & ~7;
    return this.buffer.subarray(at, at + bytes);
  }
}
