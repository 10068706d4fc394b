// Wraps mqtt/codec/cutter.ts for one side of a split session, adding deferral and memory accounting. A deferred packet
// blocks everything after it, and buffered bytes count against the client's memory. Throws ProtocolError on an invalid
// length or when out of memory. Source: MQTT 5.0 section 2.1.
import { ProtocolError } from '../../../core/base/errors.ts';
import type { Frame } from '../../../core/mqtt/codec/codec.ts';
import { PacketCutter } from '../../../core/mqtt/codec/cutter.ts';
import { QUOTA_EXCEEDED } from '../../../core/mqtt/reason.ts';
import type { ClientMemory } from './held.ts';

/** Return false to defer the packet: nothing more is delivered until go(). */
export type TakePacket = (bytes: Buffer, frame: Frame) => boolean;

export class Cutter {
  private readonly packets: PacketCutter;
  private readonly show: (bytes: Buffer) => boolean;
  private readonly onDone: () => void;
  private readonly held: ClientMemory;
  /** Deferred chunks; the first starts at the deferred packet. */
  private waiting: Buffer[] = [];
  private stopped = false;
  private blocked = false;

  /** `onDone` is called after each chunk has been processed. */
  constructor(maxBytes: number, held: ClientMemory, take: TakePacket, onDone: () => void) {
    this.held = held;
    this.onDone = onDone;
    this.packets = new PacketCutter(maxBytes, (bytes) => this.claim(bytes));
    const { frame } = this.packets;
    this.show = (bytes) => {
      const taken = take(bytes, frame);
      this.blocked = !taken && !this.stopped;
      return taken && !this.stopped;
    };
  }

  get isBlocked(): boolean {
    return this.blocked;
  }

  /** Sets the maximum packet size. */
  limit(maxBytes: number): void {
    this.packets.maxBytes = maxBytes;
  }

  /** Consumes a chunk and takes ownership of it. */
  push(chunk: Buffer): void {
    if (this.stopped) return;
    if (!this.blocked) this.cut(chunk);
    else {
      this.claim(chunk.length);
      this.waiting.push(chunk);
    }
  }

  /** Resumes at the packet that `take` deferred. */
  go(): void {
    if (!this.blocked) return;
    this.blocked = false;
    while (!this.blocked) {
      const chunk = this.waiting.shift();
      if (chunk === undefined) return;
      this.held.give(chunk.length);
      this.cut(chunk);
    }
  }

  /** Stops delivering packets and releases all memory. */
  stop(): void {
    this.stopped = true;
    this.blocked = false;
    this.packets.clear();
    for (const chunk of this.waiting) this.held.give(chunk.length);
    this.waiting = [];
  }

  private cut(chunk: Buffer): void {
    const at = this.packets.feed(chunk, this.show);
    // Discard anything that followed the last packet.
    if (this.stopped) this.packets.clear();
    this.onDone();
    if (!this.blocked) return;
    const rest = chunk.subarray(at);
    this.claim(rest.length);
    this.waiting.unshift(rest);
  }

  private claim(bytes: number): void {
    if (bytes < 0) this.held.give(-bytes);
    else if (!this.held.take(bytes)) throw new ProtocolError(QUOTA_EXCEEDED, 'too much memory');
  }
}

export function copyOf(bytes: Buffer, frame: Frame): Buffer {
  return Buffer.from(bytes.subarray(frame.packetStart, frame.end));
}
