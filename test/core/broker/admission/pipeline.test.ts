// The admission pipeline as its sources see it, in both engines.
import { afterEach, describe, expect, test } from 'vitest';
import type { DropCause } from '../../../../src/core/base/drops.ts';
import type { LocalOptions } from '../../../../src/core/broker/broker.ts';
import type { NativeBroker } from '../../../../src/core/broker/native/engine.ts';
import { AedesBroker } from '../../../../src/features/aedes/engine.ts';
import { Diary } from '../diary.ts';
import { openRoom, type Room, type RoomOptions, settled } from '../room.ts';

const BRIDGE: LocalOptions = { clientId: 'b', username: 'u', kind: 'bridge', bridge: 'nng:in', trusted: false };
const V4 = { version: 4 } as const;
const X = Buffer.from('x');

let room: Room;
afterEach(() => room.stop());

describe.each<[string, RoomOptions]>([
  ['native', {}],
  ['aedes', { engine: (options) => new AedesBroker({ ...options, redis: null }) as unknown as NativeBroker }],
])('%s', (_name, engine) => {
  const reported = (): unknown[] =>
    room.metrics.drops.latest().map(({ reason, topic, source }) => [reason, topic, source]);

  test('a denied or oversized publish is acknowledged, reported, and stops nothing', async () => {
    room = await openRoom({
      ...engine,
      limits: { maxPayloadSize: 4 },
      authorizer: { publish: (_, topic) => topic !== 'no' },
    });
    const [reader, writer] = [await room.client('r', V4), await room.client('w', V4)];
    await reader.subscribe('#', 1);
    for (const qos of [1, 2] as const) {
      expect(await writer.published('no', 'x', qos)).toBe(0);
      expect(await writer.published('big', '12345', qos)).toBe(0);
    }
    await writer.published('ok', '1234', 1);
    expect((await reader.message()).topic).toBe('ok');
    expect(reported()).toEqual([
      ['payload-too-large', 'big', 'client:w'],
      ['denied', 'no', 'client:w'],
    ]);
    expect([room.metric('dropped_total', { reason: 'denied' }), room.metric('publish_oversized_total')]).toEqual([
      2, 2,
    ]);
  });

  test('a receiver that cannot take a message makes its source try later, with nothing delivered', async () => {
    room = await openRoom(engine);
    const got: string[] = [];
    let refusal: DropCause | null = 'queue-full';
    const local = room.broker.attach({ ...BRIDGE, recourse: 'resends' });
    const subscription = { topicFilter: 't', qos: 2, retainHandling: 2 } as const;
    local.subscribe({ ...subscription, receiver: { receive: () => got.push('first') } });
    local.subscribe({ ...subscription, receiver: { receive: () => got.push('second'), refusal: () => refusal } });
    expect(local.publish('t', X, 0, 1, 1, true)).toMatchObject({ kind: 'later', reason: 'queue-full' });
    expect([got, [...room.broker.retained('t')], reported()]).toEqual([[], [], []]);
    refusal = null;
    expect(local.publish('t', X, 0, 1, 1, true).kind).toBe('accepted');
    expect(got).toEqual(['first', 'second']);
  });

  test('a pending permission check is "later", and says when to try again', async () => {
    const answers = [() => Promise.reject(new Error('down')), () => Promise.resolve(true)];
    room = await openRoom({ ...engine, authorizer: { publish: () => answers.shift()?.() ?? false } });
    const local = room.broker.attach({ ...BRIDGE, recourse: 'resends' });
    const kinds: string[] = [];
    for (let i = 0; i < 3; i++) {
      const outcome = local.publish('t', X, 0, 1, 1, false);
      kinds.push(outcome.kind);
      await room.advance(1000);
      if (outcome.kind === 'later') await outcome.ready;
    }
    expect([kinds, reported()]).toEqual([['later', 'later', 'accepted'], []]);
  });

  test('every payload of a batch over the limit is rejected', async () => {
    room = await openRoom({ ...engine, limits: { maxPayloadSize: 1 } });
    const local = room.broker.attach(BRIDGE);
    for (const at of [0, 2, 4])
      expect(local.publish('t', Buffer.from('aabbcc'), at, at + 2, 0, false).kind).toBe('rejected');
    expect(room.metrics.drops.count('payload-too-large')).toBe(3);
  });

  test('a retained message reaches a local subscriber once a remote check of its publisher has passed', async () => {
    let remote = false;
    room = await openRoom({
      ...engine,
      limits: { checkRetainSource: true },
      authorizer: { publish: (_, topic) => !remote || Promise.resolve(topic === 'a') },
    });
    const writer = await room.client('w', V4);
    for (const topic of ['a', 'b']) await writer.published(topic, 'x', 1, { retain: true });
    remote = true;
    const got: string[] = [];
    const receiver = { receive: ({ topic }: { topic: string }) => got.push(topic) };
    room.broker.attach(BRIDGE).subscribe({ topicFilter: '#', qos: 0, retainHandling: 0, receiver });
    await settled();
    expect([got, reported()]).toEqual([['a'], [['source-denied', 'b', 'client:w']]]);
  });
});

