// Configuration keys that gateway/gateway.ts handles across stages: connection limits, $SYS, origins, a damaged store,
// reload.
import { once } from 'node:events';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import http from 'node:http';
import net from 'node:net';
import path from 'node:path';
import tls from 'node:tls';
import mqtt, { type MqttClient } from 'mqtt';
import { afterEach, describe, expect, onTestFinished, test } from 'vitest';
import { Authority, hasOpenssl } from '../harness/certificates.ts';
import { tempFolder } from '../harness/folders.ts';
import { type TestGateway, testGateway } from '../harness/gateway.ts';
import { KillRemote } from '../harness/kill-remote.ts';

let gateway: TestGateway | null = null;
let clients: MqttClient[] = [];
afterEach(async () => {
  await Promise.all(clients.map((client) => client.endAsync(true)));
  await gateway?.stop();
  clients = [];
  gateway = null;
});

const TCP = 'listeners.tcp { bind = "127.0.0.1:0" }\npersistence { enable = false }\n';

async function client(): Promise<MqttClient> {
  const made = await mqtt.connectAsync(`mqtt://127.0.0.1:${gateway?.port}`, { reconnectPeriod: 0 });
  clients.push(made);
  return made;
}

function retainedBelow(prefix: string): string[] {
  return [...(gateway?.gateway.broker.retained(prefix) ?? [])].map((message) => message.topic);
}

/** Writes a new configuration and reloads. */
async function reload(conf: string): Promise<unknown> {
  writeFileSync(path.join(gateway?.folder ?? '', 'test.conf'), conf);
  return gateway?.gateway.reload();
}

/** The result of a change that was refused. */
function refused(message: RegExp): object {
  return { ok: false, why: 'invalid', problems: [{ message: expect.stringMatching(message) }] };
}

/** HTTP status of a WebSocket request from a page of this origin. */
async function upgradeStatus(port: number, origin: string | null): Promise<number> {
  const headers: Record<string, string> = {
    connection: 'Upgrade',
    upgrade: 'websocket',
    'sec-websocket-version': '13',
    'sec-websocket-key': 'AAAAAAAAAAAAAAAAAAAAAA==',
    'sec-websocket-protocol': 'mqtt',
  };
  if (origin !== null) headers.origin = origin;
  const request = http.request({ port, host: '127.0.0.1', path: '/mqtt', headers });
  request.end();
  const [answer, socket] = await Promise.race([once(request, 'upgrade'), once(request, 'response')]);
  (socket as net.Socket | undefined)?.destroy();
  answer.destroy();
  return answer.statusCode;
}

test('sys_interval = 0 leaves $SYS empty, and a reload turns it on and off', async () => {
  gateway = await testGateway(`${TCP}mqtt.sys_interval = 0`);
  expect(retainedBelow('$SYS/#')).toEqual([]);
  await reload(`${TCP}mqtt.sys_interval = 1h`);
  expect(retainedBelow('$SYS/broker/version')).toEqual(['$SYS/broker/version']);
  await reload(`${TCP}mqtt.sys_interval = 0`);
  expect(retainedBelow('$SYS/#')).toEqual([]);
});

test('max_connect_rate closes connections above it before they send anything', async () => {
  gateway = await testGateway(`${TCP}mqtt.max_connect_rate = 2`);
  const sockets = Array.from({ length: 4 }, () => net.connect(gateway?.port ?? 0, '127.0.0.1'));
  let closed = 0;
  await new Promise<void>((resolve) => {
    for (const socket of sockets) {
      socket.on('error', () => {});
      socket.on('close', () => ++closed === 2 && resolve());
    }
  });
  expect(gateway.messages.some(({ fields }) => fields?.reason === 'too many connections per second')).toBe(true);
  for (const socket of sockets) socket.destroy();
});

test('max_pending_connections closes new connections while others are pending', async () => {
  gateway = await testGateway(`${TCP}mqtt.max_pending_connections = 1`);
  const silent = net.connect(gateway.port, '127.0.0.1');
  await once(silent.resume(), 'connect');
  const second = net.connect(gateway.port, '127.0.0.1');
  second.on('error', () => {});
  await once(second, 'close');
  // Had it been admitted, it would have outlasted the first, which came before it.
  expect(silent.readyState).toBe('open');
  silent.destroy();
});

