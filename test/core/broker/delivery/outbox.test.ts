// Messages that wait in an outbox: for a client that does not read, for a commit, or for room in the store.
import { afterEach, describe, expect, test } from 'vitest';
import { CONNACK, PUBACK } from '../../../../src/core/mqtt/packet-type.ts';
import { memoryPair } from '../../../../src/core/transport/memory.ts';
import { Diary } from '../diary.ts';
import { openRoom, type Room, RoomClient, type RoomLimits, settled } from '../room.ts';

let room: Room;
let journal: Diary;
let publisher: RoomClient;
afterEach(() => room.stop());

async function begin(outbox: RoomLimits['outbox'] = {}): Promise<void> {
  journal = new Diary();
  room = await openRoom({ journal, limits: { outbox: { writeBuffer: 10_000, ...outbox } } });
  publisher = await room.client('p');
}

async function subscriber(id: string, filter: string, how: Parameters<Room['client']>[1] = {}): Promise<RoomClient> {
  const client = await room.client(id, how);
  await client.subscribe(filter, 2);
  return client;
}

/** Only over a socket may the write buffer grow beyond its limit. */
async function socketSubscriber(): Promise<RoomClient> {
  const [near, far] = memoryPair();
  room.accept(Object.assign(far, { kind: 'unix' }));
  const client = new RoomClient(near, 5);
  client.connect('s');
  await client.packet(CONNACK);
  await client.subscribe('#', 1);
  return client;
}

/** Makes the client stop reading, and fills its write buffer. */
async function stall(client: RoomClient): Promise<void> {
  await client.subscribe('filler');
  client.connection.pause();
  for (let i = 0; i < 10; i++) publisher.publish('filler', 'x'.repeat(990));
  await settled();
}

async function topicsOf(client: RoomClient): Promise<string[]> {
  await settled();
  client.connection.resume();
  await settled(20);
  return (await client.messages()).map(({ topic }) => topic).filter((topic) => topic !== 'filler');
}

const drops = (): string[] =>
  room.metrics.drops
    .latest()
    .map(({ reason, topic }) => `${reason} ${topic}`)
    .sort();

describe('a slow client', () => {
  test('gets messages of QoS 0 and 1 in the order of their arrival', async () => {
    await begin();
    const client = await subscriber('s', '#');
    await stall(client);
    for (const [i, qos] of ([0, 1, 1, 0, 1, 0] as const).entries()) publisher.publish(String(i), 'x', qos);
    expect((await topicsOf(client)).join('')).toBe('012345');
  });

  test.each([0, 1] as const)(
    'does not get what has expired, is now forbidden or is too large, at QoS %i',
    async (qos) => {
      await begin();
      const client = await subscriber('s', '#', { properties: { maximumPacketSize: 1100 } });
      await stall(client);
      publisher.publish('old', 'x', qos, { properties: { messageExpiryInterval: 1 } });
      publisher.publish('secret', 'x', qos);
      publisher.publish('large', 'x'.repeat(1100), qos);
      publisher.publish('good', 'x', qos);
      await room.advance(2000);
      room.authorizer.deliver = (_, topic) => topic !== 'secret';
      room.authorizer.version++;
      expect(await topicsOf(client)).toEqual(['good']);
      expect(drops()).toEqual(['expired old', 'forbidden secret', 'too-large large']);
    },
  );

  test.each([0, 1] as const)('has its messages of QoS %i written before a stop disconnects it', async (qos) => {
    await begin();
    const client = await socketSubscriber();
    await stall(client);
    publisher.publish('last', 'x', qos);
    await settled();
    await room.broker.stopClients(0);
    client.connection.resume();
    expect((await client.untilClosed()).slice(-2)).toMatchObject([{ topic: 'last' }, { reasonCode: 0x8b }]);
  });

  test('loses QoS 0 that overflows anyway, so that its full queue loses nothing', async () => {
    await begin({ queueLength: 2 });
    const client = await socketSubscriber();
    await stall(client);
    for (let i = 0; i < 100; i++) publisher.publish('flood', 'x'.repeat(5000));
    for (const topic of ['a', 'b', 'c']) await publisher.published(topic, 'x', 1);
    expect(await topicsOf(client)).toEqual(['a', 'b', 'c']);
    expect(room.metrics.drops.count('slow')).toBe(100);
  });

  test.each([0, 1] as const)('gets its messages of QoS %i if it catches up during a stop', async (qos) => {
    await begin();
    const client = await subscriber('s', '#');
    await stall(client);
    publisher.publish('last', 'x', qos);
    await settled();
    const stopped = room.broker.stopClients(5000);
    await room.advance(100);
    client.connection.resume();
    await room.advance(5000);
    expect((await client.untilClosed()).slice(-2)).toMatchObject([{ topic: 'last' }, { reasonCode: 0x8b }]);
    await stopped;
  });

  test.each([0, 1] as const)(
    'gets retained messages between the live ones of QoS %i before and after its SUBSCRIBE',
    async (qos) => {
      await begin();
      await publisher.published('state', 'x', 1, { retain: true });
      const client = await subscriber('s', 'live/#');
      await stall(client);
      publisher.publish('live/before', 'x', qos);
      await settled();
      client.raw(`82 0b 0001 00 0005 ${Buffer.from('state').toString('hex')} 01`);
      await settled();
      publisher.publish('live/after', 'x', qos);
      expect(await topicsOf(client)).toEqual(['live/before', 'state', 'live/after']);
    },
  );
});

