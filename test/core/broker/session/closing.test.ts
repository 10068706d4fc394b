// How the broker ends a connection: its last packets, what waits for the store, and what a stop has to know.
import { describe, expect, test, vi } from 'vitest';
import { Metrics } from '../../../../src/core/base/metrics.ts';
import { CONNACK, DISCONNECT, PUBACK } from '../../../../src/core/mqtt/packet-type.ts';
import { buildPolicies } from '../../../../src/gateway/policies.ts';
import { config } from '../../../harness/config-files.ts';
import { Diary } from '../diary.ts';
import { type Room, settled } from '../room.ts';
import { openBench, WILL } from './bench.ts';

describe("the broker's DISCONNECT", () => {
  test.each([
    [0x80, 93, 100, 93],
    [0x80, 94, 100, undefined],
    [0x80, 201, 1000, 200],
    [0, 10, 1000, undefined],
  ])(
    'with code %i and a reason of %i bytes, in at most %i, has %s of them',
    async (reasonCode, length, maximumPacketSize, told) => {
      const { room, newest } = await openBench();
      const client = await room.client('c', { properties: { maximumPacketSize } });
      newest().disconnect(reasonCode, 'x'.repeat(length));
      const packet = await client.packet(DISCONNECT);
      expect([packet.reasonCode, packet.properties?.reasonString?.length]).toEqual([reasonCode, told]);
    },
  );

  test('replaces an answer that is too large for the client', async () => {
    const { room, newest } = await openBench();
    const client = await room.client('c', { properties: { maximumPacketSize: 100 } });
    for (const bytes of [94, 95]) newest().send(client.publishBytes('t', 'x'.repeat(bytes), 0));
    expect(await client.untilClosed()).toMatchObject([
      { bytes: 100 },
      { reasonCode: 0x83, properties: { reasonString: expect.stringContaining('larger') } },
    ]);
  });

  test('is the last thing that is written or counted', async () => {
    const { room, newest } = await openBench();
    await room.client('c');
    const served = newest();
    served.disconnect(0x80, 'first');
    const { length } = room.log;
    const end = vi.spyOn(served.connection, 'end');
    served.disconnect(0x80, 'second');
    served.send(Buffer.from('d000', 'hex'));
    served.fail(new Error('late'));
    await settled();
    expect([room.pool.usedBytes, room.log.slice(length), end.mock.calls]).toEqual([0, [], []]);
  });

  test.each([
    [0x8b, 2],
    [0x98, 1],
  ])('with code %i follows %i of two messages for a slow client', async (reasonCode, count) => {
    const { room, newest } = await openBench({ limits: { outbox: { writeBuffer: 100 } } });
    const client = await room.client('c');
    await client.subscribe('t');
    client.connection.pause();
    for (let i = 0; i < 2; i++) client.publish('t', 'x'.repeat(100));
    await settled();
    Object.assign(newest().connection, { kind: 'unix' });
    newest().disconnect(reasonCode, 'why');
    client.connection.resume();
    expect(await client.untilClosed()).toMatchObject([...Array(count).fill({ topic: 't' }), { reasonCode }]);
  });
});

describe("a client's DISCONNECT", () => {
  test.each([
    ['nothing', { expiry: 60 }, null, false],
    ['nothing of a clean session', {}, { sessionExpiryInterval: 0 }, false],
    ['a will that is not stored', { will: WILL }, null, false],
    ['a stored will', { expiry: 60, will: WILL }, null, true],
    ['a stored session', { expiry: 60 }, { sessionExpiryInterval: 0 }, true],
  ])('that changes %s closes the connection only after any commit', async (_, how, properties, waits) => {
    const journal = new Diary();
    const { room, core } = await openBench({ journal });
    const client = await room.client('c', how);
    const commits = vi.spyOn(core.newConnections, 'add');
    journal.mode = 'held';
    client.disconnect(0, properties);
    await settled();
    expect([client.closed, commits.mock.calls.length, room.metric('clients_connected')]).toEqual([
      !waits,
      Number(waits),
      0,
    ]);
    journal.commit();
    expect(await client.untilClosed()).toEqual([]);
  });

  test.each([
    [0, null],
    [0x80, 'disconnected'],
  ])('with code %i leaves the last error %s', async (reasonCode, lastError) => {
    const { room } = await openBench();
    (await room.client('c', { expiry: 60 })).disconnect(reasonCode);
    await settled();
    expect(room.broker.client('c')?.lastError).toBe(lastError);
  });
});

test('a connection that is lost before CONNACK has its will published, but counts as no disconnect', async () => {
  const journal = new Diary();
  const { room } = await openBench({ journal });
  const reader = await room.client('reader');
  await reader.subscribe('will');
  journal.mode = 'held';
  const client = room.open();
  client.connect('c', { expiry: 60, will: WILL });
  await settled();
  await client.drop();
  journal.commit();
  expect([(await reader.messages()).length, room.metric('disconnects_total')]).toEqual([1, 0]);
});

