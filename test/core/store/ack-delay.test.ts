// persistence.ack_delay: who waits, and how many commits it takes. A broker with the real journal on a disk in memory;
// a millisecond of the fake clock is two turns of the event loop, so every run is the same.
import { describe, expect, onTestFinished, test } from 'vitest';
import { sleep } from '../../../src/core/base/clock.ts';
import type { Qos } from '../../../src/core/mqtt/packet.ts';
import { PUBACK, PUBCOMP, PUBLISH, PUBREC, PUBREL } from '../../../src/core/mqtt/packet-type.ts';
import { FakeClock } from '../../harness/clock.ts';
import { storePath, testJournal } from '../../harness/journal.ts';
import { Random } from '../../harness/random.ts';
import { sampled } from '../../harness/rounds.ts';
import { Disk } from '../../search/model/disk.ts';
import { Room, type RoomLimits, settled } from '../broker/room.ts';

const DELAY_MS = 250;
/** What a commit takes here, at most. */
const COMMIT_MS = 6;

interface Manner {
  readonly qos?: Qos;
  readonly retain?: boolean;
  readonly window?: number;
  /** From an acknowledgement until it can send again. */
  readonly roundTripMs?: number;
  /** Until the next message is due; absent = at once. */
  readonly everyMs?: (n: number) => number;
  readonly topic?: string;
}

async function site(ackDelayMs = DELAY_MS, limits: RoomLimits = {}, commitGapMs = 0) {
  const clock = new FakeClock();
  const disk = new Disk();
  const { journal, metrics } = testJournal(storePath(), { clock, ackDelayMs, commitGapMs });
  const room = new Room({ clock, journal, limits });
  await disk.mount(() => room.broker.start());
  const run = async (ms: number): Promise<void> => {
    for (let i = 0; i < ms; i++) {
      clock.advance(1);
      await settled(2);
    }
  };
  onTestFinished(async () => {
    await Promise.all([room.stop(), run(20 + 2 * commitGapMs)]);
    disk.close();
  });
  const commits = (): number => metrics.value('tidegate_store_batches_total') ?? 0;
  const waits: number[] = [];
  const latencies: number[] = [];
  let devices = 0;

  /** A stored session that answers each packet after `afterMs`; null = it is away. */
  async function receiver(afterMs: number | null, filter = 't/#', qos: Qos = 1, receiveMaximum = 1000) {
    const client = await room.client(`receiver ${filter}`, { expiry: 3600, properties: { receiveMaximum } });
    await client.subscribe(filter, qos);
    if (afterMs === null) return client.drop();
    void (async () => {
      for (let came = await client.next(); came !== null; came = await client.next()) {
        if (came.type === PUBLISH) latencies.push(clock.mono() - Number(came.payload));
        if (came.type !== PUBLISH && came.type !== PUBREL) continue;
        const { type, packetId } = came;
        clock.after(afterMs, () => client.ack(type === PUBREL ? PUBCOMP : qos === 1 ? PUBACK : PUBREC, packetId));
      }
    })();
  }

  async function publisher(manner: Manner, startMs = 0) {
    const { qos = 1, retain = false, window = 1000, roundTripMs = 0, everyMs, topic = `t/${devices}` } = manner;
    const client = await room.client(`device ${devices++}`, qos === 2 ? { expiry: 3600 } : {});
    const sentMs = new Map<number, number>();
    let due = 0;
    const pump = (): void => {
      for (; (everyMs === undefined || due > 0) && sentMs.size < window; due--)
        if (qos === 0) client.publish(topic, String(clock.mono()), 0, { retain });
        else sentMs.set(client.publish(topic, String(clock.mono()), qos, { retain }), clock.mono());
    };
    void (async () => {
      await sleep(clock, startMs);
      for (let n = 0; !client.closed; n++) {
        due++;
        pump();
        if (everyMs === undefined) return;
        const ms = everyMs(n);
        if (ms > 0) await sleep(clock, ms);
      }
    })();
    void (async () => {
      for (let came = await client.next(); came !== null; came = await client.next()) {
        if (came.type !== PUBACK && came.type !== PUBREC && came.type !== PUBCOMP) continue;
        const { type, packetId } = came;
        if (type !== PUBCOMP) waits.push(clock.mono() - (sentMs.get(packetId) ?? 0));
        if (type === PUBREC) client.ack(PUBREL, packetId);
        else
          clock.after(roundTripMs, () => {
            sentMs.delete(packetId);
            pump();
          });
      }
    })();
  }

  /** 50 devices that each report once in 1.5 s. */
  async function fleet(manner: Manner = {}) {
    for (let i = 0; i < 50; i++) await publisher({ everyMs: () => 1500, ...manner }, i * 30);
  }

  async function measure(warmUpMs: number, ms: number) {
    await run(warmUpMs);
    const before = commits();
    waits.length = latencies.length = 0;
    await run(ms);
    const [longestMs, latencyMs] = [Math.max(0, ...waits), Math.max(0, ...latencies)];
    return { acknowledged: waits.length, longestMs, latencyMs, commits: commits() - before };
  }

  return { room, run, commits, receiver, publisher, fleet, measure, waits };
}