test('a 3.1.1 client is closed once at the limit of retained messages, even if it resends without DUP', async () => {
  room = await openRoom({ limits: { retained: { messages: 1, bytes: 0 } } });
  const [reader, writer] = [await room.client('r'), await room.client('w', V4)];
  await reader.subscribe('b', 0);
  await writer.published('a', 'x', 1, { retain: true });
  writer.publish('b', 'x', 1, { retain: true });
  expect(await writer.untilClosed()).toEqual([]);
  expect(await (await room.client('w', V4)).published('b', 'x', 1, { retain: true })).toBe(0);
  expect([(await reader.messages()).length, room.metric('retained_messages')]).toEqual([1, 1]);
});

test('a run of denied QoS 0 messages is counted whole', async () => {
  room = await openRoom({ authorizer: { publish: () => false } });
  const writer = await room.client('w');
  writer.raw(Buffer.concat(Array(7).fill(writer.publishBytes('no', 'x', 0))));
  await writer.messages();
  expect(room.metrics.drops.latest()).toMatchObject([{ reason: 'denied', topic: 'no', count: 7 }]);
});

test('a local source can ask whether a message would be refused for a full store', async () => {
  const journal = new Diary();
  room = await openRoom({ journal, authorizer: { publish: (_, topic) => topic !== 'kept/denied' } });
  await (await room.client('s', { expiry: 60 })).subscribe('kept/#', 1);
  const local = room.broker.attach(BRIDGE);
  const lacks = (topic: string, qos: 0 | 1, retain = false) =>
    local.refusal?.(topic, X, qos, retain, null) === 'store-full';
  expect(lacks('kept/a', 1)).toBe(false);
  journal.accepting = false;
  expect([lacks('kept/a', 1), lacks('other', 1, true)]).toEqual([true, true]);
  expect([lacks('kept/a', 0), lacks('other', 1), lacks('kept/denied', 1)]).toEqual([false, false, false]);
});

test.each([
  [{ stores: true }, 'accepted'],
  [{ accepting: false }, 'accepted'],
  [{ stores: true, accepting: false }, 'later'],
  [{ stores: true, accepting: false, passes: () => true }, 'accepted'],
])('a message for the local receiver %o is %s', async (traits, kind) => {
  room = await openRoom({ journal: new Diary() });
  const local = room.broker.attach(BRIDGE);
  local.subscribe({ topicFilter: 't', qos: 1, retainHandling: 2, receiver: { receive: () => {}, ...traits } });
  expect(local.publish('t', X, 0, 1, 1, false).kind).toBe(kind);
});

test('a local source is bound by the highest QoS and, except below $SYS, by the topic levels', async () => {
  room = await openRoom({ limits: { maxQos: 1, maxTopicLevels: 2 } });
  const local = room.broker.attach(BRIDGE);
  const kinds = ['a/b', 'a/b/c', '$SYS/b/c'].map((topic) => local.publish(topic, X, 0, 1, 2, true).kind);
  expect(kinds).toEqual(['accepted', 'rejected', 'accepted']);
  expect([...room.broker.retained('a/#')]).toMatchObject([{ qos: 1 }]);
  expect(room.log.at(-1)).toMatchObject({
    level: 'warn',
    id: 'MSG-REJECTED',
    fields: { source: 'nng:in', topic: 'a/b/c', reason: 'invalid-topic' },
  });
});

test('only a local receiver of commands gets them', async () => {
  room = await openRoom();
  const local = room.broker.attach(BRIDGE);
  const got: boolean[] = [];
  for (const control of [true, false])
    local.subscribe({
      topicFilter: '$CONTROL/#',
      qos: 0,
      retainHandling: 2,
      receiver: { control, receive: () => got.push(control) },
    });
  local.publish('$CONTROL/x', X, 0, 1, 0, false);
  expect(got).toEqual([true]);
});

test('a permission that arrives after the rights have changed is not remembered', async () => {
  room = await openRoom({ authorizer: { publish: async () => true } });
  const local = room.broker.attach(BRIDGE);
  const publish = (): string => local.publish('t', X, 0, 1, 0, false).kind;
  expect(publish()).toBe('later');
  room.authorizer.publish = () => false;
  room.authorizer.version++;
  expect(publish()).toBe('rejected');
  await settled();
  expect([publish(), local.deniedTopic()]).toEqual(['rejected', 't']);
  await room.advance(60_000);
  expect(local.deniedTopic()).toBeNull();
});
