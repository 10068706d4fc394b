// One MQTT connection: its limits, unusual packets, and how its end is reported.
import { afterEach, describe, expect, test, vi } from 'vitest';
import { DISCONNECT, PUBACK, PUBREC, PUBREL } from '../../../../src/core/mqtt/packet-type.ts';
import { Diary } from '../diary.ts';
import { openRoom, type Room, type RoomClient, type RoomOptions, settled } from '../room.ts';

let room: Room;
afterEach(() => room.stop());

async function begin(options: RoomOptions = {}): Promise<{ client: RoomClient; reader: RoomClient }> {
  room = await openRoom(options);
  const reader = await room.client('reader');
  await reader.subscribe('#', 2);
  return { client: await room.client('c'), reader };
}

const logged = (wanted: string): unknown => room.log.findLast(({ id }) => id === wanted);

describe('a PUBLISH', () => {
  test.each([
    ['QoS 2', '34 06 0001 74 0001 00', 0x9b],
    ['RETAIN', '31 04 0001 74 00', 0x9a],
    ['without topic', '30 03 0000 00', 0x82],
    ['wildcard', '30 04 0001 23 00', 0x90],
    ['2 levels', '30 05 0002 2f2f 00', 0x90],
    ['alias 11', '30 07 0001 74 03 23000b', 0x94],
    ['Subscription Identifier', '30 06 0001 74 02 0b01', 0x82],
    ['topicAlias is 0', '30 07 0001 74 03 230000', 0x82],
    ['responseTopic', '30 08 0001 74 04 08000123', 0x82],
    ['publishing to n', '30 04 0001 6e 00', 0x87],
  ])('that is refused for "%s" says so in DISCONNECT', async (words, hex, reasonCode) => {
    const limits = { maxQos: 1, retainAvailable: false, maxTopicLevels: 2 } as const;
    const { client } = await begin({
      limits,
      denyAction: 'disconnect',
      authorizer: { publish: (_, topic) => topic !== 'n' },
    });
    client.raw(hex);
    expect(await client.packet(DISCONNECT)).toMatchObject({
      reasonCode,
      properties: { reasonString: expect.stringContaining(words) },
    });
  });

  test('may have any size and depth if the limits are 0', async () => {
    const { client, reader } = await begin({
      limits: { maxPacketSize: 0, maxConnectSize: 0, maxTopicLevels: 0, outbox: { inflight: 0, writeBuffer: 0 } },
    });
    for (const qos of [0, 1] as const) {
      client.publish('a/'.repeat(200), 'x'.repeat(1_100_000), qos);
      expect((await reader.message()).payload).toHaveLength(1_100_000);
    }
  });

  test.each([0, 1000])('within a run obeys the payload limit, with a packet limit of %i', async (maxPacketSize) => {
    const { client, reader } = await begin({ limits: { maxPacketSize, maxPayloadSize: 20 } });
    client.raw(Buffer.concat([1, 21, 20, 2].map((size) => client.publishBytes('t', 'x'.repeat(size), 0))));
    await settled();
    expect((await reader.messages()).map(({ payload }) => payload.length)).toEqual([1, 20, 2]);
  });

  test('may use what CONNACK has granted, although a reload has lowered the limits', async () => {
    const { client, reader } = await begin();
    room.broker.setLimits({ ...room.limits, maxQos: 0, retainAvailable: false, maxTopicAlias: 0, maxPacketSize: 100 });
    expect(await client.published('t', 'x'.repeat(200), 1, { retain: true, properties: { topicAlias: 10 } })).toBe(0);
    expect([(await reader.message()).topic, [...room.broker.retained('t')]]).toEqual(['t', []]);
  });

  test('within a run obeys a limit on levels that a reload has lowered', async () => {
    const { client } = await begin();
    const run = Buffer.concat(['a', 'a/b', 'a', 'a/b'].map((topic) => client.publishBytes(topic, 'x', 0)));
    client.raw(run);
    await settled();
    room.broker.setLimits({ ...room.limits, maxTopicLevels: 1 });
    client.raw(run);
    expect(await client.packet(DISCONNECT)).toMatchObject({ reasonCode: 0x90 });
  });

  test('that is unfinished is refused once such packets fill half of the memory budget', async () => {
    const { client, reader } = await begin({ limits: { memoryBudget: 200_000, maxPacketSize: 50_000 } });
    const third = await room.client('third');
    const packet = client.publishBytes('$t', 'x'.repeat(45_000), 1, { packetId: 1 });
    for (const each of [client, reader, third]) each.raw(packet.subarray(0, -1));
    expect(await third.packet(DISCONNECT)).toMatchObject({
      reasonCode: 0x97,
      properties: { reasonString: expect.stringContaining('partial packet') },
    });
    client.raw(packet.subarray(-1));
    expect(await client.packet(PUBACK)).toMatchObject({ packetId: 1 });
  });

  test('may replace a long alias again and again, but aliases get only half of the memory budget', async () => {
    const { client, reader } = await begin({ limits: { memoryBudget: 200_000 } });
    const topic = (i: number): string => `$${i}`.padEnd(12_000, 'x');
    for (let i = 1; i <= 10; i++) client.publish(topic(i), 'x', 0, { properties: { topicAlias: i } });
    expect(await client.packet(DISCONNECT)).toMatchObject({
      reasonCode: 0x97,
      properties: { reasonString: expect.stringContaining('topic alias') },
    });
    for (let i = 1; i <= 10; i++)
      expect(await reader.published(topic(i), 'x', 1, { properties: { topicAlias: 1 } })).toBe(0x10);
  });

  test.each([
    [50, undefined],
    [51, { clientId: 'c', ms: 51 }],
  ])('that takes %i ms is reported as %j', async (ms, fields) => {
    const { client } = await begin();
    room.authorizer.publish = () => {
      room.clock.advance(ms);
      return true;
    };
    await client.published('t', 'x', 1);
    expect(room.log.filter(({ id }) => id === 'CLI-HELD')).toMatchObject(fields ? [{ level: 'warn', fields }] : []);
    expect(room.metric('loop_held_total')).toBe(fields ? 1 : 0);
  });

  test('with a padded length is forwarded with the shortest one', async () => {
    const { client, reader } = await begin();
    client.raw('30 8500 0001 74 00 78');
    expect(await reader.message()).toMatchObject({ payload: 'x', bytes: 7 });
  });

  test('that arrives in pieces keeps its place while its permission is checked', async () => {
    const { client, reader } = await begin({ authorizer: { publish: async () => true } });
    const bytes = Buffer.concat(['a', 'b', 'c'].map((topic) => client.publishBytes(topic, 'x', 0)));
    client.raw(bytes.subarray(0, 3));
    client.raw(bytes.subarray(3));
    for (const topic of ['a', 'b', 'c']) expect(await reader.message()).toMatchObject({ topic });
  });

  test('obeys No Local and Subscription Identifiers at QoS 0 too', async () => {
    const { client, reader } = await begin();
    await client.subscribe('t', 0, { noLocal: true, subscriptionIdentifier: 9 });
    client.publish('t', 'own');
    reader.publish('t', 'other');
    await settled();
    expect(await client.messages()).toMatchObject([{ payload: 'other', properties: { subscriptionIdentifiers: [9] } }]);
  });

  test('of a command, which may contain a password, is neither retained nor delivered to clients', async () => {
    const { client, reader } = await begin();
    for (const filter of ['$CONTROL/#', '$share/g/$CONTROL/#']) await reader.subscribe(filter);
    await client.published('$CONTROL/x', 'secret', 1, { retain: true });
    expect([await reader.messages(), [...room.broker.retained('$CONTROL/#')]]).toEqual([[], []]);
  });

  test.each([
    [1, true],
    [2, false],
  ] as const)('of QoS %i and RETAIN %s is refused while the store cannot write', async (qos, retain) => {
    const journal = new Diary();
    const { reader } = await begin({ journal });
    const client = await room.client('stored', { expiry: 60 });
    journal.writing = false;
    expect([await client.published('t', 'x', qos, { retain }), await reader.messages()]).toEqual([0x97, []]);
  });

  test.each([
    [{ maximumPacketSize: 256 }, true],
    [{ maximumPacketSize: 255 }, false],
    [{ requestProblemInformation: false }, false],
  ])('that is denied to a client with %j gets a reason string: %s', async (properties, explained) => {
    await begin({ authorizer: { publish: () => false } });
    const client = await room.client('d', { properties });
    client.publish('t', 'x', 1);
    expect((await client.packet(PUBACK)).properties?.reasonString !== undefined).toBe(explained);
  });
});

