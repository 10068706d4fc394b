// Loss and order through a whole gateway: bursts both ways, peers that never read, peers that come and go.
// CYCLES=10000 makes the last test the long one.

import { readdirSync } from 'node:fs';
import { connect } from 'node:net';
import { afterEach, describe, expect, test } from 'vitest';
import { Firehose } from '../harness/firehose.ts';
import { type TestGateway, testGateway } from '../harness/gateway.ts';
import { liveBytes } from '../harness/live-bytes.ts';
import { boundOf, HEAD, type Peer, peerOf, sendAll } from '../harness/nng-gateway.ts';

const CYCLES = Number(process.env.CYCLES ?? 200);

let gateway: TestGateway | null = null;
const undo: (() => unknown)[] = [];
afterEach(async () => {
  for (const one of undo.splice(0)) await one();
  await gateway?.stop();
  gateway = null;
});

async function start(conf: string): Promise<TestGateway> {
  gateway = await testGateway(HEAD + conf);
  return gateway;
}
async function peer(...args: Parameters<typeof peerOf>): Promise<Peer> {
  const made = await peerOf(...args);
  undo.push(() => made.socket.stop(100));
  return made;
}
async function firehose(): Promise<Firehose> {
  const client = await Firehose.connect(gateway?.port ?? 0);
  undo.push(() => client.end());
  return client;
}
/** A numbered payload of `bytes` bytes. */
function numbered(bytes: number, head = ''): (i: number) => Buffer {
  return (i) => Buffer.from(head + String(i).padStart(8, '0') + '.'.repeat(bytes - 8));
}
/** Index of the first payload that is out of order, or -1. */
function disorder(numbers: number[], count: number): number {
  for (let i = 0; i < count; i++) if (numbers[i] !== i) return i;
  return numbers.length === count ? -1 : count;
}

const BURSTS = [
  { count: 100_000, bytes: 64 },
  { count: 10_000, bytes: 16_384 },
];
const OUT = { pub: 'sub0', push: 'pull0' } as const;
const IN = { sub: 'pub0', pull: 'push0' } as const;

for (const { count, bytes } of BURSTS) {
  for (const type of ['pub', 'push'] as const) {
    test(`MQTT to NNG, ${type}: ${count} x ${bytes} bytes arrive whole and in order`, async () => {
      // A pub bridge does not wait for its peer, so it promises a burst only if its buffer can hold it.
      const buffer = type === 'pub' ? 'send_buffer = 512MB,' : '';
      const running = await start(`bridges.nng.${type}.p { enable = true, ${type}_url = "tcp://127.0.0.1:0", ${buffer}
        forwards = [ { local_topic = "b", remote_topic = "b", nng_delimiter = ":", qos = 1 } ] }`);
      const reader = await peer(running, type, 'p', OUT[type]);
      const client = await firehose();
      // Not awaited: QoS 0 messages beyond a peer's buffer limit are dropped.
      const sent = client.publish('b', 1, count, numbered(bytes));
      await reader.watch.until(() => reader.watch.bodies.length >= count);
      await sent;
      expect(
        disorder(
          reader.watch.bodies.map((body) => Number(body.slice(2, 10))),
          count,
        ),
      ).toBe(-1);
      expect(reader.watch.bodies.every((body) => body.length === 2 + bytes)).toBe(true);
      await client.until(() => client.acknowledged === count);
      expect(running.gateway.bridges.get(type, 'p')).toMatchObject({
        dropped: 0,
        rules: [{ forwarded: count, dropped: {} }],
      });
    });
  }
  test.for(['reads', 'pauses'])(
    `MQTT to NNG, pub with the default buffer: ${count} x ${bytes} bytes arrive in order or are counted, if the peer %s`,
    async (peerDoes) => {
      const running = await start(`bridges.nng.pub.p { enable = true, pub_url = "tcp://127.0.0.1:0",
        forwards = [ { local_topic = "b", frame = payload, qos = 1 } ] }`);
      const { socket, watch } = await peer(running, 'pub', 'p', 'sub0');
      const client = await firehose();
      if (peerDoes === 'pauses') socket.pause();
      await client.publish('b', 1, count, numbered(bytes));
      await client.until(() => client.acknowledged === count);
      socket.resume();
      const last = String(numbered(bytes)(count - 1));
      await watch.until(() => watch.bodies.at(-1) === last);
      const { bodies } = watch;
      expect(bodies.findIndex((body, i) => body.length !== bytes || body <= bodies[i - 1])).toBe(-1);
      expect(running.gateway.bridges.get('pub', 'p')?.dropped).toBe(count - bodies.length);
      if (peerDoes === 'pauses' && count * bytes > 100e6) expect(bodies.length).toBeLessThan(count);
    },
  );
  for (const type of ['sub', 'pull'] as const) {
    test(`NNG to MQTT, ${type}: ${count} x ${bytes} bytes arrive whole and in order`, async () => {
      const running = await start(`mqtt { max_client_write_buffer = 512MB }
        bridges.nng.${type}.s { enable = true, ${type}_url = "tcp://127.0.0.1:0",
        subscription = [ { remote_topic = "in", nng_delimiter = ":", local_topic = "l" } ] }`);
      const client = await firehose();
      await client.subscribe('l', 0);
      const writer = await peer(running, type, 's', IN[type], { overflow: 'block' });
      await sendAll(writer.socket, count, numbered(bytes, 'in:'));
      await client.until(() => client.received.length >= count);
      expect(
        disorder(
          client.received.map((body) => Number(body.toString('latin1', 0, 8))),
          count,
        ),
      ).toBe(-1);
      expect(client.received.every((body) => body.length === bytes)).toBe(true);
      expect(running.gateway.bridges.get(type, 's')).toMatchObject({
        unmatched: 0,
        rules: [{ forwarded: count, dropped: {} }],
      });
    });
  }
}

