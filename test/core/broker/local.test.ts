// Clients inside the process: src/core/broker/local.ts.
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import type { Authorizer } from '../../../src/core/auth/auth.ts';
import type { LocalOptions, LocalSubscription } from '../../../src/core/broker/broker.ts';
import type { Policies } from '../../../src/core/broker/policy/policy.ts';
import { IntakeBuffer } from '../../../src/core/broker/session/intake.ts';
import type { Message, Publication } from '../../../src/core/mqtt/message.ts';
import type { Deferred } from '../../../src/core/mqtt/outcome.ts';
import type { Qos } from '../../../src/core/mqtt/packet.ts';
import { Diary } from './diary.ts';
import { openRoom, type RoomOptions, settled } from './room.ts';

const BRIDGE = { clientId: 'b', username: 'u', kind: 'bridge', bridge: 'nng:b' } as const;
const PAYLOAD = Buffer.from('x');

async function attached(options: RoomOptions = {}, more: Partial<LocalOptions> = {}) {
  const room = await openRoom(options);
  onTestFinished(() => room.stop());
  const client = room.broker.attach({ ...BRIDGE, trusted: false, ...more });
  const publish = (topic: string, qos: Qos = 0, retain = false) => client.publish(topic, PAYLOAD, 0, 1, qos, retain);
  const subscribe = (how: Partial<LocalSubscription> = {}) => {
    const messages: Message[] = [];
    /** The topic and the granted QoS of each. */
    const heard: string[] = [];
    const receive = (publication: Publication, qos: Qos): void => {
      messages.push(publication.message());
      heard.push(`${publication.topic} ${qos}`);
    };
    const subscription: LocalSubscription = {
      topicFilter: '#',
      qos: 2,
      retainHandling: 2,
      receiver: { receive },
      ...how,
    };
    client.subscribe(subscription);
    return { subscription, messages, heard };
  };
  return { room, client, publish, subscribe };
}

describe('a message', () => {
  test('has the origin of its client, its expiry, and at most the maximum QoS', async () => {
    const { room, client, publish, subscribe } = await attached({ limits: { maxQos: 1 } });
    const { messages } = subscribe();
    client.publish('t', PAYLOAD, 0, 1, 2, false, { messageExpiryInterval: 5 });
    publish('t');
    expect(messages).toMatchObject([
      { origin: BRIDGE, qos: 1, expiresAt: room.clock.steady() + 5000 },
      { origin: BRIDGE, qos: 0, expiresAt: 0 },
    ]);
  });

  test('is not held by its client once it has been routed', async () => {
    const { publish, subscribe } = await attached();
    const views: Publication[] = [];
    subscribe({ receiver: { receive: (view) => views.push(view) } });
    publish('t');
    expect(views[0].buffer).toHaveLength(0);
  });

  test('is not changed by one that a receiver publishes meanwhile', async () => {
    const { publish, subscribe } = await attached();
    subscribe({ topicFilter: 'outer', receiver: { receive: () => publish('inner') } });
    const { heard } = subscribe();
    publish('outer', 1);
    expect(heard).toEqual(['inner 0', 'outer 1']);
  });

  test.each([
    ['api', 'tells', 1],
    ['api', 'none', 0],
    ['bridge', 'tells', 0],
  ] as const)('of the kind %s with the recourse %s adds %i to those of the API', async (kind, recourse, count) => {
    const { room, publish } = await attached({}, { kind, recourse });
    publish('t');
    expect(room.metric('api_received_total')).toBe(count);
  });

  test('follows the policies that are in force', async () => {
    const { room, publish, subscribe } = await attached();
    const { heard } = subscribe();
    const rewriting: Policies = {
      of: () => null,
      planInside: (topic) => ({ topic: `new/${topic}`, refusal: 0, delaySeconds: 0, checks: null, rewritten: true }),
      exclusive: false,
      delayed: null,
      unpackMaxBytes: 0,
    };
    publish('t');
    room.broker.setPolicies(rewriting);
    publish('t');
    expect(heard).toEqual(['t 0', 'new/t 0']);
  });

  test.each([
    [true, false, 'accepted'],
    [false, true, 'later'],
  ])('for a store that accepts (%s) lacks room (%s) as publish() would find', async (accepting, lacks, kind) => {
    const journal = new Diary();
    const { client, publish } = await attached({ journal });
    journal.accepting = accepting;
    expect([client.refusal?.('t', PAYLOAD, 1, true, null) === 'store-full', publish('t', 1, true).kind]).toEqual([
      lacks,
      kind,
    ]);
  });
});

