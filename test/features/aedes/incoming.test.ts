// QoS 2 publishes to the aedes engine when its store fails midway: an identifier is only stored with its message.
import { expect, test } from 'vitest';
import { IncomingQos2 } from '../../../src/features/aedes/incoming.ts';
import type { EngineClient, EnginePacket, Persistence } from '../../../src/features/aedes/parts.ts';

type Stored = Pick<Persistence, 'incomingStorePacket' | 'incomingGetPacket' | 'incomingDelPacket'>;

/** A store that can be made unavailable. */
class Place {
  away = false;
  readonly stored = new Set<number>();
  readonly refused: string[] = [];
  readonly persistence: Stored;
  readonly incoming: IncomingQos2;
  readonly client: EngineClient;

  constructor() {
    const reached = <T>(answer: () => T): Promise<T> =>
      this.away ? Promise.reject(new Error('Connection is closed.')) : new Promise((resolve) => resolve(answer()));
    this.persistence = {
      incomingStorePacket: (_client, packet) => reached(() => this.stored.add(packet.messageId ?? 0)),
      incomingGetPacket: (_client, packet) =>
        reached(() => {
          if (!this.stored.has(packet.messageId ?? 0)) throw new Error('no such packet');
          return packet;
        }),
      incomingDelPacket: (_client, packet) => reached(() => this.stored.delete(packet.messageId ?? 0)),
    };
    const conn = { destroyed: false };
    this.client = { id: 'c', conn } as unknown as EngineClient;
    this.incoming = new IncomingQos2(this.persistence as Persistence, ({ id }) => {
      conn.destroyed = true;
      this.refused.push(id);
    });
  }
}

function packet(cmd: 'publish' | 'pubrel', messageId = 1): EnginePacket {
  return { cmd, messageId } as unknown as EnginePacket;
}

test('an identifier is not stored if its message could not be queued, so it is resent [MQTT-4.3.3-10]', async () => {
  const { incoming, persistence, client, stored } = new Place();
  await persistence.incomingStorePacket(client, packet('publish'));
  await expect(incoming.published(client, packet('publish'), Promise.reject(new Error('away')))).rejects.toThrow(
    'away',
  );
  expect(stored.size).toBe(0);
  await expect(persistence.incomingGetPacket(client, packet('publish'))).rejects.toThrow('no such packet');
});

test('a retransmission waits for the first attempt, and is a duplicate if that succeeded', async () => {
  const { incoming, persistence, client, stored } = new Place();
  let take = (): void => {};
  const first = incoming.published(client, packet('publish'), new Promise((resolve) => (take = resolve)));
  const again = persistence.incomingGetPacket(client, packet('publish'));
  take();
  await first;
  expect(await again).toMatchObject({ messageId: 1 });
  expect([...stored]).toEqual([1]);
});

test('if the store does not answer, the client is closed and its message is not treated as new', async () => {
  const place = new Place();
  const { persistence, client } = place;
  place.away = true;
  await expect(persistence.incomingGetPacket(client, packet('publish'))).rejects.toThrow('Connection is closed.');
  expect(place.refused).toEqual(['c']);
  await expect(persistence.incomingStorePacket(client, packet('publish'))).rejects.toThrow('unreachable');
});

test('PUBREL gets no PUBCOMP until the identifier is deleted, or a new message would seem a duplicate', async () => {
  const place = new Place();
  const { persistence, client, stored } = place;
  stored.add(1);
  place.away = true;
  await expect(persistence.incomingDelPacket(client, packet('pubrel'))).rejects.toThrow('Connection is closed.');
  expect(place.refused).toEqual(['c']);
});
