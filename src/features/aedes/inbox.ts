// Incoming QoS 1 and 2 messages of one connection to a shared broker. For a stored session, packet id and message are
// written to Redis atomically, so any gateway detects a duplicate [MQTT-4.3.3-2]. Made by sessions.ts.
import type { Owner, Queues, Ticket } from './queues.ts';

export class Inbox {
  private readonly queues: Queues;
  private readonly owner: Owner | null;
  /** Packet ids that wait for PUBREL, with the outcome of their messages. */
  private readonly received: Map<number, Promise<void>>;
  private published = 0;

  /** @param owner null for a clean session, which is not stored */
  constructor(queues: Queues, owner: Owner | null, received: readonly number[]) {
    this.queues = queues;
    this.owner = owner;
    this.received = new Map(received.map((packetId) => [packetId, Promise.resolve()]));
  }

  /** The ticket of the next message; `packetId` is 0 at QoS 1. */
  ticket(packetId: number): Ticket | null {
    const { owner } = this;
    return owner === null ? null : { owner, number: ++this.published, packetId, stored: false };
  }

  /** Calls `take` unless the packet id is in use. Resolves when PUBREC may be sent. */
  once(packetId: number, take: (ticket: Ticket | null) => Promise<void>): Promise<void> {
    const known = this.received.get(packetId);
    if (known !== undefined) return known;
    const ticket = this.ticket(packetId);
    const taken = take(ticket).catch(async (error: unknown) => {
      // Stored in Redis but then refused by a bridge: the retransmission must not be ignored.
      if (ticket?.stored === true) await this.queues.release(ticket.owner, packetId);
      throw error;
    });
    this.received.set(packetId, taken);
    return taken;
  }

  /** Handles PUBREL. Resolves when PUBCOMP may be sent. */
  async release(packetId: number): Promise<void> {
    // Do not leak the packet id of a client that does not wait for PUBREC.
    await this.received.get(packetId);
    this.received.delete(packetId);
    if (this.owner !== null) await this.queues.release(this.owner, packetId);
  }
}
