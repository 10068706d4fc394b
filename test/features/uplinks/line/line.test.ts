// The limit on unread bytes, its pings, and what gives way on a full line. `make search NAME=simulate` draws more
// stories.
import { randomBytes } from 'node:crypto';
import { describe, expect, test } from 'vitest';
import { PINGRESP } from '../../../../src/core/mqtt/packet-type.ts';
import { mqttForward } from '../../../harness/mqtt-remote.ts';
import { rounds } from '../../../harness/rounds.ts';
import { judgeProgress } from './progress.ts';
import { Tunnel, UPLINKS } from './tunnel.ts';

const NEVER = Number.POSITIVE_INFINITY;
const LINE = { bytesPerSecond: 1e6, roundTripMs: 40 };

/** A picture, a reading and an alarm at each step. */
async function film(tunnel: Tunnel, bytes: number, everyMs: number, forMs: number): Promise<void> {
  for (let ms = 0; ms < forMs; ms += everyMs) {
    tunnel.publish('cam', bytes);
    tunnel.publish('reading');
    tunnel.publish('alarm', 10, 1);
    await tunnel.run(everyMs);
  }
}

describe.each(['priority', 'conflate', 'site'] as const)('an uplink with a limit (%s)', (uplink) => {
  test.each([
    ['one answer', 1, 4000],
    ['five answers', 5, 12_000],
    ['every answer', NEVER, 35_000],
  ])('goes on if the remote discards %s to its pings', async (_, count, withinMs) => {
    const tunnel = await Tunnel.open(UPLINKS[uplink], LINE);
    let answers = 0;
    tunnel.delayOf = (type) => (type === PINGRESP && ++answers > 1 && answers <= count + 1 ? NEVER : 0);
    tunnel.publish('cam', 200_000, 0, 5);
    tunnel.publish('reading', 10, 0, 30);
    await tunnel.drain(60_000);
    expect(tunnel.worstAgeMs('reading')).toBeLessThan(withinMs);
    expect(tunnel.bench.targets).toHaveLength(1);
  });

  test('delivers a burst of 8 MB whole over a long, fast line', async () => {
    const tunnel = await Tunnel.open(UPLINKS[uplink], { bytesPerSecond: 1e8, roundTripMs: 300 });
    tunnel.publish('cam', 256 * 1024, 0, 32);
    await tunnel.drain(60_000);
    expect(tunnel.worstAgeMs('cam')).toBeLessThan(4000);
  });
});

test('a line whose round trip grows is filled again', async () => {
  const tunnel = await Tunnel.open(UPLINKS.site, { bytesPerSecond: 1e5, roundTripMs: 20 });
  tunnel.publish('cam', 2000, 0, 1500);
  await tunnel.run(2000);
  tunnel.line.roundTripMs = 900;
  expect(await tunnel.drain(60_000)).toBeLessThan(50_000);
});

test.each([
  [1e4, 5000, 13_000],
  [1e6, 13_000, 66_000],
])('the batches of a site follow a line of %i B/s', async (bytesPerSecond, leastBytes, mostBytes) => {
  const batch = { topic: 'batches', maxDelayMs: 0, maxSize: 65_536 };
  const tunnel = await Tunnel.open({ ...UPLINKS.site, batch }, { bytesPerSecond, roundTripMs: 200 });
  for (let i = 0; i < 500; i++) tunnel.bench.publish('reading', randomBytes(750).toString('base64'), 1);
  // Large batches are compressed in real time, so this sets no deadline.
  await tunnel.drain(NEVER);
  expect(tunnel.largestBytes).toBeGreaterThan(leastBytes);
  expect(tunnel.largestBytes).toBeLessThan(mostBytes);
});

