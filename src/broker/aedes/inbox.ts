// QoS 1 and 2 from one connection of a shared broker. A stored session's packet id reaches Redis in one step with its
// message, so a repetition is known at whichever gateway it arrives [MQTT-4.3.3-2]. Made by sessions.ts.
import type { Owner, Queues, Ticket } from './queues.ts';

export class Inbox {
  private readonly queues: Queues;
  private readonly owner: Owner | null;
  /** Packet ids that wait for PUBREL, with the outcome of their messages. */
  private readonly received: Map<number, Promise<void>>;
  private published = 0;

  /** @param owner null for a session that ends with its connection: nothing of it is stored */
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

  /** Calls `take` unless the packet id is in use. Resolves when PUBREC may leave. */
  once(packetId: number, take: (ticket: Ticket | null) => Promise<void>): Promise<void> {
    const known = this.received.get(packetId);
    if (known !== undefined) return known;
    const ticket = this.ticket(packetId);
    const taken = take(ticket).catch(async (error: unknown) => {
      // Redis has it and a bridge has refused it since: its repetition must not be ignored.
      if (ticket?.stored === true) await this.queues.release(ticket.owner, packetId);
      throw error;
    });
    this.received.set(packetId, taken);
    return taken;
  }

  /** PUBREL. Resolves when PUBCOMP may leave. */
  async release(packetId: number): Promise<void> {
    // A client that does not wait for PUBREC must not leave its packet id behind.
    await this.received.get(packetId);
    this.received.delete(packetId);
    if (this.owner !== null) await this.queues.release(this.owner, packetId);
  }
}
