// The list of all sources and long walks that take turns (src/core/base/flow/pace.ts). Each message, or each step of a
// walk, is made to cost processor time, and the test counts how many of them one round of the event loop holds. A busy
// machine can only lower that count.
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { afterAll, expect, onTestFinished, test, vi } from 'vitest';
import { processCpuMs } from '../../../src/core/base/clock.ts';
import type { LocalClient } from '../../../src/core/broker/broker.ts';
import { RetainedStore } from '../../../src/core/broker/router/retained.ts';
import type { Publication } from '../../../src/core/mqtt/message.ts';
import { dial } from '../../../src/core/transport/dial.ts';
import { Authority } from '../../harness/certificates.ts';
import { testGateway } from '../../harness/gateway.ts';
import { freePort } from '../../harness/port.ts';
import { frameHex, HELLO } from '../../harness/raw-sp.ts';
import { bytesOf } from './watch.ts';

const COUNT = 2500;
const STEP_MS = 0.05;
/**
 * A slice has 80 steps, but the clock is not read within a source's first 4 KB, nor within 500 rows of a REST list. The
 * limit is just above that, and does not follow SLICE_MS, so that a longer slice fails.
 */
const MOST_IN_A_ROUND = 550;
const NUMBERS = Array.from({ length: COUNT }, (_, n) => String(n));

const authority = new Authority();
const { key: keyfile, cert: certfile } = authority.issue({ name: 'localhost' });
afterAll(() => authority.remove());

class Steps {
  count = 0;
  mostInARound = 0;
  private inRound = 0;

  step(): void {
    const [endMs, endCpuMs] = [performance.now() + STEP_MS, processCpuMs() + STEP_MS];
    while (performance.now() < endMs || processCpuMs() < endCpuMs);
    if (this.inRound++ === 0) setImmediate(() => this.endRound());
    this.mostInARound = Math.max(this.mostInARound, this.inRound);
    this.count++;
  }

  async check(): Promise<void> {
    await expect.poll(() => this.count, { interval: 10 }).toBeGreaterThanOrEqual(COUNT);
    expect(this.mostInARound).toBeLessThan(MOST_IN_A_ROUND);
  }

  private endRound(): void {
    this.inRound = 0;
  }
}

interface Scene {
  readonly mqtt: number;
  /** What PORT stands for in the keys. */
  readonly port: number;
  /** The connection that the gateway makes to REMOTE. */
  readonly remote: Promise<Socket>;
  readonly local: LocalClient;
}
type Row = [name: string, keys: string, begin: (scene: Scene) => unknown];

async function sceneWith(keys: string): Promise<Scene> {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const remote = once(server, 'connection').then(([socket]) => socket as Socket);
  const port = await freePort();
  const own = keys.replace('PORT', String(port)).replace('REMOTE', String((server.address() as AddressInfo).port));
  const running = await testGateway(`listeners.tcp.bind = "127.0.0.1:0"\npersistence.enable = false\n${own}\n`, 50);
  onTestFinished(async () => {
    vi.restoreAllMocks();
    await running.stop();
    server.close();
  });
  const local = running.gateway.broker.attach({
    clientId: 't',
    username: null,
    kind: 'bridge',
    bridge: null,
    trusted: true,
  });
  return { mqtt: running.port, port, remote, local };
}

function send(to: Socket | number, ...pieces: (Buffer | string)[]): Socket {
  const socket = typeof to === 'number' ? connect(to, '127.0.0.1') : to;
  onTestFinished(() => void socket.destroy());
  socket.on('error', () => {}).resume();
  socket.write(Buffer.concat(pieces.map((piece) => (typeof piece === 'string' ? Buffer.from(piece, 'hex') : piece))));
  return socket;
}

const CONNACK = '2003000000';
const REQ = '0053500000300000';
const PUBLISHES = NUMBERS.map((n) => bytesOf.publish('t', Buffer.from(n)));
const FRAMES = NUMBERS.map((n) => frameHex(`t:${n}`));
const request = (json: string): Buffer => Buffer.from(frameHex(`....${json}`), 'hex').fill(0x80, 8, 12);

const TLS = `keyfile = "${keyfile}", certfile = "${certfile}"`;
const secure = (port: number): Socket => connectTls({ port, host: '127.0.0.1', rejectUnauthorized: false });
const sub = (scheme: string, more = ''): string => `bridges.nng.sub.in { enable = true, ${more}
  sub_url = "${scheme}://127.0.0.1:PORT", subscription = [{ remote_topic = t, local_topic = t, nng_delimiter = ":" }] }`;
const uplink = (rules: string): string =>
  `bridges.mqtt.up { server = "mqtt-tcp://127.0.0.1:REMOTE", proto_ver = 5, ${rules} }`;
