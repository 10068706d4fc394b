// Rules in a whole gateway: from MQTT and NNG, to topics, bridges and the webhook; loops, rate limits, run-time
// changes, zero-cost cases.

import { writeFileSync } from 'node:fs';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import path from 'node:path';
import { Command } from 'commander';
import mqtt, { type IPublishPacket, type MqttClient } from 'mqtt';
import { afterEach, describe, expect, onTestFinished, test } from 'vitest';
import { openDatabase } from '../../src/core/store/sqlite/driver.ts';
import { registerCtl } from '../../src/tools/cli/ctl/ctl.ts';
import { tempFolder } from '../harness/folders.ts';
import { type TestGateway, testGateway } from '../harness/gateway.ts';
import { fakeIo } from '../harness/io.ts';
import { onLoopback } from '../harness/loopback.ts';
import { HEAD, peerOf } from '../harness/nng-gateway.ts';
import { sendText } from '../harness/sp-sockets.ts';
import { Conditions } from '../harness/wait.ts';

let gateway: TestGateway;
const clients: MqttClient[] = [];
const servers: Server[] = [];
afterEach(async () => {
  await Promise.all(clients.splice(0).map((client) => client.endAsync(true)));
  for (const server of servers.splice(0)) server.close();
  await gateway.stop();
});

