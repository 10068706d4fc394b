// Incoming QoS 2 without Redis: stores a packet id only after its message is accepted. aedes stores the id first, so it
// treats the retry of a failed publish as a duplicate, and it answers PUBREL even if its store fails; both can lose
// messages. Wraps the persistence of engine.ts. Sources: 3.1.1 section 4.3.3, aedes lib/handlers/publish.js and
// pubrel.js.
import type { EngineClient, EnginePacket, Persistence } from './parts.ts';

/** The persistence's "not found" error; any other error means that the lookup failed. */
const NOTHING_STORED = 'no such packet';

function isNothing(error: unknown): boolean {
  return error instanceof Error && error.message === NOTHING_STORED;
}

function keyOf(client: EngineClient, packet: EnginePacket): string {
  return `${packet.messageId} ${client.id}`;
}

export class IncomingQos2 {
  /** Publishes in progress. */
  private readonly coming = new Map<string, Promise<void>>();
  private readonly remember: Persistence['incomingStorePacket'];
  private readonly refuse: (client: EngineClient) => void;

  /** @param refuse closes a connection that cannot be answered */
  constructor(persistence: Persistence, refuse: (client: EngineClient) => void) {
    this.refuse = refuse;
    this.remember = persistence.incomingStorePacket.bind(persistence);
    const get = persistence.incomingGetPacket.bind(persistence);
    const forget = persistence.incomingDelPacket.bind(persistence);
    persistence.incomingGetPacket = (client, packet) => this.find(get, client, packet);
    // published() stores the id. If the preceding lookup failed, the connection is already closed.
    persistence.incomingStorePacket = async (client) => {
      if (client.conn.destroyed) throw new Error('the shared broker is unreachable');
    };
    persistence.incomingDelPacket = async (client, packet) => {
      try {
        return await forget(client, packet);
      } catch (error) {
        if (!isNothing(error)) this.refuse(client);
        throw error;
      }
    };
  }

  /** Stores the packet id once `taken` resolves. Rejects if either step fails, so no PUBREC is sent. */
  published(client: EngineClient, packet: EnginePacket, taken: Promise<void>): Promise<void> {
    const key = keyOf(client, packet);
    const done = taken.then(async () => {
      await this.remember(client, packet);
    });
    this.coming.set(key, done);
    const over = (): void => {
      if (this.coming.get(key) === done) this.coming.delete(key);
    };
    done.then(over, over);
    return done;
  }

  private async find(
    get: Persistence['incomingGetPacket'],
    client: EngineClient,
    packet: EnginePacket,
  ): Promise<unknown> {
    // A duplicate of a publish still in progress shares its outcome.
    const first = this.coming.get(keyOf(client, packet));
    if (first !== undefined && packet.cmd === 'publish') {
      try {
        await first;
        return packet;
      } catch {
        // The first attempt failed: fall back to the store.
      }
    }
    try {
      return await get(client, packet);
    } catch (error) {
      if (!isNothing(error)) this.refuse(client);
      throw error;
    }
  }
}
