// Without a login, only root and the gateway's own account are admins: src/tools/admin/access/local-account.ts.
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { createServer as createHttpServer } from 'node:http';
import { type AddressInfo, connect, createServer } from 'node:net';
import { promisify } from 'node:util';
import { describe, expect, onTestFinished, test } from 'vitest';
import { systemClock } from '../../../../src/core/base/clock.ts';
import { tcpPeer } from '../../../../src/core/base/system/sock-diag.ts';
import { loadConfig } from '../../../../src/gateway/config/load.ts';
import { Gateway } from '../../../../src/gateway/gateway.ts';
import { ownerIn } from '../../../../src/tools/admin/access/local-account.ts';
import { allRoutes } from '../../../../src/tools/admin/api/routes.ts';
import { Site } from '../../../gateway/site.ts';
import { freePort } from '../../../harness/port.ts';
import { needs } from '../../../harness/system.ts';

const ROUTES = await allRoutes();
const NOBODY = 65534;
const NOT_ROOT = process.getuid?.() === 0 && process.platform === 'linux' ? '' : ': needs root on Linux';
const conf = (http = ''): string => `listeners.tcp.bind = "127.0.0.1:0", http_server { port = 0, ${http} }
  bridges.mqtt.up { enable = false, server = "mqtt-tcp://127.0.0.1:1", username = box, password = uplink-secret }`;
const REDIRECT = { values: { 'bridges.mqtt.up.server': 'mqtt-tcp://127.0.0.1:2' } };

async function started(http?: string, text = conf(http)): Promise<Site> {
  const site = new Site();
  onTestFinished(() => site.remove());
  await site.start(text);
  return site;
}

interface Asked {
  readonly method: string;
  readonly path: string;
  readonly body?: unknown;
}

/** Sends the requests from a process of the account `nobody`. Streams are read until its standard input ends. */
const CALLER = `process.setgid(${NOBODY}); process.setuid(${NOBODY});
  const [stop, answers] = [new AbortController(), []];
  process.stdin.resume().on('end', () => setTimeout(() => stop.abort(), 200));
  const read = async ({ status, body }) => {
    let text = '';
    try { for await (const chunk of body) text += Buffer.from(chunk); } catch {}
    return { status, text };
  };
  (async () => {
    for (const { method, path, body } of JSON.parse(process.argv[2])) {
      const isStream = /(events|follow|mqtt.messages)$/.test(path);
      const request = { method, body: JSON.stringify(body), signal: isStream ? stop.signal : null };
      const reading = read(await fetch(process.argv[1] + path, request));
      answers.push(isStream ? reading : await reading);
    }
    console.error('asked');
    console.log(JSON.stringify(await Promise.all(answers)));
  })();`;

/** @param meanwhile runs while the streams are open */
async function callsOfNobody(
  { url }: Site,
  requests: readonly Asked[],
  meanwhile = async (): Promise<void> => {},
): Promise<{ status: number; text: string }[]> {
  const run = promisify(execFile)(process.execPath, ['-e', CALLER, url, JSON.stringify(requests)], { maxBuffer: 1e8 });
  run.child.stderr?.once('data', () => meanwhile().finally(() => run.child.stdin?.end()));
  return JSON.parse((await run).stdout);
}

/** The same call as Site.call(). */
async function asNobody(site: Site, method: string, where: string, body?: unknown) {
  const [{ status, text }] = await callsOfNobody(site, [{ method, path: `/api/v4${where}`, body }]);
  return { status, ...JSON.parse(text) };
}

