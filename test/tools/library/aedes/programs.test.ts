// Runs three programs written for aedes on both aedes and this broker: only the import and the options differ, and
// clients see the same behaviour.
import { type EventEmitter, once } from 'node:events';
import { createServer, type Server } from 'node:net';
import type { Duplex } from 'node:stream';
import { Aedes as TheirAedes } from 'aedes';
import mqtt, { type IClientOptions, type MqttClient } from 'mqtt';
import { afterEach, describe, expect, test } from 'vitest';
import { Aedes as OurAedes } from '../../../../src/tools/library/aedes/aedes.ts';

/** The API that the programs use. */
interface AnyBroker {
  handle: (stream: Duplex) => unknown;
  on(event: string, listener: (...args: never[]) => void): unknown;
  publish(packet: object, done: (error?: Error) => void): void;
  subscribe(
    topic: string,
    deliver: (packet: { topic: string; payload: Buffer }, done: () => void) => void,
    done: () => void,
  ): void;
  close(done: () => void): void;
}
type Create = (options: object) => Promise<AnyBroker>;
const BROKERS: readonly [string, Create][] = [
  ['aedes', (options) => TheirAedes.createBroker(options) as unknown as Promise<AnyBroker>],
  ['tidegate/aedes', (options) => OurAedes.createBroker(options) as unknown as Promise<AnyBroker>],
];

/** The next event of a client. */
function event(client: MqttClient, name: 'connect' | 'close' | 'message' | 'packetreceive'): Promise<unknown[]> {
  return once(client as unknown as EventEmitter, name);
}

const ends: (() => Promise<void>)[] = [];
afterEach(async () => {
  for (const end of ends.splice(0).reverse()) await end();
});

async function serve(broker: AnyBroker): Promise<number> {
  const server: Server = createServer(broker.handle);
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  ends.push(
    () => new Promise((resolve) => broker.close(() => resolve())),
    () => new Promise((resolve) => server.close(() => resolve())),
  );
  return (server.address() as { port: number }).port;
}

/** A client, or the return code it was refused with. */
async function connect(port: number, options: IClientOptions): Promise<MqttClient | number> {
  const client = mqtt.connect(`mqtt://127.0.0.1:${port}`, { reconnectPeriod: 0, protocolVersion: 4, ...options });
  client.on('error', () => {});
  ends.push(() => client.endAsync(true));
  const [first] = (await Promise.race([
    event(client, 'connect').then(() => ['in']),
    event(client, 'packetreceive').then(([packet]) => {
      const { returnCode } = packet as { returnCode: number };
      return [returnCode === 0 ? 'in' : returnCode];
    }),
  ])) as [string | number];
  return first === 'in' ? client : Number(first);
}

async function clientOf(port: number, options: IClientOptions): Promise<MqttClient> {
  const client = await connect(port, options);
  if (typeof client === 'number') throw new Error(`refused with ${client}`);
  if (!client.connected) await event(client, 'connect');
  return client;
}

// ---- the programs

/** Users from a table: wrong passwords get 4, unknown names 5. */
function accounts(create: Create): Promise<AnyBroker> {
  const users = new Map([['alice', 'secret']]);
  return create({
    authenticate(
      _client: object,
      username: string | undefined,
      password: Buffer | undefined,
      done: (e: Error | null, ok: boolean | null) => void,
    ) {
      const known = users.get(username ?? '');
      if (known === undefined) return done(null, false);
      if (known === password?.toString()) return done(null, true);
      const error = Object.assign(new Error('wrong password'), { returnCode: 4 });
      return done(error, null);
    },
  });
}

/** Each device has its own branch; commands for others are not forwarded; some payloads are stamped. */
function branches(create: Create): Promise<AnyBroker> {
  return create({
    authorizePublish(client: { id: string }, packet: { topic: string }, done: (error?: Error | null) => void) {
      setImmediate(() => done(packet.topic.startsWith(`${client.id}/`) ? null : new Error('not your branch')));
    },
    authorizeSubscribe(
      _client: object,
      subscription: { topic: string },
      done: (e: Error | null, granted: object | null) => void,
    ) {
      done(null, subscription.topic.startsWith('secret/') ? null : subscription);
    },
    authorizeForward(client: { id: string }, packet: { topic: string; payload: Buffer }) {
      if (packet.topic.endsWith('/hidden') && client.id !== 'boss') return null;
      if (packet.topic.endsWith('/stamped')) packet.payload = Buffer.from(`${packet.payload} for ${client.id}`);
      return packet;
    },
  });
}

