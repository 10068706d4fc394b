// A key that is kept inside a removed block brings back the block of the files, but never users or other servers.
import { mkdirSync } from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import { SiteChange } from '../../src/features/sites/cli/change.ts';
import { readKept } from '../../src/gateway/config/keep.ts';
import { keptDigest } from '../../src/gateway/config/kept-digest.ts';
import type { Problem } from '../../src/gateway/config/problem.ts';
import { Site } from './site.ts';

const BASE =
  'listeners.tcp.bind = "127.0.0.1:0", http_server { port = 0, auth_type = no_auth }, auth.allow_anonymous = false\n';

async function given(conf: string) {
  const site = new Site();
  onTestFinished(() => site.remove());
  await site.start(BASE + conf);
  const change = async (body: object): Promise<void> => {
    expect(await site.call('POST', '/config/patch', body)).toMatchObject({ status: 200 });
  };
  return { site, change, shown: async () => (await site.call('GET', '/config')).data };
}

test('the users of the file do not come back with a new user, nor when that one is handed back', async () => {
  const { site, change, shown } = await given('auth.password.old = pw');
  const users = async (): Promise<string[]> => Object.keys((await shown()).auth.password);
  await change({ patch: { auth: { password: { first: 'pw' } } } });
  await change({ patch: { auth: { password: null } } });
  expect(await users()).toEqual([]);
  await change({ patch: { auth: { password: { new: 'pw' } } } });
  await change({ patch: { mqtt: { max_qos: 1 } } });
  await site.start();
  expect(await users()).toEqual(['new']);
  await change({ unset: ['auth.password.new'] });
  expect(await users()).toEqual([]);
  await change({ unset: ['auth.password'] });
  expect(await users()).toEqual(['old']);
});

test('a bridge that is added again takes nothing from the removed ones, and can be deleted', async () => {
  const bridge = (name: string): string => `bridges.nng.pub.${name} { pub_url = "inproc://${name}" }\n`;
  const { site, change, shown } = await given(bridge('a') + bridge('b'));
  await change({ patch: { bridges: { nng: { pub: null } } } });
  const document = { type: 'pub', name: 'a', pub_url: 'inproc://a' };
  expect(await site.call('POST', '/nng/bridges?keep=true', document)).toMatchObject({ status: 201 });
  await site.start();
  expect(Object.keys((await shown()).bridges.nng.pub)).toEqual(['a']);
  expect(await site.call('DELETE', '/nng/bridges/a?keep=true')).toMatchObject({ status: 200 });
  await site.start();
  expect((await shown()).bridges.nng.pub).toEqual({});
});

test('a key brings back the removed bridge or will that it names, and later changes take nothing away', async () => {
  const { site, change, shown } = await given(`bridges.nng.pub.a { pub_url = "inproc://a" }
    bridges.mqtt.up { enable = false, server = "mqtt-tcp://127.0.0.1:1", forwards = [{ local_topic = a }]
      will { topic = w, payload = gone, qos = 1 } }`);
  const up = (value: object | null): Promise<void> => change({ patch: { bridges: { mqtt: { up: value } } } });
  await up(null);
  await up({ keepalive: 20 });
  await up({ server: 'mqtt-tcp://127.0.0.1:2', will: null });
  await up({ will: { payload: 'x' } });
  await up({ will: { topic: 'v' } });
  await change({ patch: { bridges: { nng: { pub: { a: null } } } } });
  await change({ patch: { bridges: { nng: { pub: { a: { enable: true } } } } } });
  await site.start();
  expect((await shown()).bridges).toMatchObject({
    mqtt: { up: { forwards: [{ local_topic: 'a' }], will: { topic: 'v', payload: 'x', qos: 1 } } },
    nng: { pub: { a: { enable: true } } },
  });
});

test('a change is refused if it could only work by bringing back removed users', async () => {
  const { site, change, shown } = await given(`auth { password.old = pw, jwt.secret = ${'s'.repeat(40)} }`);
  await change({ patch: { auth: null } });
  const answer = await site.call('POST', '/config/patch', { patch: { auth: { jwt: { audience: 'a' } } } });
  expect(JSON.stringify(answer)).toContain('a kept change has removed this block');
  await site.start();
  expect((await shown()).auth.password).toEqual({});
});

test('a roll-out, which cannot carry a null and a block for one key, warns and sends the block', () => {
  const site = new Site();
  onTestFinished(() => site.remove());
  const file = site.write('change', 'auth.password = null\nauth.password.new = pw');
  const warnings: Problem[] = [];
  const change = SiteChange.read({ file, set: [], unset: [] }, warnings);
  expect(warnings).toMatchObject([{ key: 'auth.password', message: expect.stringContaining('is ignored') }]);
  expect(change.patchFor('a', 'up')).toEqual({ auth: { password: { new: 'pw' } } });
});

test.for([
  ['a user', (value: unknown) => ({ auth: { password: { bob: value } } }), 'pw'],
  ['all users', (value: unknown) => ({ auth: { password: value } }), { bob: 'pw' }],
  ['tokens', (value: unknown) => ({ auth: { jwt: value } }), { secret: 's'.repeat(40) }],
] as const)('removing %s that the files lack, and rolling out the same again, gives the same digest', async (row) => {
  const [, patchOf, value] = row;
  const { site, change } = await given('');
  const digest = (): string => keptDigest(readKept(`${site.folder}/tidegate.d/50-console.conf`));
  await change({ patch: patchOf(value) });
  const before = digest();
  await change({ patch: patchOf(null) });
  expect(digest()).not.toBe(before);
  await change({ patch: patchOf(value) });
  expect(digest()).toBe(before);
});

test('switching on one of several removed bridges is refused with the true cause', async () => {
  const { site, change } = await given('bridges.nng.pub { a.pub_url = "inproc://a", b.pub_url = "inproc://b" }');
  await change({ patch: { bridges: { nng: { pub: null } } } });
  const answer = await site.call('POST', '/config?keep=true', { values: { 'bridges.nng.pub.a.enable': true } });
  expect(JSON.stringify(answer)).toContain('a kept change has removed this block');
});

test('a key that leaves the block after a null incomplete is refused, and brings no users back', async () => {
  const { site, shown } = await given(`auth { password.old = pw, jwt.secret = ${'s'.repeat(40)} }`);
  mkdirSync(`${site.folder}/tidegate.d`, { recursive: true });
  site.write('tidegate.d/10.conf', 'auth = null\nauth.password.new = pw');
  await site.start();
  for (const route of ['/config', '/config?keep=true'])
    expect(await site.call('POST', route, { values: { 'auth.jwt.audience': 'a' } })).toMatchObject({ status: 400 });
  expect(Object.keys((await shown()).auth.password)).toEqual(['new']);
});

test('an empty block does not bring back removed users', async () => {
  const { site, change, shown } = await given('auth.password.old = pw');
  await change({ patch: { auth: { password: null } } });
  await change({ patch: { auth: { password: {} } } });
  await site.start();
  expect((await shown()).auth.password).toEqual({});
});
