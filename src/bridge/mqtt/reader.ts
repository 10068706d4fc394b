// Splits a remote broker's chunks into packets. Of a PUBLISH over the size limit it keeps only the head and skips the
// rest: before 5.0 a remote cannot be told the limit, and would send the message again on every connection. Made by
// remote.ts. Any other packet over the limit is a protocol error.
import { SpareBuffers } from '../../base/shared-bytes.ts';
import { Assembler } from '../../mqtt/codec/assembler.ts';
import { newFrame } from '../../mqtt/codec/codec.ts';
import { readFrame } from '../../mqtt/codec/frame.ts';
import { PUBLISH } from '../../mqtt/packet-type.ts';

/** Room for the longest topic, and as much again for properties. */
const HEAD_BYTES = 128 * 1024;
const NO_LIMIT = Number.POSITIVE_INFINITY;

/** `oversize`: the size of a PUBLISH whose payload may be cut short, else 0. Returns false to stop reading. */
type OnPacket = (buffer: Buffer, oversize: number) => boolean;

interface Skipped {
  readonly head: Buffer;
  readonly size: number;
  seen: number;
}

export class RemoteReader {
  /** The current packet. */
  readonly frame = newFrame();
  private readonly maxBytes: number;
  private readonly packet: OnPacket;
  private readonly assembler = new Assembler(new SpareBuffers(0));
  /** An incomplete fixed header at the end of the last chunk. */
  private header: Buffer | null = null;
  private skipped: Skipped | null = null;
  private stopped = false;

  constructor(maxBytes: number, packet: OnPacket) {
    this.maxBytes = maxBytes;
    this.packet = packet;
  }

  /** Throws ProtocolError as readFrame does. */
  feed(data: Buffer): void {
    const chunk = this.header === null ? data : Buffer.concat([this.header, data]);
    this.header = null;
    for (let at = 0; at < chunk.length && !this.stopped; ) {
      if (this.skipped !== null) at = this.skip(this.skipped, chunk, at);
      else at = this.assembler.active ? this.assemble(chunk, at) : this.begin(chunk, at);
    }
  }

  // Each step returns the offset of the first byte that it has not consumed.

  private begin(chunk: Buffer, at: number): number {
    const { frame, maxBytes } = this;
    const whole = readFrame(chunk, at, chunk.length, frame, chunk[at] >> 4 === PUBLISH ? NO_LIMIT : maxBytes);
    if (frame.end === 0) {
      this.header = Buffer.from(chunk.subarray(at));
      return chunk.length;
    }
    const size = frame.end - at;
    if (size > maxBytes) {
      this.skipped = { head: Buffer.allocUnsafe(Math.min(size, HEAD_BYTES)), size, seen: 0 };
      return at;
    }
    if (whole === 0) return this.assemble(chunk, at);
    this.stopped = !this.packet(chunk, 0);
    return at + size;
  }

  private assemble(chunk: Buffer, at: number): number {
    const { assembler } = this;
    const end = assembler.feed(chunk, at, chunk.length, this.frame, this.maxBytes);
    if (assembler.complete) this.deliver(assembler.take().bytes, 0);
    return end;
  }

  private skip(skipped: Skipped, chunk: Buffer, at: number): number {
    const { head, size, seen } = skipped;
    const end = Math.min(chunk.length, at + size - seen);
    if (seen < head.length) chunk.copy(head, seen, at, end);
    skipped.seen += end - at;
    if (skipped.seen === size) {
      this.skipped = null;
      this.deliver(head, size);
    }
    return end;
  }

  private deliver(bytes: Buffer, oversize: number): void {
    readFrame(bytes, 0, bytes.length, this.frame, NO_LIMIT);
    this.frame.end = bytes.length;
    this.stopped = !this.packet(bytes, oversize);
  }
}
