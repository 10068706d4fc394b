// One member of a shared subscription hangs or dies, and another keeps working: no acknowledged message is lost.
import { rmSync } from 'node:fs';
import { dirname } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import type { Qos, Version } from '../../../../src/core/mqtt/packet.ts';
import { PUBACK, PUBCOMP, PUBLISH, PUBREC, PUBREL } from '../../../../src/core/mqtt/packet-type.ts';
import { FakeClock } from '../../../harness/clock.ts';
import { settled as committed, crashCopy, storePath, testJournal } from '../../../harness/journal.ts';
import { openRoom, type Room, type RoomClient, type RoomLimits, settled } from '../room.ts';

const SHARE = '$share/g/t';
const KEEP = { cleanStart: false, expiry: 60 } as const;
const BYTES = 2000;
/** The defaults for pictures of 2 MB, scaled down: two fill the write buffer, and seven the queue. */
const BY_BYTES = { inflight: 2048, queueBytes: 8 * (BYTES + 200), writeBuffer: 2 * BYTES };
const BY_COUNT = { inflight: 1, queueLength: 7 };

const upTo = (count: number): number[] => Array.from({ length: count }, (_, n) => n);
const sorted = (numbers: number[]): number[] => numbers.toSorted((a, b) => a - b);

async function start(outbox: RoomLimits['outbox'], path?: string) {
  const journal = path === undefined ? undefined : testJournal(path).journal;
  const limits = { outbox, memoryBudget: 0, maxPacketSize: 4 << 20 };
  const room = await openRoom({ journal, clock: new FakeClock(Date.now()), limits });
  onTestFinished(async () => {
    await room.stop();
    if (path !== undefined) rmSync(dirname(dirname(path)), { recursive: true, force: true });
  });
  return room;
}

async function member(room: Room, clientId: string, how: Parameters<Room['client']>[1] = {}, qos: Qos = 1) {
  const client = await room.client(clientId, how);
  await client.subscribe(SHARE, qos);
  return client;
}

async function publish(room: Room, numbers: number[], qos: 1 | 2 = 1, bytes = BYTES): Promise<void> {
  const publisher = await room.client('publisher');
  for (const n of numbers) expect(await publisher.published('t', `${n}`.padEnd(bytes), qos)).toBe(0);
}

/** Acknowledges all that arrives until the client is idle, and returns the numbers. */
async function work(client: RoomClient): Promise<number[]> {
  const numbers: number[] = [];
  for (await settled(12); (await client.arrived()) > 0; await settled(12)) {
    const packet = await client.next();
    if (packet?.type === PUBREL) client.ack(PUBCOMP, packet.packetId);
    if (packet?.type !== PUBLISH) continue;
    numbers.push(Number.parseInt(packet.payload, 10));
    if (packet.qos > 0) client.ack(packet.qos === 1 ? PUBACK : PUBREC, packet.packetId);
  }
  return numbers;
}

async function take(client: RoomClient, count: number): Promise<number[]> {
  const numbers: number[] = [];
  while (numbers.length < count) numbers.push(Number.parseInt((await client.message()).payload, 10));
  return numbers;
}

const kinds = [3, 4, 5].flatMap((version) =>
  [false, true].flatMap((kept) =>
    Object.entries({ bytes: BY_BYTES, count: BY_COUNT }).map(([by, limits]) => {
      const how = { version: version as Version, cleanStart: !kept, expiry: kept && version === 5 ? 60 : undefined };
      return { version, kept, by, limits, how };
    }),
  ),
);

test.each(kinds.flatMap((kind) => ([1, 2] as const).map((qos) => ({ ...kind, qos }))))(
  'a member that hangs costs no message: version $version, QoS $qos, kept $kept, limited by $by',
  async ({ limits, how, qos }) => {
    const room = await start(limits);
    const hung = await member(room, 'hung', how, qos);
    const worker = await member(room, 'worker', how, qos);
    hung.connection.pause();
    const got: number[] = [];
    for (let first = 0; first < 60; first += 6) {
      await publish(room, upTo(60).slice(first, first + 6), qos);
      got.push(...(await work(worker)));
    }
    expect(got).toEqual(sorted(got));
    hung.connection.resume();
    expect(sorted([...got, ...(await work(hung))])).toEqual(upTo(60));
    expect(room.metrics.drops.lost).toBe(0);
  },
);