describe('input is paused', () => {
  test('beyond 64 KB from a client that is not admitted yet', async () => {
    room = await openRoom({ authenticator: { authenticate: () => new Promise(() => {}) } });
    const client = room.open();
    client.connect('c');
    for (const bytes of [65_536, 1, 7]) client.raw(Buffer.alloc(bytes));
    await settled();
    expect(client.connection.queuedBytes).toBe(7);
  });

  test('while one permission check follows another', async () => {
    const { client } = await begin({
      authorizer: { publish: (_, topic) => (topic === 'a' ? Promise.resolve(true) : new Promise(() => {})) },
    });
    client.raw(Buffer.concat(['a', 'b'].map((topic) => client.publishBytes(topic, 'x', 0))));
    client.raw('c000');
    await settled();
    expect(client.connection.queuedBytes).toBe(2);
  });

  test('after each chunk while the memory budget is exceeded', async () => {
    const { client, reader } = await begin({ limits: { memoryBudget: 100_000 } });
    reader.connection.pause();
    client.publish('t', 'x'.repeat(150_000));
    for (let i = 0; i < 2; i++) client.raw('c000');
    for (const unreadBytes of [4, 2, 0]) {
      await settled();
      expect(client.connection.queuedBytes).toBe(unreadBytes);
      room.clock.advance(20);
    }
    reader.connection.resume();
  });
});