interface Seen {
  readonly client: MqttClient;
  readonly messages: { topic: string; text: string; qos: number; retain: boolean; packet: IPublishPacket }[];
  until(count: number): Promise<string[]>;
}
async function listener(filter: string, version: 4 | 5 = 4): Promise<Seen> {
  const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${gateway.port}`, { protocolVersion: version });
  clients.push(client);
  const messages: Seen['messages'] = [];
  const conditions = new Conditions();
  client.on('message', (topic, payload, packet) => {
    messages.push({ topic, text: payload.toString(), qos: packet.qos, retain: packet.retain, packet });
    conditions.check();
  });
  await client.subscribeAsync(filter, { qos: 2 });
  const until = async (count: number): Promise<string[]> => {
    await conditions.wait(() => messages.length >= count);
    return messages.map(({ topic, text }) => `${topic} ${text}`);
  };
  return { client, messages, until };
}
const start = async (conf: string): Promise<void> => {
  gateway = await testGateway(HEAD + conf);
};
const status = (name: string) => gateway.gateway.rules.list().find((rule) => rule.name === name);

describe('rules', () => {
  test('a rule filters, makes a new object and publishes it with its QoS', async () => {
    await start(`rules.hot { from = ["sensor/+/data"], where = "payload.temp > 20",
      set = { device = "topic", temp = "payload.temp" }, to = "out/{1}", qos = 1 }`);
    const out = await listener('out/#');
    for (const temp of [19, 21.5, 20])
      await out.client.publishAsync('sensor/k1/data', JSON.stringify({ temp }), { qos: 0 });
    await out.client.publishAsync('sensor/k2/data', '{"temp":30}', { qos: 2 });
    expect(await out.until(2)).toEqual([
      'out/k1 {"device":"sensor/k1/data","temp":21.5}',
      'out/k2 {"device":"sensor/k2/data","temp":30}',
    ]);
    expect(out.messages.map(({ qos }) => qos)).toEqual([1, 1]);
    expect(status('hot')).toMatchObject({ matched: 4, passed: 2, dropped: { filtered: 2 }, lastError: null });
  });
  test('a failed rule is counted with its last error, and the original message is still delivered', async () => {
    await start(`rules.r { from = "s/#", where = "payload.t > 1", to = "out" }`);
    const all = await listener('#');
    await all.client.publishAsync('s/1', '{"x":1}', { qos: 1 });
    await all.client.publishAsync('s/1', '{"t":2}', { qos: 1 });
    expect((await all.until(3)).sort()).toEqual(['out {"t":2}', 's/1 {"t":2}', 's/1 {"x":1}']);
    expect(status('r')).toMatchObject({
      dropped: { error: 1 },
      lastError: { topic: 's/1', text: 'where: No such key: t' },
    });
    expect(gateway.messages.filter(({ id }) => id === 'RULE-ERROR')).toHaveLength(1);
  });
  test('a message that two filters of a rule match is processed once', async () => {
    await start(`rules.r { from = ["a/#", "a/+"], to = "out/{1}" }`);
    const out = await listener('out/#');
    await out.client.publishAsync('a/x', '1', { qos: 1 });
    await out.client.publishAsync('a/end', '2', { qos: 1 });
    expect(await out.until(2)).toEqual(['out/x 1', 'out/end 2']);
  });
  test('a rule does not receive its own output', async () => {
    await start(`rules.r { from = "#", to = "copy/{topic}" }`);
    const out = await listener('copy/#');
    await out.client.publishAsync('a', '1', { qos: 1 });
    await out.client.publishAsync('b', '2', { qos: 1 });
    expect(await out.until(2)).toEqual(['copy/a 1', 'copy/b 2']);
    expect(status('r')).toMatchObject({ matched: 2, passed: 2, dropped: {} });
  });
  test('rules that feed each other end with an alarm', async () => {
    await start(`rules.a { from = "ping", to = "pong" }, rules.b { from = "pong", to = "ping" }`.replace('}, ', '}\n'));
    const out = await listener('#');
    await out.client.publishAsync('ping', '1', { qos: 1 });
    await out.client.publishAsync('end', '1', { qos: 1 });
    const seen = await out.until(4);
    expect(seen).toEqual(['ping 1', 'pong 1', 'ping 1', 'end 1']);
    expect(status('a')).toMatchObject({ dropped: { loop: 1 } });
    expect(gateway.messages.find(({ id }) => id === 'RULE-LOOP')?.fields).toMatchObject({ rules: ['a', 'b', 'a'] });
  });
  test('a chain of nine rules ends after the eighth', async () => {
    const rules = Array.from({ length: 9 }, (_, i) => `rules.r${i} { from = "c/${i}", to = "c/${i + 1}" }`);
    await start(rules.join('\n'));
    const out = await listener('c/#');
    await out.client.publishAsync('c/0', 'x', { qos: 1 });
    expect(await out.until(9)).toEqual(Array.from({ length: 9 }, (_, i) => `c/${i} x`));
    expect(status('r8')).toMatchObject({ passed: 0, dropped: { loop: 1 } });
    expect(gateway.messages.filter(({ id }) => id === 'RULE-LOOP')).toHaveLength(1);
  });
  test('only values that have changed enough pass, per topic', async () => {
    await start(`rules.r { from = "s/+", changed = "payload.t", by = 0.5, to = "out/{1}" }`);
    const out = await listener('out/#');
    for (const [topic, t] of [
      ['a', 20],
      ['a', 20.4],
      ['b', 20.4],
      ['a', 20.5],
      ['a', 20.9],
      ['a', 20],
      ['b', 21],
    ])
      await out.client.publishAsync(`s/${topic}`, JSON.stringify({ t }), { qos: 1 });
    expect(await out.until(5)).toEqual([
      'out/a {"t":20}',
      'out/b {"t":20.4}',
      'out/a {"t":20.5}',
      'out/a {"t":20}',
      'out/b {"t":21}',
    ]);
    expect(status('r')?.dropped).toEqual({ unchanged: 2 });
  });
  test("a throttle passes a topic's first message immediately and the last one after the interval", async () => {
    await start(`rules.r { from = "s/+", throttle = 150ms, to = "out/{1}" }`);
    const out = await listener('out/#');
    for (let i = 1; i <= 20; i++) out.client.publish('s/a', String(i), { qos: 0 });
    await out.client.publishAsync('s/b', '1', { qos: 1 });
    expect(await out.until(3)).toEqual(['out/a 1', 'out/b 1', 'out/a 20']);
    expect(status('r')).toMatchObject({ matched: 21, passed: 3, dropped: { throttled: 18 } });
  });
  test('properties are preserved, and mark a new object as JSON', async () => {
    await start(`rules.same { from = "p/a", to = "out/a" }
      rules.made { from = "p/b", set = { u = "properties.userProperties[\\"site\\"]" }, to = "out/b" }`);
    const out = await listener('out/#', 5);
    const properties = { userProperties: { site: 'n' }, contentType: 'text/plain' };
    await out.client.publishAsync('p/a', 'x', { qos: 1, properties });
    await out.client.publishAsync('p/b', 'x', { qos: 1, properties });
    expect(await out.until(2)).toEqual(['out/a x', 'out/b {"u":"n"}']);
    expect(out.messages.map(({ packet }) => packet.properties?.contentType)).toEqual([
      'text/plain',
      'application/json',
    ]);
    expect(out.messages.map(({ packet }) => ({ ...packet.properties?.userProperties }))).toEqual([
      { site: 'n' },
      { site: 'n' },
    ]);
  });
  test("NanoMQ's repub SQL is a rule", async () => {
    await start(`rules.repub { rules = [ { server = "mqtt-tcp://localhost:1883", topic = "topic/repub1", keepalive = "60s",
      sql = "SELECT topic, payload FROM \\"abc\\"" },
      { topic = "y", sql = "SELECT payload.x.y as y, payload.z as z FROM \\"#\\" WHERE y > 10 and z != 'str'" } ] }
      rules.sqlite { path = "/x.db", rules = [ { sql = "SELECT * FROM \\"t\\"", table = t } ] }`);
    const out = await listener('#');
    await out.client.publishAsync('abc', 'aaa', { qos: 1 });
    await out.client.publishAsync('m', '{"x":{"y":11},"z":"v"}', { qos: 1 });
    await out.client.publishAsync('m', '{"x":{"y":9}}', { qos: 1 });
    const seen = await out.until(5);
    expect(seen.filter((line) => /^(?:topic|y)/.test(line))).toEqual([
      'topic/repub1 {"topic":"abc","payload":"aaa"}',
      'y {"y":11,"z":"v"}',
    ]);
  });
  test('an inbound NNG bridge can be a source, an outbound one a target', async () => {
    await start(`bridges.nng.sub.in { enable = true, sub_url = "tcp://127.0.0.1:0", subscription = [ { frame = payload, local_topic = "raw/x" } ] }
      bridges.nng.pub.out { enable = true, pub_url = "tcp://127.0.0.1:0", forwards = [ { local_topic = "never", remote_topic = r, nng_delimiter = ":" } ] }
      bridges.nng.push.bare { enable = true, push_url = "tcp://127.0.0.1:0" }
      rules.a { from = "nng:in", where = "payload.n > 1", set = { m = "payload.n * 2" }, to_nng = out, to = "x" }
      rules.b { from = "nng:in", to_nng = bare }
      rules.c { from = "nng:in", to_nng = nobody }`);
    const sender = await peerOf(gateway, 'sub', 'in', 'pub0');
    const taker = await peerOf(gateway, 'pub', 'out', 'sub0');
    const bare = await peerOf(gateway, 'push', 'bare', 'pull0');
    for (const n of [1, 2, 3]) sendText(sender.socket, JSON.stringify({ n }));
    await taker.watch.until(() => taker.watch.bodies.length === 2);
    await bare.watch.until(() => bare.watch.bodies.length === 3);
    expect(taker.watch.bodies).toEqual(['r:{"m":4}', 'r:{"m":6}']);
    expect(bare.watch.bodies).toEqual(['{"n":1}', '{"n":2}', '{"n":3}']);
    expect(status('c')).toMatchObject({ passed: 0, dropped: { 'no-bridge': 3 } });
    await Promise.all([sender, taker, bare].map(({ socket }) => socket.stop(100)));
  });
  test('the webhook gets the result', async () => {
    const bodies: string[] = [];
    let look = (): void => {};
    const server = createServer((request, response) => {
      request.on('data', (chunk: Buffer) => bodies.push(chunk.toString()));
      request.on('end', () => {
        response.end();
        look();
      });
    });
    servers.push(server);
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    const { port } = server.address() as AddressInfo;
    await start(`webhook { enable = true, url = "http://127.0.0.1:${port}/" }
      rules.r { from = "s/#", set = { v = "payload.v" }, to = "alarm", to_webhook = true }`);
    const out = await listener('alarm');
    await out.client.publishAsync('s/1', '{"v":1,"w":2}', { qos: 1 });
    expect(await out.until(1)).toEqual(['alarm {"v":1}']);
    await new Promise<void>((resolve) => {
      look = () => bodies.length > 0 && resolve();
      look();
    });
    expect(JSON.parse(bodies[0])).toMatchObject({ topic: 'alarm', payload: '{"v":1}' });
  });
  test.each([
    'validation.v { topics = [alarm], content = json, action = refuse }',
    'validation.v { topics = [alarm], content = json, action = drop }',
  ])('a result that fails a check does not reach the webhook either: %s', async (check) => {
    const posted: string[] = [];
    const server = createServer(async (request, response) => {
      posted.push(JSON.parse((await request.toArray()).join('')).payload);
      response.end();
    });
    await start(`webhook { url = "http://127.0.0.1:${await onLoopback(server)}/", pool_size = 1 }
      rules.r { from = "s/#", to = "alarm", to_webhook = true }
      ${check}`);
    const out = await listener('alarm');
    for (const qos of [0, 1, 2] as const)
      for (const payload of ['not JSON', String(qos)]) await out.client.publishAsync('s/1', payload, { qos });
    expect(await out.until(3)).toEqual(['alarm 0', 'alarm 1', 'alarm 2']);
    await expect.poll(() => posted).toContain('2');
    expect(posted).toEqual(['0', '1', '2']);
  });
  test('at a stop, what throttles hold still reaches later rules, the webhook and bridges', async () => {
    const posted: string[] = [];
    const server = createServer((request, response) => {
      request.on('data', (chunk: Buffer) => posted.push(JSON.parse(chunk.toString()).payload));
      request.on('end', () => response.end());
    });
    servers.push(server);
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    const remote = await testGateway(`${HEAD}rules.seen { from = "u", to = "v" }`);
    onTestFinished(() => remote.stop());
    await start(`webhook { enable = true, url = "http://127.0.0.1:${(server.address() as AddressInfo).port}/" }
      bridges.mqtt.up { server = "mqtt-tcp://127.0.0.1:${remote.port}", forwards = [{ local_topic = "u", remote_topic = "u" }] }
      rules.a { from = "t", to = "u", to_webhook = true, throttle = 1h }
      rules.b { from = "s", to = "t", throttle = 1h }`);
    await expect.poll(() => gateway.gateway.bridges.list()[0].state).toBe('connected');
    const { client } = await listener('none');
    for (const text of ['first', 'last']) await client.publishAsync('s', text, { qos: 1 });
    await gateway.gateway.stop(5000);
    expect([posted.sort(), remote.gateway.rules.list()[0].matched]).toEqual([['first', 'last'], 2]);
  });
  test('a live test sees properties, and sees a message once if it matches several filters', async () => {
    await start(`rules.r { from = ["s/#", "+/1"], where = "has(properties.contentType)", to = "out" }`);
    const watched = gateway.gateway.rules.watch('r', 5000, 2);
    const { client } = await listener('none', 5);
    for (const topic of ['s/1', 't/1']) await client.publishAsync(topic, '', { properties: { contentType: 'a' } });
    const results = ['s/1', 't/1'].map((topic) => ({ sample: { topic }, result: { outcome: 'passed' } }));
    expect(await watched).toMatchObject({ results });
  });
  test('items and alarms reach an NNG bridge and the webhook', async () => {
    const posted: string[] = [];
    const server = createServer(async (request, response) => {
      posted.push(JSON.parse((await request.toArray()).join('')).payload);
      response.end();
    });
    await start(`webhook { url = "http://127.0.0.1:${await onLoopback(server)}/", pool_size = 1 }
      bridges.nng.push.p { enable = true, push_url = "tcp://127.0.0.1:0", forwards = [{ local_topic = none, frame = payload }] }
      rules.split { from = s, each = payload, to_nng = p, to_webhook = true }
      rules.quiet { from = "+", silent_for = 50ms, set.silent = silent, to_nng = p, to_webhook = true }`);
    const frames: string[] = [];
    const { socket } = await peerOf(gateway, 'push', 'p', 'pull0');
    onTestFinished(() => socket.stop(0));
    socket.onMessage((bytes, from, to) => frames.push(Buffer.from(bytes.subarray(from, to)).toString()));
    await (await listener('none')).client.publishAsync('s', '["a",2]', { qos: 1 });
    const expected = ['a', '2', '{"silent":true}'];
    await expect.poll(() => [frames, posted.toSorted()]).toEqual([expected, expected.toSorted()]);
  });
  test('500 items become 500 rows in order and with one time, and an alarm becomes a row', async () => {
    const file = path.join(tempFolder(), 'rows.db');
    await start(`tables.tags.path = "${file}", tables.alarms.path = "${file}"
      rules.split { from = "plc/+", each = "payload.values", to_table = tags }
      rules.quiet { from = "plc/+", silent_for = 50ms, to_table = alarms }`);
    const values = Array.from(
      { length: 500 },
      (_, n) => [`tag${n}`, [n + 0.5, 'ON', null, { a: n }, true][n % 5]] as const,
    );
    const payload = JSON.stringify({ values: Object.fromEntries(values) });
    await (await listener('none')).client.publishAsync('plc/1', payload, { qos: 1 });
    await expect.poll(() => status('quiet')?.passed).toBe(1);
    await gateway.gateway.stop(30_000);
    const db = openDatabase(file);
    onTestFinished(() => db.close());
    const rowsOf = (sql: string): unknown => db.prepare(sql, true).all([]);
    const textOf = (value: unknown) => (value === null || typeof value === 'string' ? value : JSON.stringify(value));
    expect(rowsOf('SELECT topic, key, payload FROM tags ORDER BY rowid')).toEqual(
      values.map(([key, value]) => ['plc/1', key, textOf(value)]),
    );
    expect(rowsOf('SELECT count(DISTINCT time) FROM tags')).toEqual([[1]]);
    expect(rowsOf('SELECT topic, silent, last IS NULL FROM alarms')).toEqual([['plc/1', 1, 0]]);
  });
  test('an item has the properties of its message, with a content type of its own', async () => {
    await start('rules.r { from = s, each = payload, to = "out/{key}" }');
    const out = await listener('out/#', 5);
    const properties = { contentType: 'x', userProperties: { a: 'b' } };
    await out.client.publishAsync('s', '["ON",1]', { properties });
    await out.until(2);
    expect(out.messages.map(({ packet }) => packet.properties)).toMatchObject(
      ['text/plain', 'application/json'].map((contentType) => ({ ...properties, contentType })),
    );
  });
  test.each([
    ['proto_ver = 4', ''],
    ['proto_ver = 4, no_local_v4 = false', ''],
    ['proto_ver = 5', ''],
    ['proto_ver = 5', ', retain_as_published = true'],
  ])('the retained value that a bridge fetches again ends no silence: %s%s', async (keys, flags) => {
    const remote = await testGateway();
    onTestFinished(() => remote.stop());
    const conf = (qos: number): string => `rules.r { from = "s/+", silent_for = 50ms, to = alarm }
      bridges.mqtt.up { server = "mqtt-tcp://127.0.0.1:${remote.port}", clientid = up, backoff_max = 1s, ${keys}
        subscription = [{ remote_topic = "s/+", qos = ${qos}${flags} }] }`;
    const sensor = await mqtt.connectAsync(`mqtt://127.0.0.1:${remote.port}`);
    clients.push(sensor);
    await sensor.publishAsync('s/1', 'on', { qos: 1, retain: true });
    await start(conf(0));
    await expect.poll(() => status('r')?.silent).toBe(1);
    writeFileSync(path.join(gateway.folder, 'test.conf'), HEAD + conf(1));
    await gateway.gateway.reload();
    await expect.poll(() => status('r')).toMatchObject({ passed: 1, dropped: { repeated: 1 } });
    await sensor.publishAsync('s/1', 'on', { qos: 1, retain: true });
    await expect.poll(() => status('r')).toMatchObject({ passed: 3, dropped: { heard: 2, repeated: 1 } });
  });
  test('a reload adds, changes and removes rules; an invalid expression changes nothing and says where', async () => {
    await start(`rules.a { from = "s", to = "a" }\nrules.b { from = "s", to = "b" }\n`);
    const out = await listener('#');
    const file = path.join(gateway.folder, 'test.conf');
    writeFileSync(
      file,
      `${HEAD}rules.a { from = "s", to = "a" }\nrules.c { from = "s",\n  where = "payload.", to = "c" }\n`,
    );
    const refused = await gateway.gateway.reload();
    expect(refused).toMatchObject({ ok: false });
    expect(JSON.stringify(refused)).toMatch(/test\.conf:5:\d+: rules\.c\.where: Expected IDENTIFIER/);
    await out.client.publishAsync('s', '1', { qos: 1 });
    expect((await out.until(3)).sort()).toEqual(['a 1', 'b 1', 's 1']);
    writeFileSync(file, `${HEAD}\nrules.a { from = "s", to = "a" }\nrules.c { from = "s", to = "c" }\n`);
    expect(await gateway.gateway.reload()).toMatchObject({ ok: true });
    await out.client.publishAsync('s', '2', { qos: 1 });
    expect((await out.until(6)).slice(3).sort()).toEqual(['a 2', 'c 2', 's 2']);
    // The unchanged rule keeps its counters.
    expect(status('a')).toMatchObject({ matched: 2 });
    expect(status('b')).toBeUndefined();
  });
  test('an invalid expression prevents startup', async () => {
    await expect(start('rules.a { from = "s", to = "a", where = "nobody == 1" }')).rejects.toThrow(
      /rules\.a\.where: Unknown variable: nobody/,
    );
    await start('');
  });
});