describe('permissions', () => {
  test.each([
    ['remembers 200 short topics', 200, 10, 200],
    ['does not keep 200 topics of 60 KB', 200, 60_000, 201],
    ['remembers 4,096 topics', 4096, 10, 4096],
    ['does not keep 4,097 topics', 4097, 10, 4098],
    ['remembers a megabyte of topics and one more', 33, 32_768, 33],
  ])('a local client %s', async (_what, count, length, expected) => {
    let checks = 0;
    const { room, publish } = await attached();
    room.authorizer.publish = () => {
      checks++;
      return false;
    };
    for (let i = 0; i <= count; i++) publish(String(i % count).padEnd(length, 'x'));
    expect(checks).toBe(expected);
  });

  test('are remembered again after long topics have filled the cache', async () => {
    const check = vi.fn(() => false);
    const { publish } = await attached({ authorizer: { publish: check } });
    for (let i = 0; i < 20; i++) publish(String(i).padEnd(60_000, 'x'));
    for (const topic of ['a', 'b', 'a']) publish(topic);
    expect(check.mock.calls.length).toBe(22);
  });

  test('are those of an internal user without an address, whom no source has to know', async () => {
    const check = vi.fn<Authorizer['publish']>(() => true);
    const { publish } = await attached({ authorizer: { publish: check }, vouches: () => false });
    expect(publish('t').kind).toBe('accepted');
    expect(check.mock.calls[0][0]).toEqual({
      clientId: 'b',
      username: 'u',
      remoteAddress: '',
      listener: '',
      claims: null,
      internal: true,
    });
  });

  test('that deny a topic are logged once, and shown for a minute', async () => {
    const { room, client, publish } = await attached({ authorizer: { publish: () => false } });
    room.clock.advance(1000);
    for (const topic of ['first', 'last', 'invalid/#']) publish(topic);
    expect(room.log.filter(({ id }) => id === 'BRG-DENIED')).toEqual([
      { level: 'warn', id: 'BRG-DENIED', fields: { bridge: 'nng:b', clientId: 'b', username: 'u', topic: 'first' } },
    ]);
    room.clock.advance(59_999);
    expect(client.deniedTopic()).toBe('last');
    room.clock.advance(1);
    expect(client.deniedTopic()).toBeNull();
  });

  test('that take time make the source wait for the verdict', async () => {
    const { client, publish } = await attached({ authorizer: { publish: async () => true } });
    const outcome = publish('t') as Deferred;
    expect(outcome).toMatchObject({ kind: 'later', reason: 'undecided' });
    expect(client.refusal?.('t', PAYLOAD, 1, false, null)).toBeNull();
    await outcome.ready;
    expect(publish('t').kind).toBe('accepted');
  });

  test('that have changed are not overruled by a late verdict', async () => {
    const { room, publish } = await attached({ authorizer: { publish: async () => true } });
    const { ready } = publish('t') as Deferred;
    room.authorizer.publish = () => false;
    room.authorizer.version++;
    publish('t');
    await ready;
    expect(publish('t').kind).toBe('rejected');
  });

  test('that could not be checked are asked for again after a second', async () => {
    const { room, publish } = await attached({ authorizer: { publish: () => Promise.reject(new Error('down')) } });
    const outcomes: string[] = [];
    void (publish('t') as Deferred).ready?.then(() => outcomes.push(publish('t').kind));
    room.authorizer.publish = () => true;
    await room.advance(999);
    expect(outcomes).toEqual([]);
    await room.advance(1);
    expect(outcomes).toEqual(['accepted']);
  });
});

