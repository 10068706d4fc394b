// The memory model: a gateway with a 256 MB heap and default limits is filled with each kind of client state, in the
// worst known case, until it refuses. It must survive, serve other clients, and count within 25% of the heap's growth.
// FULL=1 keeps all state, so that every kind is at its limit at once. HEAP_MB overrides the heap size.
import { connect, type Socket } from 'node:net';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { freePort } from '../../harness/port.ts';
import { benchLimit } from '../../harness/timing.ts';
import { PING_ROUNDS, roundBoundMs } from './attack.ts';
import { bytesOf, overlapping, type Report, total, WatchedGateway, Wire } from './watch.ts';

const HEAP_MB = Number(process.env.HEAP_MB ?? 256);
const PERSON = { username: 'u', password: 'p' };
const CONF = `
listeners.tcp { bind = "127.0.0.1:0" }
persistence { enable = false }
auth { allow_anonymous = true, password { u = "p" }, limits { per_user = 5 } }
rules.throttled { from = "throttled/#", to = out, throttle = 1h }
rules.changed { from = "changed/#", to = out, changed = payload }
webhook { url = "http://127.0.0.1:1/", body.encoding = base62, events = [{ event = on_message_publish, topic = hook }] }
bridges.nng.sub.in { enable = true, sub_url = "tcp://127.0.0.1:0", mode = listen, subscription = [{ remote_topic = "", local_topic = "nng" }] }
`;
const MB = 1024 * 1024;
const ONE = Buffer.of(1);
const FULL = process.env.FULL === '1';
/** Below this, process noise outweighs the measurement. */
const WORTH_BYTES = 8 * MB;
/** Outlasts this file: a session that expired would free its memory during a later measurement. */
const KEPT_SECONDS = 3600;

let httpPort: number;
let gateway: WatchedGateway;

async function start(): Promise<void> {
  httpPort = await freePort();
  const conf = `${CONF}http_server { port = ${httpPort}, last_values = 0 }`;
  gateway = await WatchedGateway.start(conf, { heapMb: HEAP_MB });
}

beforeAll(start);

afterAll(() => gateway.stop());

/** Waits until the counter is stable: the gateway has read all input or released closed connections. */
async function settled(): Promise<void> {
  for (let same = 0, last = -1; same < 10; ) {
    const counted = total(await gateway.report(false));
    same = counted === last ? same + 1 : 0;
    last = counted;
  }
}

/** Runs `fill` and returns the counted and measured growth; its result stays referenced until then. */
async function filled(
  fill: () => Promise<{ drop(): void }[]>,
): Promise<{ grown: number; counted: number; after: Report }> {
  await settled();
  const before = await gateway.report();
  let kept: { drop(): void }[] = [];
  const { pingMs: slowest } = await gateway.during(async () => {
    kept = await fill();
    await settled();
  });
  const after = await gateway.report();
  expect(gateway.ended, gateway.errors).toBeNull();
  if (FULL) return { grown: after.usedBytes - before.usedBytes, counted: total(after) - total(before), after };
  for (const one of kept) one.drop();
  // Released memory must not affect the next measurement.
  while ((await gateway.report(false)).numbers.tidegate_clients_connected > 1)
    await new Promise((resolve) => setTimeout(resolve, 10));
  expect(gateway.ended, gateway.errors).toBeNull();
  benchLimit(slowest, PING_ROUNDS * roundBoundMs());
  const grown = after.usedBytes - before.usedBytes;
  const counted = total(after) - total(before);
  if (process.env.FIGURES !== undefined)
    console.log(JSON.stringify({ grown, counted, ratio: counted / grown, slowest }));
  if (grown > WORTH_BYTES || counted > WORTH_BYTES) {
    expect(counted / grown).toBeGreaterThan(0.75);
    expect(counted / grown).toBeLessThan(1.25);
  }
  return { grown, counted, after };
}

function pairs(count: number): Buffer {
  return Buffer.concat(Array.from({ length: count }, (_, i) => Buffer.from([0x26, 0, 2, 97, 97 + (i % 26), 0, 1, 98])));
}

/** Publishes retained messages until one is refused. */
async function retainUntilRefused(clientId: string, publishOf: (packetId: number) => Buffer): Promise<Wire> {
  const wire = await Wire.client(gateway.port, clientId, PERSON);
  for (let id = 1; !wire.codes.has(0x97) && id < 60_000; id++) {
    await wire.sent(publishOf(id));
    if (id % 64 === 0) await wire.until(() => wire.came[4] >= id - 64);
  }
  await wire.until(() => wire.codes.has(0x97));
  expect(wire.codes.get(0x97)).toBeGreaterThan(0);
  return wire;
}

/** Subscribes with one client after the other until a filter is refused. */
async function subscribeUntilRefused(name: string, filterOf: (n: number) => string, each: number): Promise<Wire[]> {
  const wires: Wire[] = [];
  let n = 0;
  for (let refused = false; !refused && wires.length < 200; ) {
    const wire = await Wire.client(gateway.port, `${name}${wires.length}`, PERSON);
    wires.push(wire);
    const filters = Array.from({ length: each }, () => filterOf(n++));
    wire.send(bytesOf.subscribe(filters));
    await wire.until(() => wire.came[9] > 0);
    refused = wire.codes.has(0x97);
  }
  expect(wires.at(-1)?.codes.get(0x97)).toBeGreaterThan(0);
  return wires;
}

