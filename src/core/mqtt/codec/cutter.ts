// Splits a connection's chunks into packets. Packets are read in place; only one that spans chunks is copied. Used by
// MQTT bridges and proxy/topics/cutter.ts. broker/session/reader.ts drives the
// Assembler itself, because it chooses the read buffer.
import { SpareBuffers } from '../../base/bytes/shared-bytes.ts';
import { Assembler } from './assembler.ts';
import { newFrame } from './codec.ts';
import { readFrame } from './frame.ts';

export class PacketCutter {
  /** The current packet. */
  readonly frame = newFrame();
  /** Maximum packet size; may change between packets. */
  maxBytes: number;
  /** After truncate(): the size of the current packet if it is over the limit, else 0. */
  oversize = 0;
  private readonly assembler: Assembler;
  private readonly claim: (bytes: number) => void;
  /** A reassembled packet that has not been consumed yet. */
  private whole: Buffer | null = null;

  /**
   * @param maxBytes maximum packet size
   * @param claim reserves or releases memory for a partial packet; throws ProtocolError if there is no room
   */
  constructor(maxBytes: number, claim: (bytes: number) => void = () => {}) {
    this.maxBytes = maxBytes;
    this.claim = claim;
    this.assembler = new Assembler(new SpareBuffers(0), claim);
  }

  /** From now on a PUBLISH over the limit is not an error: it is passed on, with its payload possibly cut short. */
  truncate(): void {
    this.assembler.truncates = true;
  }

  /**
   * Calls `packet` for each complete packet; `frame` gives its position, and the bytes are valid only during the call.
   * If `packet` returns false, feed() stops and returns an offset: feed chunk[offset, end) again to resume with the
   * same packet. Throws ProtocolError as readFrame does.
   */
  feed(chunk: Buffer, packet: (buffer: Buffer) => boolean): number {
    const { frame, assembler } = this;
    let at = 0;
    if (this.whole === null && assembler.active) {
      at = assembler.feed(chunk, at, chunk.length, frame, this.maxBytes);
      if (!assembler.complete) return at;
      this.whole = assembler.take().bytes;
      this.claim(this.whole.length);
    }
    if (this.whole !== null) {
      const { whole } = this;
      // `frame` is stale: it was read while the packet was incomplete, or has been reused since.
      readFrame(whole, 0, whole.length, frame, assembler.limitOf(whole[0], this.maxBytes));
      frame.end = whole.length;
      this.oversize = assembler.oversize;
      if (!packet(whole)) return at;
      this.letGo();
    }
    while (at < chunk.length) {
      if (readFrame(chunk, at, chunk.length, frame, assembler.limitOf(chunk[at], this.maxBytes)) === 0) break;
      // `packet` may run another cutter, but never re-enters this one.
      const { end } = frame;
      this.oversize = end - at > this.maxBytes ? end - at : 0;
      if (!packet(chunk)) return at;
      at = end;
    }
    return at < chunk.length ? assembler.feed(chunk, at, chunk.length, frame, this.maxBytes) : at;
  }

  /** Discards buffered data. */
  clear(): void {
    this.letGo();
    this.assembler.clear();
  }

  private letGo(): void {
    const { whole } = this;
    this.whole = null;
    if (whole !== null) this.claim(-whole.length);
  }
}
