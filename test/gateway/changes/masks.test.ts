// No route takes a secret in the form in which GET /config shows it.
import { afterAll, beforeAll, expect, test } from 'vitest';
import { hasMaskedUrl, maskPath, maskUrl } from '../../../src/core/base/net/url.ts';
import { Site } from '../site.ts';

const URL = 'ws://127.0.0.1:1/x?site=north';
const MASKED = 'ws://127.0.0.1:1/x?site=***';
const site = new Site();
const call = (method: string, where: string, body?: object) => site.call(method, where, body, 'boss:boss-password');
const patch = (tree: object) => ['POST', '/config/patch', { patch: tree }] as const;
const set = (key: string, value: string) => ['POST', '/config', { values: { [key]: value } }] as const;
const PUB = { enable: false, mode: 'dial', forwards: [{ local_topic: 'a' }] };

beforeAll(() =>
  site.start(`listeners.tcp.bind = "127.0.0.1:0", http_server { port = 0, username = boss, password = boss-password }
    bridges.nng.pub.p { enable = false, mode = dial, pub_url = "${URL}", forwards = [{ local_topic = a }] }`),
);
afterAll(() => site.remove());

test.each([
  'ws://h/x?site=north',
  'ws://h/x?a=1&token',
  'ws://h/x?dG9rZW4=',
  'redis://user:secret@h',
  'redis://secret@h',
  'postgres://u:se?cret@h/db',
  'https://h/hooks/secret',
])('the mask of %s is recognised, and the URL itself is not', (url) => {
  const shown = url.includes('hooks') ? maskPath(url) : maskUrl(url);
  expect([hasMaskedUrl(shown), hasMaskedUrl(url)]).toEqual([true, false]);
});

test.each(['redis://u:a***b@h', 'ws://h/x?a=***b', 'a/***'])('%s has no mask', (text) => {
  expect(hasMaskedUrl(text)).toBe(false);
});

test.each<readonly [string, string, object]>([
  patch({ bridges: { nng: { pub: { p: { pub_url: MASKED } } } } }),
  patch({ bridges: { nng: { pub: { p: { pub_url: [URL, MASKED] } } } } }),
  patch({ listeners: { ssl: { s: { certificates: [{ key_password: '***' }] } } } }),
  patch({ webhook: { url: 'http://127.0.0.1:1/***' } }),
  set('bridges.nng.pub.p.pub_url', MASKED),
  set('webhook.url', 'http://127.0.0.1:1/***'),
  ['POST', '/nng/bridges', { type: 'pub', name: 'q', ...PUB, pub_url: MASKED }],
  ['POST', '/nng/bridges', { type: 'pub', name: 'q', ...PUB, pub_url: [MASKED] }],
])('%s %s refuses %j', async (method, where, body) => {
  const answer = await call(method, where, body);
  expect([answer.status, JSON.stringify(answer)]).toEqual([400, expect.stringMatching(/masked secret|real secret/)]);
  expect(site.config.bridges.nng.pub.map(({ urls }) => urls)).toEqual([[URL]]);
});

test('three stars can be a delimiter', async () => {
  const forwards = [{ local_topic: 'a', nng_delimiter: '***' }];
  expect(await call(...patch({ bridges: { nng: { pub: { p: { forwards } } } } }))).toMatchObject({ status: 200 });
});
