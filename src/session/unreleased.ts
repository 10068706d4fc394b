// Packet Identifiers of a session's incoming QoS 2 messages between PUBLISH and PUBREL [MQTT-4.3.3-10]. Made by
// state.ts. Behaves as a Map from identifier to the Hold that its message waits for, or null; a real Map would rebuild
// its table again and again while identifiers come and go.
import type { Hold } from '../mqtt/message.ts';

/** Slots of the ring, a power of two. */
const SLOTS = 1024;
/** A session gets the ring (2 KB) when it has this many identifiers at once. */
const MANY = 48;

export class Unreleased {
  size = 0;
  /** Identifiers whose message waits for nothing, each at its number modulo SLOTS; 0 = free. */
  private ring: Uint16Array | null = null;
  /** All that are not in the ring. */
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

  /** Gives up the ring, which the ledger does not count: for a session whose client has gone. */
  shrink(): void {
    const { ring } = this;
    if (ring === null) return;
    this.ring = null;
    this.others ??= new Map();
    for (const packetId of ring) if (packetId !== 0) this.others.set(packetId, null);
  }
}
