// The packet ids of dead letters that the remote's session may still hold. At QoS 2, the remote would take a new
// message with such an id for a duplicate, and acknowledge it without delivering it (MQTT 5.0 and 3.1.1 section 4.3.3).
// So an id stays out of use until PUBREL and PUBCOMP have ended its exchange. The ids are kept in memory only.

/** A remote that refuses every message of QoS 2 holds none of them, and must not use up the ids. */
export const MOST_ORPHANS = 1000;

export class OrphanedIds {
  /** Oldest first. */
  private readonly reserved = new Set<number>();
  private readonly unreleased = new Set<number>();

  has(packetId: number): boolean {
    return this.reserved.has(packetId);
  }

  add(packetId: number): void {
    this.reserved.add(packetId);
    this.unreleased.add(packetId);
    const [oldest] = this.reserved;
    if (this.reserved.size > MOST_ORPHANS) this.delete(oldest);
  }

  /** Returns an id that needs a PUBREL, and each only once: the remote may close the connection on it. */
  nextToRelease(): number | undefined {
    if (this.unreleased.size === 0) return undefined;
    const [packetId] = this.unreleased;
    this.unreleased.delete(packetId);
    return packetId;
  }

  delete(packetId: number): void {
    this.reserved.delete(packetId);
    this.unreleased.delete(packetId);
  }

  clear(): void {
    this.reserved.clear();
    this.unreleased.clear();
  }
}