test('pages of other origins are refused, the named one and programs are not', async () => {
  gateway = await testGateway(
    'listeners.ws { bind = "127.0.0.1:0/mqtt", origins = ["https://a.example"] }\npersistence { enable = false }\n',
  );
  expect(await upgradeStatus(gateway.port, 'https://b.example')).toBe(403);
  expect(await upgradeStatus(gateway.port, 'https://a.example')).toBe(101);
  expect(await upgradeStatus(gateway.port, null)).toBe(101);
});

test('on_corrupt = stop ends the start and leaves the damaged database where it is', async () => {
  const folder = tempFolder();
  const file = path.join(folder, 'x.db');
  writeFileSync(file, Buffer.alloc(8192, 0x5a));
  const conf = (word: string): string =>
    `listeners.tcp { bind = "127.0.0.1:0" }\npersistence { path = "${file}", on_corrupt = ${word} }\n`;
  await expect(testGateway(conf('stop'))).rejects.toMatchObject({ code: 'STORE-OPEN' });
  gateway = await testGateway(conf('start'));
  const publisher = await client();
  await publisher.publishAsync('a', 'x', { qos: 1, retain: true });
  expect(retainedBelow('a')).toEqual(['a']);
  await publisher.endAsync(true);
  await gateway.stop();
  gateway = null;
  rmSync(folder, { recursive: true, force: true });
});

test('explain checks a connected client by its identity and an absent one by the query', async () => {
  gateway = await testGateway(
    `${TCP}auth { allow_anonymous = true, no_match = deny, acl { rules = [ { permit = allow, username = u, topics = ["a/#"] } ] } }
     http_server { port = 0, auth_type = no_auth }`,
  );
  const named = await mqtt.connectAsync(`mqtt://127.0.0.1:${gateway.port}`, {
    reconnectPeriod: 0,
    clientId: 'here',
    username: 'u',
  });
  clients.push(named);
  const ready = gateway.messages.find(({ id }) => id === 'GW-READY');
  const explain = async (words: string): Promise<boolean> => {
    const answer = await fetch(`http://${ready?.fields?.http}/api/v4/access/explain?${words}`);
    const { data } = (await answer.json()) as { data: { allowed: boolean } };
    return data.allowed;
  };
  expect(await explain('clientid=here&topic=a/1')).toBe(true);
  expect(await explain('clientid=here&topic=b/1')).toBe(false);
  expect(await explain('clientid=away&topic=a/1')).toBe(false);
  expect(await explain('clientid=away&username=u&topic=a/1&action=subscribe')).toBe(true);
});

test('a reload reports changes, pending restarts and failures', async () => {
  gateway = await testGateway(TCP);
  const metric = (name: string): number | undefined => gateway?.gateway.metrics.value(name);
  const stored = TCP.replace('enable = false', 'enable = false, interval = 200ms');
  expect(await reload(`${stored}mqtt.max_qos = 1`)).toMatchObject({
    ok: true,
    report: { changed: ['mqtt', 'persistence'], needRestart: ['persistence'], failed: [] },
  });
  expect(await reload(stored)).toMatchObject({ report: { changed: ['mqtt'], needRestart: ['persistence'] } });
  expect(metric('tidegate_config_ok')).toBe(1);

  const { port } = gateway;
  expect(await reload(`${stored}listeners.tcp.second { bind = "127.0.0.1:${port}" }`)).toMatchObject(
    refused(/^listeners.tcp.second: .*in use/),
  );
  expect(metric('tidegate_config_ok')).toBe(0);
  expect(await reload('mqtt.max_qos = 9')).toMatchObject({ ok: false, why: 'invalid' });
  expect(await reload(stored)).toMatchObject({ ok: true, report: { failed: [] } });
  expect(metric('tidegate_config_ok')).toBe(1);
});

test.skipIf(!hasOpenssl())(
  'a reload with a mismatched key fails, naming the listeners and proxies; old certificates stay',
  async () => {
    const authority = new Authority();
    try {
      const pair = authority.issue({ name: 'localhost' });
      const other = authority.issue({ name: 'localhost' });
      const files = `certfile = "${pair.cert}", keyfile = "${pair.key}"`;
      const conf = `${TCP}listeners.ssl { bind = "127.0.0.1:0", ${files} }
      proxy.edge { bind = "127.0.0.1:0", tls { ${files} }, default = "local" }`;
      gateway = await testGateway(conf);
      writeFileSync(pair.key, readFileSync(other.key));
      expect(await reload(conf)).toMatchObject(refused(/^listeners.ssl: TLS.*\nproxy.edge: TLS/));
      writeFileSync(pair.cert, readFileSync(other.cert));
      expect(await reload(conf)).toMatchObject({ report: { failed: [] } });
    } finally {
      authority.remove();
    }
  },
);

