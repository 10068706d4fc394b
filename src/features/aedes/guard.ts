// Tracks packet boundaries in a stream and rejects oversized packets by their header. Used by front.ts ahead of a
// parser that has no size limit. Buffers no packet data. Source: fixed header, MQTT 3.1.1 section 2.2.
import { ProtocolError } from '../../core/base/errors.ts';
import { newFrame } from '../../core/mqtt/codec/codec.ts';
import { readFrame } from '../../core/mqtt/codec/frame.ts';
import { CONNECT } from '../../core/mqtt/packet-type.ts';
import { PROTOCOL_ERROR } from '../../core/mqtt/reason.ts';
import { VARINT_MAX } from '../../core/mqtt/varint.ts';

/** The longest fixed header. */
const HEADER_BYTES = 5;

export class PacketGuard {
  /** What check() has found. */
  error: ProtocolError | null = null;
  private readonly frame = newFrame();
  /** The partially read fixed header. */
  private readonly header = new Uint8Array(HEADER_BYTES);
  private headerBytes = 0;
  /** Remaining bytes of the current packet. */
  private left = 0;

  /**
   * Checks the next chunk. Returns an error message, or null.
   * @param maxBytes maximum packet size, 0 = no limit
   */
  check(chunk: Uint8Array, maxBytes: number): string | null {
    try {
      this.pass(chunk, maxBytes > 0 ? maxBytes : VARINT_MAX + HEADER_BYTES);
      return null;
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      this.error = error;
      return error.message;
    }
  }

  private pass(chunk: Uint8Array, maxBytes: number): void {
    const { frame, header } = this;
    for (let at = 0; at < chunk.length; ) {
      if (this.left > 0) {
        const step = Math.min(this.left, chunk.length - at);
        this.left -= step;
        at += step;
        continue;
      }
      header[this.headerBytes++] = chunk[at++];
      readFrame(header, 0, this.headerBytes, frame, maxBytes);
      if (this.headerBytes === 1 && header[0] >> 4 === CONNECT)
        throw new ProtocolError(PROTOCOL_ERROR, 'a second CONNECT'); // [MQTT-3.1.0-2]
      if (frame.end === 0) continue;
      this.left = frame.end - this.headerBytes;
      this.headerBytes = 0;
    }
  }
}