/** Every secret and every payload has the word "hush", which base64 turns into one of three texts. */
const HUSH = /hush|aHVza|h1c2|odXNo/;
const BUSY_SITE = (hook: number): string => `listeners.tcp.bind = "127.0.0.1:0", http_server.port = 0
  persistence.path = "{dir}/t.db", record.topics = ["#"], sparkplug.enable = true
  auth { allow_anonymous = true, password.meter = hush-meter }
  bridges.mqtt.up {
    server = "mqtt-tcp://127.0.0.1:1", username = box, password = hush-uplink
    forwards = [{ local_topic = "a/#", qos = 1 }]
  }
  bridges.nng.pub.out { enable = true, pub_url = "ipc://{dir}/out.ipc", forwards = [{ local_topic = "a/#" }] }
  bridges.nng.pair.far { enable = true, mode = dial, pair_url = "ws://127.0.0.1:${hook}/sp?token=hush-dial" }
  bridges.nng.pull.near { enable = true, pull_url = "ws://127.0.0.1:0/sp?token=hush-listen" }
  tables.points { url = "http://127.0.0.1:${hook}/write?db=plant&u=writer&p=hush-influx", tags = [] }
  rules.points { from = ["a/#"], set.t = "payload.t", to_table = points }
  rules.r { from = ["a/#"], where = "payload.t > 1", for = 1h, to = "alarm/{1}" }
  webhook {
    url = "http://127.0.0.1:${hook}/services/hush-path?token=hush-query", headers.authorization = hush-header
    events = [{ event = on_message_publish, topic = "a/#" }]
  }
  webhooks.chat { url = "http://127.0.0.1:${hook}/hush-chat?sig=hush-sig", headers.x-site = hush-site }
  rules.tell { from = ["a/#"], to_webhook = chat }
  tracing.url = "http://127.0.0.1:${hook}/hush-collector"`;
/** What the parameters of a path name there, by the level before them. */
const NAMES: Readonly<Record<string, readonly string[]>> = {
  queues: ['mqtt:up', 'webhook', 'webhook:chat', 'client:away', 'table:points'],
  bridges: ['up', 'out', 'far', 'near'],
  switch: ['up'],
  rules: ['r'],
  clients: ['away', 'device'],
  subscriptions: ['away'],
  retained: ['kept'],
  configuration: ['basic', 'tls', 'auth', 'auth_http', 'http_server', 'sqlite', 'bridge'],
};

