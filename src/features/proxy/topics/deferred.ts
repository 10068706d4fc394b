// Messages of one server that wait for the client's Receive Maximum. Made by leg.ts. They keep their order, while
// other packets overtake them: the PUBREL that frees a slot may be behind them. Source: MQTT 5.0 sections 3.3.4, 4.9.
import { ProtocolError } from '../../../core/base/errors.ts';
import { type Frame, newFrame } from '../../../core/mqtt/codec/codec.ts';
import { readFrame } from '../../../core/mqtt/codec/frame.ts';
import { PUBLISH } from '../../../core/mqtt/packet-type.ts';
import { QUOTA_EXCEEDED } from '../../../core/mqtt/reason.ts';
import { copyOf } from './cutter.ts';
import type { ClientMemory } from './held.ts';
import type { Leg } from './leg.ts';
import type { LegOwner } from './leg-client.ts';

/** Above this the server is paused, unless a PUBREL is expected from it. */
const PAUSE_BYTES = 32 * 1024;
/** Memory of a Buffer beside its content. */
const OVERHEAD_BYTES = 128;

export class DeferredMessages {
  private readonly leg: Leg;
  private readonly owner: LegOwner;
  private readonly held: ClientMemory;
  private readonly packets: Buffer[] = [];
  private heldBytes = 0;

  constructor(leg: Leg, owner: LegOwner, held: ClientMemory) {
    this.leg = leg;
    this.owner = owner;
    this.held = held;
  }

  get isEmpty(): boolean {
    return this.packets.length === 0;
  }

  /**
   * Passes a packet to the owner or keeps a copy; false = pause the server and offer it again later. Throws
   * ProtocolError 0x97 when there is no memory and a pause might never end.
   */
  offer(bytes: Buffer, frame: Frame): boolean {
    const { leg, owner } = this;
    if (frame.type !== PUBLISH) return owner.fromServer(leg, bytes, frame);
    if (this.isEmpty && owner.fromServer(leg, bytes, frame)) return true;
    const cost = frame.end - frame.packetStart + OVERHEAD_BYTES;
    if (this.heldBytes + cost > PAUSE_BYTES && !owner.awaitsRelease(leg)) return false;
    if (!this.held.take(cost)) {
      if (owner.awaitsRelease(leg)) throw new ProtocolError(QUOTA_EXCEEDED, 'too much memory');
      return false;
    }
    this.heldBytes += cost;
    this.packets.push(copyOf(bytes, frame));
    return true;
  }

  /** Passes on as many as the owner takes now. Throws ProtocolError for a malformed one. */
  drain(): void {
    const frame = newFrame();
    while (!this.isEmpty) {
      const [packet] = this.packets;
      readFrame(packet, 0, packet.length, frame, packet.length);
      if (!this.owner.fromServer(this.leg, packet, frame)) break;
      // The owner may have ended the session, which clears the queue.
      if (this.packets.shift() !== undefined) this.release(packet.length + OVERHEAD_BYTES);
    }
    this.owner.chunkDone();
  }

  /** Forgets them all; none has been acknowledged. */
  clear(): void {
    this.packets.length = 0;
    this.release(this.heldBytes);
  }

  private release(bytes: number): void {
    this.heldBytes -= bytes;
    this.held.give(bytes);
  }
}