describe('commit_gap', () => {
  test.each([1, 20])('lets %i devices that wait share one commit in each gap', async (devices) => {
    const s = await site(DELAY_MS, {}, 100);
    // The gap also holds for the commits of a new session.
    await Promise.all([s.receiver(null), s.run(400)]);
    for (let i = 0; i < devices; i++) await s.publisher({ window: 1, roundTripMs: 1 + i }, i);
    const seen = await s.measure(1000, 2000);
    expect(seen.commits).toBeLessThanOrEqual(2000 / 100);
    expect(seen.acknowledged).toBe(seen.commits * devices);
    expect(seen.commits).toBeGreaterThanOrEqual(Math.floor((2000 - DELAY_MS) / (100 + COMMIT_MS)));
    expect(seen.longestMs).toBeLessThanOrEqual(DELAY_MS + COMMIT_MS);
  });
});

describe('devices that report now and then', () => {
  test.each([1, 60, 200])('cost no commit if the receiver acknowledges after %i ms', async (afterMs) => {
    const s = await site();
    await s.receiver(afterMs);
    await s.fleet();
    const seen = await s.measure(3000, 3000);
    expect(seen).toMatchObject({ acknowledged: 100, commits: 0 });
    expect(seen.longestMs).toBeLessThanOrEqual(afterMs + 2);
    expect(seen.latencyMs).toBeLessThanOrEqual(1);
  });

  test.each([
    { what: 'a receiver that is away', afterMs: null, manner: {} },
    { what: 'a receiver that is slower than the delay', afterMs: 600, manner: {} },
    { what: 'retained values', afterMs: 60, manner: { retain: true } },
  ])('share a commit in each delay for $what', async ({ afterMs, manner }) => {
    const s = await site();
    await s.receiver(afterMs);
    await s.fleet(manner);
    const seen = await s.measure(3000, 3000);
    expect(seen.acknowledged).toBeGreaterThan(90);
    expect(seen.commits).toBeGreaterThan(8);
    expect(seen.commits).toBeLessThanOrEqual(3000 / DELAY_MS + 1);
    expect(seen.longestMs).toBeLessThanOrEqual(DELAY_MS + COMMIT_MS);
    expect(seen.latencyMs).toBeLessThanOrEqual(1);
  });

  test.each([
    { afterMs: null, perDelay: 1 },
    { afterMs: 600, perDelay: 2 },
  ])('share commits among many receivers that answer after $afterMs ms', async ({ afterMs, perDelay }) => {
    const s = await site();
    for (let i = 0; i < 50; i++) await s.receiver(afterMs, `t/${i}`);
    await s.fleet();
    expect((await s.measure(3000, 3000)).commits).toBeLessThanOrEqual((perDelay * 3000) / DELAY_MS + 1);
  });

  test('share the commits of all steps of QoS 2', async () => {
    const s = await site();
    await s.receiver(60, 't/#', 2);
    await s.fleet({ qos: 2 });
    const seen = await s.measure(3000, 3000);
    expect(seen.acknowledged).toBeGreaterThan(90);
    expect(seen.commits).toBeLessThanOrEqual((2 * 3000) / DELAY_MS + 2);
    expect(seen.latencyMs).toBeLessThanOrEqual(DELAY_MS / 2 + COMMIT_MS);
  });

  test('have a rare message of QoS 2 delivered at once', async () => {
    const s = await site();
    await s.receiver(1, 't/#', 2);
    await s.publisher({ qos: 2, everyMs: () => 1500 });
    const seen = await s.measure(1000, 3000);
    expect(seen.acknowledged).toBe(2);
    expect(seen.latencyMs).toBeLessThanOrEqual(COMMIT_MS);
  });

  test('may send several readings together', async () => {
    const s = await site();
    await s.receiver(60);
    await s.fleet({ everyMs: (n) => (n % 5 === 4 ? 1500 : 0) });
    expect(await s.measure(3000, 3000)).toMatchObject({ acknowledged: 500, commits: 0 });
  });

  test('cost a commit each with a delay of 0', async () => {
    const s = await site(0);
    await s.receiver(null);
    await s.fleet();
    const seen = await s.measure(1510, 3000);
    expect(seen).toMatchObject({ acknowledged: 100, commits: 100 });
    expect(seen.longestMs).toBeLessThanOrEqual(COMMIT_MS);
  });

  test('cost no more commits with a delay that is longer than their interval', async () => {
    const s = await site(10_000);
    await s.receiver(null);
    await s.fleet({ window: 1 });
    const seen = await s.measure(3000, 3000);
    expect(seen.acknowledged).toBeGreaterThan(80);
    expect(seen.commits).toBeLessThanOrEqual(7);
  });

  test('are acknowledged at once when they reach the Receive Maximum', async () => {
    const s = await site(DELAY_MS, { maxAwaitingRel: 5 });
    await s.receiver(null);
    await s.publisher({ everyMs: (n) => (n % 5 === 4 ? 1500 : 0) });
    const seen = await s.measure(1000, 1000);
    expect(seen.acknowledged).toBe(5);
    expect(seen.longestMs).toBeLessThanOrEqual(COMMIT_MS);
  });

  test('do not slow the drain of a backlog of QoS 2', async () => {
    const s = await site();
    await s.receiver(null, 'old', 2);
    await s.receiver(null);
    await s.fleet();
    await s.publisher({ qos: 2, topic: 'old', everyMs: (n) => (n < 499 ? 0 : 1e6) });
    await s.run(2000);
    await s.receiver(1, 'old', 2, 10);
    await s.run(1000);
    expect(s.room.broker.client('receiver old')).toMatchObject({ queued: 0, inflight: 0 });
  });
});

