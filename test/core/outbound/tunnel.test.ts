// Connections and requests through real HTTP and SOCKS 5 proxies, and the choice of a proxy from the environment.
import { readFileSync } from 'node:fs';
import { createServer as createHttpServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { createServer as createHttpsServer } from 'node:https';
import { createServer } from 'node:net';
import { inspect } from 'node:util';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { HttpClient } from '../../../src/core/outbound/http.ts';
import { proxyFor } from '../../../src/core/outbound/tunnel.ts';
import { dial } from '../../../src/core/transport/dial.ts';
import { Catch } from '../../contract/transport.ts';
import { Authority, clientTls, hasOpenssl } from '../../harness/certificates.ts';
import { forwardProxy, hasForwardProxies, PROXY_ADDRESS } from '../../harness/forward-proxy.ts';
import { testGateway } from '../../harness/gateway.ts';
import { onLoopback } from '../../harness/loopback.ts';
import { freePort } from '../../harness/port.ts';

const tellAddress = (request: IncomingMessage, response: ServerResponse): unknown =>
  response.end(`${request.socket.remoteAddress} ${request.url} ${request.headers['proxy-authorization']}`);

describe.skipIf(!hasForwardProxies() || !hasOpenssl()).each(['http', 'socks5'] as const)(
  'a %s proxy (needs tinyproxy, microsocks and openssl)',
  (scheme) => {
    it('carries TCP, and keeps a greeting for a late reader', async () => {
      const server = createServer((socket) => socket.end(`from ${socket.remoteAddress}`));
      const port = await onLoopback(server);
      const connection = await dial({ kind: 'tcp', host: '127.0.0.1', port, proxy: await forwardProxy(scheme) });
      await expect.poll(() => connection.receivedBytes).toBeGreaterThan(12);
      await new Promise((resolve) => setImmediate(resolve));
      const text = await new Promise((resolve) => connection.onData((chunk) => resolve(chunk.toString())));
      expect(text).toBe(`from ${PROXY_ADDRESS}`);
      connection.destroy();
    });

    it('carries MQTT over WebSocket', async () => {
      const { port, stop } = await testGateway('listeners.ws.bind = "127.0.0.1:0/mqtt"\npersistence.enable = false');
      onTestFinished(stop);
      const target = { kind: 'ws', url: `ws://127.0.0.1:${port}/mqtt`, subprotocol: 'mqtt' } as const;
      const near = new Catch(await dial({ ...target, proxy: await forwardProxy(scheme) }));
      near.connection.write(Buffer.from('100d00044d5154540402000000' + '0161', 'hex'), () => {});
      await near.when(() => near.bytes === 4);
      expect(Buffer.concat(near.chunks).toString('hex')).toBe('20020000');
      near.connection.destroy();
    });

    it('carries HTTP and HTTPS, and the server does not see its password', async () => {
      const authority = new Authority();
      onTestFinished(() => authority.remove());
      const pair = authority.issue({ name: 'web', alt: ['IP:127.0.0.1'] });
      const files = { key: readFileSync(pair.key), cert: readFileSync(pair.cert) };
      const plain = await onLoopback(createHttpServer(tellAddress));
      const secure = await onLoopback(createHttpsServer(files, tellAddress));
      const proxyUrl = await forwardProxy(scheme, secure);
      for (const origin of [`http://127.0.0.1:${plain}`, `https://127.0.0.1:${secure}`]) {
        const client = new HttpClient({ url: `${origin}/a?b`, proxyUrl, tls: clientTls(authority.ca) });
        const { body } = await client.send({ method: 'POST', body: Buffer.from('x'), timeoutMs: 20_000 });
        client.close();
        expect(body.toString()).toBe(`${PROXY_ADDRESS} /a?b undefined`);
      }
    });

    it('is named in its refusals, without the password', async () => {
      const proxy = await forwardProxy(scheme);
      const open = await onLoopback(createServer());
      const cases = [
        { port: open, proxy: proxy.replace('sesame', 'sesamy') },
        { port: await freePort(), proxy },
        { port: open, proxy: proxy.replace(/\d+$/, String(await freePort())) },
      ];
      for (const one of cases) {
        const error = await dial({ kind: 'tcp', host: '127.0.0.1', ...one }).catch((thrown) => thrown);
        expect(error).toMatchObject({ code: 'TRANSPORT-DIAL', message: expect.stringContaining('through the proxy') });
        expect(inspect(error, { depth: 9 })).not.toContain('sesam');
      }
    });

    it('is used by HTTP authentication and the webhook when their keys name it', async () => {
      const seen: string[] = [];
      const service = createHttpServer((request, response) => {
        seen.push(`${request.url} ${request.socket.remoteAddress}`);
        response.end();
      });
      const url = `http://127.0.0.1:${await onLoopback(service)}`;
      const key = `proxy_url = "${await forwardProxy(scheme)}"`;
      const { port, stop } = await testGateway(`listeners.tcp.bind = "127.0.0.1:0"\npersistence.enable = false
        auth.http_auth { ${key}, auth_req.url = "${url}/login" }
        webhook { ${key}, url = "${url}/hook", events = [{ event = on_client_connack }] }`);
      onTestFinished(stop);
      const client = await dial({ kind: 'tcp', host: '127.0.0.1', port });
      client.write(Buffer.from('101300044d51545404c20000000161000175000170', 'hex'), () => {});
      await expect.poll(() => seen).toEqual([`/login ${PROXY_ADDRESS}`, `/hook ${PROXY_ADDRESS}`]);
      client.destroy();
    });
  },
);

it('a silent proxy costs one timeout', async () => {
  const port = await onLoopback(createServer());
  for (const scheme of ['http', 'socks5', 'https']) {
    const target = { kind: 'tcp', host: 'a.invalid', port: 1, proxy: `${scheme}://127.0.0.1:${port}` } as const;
    await expect(dial(target, { timeoutMs: 100 })).rejects.toThrow(/through the proxy .* no answer within 100 ms/);
  }
});

describe('proxy_url = env', () => {
  const chosen = (host: string, env: Record<string, string>, scheme: 'http' | 'https' = 'https') =>
    proxyFor({ host, port: 8883, proxy: 'env' }, scheme, env)?.href ?? null;

  it('takes the variable of the scheme, then all_proxy, in either case', () => {
    const env = { HTTPS_PROXY: 'a:1', http_proxy: 'http://b:2', ALL_PROXY: 'socks5h://c:3' };
    expect([chosen('x', env), chosen('x', env, 'http')]).toEqual(['http://a:1/', 'http://b:2/']);
    expect([chosen('x', { ALL_PROXY: env.ALL_PROXY }), chosen('x', {})]).toEqual(['socks5h://c:3', null]);
    expect(() => chosen('x', { https_proxy: 'ftp://a' })).toThrow('the proxy in the environment');
  });

  it.each([
    ['localhost', '', true],
    ['::1', '', true],
    ['a.site.test', 'other, site.test', true],
    ['site.test', '.site.test', true],
    ['a.Site.test', '*.site.test:8883', true],
    ['a.site.test', 'site.test:443', false],
    ['mysite.test', 'site.test', false],
    ['10.1.2.3', '10.0.0.0/8', true],
    ['11.1.2.3', '10.0.0.0/8,2.3', false],
    ['fd00::1', '[fd00::1]:8883', true],
    ['x', '*', true],
  ])('%s with no_proxy "%s" is direct: %s', (host, no_proxy, direct) => {
    expect(chosen(host, { https_proxy: 'p:1', no_proxy }) === null).toBe(direct);
  });

  it('is the only value that reads the environment', async () => {
    const proxy = createServer((socket) => socket.once('data', () => socket.end('HTTP/1.1 403 No\r\n\r\n')));
    vi.stubEnv('https_proxy', `127.0.0.1:${await onLoopback(proxy)}`).stubEnv('no_proxy', 'other');
    onTestFinished(() => void vi.unstubAllEnvs());
    // With its empty label, the name is refused without a query.
    const target = { kind: 'tcp', host: 'a..invalid', port: 1 } as const;
    await expect(dial({ ...target, proxy: 'env' })).rejects.toThrow('refuses the tunnel (status 403)');
    await expect(dial(target)).rejects.toThrow('ENOTFOUND');
  });
});