const REP = 'bridges.nng.rep.r { enable = true, rep_url = "tcp://127.0.0.1:PORT", topics = ["#"], publish = true }';

const SOURCES: Row[] = [
  ['a client', '', ({ mqtt }) => send(mqtt, bytesOf.connect('c'), ...PUBLISHES)],
  [
    'a client with TLS',
    `listeners.ssl { bind = "127.0.0.1:PORT", ${TLS} }`,
    ({ port }) => send(secure(port), bytesOf.connect('c'), ...PUBLISHES),
  ],
  ['a process', sub('tcp'), ({ port }) => send(port, HELLO.pub, ...FRAMES)],
  ['a process that leaves at once', sub('tcp'), ({ port }) => send(port, HELLO.pub, ...FRAMES).end()],
  ['a process with TLS', sub('tls+tcp', `tls { ${TLS} }`), ({ port }) => send(secure(port), HELLO.pub, ...FRAMES)],
  [
    'a process on a WebSocket',
    sub('ws'),
    async ({ port }) => {
      const target = { kind: 'ws', url: `ws://127.0.0.1:${port}/`, subprotocol: 'sub.sp.nanomsg.org' } as const;
      const connection = await dial(target, { timeoutMs: 30_000, framed: true });
      onTestFinished(() => connection.destroy());
      connection.cork();
      for (const n of NUMBERS) connection.write(Buffer.from(`t:${n}`), () => {});
      connection.uncork();
    },
  ],
  [
    'a process that publishes by request',
    REP,
    ({ port }) => send(port, REQ, ...NUMBERS.map((n) => request(`{"topic":"t","payload":${n}}`))),
  ],
  [
    'a remote broker',
    uplink('subscription = [{ remote_topic = t, local_topic = t, qos = 0 }]'),
    async ({ remote }) => send(await remote, CONNACK, ...PUBLISHES),
  ],
];

test.each(SOURCES)('the messages of %s take turns, and all arrive in order', async (_, keys, begin) => {
  const scene = await sceneWith(keys);
  const steps = new Steps();
  const got: string[] = [];
  const receive = ({ buffer, payloadStart, payloadEnd }: Publication): void => {
    got.push(Buffer.from(buffer.subarray(payloadStart, payloadEnd)).toString());
    steps.step();
  };
  scene.local.subscribe({ topicFilter: 't', qos: 0, retainHandling: 2, receiver: { receive } });
  await begin(scene);
  await steps.check();
  expect(got).toEqual(NUMBERS);
});

const WALKS: Row[] = [
  ['a new subscription', '', ({ mqtt }) => send(mqtt, bytesOf.connect('c'), bytesOf.subscribe(['state/#']))],
  [
    'a process that starts late',
    `bridges.nng.pub.out { enable = true, pub_url = "tcp://127.0.0.1:PORT"
      forwards = [{ local_topic = "state/#", retain = retained }] }`,
    ({ port }) => send(port, HELLO.sub),
  ],
  ['a request for a list', REP, ({ port }) => send(port, REQ, request('{"topic":"state/#"}'))],
  [
    'an uplink that connects',
    uplink('forwards = [{ local_topic = "state/#", stored = true }]'),
    async ({ remote }) => send(await remote, CONNACK),
  ],
  [
    'a list of the REST API',
    'http_server { ip_addr = "127.0.0.1", port = PORT }',
    async ({ port }) => (await fetch(`http://127.0.0.1:${port}/api/v4/retained`)).text(),
  ],
];

function retainAll({ local }: Scene, properties: { messageExpiryInterval: number } | null = null): void {
  for (const n of NUMBERS) local.publish(`state/${n}`, Buffer.of(1), 0, 1, 0, true, properties);
}

test.each(WALKS)('the walk over the retained messages for %s takes turns', async (_, keys, begin) => {
  const scene = await sceneWith(keys);
  retainAll(scene);
  const steps = new Steps();
  const { match } = RetainedStore.prototype;
  vi.spyOn(RetainedStore.prototype, 'match').mockImplementation(function* (this: RetainedStore, filter, once) {
    for (const message of { [Symbol.iterator]: () => match.call(this, filter, once) }) {
      if (filter.endsWith('#')) steps.step();
      yield message;
    }
  });
  await begin(scene);
  await steps.check();
});

test('retained messages that expire together are removed in turns', async () => {
  retainAll(await sceneWith(''), { messageExpiryInterval: 1 });
  const steps = new Steps();
  const { delete: remove } = RetainedStore.prototype;
  vi.spyOn(RetainedStore.prototype, 'delete').mockImplementation(function (this: RetainedStore, topic) {
    steps.step();
    return remove.call(this, topic);
  });
  await steps.check();
});
