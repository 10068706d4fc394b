// All that a gateway of the sweep can talk to, on loopback.
import { generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type RequestListener, type Server } from 'node:http';
import { createServer as createSecureServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import path from 'node:path';
import { SignJWT } from 'jose';
import { Authority } from '../../harness/certificates.ts';
import { tempFolder } from '../../harness/folders.ts';
import { testGateway } from '../../harness/gateway.ts';
import { freePort } from '../../harness/port.ts';
import { noPostgres, TestPostgres } from '../../harness/postgres.ts';
import { noRedis, startRedis } from '../../harness/redis.ts';
import { hasSlapd, Slapd } from '../../harness/slapd.ts';

/** The values of the names that modes write as <name>. */
export type Places = Readonly<Record<string, string | number>>;

export function fill<T>(value: T, places: Places): T {
  const text = JSON.stringify(value).replace(/<(\w+)>/g, (whole, name) => String(places[name] ?? whole));
  return JSON.parse(text);
}

export const PSK = '00112233445566778899aabbccddeeff';
const FILES = {
  users: '',
  acl: 'pattern readwrite #\n',
  psk: `ann:${PSK}\n`,
  servers: '[]',
};

export class World {
  readonly places: Record<string, string | number> = {};
  /** The requests that its HTTP servers have got. */
  readonly calls = new Set<string>();
  private readonly undo: (() => unknown)[] = [];

  static async open(): Promise<World> {
    const world = new World();
    await world.openServers();
    await world.openDatabases();
    return world;
  }

  /** A folder and free ports for one gateway. */
  async site(): Promise<Places> {
    const dir = tempFolder();
    this.undo.push(() => rmSync(dir, { recursive: true, force: true }));
    for (const [name, text] of Object.entries(FILES)) writeFileSync(path.join(dir, name), text, { mode: 0o600 });
    const [main, own, other] = [await freePort(), await freePort(), await freePort()];
    return { ...this.places, dir, main, own, other, name: path.basename(dir) };
  }

  async close(): Promise<void> {
    for (const step of this.undo.reverse()) await step();
  }

  private async openServers(): Promise<void> {
    const authority = new Authority();
    // As from a real authority: the certificate comes from an intermediate one, and its file has no chain.
    const middle = new Authority('Middle', authority);
    this.undo.push(() => [authority, middle].map((one) => one.remove()));
    const { key, cert } = middle.issue({ name: 'localhost', alt: ['IP:127.0.0.1', 'DNS:localhost'] });
    const [ca, chain, crl] = [authority.together(middle), middle.chain({ key, cert }).cert, middle.revoke()];
    const pub = path.join(authority.folder, 'public.pem');
    const { publicKey, privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
    writeFileSync(pub, publicKey.export({ type: 'spki', format: 'pem' }));
    const answer: RequestListener = (request, response) => {
      request.resume();
      this.calls.add(`${request.method} ${request.url?.split('?')[0]}`);
      const keys = { keys: [publicKey.export({ format: 'jwk' })] };
      const found = [{ targets: [`127.0.0.1:${this.places.tcp}`], labels: {} }];
      const issuer = `http://127.0.0.1:${this.places.http}`;
      const pages: Record<string, object> = {
        '/keys': keys,
        '/servers': found,
        '/.well-known/openid-configuration': { issuer, jwks_uri: `${issuer}/keys` },
      };
      response.end(JSON.stringify(pages[request.url ?? ''] ?? []));
    };
    const http = await this.listen(createServer(answer));
    const https = await this.listen(createSecureServer({ key: readFileSync(key), cert: readFileSync(cert) }, answer));
    const tls = `keyfile = "${key}", certfile = "${cert}"`;
    const far = await testGateway(`listeners {
      tcp.bind = "127.0.0.1:0", ssl { bind = "127.0.0.1:0", ${tls} }
      ws.bind = "127.0.0.1:0/mqtt", wss { bind = "127.0.0.1:0/mqtt", ${tls} } }`);
    this.undo.push(() => far.stop());
    const [tcp, ssl, ws, wss] = far.gateway.bound.map(({ port }) => port);
    // Without an expiry, so that the gateway asks whether one is required.
    const token = (alg: string) =>
      new SignJWT({ sub: 'ann', iss: `http://127.0.0.1:${http}` }).setProtectedHeader({ alg });
    const secret = 's'.repeat(40);
    const [hs256, rs256] = [
      await token('HS256').sign(Buffer.from(secret)),
      await token('RS256').setAudience('gateway').sign(privateKey),
    ];
    Object.assign(this.places, { secret, hs256, rs256 });
    Object.assign(this.places, { root: authority.ca, ca, chain, crl, key, cert, pub, http, https, tcp, ssl, ws, wss });
  }

  private async openDatabases(): Promise<void> {
    if (noRedis() === null) {
      const redis = await startRedis();
      this.undo.push(() => redis.stop());
      this.places.redis = redis.url;
    }
    if (noPostgres() === null) {
      const postgres = await TestPostgres.start();
      this.undo.push(() => postgres.stop());
      this.places.postgres = postgres.url;
    }
    if (!hasSlapd) return;
    const slapd = await Slapd.create({ key: String(this.places.key), cert: String(this.places.cert) });
    this.undo.push(() => slapd.remove());
    await slapd.group('mqtt', await slapd.user('ann', 'pw'));
    Object.assign(this.places, { ldap: slapd.port, ldaps: slapd.tlsPort });
  }

  private async listen(server: Server): Promise<number> {
    await once(server.listen(0, '127.0.0.1'), 'listening');
    this.undo.push(() => server.close().closeAllConnections());
    return (server.address() as AddressInfo).port;
  }
}