describe('rules by REST and ctl', () => {
  const HTTP = 'http_server { port = 0, ip_addr = "127.0.0.1", username = admin, password = "a-long-password" }\n';
  let url = '';
  const begin = async (conf: string): Promise<void> => {
    await start(HTTP + conf);
    const ready = gateway.messages.find(({ id }) => id === 'GW-READY');
    url = String(ready?.fields?.http);
    if (!url.startsWith('http')) url = `http://${url}`;
  };
  const call = async (method: string, where: string, body?: unknown): Promise<{ status: number; body: unknown }> => {
    const authorization = `Basic ${Buffer.from('admin:a-long-password').toString('base64')}`;
    const text = body === undefined ? {} : { body: JSON.stringify(body) };
    const headers = { authorization, 'content-type': 'application/json' };
    const response = await fetch(`${url}/api/v4${where}`, { method, headers, ...text });
    return { status: response.status, body: await response.json() };
  };
  const ctl = async (...words: string[]): Promise<string> => {
    const io = fakeIo('');
    const env = { TIDEGATE_URL: url, TIDEGATE_USER: 'admin', TIDEGATE_PASSWORD: 'a-long-password' };
    const program = new Command('tidegate').exitOverride().enablePositionalOptions();
    await registerCtl(program, { io, exit: () => {} }, env, false);
    await program.parseAsync(['ctl', ...words], { from: 'user' });
    return io.stdout.text();
  };

  test('a rule is added, shown, sent back, changed and removed', async () => {
    await begin('');
    const rule = { from: ['s/+'], where: 'payload.t > 1', set: { t: 'payload.t' }, to: 'out/{1}', throttle: '1500ms' };
    expect(await call('PUT', '/rules/a', rule)).toMatchObject({ status: 201 });
    const out = await listener('out/#');
    await out.client.publishAsync('s/1', '{"t":2}', { qos: 1 });
    expect(await out.until(1)).toEqual(['out/1 {"t":2}']);
    const shown = (await call('GET', '/rules/a')).body as { data: Record<string, unknown> };
    expect(shown.data).toMatchObject({ ...rule, name: 'a', matched: 1, passed: 1, last_error: null });
    expect(await call('PUT', '/rules/a', shown.data)).toMatchObject({ status: 200 });
    expect(await call('PUT', '/rules/a', { ...rule, where: 'payload.t >', set: {} })).toMatchObject({
      status: 400,
      body: { message: expect.stringContaining('where:') },
    });
    expect(await call('DELETE', '/rules/a')).toMatchObject({ status: 200 });
    expect(await call('GET', '/rules/a')).toMatchObject({ status: 404 });
  });
  test('a kept rule survives the next reload', async () => {
    await begin('');
    expect(await call('PUT', '/rules/k?keep=true', { from: ['s'], to: 'out', set: { a: '1' } })).toMatchObject({
      status: 201,
    });
    expect(await gateway.gateway.reload()).toMatchObject({ ok: true });
    expect(status('k')).toMatchObject({ enabled: true });
    expect(await call('DELETE', '/rules/k?keep=true')).toMatchObject({ status: 200 });
    expect(await gateway.gateway.reload()).toMatchObject({ ok: true });
    expect(status('k')).toBeUndefined();
  });
  test('ctl tries a rule on a sample and says why nothing comes out', async () => {
    await begin('rules.r { from = "s/+", where = "payload.t > 1", set = { v = "payload.t * 2" }, to = "out/{1}" }');
    expect(await ctl('rule', 'test', 'r', '--topic', 's/k', '--payload', '{"t":4}')).toMatch(
      /outcome +passed[\s\S]*topic +out\/k[\s\S]*payload +\{"v":8\}/,
    );
    expect(await ctl('rule', 'test', 'r', '--topic', 's/k', '--payload', '{"t":0}')).toContain('where is false');
    expect(await ctl('rule', 'test', 'r', '--topic', 's/k', '--payload', 'x')).toContain('is not JSON');
    expect(await ctl('rule', 'test', 'r', '--topic', 'other')).toContain('matches no filter in from');
    expect(status('r')).toMatchObject({ matched: 0 });
    expect(await ctl('rule', 'list')).toMatch(/RULE +STATE +MATCHED/);
  });
  test('ctl shows the outcome of each item, and the alarm that would follow a sample', async () => {
    await begin(`rules.split { from = "s/+", each = payload, where = "item > 1", to = "out/{1}/{key}" }
      rules.quiet { from = "s/+", silent_for = 10m, to = "alarm/{1}" }`);
    const tried = (name: string, payload: string) => ctl('rule', 'test', name, '--topic', 's/k', '--payload', payload);
    expect(await tried('split', '{"a":1,"b":2,"c":"x"}')).toMatch(
      /^a +filtered +- +where is false\nb +passed +out\/k\/b +2\nc +error +- +where: /m,
    );
    expect(await tried('split', '5')).toContain('each: the value must be a map or a list');
    expect(await tried('quiet', '')).toMatch(/alarm\/k[\s\S]*"silent":true[\s\S]*after 10m of silence/);
    expect(status('quiet')).toMatchObject({ watched: 0 });
  });
  test('ctl takes samples in hexadecimal, and shows a result that is no text that way', async () => {
    await begin(`rules.sum { from = s, payload = bytes, window = 1h, value = "unpack(payload, 0, 'u8')", to = out }
      rules.down { from = s, payload = text, value = "fromHex(payload)", to = out }`);
    const tried = (name: string, ...words: string[]) => ctl('rule', 'test', name, '--topic', 's', ...words);
    expect(await tried('sum', '--hex', '--payload', 'ff 00', '--payload', '01')).toContain('"count":2,"mean":128');
    expect(await tried('down', '--payload', 'ff00')).toMatch(/^hex +ff00$/m);
  });
  test('ctl shows the window of a few samples, and lists series and late readings', async () => {
    await begin('rules.m { from = "s/+", window = 1h, value = "payload[0]", time = "payload[1]", to = "out/{1}" }');
    const payloads = ['[1,1700002800]', '[3,1700002900]', '[5,1600000000]'];
    expect(await ctl('rule', 'test', 'm', '--topic', 's/k', ...payloads.flatMap((one) => ['--payload', one]))).toMatch(
      /late: its window has closed\n.*out\/k +\{"time":"2023-11-14T23:00:00.000Z","count":2,"mean":2,/,
    );
    const { client } = await listener('out/#');
    for (const payload of [...payloads, '[7]']) await client.publishAsync('s/k', payload, { qos: 1 });
    expect(await ctl('rule', 'list')).toMatch(/SERIES +LATE +NO TIME.*\nm .* late 1 +1 +1 +1 /);
  });
  test('ctl lists the raised and the waiting alarms, forgets one, and warns when their rule is removed', async () => {
    const rule = (name: string, wait: string): string =>
      `rules.${name} { from = "${name}/+", where = "payload == 1", for = ${wait}, to = alarm }`;
    await begin(`${rule('door', '1ms')}\n${rule('lid', '1h')}`);
    const { client } = await listener('alarm');
    for (const topic of ['door/a', 'door/b', 'lid/c']) await client.publishAsync(topic, '1', { qos: 1 });
    await expect.poll(() => ctl('rule', 'alarms', 'door')).toMatch(/\ndoor\/a +raised +20.*\ndoor\/b +raised +20/);
    expect(await ctl('rule', 'alarms', 'lid')).toMatch(/^TOPIC +STATE +TRUE SINCE +DUE\nlid\/c +waiting +20\S+ +20/);
    expect(await ctl('rule', 'forget', 'door', 'door/a')).toBe('forgotten\n');
    expect(await ctl('rule', 'alarms', 'door')).not.toContain('door/a');
    expect(await call('GET', '/rules/none/alarms')).toMatchObject({ status: 404, body: { error: 'rule' } });
    expect(await ctl('rule', 'remove', 'lid')).not.toContain('warning');
    expect(await ctl('rule', 'remove', 'door')).toContain('warning: the rule door has raised alarms (1 in all)');
  });
  test('ctl lists the silent topics and forgets one, and the rule can be sent back as it was read', async () => {
    await begin('rules.quiet { from = ["a/b c/%", "d"], silent_for = 1ms, to = alarm }');
    await expect.poll(() => ctl('rule', 'list')).toMatch(/SILENT[\s\S]* 2 of 2/);
    const shown = (await call('GET', '/rules/quiet')).body as { data: object };
    expect(await call('PUT', '/rules/quiet', { ...shown.data, retain: true })).toMatchObject({ status: 200 });
    expect(await ctl('rule', 'forget', 'quiet', 'a/b c/%')).toBe('forgotten\n');
    expect(await ctl('rule', 'silent', 'quiet')).toBe('TOPIC  LAST MESSAGE\nd      unknown\n');
    expect(await call('DELETE', '/rules/quiet/silent/x')).toMatchObject({ status: 404, body: { error: 'watched' } });
    expect(await call('GET', '/rules/none/silent')).toMatchObject({ status: 404, body: { error: 'rule' } });
    expect(status('quiet')).toMatchObject({ passed: 2 });
  });
  test('a rule is tried on live messages', async () => {
    await begin('rules.r { from = "s/+", where = "payload.t > 1", to = "out/{1}" }');
    const out = await listener('out/#');
    const tried = ctl('rule', 'test', 'r', '--live', '20', '--count', '2');
    const timer = setInterval(() => {
      out.client.publish('s/a', '{"t":2}');
      out.client.publish('s/a', '{"t":0}');
    }, 10);
    const text = await tried;
    clearInterval(timer);
    expect(text).toContain('s/a {"t":2}');
    expect(text).toContain('where is false');
  });
});
