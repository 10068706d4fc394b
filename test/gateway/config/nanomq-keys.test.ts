// The keys that NanoMQ has had since 0.25.7, in files as its users write them.
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer as createHttpServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { connect, createServer, type TLSSocket } from 'node:tls';
import { describe, expect, onTestFinished, test } from 'vitest';
import { loadConfig } from '../../../src/gateway/config/load.ts';
import { formatProblem } from '../../../src/gateway/config/problem.ts';
import { Authority, hasOpenssl } from '../../harness/certificates.ts';
import { TestClient } from '../../harness/client.ts';
import { tempFolder } from '../../harness/folders.ts';
import { Site } from '../site.ts';

function loaded(text: string, file = 'nanomq.conf') {
  const { config, warnings } = loadConfig({ file, env: { SECRET: 'from-env' }, cwd: tempFolder({ [file]: text }) });
  return { ...config, told: warnings.map(formatProblem).join('\n') };
}

async function started(conf: string): Promise<Site> {
  const site = new Site();
  onTestFinished(() => site.remove());
  await site.start(conf);
  return site;
}

const TCP = 'listeners.tcp.bind = "127.0.0.1:0"';
const TLS = 'keyfile = k, certfile = c, cacertfile = ca, verify_peer = true, fail_if_no_peer_cert = true';

describe('http_server.users as a list', () => {
  test('gives admins, and skips the entries that NanoMQ skips', () => {
    const { httpServer, told } = loaded(`http_server { username = boss, password = one, users = [
      { username = "a.b", password = \${SECRET} }, { username = "a.b", password = later }, { username = c }, 7
      { username = "d:e", password = x }, { username = "", password = x }, { username = boss, password = two } ] }`);
    expect(httpServer?.users.map(({ username, password, role }) => `${username} ${password} ${role}`)).toEqual([
      'boss one admin',
      'a.b from-env admin',
    ]);
    expect(told.match(/is skipped/g)).toHaveLength(6);
  });

  test.each(['[]', '[{ username = a }]'])('%s does not open the console', (list) => {
    expect(() => loaded(`http_server.users = ${list}`)).toThrow('has no user');
  });

  test('keeps its other users when one is added or removed, also after a restart', async () => {
    const list = '[{ username = ann, password = ann-password }, { username = bob, password = bob-password }]';
    const site = await started(`${TCP}, http_server { port = 0, users = ${list} }`);
    await site.call('PUT', '/users/eve?keep=true', { password: 'eve-password' }, 'ann:ann-password');
    await site.call('DELETE', '/users/bob', undefined, 'ann:ann-password');
    await site.start();
    const logins = ['ann', 'bob', 'eve'].map((name) => site.call('GET', '/me', undefined, `${name}:${name}-password`));
    expect((await Promise.all(logins)).map(({ data }) => data?.role)).toEqual(['admin', undefined, 'viewer']);
  });

  test('says where a user with a dot in the name is changed', async () => {
    const list = '[{ username = ann, password = ann-password }, { username = "john.doe", password = secret }]';
    const site = await started(`${TCP}, http_server { port = 0, users = ${list} }`);
    const removal = await site.call('DELETE', '/users/john.doe', undefined, 'ann:ann-password');
    expect(JSON.stringify(removal)).toContain('only in the configuration file');
    const { data } = await site.call('GET', '/users', undefined, 'ann:ann-password');
    expect(data).toMatchObject([{ fixed: false }, { username: 'john.doe', fixed: true }]);
  });
});

describe('listeners', () => {
  test.each([
    ['cn', 'cn'],
    ['DN', 'subject'],
    ['disable', null],
  ])('peer_cert_as_username = %s also holds for wss, and not for other listeners', (word, identity) => {
    const { listeners } = loaded(`listeners.wss.bind = "127.0.0.1:1"
      listeners.ssl { ${TLS}, peer_cert_as_username = ${word}, other { bind = "127.0.0.1:2", ${TLS} } }`);
    expect(listeners.map((one) => one.identity)).toEqual([identity, null, identity]);
  });

  test.each([
    [`ssl { ${TLS}, peer_cert_as_username = email }`, 'disable | cn | dn expected'],
    ['ssl.a { bind = "127.0.0.1:1", keyfile = k, certfile = c, peer_cert_as_username = cn }', 'needs verify_peer'],
    ['ssl { keyfile = "pkcs11:object=key", certfile = c }', 'PKCS#11 is not supported'],
    ['tcp.bind = "tls+nmq-tcp://127.0.0.1:1"', 'host:port expected'],
  ])('%s is refused', (text, why) => expect(() => loaded(`listeners.${text}`)).toThrow(why));

  test.each([
    'listeners.ssl { enable = false, keyfile = "pkcs11:token=a", certfile = "pkcs11:token=a" }',
    'bridges.mqtt.a { enable = false, server = "tls+mqtt-tcp://a:1", ssl.cacertfile = "pkcs11:token=a" }',
  ])('a block that is switched off may name a hardware token: %s', (text) => {
    expect(loaded(text).told).not.toContain('PKCS#11');
  });

  test('bind may be a URL, and wss stays closed without one', () => {
    const { listeners, told } = loaded(
      'listeners { tcp { bind = "nmq-tcp://127.0.0.1:7", mount_point = a }, wss.bind = "" }',
    );
    expect(listeners.map(({ bind }) => bind)).toEqual(['127.0.0.1:7']);
    expect(told).toMatch(/mount_point: NanoMQ puts a \/.*stays closed/s);
  });
});

