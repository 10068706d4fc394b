// The HTTP client: the response, size and time limits, redirects, kept connections and TLS.
import { copyFileSync, readFileSync } from 'node:fs';
import { createServer, type RequestListener, type Server } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import { type AddressInfo, createServer as createTcpServer } from 'node:net';
import type { TLSSocket } from 'node:tls';
import { afterEach, describe, expect, it, onTestFinished } from 'vitest';
import { errorText } from '../../../src/core/base/errors.ts';
import { HttpClient, type HttpService, httpGet } from '../../../src/core/outbound/http.ts';
import type { TlsClientOptions } from '../../../src/core/transport/transport.ts';
import { Authority, clientTls, hasOpenssl } from '../../harness/certificates.ts';
import { onLoopback } from '../../harness/loopback.ts';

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
  timeoutMs: 20_000,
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
});

it('does not follow 302', async () => {
  const url = await serve((_, response) => response.writeHead(302, { location: '/other' }).end());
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

function client(service: HttpService): HttpClient {
  const made = new HttpClient(service);
  onTestFinished(() => made.close());
  return made;
}

const POST = { method: 'POST', body: Buffer.from('event'), timeoutMs: 20_000 } as const;

/** Answers with what it got. */
const echo: RequestListener = async (request, response) => {
  const { method, url, headers } = request;
  const body = (await request.toArray()).join('');
  response.end([method, url, body, headers.authorization, headers['x-key'], headers['content-type']].join('|'));
};

describe.each([307, 308])('a redirect with %i', (status) => {
  const headers = Object.entries({ 'X-Key': 'k', 'Content-Type': 'a/b' });
  const moved = async (location: string): Promise<string> => {
    const origin = await serve((request, response) =>
      request.url === '/new' ? echo(request, response) : response.writeHead(status, { location }).end('moved'),
    );
    return origin.replace('//', '//u:p@');
  };

  it('repeats method, body and credentials within the origin', async () => {
    const { body } = await client({ url: await moved('/new'), headers }).send(POST);
    expect(body.toString()).toBe('POST|/new|event|Basic dTpw|k|a/b');
  });

  it('takes no credentials to another origin, and a body only if that is allowed', async () => {
    const url = await moved(`${await serve(echo)}/far`);
    expect((await client({ url, headers, mayMove: true }).send(POST)).body.toString()).toBe('POST|/far|event|||a/b');
    expect(await client({ url, headers }).send(POST)).toMatchObject({ status, why: expect.stringMatching(/followed/) });
  });

  it.each([
    ['/again', 'too many redirects'],
    ['file:///x', 'the location is not a web address'],
  ])('to %s ends with the reason', async (location, why) => {
    const result = await client({ url: await moved(location), mayMove: true }).send(POST);
    expect(result.why).toBe(`status ${status}: ${why}`);
  });
});

it('sends a request again on a new connection only if it is idempotent and the kept one was closed', async () => {
  const used = new WeakSet<object>();
  const url = await serve(({ socket }, response) =>
    used.has(socket) ? socket.destroy() : used.add(socket) && response.end(),
  );
  for (const idempotent of [true, false]) {
    const one = client({ url });
    await one.send(POST);
    expect(await one.send({ ...POST, idempotent })).toMatchObject(idempotent ? { status: 200 } : { failure: 'cut' });
  }
});

it('tells a request that never left from one that cannot be made', async () => {
  const url = await serve(() => {});
  expect((await client({ url, headers: [['a', 'b\nc']] }).send(POST)).failure).toBe('unsendable');
  open.splice(0).map((server) => server.close());
  expect((await client({ url }).send(POST)).failure).toBe('unreachable');
});

it('gives the status of a response whose body is endless or stalls, unless all of it is needed', async () => {
  const endless = client({ url: await serve((_, response) => response.write(Buffer.alloc(100_000))) });
  expect((await endless.send(POST)).status).toBe(200);
  const stalling = client({ url: await serve((_, response) => response.write('x')) });
  expect((await stalling.send({ ...POST, read: 'none' })).status).toBe(200);
});

it('times out in a silent TLS handshake, and says that nothing was sent', async () => {
  const url = `https://127.0.0.1:${await onLoopback(createTcpServer())}`;
  const result = await client({ url }).send({ ...POST, timeoutMs: 50 });
  expect(result).toMatchObject({ failure: 'unreachable', why: expect.stringContaining('no answer within 50 ms') });
});

it('ends pending requests when it is closed', async () => {
  const one: HttpClient = client({ url: await serve(() => one.close()) });
  expect((await one.send(POST)).why).toBe('given up');
});

describe.skipIf(!hasOpenssl())('the tls block of an HTTPS client', () => {
  async function get(url: string, tls: TlsClientOptions): Promise<number | string> {
    return httpGet(url, options({ tls, timeoutMs: 20_000 })).then(({ status }) => status, errorText);
  }

  async function post(url: string, tls: TlsClientOptions): Promise<number | string> {
    const { status, why } = await client({ url, tls }).send(POST);
    return status ?? why;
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

  it('uses a renewed certificate for the next request, and keeps it from other origins and from http', async () => {
    const authority = new Authority();
    onTestFinished(() => authority.remove());
    const [web, old, renewed] = ['web', 'old', 'renewed'].map((name) =>
      authority.issue({ name, alt: ['IP:127.0.0.1'] }),
    );
    const [ca, cert, key] = [authority.ca, web.cert, web.key].map((file) => readFileSync(file));
    const named: RequestListener = ({ url = '', socket }, response) => {
      if (url.length > 1) response.writeHead(307, { location: url.slice(1) }).end();
      else response.end(String((socket as TLSSocket).getPeerCertificate().subject?.CN));
    };
    const settings = { ca, cert, key, requestCert: true, rejectUnauthorized: false };
    const [home, other] = await Promise.all([1, 2].map(() => onLoopback(createTlsServer(settings, named))));
    const one = client({ url: `https://127.0.0.1:${home}`, tls: clientTls(authority.ca, old), mayMove: true });
    const seen = async (path = '/'): Promise<string> => (await one.send({ ...POST, path })).body.toString();
    expect(await seen()).toBe('old');
    copyFileSync(renewed.cert, old.cert);
    copyFileSync(renewed.key, old.key);
    expect(await seen()).toBe('renewed');
    expect(await seen(`/https://127.0.0.1:${other}/`)).toBe('undefined');
    expect((await one.send({ ...POST, path: `/${await serve(echo)}` })).why).toContain('from https to http');
  });
});