describe('a steady stream on one connection', () => {
  const random = new Random(1);
  const streams = [
    { what: '200 a second', manner: { everyMs: () => 5 } },
    { what: '10 a second, one at a time', manner: { everyMs: () => 100, window: 1 } },
    { what: '20 together, 10 times a second', manner: { everyMs: (n: number) => (n % 20 === 19 ? 100 : 0) } },
    { what: 'random intervals', manner: { everyMs: () => Math.round(-5 * Math.log((1 + random.below(1000)) / 1000)) } },
  ];

  test.each(streams)('costs no commit at $what', async ({ manner }) => {
    const s = await site();
    await s.receiver(60);
    await s.publisher(manner);
    const seen = await s.measure(3500, 3000);
    expect(seen.acknowledged).toBeGreaterThanOrEqual(30);
    expect(seen.commits).toBe(0);
  });

  test.each([null, 60])('is no longer delayed once it speeds up (receiver: %s ms)', async (afterMs) => {
    const s = await site();
    await s.receiver(afterMs);
    await s.publisher({ window: 20, everyMs: (n) => (n < 200 ? 20 : n < 30_000 ? 0 : 1e6) });
    expect((await s.measure(3000, 900)).longestMs).toBeGreaterThan(50);
    expect((await s.measure(400, 300)).longestMs).toBeLessThanOrEqual(8 + COMMIT_MS);
  });
});

describe('a publisher that waits', () => {
  const manners = [
    { window: 1, roundTripMs: 1 },
    { window: 10, roundTripMs: 20 },
    { window: 20, roundTripMs: 60 },
    { window: 1, roundTripMs: 100 },
    { window: 1, roundTripMs: 1, qos: 2 as const },
    { window: 5, roundTripMs: 5, everyMs: () => 5 },
  ];

  describe.each([null, 20])('with a receiver that answers after %s ms', (afterMs) => {
    test.each(sampled(manners, 2, afterMs === null ? 0 : 1))('keeps its rate: %o', async (manner) => {
      const counts: number[] = [];
      for (const ackDelayMs of [0, DELAY_MS]) {
        const s = await site(ackDelayMs);
        await s.receiver(afterMs);
        await s.publisher(manner);
        counts.push((await s.measure(0, 6000)).acknowledged);
      }
      expect(counts[0]).toBeGreaterThan(40);
      expect(counts[1]).toBeGreaterThanOrEqual(0.9 * counts[0]);
    });
  });

  test('has its messages of QoS 2 delivered without waiting for shared commits', async () => {
    const s = await site();
    await s.receiver(1, 't/#', 2);
    await s.publisher({ qos: 2, everyMs: (n) => (n < 29 ? 20 : 1e6) });
    expect((await s.measure(0, 29 * 20 + 3 * COMMIT_MS)).acknowledged).toBe(30);
    expect(s.room.broker.client('receiver t/#')).toMatchObject({ queued: 0, inflight: 0 });
  });

  test('has its first message committed at once, among devices that do not wait', async () => {
    const s = await site();
    await s.receiver(null);
    await s.fleet();
    await s.run(2000);
    const client = await s.room.client('once');
    await s.run(1000);
    let answered = false;
    void client.published('t/x', '', 1).then(() => (answered = true));
    await s.run(COMMIT_MS);
    expect(answered).toBe(true);
  });
});

test('a stream of retained values of QoS 0 takes a commit a second, and holds up no acknowledgement', async () => {
  const s = await site();
  await s.receiver(60);
  await s.fleet();
  await s.publisher({ qos: 0, retain: true, topic: 'value', everyMs: () => 20 });
  const seen = await s.measure(3000, 4000);
  expect(seen.commits).toBeGreaterThanOrEqual(3);
  expect(seen.commits).toBeLessThanOrEqual(6);
  expect(seen.longestMs).toBeLessThanOrEqual(62);
});