describe('an acknowledgement', () => {
  test('that refuses an unknown message gets no PUBREL', async () => {
    const { client } = await begin();
    client.ack(PUBREC, 7, 0x80);
    client.ack(PUBREC, 8);
    expect(await client.packet(PUBREL)).toMatchObject({ packetId: 8 });
  });

  test('is checked in full when it follows a short one', async () => {
    const { client } = await begin();
    client.raw('5002 0001 5003 0002 80 5002 0003 5002 0000');
    expect(await client.untilClosed()).toMatchObject([{ packetId: 1 }, { packetId: 3 }, { type: DISCONNECT }]);
  });
});

describe('the end of a connection', () => {
  test.each<[string, number, boolean, (client: RoomClient) => unknown]>([
    ['disconnected', 0, false, (client) => client.disconnect()],
    ['disconnected', 0x80, true, (client) => client.disconnect(0x80)],
    ['closed by the peer', 0x80, true, (client) => client.connection.end()],
    ['ECONNRESET', 0x80, true, (client) => client.drop()],
    ['keep alive', 0x8d, true, () => room.advance(20_000)],
    ['same client id', 0x8e, true, () => room.client('d')],
    ['Session Expiry', 0x82, true, (client) => client.disconnect(0, { sessionExpiryInterval: 1 })],
    ['packet type 1', 0x82, true, (client) => client.connect('d')],
  ])('is reported as "%s" with code %i; the will is sent: %s', async (words, reasonCode, hasWill, end) => {
    const { reader } = await begin();
    const will = {
      topicName: 'will',
      delayInterval: 0,
      payload: Buffer.from('x'),
      qos: 0,
      retain: false,
      properties: null,
    } as const;
    const client = await room.client('d', { will, keepAlive: 10 });
    expect(logged('CLI-CONNECT')).toMatchObject({ level: 'info', fields: { clientId: 'd', keepAlive: 10 } });
    await end(client);
    await client.untilClosed();
    await settled();
    expect(logged('CLI-DISCONNECT')).toMatchObject({
      level: 'info',
      fields: { clientId: 'd', reasonCode, reason: expect.stringContaining(words) },
    });
    expect(await reader.messages()).toHaveLength(hasWill ? 1 : 0);
  });

  test('comes when CONNECT is overdue', async () => {
    await begin();
    const silent = room.open();
    for (const [ms, closed] of [
      [10_000, false],
      [2000, true],
    ] as const) {
      await room.advance(ms);
      await settled();
      expect(silent.closed).toBe(closed);
    }
  });

  test.each([false, true])('is all that an internal error costs (after a wait: %s)', async (waits) => {
    const { client, reader } = await begin({ authorizer: { publish: () => (waits ? Promise.resolve(true) : true) } });
    const receive = (): never => {
      throw new Error('broken receiver');
    };
    room.broker
      .attach({ clientId: 'b', username: null, kind: 'bridge', bridge: 'nng:b', trusted: true })
      .subscribe({ topicFilter: '$bad', qos: 0, retainHandling: 2, receiver: { receive } });
    client.publish('$bad', 'x');
    expect(await client.packet(DISCONNECT)).toMatchObject({
      reasonCode: 0x80,
      properties: { reasonString: 'internal error' },
    });
    expect(logged('GW-INTERNAL')).toMatchObject({
      level: 'error',
      fields: { stack: expect.stringContaining('broken receiver') },
    });
    expect(await reader.messages()).toEqual([]);
  });

  test.each([
    [5000, true],
    [0, false],
  ])('comes for a client that does not read, with a send timeout of %i: %s', async (sendTimeoutMs, ends) => {
    const { client, reader } = await begin({ limits: { sendTimeoutMs, outbox: { writeBuffer: 100 } } });
    reader.connection.pause();
    client.publish('t', 'x'.repeat(94));
    await room.advance(5000);
    expect(room.broker.client('reader')).toBeDefined();
    await room.advance(5000);
    expect(room.broker.client('reader') === undefined).toBe(ends);
    reader.connection.resume();
  });
});

