// What changes when a client is admitted: its size limit, its hooks, and the handling of packets other than PUBLISH.
import { describe, expect, test, vi } from 'vitest';
import type { EnhancedMethod } from '../../../../src/core/auth/auth.ts';
import { QuotaSet } from '../../../../src/core/broker/policy/quota.ts';
import { TopicPolicies } from '../../../../src/core/broker/policy/topics.ts';
import { RELAX_MS } from '../../../../src/core/broker/session/quotas.ts';
import {
  AUTH,
  CONNACK,
  DISCONNECT,
  PINGRESP,
  PUBACK,
  PUBCOMP,
  PUBREC,
  PUBREL,
  UNSUBACK,
  UNSUBSCRIBE,
} from '../../../../src/core/mqtt/packet-type.ts';
import { settled } from '../room.ts';
import { NO_QUOTA, openBench } from './bench.ts';

const UNLIMITED = Number.POSITIVE_INFINITY;

describe('the largest packet', () => {
  test.each([
    [1000, 100, 100],
    [100, 1000, 100],
    [1000, 0, 1000],
    [0, 0, UNLIMITED],
  ])('before admission, with limits of %i and %i for CONNECT, is %d', async (maxPacketSize, maxConnectSize, bytes) => {
    const { room, newest } = await openBench({ limits: { maxPacketSize, maxConnectSize } });
    room.open();
    expect(newest().maxBytes()).toBe(bytes);
  });

  test.each([
    [5, 1000, 100, 1000],
    [5, 100, 1000, 1000],
    [5, 0, 100, UNLIMITED],
    [4, 1000, 100, 100],
  ] as const)('in version %i, after a reload from %i to %i, is %d', async (version, before, maxPacketSize, bytes) => {
    const { room, newest } = await openBench({ limits: { maxPacketSize: before } });
    await room.client('c', { version });
    room.broker.setLimits({ ...room.limits, maxPacketSize });
    expect(newest().maxBytes()).toBe(bytes);
  });
});

describe('a client that has not published yet', () => {
  test('completes a QoS 2 exchange of its previous connection', async () => {
    const { room } = await openBench();
    const before = await room.client('c', { expiry: 60 });
    await (await room.client('reader')).subscribe('t', 0);
    const packetId = before.publish('t', 'x', 2);
    await before.packet(PUBREC);
    const client = await room.client('c', { expiry: 60 });
    client.ack(PUBREL, packetId);
    expect(await client.packet(PUBCOMP)).toMatchObject({ packetId, reasonCode: 0 });
  });
});

describe('before admission', () => {
  test('a reload of the quotas and a slow login do no harm', async () => {
    const { room, newest } = await openBench();
    const client = room.open();
    room.broker.setQuotas(null);
    newest().held(60);
    expect(room.log.at(-1)).toMatchObject({ id: 'CLI-HELD', fields: { clientId: undefined, ms: 60 } });
    client.connect('c');
    expect(await client.packet(CONNACK)).toMatchObject({ reasonCode: 0 });
  });

  test('an unknown protocol level is refused with CONNACK', async () => {
    const { room } = await openBench();
    const client = room.open(4);
    client.raw('10 0d 0004 4d515454 02 02 0000 0001 63');
    expect(await client.untilClosed()).toMatchObject([{ type: CONNACK }]);
  });

  test('a client that accepts no packet as large as CONNACK or DISCONNECT gets neither', async () => {
    const { room } = await openBench();
    const client = room.open();
    client.connect('c', { properties: { maximumPacketSize: 2 } });
    expect(await client.untilClosed()).toEqual([]);
  });
});

describe('acknowledgements', () => {
  test.each([
    ['at most 16', '40020001'.repeat(17), 0, 16],
    ['up to the end of the input', '40020001'.repeat(3), 0, 3],
    ['except an unfinished one', '40020001'.repeat(3), 1, 2],
    ['up to one of another type', '40020001 70020001', 0, 1],
    ['up to a longer one', '40020001 4003000100', 0, 1],
    ['up to identifier 0', '40020100 40020000', 0, 1],
  ])('behind a short one are taken in one step, %s', async (_, hex, missingBytes, count) => {
    const { room, newest } = await openBench();
    await room.client('c');
    const bytes = Buffer.from(`40020001${hex.replaceAll(' ', '')}`, 'hex');
    expect(newest().moreAcks(bytes, 4, bytes.length - missingBytes)).toBe(4 + 4 * count);
  });

  test.each([
    [PUBACK, 2],
    [PUBCOMP, 2],
    [PUBREC, 1],
  ] as const)(
    'of type %i are an error for a new message of QoS %i, but not for an unknown identifier',
    async (type, qos) => {
      const { room } = await openBench();
      const [client, publisher] = [await room.client('c'), await room.client('p')];
      await client.subscribe('t', 2);
      publisher.publish('t', 'x', qos);
      const { packetId } = await client.message(false);
      for (const id of [99, packetId]) client.ack(type, id);
      expect((await client.untilClosed()).at(-1)).toMatchObject({
        type: DISCONNECT,
        reasonCode: 0x82,
        properties: { reasonString: expect.stringContaining(`identifier ${packetId}`) },
      });
    },
  );
});