function everyRequest(): Asked[] {
  const body = { topic: 'a/1', payload: '1', data: { bridge_switch: false }, values: { 'mqtt.max_qos': 0 } };
  return ROUTES.flatMap(({ method, path }) =>
    (NAMES[/(\w+)\/\{/.exec(path)?.[1] ?? ''] ?? ['a/1']).map((name) => ({
      method,
      path: path.replace(/\{\w+\}/, encodeURIComponent(name)).replaceAll(/\{\w+\}/g, 'a%2F1'),
      body: method === 'GET' ? undefined : body,
    })),
  );
}

describe.skipIf(NOT_ROOT !== '')(`a second account of the machine${NOT_ROOT}`, () => {
  test('is a viewer, and cannot send the password of the uplink elsewhere', async () => {
    const site = await started();
    expect((await asNobody(site, 'GET', '/me')).data).toMatchObject({ role: 'viewer', username: `uid ${NOBODY}` });
    expect(await asNobody(site, 'POST', '/config', REDIRECT)).toMatchObject({
      status: 403,
      message: expect.stringMatching(/as root .*tidegate ctl user set admin/),
    });
    expect(site.config.bridges.mqtt[0].server).toBe('mqtt-tcp://127.0.0.1:1');
    const refused = { user: `uid ${NOBODY}`, path: '/api/v4/config', status: 403 };
    expect((await site.call('GET', '/audit')).data).toContainEqual(expect.objectContaining(refused));
  });

  test('calls every route, changes nothing, and gets no secret and no payload but a retained one', async () => {
    // Like many web servers, it repeats the path in its error page.
    const hook = createHttpServer(({ url }, answer) => answer.writeHead(503).end(`Cannot POST ${url}`));
    onTestFinished(() => void hook.close().closeAllConnections());
    await once(hook.listen(0, '127.0.0.1'), 'listening');
    const site = await started('', BUSY_SITE((hook.address() as AddressInfo).port));
    const [away, device] = [site.wire(), site.wire()];
    await away.ask({ cmd: 'connect', protocolVersion: 5, clientId: 'away', properties: { sessionExpiryInterval: 99 } });
    await away.subscribe('a/#');
    await away.end();
    const will = { topic: 'will', payload: Buffer.from('hush-will') };
    await device.ask({ cmd: 'connect', protocolVersion: 5, clientId: 'device', will });
    await device.publish('kept', 'for all', true);
    await device.publish('$delayed/999/a/2', 'hush-later');
    const publish = async (): Promise<void> => void (await device.publish('a/1', '{"t":2,"word":"hush"}'));
    await publish();
    for (const queue of ['webhook', 'webhook:chat', 'table:points'])
      await expect.poll(async () => (await site.call('GET', `/queues/${queue}`)).data.problem).toContain('Cannot POST');
    const state = async (): Promise<unknown[]> => [
      site.config,
      site.gateway.bridges.list().map(({ state }) => state === 'disabled'),
      [...site.gateway.broker.clients()].map(({ clientId, connected, queued }) => [clientId, connected, queued]),
      ...(await Promise.all(['/retained', '/queues/mqtt:up/messages'].map((path) => site.call('GET', path)))).map(
        ({ data }) => data.map(({ topic }: { topic: string }) => topic),
      ),
    ];
    const [before, requests] = [await state(), everyRequest()];
    let after: unknown[] = [];
    const answers = await callsOfNobody(site, requests, async () => {
      after = await state();
      await publish();
    });
    const calls = requests.map(({ method, path }, i) => ({ call: `${method} ${path}`, ...answers[i] }));
    const answerTo = (path: string) => calls.find(({ call }) => call === `GET /api/v4${path}`)?.text;
    expect(after).toEqual(before);
    expect(calls.filter(({ text }) => HUSH.test(text))).toEqual([]);
    expect(
      calls.filter(({ call, status }) => !call.startsWith('GET') && status !== 403).map(({ call }) => call),
    ).toEqual(['nng/test', 'sparkplug/decode', 'login', 'logout'].map((path) => `POST /api/v4/${path}`));
    expect(answerTo('/retained/kept')).toContain('for all');
    expect(answerTo('/nng/bridges/far')).toContain('/sp?token=***');
    expect(answerTo('/follow')).toContain('a/1');
    expect(answerTo('/config')).toMatch(/:\d+\/\*\*\*\?token=\*\*\*/);
    expect((await site.call('GET', '/config')).data.webhook.url).toContain('/services/hush-path?token=***');
  });

  test('needs a login where MQTT is off, since the sockets of bridges may keep it out', async () => {
    const nng = 'bridges.nng.sub.in { enable = true, sub_url = "ipc://{dir}/in.ipc", ipc_mode = "0660" }';
    const site = await started('', `listeners.tcp.enable = false, http_server.port = 0, ${nng}`);
    const paths = ['/api/v4/mqtt/messages', '/api/v4/retained', '/metrics', '/healthz'];
    const answers = await callsOfNobody(
      site,
      paths.map((path) => ({ method: 'GET', path })),
    );
    expect(answers.map(({ status }) => status)).toEqual([401, 401, 401, 200]);
  });

  test('is an admin with no_auth', async () => {
    expect((await asNobody(await started('auth_type = no_auth'), 'POST', '/config', REDIRECT)).status).toBe(200);
  });
});

test.skipIf(process.platform !== 'linux')("the gateway's own account changes everything (Linux)", async () => {
  expect((await (await started()).call('POST', '/config', REDIRECT)).status).toBe(200);
});

test('the kernel names the owner of an open connection, but of no listener and no closed socket', async () => {
  await needs('sock_diag');
  const server = createServer({ allowHalfOpen: true }).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const caller = connect(port, '127.0.0.1');
  const [ours] = await once(server, 'connection');
  onTestFinished(() => void ours.destroy());
  expect(tcpPeer(ours)?.uid).toBe(process.geteuid?.());
  expect(tcpPeer({ localAddress: '127.0.0.1', localPort: 1, remoteAddress: '127.0.0.1', remotePort: port })).toBeNull();
  caller.destroy();
  await once(ours.resume(), 'end');
  expect(tcpPeer(ours)).toBeNull();
});

describe('the table of sockets', () => {
  const ends = { localAddress: '127.0.0.1', localPort: 8081, remoteAddress: '127.0.0.1', remotePort: 40000 };
  const line = (own: string, peer: string, uid: number, inode: number): string =>
    `   7: ${own} ${peer} 01 00000000:00000000 00:00000000 00000000 ${String(uid).padStart(5)}        0 ${inode} 1\n`;
  const [CALLER, SERVER] = ['0100007F:9C40', '0100007F:1F91'];
  const [MAPPED, LOOP] = ['0000000000000000FFFF0000', '00000000000000000000000001000000'];

  test.each([
    ["names the caller's end, not ours", line(SERVER, CALLER, 0, 5) + line(CALLER, SERVER, 1000, 6), 1000],
    ['does not take a closed socket for one of root', line(CALLER, SERVER, 0, 0), null],
    ['tells the same port of another address apart', line('0200007F:9C40', SERVER, 0, 6), null],
    ['knows an IPv4 address in a socket of IPv6', line(MAPPED + CALLER, MAPPED + SERVER, 1000, 6), 1000],
  ])('%s', (_, table, uid) => expect(ownerIn(table, ends)).toBe(uid));

  test('knows IPv6', () => {
    const table = line(`${LOOP}:9C40`, `${LOOP}:1F91`, 1000, 6);
    expect(ownerIn(table, { ...ends, localAddress: '::1', remoteAddress: '::1' })).toBe(1000);
  });
});

test('where the system names no accounts, the start prints a link that logs in until there is a user', async () => {
  const platform = Object.getOwnPropertyDescriptor(process, 'platform') ?? {};
  onTestFinished(() => void Object.defineProperty(process, 'platform', platform));
  Object.defineProperty(process, 'platform', { value: 'darwin' });
  const text = `listeners.tcp.bind = "127.0.0.1:0", http_server.port = ${await freePort()}`;
  const load = (set?: readonly string[]) => loadConfig({ text: { text, dialect: 'hocon' }, set });
  const [printed, logged]: string[][] = [[], []];
  const log = (...line: unknown[]): void => void logged.push(JSON.stringify(line));
  const gateway = new Gateway(load(), { log, clock: systemClock, load, relog() {}, print: (one) => printed.push(one) });
  await gateway.start();
  onTestFinished(() => gateway.stop(0));
  const [, url, token] = /(http:\S+)\/#\/login\/(\S+)$/.exec(printed[0]) ?? [];
  const call = (method: string, where: string, body?: object, headers = {}): Promise<Response> =>
    fetch(`${url}/api/v4${where}`, {
      method,
      body: JSON.stringify(body),
      headers: { ...headers, connection: 'close' },
    });
  expect(await (await call('GET', '/me')).json()).toMatchObject({ data: { role: 'viewer' } });
  expect((await call('GET', '/audit')).status).toBe(403);
  expect((await call('POST', '/login', { token: `${token}x` })).status).toBe(401);
  const login = await call('POST', '/login', { token });
  const { data } = (await login.json()) as { data: { csrf: string } };
  const session = { cookie: login.headers.getSetCookie()[0].split(';')[0], 'x-csrf-token': data.csrf };
  expect((await call('PUT', '/users/ann', { role: 'admin', password: 'pw-of-ann' }, session)).status).toBe(201);
  expect((await call('GET', '/me', undefined, session)).status).toBe(401);
  expect((await call('POST', '/login', { token })).status).toBe(401);
  expect(logged.join()).not.toContain(token);
});
