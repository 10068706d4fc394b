// The time model (attack.ts) for MQTT packets: matching, large subscriptions, retained messages.
import { randomBytes } from 'node:crypto';
import { deflateSync } from 'node:zlib';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { decodePayload } from '../../../src/features/sparkplug/payload.ts';
import { type Attack, START_LIMIT_MS, startTarget, withstands } from './attack.ts';
import { bytesOf, overlapping, repeated, type WatchedGateway, Wire } from './watch.ts';

const CONF = 'listeners.tcp { bind = "127.0.0.1:0" }\npersistence { enable = false }\n';

let gateway: WatchedGateway;

beforeAll(async () => {
  gateway = await startTarget(CONF);
}, START_LIMIT_MS);

afterAll(() => gateway.stop());

const attack = (run: Attack): Promise<void> => withstands(gateway, run);

/** Waits until everything the client has sent is handled. */
async function handled(wire: Wire): Promise<void> {
  const before = wire.came[13];
  await wire.sent(bytesOf.ping);
  await wire.until(() => wire.came[13] > before);
}

test('thousands of overlapping filters, and publishes to fresh topics that all of them match', async () => {
  await attack(async () => {
    const wire = await Wire.client(gateway.port, 'overlap');
    const filters = overlapping(8192);
    for (let n = 0; n < filters.length; n += 64) {
      await wire.sent(bytesOf.subscribe(filters.slice(n, n + 64), 1 + n / 64, 1 + n));
    }
    await handled(wire);
    const publisher = await Wire.client(gateway.port, 'fresh');
    await publisher.sent(
      Buffer.concat(
        Array.from({ length: 2000 }, (_, n) => bytesOf.publish(`a/b/c/d/e/f/g/h/i/j/k/l/m/${n}`, Buffer.of(1))),
      ),
    );
    await handled(publisher);
    return [wire, publisher];
  });
});

test('wildcard filters that find nothing', async () => {
  await attack(async () => {
    const wire = await Wire.client(gateway.port, 'nothing');
    const filters = Array.from({ length: 900 }, (_, n) => {
      const head = Array.from({ length: 10 }, (__, bit) => (n & (1 << bit) ? '+' : 'a'));
      return [...head, ...new Array(100).fill('+'), `z${n}`].join('/');
    });
    await wire.sent(bytesOf.subscribe(filters));
    await handled(wire);
    const publisher = await Wire.client(gateway.port, 'fresh');
    for (let n = 0; n < 200; n++) {
      await publisher.sent(bytesOf.publish([...new Array(110).fill('a'), `y${n}`].join('/'), Buffer.of(1)));
    }
    await handled(publisher);
    return [wire, publisher];
  });
});

test('one SUBSCRIBE of 16,000 filters, and one UNSUBSCRIBE of them', async () => {
  await attack(async () => {
    const wire = await Wire.client(gateway.port, 'big');
    const filters = Array.from({ length: 16_000 }, (_, n) => `some/filter/${n % 100}/${n}`);
    await wire.sent(bytesOf.subscribe(filters));
    await wire.until(() => wire.came[9] > 0);
    await wire.sent(bytesOf.unsubscribe(filters));
    await wire.until(() => wire.came[11] > 0);
    return [wire];
  });
});

test('deep filters by the hundred, from many clients', async () => {
  await attack(async () => {
    const wires: Wire[] = [];
    for (let n = 0; n < 10; n++) {
      const wire = await Wire.client(gateway.port, `deep${n}`);
      wire.send(bytesOf.subscribe(Array.from({ length: 200 }, (_, i) => `${n}/${i}/${'a/'.repeat(120)}b`)));
      wires.push(wire);
    }
    for (const wire of wires) await wire.until(() => wire.came[9] > 0);
    return wires;
  });
});

test.each(['', '$share/g/'])('the end of a session with 10,000 deep filters that begin with "%s"', async (share) => {
  const subscribed = async (): Promise<number> => (await gateway.report(false)).counted.subscriptions;
  await attack(async () => {
    const wire = await Wire.client(gateway.port, 'ending');
    const topicOf = (n: number): string => `${'a/'.repeat(120)}${n}`;
    for (let n = 0; n < 10_000; n++) wire.send(bytesOf.subscribe([share + topicOf(n)]));
    await wire.ping();
    // Its successor's message finds no subscriber (0x10), although the subscriptions are still being removed.
    const next = await Wire.open(gateway.port);
    next.send(Buffer.concat([bytesOf.connect('ending'), bytesOf.publish(topicOf(9999), Buffer.of(1), { qos: 1 })]));
    await next.until(() => next.came[4] > 0);
    expect([wire.codes.get(1), next.codes.get(0x10)]).toEqual([10_000, 1]);
    await expect.poll(subscribed).toBe(0);
    return [wire, next];
  });
});

