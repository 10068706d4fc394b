// Sessions of a standalone aedes engine: what they get while they reconnect, how their queues are counted, and what
// ends with them.
import { afterEach, describe, expect, test } from 'vitest';
import { CONNACK, PUBREC } from '../../../src/core/mqtt/packet-type.ts';
import { type Delivered, type Room, settled } from '../../core/broker/room.ts';
import { openAedesRoom } from './room.ts';

const V4 = { version: 4 } as const;
const KEEP = { version: 4, cleanStart: false } as const;
const TWO = { inflight: 1, queueLength: 1 };

describe('a session of the aedes engine', () => {
  let room: Room;
  afterEach(() => room.stop());

  async function subscribeAndLeave(): Promise<void> {
    const client = await room.client('s', KEEP);
    await client.subscribe('t', 1);
    await client.drop();
  }

  test.each([0, 1] as const)('gets CONNACK first, then each message once and in order, at QoS %i', async (qos) => {
    room = await openAedesRoom({ authorizer: { subscribe: () => new Promise((allow) => setImmediate(allow, true)) } });
    await subscribeAndLeave();
    const local = room.broker.attach({ clientId: 'p', username: null, kind: 'api', bridge: null, trusted: true });
    const client = room.open(4);
    for (let i = 10; i < 40; i++) {
      if (i === 15) client.connect('s', KEEP);
      local.publish('t', Buffer.from(`${i}`), 0, 2, qos, false);
      await new Promise(setImmediate);
    }
    expect(await client.next()).toMatchObject({ type: CONNACK });
    const first = qos === 0 ? Number((await client.message()).payload) + 1 : 10;
    for (let i = first; i < 40; i++) expect((await client.message()).payload).toBe(`${i}`);
    expect(await client.messages()).toEqual([]);
  });

  test('gets the highest QoS of overlapping subscriptions [MQTT-3.3.5-1]', async () => {
    room = await openAedesRoom();
    const client = await room.client('s', V4);
    await client.subscribe('t', 0);
    await client.subscribe('#', 1);
    await (await room.client('p', V4)).published('t', 'x', 1);
    expect(await client.message()).toMatchObject({ qos: 1 });
  });

  test('regains the room of queued messages that it may no longer read', async () => {
    let allowed = true;
    room = await openAedesRoom({ limits: { outbox: TWO }, authorizer: { deliver: () => allowed } });
    await subscribeAndLeave();
    const publisher = await room.client('p', V4);
    for (const payload of ['1', '2']) await publisher.published('t', payload, 1);
    allowed = false;
    const client = await room.client('s', KEEP);
    expect(await client.messages()).toEqual([]);
    allowed = true;
    room.broker.accessChanged();
    await publisher.published('t', '3', 1);
    expect(await client.messages()).toMatchObject([{ payload: '3' }]);
  });

  test('gains no room by acknowledging unknown packet ids', async () => {
    room = await openAedesRoom({ limits: { outbox: TWO } });
    const client = await room.client('s', KEEP);
    await client.subscribe('t', 1);
    const publisher = await room.client('p', V4);
    await publisher.published('t', '1', 1);
    const unknown = ((((await client.next()) as Delivered).packetId + 100) % 65_535) + 1;
    for (const payload of ['2', '3', '4']) {
      client.raw(Buffer.from([0x40, 2, unknown >> 8, unknown & 255]));
      await settled();
      await publisher.published('t', payload, 1);
    }
    expect(room.broker.client('s')?.dropped).toBe(2);
  });

  test('does not inherit the QoS 2 packet ids of a session that has ended', async () => {
    room = await openAedesRoom();
    const reader = await room.client('r', V4);
    await reader.subscribe('t', 0);
    for (const payload of ['31', '32']) {
      const client = await room.client('s', KEEP);
      client.raw(`34 06 0001 74 0001 ${payload}`);
      await client.packet(PUBREC);
      room.broker.kick('s', true);
      await settled();
    }
    expect((await reader.messages()).map((m) => m.payload)).toEqual(['1', '2']);
  });

  test('is refused if the authenticator fails', async () => {
    room = await openAedesRoom({ authenticator: { authenticate: () => Promise.reject(new Error('broken')) } });
    const client = room.open(4);
    client.connect('s');
    expect((await client.packet(CONNACK)).reasonCode).toBe(3);
    expect(room.metric('connections_refused_total')).toBe(1);
  });
});