test.each([
  [false, 1],
  [true, 3],
])('a remote check that is for every publish (%s) is made %i times for three messages', async (everyPublish, count) => {
  const publish = vi.fn(async () => true);
  const { client } = await begin({ authorizer: { publish, everyPublish } });
  for (let i = 0; i < 3; i++) await client.published('t', 'x', 1);
  expect(publish).toHaveBeenCalledTimes(count);
});

test('connections, messages, bytes and errors are counted', async () => {
  const { client } = await begin();
  const before = room.metric('received_bytes_total');
  const stranger = room.open();
  client.raw('30 05 0001 74 00 78  31 05 0001 74 00 78  32 07 0001 74 0001 00 78  30 05 0001 74 00 78');
  for (const each of [client, stranger]) {
    each.raw('0000');
    await each.untilClosed();
  }
  const counts = {
    connections: 2,
    connections_refused: 1,
    disconnects: 1,
    protocol_errors: 2,
    publish_received: 4,
    publish_received_bytes: 30,
    publish_sent: 4,
    publish_sent_bytes: 30,
    received_bytes: before + 34,
  };
  for (const [name, count] of Object.entries(counts)) expect(room.metric(`${name}_total`), name).toBe(count);
});

test('a peer that does not speak MQTT is logged, with a hint', async () => {
  room = await openRoom();
  const browser = room.open();
  browser.raw(Buffer.from('GET / HTTP/1.1\r\n'));
  expect(await browser.untilClosed()).toEqual([]);
  const [peer, hint] = [{ remote: browser.connection.local, listener: 'test' }, expect.stringContaining('HTTP')];
  expect(logged('CON-NOT-MQTT')).toMatchObject({ level: 'warn', fields: { ...peer, hint } });
  expect(logged('CON-REFUSED')).toMatchObject({ fields: { ...peer, reason: hint } });
});