test('a reload that fails removes no user; the next one does', async () => {
  gateway = await testGateway(`${TCP}auth.password { a = "1", b = "2" }`);
  const options = { reconnectPeriod: 0, username: 'a', password: '1', clientId: 'gone' };
  const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${gateway.port}`, options);
  clients.push(client);
  const closed = new Promise<void>((resolve) => client.once('close', () => resolve()));
  const result = await reload(
    `${TCP}auth.password { b = "2" }\nlisteners.tcp.second { bind = "127.0.0.1:${gateway.port}" }`,
  );
  expect(result).toMatchObject(refused(/^listeners.tcp.second: /));
  await client.publishAsync('still', 'here', { qos: 1 });
  expect(await reload(`${TCP}auth.password { b = "2" }`)).toMatchObject({
    report: { usersRemoved: 1, clientsDropped: 1, failed: [] },
  });
  await closed;
});

test('a listener with proxy_protocol shows the address of the header, and one without refuses the header', async () => {
  gateway = await testGateway(
    'listeners { tcp { bind = "127.0.0.1:0", proxy_protocol = true }, tcp.plain { bind = "127.0.0.1:0" } }\npersistence { enable = false }\n',
  );
  const [behind, plain] = gateway.gateway.bound;
  const header = 'PROXY TCP4 203.0.113.9 198.51.100.1 40000 1883\r\n';
  const CONNECT = Buffer.from('100d00044d51545404020000000161', 'hex');
  const socket = net.connect(behind.port, '127.0.0.1');
  socket.write(Buffer.concat([Buffer.from(header), CONNECT]));
  const [answer] = (await once(socket, 'data')) as [Buffer];
  expect(answer.toString('hex')).toBe('20020000');
  expect(gateway.gateway.broker.client('a')?.remote).toBe('203.0.113.9:40000');
  socket.destroy();

  const refused = net.connect(plain.port, '127.0.0.1');
  refused.on('error', () => {});
  refused.resume();
  refused.write(header);
  await once(refused, 'close');
});

test('a full listener closes and counts connections above max_connections', async () => {
  gateway = await testGateway(TCP.replace('"127.0.0.1:0"', '"127.0.0.1:0", max_connections = 1'));
  await client();
  const second = net.connect(gateway.port, '127.0.0.1');
  second.on('error', () => {});
  second.resume();
  await once(second, 'close');
  const labels = { listener: 'tcp', reason: 'full' };
  expect(gateway.gateway.metrics.value('tidegate_listener_rejected_total', labels)).toBe(1);
});

describe.skipIf(!hasOpenssl())('TLS listeners (needs openssl)', () => {
  test('present the certificate for the requested name, over TLS and WebSocket', async () => {
    const authority = new Authority('names');
    const [first, second] = ['a.example', 'b.example'].map((name) => authority.issue({ name, alt: [`DNS:${name}`] }));
    gateway = await testGateway(
      `listeners { ssl { bind = "127.0.0.1:0", keyfile = "${first.key}", certfile = "${first.cert}"
         certificates = [ { servername = "b.example", keyfile = "${second.key}", certfile = "${second.cert}" } ] }
       wss { bind = "127.0.0.1:0/mqtt" } }\npersistence { enable = false }\n`,
    );
    const ca = readFileSync(authority.ca);
    for (const { port } of gateway.gateway.bound) {
      for (const servername of ['a.example', 'b.example']) {
        const socket = tls.connect({ host: '127.0.0.1', port, servername, ca });
        await once(socket, 'secureConnect');
        expect(socket.getPeerCertificate().subject.CN).toBe(servername);
        socket.destroy();
      }
    }
  });
});

test('a webhook added by a reload gets events for the clients that a stop disconnects', async () => {
  const bodies: string[] = [];
  const server = http.createServer((request, response) => {
    request.on('data', (chunk: Buffer) => bodies.push(chunk.toString()));
    request.on('end', () => response.end());
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as net.AddressInfo;
  gateway = await testGateway(TCP);
  const events = 'events = [ { event = on_client_disconnected } ]';
  await reload(`${TCP}webhook { enable = true, url = "http://127.0.0.1:${port}/", ${events} }`);
  await client();
  await gateway.stop();
  gateway = null;
  server.close();
  expect(bodies.map((body) => JSON.parse(body).action)).toEqual(['client_disconnected']);
});

test('a listener whose port was busy is retried by every reload', async () => {
  const busy = net.createServer().listen(0, '127.0.0.1');
  await once(busy, 'listening');
  const { port } = busy.address() as net.AddressInfo;
  gateway = await testGateway(TCP);
  const conf = `${TCP}listeners.ws { bind = "127.0.0.1:${port}" }`;
  for (let i = 0; i < 2; i++) expect(await reload(conf)).toMatchObject(refused(/^listeners.ws: /));
  await once(busy.close(), 'close');
  expect(await reload(conf)).toMatchObject({ report: { failed: [] } });
  expect(await upgradeStatus(port, null)).toBe(101);
});

test('a webhook that could not start is retried by every reload', async () => {
  gateway = await testGateway(TCP);
  const file = path.join(gateway.folder, 'missing.pem');
  const conf = `${TCP}webhook { enable = true, url = "https://127.0.0.1:1/", events = [ { event = on_client_connack } ]
    tls { ca = "${file}" } }`;
  for (let i = 0; i < 2; i++) expect(await reload(conf)).toMatchObject(refused(/^webhook: .*missing.pem/));
});

test('wills and delayed messages that became due during a restart reach the bridges in order', async () => {
  const remote = new KillRemote();
  const folder = tempFolder();
  onTestFinished(() => {
    remote.stop();
  });
  const conf = `listeners.tcp.bind = "127.0.0.1:0", persistence.path = "${folder}/t.db", topics.delayed.enable = true
    bridges.mqtt.up { server = "mqtt-tcp://127.0.0.1:${await remote.start()}", proto_ver = 4
      forwards = [{ local_topic = "t", remote_topic = "t" }] }`;
  gateway = await testGateway(conf);
  const device = await mqtt.connectAsync(`mqtt://127.0.0.1:${gateway.port}`, {
    protocolVersion: 5,
    reconnectPeriod: 0,
    properties: { sessionExpiryInterval: 1 },
    will: { topic: 't', payload: Buffer.from('gone'), qos: 1 },
  });
  clients.push(device);
  await Promise.all([3, 2].map((seconds) => device.publishAsync(`$delayed/${seconds}/t`, `${seconds}`, { qos: 1 })));
  await gateway.stop();
  await new Promise((resolve) => setTimeout(resolve, 3100));
  gateway = await testGateway(conf);
  await expect.poll(() => remote.received).toEqual(['gone', '2', '3']);
});