test('a request of http_auth is left out with enable = false, and the service with the last of them', () => {
  const service = (auth: string, acl: string) =>
    loaded(`auth.http_auth { timeout = 1s, auth_req { enable = ${auth}, url = "http://127.0.0.1:1/a" }
      acl_req { enable = ${acl}, url = "http://127.0.0.1:1/b" } }`).auth.httpAuth;
  expect(service('true', 'false')).toMatchObject({
    ask: 'all',
    authReq: { url: 'http://127.0.0.1:1/a' },
    aclReq: null,
  });
  expect(service('false', 'true')).toMatchObject({ authReq: null, aclReq: { url: 'http://127.0.0.1:1/b' } });
  expect(service('false', 'false')).toBeNull();
  expect(() => service('flase', 'true')).toThrow('auth_req.enable: true or false expected');
});

describe('bridges', () => {
  const SERVER = 'server = "mqtt-tcp://127.0.0.1:1", max_send_queue_len = 5';

  test('a cache of its own is named as lacking, and needs no folder', () => {
    const { persistence, told } = loaded(`bridges.mqtt.a { ${SERVER}, cache.mounted_file_path = "/srv/a/" }`);
    expect(persistence?.enable).not.toBe(true);
    expect(told).toMatch(/bridges\.mqtt\.a\.cache: .*not supported; persistence\.path/);
  });

  test('the shared cache holds for a bridge with a cache of its own too', () => {
    const { bridges } = loaded(`bridges.mqtt { cache.disk_cache_size = 40, a { ${SERVER} }
      b { ${SERVER}, cache.disk_cache_size = 30 } }`);
    expect(bridges.mqtt.map((one) => one.queue.maxCount)).toEqual([40, 40]);
  });

  test('the right spelling of a connect property comes first', () => {
    const keys = 'request_problem_information = 0, request_problem_infomation = 1, request_response_information = 1';
    const of = (text: string) => loaded(`bridges.mqtt.a { ${SERVER}, conn_properties { ${text} } }`).bridges.mqtt[0];
    const old = of('request_problem_infomation = 0, request_response_infomation = 1');
    expect(of(keys).connProperties).toEqual(old.connProperties);
  });

  test('compat 0.25.7 reads frames as 0.25.6 does, and a bridge is on unless it says otherwise', () => {
    const { nng } = loaded(`bridges.nng { compat = "0.25.7"
      sub.a.sub_url = "inproc://a", sub.b { enable = false, sub_url = "inproc://b" } }`).bridges;
    expect(nng.sub.map(({ compat, enable }) => `${compat} ${enable}`)).toEqual(['0.25.6 true', '0.25.6 false']);
  });
});

describe.skipIf(!hasOpenssl())('with certificates (needs openssl)', () => {
  function issued() {
    const authority = new Authority();
    onTestFinished(() => authority.remove());
    return { authority, server: authority.issue({ name: 'hub.example', alt: ['DNS:hub.example'] }) };
  }

  test('a bridge that dials an address asks for the name in ssl.sni, and verifies that', async () => {
    const { authority, server } = issued();
    const hub = createServer({ key: readFileSync(server.key), cert: readFileSync(server.cert) });
    onTestFinished(() => void hub.close());
    await once(hub.listen(0, '127.0.0.1'), 'listening');
    const greeting = once(hub, 'secureConnection').then(async ([socket]: TLSSocket[]) => {
      const [bytes] = await once(socket, 'data');
      return [socket.destroy().servername, String(bytes).includes('MQTT')];
    });
    await started(`${TCP}, bridges.mqtt.up { server = "tls+mqtt-tcp://127.0.0.1:${(hub.address() as AddressInfo).port}"
      ssl { cacertfile = "${authority.ca}", verify_peer = true, fail_if_no_peer_cert = true, sni = hub.example } }`);
    expect(await greeting).toEqual(['hub.example', true]);
  });

  test("the name in a certificate replaces the client's own, and auth_req decides on it", async () => {
    const { authority, server } = issued();
    const service = createHttpServer(({ url }, answer) => answer.writeHead(url === '/?u=good' ? 200 : 403).end());
    onTestFinished(() => void service.close().closeAllConnections());
    await once(service.listen(0, '127.0.0.1'), 'listening');
    const url = `http://127.0.0.1:${(service.address() as AddressInfo).port}/`;
    const site = await started(`system {}
      auth.http_auth.auth_req { enable = true, url = "${url}", method = get, params.u = "%u" }
      listeners.ssl { bind = "127.0.0.1:0", keyfile = "${server.key}", certfile = "${server.cert}"
        cacertfile = "${authority.ca}", verify_peer = true, peer_cert_as_username = cn }`);
    const isAdmitted = async (name: string | null): Promise<boolean> => {
      const pair = name === null ? null : authority.issue({ name });
      const own = pair && { key: readFileSync(pair.key), cert: readFileSync(pair.cert) };
      const to = { host: '127.0.0.1', port: site.gateway.bound[0].port, servername: 'hub.example' };
      const client = new TestClient(connect({ ...to, ...own, ca: readFileSync(authority.ca) }));
      onTestFinished(() => client.destroy());
      const answer = await client.ask({ cmd: 'connect', protocolVersion: 5, clientId: '', username: 'good' });
      return answer?.cmd === 'connack' && answer.reasonCode === 0;
    };
    expect([await isAdmitted('good'), await isAdmitted('bad'), await isAdmitted(null)]).toEqual([true, false, false]);
  });
});
