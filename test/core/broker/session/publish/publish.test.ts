// What a PUBLISH asks of the store, when its client is paused, and how a failure reaches a client of each version.
import { describe, expect, test, vi } from 'vitest';
import type { BatchUnpacker } from '../../../../../src/core/broker/admission/admission.ts';
import { QuotaSet } from '../../../../../src/core/broker/policy/quota.ts';
import { TopicPolicies } from '../../../../../src/core/broker/policy/topics.ts';
import { AWAY_TOPIC, NOTICE_PACKET_ID } from '../../../../../src/core/mqtt/codec/batch.ts';
import { accepted, BAD_BATCH, DISK_FULL, deferred, HEARD } from '../../../../../src/core/mqtt/outcome.ts';
import { DISCONNECT, PUBREC, PUBREL } from '../../../../../src/core/mqtt/packet-type.ts';
import { Diary } from '../../diary.ts';
import { type Room, type RoomOptions, settled } from '../../room.ts';
import { NO_QUOTA, openBench } from '../bench.ts';

const ALWAYS = { delayAcks: 'always' } as RoomOptions['rules'];

/** A client whose messages on "stored" wait for the test's commit, with an ack_delay of 100 ms. */
async function publishing(options: RoomOptions = {}, how: Parameters<Room['client']>[1] = {}) {
  const journal = Object.assign(new Diary(), { hurry: vi.fn() });
  const { room, core } = await openBench({ journal, ...options });
  const absent = await room.client('absent', { expiry: 60 });
  await absent.subscribe('stored', 2);
  await absent.drop();
  const client = await room.client('c', how);
  Object.assign(journal, { mode: 'held', ackDelayMs: 100 });
  const barrier = vi.spyOn(journal, 'barrier');
  const delaysMs = (): number[] => barrier.mock.calls.map(([hold]) => hold.delayMs);
  return { room, core, journal, client, barrier, delaysMs };
}

describe('a commit', () => {
  test.each([
    [1, 60, [100]],
    [2, 0, [100]],
    [2, 60, [50, 50]],
  ] as const)('for QoS %i from a session of %i s may be delayed by %j ms', async (qos, expiry, expected) => {
    const { client, delaysMs } = await publishing({ rules: ALWAYS }, { expiry });
    const packetId = client.publish('stored', 'x', qos);
    if (qos === 2) client.ack(PUBREL, packetId);
    await settled();
    expect(delaysMs()).toEqual(expected);
  });

  test.each<[string, RoomOptions, number, number]>([
    ['by default', {}, 40, 1],
    ['with delay_acks = always', { rules: ALWAYS }, 100, 0],
    [
      'if a delay could get it disconnected',
      { quotas: (metrics) => new QuotaSet([{ ...NO_QUOTA, inflight: 5, action: 'disconnect' }], metrics) },
      0,
      0,
    ],
  ])('for a new connection has its delay and its charge to their budget %s', async (_, options, delayMs, charges) => {
    const { core, client, delaysMs } = await publishing(options);
    core.newConnections.delayMs = 40;
    const charge = vi.spyOn(core.newConnections, 'add');
    client.publish('stored', 'x', 1);
    await settled();
    expect([delaysMs(), charge.mock.calls.length]).toEqual([[delayMs], charges]);
  });

  test.each([
    [5, 2, 100, 1],
    [5, 2, 0, 0],
    [5, 3, 100, 0],
    [5, 0, 100, 0],
    [4, 3, 100, 0],
  ] as const)(
    'for two messages of version %i, with a window of %i and a delay of %i ms, is hurried %i times',
    async (version, maxAwaitingRel, ackDelayMs, count) => {
      const { journal, client } = await publishing({ rules: ALWAYS, limits: { maxAwaitingRel } }, { version });
      Object.assign(journal, { ackDelayMs });
      for (const qos of [1, 2] as const) client.publish('stored', 'x', qos);
      await settled();
      expect([journal.hurry.mock.calls.length, client.closed]).toEqual([count, false]);
    },
  );

  test.each([
    ['stored', ['begin', 'messageQueued absent', 'inboundPut c', 'end']],
    ['secret', ['begin', 'end']],
  ])('has QoS 2 on "%s" and its identifier in one group, which always ends', async (topic, calls) => {
    const { room, journal, client } = await publishing({ denyAction: 'disconnect' }, { expiry: 60 });
    room.authorizer.publish = (_, name) => name !== 'secret';
    Object.assign(journal, { gather: (begins: boolean) => journal.told.push(begins ? 'begin' : 'end') });
    journal.told.length = 0;
    client.publish(topic, 'x', 2);
    await settled();
    expect(journal.told.slice(0, calls.length)).toEqual(calls);
  });

  test.each([
    [60, 'secret', 0x87],
    [60, 't', 0x97],
    [0, 't', 0x10],
  ])(
    'that would fail is not awaited by QoS 2 from a session of %i s on "%s", which gets code %i',
    async (expiry, topic, reasonCode) => {
      const { room, journal, client } = await publishing({}, { expiry });
      room.authorizer.publish = (_, name) => name !== 'secret';
      journal.writing = false;
      expect(await client.published(topic, 'x', 2)).toBe(reasonCode);
      expect(room.metrics.drops.count('store-full')).toBe(reasonCode === 0x97 ? 1 : 0);
    },
  );
});