test('a client that is refused because its session cannot be stored again has no will published', async () => {
  const journal = new Diary();
  const { room } = await openBench({ journal });
  const reader = await room.client('reader');
  await reader.subscribe('will');
  await (await room.client('c', { expiry: 60 })).drop();
  journal.mode = 'failing';
  const client = room.open();
  client.connect('c', { expiry: 60, will: WILL, cleanStart: true });
  expect((await client.packet(CONNACK)).reasonCode).toBeGreaterThanOrEqual(0x80);
  expect(await reader.messages()).toEqual([]);
});

describe('a stop', () => {
  const IDLE = { onlyPublishes: false, behind: false, owesAcknowledgements: false, hasStoredSession: false };

  test('has nothing to wait for on a connection without CONNECT', async () => {
    const { room, newest } = await openBench();
    const client = room.open();
    expect(newest()).toMatchObject({ ...IDLE, sourceName: 'admitting new clients' });
    await newest().lastAnswers();
    await room.stop();
    expect(await client.untilClosed()).toEqual([]);
  });

  test.each([0, 60])('learns what a client with a session of %i s still needs', async (expiry) => {
    const { room, newest } = await openBench({ journal: new Diary() });
    const client = await room.client('c', { expiry });
    const served = newest();
    const idle = { ...IDLE, hasStoredSession: expiry > 0, sourceName: 'client c' };
    expect(served).toMatchObject({ ...idle, onlyPublishes: true });
    await client.subscribe('t', 1);
    expect(served).toMatchObject(idle);
    client.connection.pause();
    client.publish('t', 'x', 1);
    await settled();
    expect(served).toMatchObject({ ...idle, behind: true, owesAcknowledgements: true });
    served.disconnect(0x8b, 'stop');
    expect(served).toMatchObject({ behind: false, owesAcknowledgements: false });
    client.connection.resume();
  });

  test('waits for the answers to what a publisher has sent, and reads no more', async () => {
    const journal = new Diary();
    const { room, newest } = await openBench({ journal });
    const client = await room.client('c');
    journal.mode = 'held';
    client.publish('t', 'x', 1, { retain: true });
    await settled();
    const answered = newest()
      .lastAnswers()
      .then(() => 'answered');
    client.raw('c000');
    expect([await Promise.race([answered, settled()]), client.connection.queuedBytes]).toEqual([undefined, 2]);
    journal.commit();
    expect([await answered, await client.next()]).toMatchObject(['answered', { type: PUBACK }]);
  });

  test("ignores a subscriber's messages, but not its other packets", async () => {
    const { room } = await openBench();
    const client = await room.client('c');
    await client.subscribe('t');
    room.broker.stopPublishers(true);
    client.publish('t', 'x');
    expect(await client.messages()).toEqual([]);
  });
});

test.each([0, 60])('clients that are revoked together get nothing from each other; expiry %i', async (expiry) => {
  const { room } = await openBench();
  const first = await room.client('first', { username: 'old', will: WILL });
  await first.subscribe('$share/g/jobs', 1);
  for (const job of ['1', '2']) first.publish('jobs', job, 1);
  const second = await room.client('second', { username: 'old', expiry });
  const other = await room.client('other');
  for (const client of [second, other])
    for (const filter of ['$share/g/jobs', WILL.topicName]) await client.subscribe(filter, 1);
  expect(room.broker.dropRevoked((_, username) => username === 'old')).toBe(2);
  expect(await second.untilClosed()).toMatchObject([{ type: DISCONNECT, reasonCode: 0x87 }]);
  expect((await other.messages()).map(({ topic }) => topic)).toEqual(['jobs', 'jobs', WILL.topicName]);
});

describe.each([0, 60])('the member that remains gets all QoS 2 jobs that waited; expiry %i', (expiry) => {
  async function remount(...listeners: string[]) {
    const blocks = listeners.map((name, i) => `listeners.tcp.${name} { bind = "127.0.0.1:${i}", mount_point = "m/" }`);
    return buildPolicies(config(blocks.join('\n')), new Metrics());
  }

  test.each<[string, (room: Room) => Promise<unknown>]>([
    ['mount points change', async ({ broker }) => broker.setPolicies(await remount('a', 'b'))],
    [
      'one is remounted and one revoked',
      async ({ broker }) => broker.setPolicies(await remount('a'), (listener) => listener === 'tcp.b'),
    ],
    ['both miss their keep-alive', (room) => room.advance(20_000)],
  ])('when %s', async (_, close) => {
    const { room } = await openBench();
    const first = await room.client('first', { listener: 'tcp.a', keepAlive: 10, properties: { receiveMaximum: 1 } });
    await first.subscribe('$share/g/jobs', 2);
    const other = await room.client('other', { keepAlive: 0 });
    // The first job is in flight, and must go to no other member [MQTT-4.8.2-5].
    for (let job = 0; job <= 20; job++) await other.published('jobs', String(job), 2);
    const second = await room.client('second', { listener: 'tcp.b', keepAlive: 10, expiry });
    for (const client of [second, other]) await client.subscribe('$share/g/jobs', 2);
    await close(room);
    expect(await other.messages()).toHaveLength(20);
    expect(await second.untilClosed()).toMatchObject([{ type: DISCONNECT }]);
  });
});