/** Sends packets 1 to `count` and waits until they are handled. */
async function publishAll(count: number, publishOf: (n: number) => Buffer): Promise<Wire> {
  const wire = await Wire.client(gateway.port, 'publisher', PERSON);
  for (let n = 1; n <= count; n++) await wire.sent(publishOf(n));
  await wire.ping();
  return wire;
}

/** Clears the retained messages below a topic. */
async function forget(topicOf: (id: number) => string, count: number): Promise<void> {
  if (FULL) return;
  const wire = await Wire.client(gateway.port, 'sweeper', PERSON);
  for (let id = 1; id <= count; id++) await wire.sent(bytesOf.publish(topicOf(id), Buffer.alloc(0), { retain: true }));
  await wire.ping();
  wire.drop();
}

const deepTopic = (id: number): string => `deep/${id}/${'a/'.repeat(125)}b`;

test('failed logins with names of 64 KB', async () => {
  const { after } = await filled(async () => {
    for (let n = 0; n < 300; n++) {
      const wire = await Wire.open(gateway.port);
      await wire.sent(bytesOf.connect('c', { username: `${n}${'u'.repeat(60_000)}`, password: 'no' }));
      await wire.until(() => false);
    }
    return [];
  });
  expect(after.counted.failures).toBeLessThan(MB);
});

test('retained messages on topics of 128 levels', async () => {
  await filled(async () => [
    await retainUntilRefused('deep', (id) =>
      bytesOf.publish(deepTopic(id), Buffer.of(1), { qos: 1, retain: true, packetId: id }),
    ),
  ]);
  await forget(deepTopic, 5000);
});

test('retained messages with properties', async () => {
  const properties = pairs(1000);
  const topicOf = (id: number): string => `p/${id}`;
  await filled(async () => [
    await retainUntilRefused('properties', (id) =>
      bytesOf.publish(topicOf(id), Buffer.of(1), { qos: 1, retain: true, packetId: id, properties }),
    ),
  ]);
  await forget(topicOf, 1000);
});

test('retained messages with 4 MB of properties', async () => {
  const text = Buffer.concat([Buffer.of(0x08, 0), Buffer.alloc(2046, 'a'), Buffer.from('ā')]);
  const properties = Buffer.concat(new Array(1000).fill(Buffer.concat([Buffer.of(0x26), text, text])));
  const topicOf = (id: number): string => `p/${id}`;
  await filled(async () => {
    const wire = await publishAll(20, (n) => bytesOf.publish(topicOf(n), ONE, { qos: 1, retain: true, properties }));
    expect(wire.codes.has(0x97)).toBe(true);
    return [wire];
  });
  await forget(topicOf, 20);
});

test('8,192 overlapping filters for each client', async () => {
  const filters = overlapping(8192);
  await filled(() => subscribeUntilRefused('overlap', (n) => `${n >> 13}/${filters[n % 8192]}`, 8192));
});

test('messages that rules keep for later, and values that they compare', async () => {
  const long = 'x'.repeat(60_000);
  const publishOf = (n: number): Buffer =>
    bytesOf.publish(`${n % 3 === 0 ? 'changed' : 'throttled'}/${Math.floor(n / 3)}${long}`, Buffer.from(long));
  const { after } = await filled(async () => [await publishAll(3000, publishOf)]);
  expect(after.counted.rules).toBeGreaterThan(16 * MB);
});

test('HTTP bodies that never end', async () => {
  await (await fetch(`http://127.0.0.1:${httpPort}/healthz`)).text();
  const head = `POST /api/v4/mqtt/publish HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n`;
  const { after } = await filled(async () => {
    const wires = await Promise.all(Array.from({ length: 100 }, () => Wire.open(httpPort)));
    for (const wire of wires) await wire.sent(Buffer.from(`${head}Content-Length: ${MB}\r\n\r\n${' '.repeat(MB - 1)}`));
    return wires;
  });
  if (!FULL) expect(after.counted.http).toBeGreaterThan(16 * MB);
});

test('events with names of 60 KB, for replay and for stalled readers', async () => {
  const { grown } = await filled(async () => {
    const wires = await Promise.all(Array.from({ length: 40 }, () => Wire.open(httpPort)));
    for (const { socket } of wires) socket.pause().write('GET /api/v4/events HTTP/1.1\r\nHost: localhost\r\n\r\n');
    for (let n = 0; n < 600; n++) (await Wire.client(gateway.port, `${n}${'"'.repeat(60_000)}`, PERSON)).drop();
    return wires;
  });
  expect(grown).toBeLessThan(16 * MB);
});

test('filters of 128 levels', async () => {
  await filled(() => subscribeUntilRefused('deep', (n) => `${n}/${'+/'.repeat(3)}${'a/'.repeat(120)}b`, 200));
});