describe('a publisher', () => {
  test.each([
    [4, 2],
    [5, 3],
  ] as const)('of version %i with a window of 2 is paused after %i messages', async (version, count) => {
    const { core, client } = await publishing({ limits: { maxAwaitingRel: 2 } }, { version });
    for (const qos of [2, 1, 1, 1] as const) client.publish('stored', 'x'.repeat(10), qos);
    await settled();
    expect([core.stats.received, core.held.bytes]).toEqual([count, 10 * count]);
  });

  test('keeps the window of its CONNACK after a reload', async () => {
    const { room, core, client } = await publishing();
    room.broker.setLimits({ ...room.limits, maxAwaitingRel: 1 });
    for (let i = 0; i < 4; i++) client.publish('stored', 'x', 2);
    await settled();
    expect(core.stats.received).toBe(4);
  });

  test('that exceeds its window at QoS 2 learns the limit', async () => {
    const { client } = await publishing({ limits: { maxAwaitingRel: 1 } });
    for (let i = 0; i < 2; i++) client.publish('t', 'x', 2);
    expect(await client.untilClosed()).toMatchObject([
      { type: PUBREC },
      { type: DISCONNECT, reasonCode: 0x93, properties: { reasonString: expect.stringContaining('more than 1 ') } },
    ]);
  });
});

describe('a failure', () => {
  test.each([
    [4, { limits: { retainAvailable: false } }],
    [5, { rules: { maxQos: 1 } }],
  ] as const)('in version %i under %j is a protocol error', async (version, options) => {
    const { core, client } = await publishing(options as RoomOptions, { version });
    client.publish('t', 'x', 2, { retain: true });
    await settled();
    expect([client.closed, core.stats.protocolErrors]).toEqual([true, 1]);
  });

  test('ends with a reload that raises the Maximum QoS', async () => {
    const { room, client } = await publishing({ limits: { maxQos: 0 } });
    room.broker.setLimits({ ...room.limits, maxQos: 1 });
    expect(await client.published('t', 'x', 1)).toBe(0x10);
  });

  test('for the size of a payload is not treated as a denial', async () => {
    const { core, client } = await publishing(
      { denyAction: 'disconnect', limits: { maxPayloadSize: 1 } },
      { version: 4 },
    );
    const reported = vi.spyOn(core.denials, 'acknowledged');
    expect([await client.published('t', 'xx', 1), reported.mock.calls]).toEqual([0, []]);
  });

  test('of the store closes the connection of an older client, even for a retransmission', async () => {
    const { room, journal, client } = await publishing({}, { version: 4 });
    journal.accepting = false;
    client.publish('stored', 'x', 1, { dup: true });
    expect(await client.next()).toBeNull();
    expect(room.log.at(-1)).toMatchObject({ fields: { reasonCode: 0x97, reason: expect.stringContaining('kept') } });
  });

  test('with a receiver leaves no identifier of QoS 2 in the store', async () => {
    const { core, journal, client } = await publishing({}, { expiry: 60 });
    vi.spyOn(core.router, 'publish').mockImplementationOnce((publication) => {
      publication.hold().add();
      publication.hold().done(0x97);
      return 1;
    });
    journal.mode = 'at once';
    expect(await client.published('t', 'x', 2)).toBe(0x97);
    expect(journal.told).not.toContain('inboundPut c');
  });
});