describe('later packets wait', () => {
  test.each([
    [1, 1],
    [2, 0],
  ])('briefly if a SUBSCRIBE exceeds a quota of one: after %i, %i pings are answered', async (count, answers) => {
    const { room } = await openBench({
      quotas: (metrics) => new QuotaSet([{ ...NO_QUOTA, subscriptions: 1 }], metrics),
    });
    const client = await room.client('c');
    for (let i = 0; i < count; i++) await client.subscribe(`t/${i}`);
    client.raw('c000');
    await settled();
    expect(await client.arrived()).toBe(answers);
    room.clock.advance(RELAX_MS);
    await client.packet(PINGRESP);
  });

  test('for the rights of an automatic subscription', async () => {
    const autoSubscribe = [
      { topic: 't', qos: 0, noLocal: false, retainAsPublished: false, retainHandling: 0, listener: '' },
    ] as const;
    const policies = new TopicPolicies(
      { rewrite: [], autoSubscribe, exclusive: false, delayed: null, mounts: new Map() },
      null,
    );
    const { room } = await openBench({ policies, authorizer: { subscribe: () => settled().then(() => true) } });
    const client = await room.client('c');
    client.publish('t', 'x');
    expect(await client.messages()).toMatchObject([{ topic: 't' }]);
  });

  test('for an UNSUBSCRIBE that takes several slices', async () => {
    const { room, core } = await openBench();
    const client = await room.client('c');
    vi.spyOn(core.pace, 'isOver').mockReturnValue(true);
    client.send({ type: UNSUBSCRIBE, packetId: 1, topicFilters: Array(40).fill('t'), properties: null });
    client.raw('c000');
    expect([await client.next(), await client.next()]).toMatchObject([{ type: UNSUBACK }, { type: PINGRESP }]);
  });
});

test("an embedding program's hooks see each message for the client", async () => {
  const sent = vi.fn();
  const alter = () => ({ payload: Buffer.from('altered'), properties: null });
  const { room } = await openBench({}, { alterFor: () => alter, sentFor: () => sent });
  const client = await room.client('c');
  await client.subscribe('t');
  client.publish('t', 'x');
  expect([(await client.message()).payload, sent.mock.calls.length]).toEqual(['altered', 1]);
});

test('a client authenticates again under the name that it has proved', async () => {
  const { room, newest } = await openBench();
  const client = room.open(5, 'test', '127.0.0.1');
  const begin = vi.fn<EnhancedMethod['begin']>(() => ({ step: () => ({ kind: 'accept', data: null, username: 'u' }) }));
  begin.mockReturnValueOnce({
    step: (data) => (data ? { kind: 'accept', data, username: 'u' } : { kind: 'continue', data }),
  });
  Object.assign(newest().listener.access(), { enhanced: [{ name: 'M', begin }] });
  const properties = { authenticationMethod: 'M' };
  client.connect('c', { properties });
  await client.packet(AUTH);
  client.send({
    type: AUTH,
    reasonCode: 0x18,
    properties: { ...properties, authenticationData: Buffer.from('proof') },
  });
  await client.packet(CONNACK);
  client.send({ type: AUTH, reasonCode: 0x19, properties });
  expect(await client.packet(AUTH)).toMatchObject({ reasonCode: 0 });
  expect(begin.mock.calls[1]).toMatchObject([
    { clientId: 'c', username: 'u', password: null, remoteAddress: '127.0.0.1', listener: 'test' },
  ]);
});

test('topic aliases work in both directions, and their memory is released with the connection', async () => {
  const { room, core } = await openBench({ limits: { outbox: { topicAliases: 1 } } });
  const client = await room.client('c', { properties: { topicAliasMaximum: 1 } });
  await client.subscribe('t');
  client.publish('t', 'x', 0, { properties: { topicAlias: 5 } });
  expect(await client.message()).toMatchObject({ properties: { topicAlias: 1 } });
  await client.drop();
  expect(core.ledger.of('names')).toBe(0);
});

test('a packet that only a server sends is a protocol error', async () => {
  const { room } = await openBench();
  const client = await room.client('c');
  client.raw('d000');
  expect(await client.packet(DISCONNECT)).toMatchObject({
    reasonCode: 0x82,
    properties: { reasonString: expect.stringContaining('from a client') },
  });
});
