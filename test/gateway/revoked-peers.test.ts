// Revoking a certificate or a pre-shared key ends the connections that it has let in, and no others.
import { copyFileSync, readFileSync } from 'node:fs';
import { type ConnectionOptions, connect } from 'node:tls';
import { generate } from 'mqtt-packet';
import { afterAll, describe, expect, onTestFinished, test } from 'vitest';
import { Authority, hasOpenssl, type KeyPair } from '../harness/certificates.ts';
import { freePort } from '../harness/port.ts';
import { Site } from './site.ts';

const CONNECT = (clientId: string): Buffer => generate({ cmd: 'connect', clientId, keepalive: 0 });
const UPGRADE =
  'GET /mqtt HTTP/1.1\r\nHost: h\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\n' +
  `Sec-WebSocket-Key: ${'A'.repeat(22)}==\r\nSec-WebSocket-Protocol: mqtt\r\n\r\n`;
const SUB0 = Buffer.from('0053500000210000', 'hex');
const EVENTS = 'GET /api/v4/events HTTP/1.1\r\nHost: localhost\r\n\r\n';
const BASE = 'auth.allow_anonymous = true, listeners.tcp.bind = "127.0.0.1:0"\n';

const SERVERS: Record<string, [(port: number, tls: string) => string, (name: string) => string | Buffer]> = {
  'a listener': [(port, tls) => `listeners.ssl { bind = "127.0.0.1:${port}", ${tls} }`, CONNECT],
  'a WebSocket listener': [(port, tls) => `listeners.wss { bind = "127.0.0.1:${port}", ${tls} }`, () => UPGRADE],
  'a proxy': [(port, tls) => `proxy.p { bind = "127.0.0.1:${port}", default = local, tls { ${tls} } }`, CONNECT],
  'an NNG bridge': [
    (port, tls) => `bridges.nng.pub.p { enable = true, pub_url = "tls+tcp://127.0.0.1:${port}", tls { ${tls} } }`,
    () => SUB0,
  ],
  'the console': [(port, tls) => `http_server { port = ${port}, tls { ${tls} } }`, () => EVENTS],
};

/** Resolves when the server has answered, or has hung up. */
async function peer(port: number, hello: string | Buffer, options: ConnectionOptions) {
  const socket = connect({ port, host: '127.0.0.1', rejectUnauthorized: false, ...options }).on('error', () => {});
  onTestFinished(() => void socket.destroy());
  socket.write(hello);
  await new Promise((resolve) => socket.on('data', resolve).on('close', resolve));
  return socket;
}

function given(): Site {
  const site = new Site();
  onTestFinished(() => site.remove());
  return site;
}

describe.skipIf(!hasOpenssl())('with certificates (needs openssl)', () => {
  const authorities: Authority[] = [];
  afterAll(() => {
    for (const one of authorities) one.remove();
  });

  function plant() {
    const ca = new Authority();
    authorities.push(ca);
    const [own, stolen, honest] = ['localhost', 'stolen', 'honest'].map((name) => ca.issue({ name }));
    const asks = `certfile = "${own.cert}", keyfile = "${own.key}", cacertfile = "${ca.ca}", verify_peer = true`;
    const tls = `${asks}, fail_if_no_peer_cert = true`;
    return { ca, stolen, honest, asks, tls, listed: `${tls}, crlfile = "{dir}/list"` };
  }
  const showing = ({ cert, key }: KeyPair): ConnectionOptions => ({ cert: readFileSync(cert), key: readFileSync(key) });

  test.each(Object.keys(SERVERS))(
    'a reload ends the revoked peer of %s, who stays out after a restart',
    async (kind) => {
      const [server, hello] = SERVERS[kind];
      const [{ ca, stolen, honest, listed }, site, port] = [plant(), given(), await freePort()];
      const conf = BASE + server(port, listed);
      copyFileSync(ca.revoke(), `${site.folder}/list`);
      await site.start(conf);
      const [thief, other] = [
        await peer(port, hello('a'), showing(stolen)),
        await peer(port, hello('b'), showing(honest)),
      ];

      copyFileSync(ca.listFor(-2, -1), `${site.folder}/list`);
      expect(await site.reload(conf)).toMatchObject({ report: { clientsDropped: 0 } });
      expect([thief.closed, other.closed], 'after an expired list').toEqual([false, false]);

      copyFileSync(ca.revoke(stolen), `${site.folder}/list`);
      await site.reload(conf);
      await expect.poll(() => thief.closed).toBe(true);
      expect(site.logged.filter(({ id }) => id === 'TLS-REVOKED')).toHaveLength(1);
      expect(other.closed).toBe(false);

      await site.start();
      expect((await peer(port, hello('a'), showing(stolen))).bytesRead).toBe(0);
    },
  );

  test('the first list reaches the clients from before it, but not those of a listener that has none', async () => {
    const [{ ca, stolen, tls, listed }, site] = [plant(), given()];
    const ports = [await freePort(), await freePort()];
    const otherCa = `${tls}, cacertfile = "${ca.together()}"`;
    const conf = (own: string): string =>
      `${BASE}listeners.ssl { a { bind = "127.0.0.1:${ports[0]}", ${own} }, b { bind = "127.0.0.1:${ports[1]}", ${otherCa} } }`;
    await site.start(conf(tls));
    const peers = await Promise.all(ports.map((port) => peer(port, CONNECT(`c${port}`), showing(stolen))));
    copyFileSync(ca.revoke(stolen), `${site.folder}/list`);
    expect(await site.reload(conf(listed), { dryRun: true })).toMatchObject({ report: { clientsDropped: 1 } });
    expect(await site.reload(conf(listed))).toMatchObject({ report: { clientsDropped: 1 } });
    await expect.poll(() => peers.map(({ closed }) => closed)).toEqual([true, false]);
  });

  test.each([
    ['', false],
    [', fail_if_no_peer_cert = false', true],
  ])('an NNG listener with verify_peer%s lets a peer without a certificate in: %s', async (more, isIn) => {
    const [{ asks, honest }, site, port] = [plant(), given(), await freePort()];
    for (const conf of [BASE + SERVERS['an NNG bridge'][0](port, asks + more), undefined]) {
      await site.start(conf);
      const greeted = [await peer(port, SUB0, {}), await peer(port, SUB0, showing(honest))];
      expect(greeted.map(({ bytesRead }) => bytesRead > 0)).toEqual([isIn, true]);
    }
  });
});

test('a reload ends the clients whose pre-shared key is removed or replaced', async () => {
  const [site, port] = [given(), await freePort()];
  const [names, key] = [['removed', 'replaced', 'same'], 'ab'.repeat(16)];
  const conf = `${BASE}listeners.ssl { bind = "127.0.0.1:${port}", psk_file = "{dir}/keys" }`;
  site.write('keys', names.map((name) => `${name}:${key}\n`).join(''));
  await site.start(conf);
  const peers = await Promise.all(
    names.map((identity) => {
      const pskCallback = () => ({ identity, psk: Buffer.from(key, 'hex') });
      return peer(port, CONNECT(identity), { pskCallback, ciphers: 'PSK', maxVersion: 'TLSv1.2' });
    }),
  );
  site.write('keys', `replaced:${'cd'.repeat(16)}\nsame:${key}\n`);
  expect(await site.reload(conf)).toMatchObject({ report: { clientsDropped: 2 } });
  await expect.poll(() => peers.map(({ closed }) => closed)).toEqual([true, true, false]);
});