describe('QoS 0', () => {
  test('in one chunk is routed as one run, in which each message keeps its topic', async () => {
    const { room, core, client } = await publishing({ limits: { maxPayloadSize: 210 } });
    const reader = await room.client('reader', { version: 4 });
    await reader.subscribe('#');
    for (const topic of ['a', 'b']) await client.published(topic, 'x', 1);
    await reader.messages();
    const runs = vi.spyOn(core.router, 'publishRun');
    client.raw(Buffer.concat([client.publishBytes('a', 'x'.repeat(210), 0), client.publishBytes('b', 'x', 0)]));
    await settled();
    expect(await reader.messages()).toMatchObject([{ topic: 'a' }, { topic: 'b' }]);
    expect(runs.mock.calls.map((call) => call[4])).toEqual([2]);
  });

  test('within a run obeys the size limit of packets', async () => {
    const { client } = await publishing({ limits: { maxPacketSize: 100 } });
    client.raw(Buffer.concat([1, 100].map((size) => client.publishBytes('t', 'x'.repeat(size), 0))));
    client.raw('c000');
    expect(await client.next()).toMatchObject({ type: DISCONNECT, reasonCode: 0x95 });
  });

  test('that is dropped as a run is counted in full, under its topic', async () => {
    const { room, core, client } = await publishing({ authorizer: { publish: (_, topic) => topic !== 'secret' } });
    const bytes = Buffer.concat(
      ['stored', 'stored', 'secret', 'secret'].map((topic) => client.publishBytes(topic, 'x', 0)),
    );
    const fail = vi.spyOn(core.admission, 'fail');
    client.raw(bytes);
    await settled();
    expect([core.stats.receivedBytes, fail.mock.calls.length]).toEqual([bytes.length, 1]);
    expect(room.metrics.drops.latest()).toMatchObject([
      { reason: 'denied', topic: 'secret', count: 2 },
      { reason: 'away', topic: 'stored', count: 2 },
    ]);
  });

  test('beyond a quota is reported under its topic, also after a wait for its rights', async () => {
    const { room, client } = await publishing({
      authorizer: { publish: async () => true },
      quotas: (metrics) => new QuotaSet([{ ...NO_QUOTA, publishes: 1, action: 'drop' }], metrics),
    });
    for (const topic of ['a', 'b', 'c']) client.publish(topic, 'x');
    await client.messages();
    expect(room.metrics.drops.latest()[0]).toMatchObject({ reason: 'quota', topic: 'c', receiver: '' });
  });
});

test('receivers get a message with properties as it came, without DUP or an expiry', async () => {
  const { core, client } = await publishing();
  const routed = vi.spyOn(core.router, 'publish');
  client.publish('t', 'x', 1, { dup: true, properties: { contentType: 'text' } });
  await client.next();
  expect(routed.mock.calls[0][0]).toMatchObject({ dup: false, expiresAt: 0, packetStart: 0 });
});

