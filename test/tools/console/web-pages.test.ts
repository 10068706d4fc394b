// Serving pages: compression for clients that accept it, and a clear error if the pages are not built.

import { request } from 'node:http';
import { gunzipSync, gzipSync } from 'node:zlib';
import { afterEach, expect, test } from 'vitest';
import type { PageFile } from '../../../src/tools/admin/admin.ts';
import { ask } from '../admin/request.ts';
import { ConsoleStage } from '../admin/stand-ins.ts';

let stage: ConsoleStage;
afterEach(() => stage.stop());

const body = Buffer.from('<!doctype html>'.repeat(50));
const PAGE: PageFile = { body, contentType: 'text/html', etag: '"1"', immutable: false, gzip: gzipSync(body) };

/** The headers and the raw body. */
function fetchBytes(accepts: string | null): Promise<{ encoding: string | undefined; vary: unknown; bytes: Buffer }> {
  return new Promise((resolve, reject) => {
    const headers = accepts === null ? {} : { 'accept-encoding': accepts };
    const sent = request(
      { host: '127.0.0.1', port: stage.server.port, path: '/', headers, agent: false },
      (response) => {
        const chunks: Buffer[] = [];
        response.on('data', (chunk) => chunks.push(chunk));
        response.on('end', () => {
          const { 'content-encoding': encoding, vary } = response.headers;
          resolve({ encoding, vary, bytes: Buffer.concat(chunks) });
        });
      },
    );
    sent.on('error', reject);
    sent.end();
  });
}

test.each([
  ['gzip', true],
  ['br, GZIP;q=0.5', true],
  ['gzip;q=0', false],
  ['identity', false],
  [null, false],
])('a page for Accept-Encoding %s is compressed: %s', async (accepts, packed) => {
  stage = await new ConsoleStage({ pages: { page: (path) => (path === '/' ? PAGE : undefined) } }).start();
  const { encoding, vary, bytes } = await fetchBytes(accepts);
  expect([encoding, vary]).toEqual([packed ? 'gzip' : undefined, 'accept-encoding']);
  expect(packed ? gunzipSync(bytes) : bytes).toEqual(body);
});

test('without built pages, / says so and other paths remain unknown', async () => {
  stage = await new ConsoleStage({ pages: null }).start();
  const reply = await ask(stage.server.port, 'GET', '/', { user: null });
  expect([reply.status, reply.headers['content-type']]).toEqual([404, 'text/plain; charset=utf-8']);
  expect(reply.text).toContain('make build');
  expect((await ask(stage.server.port, 'GET', '/assets/x.js', { user: null })).status).toBe(401);
});
