// Secrets in URLs, and URLs with long signed paths.
import { createServer } from 'node:http';
import { expect, it } from 'vitest';
import { parseBrokerUrl } from '../../../src/core/base/net/broker-url.ts';
import { credentialsOf, maskUrl } from '../../../src/core/base/net/url.ts';
import { dial } from '../../../src/core/transport/dial.ts';
import { onLoopback } from '../../harness/loopback.ts';

it.each([
  ['wss://h/mqtt?token=abc&x-sig=d=', 'wss://h/mqtt?token=***&x-sig=***'],
  ['wss://u:p@h?abc', 'wss://u:***@h?***'],
  ['wss://h/mqtt?c2VjcmV0==', 'wss://h/mqtt?***'],
  ['wss://h/mqtt?token=***', 'wss://h/mqtt?token=***'],
  ['wss://h/mqtt', 'wss://h/mqtt'],
])('%s is shown as %s', (url, shown) => {
  expect(maskUrl(url)).toBe(shown);
});

it('a password is decoded, and a stray % stays', () => {
  expect(credentialsOf(new URL('http://a%5Cb:p%40w@h'))).toEqual(['a\\b', 'p@w']);
  expect(credentialsOf(new URL('http://a:100%@h'))).toEqual(['a', '100%']);
});

it.each(['/mqtt?token=', '?token='])('a long %s reaches the server and stays out of the error', async (start) => {
  const token = 's3cret'.repeat(2000);
  let seen = '';
  const server = createServer((request, response) => {
    seen = request.url ?? '';
    response.writeHead(403).end();
  });
  const port = await onLoopback(server);
  const url = `ws://127.0.0.1:${port}${start}${token}`;
  expect(parseBrokerUrl(url)).toEqual({ kind: 'ws', host: '127.0.0.1', port });
  await expect(dial({ kind: 'ws', url, subprotocol: 'mqtt' })).rejects.toThrow(/token=\*\*\*: .*403$/);
  expect(seen.endsWith(`?token=${token}`)).toBe(true);
});