describe('a batch', () => {
  async function unpacking(how: Parameters<Room['client']>[1] = {}) {
    const topics = { rewrite: [], autoSubscribe: [], exclusive: false, delayed: null, mounts: new Map() };
    const rewrite = [{ action: 'all', listener: '', username: '', from: 'old', to: 'stored' }] as const;
    const bench = await publishing(
      { policies: new TopicPolicies({ ...topics, rewrite, unpack: { filters: ['batch'], maxBytes: 1000 } }, null) },
      how,
    );
    const prepare = vi.fn<BatchUnpacker['prepare']>(() => null);
    const unpack = vi.fn<BatchUnpacker['unpack']>(() => HEARD);
    bench.core.admission.unpacker = { prepare, unpack, boxes: () => [] };
    return { ...bench, prepare, unpack };
  }

  test.each([
    [0, 'none'],
    [1, 'tells'],
  ] as const)('of QoS %i waits until it is unpacked, with the recourse "%s"', async (qos, recourse) => {
    const { client, prepare, unpack } = await unpacking({ version: 4 });
    prepare.mockResolvedValueOnce();
    client.publish('old', 'x');
    client.publish('batch', 'x', qos, { dup: qos > 0 });
    await settled();
    expect([prepare, unpack].map(({ mock }) => mock.calls.map((call) => call[2]))).toEqual([
      [recourse, recourse],
      [recourse],
    ]);
  });

  test('of QoS 2 is not unpacked again when it is repeated', async () => {
    const { client, prepare } = await unpacking();
    for (const [qos, count] of [
      [2, 1],
      [2, 1],
      [1, 2],
    ] as const) {
      client.publish('batch', 'x', qos, { packetId: 1 });
      await client.next();
      expect(prepare).toHaveBeenCalledTimes(count);
    }
  });

  test('does not wait for an unpacker that is not loaded yet', async () => {
    const { core, client } = await unpacking();
    core.admission.unpacker = null;
    expect(await client.published('batch', 'no batch', 1)).toBe(0x10);
  });

  test('counts for its client with all of its messages', async () => {
    const { room, core, client, unpack } = await unpacking();
    unpack.mockImplementation(() => {
      core.stats.received += 5;
      return HEARD;
    });
    await client.published('batch', 'x', 1);
    expect(room.broker.client('c')?.messagesIn).toBe(6);
  });

  test('that is rejected closes the connection of an older client', async () => {
    const { client, unpack } = await unpacking({ version: 4 });
    unpack.mockReturnValue(BAD_BATCH);
    client.publish('batch', 'x', 1);
    expect([await client.next(), unpack.mock.calls.length]).toEqual([null, 1]);
  });

  test.each([
    [1, NOTICE_PACKET_ID, DISK_FULL, [AWAY_TOPIC]],
    [1, NOTICE_PACKET_ID, deferred('store-full'), []],
    [1, 9, DISK_FULL, []],
    [2, NOTICE_PACKET_ID, DISK_FULL, []],
  ] as const)(
    'after a first one of QoS %i with identifier %i that ends as %j brings the notices %j',
    async (qos, packetId, outcome, notices) => {
      const { client, unpack } = await unpacking();
      unpack.mockReturnValueOnce(HEARD).mockReturnValue(outcome);
      client.publish('old', 'x');
      client.publish('batch', 'x', qos, { packetId });
      client.publish('batch', 'x', 1);
      expect((await client.messages()).map(({ topic }) => topic)).toEqual(notices);
    },
  );

  test('whose write fails brings a notice, unlike a plain message', async () => {
    const { journal, client, unpack } = await unpacking();
    unpack.mockImplementation((batch) => {
      journal.barrier(batch.hold());
      return accepted(true, batch.held);
    });
    client.publish('batch', 'x', 1, { packetId: NOTICE_PACKET_ID });
    client.publish('stored', 'x', 1);
    await settled();
    journal.diskFault = 'EIO';
    journal.commit(0x80);
    expect(await client.messages()).toMatchObject([{ topic: AWAY_TOPIC }]);
  });
});
