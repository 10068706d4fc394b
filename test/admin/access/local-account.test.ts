// Without a login, only root and the gateway's own account are admins: src/admin/access/local-account.ts.
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { promisify } from 'node:util';
import { describe, expect, onTestFinished, test } from 'vitest';
import { ownerIn } from '../../../src/admin/access/local-account.ts';
import { systemClock } from '../../../src/base/clock.ts';
import { tcpPeer } from '../../../src/base/system/sock-diag.ts';
import { loadConfig } from '../../../src/config/load.ts';
import { Gateway } from '../../../src/gateway/gateway.ts';
import { Site } from '../../gateway/site.ts';
import { freePort } from '../../harness/port.ts';
import { needs } from '../../harness/system.ts';

const NOBODY = 65534;
const NOT_ROOT = process.getuid?.() === 0 && process.platform === 'linux' ? '' : ': needs root on Linux';
const conf = (http = ''): string => `listeners.tcp.bind = "127.0.0.1:0", http_server { port = 0, ${http} }
  bridges.mqtt.up { enable = false, server = "mqtt-tcp://127.0.0.1:1", username = box, password = uplink-secret }`;
const REDIRECT = { values: { 'bridges.mqtt.up.server': 'mqtt-tcp://127.0.0.1:2' } };

async function started(http?: string): Promise<Site> {
  const site = new Site();
  onTestFinished(() => site.remove());
  await site.start(conf(http));
  return site;
}

/** The same call as Site.call(), from a process of the account `nobody`. */
async function asNobody({ url }: Site, method: string, where: string, body?: unknown) {
  const script = `process.setgid(${NOBODY}); process.setuid(${NOBODY});
    fetch(process.argv[1], JSON.parse(process.argv[2])).then(async (answer) =>
      console.log(JSON.stringify({ status: answer.status, ...(await answer.json()) })));`;
  const request = JSON.stringify({ method, body: JSON.stringify(body) });
  const { stdout } = await promisify(execFile)(process.execPath, ['-e', script, `${url}/api/v4${where}`, request]);
  return JSON.parse(stdout);
}

describe.skipIf(NOT_ROOT !== '')(`a second account of the machine${NOT_ROOT}`, () => {
  test('is an operator, and cannot send the password of the uplink elsewhere', async () => {
    const site = await started();
    expect((await asNobody(site, 'GET', '/me')).data).toMatchObject({ role: 'operator', username: `uid ${NOBODY}` });
    expect(await asNobody(site, 'POST', '/config', REDIRECT)).toMatchObject({
      status: 403,
      message: expect.stringMatching(/as root .*tidegate ctl user set admin/),
    });
    expect(site.config.bridges.mqtt[0].server).toBe('mqtt-tcp://127.0.0.1:1');
    expect((await asNobody(site, 'POST', '/mqtt/publish', { topic: 'a', payload: 'b' })).status).toBe(200);
    const refused = { user: `uid ${NOBODY}`, path: '/api/v4/config', status: 403 };
    expect((await site.call('GET', '/audit')).data).toContainEqual(expect.objectContaining(refused));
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
