// TLS: server and client certificates, each handshake failure and its reason, reload, and verification when dialling.
import { execFileSync, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { closeSync, copyFileSync, mkdirSync, openSync, readFileSync, readSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, connect as connectTcp, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { type ConnectionOptions, connect, type TLSSocket } from 'node:tls';
import { afterAll, afterEach, describe, expect, it, onTestFinished } from 'vitest';
import { dial } from '../../../../src/core/transport/dial.ts';
import { Handshake } from '../../../../src/core/transport/handshake.ts';
import { descriptorOf } from '../../../../src/core/transport/socket.ts';
import { peerOf } from '../../../../src/core/transport/stream.ts';
import { CROWD, listenTls, TlsDoor, type TlsListenerOptions } from '../../../../src/core/transport/tls/tls.ts';
import type {
  Connection,
  Listener,
  TlsClientOptions,
  TlsServerOptions,
} from '../../../../src/core/transport/transport.ts';
import { Catch, pattern } from '../../../contract/transport.ts';
import { Door } from '../../../harness/carrier.ts';
import { Authority, clientTls, hasOpenssl, type KeyPair, serverTls } from '../../../harness/certificates.ts';
import { tempFolder } from '../../../harness/folders.ts';

/** Waits for the end of a socket whose error is of no interest. */
function closed(socket: Socket): Promise<void> {
  return new Promise((resolve) => socket.once('close', () => resolve()));
}

/** For this test, new sockets are those of a crowded process. */
function crowd(): void {
  const held = Array.from({ length: CROWD }, () => openSync('/dev/null', 'r'));
  onTestFinished(() => held.forEach(closeSync));
}

function describeTls(): void {
  const authority = new Authority();
  const stranger = new Authority('Some Other Authority');
  const local: KeyPair = authority.issue({ name: 'localhost', alt: ['DNS:localhost', 'IP:127.0.0.1'] });
  const device = authority.issue({ name: 'device-7', subject: '/C=FR/O=Acme, Inc.' });
  const listeners: Listener[] = [];
  const sockets: Socket[] = [];
  const connections: Connection[] = [];

  afterAll(() => {
    authority.remove();
    stranger.remove();
  });
  afterEach(async () => {
    for (const socket of sockets.splice(0)) socket.destroy();
    for (const connection of connections.splice(0)) connection.destroy();
    for (const listener of listeners.splice(0)) await listener.stop();
  });

  const verify = { cacertfile: authority.ca, verifyPeer: true };
  const must = { ...verify, failIfNoPeerCert: true };

  async function listen(
    door: Door,
    tls: Partial<TlsServerOptions> = {},
    more: Partial<TlsListenerOptions> = {},
  ): Promise<{ port: number; listener: Listener }> {
    const listener = listenTls({ ...door.options(), host: '127.0.0.1', port: 0, tls: serverTls(local, tls), ...more });
    listeners.push(listener);
    const [{ port }] = await listener.start();
    return { port, listener };
  }

  async function near(port: number, tls: Partial<TlsClientOptions> = {}, host = '127.0.0.1'): Promise<Connection> {
    const made = await dial({ kind: 'tls', host, port, tls: clientTls(authority.ca, tls) });
    connections.push(made);
    return made;
  }

  async function far(door: Door): Promise<Connection> {
    const made = await door.next();
    connections.push(made);
    return made;
  }

  /** A plain Node.js client, for behaviour that dial() does not allow. */
  function raw(port: number, options: ConnectionOptions = {}): TLSSocket {
    const socket = connect({
      host: '127.0.0.1',
      port,
      ca: readFileSync(authority.ca),
      servername: 'localhost',
      ...options,
    });
    sockets.push(socket);
    socket.on('error', () => {});
    return socket;
  }

  async function plain(port: number): Promise<Socket> {
    const socket = connectTcp({ host: '127.0.0.1', port });
    sockets.push(socket);
    socket.on('error', () => {});
    await once(socket, 'connect');
    return socket;
  }

  describe('listenTls', () => {
    it.each([false, true])('carries bytes and reports version, cipher and name; in a crowd: %s', async (crowded) => {
      if (crowded) crowd();
      const door = new Door();
      const { port } = await listen(door);
      const a = await near(port, { serverName: 'localhost' });
      const b = new Catch(await far(door));
      expect(b.connection.kind).toBe('tls');
      expect(b.connection.tls).toMatchObject({ version: 'TLSv1.3', serverName: 'localhost', peer: null });
      expect(b.connection.tls?.cipher).toMatch(/^TLS_/);
      const out = pattern(400_000);
      a.write(out, () => {});
      await b.when(() => b.bytes === out.length);
      expect(b.all.equals(out)).toBe(true);
    });

    it('speaks TLS 1.2', async () => {
      const door = new Door();
      const { port } = await listen(door);
      raw(port, { maxVersion: 'TLSv1.2' });
      expect((await far(door)).tls?.version).toBe('TLSv1.2');
    });

    it('refuses RSA key exchange and CBC unless its ciphers include them', async () => {
      const door = new Door();
      const { port } = await listen(door);
      const outcome = (at: number, ciphers: string): Promise<string> =>
        new Promise((resolve) => {
          const socket = raw(at, { maxVersion: 'TLSv1.2', ciphers });
          socket.once('secureConnect', () => resolve(ciphers));
          socket.once('error', () => resolve('refused'));
        });
      for (const ciphers of ['AES128-GCM-SHA256', 'AES256-SHA', 'ECDHE-ECDSA-AES128-SHA', 'ECDHE-ECDSA-AES256-SHA384'])
        expect([ciphers, await outcome(port, ciphers)]).toEqual([ciphers, 'refused']);
      const modern = 'ECDHE-ECDSA-AES128-GCM-SHA256';
      expect(await outcome(port, modern)).toBe(modern);
      const old = await listen(new Door(), { ciphers: 'ECDHE-ECDSA-AES128-SHA' });
      expect(await outcome(old.port, 'ECDHE-ECDSA-AES128-SHA')).toBe('ECDHE-ECDSA-AES128-SHA');
    });

    it('reports the identity of a verified client', async () => {
      const door = new Door();
      const { port } = await listen(door, must);
      await near(port, { cert: device.cert, key: device.key });
      const peer = (await far(door)).tls?.peer;
      expect(peer?.commonName).toBe('device-7');
      expect(peer?.subject).toBe('CN=device-7,O=Acme\\, Inc.,C=FR');
      expect(peer?.fingerprint).toMatch(/^[0-9a-f]{64}$/);
      expect(peer?.pem.trim()).toBe(readFileSync(device.cert, 'utf8').trim());
    });

    it.each([
      ['Zoë 9', 'Zoë 9'],
      [null, null],
    ])('reads the common name %j', async (name, expected) => {
      const door = new Door();
      const { port } = await listen(door, must);
      const pair = authority.issue({ name });
      await near(port, { cert: pair.cert, key: pair.key });
      expect((await far(door)).tls?.peer?.commonName).toBe(expected);
    });

    it('lets a client without a certificate in where one is optional', async () => {
      const door = new Door();
      const { port } = await listen(door, verify);
      await near(port);
      expect((await far(door)).tls?.peer).toBeNull();
    });

    it('ignores certificates when verification is off', async () => {
      const door = new Door();
      const { port } = await listen(door, { cacertfile: authority.ca });
      await near(port, { cert: device.cert, key: device.key });
      expect((await far(door)).tls?.peer).toBeNull();
    });

    it('resumes sessions, including the certificate', async () => {
      const door = new Door();
      const { port } = await listen(door, must);
      for (const maxVersion of ['TLSv1.2', 'TLSv1.3'] as const) {
        const identity = { cert: readFileSync(device.cert), key: readFileSync(device.key), maxVersion };
        const first = raw(port, identity);
        const [session] = await once(first, 'session');
        await far(door);
        const second = raw(port, { ...identity, session });
        await once(second, 'secureConnect');
        expect(second.isSessionReused()).toBe(true);
        expect((await far(door)).tls?.peer?.commonName).toBe('device-7');
      }
    });

    it('uses the configured key exchange groups', async () => {
      const { port } = await listen(new Door(), { curves: 'P-384:P-256' });
      const socket = raw(port, { ecdhCurve: 'X25519:P-256:P-384', maxVersion: 'TLSv1.2' });
      await once(socket, 'secureConnect');
      expect(socket.getEphemeralKeyInfo()).toMatchObject({ name: 'secp384r1' });
    });

    /** Whether the second resumes a session of the first. */
    async function resumes(first: Partial<TlsServerOptions>, second = first): Promise<boolean[]> {
      const [a, b] = [
        await listen(new Door(), { ...must, ...first }),
        await listen(new Door(), { ...must, ...second }),
      ];
      const reused: boolean[] = [];
      for (const maxVersion of ['TLSv1.2', 'TLSv1.3'] as const) {
        const identity = { cert: readFileSync(device.cert), key: readFileSync(device.key), maxVersion };
        const one = raw(a.port, identity);
        let session: Buffer | undefined;
        one.on('session', (given: Buffer) => {
          session = given;
        });
        await once(one, 'secureConnect');
        one.end();
        await once(one, 'close');
        const two = raw(b.port, { ...identity, session: session ?? one.getSession() });
        await once(two, 'secureConnect');
        reused.push(two.isSessionReused());
      }
      return reused;
    }

    it('resumes sessions of a listener with the same ticket keys only if both verify clients alike', async () => {
      const folder = tempFolder();
      const [one, other] = ['one', 'other'].map((name) => join(folder, name));
      for (const file of [one, other]) writeFileSync(file, randomBytes(48));
      const both = join(folder, 'both.pem');
      writeFileSync(both, readFileSync(authority.ca, 'utf8') + readFileSync(stranger.ca, 'utf8'));
      try {
        expect(await resumes({ ticketKeys: one })).toEqual([true, true]);
        expect(await resumes({ ticketKeys: one }, { ticketKeys: other })).toEqual([false, false]);
        expect(await resumes({})).toEqual([false, false]);
        expect(await resumes({ ticketKeys: one }, { ticketKeys: one, cacertfile: both })).toEqual([false, false]);
        writeFileSync(other, randomBytes(47));
        await expect(listen(new Door(), { ticketKeys: other })).rejects.toMatchObject({ code: 'TRANSPORT-TLS' });
      } finally {
        rmSync(folder, { recursive: true });
      }
    });

    it('resumes no session without tickets', async () => {
      const door = new Door();
      const { port } = await listen(door, { sessionTickets: false });
      for (const maxVersion of ['TLSv1.2', 'TLSv1.3'] as const) {
        const first = raw(port, { maxVersion });
        await once(first, 'secureConnect');
        const second = raw(port, { maxVersion, session: first.getSession() });
        await once(second, 'secureConnect');
        expect(second.isSessionReused()).toBe(false);
      }
    });

    it('agrees on an application protocol', async () => {
      const door = new Door();
      const { port } = await listen(door, { alpn: ['mqtt'] });
      const socket = raw(port, { ALPNProtocols: ['x', 'mqtt'] });
      await once(socket, 'secureConnect');
      expect(socket.alpnProtocol).toBe('mqtt');
      raw(port);
      await far(door);
      await far(door);
    });

    it('presents the certificate for the requested name', async () => {
      const door = new Door();
      const one = authority.issue({ name: 'one', alt: ['DNS:one.example'] });
      const wild = authority.issue({ name: 'wild', alt: ['DNS:*.wild.example'] });
      const names = new Map([
        ['One.Example', serverTls(one)],
        ['*.wild.example', serverTls(wild)],
      ]);
      const { port } = await listen(door, {}, { names });
      for (const serverName of ['one.example', 'ONE.example', 'a.wild.example', 'localhost'])
        expect((await near(port, { serverName })).remote).toBe(`127.0.0.1:${port}`);
      await expect(near(port, { serverName: 'a.b.wild.example' })).rejects.toMatchObject({ code: 'TRANSPORT-TLS' });
    });

    it('asks for certificates also under another name', async () => {
      const door = new Door();
      const one = authority.issue({ name: 'one', alt: ['DNS:one.example'] });
      const { port } = await listen(door, must, { names: new Map([['one.example', serverTls(one)]]) });
      raw(port, { servername: 'one.example' });
      expect(await door.nextReason()).toBe('tls-no-certificate');
      const bad = stranger.issue({ name: 'device-7' });
      raw(port, { servername: 'one.example', cert: readFileSync(bad.cert), key: readFileSync(bad.key) });
      expect(await door.nextReason()).toBe('tls-unknown-ca');
      expect(door.count).toBe(0);
    });

    it.each([false, true])('reads a PROXY header before the handshake; in a crowd: %s', async (crowded) => {
      if (crowded) crowd();
      const door = new Door();
      const { port } = await listen(door, {}, { proxyProtocol: true });
      const preface = Buffer.from('PROXY TCP4 203.0.113.7 198.51.100.2 51000 1883\r\n');
      const a = await dial({ kind: 'tls', host: '127.0.0.1', port, tls: clientTls(authority.ca) }, { preface });
      connections.push(a);
      const b = new Catch(await far(door));
      expect(b.connection.remote).toBe('203.0.113.7:51000');
      a.write(Buffer.from('hi'), () => {});
      await b.when(() => b.bytes === 2);
    });

    it.each([false, true])(
      'reads a header that comes in one piece with the client hello; in a crowd: %s',
      async (crowded) => {
        if (crowded) crowd();
        const door = new Door();
        const { port } = await listen(door, {}, { proxyProtocol: true });
        const socket = await plain(port);
        socket.cork();
        socket.write('PROXY TCP4 203.0.113.7 198.51.100.2 51000 1883\r\n');
        raw(port, { socket });
        socket.uncork();
        expect((await far(door)).remoteAddress).toBe('203.0.113.7');
      },
    );

    it('stops accepting, lets connections continue and ends handshakes under way', async () => {
      const door = new Door();
      const { port, listener } = await listen(door);
      const a = new Catch(await near(port));
      const b = await far(door);
      const half = await plain(port);
      half.resume();
      await new Promise((next) => setImmediate(next));
      await listener.stop();
      await closed(half);
      b.write(Buffer.from('on'), () => {});
      await a.when(() => a.bytes === 2);
      expect(door.rejected).toEqual([]);
    });
  });

  describe('listenTls refuses', () => {
    const identity = (pair: KeyPair): ConnectionOptions => ({
      cert: readFileSync(pair.cert),
      key: readFileSync(pair.key),
    });
    const weak = { ciphers: 'ALL:@SECLEVEL=0' };

    it.each<[string, Partial<TlsServerOptions>, () => ConnectionOptions, string]>([
      ['TLS 1.1', {}, () => ({ ...weak, minVersion: 'TLSv1', maxVersion: 'TLSv1.1' }), 'tls-old-version'],
      ['TLS 1.0', {}, () => ({ ...weak, minVersion: 'TLSv1', maxVersion: 'TLSv1' }), 'tls-old-version'],
      [
        'a client without a cipher in common',
        {},
        () => ({ maxVersion: 'TLSv1.2', ciphers: 'AES256-SHA' }),
        'tls-no-shared-cipher',
      ],
      ['a client without a certificate', must, () => ({}), 'tls-no-certificate'],
      ['another application protocol', { alpn: ['mqtt'] }, () => ({ ALPNProtocols: ['x'] }), 'tls-alpn'],
    ])('%s', async (_, tls, options, reason) => {
      const door = new Door();
      const { port } = await listen(door, tls);
      const socket = raw(port, options());
      await closed(socket);
      expect(await door.nextReason()).toBe(reason);
      expect(door.count).toBe(0);
    });

    it.each<[string, () => KeyPair, string]>([
      ['another authority', () => stranger.issue({ name: 'device-7' }), 'tls-unknown-ca'],
      ['an expired certificate', () => authority.issue({ name: 'device-7', expired: true }), 'tls-expired'],
      ['a self-signed certificate', () => stranger.alone('device-7'), 'tls-unknown-ca'],
      [
        'a certificate made for servers',
        () => authority.issue({ name: 'device-7', usage: 'serverAuth' }),
        'tls-purpose',
      ],
    ])('%s, required or optional', async (_, pair, reason) => {
      const shown = identity(pair());
      for (const tls of [must, verify])
        for (const maxVersion of ['TLSv1.2', 'TLSv1.3'] as const) {
          const door = new Door();
          const { port } = await listen(door, tls);
          const socket = raw(port, { ...shown, maxVersion });
          socket.resume();
          await closed(socket);
          expect(await door.nextReason()).toBe(reason);
          expect(door.count).toBe(0);
        }
    });

    it('a revoked certificate, but accepts others with the same list', async () => {
      const lost = authority.issue({ name: 'lost' });
      const door = new Door();
      const { port } = await listen(door, { ...must, crlfile: authority.revoke(lost) });
      raw(port, identity(lost));
      expect(await door.nextReason()).toBe('tls-revoked');
      raw(port, identity(device));
      expect((await far(door)).tls?.peer?.commonName).toBe('device-7');
    });

    it.each<[string, Buffer]>([
      ['MQTT', Buffer.from('100c00044d5154540402003c0000', 'hex')],
      ['HTTP', Buffer.from('GET / HTTP/1.1\r\nHost: x\r\n\r\n')],
      ['zeros', Buffer.alloc(300)],
      ['text', Buffer.from('hello, is this the gateway?\r\n'.repeat(20))],
      ['SP', Buffer.from('0053500000200000', 'hex')],
    ])('%s in clear text', async (_, bytes) => {
      const door = new Door();
      const { port } = await listen(door);
      const socket = await plain(port);
      socket.resume();
      socket.write(bytes);
      await closed(socket);
      expect(await door.nextReason()).toBe('plain-on-tls');
    });

    it('a client that does not trust it, by the alert that the client sends', async () => {
      const door = new Door();
      const { port } = await listen(door);
      const args = ['s_client', '-connect', `127.0.0.1:${port}`, '-CAfile', stranger.ca, '-verify_return_error'];
      const child = spawn('openssl', args, { stdio: 'ignore' });
      await once(child, 'exit');
      expect(await door.nextReason()).toBe('tls-alert-unknown-ca');
    });

    it.each([false, true])('a peer that goes away within the handshake; in a crowd: %s', async (crowded) => {
      if (crowded) crowd();
      const door = new Door();
      const { port } = await listen(door);
      const hello = Buffer.from('16030100c8010000c40303', 'hex');
      (await plain(port)).end(hello);
      expect(await door.nextReason()).toBe('tls-truncated');
      (await plain(port)).end();
      expect(await door.nextReason()).toBe('silent');
      const socket = await plain(port);
      socket.write(hello, () => socket.resetAndDestroy());
      expect(await door.nextReason()).toMatch(/^(reset|tls-truncated)$/);
    });

    it('a peer that gave up in the listen queue, without a look at its ClientHello', async () => {
      crowd();
      const door = new Door();
      const { port } = await listen(door);
      // OpenSSL would report this empty ClientHello. The listener is blocked until the peer has gone.
      const hello = 'Buffer.from("160301000401000000", "hex")';
      execFileSync(process.execPath, ['-e', `net.connect(${port}, "127.0.0.1").end(${hello}, () => process.exit())`]);
      expect(await door.nextReason()).toBe('tls-truncated');
    });

    it('but not a peer whose ClientHello goes on right behind the first read', async () => {
      crowd();
      const server = createServer({ pauseOnConnect: true }).listen(0, '127.0.0.1');
      await once(server, 'listening');
      raw((server.address() as AddressInfo).port);
      const [socket]: Socket[] = await once(server, 'connection');
      server.close();
      sockets.push(socket);
      const head = Buffer.alloc(5);
      await expect.poll(() => readSync(descriptorOf(socket), head)).toBe(head.length);
      socket.unshift(head);
      const outcome = new Promise<string>((resolve) => {
        const door = new TlsDoor(serverTls(local), new Map(), 20_000, (handshake) => {
          if (handshake.finish()) resolve('secured');
        });
        door.begin(new Handshake(socket, peerOf(socket), 20_000, resolve, new Set()));
      });
      expect(await outcome).toBe('secured');
    });

    it('a peer that takes too long', async () => {
      const door = new Door();
      const { port } = await listen(door, {}, { handshakeTimeoutMs: 30 });
      const socket = await plain(port);
      socket.resume();
      socket.write(Buffer.from('1603', 'hex'));
      await closed(socket);
      expect(await door.nextReason()).toBe('handshake-timeout');
    });

    it('peers above its limit', async () => {
      const door = new Door();
      const { port } = await listen(door, {}, { maxConnections: 1 });
      await near(port);
      await far(door);
      await expect(near(port)).rejects.toMatchObject({ name: 'GatewayError' });
      expect(await door.nextReason()).toBe('full');
    });

    it('a peer without a required PROXY header', async () => {
      const door = new Door();
      const { port } = await listen(door, {}, { proxyProtocol: true });
      await closed(raw(port));
      expect(await door.nextReason()).toBe('proxy-header');
    });
  });

  describe('listenTls with files that change', () => {
    /** Files that are replaced in place. */
    function live(name: string) {
      const files = { certfile: join(authority.folder, `${name}.pem`), keyfile: join(authority.folder, `${name}.key`) };
      const put = (pair: KeyPair): void => {
        copyFileSync(pair.cert, files.certfile);
        copyFileSync(pair.key, files.keyfile);
      };
      put(local);
      return { files, put };
    }

    it('presents the new certificate to new clients and keeps existing connections', async () => {
      const door = new Door();
      const { files, put } = live('renewed');
      const { port } = await listen(door, files);
      const a = new Catch(await near(port));
      const b = await far(door);
      put(stranger.issue({ name: 'localhost', alt: ['IP:127.0.0.1'] }));
      await expect(near(port)).rejects.toMatchObject({ code: 'TRANSPORT-TLS' });
      await near(port, { ca: stranger.ca });
      b.write(Buffer.from('on'), () => {});
      await a.when(() => a.bytes === 2);
    });

    it('keeps the old certificate while the new files cannot be used', async () => {
      const door = new Door();
      const { files, put } = live('halfway');
      const { port } = await listen(door, files);
      const renewed = stranger.issue({ name: 'localhost', alt: ['IP:127.0.0.1'] });
      rmSync(files.certfile);
      await near(port);
      put({ cert: renewed.cert, key: local.key });
      await near(port);
      await far(door);
      put(renewed);
      await near(port, { ca: stranger.ca });
    });

    it('asks for a certificate where it is required now, also of clients with a session', async () => {
      const door = new Door();
      const ticketKeys = join(authority.folder, 'shared.tickets');
      writeFileSync(ticketKeys, randomBytes(48));
      const first = raw((await listen(door, { ticketKeys })).port);
      const [session] = await once(first, 'session');
      await far(door);
      raw((await listen(door, { ...must, ticketKeys })).port, { session });
      expect(await door.nextReason()).toBe('tls-no-certificate');
    });

    it.each(['TLSv1.2', 'TLSv1.3'] as const)(
      'refuses a revoked client with an older session: %s',
      async (maxVersion) => {
        const lost = authority.issue({ name: `lost-later-${maxVersion}` });
        const shown = { cert: readFileSync(lost.cert), key: readFileSync(lost.key) };
        const crlfile = join(authority.folder, `${maxVersion}.crl`);
        copyFileSync(authority.revoke(), crlfile);
        const door = new Door();
        const { port } = await listen(door, { ...must, crlfile });
        const first = raw(port, { ...shown, maxVersion });
        const [session] = await once(first, 'session');
        await far(door);
        copyFileSync(authority.revoke(lost), crlfile);
        raw(port, { ...shown, maxVersion, session });
        expect(await door.nextReason()).toBe('tls-revoked');
        expect(door.count).toBe(0);
      },
    );

    it.each(['TLSv1.2', 'TLSv1.3'] as const)(
      'admits a client of an intermediate CA that brings a ticket from before a restart: %s',
      async (maxVersion) => {
        const middle = new Authority(`Middle ${maxVersion}`, authority);
        const pair = middle.chain(middle.issue({ name: 'device' }));
        const shown = { cert: readFileSync(pair.cert), key: readFileSync(pair.key), maxVersion };
        const ticketKeys = join(middle.folder, 'tickets');
        writeFileSync(ticketKeys, randomBytes(48));
        const settings = { ...must, ticketKeys, crlfile: middle.revoke() };
        const door = new Door();
        const [session] = await once(raw((await listen(door, settings)).port, shown), 'session');
        await far(door);
        raw((await listen(door, settings)).port, { ...shown, session });
        expect((await far(door)).tls?.peer?.commonName).toBe('device');
        middle.remove();
      },
    );
  });

  describe('listenTls start', () => {
    const empty = join(authority.folder, 'empty.pem');
    writeFileSync(empty, '');
    const garbage = join(authority.folder, 'garbage.pem');
    writeFileSync(garbage, '-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n');
    const cut = join(authority.folder, 'cut.pem');
    writeFileSync(cut, `${readFileSync(authority.ca, 'utf8')}\n-----BEGIN CERTIFICATE-----\nMIIB`);
    const folder = join(authority.folder, 'folder.pem');
    mkdirSync(folder);
    const locked = authority.issue({ name: 'locked', passphrase: 'open sesame' });

    it.each<[string, Partial<TlsServerOptions>]>([
      ['a certificate that is missing', { certfile: join(authority.folder, 'nothing') }],
      ['an empty certificate file', { certfile: empty }],
      ['a certificate that cannot be read', { certfile: garbage }],
      ['a folder for a certificate', { certfile: folder }],
      ['a key for a certificate', { certfile: local.key }],
      ['an empty key file', { keyfile: empty }],
      ['the key of another certificate', { keyfile: device.key }],
      ['an empty CA file', { ...must, cacertfile: empty }],
      ['a CA file that is cut off', { ...must, cacertfile: cut }],
      ['verification without a CA file', { verifyPeer: true }],
      ['a required certificate without a CA file', { failIfNoPeerCert: true }],
      ['an empty revocation list', { ...must, crlfile: empty }],
      ['a locked key without its password', { certfile: locked.cert, keyfile: locked.key }],
      ['a locked key with a wrong password', { certfile: locked.cert, keyfile: locked.key, keyPassword: 'x' }],
    ])('fails with TRANSPORT-TLS for %s', async (_, tls) => {
      await expect(listen(new Door(), tls)).rejects.toMatchObject({ code: 'TRANSPORT-TLS' });
    });

    it('keeps an inline key out of the error when it does not match the certificate', async () => {
      await expect(listen(new Door(), { keyfile: readFileSync(device.key, 'utf8') })).rejects.toThrow(
        '(with PEM text)',
      );
    });

    it('accepts an encrypted key with its password', async () => {
      const door = new Door();
      const { port } = await listen(door, { certfile: locked.cert, keyfile: locked.key, keyPassword: 'open sesame' });
      await near(port, { verify: false });
    });

    it('accepts a CA file with several authorities', async () => {
      const door = new Door();
      const { port } = await listen(door, { ...must, cacertfile: authority.together(stranger) });
      for (const [name, pair] of Object.entries({ 'device-7': device, other: stranger.issue({ name: 'other' }) })) {
        await near(port, { cert: pair.cert, key: pair.key });
        expect((await far(door)).tls?.peer?.commonName).toBe(name);
      }
    });
  });

  describe('dial over TLS', () => {
    it('refuses a server of an authority that it does not know', async () => {
      const { port } = await listen(new Door());
      for (const ca of [stranger.ca, null])
        await expect(near(port, { ca })).rejects.toMatchObject({ code: 'TRANSPORT-TLS' });
    });

    it('refuses a certificate for another name, also another address', async () => {
      const other = authority.issue({ name: 'other', alt: ['DNS:other.example', 'IP:192.0.2.1'] });
      const { port } = await listen(new Door(), { certfile: other.cert, keyfile: other.key });
      await expect(near(port)).rejects.toMatchObject({ code: 'TRANSPORT-TLS' });
      await expect(near(port, { serverName: 'localhost' })).rejects.toMatchObject({ code: 'TRANSPORT-TLS' });
      await near(port, { serverName: 'other.example' });
      await near(port, { serverName: '192.0.2.1' });
    });

    it('refuses an expired server', async () => {
      const old = authority.issue({ name: 'localhost', alt: ['IP:127.0.0.1'], expired: true });
      const { port } = await listen(new Door(), { certfile: old.cert, keyfile: old.key });
      await expect(near(port)).rejects.toMatchObject({ code: 'TRANSPORT-TLS' });
    });

    it('never mistakes an empty or missing CA file for "no CA file"', async () => {
      const { port } = await listen(new Door());
      const empty = join(authority.folder, 'empty-client.pem');
      writeFileSync(empty, '\n');
      for (const ca of [empty, join(authority.folder, 'missing')])
        for (const check of [true, false])
          await expect(near(port, { ca, verify: check })).rejects.toMatchObject({ code: 'TRANSPORT-TLS' });
    });

    it('fails for a client certificate without its key', async () => {
      const { port } = await listen(new Door());
      await expect(near(port, { cert: device.cert })).rejects.toMatchObject({ code: 'TRANSPORT-TLS' });
    });

    it('accepts any server only where verification is switched off', async () => {
      const door = new Door();
      const { port } = await listen(door);
      const a = await near(port, { ca: null, verify: false });
      expect(a.tls?.peer).toBeNull();
      await far(door);
    });

    it('reports the verified identity', async () => {
      const { port } = await listen(new Door());
      expect((await near(port)).tls?.peer?.commonName).toBe('localhost');
    });
  });
}

if (hasOpenssl()) describeTls();
else describe.skip('TLS (needs the openssl program)', () => {});