test('a line that falls further behind after an outage drops pictures instead of queueing them for ever', async () => {
  const tunnel = await Tunnel.open({ ...UPLINKS.priority, retryQos0: true }, LINE);
  const { bench } = tunnel;
  tunnel.cut();
  await bench.state('retrying');
  tunnel.publish('cam', 200_000, 0, 10);
  await film(tunnel, 200_000, 20, 5000);
  expect(bench.outbox.bytes).toBeLessThan(11 << 20);
  await tunnel.drain(60_000);
  const missing = tunnel.journeys.filter(({ arrivedMs }) => arrivedMs === NEVER).map(({ topic }) => topic);
  expect(missing).toEqual(Array.from({ length: bench.dropped('slow') }, () => 'cam'));
});

test.each([30_000, 50_000])('alarms stay fresh beside conflated pictures at %i B/s', async (bytesPerSecond) => {
  const forwards = [mqttForward('cam/#', '', { conflate: true }), mqttForward('alarm', '', { priority: 9 })];
  const tunnel = await Tunnel.open({ forwards }, { bytesPerSecond, roundTripMs: 20 });
  for (let tenths = 0; tenths < 600; tenths++) {
    tunnel.publish(`cam/${tenths % 10}`, 20_000);
    if (tenths % 10 === 0) tunnel.publish('alarm', 10, 1);
    await tunnel.run(100);
  }
  await tunnel.drain(60_000);
  expect(tunnel.worstAgeMs('alarm')).toBeLessThan((1000 * 250_000) / bytesPerSecond);
  expect(tunnel.bench.targets).toHaveLength(1);
});

test('a slow login is not taken for the round trip', async () => {
  const tunnel = await Tunnel.open(UPLINKS.priority, { ...LINE, loginMs: 2000 });
  await film(tunnel, 200_000, 100, 8000);
  expect(tunnel.worstAgeMs('alarm')).toBeLessThan(1000);
});

test('a stop sends what the limit has held back, and waits until the remote has read it', async () => {
  const tunnel = await Tunnel.open(UPLINKS.site, { bytesPerSecond: 2e6, roundTripMs: 600 });
  const [last] = tunnel.publish('cam', 20_000, 0, 100).slice(-1);
  const stoppedMs = tunnel.bench.bridge.stop(3000, false).then(() => tunnel.nowMs);
  await tunnel.run(3000);
  expect(last.arrivedMs).toBeLessThan(await stoppedMs);
});

describe('max_byte_rate', () => {
  const fast = { bytesPerSecond: 1e9, roundTripMs: 20 };

  test.each(['plain', 'site'] as const)('makes pictures give way to readings and alarms (%s)', async (uplink) => {
    const tunnel = await Tunnel.open({ ...UPLINKS[uplink], maxByteRate: 100_000 }, fast);
    await film(tunnel, 100_000, 400, 60_000);
    await tunnel.drain(60_000);
    for (const topic of ['reading', 'alarm']) {
      expect(tunnel.worstAgeMs(topic)).toBeLessThan(20_000);
      expect(tunnel.worstAgeMs(topic, 30_000)).toBeLessThan(12_000);
    }
  });

  test('lets a burst arrive whole that it clears in ten seconds, with readings behind it', async () => {
    const tunnel = await Tunnel.open({ ...UPLINKS.plain, maxByteRate: 2e6 }, fast);
    tunnel.publish('cam', 200_000, 0, 95);
    await film(tunnel, 10, 500, 11_000);
    expect(tunnel.worstAgeMs('cam')).toBeLessThan(11_000);
  });
});

test('the error of a bridge names max_packet_size while pictures of QoS 0 end its connections', async () => {
  const tunnel = await Tunnel.open(UPLINKS.plain, { ...LINE, mostBytes: 100_000 });
  await film(tunnel, 100_001, 2000, 6000);
  const lastError = expect.stringMatching(/QoS 0 message of 100\d{3} bytes.*max_packet_size/);
  expect(tunnel.bench.bridge.status()).toMatchObject({ state: 'error', lastError });
  await tunnel.run(60_000);
  expect(tunnel.bench.bridge.status()).toMatchObject({ state: 'connected', lastError: null });
});

test('drawn stories keep the invariants of progress.ts', async () => {
  for (let seed = 1; seed <= rounds(4, 40); seed++) expect(await judgeProgress(seed)).toBeNull();
}, 300_000);
