// Splits a connection's chunks into packets. Packets are read in place; only one that spans chunks is copied. Used by
// bridge/mqtt/probe.ts and proxy/topics/cutter.ts. Two readers drive the Assembler themselves: broker/session/reader.ts
// chooses the read buffer, and bridge/mqtt/reader.ts skips oversized messages.
import { SpareBuffers } from '../../base/shared-bytes.ts';
import { Assembler } from './assembler.ts';
import { newFrame } from './codec.ts';
import { readFrame } from './frame.ts';

export class PacketCutter {
  /** The current packet. */
  readonly frame = newFrame();
  /** Maximum packet size; may change between packets. */
  maxBytes: number;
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
      readFrame(whole, 0, whole.length, frame, this.maxBytes);
      if (!packet(whole)) return at;
      this.letGo();
    }
    while (readFrame(chunk, at, chunk.length, frame, this.maxBytes) === 1) {
      // `packet` may run another cutter, but never re-enters this one.
      const { end } = frame;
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