/** Records events and answers requests in-process. */
async function journal(create: Create, lines: string[]): Promise<AnyBroker> {
  const broker = await create({
    published(packet: { topic: string; payload: Buffer }, client: { id: string } | null, done: () => void) {
      if (!packet.topic.startsWith('$'))
        lines.push(`published ${packet.topic} ${packet.payload} by ${client?.id ?? 'the broker'}`);
      done();
    },
  });
  broker.on('clientReady', (client: { id: string }) => lines.push(`ready ${client.id}`));
  broker.on('clientDisconnect', (client: { id: string }) => lines.push(`gone ${client.id}`));
  broker.on('subscribe', (subscriptions: { topic: string }[], client: { id: string } | null) => {
    if (client !== null) lines.push(`${client.id} subscribes ${subscriptions.map(({ topic }) => topic).join()}`);
  });
  broker.subscribe(
    'ask',
    (packet, done) => {
      broker.publish(
        { cmd: 'publish', topic: 'answer', payload: `re: ${packet.payload}`, qos: 1, retain: false, dup: false },
        () => done(),
      );
    },
    () => {},
  );
  return broker;
}

describe.each(BROKERS)('a program over %s', (name, create) => {
  test('lets users in and refuses with the return codes it chose', async () => {
    const port = await serve(await accounts(create));
    expect(typeof (await connect(port, { username: 'alice', password: 'secret' }))).toBe('object');
    expect(await connect(port, { username: 'alice', password: 'wrong' })).toBe(4);
    expect(await connect(port, { username: 'mallory', password: 'x' })).toBe(5);
  });

  test('sees its login data on the client in every hook, and can assign hooks later', async () => {
    type Noted = { branch?: string; conn: { remoteAddress: string } };
    const broker = Object.assign(await create({}), {
      authenticate(client: Noted, _: string, password: Buffer, done: (error: null, ok: boolean) => void) {
        client.branch = password.toString();
        done(null, client.conn.remoteAddress === '127.0.0.1');
      },
      authorizePublish: (client: Noted, { topic }: { topic: string }, done: (error?: Error) => void) =>
        done(topic.startsWith(`${client.branch}/`) ? undefined : new Error('not your branch')),
      authorizeForward: (client: Noted, packet: { topic: string }) =>
        packet.topic.endsWith(`/${client.branch}`) ? packet : null,
    });
    const ready: unknown[] = [];
    broker.on('clientReady', (client: Noted) => ready.push(client.branch));
    const port = await serve(broker);
    const will = { topic: 'a/will/b', payload: Buffer.from('gone') };
    const writer = await clientOf(port, { username: 'u', password: 'a', will });
    await writer.publishAsync('a/kept/b', 'x', { qos: 1, retain: true });
    const reader = await clientOf(port, { username: 'u', password: 'b' });
    const seen: string[] = [];
    reader.on('message', (topic) => seen.push(topic));
    await reader.subscribeAsync('a/#');
    await expect.poll(() => seen).toEqual(['a/kept/b']);
    for (const topic of ['a/other', 'a/b']) await writer.publishAsync(topic, 'x', { qos: 1 });
    writer.stream.destroy();
    await expect.poll(() => seen).toEqual(['a/kept/b', 'a/b', 'a/will/b']);
    expect(ready).toEqual(['a', 'b']);
  });

  test('authorizes publishes, subscriptions and forwarding', async () => {
    const port = await serve(await branches(create));
    const boss = await clientOf(port, { clientId: 'boss' });
    const meter = await clientOf(port, { clientId: 'meter' });
    await expect(boss.subscribeAsync(['meter/#', 'secret/x'], { qos: 1 })).rejects.toMatchObject({
      packet: { granted: [1, 0x80] },
    });
    await meter.subscribeAsync('meter/#', { qos: 1 });
    const seen: string[] = [];
    const all = new Promise<void>((resolve) => {
      for (const client of [boss, meter])
        client.on('message', (topic, payload) => {
          seen.push(`${client.options.clientId}: ${topic} ${payload}`);
          if (seen.length === 5) resolve();
        });
    });
    await meter.publishAsync('meter/plain', '1', { qos: 1 });
    await meter.publishAsync('meter/hidden', '2', { qos: 1 });
    await meter.publishAsync('meter/stamped', '3', { qos: 1 });
    await all;
    expect(seen.sort()).toEqual([
      'boss: meter/hidden 2',
      'boss: meter/plain 1',
      'boss: meter/stamped 3 for boss',
      'meter: meter/plain 1',
      'meter: meter/stamped 3 for meter',
    ]);
    const closed = event(meter, 'close');
    meter.publish('boss/x', 'not mine', { qos: 1 });
    await closed;
  });

  test('receives all events and answers in-process', async () => {
    const lines: string[] = [];
    const port = await serve(await journal(create, lines));
    const client = await clientOf(port, { clientId: 'c1' });
    await client.subscribeAsync('answer', { qos: 1 });
    const answer = event(client, 'message');
    await client.publishAsync('ask', 'what', { qos: 1 });
    const [topic, payload] = (await answer) as [string, Buffer];
    expect(`${topic} ${payload}`).toBe('answer re: what');
    await client.endAsync();
    await expect.poll(() => lines.includes('gone c1')).toBe(true);
    expect(lines.filter((line) => !line.includes('will'))).toEqual(
      expect.arrayContaining([
        'ready c1',
        'c1 subscribes answer',
        'published ask what by c1',
        'published answer re: what by the broker',
        'gone c1',
      ]),
    );
    expect(name.length).toBeGreaterThan(0);
  });
});

