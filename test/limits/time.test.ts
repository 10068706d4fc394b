// The model of time: whatever bytes a client sends, it does not hold the event loop for more than 50 ms of processor time in one go, and the
// others are answered in between. A watchdog (watched.ts) looks from outside; what it finds comes with the stack. Time for garbage counts
// for nobody. FULL=1 runs each attack for longer.
import { randomBytes } from 'node:crypto';
import { deflateSync } from 'node:zlib';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { decodePayload } from '../../src/sparkplug/payload.ts';
import { bytesOf, WatchedGateway, Wire } from './watch.ts';

const CONF = 'listeners.tcp { bind = "127.0.0.1:0" }\npersistence { enable = false }\n';
/** The watchdog's look; the rest is for its own delay of two milliseconds on a busy machine. */
const HELD_MS = 50;
/** Processor time between the PINGREQ of a client that does no harm and its answer. */
const PING_MS = 200;
const TIMES = process.env.FULL === '1' ? 10 : 1;

let gateway: WatchedGateway;
let seen = 0;

beforeAll(async () => {
  gateway = await WatchedGateway.start(CONF, HELD_MS);
}, 90_000);

afterAll(() => gateway.stop());

/** How often an attack may be tried until it holds nothing: what really holds the loop does so each time. */
const TRIES = 3;

/** Runs an attack while another client pings; nothing may have held the loop. */
async function attack(run: () => Promise<Wire[]>): Promise<void> {
  for (let tries = 1; ; tries++) {
    const { found, slowest } = await attackOnce(run);
    expect(gateway.ended, gateway.errors).toBeNull();
    if (tries < TRIES && (found.length > 0 || slowest >= PING_MS)) continue;
    expect(found).toEqual([]);
    expect(slowest).toBeLessThan(PING_MS);
    return;
  }
}

async function attackOnce(run: () => Promise<Wire[]>): Promise<{ found: object[]; slowest: number }> {
  seen = (await gateway.report()).held.length;
  const other = await Wire.client(gateway.port, 'other');
  let slowest = 0;
  let pings = 0;
  let on = true;
  const pinging = (async () => {
    for (; on; pings++) slowest = Math.max(slowest, await other.ping(gateway));
  })();
  for (let i = 0; i < TIMES; i++) for (const wire of await run()) wire.drop();
  on = false;
  await pinging;
  other.drop();
  const { held } = await gateway.report();
  const found = held.slice(seen).filter(({ cpuMs, garbageMs }) => cpuMs - garbageMs > HELD_MS);
  if (process.env.FIGURES !== undefined) console.log({ slowest, pings, held: held.slice(seen) });
  return { found, slowest };
}

/** Waits until everything the client has sent is handled. */
async function handled(wire: Wire): Promise<void> {
  const before = wire.came[13];
  await wire.sent(bytesOf.ping);
  await wire.until(() => wire.came[13] > before);
}

function overlapping(count: number): string[] {
  const names = 'abcdefghijklm'.split('');
  return Array.from({ length: count }, (_, n) =>
    [...names.map((name, bit) => (n & (1 << bit) ? '+' : name)), '#'].join('/'),
  );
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
}, 60_000);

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
}, 60_000);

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
}, 60_000);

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
}, 60_000);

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
}, 60_000);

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
}, 60_000);

test('floods of every packet a client may send', async () => {
  const ack = (type: number): Buffer => Buffer.of(type, 2, 0, 7);
  const pairs = Buffer.concat(Array.from({ length: 1000 }, () => Buffer.from([0x26, 0, 1, 97, 0, 1, 98])));
  const floods: readonly Buffer[] = [
    Buffer.concat(new Array(50_000).fill(bytesOf.ping)),
    Buffer.concat(new Array(50_000).fill(ack(0x40))),
    Buffer.concat(new Array(50_000).fill(ack(0x62))),
    Buffer.concat(new Array(20_000).fill(bytesOf.subscribe(['flood/#']))),
    Buffer.concat(new Array(20_000).fill(bytesOf.unsubscribe(['flood/#']))),
    Buffer.concat(Array.from({ length: 300 }, () => bytesOf.publish('p', Buffer.of(1), { properties: pairs }))),
    Buffer.concat(
      Array.from({ length: 20_000 }, (_, n) => bytesOf.publish(`q/${n}`, Buffer.of(1), { qos: 1, packetId: 1 + n })),
    ),
  ];
  await attack(async () => {
    const wires: Wire[] = [];
    for (const [n, flood] of floods.entries()) {
      const wire = await Wire.client(gateway.port, `flood${n}`);
      await wire.sent(flood);
      await handled(wire);
      wires.push(wire);
    }
    return wires;
  });
}, 60_000);

test('compressed Sparkplug payloads, hundreds in one read', async () => {
  await gateway.stop();
  gateway = await WatchedGateway.start(`${CONF}sparkplug { enable = true }\n`, HELD_MS);
  // 1,500 metrics with a name and a value; the noise keeps it from shrinking by more than is accepted.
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
}, 120_000);
