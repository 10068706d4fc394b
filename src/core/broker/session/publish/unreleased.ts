// Packet Identifiers of a session's incoming QoS 2 messages that await PUBREL. See [MQTT-4.3.3-10]. Made by state.ts.
// Acts as a Map from identifier to the message's Hold, or null; a real Map would keep rehashing as identifiers come and
// go.
import type { Hold } from '../../../mqtt/message.ts';

/** Slots of the ring, a power of two. */
const SLOTS = 1024;
/** A session gets the ring (2 KB) when it has this many identifiers at once. */
const MANY = 48;

export class Unreleased {
  size = 0;
  /** Identifiers without a hold, indexed modulo SLOTS; 0 = free. */
  private ring: Uint16Array | null = null;
  /** Identifiers not in the ring. */
  private others: Map<number, Hold | null> | null = null;

  has(packetId: number): boolean {
    return this.get(packetId) !== undefined;
  }

  get(packetId: number): Hold | null | undefined {
    const { ring, others } = this;
    if (ring !== null && ring[packetId & (SLOTS - 1)] === packetId) return null;
    return others === null || others.size === 0 ? undefined : others.get(packetId);
  }

  /** @param packetId 1 to 65,535 */
  set(packetId: number, hold: Hold | null): void {
    this.delete(packetId);
    if (++this.size >= MANY) this.ring ??= new Uint16Array(SLOTS);
    const { ring } = this;
    if (hold === null && ring !== null && ring[packetId & (SLOTS - 1)] === 0) ring[packetId & (SLOTS - 1)] = packetId;
    else {
      this.others ??= new Map();
      this.others.set(packetId, hold);
    }
  }

  delete(packetId: number): boolean {
    const { ring, others } = this;
    if (ring !== null && ring[packetId & (SLOTS - 1)] === packetId) ring[packetId & (SLOTS - 1)] = 0;
    else if (others === null || others.size === 0 || !others.delete(packetId)) return false;
    this.size--;
    return true;
  }

  clear(): void {
    this.size = 0;
    this.ring = null;
    this.others = null;
  }

  /** Frees the ring on disconnect, since the ledger does not account for it. */
  shrink(): void {
    const { ring } = this;
    if (ring === null) return;
    this.ring = null;
    this.others ??= new Map();
    for (const packetId of ring) if (packetId !== 0) this.others.set(packetId, null);
  }
}