describe('a subscription', () => {
  test('gets the messages of an MQTT client with the same id', async () => {
    const { room, subscribe } = await attached();
    const { heard } = subscribe();
    (await room.client('b')).publish('t', 'x');
    await settled();
    expect(heard).toEqual(['t 0']);
  });

  test('ends when its client closes', async () => {
    const { client, publish, subscribe } = await attached();
    subscribe();
    client.close();
    expect(publish('t')).toMatchObject({ heard: false });
  });

  test.each([
    ['bridge', [[1], [-1]]],
    ['api', []],
  ] as const)('limits the size of reads while it lasts, if it belongs to a bridge (%s)', async (kind, changes) => {
    const { client, subscribe } = await attached({}, { kind });
    const bridge = vi.spyOn(IntakeBuffer.prototype, 'bridge');
    onTestFinished(() => bridge.mockRestore());
    const { subscription } = subscribe();
    client.unsubscribe(subscription);
    client.unsubscribe(subscription);
    expect(bridge.mock.calls).toEqual(changes);
  });
});

describe('retained messages', () => {
  const CHECKED = { limits: { checkRetainSource: true } };

  test.each([
    [0, ['a 0', 'b 1']],
    [2, []],
  ] as const)('for Retain Handling %i at QoS 1 are %j', async (retainHandling, heard) => {
    const { publish, subscribe } = await attached();
    publish('a', 0, true);
    publish('b', 2, true);
    expect(subscribe({ qos: 1, retainHandling }).heard).toEqual(heard);
  });

  test.each<[string, Authorizer['publish']]>([
    ['at once', (_, topic) => topic === 'a'],
    ['later', async (_, topic) => topic === 'a'],
  ])("need their publisher's permission, which comes %s", async (_, check) => {
    const { room, publish, subscribe } = await attached(CHECKED);
    for (const topic of ['a', 'b']) publish(topic, 0, true);
    room.authorizer.publish = check;
    const { heard } = subscribe({ retainHandling: 0 });
    await settled();
    expect(heard).toEqual(['a 0']);
  });

  test.each([
    ['a newer value', ['a 1']],
    ['the end of the subscription', []],
  ])('that waited for permission do not follow %s', async (event, expected) => {
    const { room, client, publish, subscribe } = await attached(CHECKED);
    publish('a', 0, true);
    room.authorizer.publish = async () => true;
    const { heard } = subscribe({ retainHandling: 0 });
    if (event === 'a newer value') publish('a', 1, true);
    else client.close();
    await settled();
    expect(heard).toEqual(expected);
  });

  test.each([
    ['nothing happens', ['a', 'b', 'done']],
    ['one is replaced', ['a', 'done']],
    ['the client closes', ['a']],
  ])('reach a receiver of their own; if %s meanwhile, it gets %j', async (event, expected) => {
    const { client, publish, subscribe } = await attached();
    for (const topic of ['a', 'b']) publish(topic, 0, true);
    const got: string[] = [];
    const receive = ({ topic }: Publication): void => {
      got.push(topic);
      if (event === 'one is replaced') publish('b', 0, true);
      if (event === 'the client closes') client.close();
    };
    subscribe({ retainHandling: 0, stored: { receive, done: () => got.push('done') } });
    expect(got).toEqual(expected);
  });

  test('are searched to the end, however few match', async () => {
    const { publish, subscribe } = await attached(CHECKED);
    for (let i = 0; i < 1100; i++) publish(`${i}/other`, 0, true);
    const stored = { receive: vi.fn(), done: vi.fn() };
    subscribe({ topicFilter: '+/wanted', retainHandling: 0, stored });
    await expect.poll(() => stored.done.mock.calls.length).toBe(1);
    expect(stored.receive).not.toHaveBeenCalled();
  });
});

test('a source is paused only over the memory budget, and not resumed once it has closed', async () => {
  const { room, client } = await attached({ limits: { memoryBudget: 10_000 } });
  const source = { pause: vi.fn(), resume: vi.fn() };
  client.relieve(source);
  expect(source.pause).not.toHaveBeenCalled();
  room.pool.takeLarge(100_000);
  client.relieve(source);
  client.relieved(source);
  room.clock.advance(100);
  expect([source.pause.mock.calls.length, source.resume.mock.calls.length]).toEqual([1, 0]);
});

test('a witness, once there is one, learns of a frame and its origin', async () => {
  const { room, client } = await attached();
  const seen: unknown[] = [];
  client.noteFrame?.(PAYLOAD, 0, 0, 1);
  room.broker.setWitness({ published() {}, received: ({ origin }, ...frame) => seen.push(origin, ...frame) });
  client.noteFrame?.(PAYLOAD, 0, 1, 1);
  expect(seen).toEqual([BRIDGE, PAYLOAD, 0, 1, 1]);
});