test.each(kinds.flatMap((kind) => [false, true].map((away) => ({ ...kind, away }))))(
  'the messages of a member that dies wait for room: version $version, kept $kept, limited by $by, heir away $away',
  async ({ limits, how, away }) => {
    const room = await start({ inflight: 2048, writeBuffer: 0 });
    const dying = await member(room, 'dying', how);
    await publish(room, upTo(30));
    room.broker.setLimits({ ...room.limits, outbox: { ...room.limits.outbox, ...limits } });
    let heir = await member(room, 'heir', { ...how, ...(away && { version: 5, ...KEEP }) });
    if (away) await heir.drop();
    await dying.drop();
    await room.client('dying');
    // They leave room for new ones.
    await publish(room, [30, 31, 32]);
    if (away) heir = await room.client('heir', KEEP);
    const got = await work(heir);
    expect(sorted(got)).toEqual(upTo(33));
    expect(got.filter((n) => n < 30)).toEqual(upTo(30));
    expect(room.metrics.drops.lost).toBe(0);
    expect(room.broker.queues.all()).toEqual([]);
  },
);

test('30 pictures of 2 MB reach the other member under the default limits', async () => {
  const room = await start({ inflight: 2048, queueLength: 1024, queueBytes: 16 << 20, writeBuffer: 4 << 20 });
  const dying = await member(room, 'dying');
  await publish(room, upTo(30), 1, 2_000_000);
  const heir = await member(room, 'heir');
  await dying.drop();
  expect(await take(heir, 30)).toEqual(upTo(30));
});

test('a member that is away takes what the connected one has no room for', async () => {
  const room = await start(BY_COUNT);
  await (await member(room, 'away', KEEP)).drop();
  const worker = await member(room, 'worker');
  await publish(room, upTo(15));
  expect(await work(worker)).toEqual(upTo(8));
  expect(await work(await room.client('away', KEEP))).toEqual(upTo(15).slice(8));
});

test('a member that joins later gets what waits, and with the last member it is counted', async () => {
  const room = await start({ inflight: 30, queueLength: 4 });
  const dying = await member(room, 'dying');
  await publish(room, upTo(30));
  const hung = await member(room, 'hung', { properties: { receiveMaximum: 1 } });
  await dying.drop();
  const late = await member(room, 'late', { properties: { receiveMaximum: 5 } });
  await settled();
  expect(await late.arrived()).toBe(5);
  await hung.drop();
  await late.drop();
  expect(room.metrics.drops.count('session-ended')).toBe(30);
  expect(room.broker.queues.all()).toEqual([]);
});

test('what waits in memory is bounded, and the rest is counted', async () => {
  const room = await start({ inflight: 30, queueLength: 4, totalBytes: 10 * BYTES });
  const dying = await member(room, 'dying');
  await publish(room, upTo(30));
  const heir = await member(room, 'heir', { properties: { receiveMaximum: 1 } });
  await dying.drop();
  expect(room.broker.queues.memoryBytes).toBeLessThanOrEqual(10 * BYTES);
  expect((await work(heir)).length + room.metrics.drops.count('queue-full')).toBe(30);
});

test('a message that is too large for a member that returns waits for room with another', async () => {
  const room = await start(BY_COUNT);
  await (await member(room, 'small', KEEP)).drop();
  await publish(room, upTo(7));
  const heir = await member(room, 'heir');
  await publish(room, upTo(14).slice(7));
  await room.client('small', { ...KEEP, properties: { maximumPacketSize: 200 } });
  expect(sorted(await work(heir))).toEqual(upTo(14));
  expect(room.metrics.drops.lost).toBe(0);
});

test.each([1, 2] as const)('what waits for room at QoS %i survives a crash if its session was stored', async (qos) => {
  const path = storePath();
  const room = await start({ queueLength: 0 }, path);
  await (await member(room, 'dying', KEEP, qos)).drop();
  await publish(room, upTo(30), qos);
  room.broker.setLimits({ ...room.limits, outbox: { ...room.limits.outbox, ...BY_COUNT } });
  await (await member(room, 'heir', KEEP, qos)).drop();
  await room.client('dying');
  await expect.poll(() => room.broker.queues.all().map(({ depth }) => depth)).toEqual([27]);
  await committed(room.broker.journal);
  const next = await start(BY_COUNT, crashCopy(path));
  expect(await take(await next.client('heir', KEEP), 30)).toEqual(upTo(30));
  await expect.poll(() => next.broker.queues.all()).toEqual([]);
  expect(room.metrics.drops.lost + next.metrics.drops.lost).toBe(0);
});