test('NNG to MQTT: the drop counter matches the messages that a slow MQTT reader misses', async () => {
  const running = await start(`mqtt { max_client_write_buffer = 64KB }
    bridges.nng.sub.s { enable = true, sub_url = "tcp://127.0.0.1:0",
    subscription = [ { remote_topic = "in", nng_delimiter = ":", local_topic = "l" } ] }`);
  const slow = await firehose();
  await slow.subscribe('l', 0);
  const quick = await firehose();
  await quick.subscribe('l', 0);
  const writer = await peer(running, 'sub', 's', 'pub0', { overflow: 'block' });
  slow.socket.pause();
  const count = 20_000;
  const rule = () => running.gateway.bridges.get('sub', 's')?.rules[0];
  await sendAll(writer.socket, count, numbered(1024, 'in:'));
  await expect.poll(() => rule()?.forwarded).toBe(count);
  slow.socket.resume();
  // The bridge forwarded every frame; any missing ones were dropped for that reader and counted.
  const dropped = () => running.gateway.metrics.value('tidegate_publish_dropped_total', { reason: 'slow_reader' }) ?? 0;
  await expect.poll(() => slow.received.length + quick.received.length + dropped()).toBe(2 * count);
  expect(dropped()).toBeGreaterThan(0);
  expect(rule()?.dropped).toEqual({});
});

test('three peers, one of which never reads: the two get all, memory stays within the bound', async () => {
  const running = await start(`bridges.nng.pub.p { enable = true, pub_url = "tcp://127.0.0.1:0", send_buffer = 1MB,
    forwards = [ { local_topic = "b", remote_topic = "b", nng_delimiter = ":" } ] }`);
  const readers = [await peer(running, 'pub', 'p', 'sub0'), await peer(running, 'pub', 'p', 'sub0')];
  const stuck = await peer(running, 'pub', 'p', 'sub0');
  stuck.socket.pause();
  const client = await firehose();
  const count = 20_000;
  let most = 0;
  const watch = setInterval(() => {
    for (const { queuedBytes } of running.gateway.bridges.get('pub', 'p')?.peers ?? [])
      most = Math.max(most, queuedBytes);
  }, 5);
  undo.push(() => clearInterval(watch));
  // In batches that the readers can keep up with, to show that the third peer does not affect them.
  for (let from = 0; from < count; from += 500) {
    await client.publish('b', 0, 500, (i) => numbered(4096)(from + i));
    for (const one of readers) await one.watch.until(() => one.watch.bodies.length >= from + 500);
  }
  for (const one of readers)
    expect(
      disorder(
        one.watch.bodies.map((body) => Number(body.slice(2, 10))),
        count,
      ),
    ).toBe(-1);
  // 1 MB waits, with 4 MB in place of the kernel's buffer, and the writer holds a quarter of a megabyte more.
  expect(most).toBeLessThan((5 << 20) + 300_000);
  const dropped = running.gateway.bridges.get('pub', 'p')?.dropped ?? 0;
  stuck.socket.resume();
  await stuck.watch.until(
    () => stuck.watch.bodies.at(-1)?.startsWith(`b:${String(count - 1).padStart(8, '0')}`) === true,
  );
  expect(stuck.watch.bodies.length + dropped).toBe(count);
});

describe('peers that come and go', () => {
  const descriptors = (): number => readdirSync('/proc/self/fd').length;
  const here = process.platform === 'linux';

  test.skipIf(!here)(
    `${CYCLES} connections, complete, aborted and invalid, leave nothing behind`,
    async () => {
      const running = await start(`bridges.nng.pub.p { enable = true, pub_url = "tcp://127.0.0.1:0",
      forwards = [ { local_topic = "b", remote_topic = "b", nng_delimiter = ":" } ] }`);
      const port = Number(new URL(boundOf(running, 'pub', 'p').replace('tcp:', 'http:')).port);
      const hello = Buffer.from('0053500000210000', 'hex');
      const says = [hello, hello.subarray(0, 3), Buffer.from('GET / HTTP/1.1\r\n\r\n'), Buffer.alloc(0)];
      const client = await firehose();
      const cycle = (i: number): Promise<void> =>
        new Promise((resolve) => {
          const socket = connect(port, '127.0.0.1');
          socket.on('error', () => {});
          socket.once('close', () => resolve());
          // Every other one leaves in the middle of a frame.
          socket.on('data', () => socket.destroy());
          socket.once('connect', () => socket.write(says[i % says.length], () => i % 4 > 0 && socket.destroy()));
        });
      const round = async (count: number): Promise<void> => {
        for (let i = 0; i < count; i += 20) {
          const all = Array.from({ length: 20 }, (_, k) => cycle(i + k));
          await client.publish('b', 0, 20, numbered(1000));
          await Promise.all(all);
        }
        await expect.poll(() => running.gateway.bridges.get('pub', 'p')?.peers.length).toBe(0);
      };
      await round(CYCLES);
      const before = descriptors();
      const held = liveBytes();
      await round(CYCLES);
      await expect.poll(descriptors).toBeLessThanOrEqual(before + 2);
      // Growth over a second, equal batch of connections: 21 KB left behind by each of 200 would fail.
      expect(liveBytes() - held).toBeLessThan(4 << 20);
      const reader = await peer(running, 'pub', 'p', 'sub0');
      await client.publish('b', 0, 1, () => Buffer.from('last'));
      await reader.watch.until(() => reader.watch.bodies.includes('b:last'));
    },
    600_000,
  );
});