test('one SUBSCRIBE of 9 MB', async () => {
  await attack(async () => {
    const wire = await Wire.client(gateway.port, 'large');
    wire.send(bytesOf.subscribe(new Array(16_000).fill(`${'level/'.repeat(95)}#`)));
    await wire.ping();
    return [wire];
  });
});

test('retained messages in deep trees, asked for with wildcards on every level', async () => {
  await attack(async () => {
    const wire = await Wire.client(gateway.port, 'keeper');
    for (let n = 0; n < 500; n++)
      await wire.sent(bytesOf.publish(`${n}/${'a/'.repeat(100)}${n}`, Buffer.of(1), { retain: true }));
    await handled(wire);
    const readers: Wire[] = [];
    for (let n = 0; n < 10; n++) {
      const reader = await Wire.client(gateway.port, `reader${n}`);
      reader.send(bytesOf.subscribe(Array.from({ length: 100 }, (_, i) => `+/${'+/'.repeat(99)}+/no${i}`)));
      readers.push(reader);
    }
    for (const reader of readers) await reader.until(() => reader.came[9] > 0);
    await handled(wire);
    for (let n = 0; n < 500; n++)
      await wire.sent(bytesOf.publish(`${n}/${'a/'.repeat(100)}${n}`, Buffer.alloc(0), { retain: true }));
    await handled(wire);
    return [wire, ...readers];
  });
});

test('a storm of retained messages to many new subscribers', async () => {
  await attack(async () => {
    const wire = await Wire.client(gateway.port, 'storm');
    await wire.sent(
      Buffer.concat(
        Array.from({ length: 5000 }, (_, n) => bytesOf.publish(`s/${n}`, Buffer.alloc(50), { retain: true })),
      ),
    );
    await handled(wire);
    const readers: Wire[] = [];
    for (let n = 0; n < 20; n++) {
      const reader = await Wire.client(gateway.port, `calm${n}`);
      reader.send(bytesOf.subscribe(['s/#']));
      readers.push(reader);
    }
    for (const reader of readers) await reader.until(() => reader.came[9] > 0);
    await handled(wire);
    return [wire, ...readers];
  });
});

test('a stream of topics that never repeat, over several sweeps of their routes', async () => {
  const packet = bytesOf.publish('00000000', Buffer.of(1));
  let count = 0;
  await attack(async () => {
    const wire = await Wire.client(gateway.port, 'endless');
    for (let round = 0; round < 60; round++) {
      const bytes = repeated(packet, 10_000 * packet.length);
      for (let at = 4; at < bytes.length; at += packet.length) bytes.write(`${count++}x`, at, 8);
      await wire.sent(bytes);
    }
    await wire.ping();
    return [wire];
  });
});

test('compressed Sparkplug payloads, hundreds in one read', async () => {
  await gateway.stop();
  gateway = await startTarget(`${CONF}sparkplug { enable = true }\n`);
  // 1,500 metrics with a name and a value; the noise keeps the compression ratio within the limit.
  const metrics = Array.from({ length: 1500 }, () => Buffer.from('\x12\x10\x0a\x0atemperatur\x20\x03\x50\x01'));
  const body = deflateSync(Buffer.concat([...metrics, Buffer.of(0x2a, 0x84, 7), randomBytes(900)]));
  const length = Buffer.of(0x80 | (body.length & 127), body.length >> 7);
  const payload = Buffer.concat([Buffer.from('\x22\x12SPBV1.0_COMPRESSED\x2a'), length, body]);
  expect(decodePayload(payload, 65_536).metrics).toHaveLength(1500);
  await attack(async () => {
    const wire = await Wire.client(gateway.port, 'node');
    await wire.sent(Buffer.concat(new Array(1000).fill(bytesOf.publish('spBv1.0/plant/NBIRTH/node', payload))));
    await handled(wire);
    return [wire];
  });
});