describe('unsupported features are refused', () => {
  test('options that would be without effect, events and calls that do not exist', async () => {
    await expect(OurAedes.createBroker({ persistence: {} } as object)).rejects.toThrow(/persistence.path/);
    await expect(OurAedes.createBroker({ authentcate: () => {} } as object)).rejects.toThrow(/authentcate/);
    const broker = await OurAedes.createBroker({ concurrency: 100 });
    ends.push(() => new Promise((resolve) => broker.close(() => resolve())));
    expect(() => broker.on('ack', () => {})).toThrow(/ack/);
  });

  test('reading the payload in authorizePublish and changing the packet refuse the message', async () => {
    const tried: string[] = [];
    const broker = await OurAedes.createBroker({
      authorizePublish(_client, packet, done) {
        try {
          if (packet.topic === 'read') tried.push(String(packet.payload));
          else if (packet.topic === 'write') (packet as { topic: string }).topic = 'other';
        } catch (error) {
          tried.push((error as Error).message);
          throw error;
        }
        done(null);
      },
    });
    const port = await serve(broker as unknown as AnyBroker);
    for (const topic of ['read', 'write']) {
      const client = await clientOf(port, {});
      const closed = event(client, 'close');
      client.publish(topic, 'x', { qos: 1 });
      await closed;
    }
    expect(tried).toHaveLength(2);
    expect(tried[0]).toContain('not available in authorizePublish');
    expect(tried[1]).toContain('cannot change a packet');
  });
});

test('a subscription that authorizeSubscribe changes later is refused without throwing into the program', async () => {
  const broker = await OurAedes.createBroker({
    authorizeSubscribe: (_client, { topic }, done) => setImmediate(done, null, { topic, qos: 0 }),
  });
  const client = await clientOf(await serve(broker as unknown as AnyBroker), {});
  client.subscribe('t', { qos: 1 }, () => {});
  expect(await event(client, 'packetreceive')).toMatchObject([{ granted: [0x80] }]);
});

describe('a loop of 10,000 calls of publish()', () => {
  const COUNT = 10_000;
  const configured = (keys: string) => ({ gateway: { hocon: `listeners.tcp.enable = false, mqtt { ${keys} }` } });

  /** The numbers that reach a stored session. */
  async function burst(options: object, qos: 1 | 2, bytes: number, isAway = false): Promise<number[]> {
    const broker = await BROKERS[1][1](options);
    const client = await clientOf(await serve(broker), { clientId: 'c', clean: false });
    await client.subscribeAsync('t', { qos });
    const numbers: number[] = [];
    client.on('message', (_, payload) => numbers.push(Number(payload)));
    if (isAway) await client.endAsync();
    const publish = (number: number) =>
      new Promise((done) => broker.publish({ topic: 't', payload: String(number).padEnd(bytes), qos }, done));
    await Promise.all(Array.from({ length: COUNT }, (_, i) => publish(i)));
    if (isAway) client.reconnect();
    // A full queue drops the mark of the end too, so it is repeated.
    await expect.poll(() => publish(-1).then(() => numbers.at(-1)), { timeout: 60_000 }).toBe(-1);
    return numbers.filter((number) => number >= 0);
  }

  test.each([
    [1, 10, {}],
    [2, 10, {}],
    [1, 3000, configured('memory_budget = 256MB')],
  ] as const)('arrives whole and in order at QoS %i with %i bytes each', async (qos, bytes, options) => {
    expect(await burst(options, qos, bytes)).toEqual(Array.from({ length: COUNT }, (_, i) => i));
  });

  test('arrives whole after a flood for a client that hangs', async () => {
    const broker = await BROKERS[1][1](configured('memory_budget = 128MB, send_timeout = 1h'));
    const port = await serve(broker);
    const [hung, sound] = [await clientOf(port, {}), await clientOf(port, {})];
    await Promise.all([hung.subscribeAsync('flood', { qos: 1 }), sound.subscribeAsync('t', { qos: 1 })]);
    hung.handleMessage = () => {};
    let count = 0;
    sound.on('message', () => count++);
    for (const [topic, bytes] of [
      ['flood', 10_000],
      ['t', 10],
    ] as const)
      for (let i = 0; i < COUNT; i++) broker.publish({ topic, payload: Buffer.alloc(bytes), qos: 1 }, () => {});
    await expect.poll(() => count).toBe(COUNT);
  });

  test('obeys a configured limit, also for an absent client, and the memory budget', async () => {
    expect(await burst(configured('max_mqueue_len = 10'), 1, 10)).toHaveLength(2048 + 10);
    expect(await burst(configured('max_mqueue_len = 10'), 1, 10, true)).toHaveLength(10);
    expect((await burst(configured('memory_budget = 16MB'), 1, 1000)).length).toBeLessThan(COUNT);
  });
});
