// A message that arrives in pieces, in a buffer that grows to its size: an MQTT packet or the body of an SP frame. The
// rest of a large message is read directly into that buffer. Announcing a large message costs little: a peer gets eight
// times what it has sent, or twice its largest complete message so far. Memory is claimed before it is allocated.
import { channel } from 'node:diagnostics_channel';
import { SHARE_BYTES, SharedBytes, type SpareBuffers } from './shared-bytes.ts';

const FIRST_BYTES = 1024;
const AHEAD = 8;
/** A shorter remainder is read along with the following data and copied, which is cheaper than a separate read. */
const REGION_BYTES = 16_384;
/** After a message of this size, the next is expected to be large too. */
const LARGE_BYTES = 65_536;
/** After a large message, only this much of the next is read into the common buffer, since it has to be copied. */
export const HEAD_BYTES = 2048;
const NOTHING = Buffer.alloc(0);

/** The diagnostics channel that gets the size of each large message. */
export const LARGE_MESSAGES = 'tidegate:large-message';

/** Returned by add() when memory was refused. */
export const REFUSED = -1;

/** Reserves bytes, or releases them if negative. Returns false if there is no room. */
export type Claim = (bytes: number) => boolean;

/** A read buffer that connections share, since each read is handled before the next. */
export interface CommonBuffer {
  readonly whole: Buffer;
  /** Its first HEAD_BYTES. */
  readonly head: Buffer;
}

export class PartialMessage {
  /** Target for direct reads while much of the message is missing. Report the bytes read to filled(). */
  region: Buffer | null = null;
  /** Whether the connection reads into place(). If it does not, offering a region would cost a copy per chunk. */
  direct = false;
  /** The message so far is buffer[0, have). */
  buffer: Buffer = NOTHING;
  have = 0;
  /** The size of the whole message; 0 until its header has told. */
  need = 0;
  private lastBytes = 0;
  private largest = 0;
  private claimed = 0;
  private readonly spare: SpareBuffers;
  private readonly claim: Claim;

  constructor(spare: SpareBuffers, claim: Claim) {
    this.spare = spare;
    this.claim = claim;
  }

  get complete(): boolean {
    return this.need > 0 && this.have === this.need;
  }

  /** The buffer for the next read. */
  place(common: CommonBuffer): Buffer {
    return this.region ?? (this.lastBytes < LARGE_BYTES ? common.whole : common.head);
  }

  /** Copies what is missing from chunk[at, end). Returns the offset of the first byte not taken, or REFUSED. */
  add(chunk: Uint8Array, at: number, end: number): number {
    const bytes = this.need > 0 ? Math.min(this.need - this.have, end - at) : end - at;
    // The connection may still read into the region, so that buffer is abandoned.
    if (this.region !== null) this.move(this.claimed);
    if (!this.room(this.have + bytes)) return REFUSED;
    this.buffer.set(chunk.subarray(at, at + bytes), this.have);
    this.filled(bytes);
    return at + bytes;
  }

  /** Reports that `bytes` were read into the start of `region`. */
  filled(bytes: number): void {
    this.have += bytes;
    this.region = null;
    const { have, need } = this;
    if (!this.direct || need - have < REGION_BYTES || this.trusted(have) - have < REGION_BYTES) return;
    if (this.room(have + REGION_BYTES)) this.region = this.buffer.subarray(have, Math.min(need, this.claimed));
  }

  /** Hands over the message and resets. The caller owns it, as shared-bytes.ts describes. */
  take(): SharedBytes {
    const message = new SharedBytes(this.buffer.subarray(0, this.have), this.spare, this.buffer);
    this.lastBytes = this.have;
    if (this.have >= LARGE_BYTES) channel(LARGE_MESSAGES).publish(this.have);
    if (this.have > this.largest) this.largest = this.have;
    this.clear();
    return message;
  }

  clear(): void {
    if (this.claimed > 0) this.claim(-this.claimed);
    this.claimed = 0;
    this.buffer = NOTHING;
    this.have = 0;
    this.need = 0;
    this.region = null;
  }

  /** The most memory that this peer may get for a message of which it has sent `bytes`. */
  private trusted(bytes: number): number {
    return Math.max(FIRST_BYTES, AHEAD * bytes, 2 * this.largest);
  }

  private room(bytes: number): boolean {
    if (this.claimed >= bytes) return true;
    const size = this.need > 0 ? Math.min(this.need, Math.max(this.trusted(this.have), bytes)) : FIRST_BYTES;
    if (!this.claim(size - this.claimed)) return false;
    this.claimed = size;
    if (this.buffer.length < size) this.move(size);
    return true;
  }

  private move(bytes: number): void {
    const to = bytes < SHARE_BYTES ? Buffer.allocUnsafeSlow(bytes) : this.spare.take(bytes);
    if (this.have > 0) this.buffer.copy(to, 0, 0, this.have);
    this.buffer = to;
    this.region = null;
  }
}
