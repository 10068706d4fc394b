// A new subscription gets its retained messages before its live ones, and no live message is lost for that.
import { rmSync } from 'node:fs';
import { dirname } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { REPLAY_TIMEOUT_MS } from '../../../../src/core/broker/delivery/retained-first.ts';
import type { Qos } from '../../../../src/core/mqtt/packet.ts';
import { PUBACK, PUBCOMP, PUBLISH, PUBREC, PUBREL, SUBSCRIBE } from '../../../../src/core/mqtt/packet-type.ts';
import { settled as committed, crashCopy, storePath, testJournal } from '../../../harness/journal.ts';
import { type Delivered, openRoom, type RoomClient, type RoomLimits, settled } from '../room.ts';

const KEEP = { cleanStart: false, expiry: 3600 } as const;

async function start(count: number, qos: Qos, limits: RoomLimits = {}, path?: string) {
  const journal = path === undefined ? undefined : testJournal(path).journal;
  const room = await openRoom({ limits, journal });
  onTestFinished(async () => {
    await room.stop();
    if (path !== undefined) rmSync(dirname(dirname(path)), { recursive: true, force: true });
  });
  const source = room.broker.attach({ clientId: 'p', username: null, kind: 'api', bridge: null, trusted: true });
  const publish = (topic: string, text: string, level: Qos, retain = false): unknown =>
    source.publish(topic, Buffer.from(text), 0, text.length, level, retain);
  for (let i = 0; i < count; i++) publish(`s/${i}`, 'state', qos, true);
  return { room, publish, journal };
}

async function read(client: RoomClient, count: number): Promise<Delivered[]> {
  const got: Delivered[] = [];
  while (got.length < count) {
    const packet = await client.next();
    if (packet === null) break;
    if (packet.type === PUBREL) client.ack(PUBCOMP, packet.packetId);
    if (packet.type !== PUBLISH) continue;
    got.push(packet);
    if (packet.qos > 0) client.ack(packet.qos === 1 ? PUBACK : PUBREC, packet.packetId);
  }
  return got;
}

const numbers = (count: number): string[] => Array.from({ length: count }, (_, i) => String(i));
const texts = (got: readonly Delivered[]): string[] => got.map(({ payload }) => payload.trim());

test.each([
  [0, 0, false],
  [0, 1, true],
  [1, 0, false],
  [1, 1, true],
  [2, 2, true],
] as const)('3,000 values of QoS %i precede live messages of QoS %i; stored: %s', async (qos, liveQos, stored) => {
  const { room, publish } = await start(3000, qos, {}, stored ? storePath() : undefined);
  const [reader, other] = [await room.client('r', stored ? KEEP : {}), await room.client('other')];
  await other.subscribe('s/#', 0, { retainHandling: 2 });
  const subscriptions = [
    { topicFilter: 's/#', qos: 2, noLocal: false, retainAsPublished: false, retainHandling: 0 } as const,
  ];
  reader.send({ type: SUBSCRIBE, packetId: 1, subscriptions, properties: null });
  await settled(1);
  for (const n of numbers(50)) publish(`s/${2999 - Number(n)}`, n, liveQos);
  expect(texts(await read(other, 50))).toEqual(numbers(50));
  expect(texts(await read(reader, 3050))).toEqual([...new Array(3000).fill('state'), ...numbers(50)]);
});

test('a value that changes twice meanwhile never goes back', async () => {
  const { room, publish } = await start(3, 1, { outbox: { inflight: 1 } });
  const reader = await room.client('r');
  await reader.subscribe('s/#', 1);
  for (const text of ['second', 'third']) publish('s/2', text, 1, true);
  expect(texts(await read(reader, 5))).toEqual(['state', 'state', 'second', 'second', 'third']);
});

test('an old value that a shared subscription hands over does not replace the state', async () => {
  const { room, publish } = await start(3, 1, { outbox: { inflight: 1 } });
  const [leaving, reader] = [await room.client('leaving'), await room.client('r')];
  await leaving.subscribe('$share/g/s/#', 1);
  publish('s/2', 'old', 1, true);
  publish('s/2', 'new', 0, true);
  await reader.subscribe('$share/g/s/#', 1);
  await reader.subscribe('s/#', 1);
  await leaving.drop();
  const got = await read(reader, 4);
  expect(texts(got.filter(({ retain }) => retain))).toEqual(['state', 'state', 'new']);
  expect(texts(got.filter(({ retain }) => !retain))).toEqual(['old']);
});

test.each([0, 1] as const)('live messages of QoS %i go first rather than get lost', async (qos) => {
  const { room, publish } = await start(8000, 0, { outbox: { queueLength: 10, writeBuffer: 65_536 } });
  const reader = await room.client('r');
  await reader.subscribe('s/#', 1);
  for (const n of numbers(100)) {
    publish('s/live', n.padEnd(2000), qos);
    if (n.endsWith('0')) await settled(2);
  }
  expect(room.metrics.drops.lost).toBe(0);
  expect(texts(await read(reader, 8100)).filter((text) => text !== 'state')).toEqual(numbers(100));
});

test.each([0, 4, 6, 12])('a client that acknowledges nothing gets QoS 0, with %i for a queue of 10', async (count) => {
  const { room, publish } = await start(3, 1, { outbox: { inflight: 1, queueLength: 10 } });
  const reader = await room.client('r');
  await reader.subscribe('s/#', 1);
  await reader.message(false);
  await settled();
  publish('s/live', 'live', 0);
  for (const n of numbers(count)) publish('s/queued', n, 1);
  await room.advance(REPLAY_TIMEOUT_MS);
  expect((await reader.message()).payload).toBe('live');
});

test('a crash keeps the long stored queue that the state has passed', async () => {
  const path = storePath();
  const limits = { outbox: { inflight: 2, queueLength: 0, queueBytes: 0 } };
  const { room, publish, journal } = await start(10, 1, limits, path);
  const reader = await room.client('r', KEEP);
  await reader.subscribe('s/#', 1);
  for (const n of numbers(300)) publish('s/live', n.padEnd(40_000), 1);
  await read(reader, 4);
  await settled();
  if (journal !== undefined) await committed(journal);
  const next = await start(0, 0, limits, crashCopy(path));
  expect(texts(await read(await next.room.client('r', KEEP), 302))).toEqual(['state', 'state', ...numbers(300)]);
  expect(texts(await read(reader, 306))).toEqual([...new Array(6).fill('state'), ...numbers(300)]);
});