test('a retained QoS 2 message of a remote broker beyond the limit arrives once, and the next one too', async () => {
  const remote = await testGateway();
  onTestFinished(() => remote.stop());
  const conf = `${TCP}bridges.mqtt.up {
    server = "mqtt-tcp://127.0.0.1:${remote.port}", proto_ver = 4, clientid = gw, clean_start = false, backoff_max = 100ms
    subscription = [{ remote_topic = "t", local_topic = "t", qos = 2 }] }`;
  gateway = await testGateway(`${conf}\nmqtt.max_retained_messages = 1\nmqtt.sys_interval = 0`);
  const [here, there] = [await client(), await mqtt.connectAsync(`mqtt://127.0.0.1:${remote.port}`)];
  clients.push(there);
  const seen: string[] = [];
  here.on('message', (_topic, payload) => seen.push(String(payload)));
  await here.subscribeAsync('t', { qos: 2 });
  await here.publishAsync('full', 'x', { qos: 1, retain: true });
  await expect.poll(() => [...remote.gateway.broker.subscriptions()]).toHaveLength(1);
  await there.publishAsync('t', 'once', { qos: 2, retain: true });
  await here.publishAsync('full', '', { qos: 1, retain: true });
  await there.publishAsync('t', 'end', { qos: 2 });
  await expect.poll(() => seen).toContain('end');
  expect(seen).toEqual(['once', 'end']);
});
