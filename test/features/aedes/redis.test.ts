// Several gateways as one broker through a real Redis: messages reach clients of every gateway, queues and retained
// messages are shared, and a Redis outage loses nothing that was acknowledged.
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { PUBACK, PUBCOMP, PUBREC, PUBREL } from '../../../src/core/mqtt/packet-type.ts';
import { Elsewhere } from '../../../src/features/aedes/elsewhere.ts';
import type { Room, RoomOptions } from '../../core/broker/room.ts';
import { FlappyLink } from '../../harness/flappy-link.ts';
import { noRedis, startRedis, type TestRedis } from '../../harness/redis.ts';
import { until } from '../../harness/wait.ts';
import { openAedesRoom } from './room.ts';

const V4 = { version: 4 } as const;
const KEEP = { version: 4, cleanStart: false } as const;
const missing = noRedis();

describe.skipIf(missing !== null)(`gateways that share a broker${missing === null ? '' : ` (${missing})`}`, () => {
  let redis: TestRedis;
  let a: Room;
  let b: Room;
  beforeEach(async () => {
    redis = await startRedis();
    [a, b] = [await openAedesRoom({}, redis.url), await openAedesRoom({}, redis.url)];
  });
  afterEach(async () => {
    await Promise.all([a.stop(), b.stop()]);
    await redis.stop();
  });

  test('a client receives messages from another gateway once and in order, at every QoS', async () => {
    const subscriber = await b.client('s', V4);
    await subscriber.subscribe('t/#', 2);
    const publisher = await a.client('p', V4);
    publisher.publish('t/0', '0', 0);
    await publisher.published('t/1', '1', 1);
    await publisher.published('t/2', '2', 2);
    for (const [topic, qos] of [
      ['t/0', 0],
      ['t/1', 1],
      ['t/2', 2],
    ] as const)
      expect(await subscriber.message()).toMatchObject({ topic, qos });
    expect(await subscriber.messages()).toEqual([]);
  });

  test('in-process clients publish to and receive from all gateways', async () => {
    const heard: string[] = [];
    let wake = (): void => {};
    const options = { clientId: 'bridge', username: null, kind: 'bridge', bridge: 'nng:x', trusted: true } as const;
    const receiver = {
      receive: (publication: { topic: string; origin: { bridge: string | null } }) => {
        heard.push(`${publication.topic} ${publication.origin.bridge}`);
        wake();
      },
    };
    b.broker.attach(options).subscribe({ topicFilter: '#', qos: 1, receiver, retainHandling: 2 });
    const came = new Promise<void>((resolve) => (wake = resolve));
    a.broker.attach(options).publish('x', Buffer.from('1'), 0, 1, 0, false);
    await came;
    expect(heard).toEqual(['x nng:x']);
  });

  test('a session resumes on another gateway with its queued messages', async () => {
    const first = await b.client('s', KEEP);
    await first.subscribe('t', 1);
    await first.drop();
    const publisher = await a.client('p', V4);
    await publisher.published('t', '1', 1);
    const there = await a.client('s', KEEP);
    expect(there.present).toBe(true);
    expect(await there.message()).toMatchObject({ payload: '1', qos: 1 });
    await publisher.published('t', '2', 1);
    expect((await there.message()).payload).toBe('2');
    const shown = [...b.broker.clients()].map((c) => `${c.clientId} ${c.connected} ${c.listener.split(' ')[0]}`);
    expect(shown.sort()).toEqual(['p true gateway', 's true gateway']);
  });

  /** Leaves a will at `a` and restarts `b`, which has heard no heartbeat of `a` when it looks for orphaned wills. */
  async function orphanWill(topicName: string, payload: string, options: RoomOptions = {}): Promise<void> {
    const will = { topicName, payload: Buffer.from(payload), retain: false, properties: null, delayInterval: 0 };
    await a.client('testator', { ...V4, will: { ...will, qos: 0 } });
    await b.stop();
    vi.useFakeTimers({ toFake: ['setInterval'] });
    try {
      b = await openAedesRoom(options, redis.url);
      vi.advanceTimersByTime(240_000);
    } finally {
      vi.useRealTimers();
    }
  }

  test('a denied will below $SYS is not mistaken for a notice between gateways', async () => {
    const victim = await a.client('victim', V4);
    await victim.subscribe('t');
    await orphanWill('$SYS/x/new/clients', 'victim');
    await until(() => b.metric('denied_total', { action: 'will' }) === 1);
    (await b.client('p', V4)).publish('t', 'still here');
    expect((await victim.message()).payload).toBe('still here');
  });

  test('an orphaned will that cannot be judged counts as denied', async () => {
    await orphanWill('t', 'gone', { authorizer: { publish: () => Promise.reject(new Error('down')) } });
    await expect.poll(() => b.metric('denied_total', { action: 'will' })).toBe(1);
  });

  test('clients of a gateway without a heartbeat are no longer listed', async () => {
    await a.client('c', V4);
    await until(() => [...b.broker.clients()].length === 1);
    await b.advance(200_000);
    await expect.poll(() => [...b.broker.clients()]).toEqual([]);
  });

  test('a client that connects elsewhere is closed on its previous gateway', async () => {
    const first = await a.client('s', KEEP);
    // If the notices of two connections cross, aedes closes both (docs/features/broker-engines.md).
    await until(() => [...b.broker.clients()].some(({ connected }) => connected));
    const second = await b.client('s', KEEP);
    expect(await first.untilClosed()).toEqual([]);
    expect(await second.messages()).toEqual([]);
  });

  test('retained messages are known to all, also to one that starts later, and are removed for all', async () => {
    const publisher = await a.client('p', V4);
    await publisher.published('r/1', 'x', 1, { retain: true });
    await publisher.published('r/2', 'y', 1, { retain: true });
    await publisher.published('r/2', '', 1, { retain: true });
    const late = await openAedesRoom({}, redis.url);
    const client = await late.client('c', V4);
    await client.subscribe('r/#', 1);
    expect(await client.message()).toMatchObject({ topic: 'r/1', payload: 'x', retain: true });
    expect([...late.broker.retained('#')].map((m) => m.topic)).toEqual(['r/1']);
    const watcher = await b.client('w', V4);
    await watcher.subscribe('r/1', 1);
    expect(await watcher.message()).toMatchObject({ retain: true });
    await late.stop();
  });

  test('a stored queue of thousands arrives in one connection', async () => {
    const count = 2500;
    const limits = { outbox: { queueLength: 0, inflight: 100 } };
    const place = await openAedesRoom({ limits }, redis.url);
    const client = await place.client('s', KEEP);
    await client.subscribe('t', 1);
    await client.drop();
    const publisher = await place.client('p', V4);
    for (let n = 0; n < count; n++) publisher.publish('t', `${n}`, 1);
    for (let n = 0; n < count; n++) expect(await publisher.next()).toMatchObject({ type: PUBACK });
    const again = await place.client('s', KEEP);
    for (let n = 0; n < count; n++) expect((await again.message()).payload).toBe(`${n}`);
    await place.stop();
  });

  test('the queue of a session is bounded wherever it is filled', async () => {
    const limits = { outbox: { queueLength: 2, inflight: 0 } };
    const small = await openAedesRoom({ limits }, redis.url);
    const client = await b.client('s', KEEP);
    await client.subscribe('t', 1);
    await client.drop();
    const publisher = await small.client('p', V4);
    for (const payload of ['1', '2', '3']) await publisher.published('t', payload, 1);
    expect(small.metric('publish_dropped_total', { reason: 'queue_full' })).toBe(1);
    await small.stop();
  });

  const noKeys = (pattern: string): Promise<void> => expect.poll(() => redis.command(`KEYS ${pattern}`)).toBe('*0\r\n');

  test.each([
    ['is a repetition in the same session', KEEP, ['1', 'end']],
    ['is a new message after a clean start', V4, ['1', '2', 'end']],
  ])('an unreleased packet id at another gateway %s', async (_, how, expected) => {
    const subscriber = await a.client('s', KEEP);
    await subscriber.subscribe('t', 1);
    const first = await a.client('p', KEEP);
    first.publish('t', '1', 2, { packetId: 7 });
    expect(await first.next()).toMatchObject({ type: PUBREC });
    const second = await b.client('p', how);
    for (const payload of ['2', 'end']) {
      second.publish('t', payload, 2, { packetId: 7 });
      expect(await second.next()).toMatchObject({ type: PUBREC });
      second.ack(PUBREL, 7);
      expect(await second.next()).toMatchObject({ type: PUBCOMP });
    }
    for (const payload of expected) expect((await subscriber.message()).payload).toBe(payload);
  });

  test('a QoS 2 delivery resumes at each step with its packet id, and leaves no message in Redis', async () => {
    await (await a.client('p', V4)).published('t', '1', 2, { retain: true });
    const first = await a.client('s', KEEP);
    await first.subscribe('t', 2);
    const { packetId } = await first.message(false);
    const second = await b.client('s', KEEP);
    expect(await second.message(false)).toMatchObject({ packetId, dup: true, retain: true, payload: '1' });
    second.ack(PUBREC, packetId);
    expect(await second.next()).toMatchObject({ type: PUBREL, packetId });
    await first.untilClosed();
    const third = await a.client('s', KEEP);
    expect(await third.next()).toMatchObject({ type: PUBREL, packetId });
    third.ack(PUBCOMP, packetId);
    await noKeys('tidegate:[mfq]*');
  });

  test('a persistent session gets more retained messages than its queue holds', async () => {
    const small = await openAedesRoom({ limits: { outbox: { queueLength: 2, inflight: 5 } } }, redis.url);
    const client = await small.client('s', KEEP);
    for (let n = 0; n < 150; n++) client.publish(`r/${n}`, 'x', 1, { retain: true });
    for (let n = 0; n < 150; n++) await client.next();
    await client.subscribe('r/#', 1);
    const topics = new Set<string>();
    for (let n = 0; n < 150; n++) topics.add((await client.message()).topic);
    expect(topics.size).toBe(150);
    await small.stop();
  });

  test('another user is refused a session at every gateway, until an operator ends it', async () => {
    const client = await a.client('s', { ...KEEP, username: 'a' });
    await client.subscribe('t', 1);
    await (await a.client('p', V4)).published('t', '1', 1);
    const late = await openAedesRoom({}, redis.url);
    for (const cleanStart of [true, false])
      await expect(late.client('s', { ...V4, username: 'b', cleanStart })).rejects.toThrow('CONNACK 2');
    expect(late.broker.kick('s', true)).toBe(true);
    await client.untilClosed();
    await expect.poll(() => redis.command('KEYS *')).toBe('*1\r\n$16\r\ntidegate:version\r\n');
    expect((await late.client('s', { ...KEEP, username: 'b' })).present).toBe(false);
    await late.stop();
  });

  test('a full Redis refuses messages and lets queues drain', async () => {
    const client = await a.client('s', KEEP);
    await client.subscribe('t', 2);
    await client.drop();
    const publisher = await a.client('p', V4);
    await publisher.published('t', '1', 2);
    await redis.command('CONFIG SET maxmemory 1');
    publisher.publish('t', '2', 2);
    expect(await publisher.untilClosed()).toEqual([]);
    expect((await (await b.client('s', KEEP)).message()).payload).toBe('1');
    await noKeys('tidegate:[mq]*');
  });

  test('while Redis is unreachable QoS 1 is not acknowledged; clients here still get QoS 0', async () => {
    const subscriber = await a.client('s', V4);
    await subscriber.subscribe('#', 0);
    const publisher = await a.client('p', V4);
    // Both are fully connected: Redis has answered the requests that aedes makes after CONNACK.
    await publisher.published('t', 'first', 1);
    expect((await subscriber.message()).payload).toBe('first');
    await redis.pause();
    await until(() => a.metric('redis_connections') === 0);
    publisher.publish('t', '0', 0);
    expect((await subscriber.message()).payload).toBe('0');
    publisher.publish('t', '1', 1);
    expect(await publisher.untilClosed()).toEqual([]);
    await redis.start();
    await until(() => a.metric('redis_in_step') === 1);
    const again = await a.client('p', V4);
    expect(await again.published('t', '1', 1)).toBe(0);
  });

  test.each([
    ['before Redis has confirmed its subscriptions', /psubscribe/],
    ['under its first look at the sessions', /smembers/],
    ['under its own marker', /in-step/],
  ])('a gateway hears the others again if its next connection breaks %s', async (_, command) => {
    const link = new FlappyLink(Number(new URL(redis.url).port));
    onTestFinished(() => link.stop());
    const far = await openAedesRoom({}, `redis://127.0.0.1:${await link.start()}`);
    let cuts = 0;
    link.cutsAt = (chunk) => command.test(chunk.toString()) && ++cuts <= 3;
    link.cut();
    await until(() => cuts > 3 && far.metric('redis_in_step') === 1, 'the gateway is in sync');
    const subscriber = await far.client('s', KEEP);
    await subscriber.subscribe('t', 1);
    const publisher = await a.client('p', V4);
    for (const payload of ['1', '2']) {
      await publisher.published('t', payload, 1);
      expect((await subscriber.message()).payload).toBe(payload);
    }
    expect(await subscriber.messages()).toEqual([]);
    await far.stop();
  });
});

describe('a Redis that does not answer', () => {
  test('is one clear error at start', async () => {
    const error = await openAedesRoom({}, 'redis://127.0.0.1:1').catch((e: unknown) => e);
    expect(error).toMatchObject({ code: 'BROKER-ENGINE', exit: 1 });
    expect(String(error)).toMatch(/Redis does not answer/);
  });
});

test('clients of another gateway stay listed while its heartbeat continues', () => {
  const elsewhere = new Elsewhere();
  elsewhere.heard('$SYS/alive/new/clients', 'a');
  elsewhere.heard('$SYS/dead/new/clients', 'd');
  for (let minute = 0; minute < 10; minute++) {
    elsewhere.refresh([], 60_000);
    elsewhere.heard('$SYS/alive/heartbeat', 'alive');
  }
  expect([...elsewhere.views(() => false)].map(({ clientId }) => clientId)).toEqual(['a']);
});
