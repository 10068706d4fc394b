// Webhooks against a test server: bodies, order, bounds, and a server that is slow or down.

import { once } from 'node:events';
import { copyFileSync, readFileSync } from 'node:fs';
import { createServer, type IncomingHttpHeaders, type Server, type ServerResponse } from 'node:http';
import { createServer as createHttpsServer, type Server as HttpsServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { dirname, join } from 'node:path';
import type { TLSSocket } from 'node:tls';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { type Clock, systemClock } from '../../../src/core/base/clock.ts';
import { type Log, nullLog } from '../../../src/core/base/log/log.ts';
import { Metrics } from '../../../src/core/base/metrics.ts';
import type { BrokerEvent, ClientView } from '../../../src/core/broker/broker.ts';
import { Message, Publication } from '../../../src/core/mqtt/message.ts';
import { HttpClient } from '../../../src/core/outbound/http.ts';
import type { Queue } from '../../../src/core/queue/queue.ts';
import { base62, contentTypeOf } from '../../../src/features/webhook/body.ts';
import { Webhook, type WebhookSettings } from '../../../src/features/webhook/webhook.ts';
import { Authority, hasOpenssl } from '../../harness/certificates.ts';
import { testQueues } from '../../harness/queues.ts';
import { CLIENT as PUBLISHER, StubBroker } from '../../harness/stub-broker.ts';
import { Conditions } from '../../harness/wait.ts';

interface Post {
  readonly headers: IncomingHttpHeaders;
  /** The fields of a single event; empty for a batch. */
  readonly body: Record<string, unknown>;
  /** Payloads of a batch. */
  readonly batch: readonly unknown[] | null;
  /** The connection it arrived on. */
  readonly connection: number;
}

/** An HTTP server with scripted responses. */
class Service {
  readonly posts: Post[] = [];
  /** Status codes of the next answers; then 200. null = the connection is cut. */
  readonly answers: (number | null)[] = [];
  /** The status of all other answers, by the body. */
  verdict: (body: string) => number | null = () => 200;
  headers: Record<string, string> = {};
  /** The payloads that were answered with 200. */
  readonly accepted: unknown[] = [];
  /** If set, responses are held here. */
  held: ServerResponse[] | null = null;
  readonly server: Server;
  private readonly conditions = new Conditions();

  constructor() {
    this.server = createServer((request, response) => {
      let text = '';
      request.on('data', (chunk: Buffer) => {
        text += chunk.toString();
      });
      request.on('end', () => {
        const body = JSON.parse(text);
        const batch = Array.isArray(body) ? body.map((event) => event.payload) : null;
        const connection = request.socket.remotePort ?? 0;
        this.posts.push({ headers: request.headers, body: batch === null ? body : {}, batch, connection });
        const status = this.answers.length > 0 ? this.answers.shift() : this.verdict(text);
        if (status === 200) this.accepted.push(...(batch ?? [body.payload]));
        if (this.held !== null) this.held.push(response);
        else if (status === null || status === undefined) request.socket.destroy();
        else response.writeHead(status, this.headers).end('ok');
        this.conditions.check();
      });
    });
  }

  until(done: () => boolean): Promise<void> {
    return this.conditions.wait(done);
  }
}

const services: Service[] = [];
const hooks: Webhook[] = [];
afterEach(async () => {
  for (const service of services.splice(0)) {
    service.server.closeAllConnections();
    service.server.close();
  }
  for (const hook of hooks.splice(0)) await hook.stop(0);
});

interface Bench {
  readonly service: Service;
  readonly broker: StubBroker;
  readonly hook: Webhook;
  readonly metrics: Metrics;
  readonly queue: Queue;
  /** The pauses that the webhook asked for; they are skipped. */
  readonly pauses: number[];
  emit(event: BrokerEvent): void;
  publish(clientId: string, payload: string, expiresAt?: number): Publication;
  /** Starts another webhook in place of the first, as a reload does. */
  replace(settings: Partial<WebhookSettings>): Promise<void>;
}

async function bench(settings: Partial<WebhookSettings> = {}, log: Log = nullLog): Promise<Bench> {
  const service = new Service();
  services.push(service);
  service.server.listen(0, '127.0.0.1');
  await once(service.server, 'listening');
  const { port } = service.server.address() as AddressInfo;
  const broker = new StubBroker();
  const metrics = new Metrics();
  let handler: (event: BrokerEvent) => void = () => {};
  const pauses: number[] = [];
  // Monotonic time moves only with timers, and the dispatcher's pauses take no real time.
  let monoMs = 0;
  const clock: Clock = {
    ...systemClock,
    now: () => systemClock.now(),
    mono: () => monoMs,
    steady: () => systemClock.steady(),
    every: (ms, fn) => systemClock.every(ms, fn),
    after: (ms, fn) => {
      const isPause = [5000, 7000, 30_000].includes(ms) || Number.isInteger(Math.log2(ms / 100));
      if (isPause) pauses.push(ms);
      const dueMs = monoMs + ms;
      return systemClock.after(isPause ? 0 : ms, () => {
        monoMs = Math.max(monoMs, dueMs);
        fn();
      });
    },
  };
  const { queues } = testQueues({ drops: metrics.drops });
  const parts = {
    broker: {
      queues,
      attach: broker.attach.bind(broker),
      onEvent: (wanted: (event: BrokerEvent) => void) => {
        handler = wanted;
        return () => {};
      },
    },
    clock,
    log,
    metrics,
  };
  const all: WebhookSettings = {
    url: `http://127.0.0.1:${port}/events`,
    headers: [['X-Key', 'abc']],
    body: { encoding: 'plain' },
    poolSize: 4,
    cancelTimeoutMs: 20_000,
    batch: { size: 1, intervalMs: 20 },
    tls: null,
    events: [
      { event: 'on_client_connack', topic: null },
      { event: 'on_client_disconnected', topic: null },
      { event: 'on_message_publish', topic: 'a/#' },
    ],
    ...settings,
  };
  const hook = new Webhook(all, parts);
  hooks.push(hook);
  await hook.prepare();
  await hook.start();
  const publish = (clientId: string, payload: string, expiresAt = 0): Publication => {
    const publication = new Publication(PUBLISHER);
    publication.load(new Message('a/1', Buffer.from(payload), 1, false, null, expiresAt, { ...PUBLISHER, clientId }));
    hooks.at(-1)?.receive(publication);
    return publication;
  };
  const replace = async (changed: Partial<WebhookSettings>): Promise<void> => {
    const next = new Webhook({ ...all, ...changed }, parts);
    hooks.push(next);
    await next.start(hook);
  };
  const [queue] = queues.all();
  return { service, broker, hook, metrics, queue, pauses, publish, replace, emit: (event) => handler(event) };
}

const CLIENT = { clientId: 'c1', username: 'bob', version: 4, keepAlive: 60 } as ClientView;

test('connack and disconnected have the bodies that NanoMQ sends', async () => {
  const b = await bench({ poolSize: 1 });
  b.emit({ kind: 'connected', client: CLIENT });
  b.emit({ kind: 'disconnected', client: CLIENT, reason: 'the client said goodbye', reasonCode: 0 });
  b.emit({ kind: 'disconnected', client: CLIENT, reason: 'keep alive timeout', reasonCode: 0x8d });
  await b.service.until(() => b.service.posts.length === 3);
  expect(b.service.posts.map((post) => post.body)).toEqual([
    { proto_ver: 4, keepalive: 60, conn_ack: 'success', username: 'bob', clientid: 'c1', action: 'client_connack' },
    { reason: 'normal', username: 'bob', clientid: 'c1', action: 'client_disconnected' },
    { reason: 'keep alive timeout', username: 'bob', clientid: 'c1', action: 'client_disconnected' },
  ]);
  expect(b.service.posts[0].headers).toMatchObject({ 'x-key': 'abc', 'content-type': 'application/json' });
});

test('publish has the body that NanoMQ sends, for topics that match', async () => {
  const b = await bench();
  b.broker.publish('b/1', 'other', 1);
  b.broker.publish('a/1', 'hello', 1, true);
  await b.service.until(() => b.service.posts.length === 1);
  const { ts, ...body } = b.service.posts[0].body;
  expect(typeof ts).toBe('number');
  expect(body).toEqual({
    topic: 'a/1',
    retain: true,
    qos: 1,
    action: 'message_publish',
    from_username: 'undefined',
    from_client_id: 'c1',
    payload: 'hello',
  });
});

test('plain adds the bytes of a payload that is no text', async () => {
  const b = await bench({ poolSize: 1 });
  b.broker.publish('a/1', '\x01\xff\xfe\x80', 0);
  await b.service.until(() => b.service.posts.length === 1);
  expect(b.service.posts[0].body).toMatchObject({ payload: '\x01\ufffd\ufffd\ufffd', payload_base64: 'Af/+gA==' });
});

test('base64 writes bytes, and null for none', async () => {
  const b = await bench({ body: { encoding: 'base64' }, poolSize: 1 });
  b.broker.publish('a/1', '\xff\x00', 0);
  b.broker.publish('a/1', '', 0);
  await b.service.until(() => b.service.posts.length === 2);
  expect(b.service.posts.map((post) => post.body.payload)).toEqual(['/wA=', null]);
});

test('base62 has letters and digits only', () => {
  const all = Uint8Array.from({ length: 256 }, (_, i) => i);
  expect(base62(all)).toMatch(/^[A-Za-z0-9]+$/);
  expect(base62(Buffer.from('abc'))).toBe('YWJj');
  expect(base62(Uint8Array.of(0xff))).toBe('9CD');
});

test('at most pool_size requests are in flight', async () => {
  const b = await bench({ poolSize: 2 });
  b.service.held = [];
  for (let i = 0; i < 5; i++) b.publish(`c${i}`, String(i));
  await b.service.until(() => b.service.posts.length === 2);
  expect(b.metrics.value('tidegate_webhook_queued')).toBe(5);
  for (let done = 0; done < 5; done++) {
    await b.service.until(() => (b.service.held?.length ?? 0) > 0);
    b.service.held.shift()?.writeHead(200).end();
  }
  expect(b.service.posts.length).toBe(5);
});

test('events are resent in order when the service is down or busy', async () => {
  const b = await bench({ poolSize: 1 });
  b.service.answers.push(null, 503);
  b.broker.publish('a/1', 'first', 0);
  b.broker.publish('a/1', 'second', 0);
  await b.service.until(() => b.service.posts.length === 4);
  expect(b.service.posts.map((post) => post.body.payload)).toEqual(['first', 'first', 'first', 'second']);
  expect(b.metrics.value('tidegate_webhook_failures_total')).toBe(2);
});

test('an event that the service refuses while it takes another is dropped and counted', async () => {
  const b = await bench({ poolSize: 1 });
  b.service.answers.push(400, 200, 400);
  b.broker.publish('a/1', 'bad', 0);
  b.broker.publish('a/1', 'good', 0);
  await expect.poll(() => b.metrics.value('tidegate_webhook_dropped_total', { reason: 'refused' })).toBe(1);
  expect(b.service.posts.map(({ body }) => body.payload)).toEqual(['bad', 'good', 'bad']);
});

test.for([
  [null, 0],
  [10_000, 10],
] as const)(
  'with max_count = %s, the queue drops and counts the events beyond it, and the broker does not wait',
  async ([maxCount, dropped]) => {
    const b = await bench({ poolSize: 1, queue: { maxCount, maxSize: null, maxAgeMs: null, overflow: null } });
    b.service.held = [];
    for (let i = 0; i < 10_010; i++) b.broker.publish('a/1', 'x', 0);
    expect(b.metrics.value('tidegate_webhook_dropped_total', { reason: 'queue-full' })).toBe(dropped);
  },
);

test('a stop gives the service time to receive pending events', async () => {
  const b = await bench({ poolSize: 1 });
  for (let i = 0; i < 20; i++) b.broker.publish('a/1', String(i), 0);
  await b.hook.stop(20_000);
  expect(b.service.posts.length).toBe(20);
});

test('events are sent over connections that stay open', async () => {
  const b = await bench({ poolSize: 2 });
  for (let i = 0; i < 50; i++) b.broker.publish('a/1', String(i), 0);
  await b.service.until(() => b.service.posts.length === 50);
  expect(new Set(b.service.posts.map((post) => post.connection)).size).toBeLessThanOrEqual(2);
});

test('a proxy that closes its connection after each answer causes no failure', async () => {
  const b = await bench({ poolSize: 1 });
  const used = new WeakSet<object>();
  // Its close has not arrived yet when the next request is written.
  b.service.server.prependListener('request', ({ socket }) => {
    if (used.has(socket)) b.service.answers.push(null);
    used.add(socket);
  });
  for (const text of numbers(20)) b.publish('c1', text);
  await b.service.until(() => b.service.accepted.length === 20);
  expect([b.service.accepted, b.metrics.value('tidegate_webhook_failures_total')]).toEqual([numbers(20), 0]);
});

test('a batch is an array of events in order, full ones at once and the rest after the interval', async () => {
  const b = await bench({ poolSize: 1, batch: { size: 4, intervalMs: 20 } });
  for (let i = 0; i < 10; i++) b.broker.publish('a/1', String(i), 0);
  await b.service.until(() => b.service.posts.length === 3);
  expect(b.service.posts.map((post) => post.batch)).toEqual([
    ['0', '1', '2', '3'],
    ['4', '5', '6', '7'],
    ['8', '9'],
  ]);
  await b.hook.stop(1000);
  expect(b.metrics.value('tidegate_webhook_sent_total')).toBe(10);
});

test('with batching, a single event is also sent as an array', async () => {
  const b = await bench({ batch: { size: 100, intervalMs: 20 } });
  b.broker.publish('a/1', 'x', 0);
  await b.service.until(() => b.service.posts.length === 1);
  expect(b.service.posts[0].batch).toEqual(['x']);
});

test('a service that is down or busy is probed with one event, and then gets the rest of the batch', async () => {
  const b = await bench({ poolSize: 1, batch: { size: 3, intervalMs: 20 } });
  b.service.answers.push(null, 503);
  for (const text of ['a', 'b', 'c', 'd']) b.broker.publish('a/1', text, 0);
  await b.service.until(() => b.service.accepted.length === 4);
  expect(b.service.posts.map((post) => post.batch?.join(''))).toEqual(['abc', 'a', 'a', 'bc', 'd']);
  expect(b.metrics.value('tidegate_webhook_dropped_total', { reason: 'failed' }) ?? 0).toBe(0);
});

test.each([
  [422, 'refused'],
  [500, 'failed'],
])('an event that the service answers with %i does not affect the rest of its batch', async (status, reason) => {
  const b = await bench({ poolSize: 1, batch: { size: 8, intervalMs: 20 } });
  b.service.verdict = (body) => (body.includes('"bad"') ? status : 200);
  for (const text of ['a', 'b', 'c', 'bad', 'e', 'f', 'g', 'h']) b.broker.publish('a/1', text, 0);
  const taken = (): string =>
    b.service.posts
      .filter((post) => !post.batch?.includes('bad'))
      .flatMap((post) => post.batch)
      .join('');
  await b.service.until(() => taken().length === 7);
  expect([...taken()].sort().join('')).toBe('abcefgh');
  await expect.poll(() => b.metrics.value('tidegate_webhook_dropped_total', { reason })).toBe(1);
});

const numbers = (count: number): string[] => Array.from({ length: count }, (_, i) => String(i));
const LIMITS = { maxCount: null, maxSize: null, maxAgeMs: null, overflow: null, deadLetters: null };

async function deadLetters({ queue }: Bench): Promise<string[]> {
  const found: string[] = [];
  for await (const { message, reason } of queue.deadLetters?.browse() ?? [])
    found.push(`${JSON.parse(Buffer.from(message.payload).toString()).payload} ${reason}`);
  return found;
}

test.each([503, 429])('a service that stays busy with %i makes no dead letter and keeps the order', async (status) => {
  const b = await bench();
  // It comes back at the first request of a round, long after later events were tried.
  b.service.verdict = (body) =>
    b.service.accepted.length > 0 || (b.service.posts.length > 24 && body.includes('"0"')) ? 200 : status;
  for (const text of numbers(20)) b.publish('c1', text);
  await b.service.until(() => b.service.accepted.length === 20);
  expect([b.service.accepted, await deadLetters(b)]).toEqual([numbers(20), []]);
});

test.each([400, 401, 403, 404, 302, 500, null])(
  'an outage with %s makes no dead letter and keeps the order',
  async (status) => {
    const b = await bench();
    // The service comes back during a pause, as it nearly always does.
    b.service.verdict = () => (b.pauses.length < 34 ? status : 200);
    for (const text of numbers(20)) b.publish('c1', text);
    await b.service.until(() => b.service.accepted.length === 20);
    expect(b.service.accepted).toEqual(numbers(20));
    expect(await deadLetters(b)).toEqual([]);
    expect([b.pauses[0], b.pauses[1], b.pauses[31], b.pauses[32]]).toEqual([100, 200, 5000, 30_000]);
  },
);

test('the log names a client whose events wait behind one that alone draws 502', async () => {
  const log = vi.fn<Log>();
  const b = await bench({}, log);
  b.service.verdict = (body) => (body.includes('"bad"') ? 502 : 200);
  b.publish('c1', 'bad');
  const deferred = () => log.mock.calls.find(([, id]) => id === 'HOOK-DEFERRED')?.[2];
  await expect
    .poll(() => b.publish('c2', 'good') && deferred())
    .toEqual({ clientid: 'c1', error: expect.stringContaining('502') });
});

test('the pause lasts as long as Retry-After says', async () => {
  const b = await bench();
  b.service.headers = { 'retry-after': '7' };
  b.service.answers.push(429);
  b.publish('c1', 'x');
  await b.service.until(() => b.service.accepted.length === 1);
  expect(b.pauses).toEqual([7000]);
});

test.each([1, 7])(
  "each client's events arrive once and in order from a failing service, batches of %i",
  async (size) => {
    const b = await bench({ poolSize: 8, batch: { size, intervalMs: 1 } });
    let requests = 0;
    // Without pauses one event can be every fifth request for ever, and after seven failures it may be overtaken.
    const failed: string[] = [];
    b.service.verdict = (body) => {
      if (++requests % 5 !== 0 || failed.filter((one) => one === body).length >= 2) return 200;
      failed.push(body);
      return 503;
    };
    for (let i = 0; i < 400; i++) b.publish(`c${(i * i) % 7}`, `${(i * i) % 7} ${i}`);
    await b.service.until(() => b.service.accepted.length === 400);
    const last = new Map<number, number>();
    for (const [client, i] of b.service.accepted.map((text) => String(text).split(' ').map(Number))) {
      expect(i).toBeGreaterThan(last.get(client) ?? -1);
      last.set(client, i);
    }
  },
);

test('a client whose request is slow does not hold up another', async () => {
  const b = await bench();
  b.service.held = [];
  for (const text of numbers(50)) b.publish('slow', text);
  b.publish('other', 'x');
  await b.service.until(() => b.service.posts.length === 2);
  expect(b.service.posts.map(({ body }) => body.payload).sort()).toEqual(['0', 'x']);
});

test.each([
  [422, 'c1', /^bad status 422: ok$/],
  [500, 'c1', /^bad status 500: ok$/],
  [null, 'c1', /^bad socket hang up$/],
  [500, 'c2', /^bad status 500: ok$/],
])(
  'events that alone get %s become dead letters, and those of %s behind them arrive',
  async (status, other, reason) => {
    const b = await bench({ poolSize: 1 });
    b.service.verdict = (body) => (body.includes('"bad"') ? status : 200);
    for (let i = 0; i < 2; i++) b.publish('c1', 'bad');
    for (const text of numbers(10)) b.publish(other, text);
    await expect.poll(() => b.queue.length + b.queue.taken).toBe(0);
    expect(b.service.accepted).toEqual(numbers(10));
    expect(await deadLetters(b)).toEqual([expect.stringMatching(reason), expect.stringMatching(reason)]);
    expect(b.metrics.drops.count('dead-letter')).toBe(2);
  },
);

test('a replacement takes over the queue after the request in flight, and repeats nothing', async () => {
  const b = await bench();
  b.service.held = [];
  for (const text of numbers(3)) b.publish('c1', text);
  await b.service.until(() => b.service.posts.length === 1);
  const replaced = b.replace({ headers: [['x-key', 'new']] });
  b.publish('c1', '3');
  b.service.held[0].end();
  b.service.held = null;
  await replaced;
  await b.service.until(() => b.service.posts.length === 4);
  const seen = b.service.posts.map(({ body, headers }) => `${body.payload} ${headers['x-key']}`);
  expect(seen).toEqual(['0 abc', '1 new', '2 new', '3 new']);
});

test('an event whose message expires while it waits is not sent', async () => {
  const b = await bench();
  b.service.held = [];
  b.publish('c1', 'first');
  const expiresAt = systemClock.steady() + 50;
  b.publish('c1', 'command', expiresAt);
  b.publish('c1', 'last');
  await expect.poll(() => b.service.held?.length === 1 && systemClock.steady() > expiresAt).toBe(true);
  b.service.held[0].end();
  await b.service.until(() => b.service.posts.length === 2);
  expect([b.service.posts[1].body.payload, b.metrics.drops.count('expired')]).toEqual(['last', 1]);
});

test('overflow = drop_oldest keeps the newest events, and block makes the publisher wait', async () => {
  const b = await bench({ queue: { ...LIMITS, maxCount: 8, overflow: 'drop_oldest' } });
  for (const text of numbers(30)) b.publish('c1', text);
  await b.service.until(() => b.service.accepted.length === 8);
  expect(b.service.accepted.slice(2)).toEqual(numbers(30).slice(-6));
  await b.replace({ queue: { ...LIMITS, maxCount: 2, overflow: 'block' } });
  const holds = numbers(3).map((text) => b.publish('c1', text).hold());
  expect(holds.map(({ open }) => open)).toEqual([false, false, true]);
  await b.service.until(() => b.service.accepted.length === 11);
  expect(holds[2].open).toBe(false);
});

test('a large event is sent alone', async () => {
  const b = await bench({ poolSize: 1, batch: { size: 10, intervalMs: 20 } });
  for (const text of ['a', 'x'.repeat(1_100_000), 'b']) b.broker.publish('a/1', text, 0);
  await b.service.until(() => b.service.posts.length === 3);
  expect(b.service.posts.map((post) => post.batch?.length)).toEqual([1, 1, 1]);
});

test('a stop flushes an incomplete batch', async () => {
  const b = await bench({ batch: { size: 100, intervalMs: 60_000 } });
  for (let i = 0; i < 20; i++) b.broker.publish('a/1', String(i), 0);
  await b.hook.stop(20_000);
  expect(b.service.posts.map((post) => post.batch?.length)).toEqual([20]);
});

describe.skipIf(!hasOpenssl())('a service with TLS (openssl is needed)', () => {
  async function served(authority: Authority): Promise<{ url: string; bodies: string[]; server: HttpsServer }> {
    const pair = authority.issue({ name: 'service', alt: ['DNS:localhost'] });
    const bodies: string[] = [];
    const tls = { key: readFileSync(pair.key), cert: readFileSync(pair.cert), ca: readFileSync(authority.ca) };
    const server = createHttpsServer({ ...tls, requestCert: true }, (request, response) => {
      const { CN } = (request.socket as TLSSocket).getPeerCertificate().subject ?? {};
      request.resume().on('end', () => {
        bodies.push(String(CN));
        response.end();
      });
    });
    server.listen(0, '127.0.0.1');
    await once(server, 'listening');
    const { port } = server.address() as AddressInfo;
    return { url: `https://localhost:${port}/`, bodies, server };
  }

  test.each(['file', 'folder'])('is verified with the CA %s and receives our certificate', async (kind) => {
    const authority = new Authority();
    const { url, bodies, server } = await served(authority);
    const own = authority.issue({ name: 'gateway' });
    const client = { keyPassword: null, verify: true, serverName: 'localhost' };
    const folder = dirname(authority.ca);
    copyFileSync(authority.ca, join(folder, '0123abcd.0'));
    const ca = kind === 'file' ? authority.ca : folder;
    const b = await bench({ url, tls: { ca, cert: own.cert, key: own.key, ...client } });
    b.broker.publish('a/1', 'x', 0);
    await b.hook.stop(20_000);
    expect(bodies).toEqual(['gateway']);
    server.close();
    authority.remove();
  });

  test('is not trusted without its CA: the event waits', async () => {
    const authority = new Authority();
    const { url, bodies, server } = await served(authority);
    const b = await bench({ url });
    b.broker.publish('a/1', 'x', 0);
    await expect.poll(() => b.metrics.value('tidegate_webhook_failures_total')).toBeGreaterThan(0);
    expect([bodies, b.metrics.value('tidegate_webhook_queued')]).toEqual([[], 1]);
    server.close();
    authority.remove();
  });

  test('an unreadable certificate is a startup error', async () => {
    const tls = { ca: '/nonexistent', cert: null, key: null, keyPassword: null, verify: true, serverName: null };
    await expect(bench({ url: 'https://localhost/', tls })).rejects.toMatchObject({ code: 'TRANSPORT-TLS' });
  });
});

test('splitting a batch does not use up the retries of its events', async () => {
  const b = await bench({ poolSize: 1, batch: { size: 16, intervalMs: 20 } });
  b.service.answers.push(400, 400, 400, 400, 503);
  for (let i = 0; i < 16; i++) b.broker.publish('a/1', `e${i}`, 0);
  await b.service.until(() => b.service.posts.length >= 6);
  expect(b.service.posts.slice(4, 6).map((post) => post.batch)).toEqual([['e0'], ['e0']]);
});

test('base62 takes heap in proportion to its text', () => {
  const payload = Buffer.alloc(6 << 20);
  const before = process.memoryUsage().heapUsed;
  const text = base62(payload);
  expect(process.memoryUsage().heapUsed - before).toBeLessThan(8 * text.length);
});

test('a message that matches several filters is posted once', async () => {
  const events = ['a/#', '+/1'].map((topic) => ({ event: 'on_message_publish', topic }));
  const b = await bench({ poolSize: 1, events });
  for (const topic of ['a/1', 'b/1']) b.broker.publish(topic, 'x');
  await b.hook.stop(20_000);
  expect(b.service.posts.map(({ body }) => body.topic)).toEqual(['a/1', 'b/1']);
});

describe('a named webhook', () => {
  const NAMED = { name: 'chat', poolSize: 1, events: [] };

  function send(hook: Webhook, rule: string, topic: string, body: string): void {
    const result = new Publication({ kind: 'api', clientId: `rule:${rule}`, username: null, bridge: null });
    Object.assign(result, { topic, buffer: Buffer.from(body), payloadEnd: Buffer.byteLength(body) });
    hook.take(result);
    result.buffer.fill(0);
  }

  test.each([500, 502, 503, 429, 401, 302, null])(
    'keeps the order of all rules and topics, whenever the answer %s ends',
    async (status) => {
      const { service, hook } = await bench(NAMED);
      const payloads = ['a', 'b', 'c', 'd'];
      for (const failures of [1, 2, 3, 4, 7, 12, 13]) {
        service.accepted.length = 0;
        service.answers.push(...Array(failures).fill(status));
        for (const payload of payloads) send(hook, payload, payload, JSON.stringify({ payload }));
        await service.until(() => service.accepted.length === payloads.length);
        expect(service.accepted).toEqual(payloads);
      }
    },
  );

  test('makes a dead letter of a message that the service refuses, and counts under its name', async () => {
    const { service, hook, metrics } = await bench(NAMED);
    service.verdict = (body) => (body.includes('bad') ? 400 : 200);
    for (const payload of ['bad', 'b', 'c']) send(hook, 'r', 't', JSON.stringify({ payload }));
    await service.until(() => service.accepted.length === 2);
    const refused = () => metrics.value('tidegate_webhook_dropped_total', { webhook: 'chat', reason: 'refused' });
    await expect.poll(refused).toBe(1);
  });

  test('sends the type that its headers give', async () => {
    const { service, hook } = await bench({ ...NAMED, headers: [['Content-Type', 'text/markdown']] });
    await hook.test(Buffer.from('{}'));
    expect(service.posts[0].headers['content-type']).toBe('text/markdown');
  });

  test.each([
    ['{"text":"ü"}', 'application/json'],
    ['21.5', 'application/json'],
    ['{boiler} is hot', 'text/plain; charset=utf-8'],
    [Buffer.of(0xff), 'application/octet-stream'],
  ])('gives %s the type %s', (body, type) => {
    expect(contentTypeOf(Buffer.from(body))).toBe(type);
  });

  test('masks each secret that an answer repeats by itself', () => {
    const headers = [['x-site', 'Bearer hush-header'] as const];
    const http = new HttpClient({ url: 'https://chat.invalid/a/hush%2Dpath?sig=hush-query', headers });
    expect(http.withoutSecrets('{"topic":"hush-path"} \\/a\\/hush%2Dpath hush-query, hush-header')).toBe(
      '{"topic":"***"} \\/a\\/*** ***, ***',
    );
  });
});
