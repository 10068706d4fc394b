// Reassembles a packet that is split across chunks. Finds its size in the fixed header, and cuts down a PUBLISH that is
// over the limit; base/bytes/partial-message.ts gathers the bytes.
import { PartialMessage } from '../../base/bytes/partial-message.ts';
import type { SharedBytes, SpareBuffers } from '../../base/bytes/shared-bytes.ts';
import { PUBLISH } from '../packet-type.ts';
import type { Frame } from './codec.ts';
import { readFrame } from './frame.ts';

/** What is kept of a truncated PUBLISH: room for the longest topic, and as much again for properties. */
const TRUNCATED_BYTES = 128 * 1024;

export class Assembler {
  readonly packet: PartialMessage;
  /** Whether a PUBLISH over the limit is cut down to its head instead of being an error. */
  truncates = false;
  /** The full size of the current or last packet if it is over the limit, else 0. */
  oversize = 0;
  /** Bytes of an oversized packet still to be skipped. */
  private skip = 0;

  /** @param claim reserves bytes, or releases them if negative; throws ProtocolError if there is no room */
  constructor(spare: SpareBuffers, claim: (bytes: number) => void = () => {}) {
    this.packet = new PartialMessage(spare, (bytes) => {
      claim(bytes);
      return true;
    });
  }

  get active(): boolean {
    return this.packet.have > 0;
  }

  get complete(): boolean {
    return this.packet.complete && this.skip === 0;
  }

  /**
   * Takes bytes of chunk[at, end) until the packet is whole; returns the offset of the first byte not taken.
   * Throws ProtocolError as readFrame does.
   */
  feed(chunk: Buffer, at: number, end: number, frame: Frame, maxBytes: number): number {
    const { packet } = this;
    if (packet.have === 0 && at < end) this.measure(chunk, at, end, frame, maxBytes);
    while (packet.need === 0) {
      if (at >= end) return at;
      at = packet.add(chunk, at, at + 1);
      this.measure(packet.buffer, 0, packet.have, frame, maxBytes);
    }
    at = packet.add(chunk, at, end);
    const skipped = Math.min(this.skip, end - at);
    this.skip -= skipped;
    return at + skipped;
  }

  /** The size limit for a packet that begins with this byte. */
  limitOf(first: number, maxBytes: number): number {
    return this.truncates && first >> 4 === PUBLISH ? Number.POSITIVE_INFINITY : maxBytes;
  }

  /** Hands over the packet and resets. */
  take(): SharedBytes {
    return this.packet.take();
  }

  clear(): void {
    this.packet.clear();
    this.skip = 0;
  }

  /** Reads the size of the packet that begins at `at`, if its fixed header is complete. */
  private measure(bytes: Buffer, at: number, end: number, frame: Frame, maxBytes: number): void {
    readFrame(bytes, at, end, frame, this.limitOf(bytes[at], maxBytes));
    const size = frame.end > 0 ? frame.end - at : 0;
    this.oversize = size > maxBytes ? size : 0;
    this.packet.need = this.oversize > 0 ? Math.min(size, TRUNCATED_BYTES) : size;
    this.skip = size - this.packet.need;
  }
}