test('filters of 64 KB', async () => {
  await filled(() => subscribeUntilRefused('long', (n) => `${n}/${n}${'x'.repeat(60_000)}`, 10));
});

test('queues of offline sessions', async () => {
  await filled(async () => {
    for (let n = 0; n < 100; n++) {
      const wire = await Wire.client(gateway.port, `away${n}`, { ...PERSON, expiry: KEPT_SECONDS });
      wire.send(bytesOf.subscribe([`q/${n}/#`]));
      await wire.until(() => wire.came[9] > 0);
      if (!FULL) expect(wire.codes.has(0x97)).toBe(false);
      wire.drop();
    }
    const wire = await Wire.client(gateway.port, 'filler', PERSON);
    let id = 0;
    for (let n = 0; n < 100; n++) {
      for (let m = 0; m < 1024; m++) {
        id = (id % 60_000) + 1;
        wire.send(bytesOf.publish(`q/${n}/${m}`, Buffer.alloc(100), { qos: 1, packetId: id }));
      }
      await wire.until(() => wire.came[4] >= (n + 1) * 1024);
    }
    return [wire];
  });
});

test('sessions with names and wills of 60 KB', async () => {
  await filled(async () => {
    let refused = 0;
    for (let n = 0; n < 1500 && refused < 20; n++) {
      const wire = await Wire.open(gateway.port);
      const will = { topic: `w/${n}`, payload: Buffer.alloc(60_000) };
      wire.send(bytesOf.connect(`${n}${'i'.repeat(59_000)}`, { ...PERSON, will, expiry: KEPT_SECONDS }));
      await wire.until(() => wire.came[2] > 0);
      if (wire.codes.has(0x97)) refused++;
      wire.drop();
    }
    expect(refused).toBeGreaterThan(0);
    return [];
  });
  // Connected clients and persistent sessions keep working.
  const again = await Wire.client(gateway.port, `3${'i'.repeat(59_000)}`, { ...PERSON, expiry: 1 });
  expect(again.codes.get(0)).toBeGreaterThan(0);
  again.drop();
});

test('partial packets, from clients and from unauthenticated peers', async () => {
  const { after } = await filled(async () => {
    const sockets: Socket[] = [];
    for (let n = 0; n < 300; n++) {
      const socket = connect(gateway.port, '127.0.0.1');
      socket.on('error', () => {});
      await new Promise<void>((resolve) => {
        socket.once('connect', resolve);
        socket.once('close', () => resolve());
      });
      const connectBytes = bytesOf.connect('x'.repeat(60_000), { will: { topic: 'w', payload: Buffer.alloc(60_000) } });
      socket.write(connectBytes.subarray(0, connectBytes.length - 1));
      sockets.push(socket);
    }
    const wires: Wire[] = [];
    for (let n = 0; n < 60; n++) {
      const wire = await Wire.client(gateway.port, `part${n}`, PERSON);
      const bytes = bytesOf.publish('t', Buffer.alloc(2 * MB));
      await wire.sent(bytes.subarray(0, bytes.length - 1));
      wires.push(wire);
    }
    return [...wires, { drop: () => sockets.map((socket) => socket.destroy()) }];
  });
  expect(after.counted.input).toBeLessThan((HEAP_MB / 4) * MB);
});

test('topic aliases of 64 KB', async () => {
  await filled(async () => {
    const wires: Wire[] = [];
    for (let n = 0; n < 40; n++) {
      const wire = await Wire.client(gateway.port, `alias${n}`, PERSON);
      wires.push(wire);
      for (let alias = 1; alias <= 60; alias++) {
        const properties = Buffer.of(0x23, 0, alias);
        await wire.sent(bytesOf.publish(`${n}/${alias}/${'t'.repeat(60_000)}`, Buffer.of(1), { properties }));
      }
    }
    return wires;
  });
});

test('SP frames that never end', async () => {
  const { after } = await filled(async () => {
    const { hostname, port } = new URL(gateway.nng[0].replace('tcp:', 'http:'));
    const sockets: Socket[] = [];
    for (let n = 0; n < 120; n++) {
      const socket = connect(Number(port), hostname);
      socket.on('error', () => {});
      await new Promise<void>((resolve) => {
        socket.once('connect', resolve);
        socket.once('close', () => resolve());
      });
      socket.write(Buffer.from([0, 0x53, 0x50, 0, 0, 0x20, 0, 0]));
      const head = Buffer.alloc(8);
      head.writeBigUInt64BE(BigInt(MB));
      socket.write(Buffer.concat([head, Buffer.alloc(MB - 1)]));
      sockets.push(socket);
    }
    return [{ drop: () => sockets.map((socket) => socket.destroy()) }];
  });
  expect(after.counted.sp).toBeLessThan(64 * MB);
});

test('a payload of 9 MB that is encoded for a webhook', async () => {
  // A gateway whose memory is full would refuse the packet.
  await gateway.stop().then(start);
  // The empty queue takes the first, whatever its size.
  (await publishAll(2, () => bytesOf.publish('hook', Buffer.alloc(9 * MB, 0xff)))).drop();
  expect((await gateway.report()).numbers['tidegate_webhook_dropped_total/queue-full']).toBe(1);
});
