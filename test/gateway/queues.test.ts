// What operators see of the queues of a whole gateway, and do with them, through REST and `ctl`.
import { existsSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { Command } from 'commander';
import mqtt, { type MqttClient } from 'mqtt';
import { expect, onTestFinished, test } from 'vitest';
import type { BooksJson } from '../../src/tools/admin/api/books.ts';
import type { QueuedMessageJson, QueueJson } from '../../src/tools/admin/api/queues.ts';
import { registerCtl } from '../../src/tools/cli/ctl/ctl.ts';
import { tempFolder } from '../harness/folders.ts';
import { testGateway } from '../harness/gateway.ts';
import { fakeIo } from '../harness/io.ts';
import { peerOf } from '../harness/nng-gateway.ts';
import { freePort } from '../harness/port.ts';
import { SP_DEFAULTS, testDriver, Watch } from '../harness/sp-sockets.ts';
import { publishAll } from '../search/defaults/sources.ts';

const HEAD = `listeners.tcp { bind = "127.0.0.1:0" }
http_server { port = 0, username = admin, password = "right-Pw" }
http_server.users { wall { password = "right-Pw", role = viewer }, shift { password = "right-Pw", role = operator } }
`;
const NOWHERE = await freePort();

function newFolder(): string {
  const folder = tempFolder();
  return folder;
}

const stored = (folder: string, more = ''): string => `persistence { path = "${folder}/t.db"${more} }\n`;

function uplink(name: string, port = NOWHERE, more = ''): string {
  const forwards = 'forwards = [ { local_topic = "d/#", remote_topic = "", prefix = "site/", qos = 1 } ]';
  return `bridges.mqtt.${name} { server = "mqtt-tcp://127.0.0.1:${port}", ${forwards}${more} }\n`;
}

async function start(conf: string) {
  const made = await testGateway(HEAD + conf);
  onTestFinished(() => made.stop());
  const logged = (msgid: string) => made.messages.filter(({ id }) => id === msgid).map(({ fields }) => fields);
  const url = `http://${String(logged('GW-READY')[0]?.http)}`;
  const ask = (method: string, path: string, user = 'admin', body?: object): Promise<Response> => {
    const headers = { authorization: `Basic ${btoa(`${user}:right-Pw`)}`, 'content-type': 'application/json' };
    return fetch(`${url}/api/v4${path}`, { method, headers, body: body && JSON.stringify(body) });
  };
  const ctl = async (...words: string[]): Promise<string> => {
    const io = fakeIo();
    const program = new Command('tidegate').exitOverride().enablePositionalOptions();
    const env = { TIDEGATE_URL: url, TIDEGATE_USER: 'admin', TIDEGATE_PASSWORD: 'right-Pw' };
    await registerCtl(program, { io, exit: () => {} }, env, false);
    await program.parseAsync(['ctl', ...words], { from: 'user' });
    return io.stdout.text();
  };
  const client = async (options: mqtt.IClientOptions = {}): Promise<MqttClient> => {
    const one = await mqtt.connectAsync(`mqtt://127.0.0.1:${made.port}`, { reconnectPeriod: 0, ...options });
    onTestFinished(() => one.endAsync(true));
    return one;
  };
  return {
    ...made,
    logged,
    ask,
    ctl,
    client,
    queues: async (): Promise<QueueJson[]> => JSON.parse(await ctl('queue', '--json')),
    ready: async (): Promise<unknown> => (await fetch(`${url}/readyz?bridges=false`)).json(),
    metric: (name: string, queue: string, key?: string) =>
      made.gateway.metrics.value(`tidegate_queue_${name}`, key === undefined ? { queue } : { queue, key }),
    publish: async (payloads: readonly string[]): Promise<void> => {
      const one = await client({ clientId: 'sensor' });
      await Promise.all(payloads.map((payload) => one.publishAsync('d/1', payload, { qos: 1 })));
    },
    reload: async (next: string): Promise<void> => {
      writeFileSync(join(made.folder, 'test.conf'), HEAD + next);
      expect(await made.gateway.reload()).toMatchObject({ ok: true });
    },
    /** Leaves a stored session that is subscribed to d/#. */
    away: async (clientId: string): Promise<void> => {
      const one = await client({ clientId, clean: false });
      await one.subscribeAsync('d/#', { qos: 2 });
      await one.endAsync();
      await expect.poll(() => made.gateway.broker.client(clientId)?.connected).toBe(false);
    },
  };
}

const numbers = (count: number): string[] => Array.from({ length: count }, (_, n) => String(n));
const lines = (output: string): QueuedMessageJson[] => JSON.parse(`[${output.trim().split('\n').join()}]`);

test('queues are listed and measured, and their messages are shown, exported and purged', async () => {
  const g = await start(`${stored(newFolder())}${uplink('up')}mqtt.max_mqueue_len = 0`);
  await g.away('a/b');
  const payloads = numbers(600).map((n) => n.padEnd(1000));
  await g.publish(payloads);
  const row = { state: 'offline', messages: 600, bytes: 600 * 1035, durable: true, dead_letters: 0 };
  expect(await g.queues()).toMatchObject([
    { name: 'mqtt:up', ...row },
    { name: 'client:a/b', ...row },
  ]);
  expect(await g.ctl('queue')).toMatch(/^QUEUE +STATE +MESSAGES.*\nmqtt:up +offline +600 +606.4 KB/);
  await expect.poll(() => g.metric('until_full_seconds', 'mqtt:up')).toBeGreaterThan(0);
  expect([g.metric('messages', 'mqtt:up'), g.metric('messages', 'clients')]).toEqual([600, 600]);
  expect(g.metric('oldest_age_seconds', 'clients')).toBeGreaterThan(0);
  expect(await (await g.ask('GET', '/prometheus')).text()).not.toContain('a/b');
  for (const name of ['mqtt:up', 'client:a/b']) {
    expect(JSON.parse(await g.ctl('queue', 'peek', name, '--limit', '1', '--json'))).toMatchObject([
      { topic: 'd/1', qos: 1, payload: payloads[0], from_client_id: 'sensor' },
    ]);
    expect(lines(await g.ctl('queue', 'export', name)).map(({ payload }) => payload)).toEqual(payloads);
    expect(await g.ctl('queue', 'purge', name)).toBe('600 dropped\n');
  }
  expect(await g.queues()).toMatchObject([{ name: 'mqtt:up', messages: 0, empty_in_ms: 0 }]);
  expect(g.gateway.metrics.drops.count('purged')).toBe(1200);
  await expect(g.ctl('queue', 'export', 'mqtt:other')).rejects.toThrow('no such queue');
});

test('an export shows the id that a worker gets for a job, and none for other messages', async () => {
  const url = `ipc://${newFolder()}/work`;
  const rule = 'local_topic = "d/#", frame = topic, remote_topic = "{job_id}", nng_delimiter = "#"';
  const g = await start(`${uplink('up')}bridges.nng.req.w { enable = true, req_url = "${url}", work = [{ ${rule} }] }`);
  await g.publish(['x']);
  expect(lines(await g.ctl('queue', 'export', 'mqtt:up'))[0]).not.toHaveProperty('job_id');
  const [{ job_id }] = lines(await g.ctl('queue', 'export', 'nng:req:w'));
  const socket = testDriver().open('rep0', SP_DEFAULTS);
  onTestFinished(() => socket.stop(0));
  const watch = new Watch(socket);
  socket.dial(url);
  await expect.poll(() => watch.bodies).toEqual([`${job_id}#x`]);
});

test('each action needs its role and is audited', async () => {
  const g = await start(uplink('up') + uplink('second'));
  await g.publish(['x']);
  const statuses = (method: string, path: string, body?: object): Promise<number[]> =>
    Promise.all(['wall', 'shift'].map(async (user) => (await g.ask(method, path, user, body)).status));
  const up = '/queues/mqtt:up';
  expect(await statuses('GET', up)).toEqual([200, 200]);
  expect(await statuses('GET', `${up}/messages`)).toEqual([403, 200]);
  expect(await statuses('GET', `${up}/messages?limit=0`)).toEqual([403, 400]);
  expect(await statuses('GET', `${up}/messages/export`)).toEqual([403, 200]);
  expect(await statuses('POST', `${up}/move`, { to: 'mqtt:second' })).toEqual([403, 403]);
  expect(await statuses('POST', '/store/backup')).toEqual([403, 403]);
  expect(await statuses('DELETE', up)).toEqual([403, 409]);
  expect(await statuses('DELETE', `${up}/messages`)).toEqual([403, 200]);
  expect(g.logged('WEB-CHANGE')).toMatchObject([
    { user: 'shift', method: 'GET', path: '/api/v4/queues/mqtt%3Aup/messages/export' },
    { user: 'shift', method: 'DELETE', path: `/api/v4${up}/messages`, status: 200 },
  ]);
  expect(g.logged('WEB-NOT-CHANGED').map((one) => one?.status)).toEqual([403, 403, 403, 403, 403, 409, 403]);
  expect(g.logged('QUE-PURGED')).toEqual([{ queue: 'mqtt:up', messages: 1 }]);
  await expect(g.ctl('queue', 'move', 'mqtt:up', 'mqtt:up')).rejects.toThrow('itself');
  await expect(g.ctl('store', 'backup', join(newFolder(), 'b.db'))).rejects.toThrow('has no store');
});

test('the queue of an MQTT bridge renamed between two runs is kept, reported and handed over', async () => {
  const store = stored(newFolder());
  const first = await start(store + uplink('old'));
  await first.publish(numbers(1500));
  await first.stop();
  const central = await start('mqtt.max_mqueue_len = 0');
  const reader = await central.client();
  const arrived: string[] = [];
  reader.on('message', (topic, payload) => arrived.push(`${topic} ${payload}`));
  await reader.subscribeAsync('site/#', { qos: 1 });
  const g = await start(store + uplink('new', central.port));
  expect(g.logged('QUE-UNCLAIMED')).toMatchObject([{ queue: 'mqtt:old', messages: 1500 }]);
  expect(g.metric('unclaimed', 'mqtt:old')).toBe(1);
  expect(await g.ready()).toMatchObject({ status: 'ok', degraded: expect.stringContaining('queues') });
  expect(await g.ctl('status')).toContain('queues.mqtt:old: it holds messages');
  await expect(g.ctl('queue', 'move', 'mqtt:new', 'mqtt:old')).rejects.toThrow('not configured');
  await g.ctl('queue', 'move', 'mqtt:old', 'mqtt:new');
  await expect.poll(() => arrived.length).toBe(1500);
  expect(arrived).toEqual(numbers(1500).map((n) => `site/d/1 ${n}`));
  expect(await g.queues()).toMatchObject([{ name: 'mqtt:new' }]);
  expect(g.metric('unclaimed', 'mqtt:old')).toBeUndefined();
  expect(await g.ready()).not.toHaveProperty('degraded');
});

test('the queues of NNG bridges that a reload removes are kept, to be handed over or deleted', async () => {
  const folder = newFolder();
  const rules = 'forwards = [ { local_topic = "d/#", nng_delimiter = "|", qos = 1 } ]';
  const push = (name: string): string =>
    `bridges.nng.push.${name} { enable = true, push_url = "tcp://127.0.0.1:0", spool = 1MB, ${rules} }\n`;
  const g = await start(stored(folder) + push('old') + push('gone') + uplink('up'));
  await g.publish(numbers(3));
  await g.reload(stored(folder) + push('new') + uplink('up'));
  expect(g.logged('QUE-UNCLAIMED').map((fields) => fields?.queue)).toEqual(['nng:push:old', 'nng:push:gone']);
  await expect(g.ctl('queue', 'move', 'nng:push:old', 'mqtt:up')).rejects.toThrow('same type');
  const { socket, watch } = await peerOf(g, 'push', 'new', 'pull0');
  onTestFinished(() => socket.stop(0));
  expect(await g.ctl('queue', 'move', 'nng:push:old', 'nng:push:new')).toBe('3 moved\n');
  await expect.poll(() => watch.bodies).toEqual(['d/1|0', 'd/1|1', 'd/1|2']);
  expect(await g.ctl('queue', 'delete', 'nng:push:gone')).toBe('3 dropped\n');
  await g.stop();
  const again = await start(stored(folder));
  expect(await again.queues()).toMatchObject([{ name: 'mqtt:up', state: 'unclaimed', messages: 3 }]);
});

test('a hand-over stops at the limit of its target and loses nothing', async () => {
  const g = await start(uplink('old'));
  await g.publish(numbers(5));
  await g.reload(uplink('new', NOWHERE, ', queue.max_count = 2'));
  expect(await g.ctl('queue', 'move', 'mqtt:old', 'mqtt:new')).toBe('2 moved, 3 left\n');
  await expect(g.ctl('queue', 'move', 'mqtt:old', 'mqtt:new')).rejects.toThrow('is full');
  expect((await g.queues()).map(({ messages }) => messages)).toEqual([2, 3]);
  const books: BooksJson = JSON.parse(await g.ctl('books', '--json'));
  expect(books.receivers.filter(({ receiver }) => receiver.startsWith('mqtt:'))).toMatchObject([
    { offered: 2, queued: 2 },
    { offered: 3, queued: 3 },
  ]);
});

test('dead letters are shown with their reason, and arrive when they are retried', async () => {
  let status = 400;
  const taken: string[] = [];
  const service = createServer(async (request, response) => {
    const { payload } = JSON.parse(await text(request));
    if (status === 200) taken.push(payload);
    response.writeHead(payload === 'good' ? 200 : status).end();
  });
  await new Promise<void>((resolve) => service.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => void service.close());
  const url = `http://127.0.0.1:${(service.address() as AddressInfo).port}/`;
  const events = 'events = [ { event = on_message_publish, topic = "d/#" } ]';
  const g = await start(`${stored(newFolder())}webhook { enable = true, url = "${url}", ${events} }`);
  await g.publish([...numbers(2), 'good']);
  await expect.poll(() => g.metric('dead_letters', 'webhook')).toBe(2);
  expect(await g.ctl('queue', 'peek', 'webhook', '--dead')).toMatch(/REASON.*\n.*d\/1.*status 400/);
  expect(lines(await g.ctl('queue', 'export', 'webhook', '--dead'))).toHaveLength(2);
  status = 200;
  expect(await g.ctl('queue', 'retry', 'webhook')).toBe('2 moved\n');
  await expect.poll(() => taken).toEqual(numbers(2));
  expect(g.metric('dead_letters', 'webhook')).toBe(0);
});

test('a retry of messages that the rule of a table could not read is no failure', async () => {
  const folder = newFolder();
  const g = await start(`${stored(folder)}tables.t.path = "${folder}/rows.db"
    rules.r { from = "d/#", set { v = "payload.v" }, to_table = t }`);
  await g.publish(['{"v":']);
  await expect.poll(() => g.metric('dead_letters', 'table:t')).toBe(1);
  expect(await g.ctl('queue', 'retry', 'table:t')).toBe('0 moved, 1 left; the rule could not read 1\n');
});

test('an MQTT bridge sends its retried dead letters under their remote topic', async () => {
  const deny = 'auth.acl.rules = [ { permit = deny, username = "#", action = publish, topics = [ "site/d/1" ] } ]';
  const central = await start(`auth.no_match = allow\n${deny}`);
  const g = await start(uplink('up', central.port, ', proto_ver = 5, username = u'));
  await g.publish(numbers(2));
  await expect.poll(() => g.logged('QUE-PAUSED')).toMatchObject([{ queue: 'mqtt:up', messages: 2 }]);
  expect(await g.ready()).toMatchObject({ degraded: expect.stringContaining('queues') });
  expect(await g.ctl('status')).toMatch(/queues.mqtt:up: it is paused: a message to "d\/1".* as "site\/d\/1"/);
  await (await g.client()).publishAsync('d/2', 'good', { qos: 1 });
  await expect.poll(() => g.metric('dead_letters', 'mqtt:up')).toBe(2);
  expect(await g.ready()).not.toHaveProperty('degraded');
  await central.reload('auth.no_match = allow');
  const reader = await central.client();
  const arrived: string[] = [];
  reader.on('message', (topic, payload) => arrived.push(`${topic} ${payload}`));
  await reader.subscribeAsync('site/#', { qos: 1 });
  await g.ctl('queue', 'retry', 'mqtt:up');
  await expect.poll(() => arrived).toEqual(['site/d/1 0', 'site/d/1 1']);
});

test('a full queue is reported once, with the key that gives it room', async () => {
  const up = uplink('up', NOWHERE, ', queue { max_count = 2, overflow = drop_oldest }');
  const g = await start(up);
  await g.publish(numbers(5));
  const key = 'bridges.mqtt.up.queue.max_count';
  await expect.poll(() => g.logged('QUE-FULL')).not.toEqual([]);
  await g.reload(up + uplink('second'));
  expect(g.logged('QUE-FULL')).toMatchObject([{ queue: 'mqtt:up', key, messages: 2 }]);
  expect(g.metric('full', 'mqtt:up', key)).toBe(1);
  expect(await g.ctl('status')).toContain(`queues.mqtt:up: it is full: see ${key}`);
});

test('a session that has used its share of the store is reported while the store is ok', async () => {
  const g = await start(`${stored(newFolder(), ', max_size = 8MB')}mqtt { max_mqueue_len = 0, max_mqueue_bytes = 0 }`);
  await g.away('away');
  const sensor = await g.client({ protocolVersion: 5 });
  const fill = async (): Promise<void> => {
    for (let n = 0; n < 100; n++) await sensor.publishAsync('d/1', Buffer.alloc(100_000), { qos: 1 });
  };
  await expect(fill()).rejects.toMatchObject({ code: 0x97 });
  expect(g.gateway.metrics.value('tidegate_store_ok')).toBe(1);
  expect(g.metric('full', 'clients', 'persistence.max_size')).toBe(1);
  await expect
    .poll(() => g.logged('QUE-FULL'))
    .toMatchObject([{ queue: 'client:away', key: 'persistence.max_size', overflow: 'refuse' }]);
  expect(await g.ready()).toMatchObject({ store: 'ok', degraded: 'queues' });
});

test('the status names a session that holds much spare room, before anything is dropped', async () => {
  const g = await start(`${stored(newFolder(), ', max_size = 16MB')}${uplink('up')}`);
  await g.away('away');
  const publish = (count: number) =>
    publishAll(g.gateway.bound[0].port, 'd/1', new Array(count).fill('x'.repeat(1000)));
  await publish(3000);
  expect(await g.ctl('status')).not.toContain('client:away');
  await publish(6000);
  expect(await g.ctl('status')).toContain('these queues hold much of it: "client:away"');
  expect(g.gateway.metrics.drops.count('evicted')).toBe(0);
});

test('a purge keeps a QoS 2 message that was sent before a restart', async () => {
  const store = stored(newFolder());
  const first = await start(store);
  const slow = await first.client({ clientId: 'slow', clean: false });
  await slow.subscribeAsync('d/#', { qos: 2 });
  const sent = new Promise((resolve) => {
    // Never called back, so the exchange stays open.
    slow.handleMessage = resolve;
  });
  await (await first.client()).publishAsync('d/1', 'open', { qos: 2 });
  await sent;
  slow.stream.destroy();
  await expect.poll(() => first.gateway.broker.client('slow')?.connected).toBe(false);
  await first.publish(numbers(2));
  await first.stop();
  const g = await start(store);
  expect(await g.ctl('queue', 'purge', 'client:slow')).toMatch(/^2 dropped, 1 in flight kept; .*--session.*\n$/);
  expect(lines(await g.ctl('queue', 'export', 'client:slow'))).toMatchObject([{ qos: 2, state: 'received' }]);
});

test('a gateway starts from the backup of a running one', async () => {
  const [folder, other] = [newFolder(), newFolder()];
  const g = await start(stored(folder) + uplink('up'));
  await g.publish(numbers(500).map((n) => n.padEnd(2000)));
  expect(await g.ctl('store', 'backup', join(other, 't.db'))).toMatch(/ written to /);
  await g.publish(['later']);
  expect(g.logged('WEB-CHANGE')).toMatchObject([{ path: '/api/v4/store/backup', status: 200 }]);
  await expect(g.ctl('store', 'backup', join(other, 't.db'))).rejects.toThrow('--force');
  await expect(g.ctl('store', 'backup', join(folder, 't.db'), '--force')).rejects.toThrow('in use');
  await expect(g.ctl('store', 'backup', join(other, 'no/t.db'))).rejects.toThrow('no/t.db: ');
  expect(existsSync(join(other, 'no'))).toBe(false);
  const restored = await start(stored(other, ', on_corrupt = stop') + uplink('up'));
  expect(await restored.queues()).toMatchObject([{ name: 'mqtt:up', messages: 500 }]);
});
