// Sessions whose queues are longer than the memory that they may use.
import { rmSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { PUBCOMP, PUBREC, PUBREL } from '../../../../src/core/mqtt/packet-type.ts';
import { SQLITE_FULL } from '../../../../src/core/store/sqlite/driver.ts';
import { FakeClock } from '../../../harness/clock.ts';
import { settled as committed, crashCopy, faultyWriter, storePath, testJournal } from '../../../harness/journal.ts';
import { openRoom, type Room, type RoomClient, type RoomLimits, settled } from '../room.ts';

const KEEP = { cleanStart: false, expiry: 3600 } as const;
const COUNT = 400;
const NUMBERS = Array.from({ length: COUNT }, (_, n) => `${n}`);

async function start(path = storePath(), outbox: RoomLimits['outbox'] = {}) {
  const { journal } = testJournal(path, { worker: await faultyWriter() });
  const limits = { outbox: { queueLength: 0, queueBytes: 0, ...outbox } };
  const room = await openRoom({ journal, clock: new FakeClock(Date.now()), limits });
  onTestFinished(async () => {
    rmSync(`${path}.fail`, { force: true });
    await room.stop();
    rmSync(dirname(dirname(path)), { recursive: true, force: true });
  });
  return { room, journal, path };
}

async function away(room: Room, clientId: string, filter: string): Promise<void> {
  const client = await room.client(clientId, KEEP);
  await client.subscribe(filter, 2);
  await client.drop();
}

async function publishAll(room: Room, qos: 0 | 1 = 1): Promise<void> {
  const publisher = await room.client('publisher');
  for (const n of NUMBERS) {
    if (qos === 0) publisher.publish('t', n.padEnd(1000), 0);
    else await publisher.published('t', n.padEnd(1000), 1);
  }
  await publisher.published('t2', 'end', 1);
}

async function received(client: RoomClient, count = COUNT): Promise<string[]> {
  const found: string[] = [];
  while (found.length < count) found.push((await client.message()).payload.trim());
  return found;
}

test('a session that ends hands its stored share of a group to another member, in order', async () => {
  const { room } = await start();
  await away(room, 'first', '$share/g/t');
  await publishAll(room);
  const second = await room.client('second', KEEP);
  await second.subscribe('$share/g/t', 1);
  await room.client('first');
  expect(await received(second)).toEqual(NUMBERS);
  expect(room.metrics.drops.lost).toBe(0);
});

test('a hand-over that a crash interrupts goes on at the next start', async () => {
  const { room, journal, path } = await start();
  await away(room, 'first', '$share/g/t');
  await publishAll(room);
  await away(room, 'second', '$share/g/t');
  journal.read = () => {};
  await room.client('first');
  await committed(journal);
  const next = await start(crashCopy(path));
  expect(await received(await next.room.client('second', KEEP))).toEqual(NUMBERS);
  await expect.poll(() => next.room.broker.queues.all()).toEqual([]);
});

test('a client that returns without expiry still gets its stored messages, and leaves nothing behind', async () => {
  const { room, journal, path } = await start();
  await away(room, 'c', 't');
  await publishAll(room);
  const client = await room.client('c', { cleanStart: false, expiry: 0 });
  expect(await received(client)).toEqual(NUMBERS);
  await client.drop();
  await committed(journal);
  const next = await start(crashCopy(path));
  expect([[...next.room.broker.clients()], next.room.broker.queues.all()]).toEqual([[], []]);
});

test('the messages of an expired session are counted as dropped', async () => {
  const { room } = await start();
  await away(room, 'c', 't');
  await publishAll(room);
  await room.advance(3_601_000);
  expect(room.metrics.drops.count('session-ended')).toBe(COUNT);
});

test('queued QoS 0 messages beyond the head keep their order', async () => {
  const { room } = await start(storePath(), { queueQos0: true });
  await away(room, 'c', 't');
  await publishAll(room, 0);
  const client = await room.client('c', KEEP);
  (await room.client('late')).publish('t', 'live', 0);
  expect(await received(client, COUNT + 1)).toEqual([...NUMBERS, 'live']);
});

test('mqtt.queue drops the oldest of a stored session', async () => {
  const queue = { maxCount: 100, maxSize: null, maxAgeMs: null, overflow: 'drop_oldest' } as const;
  const { room } = await start(storePath(), { queue });
  await away(room, 'c', 't');
  await publishAll(room);
  expect(await received(await room.client('c', KEEP), 100)).toEqual(NUMBERS.slice(-100));
});

test('while the store cannot write, no QoS 2 exchange gets further than the store knows', async () => {
  const { room, path } = await start();
  const client = await room.client('c', KEEP);
  await client.subscribe('t', 2);
  await (await room.client('publisher')).published('t', 'once', 2);
  const { packetId } = await client.message(false);
  writeFileSync(`${path}.fail`, `${SQLITE_FULL}`);
  client.ack(PUBREC, packetId);
  await expect.poll(() => room.broker.journal.writing).toBe(false);
  client.ack(PUBREC, packetId);
  await settled();
  expect(await client.arrived()).toBe(0);
  const crashed = await start(crashCopy(path));
  expect(await (await crashed.room.client('c', KEEP)).message(false)).toMatchObject({ packetId, dup: true });
  rmSync(`${path}.fail`);
  expect(await client.packet(PUBREL)).toMatchObject({ packetId });
  client.ack(PUBCOMP, packetId);
});

test('an empty queue takes one message above its limit, and keeps room for others, also after a crash', async () => {
  const limits = { queueBytes: 100_000 };
  const { room, journal, path } = await start(storePath(), limits);
  await away(room, 'c', 't');
  const publisher = await room.client('publisher');
  for (const text of ['large'.padEnd(170_000), 'small', 'dropped'.padEnd(170_000)])
    await publisher.published('t', text, 1);
  await committed(journal);
  const next = await start(crashCopy(path), limits);
  await expect.poll(() => next.room.reads.finished).toBeGreaterThan(0);
  await (await next.room.client('publisher')).published('t', 'later', 1);
  expect(await received(await next.room.client('c', KEEP), 3)).toEqual(['large', 'small', 'later']);
});