describe('a shared subscription', () => {
  test('gives QoS 0 to a member whose window is closed, rather than to one that does not read', async () => {
    await begin({ inflight: 1 });
    const [slow, busy] = [await subscriber('slow', '$share/g/t'), await subscriber('busy', '$share/g/t')];
    await busy.subscribe('job', 1);
    await publisher.published('job', 'x', 1);
    await stall(slow);
    for (let i = 0; i < 2; i++) publisher.publish('t', 'x');
    expect([await topicsOf(slow), await topicsOf(busy)]).toEqual([[], ['job', 't', 't']]);
  });

  test('refuses a message for a full store only if every member needs the store', async () => {
    await begin();
    const stored = await subscriber('stored', '$share/g/t', { expiry: 60 });
    journal.accepting = false;
    expect(await publisher.published('t', 'x', 1)).toBe(0x97);
    const clean = await subscriber('clean', '$share/g/t');
    for (let i = 0; i < 2; i++) expect(await publisher.published('t', 'x', 1)).toBe(0);
    expect([await topicsOf(stored), await topicsOf(clean)]).toEqual([[], ['t', 't']]);
  });
});

describe('a message of QoS 2 that waits for its commit', () => {
  async function waiting(): Promise<RoomClient> {
    await begin();
    const client = await subscriber('s', '#', { expiry: 60 });
    journal.mode = 'held';
    publisher.publish('first', 'x', 2);
    publisher.publish('second', 'x', 1);
    expect(await topicsOf(client)).toEqual([]);
    journal.mode = 'at once';
    return client;
  }

  test('is not overtaken by one of QoS 1', async () => {
    const client = await waiting();
    journal.commit();
    expect(await topicsOf(client)).toEqual(['first', 'second']);
  });

  test('lets QoS 1 pass while the disk fails, and follows when that is acknowledged', async () => {
    const client = await waiting();
    journal.mode = 'held';
    journal.diskFault = 'EIO';
    journal.commit(0x80);
    const { topic, packetId } = await client.message(false);
    journal.mode = 'at once';
    journal.diskFault = null;
    journal.commit();
    expect([topic, await topicsOf(client)]).toEqual(['second', []]);
    client.ack(PUBACK, packetId);
    expect(await topicsOf(client)).toEqual(['first']);
  });

  test('is sent as a new one if its client reconnects', async () => {
    await (await waiting()).drop();
    journal.commit();
    const back = await room.client('s', { expiry: 60 });
    expect(await back.messages()).toMatchObject([
      { topic: 'first', dup: false },
      { topic: 'second', dup: false },
    ]);
  });
});

test.each([
  [0, 3000],
  [3000, 100_000],
  [100_000, 3000],
])('a queue in memory obeys the lower of the limits %i and %i', async (queueBytes, memoryQueueBytes) => {
  await begin({ inflight: 1, queueBytes, memoryQueueBytes });
  const client = await subscriber('s', '#');
  for (const topic of ['a', 'b', 'c']) await publisher.published(topic, 'x'.repeat(2000), 1);
  client.ack(PUBACK, (await client.message(false)).packetId);
  expect([await topicsOf(client), drops()]).toEqual([['b'], ['queue-full c']]);
});

test('when all queues together have used up their memory, only stored sessions take more', async () => {
  await begin({ inflight: 1, totalBytes: 1 });
  await subscriber('clean', '#');
  await subscriber('stored', 'c', { expiry: 60 });
  for (const topic of ['a', 'b', 'c', 'c']) await publisher.published(topic, 'x', 1);
  expect(room.metrics.drops.latest()).toMatchObject([{ reason: 'queue-full', receiver: 'client:clean', count: 2 }]);
});

test.each([
  [{}, true],
  [{ expiry: 60 }, false],
])('a stop waits for the queue of a session with %j: %s', async (how, waits) => {
  await begin({ inflight: 1 });
  const client = await subscriber('s', '#', how);
  for (const topic of ['a', 'b']) await publisher.published(topic, 'x', 1);
  await settled();
  const stopped = room.broker.stopClients(5000);
  await room.advance(1000);
  await settled();
  expect(client.closed).toBe(!waits);
  await room.advance(5000);
  await stopped;
});

test.each([
  [0, 0],
  [100_000, 1],
])(
  'with a memory budget of %i, %i messages are queued although the write buffer has room',
  async (memoryBudget, queued) => {
    await begin({ writeBuffer: 1 << 20 });
    room.broker.setLimits({ ...room.limits, memoryBudget });
    const client = await subscriber('s', '#');
    client.connection.pause();
    await publisher.published('a', 'x'.repeat(60_000), 1);
    await publisher.published('b', 'x', 1);
    expect(room.broker.client('s')).toMatchObject({ inflight: 2 - queued });
    expect(await topicsOf(client)).toEqual(['a', 'b']);
  },
);

test('only QoS 1 passes a full store, and only to a client that is connected', async () => {
  await begin();
  const client = await subscriber('s', '#', { expiry: 60 });
  Object.assign(journal, { accepting: false, canPassThrough: true });
  expect([await publisher.published('a', 'x', 1), await publisher.published('b', 'x', 2)]).toEqual([0, 0x97]);
  expect(await topicsOf(client)).toEqual(['a']);
  await client.drop();
  expect(await publisher.published('c', 'x', 1)).toBe(0x97);
});
