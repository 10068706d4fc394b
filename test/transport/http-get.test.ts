// A single GET: the response, size and time limits, and unsupported features.
import { readFileSync } from 'node:fs';
import { createServer, type RequestListener, type Server } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { afterEach, describe, expect, it, onTestFinished } from 'vitest';
import { systemClock } from '../../src/base/clock.ts';
import { errorText } from '../../src/base/errors.ts';
import { Poster } from '../../src/base/post.ts';
import { httpGet } from '../../src/transport/http-get.ts';
import type { TlsClientOptions } from '../../src/transport/transport.ts';
import { Authority, clientTls, hasOpenssl } from '../harness/certificates.ts';

const open: Server[] = [];
afterEach(() => {
  for (const server of open.splice(0)) {
    server.closeAllConnections();
    server.close();
  }
});

async function serve(listener: RequestListener): Promise<string> {
  const server = createServer(listener);
  open.push(server);
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

const options = (fields: object = {}) => ({
  headers: {},
  timeoutMs: 2000,
  maxBytes: 1000,
  tls: null,
  signal: new AbortController().signal,
  ...fields,
});

it('gives status, headers in lower case and body', async () => {
  const url = await serve((request, response) => {
    response.writeHead(203, { ETag: '"x"' }).end(`${request.url} ${request.headers['x-a']}`);
  });
  const answer = await httpGet(`${url}/p?q=1`, options({ headers: { 'x-a': 'b' } }));
  expect([answer.status, answer.headers.etag, answer.body.toString()]).toEqual([203, '"x"', '/p?q=1 b']);
});

it('fails when the server switches protocols unasked', async () => {
  const url = await serve((_, response) => response.writeHead(101, { connection: 'upgrade', upgrade: 'x' }).end());
  await expect(httpGet(url, options())).rejects.toThrow('switches protocols');
}, 5000);

it('does not follow a redirect', async () => {
  const url = await serve((_, response) => response.writeHead(302, { location: 'http://192.0.2.1/' }).end());
  expect((await httpGet(url, options())).status).toBe(302);
});

it('refuses an answer that is too long, before all of it has come', async () => {
  const url = await serve((_, response) => {
    response.write('x'.repeat(2000));
  });
  await expect(httpGet(url, options())).rejects.toThrow('more than 1000 bytes');
});

it('times out on a slow server, before or during its response', async () => {
  const silent = await serve(() => {});
  await expect(httpGet(silent, options({ timeoutMs: 50 }))).rejects.toThrow('no answer within 50 ms');
  const slow = await serve((_, response) => {
    response.write('x');
  });
  await expect(httpGet(slow, options({ timeoutMs: 50 }))).rejects.toThrow('no answer within 50 ms');
});

it('says why a server cannot be reached', async () => {
  const url = await serve(() => {});
  open.splice(0).map((server) => server.close());
  await expect(httpGet(url, options())).rejects.toMatchObject({ code: 'TRANSPORT-DIAL' });
});

describe.skipIf(!hasOpenssl())('the tls block of an HTTPS client', () => {
  async function get(url: string, tls: TlsClientOptions): Promise<number | string> {
    return httpGet(url, options({ tls, timeoutMs: 20_000 })).then(({ status }) => status, errorText);
  }

  async function post(url: string, tls: TlsClientOptions): Promise<number | string> {
    const poster = new Poster({ url, tls, headers: [], connections: 1, timeoutMs: 20_000, name: 'tls' }, systemClock);
    onTestFinished(() => poster.close());
    await poster.prepare();
    return new Promise((resolve) => poster.post(Buffer.alloc(0), ({ status, why }) => resolve(status ?? why)));
  }

  it.each([
    ['GET', get],
    ['POST', post],
  ])('applies inline PEM, the name check, version and ciphers to %s', async (_, send) => {
    const authority = new Authority();
    onTestFinished(() => authority.remove());
    const pair = authority.issue({ name: 'web', alt: ['DNS:web.example'] });
    const [ca, cert, key] = [authority.ca, pair.cert, pair.key].map((file) => readFileSync(file, 'utf8'));
    const server = createTlsServer({ ca, cert, key, requestCert: true, maxVersion: 'TLSv1.2' }, (_request, response) =>
      response.end(),
    );
    open.push(server);
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const tls = clientTls(ca, { cert, key, serverName: 'web.example' });
    expect(await send(url, tls)).toBe(200);
    expect(await send(url, { ...tls, serverName: null })).toMatch(/does not match/);
    expect(await send(url, { ...tls, serverName: null, verifyName: false })).toBe(200);
    expect(await send(url, { ...tls, ca: null, verifyName: false })).toMatch(/certificate/);
    expect(await send(url, { ...tls, minVersion: 'TLSv1.3' })).toMatch(/protocol version/);
    expect(await send(url, { ...tls, ciphers: 'ECDHE-RSA-AES128-GCM-SHA256' })).toMatch(/handshake failure/);
  });
});
