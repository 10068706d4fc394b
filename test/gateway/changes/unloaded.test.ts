// A request that names keys applies none of the edits that wait in the files, and says that there are some.
import { mkdirSync } from 'node:fs';
import { expect, onTestFinished, test, vi } from 'vitest';
import { PHRASES } from '../../../src/core/base/text/phrases.ts';
import { DiskSnapshot } from '../../../src/gateway/config/snapshot.ts';
import { createGateway } from '../../../src/tools/library/library.ts';
import { freePort } from '../../harness/port.ts';
import { Site } from '../site.ts';

const BASE = `listeners.tcp.bind = "127.0.0.1:0", http_server { port = 0, username = boss, password = boss-password }
  rules.own { from = a, to = b }\n`;
const EDITED = `${BASE}mqtt.max_qos = 1, rules.own.to = c\n`;
const BOSS = 'boss:boss-password';
const LEVEL = { values: { 'log.level': 'error' } };

async function given(conf = BASE) {
  const site = new Site();
  onTestFinished(() => site.remove());
  await site.start(conf);
  const call = (method: string, where: string, body?: object) => site.call(method, where, body, BOSS);
  const post = async (where: string, body?: object) => {
    const answer = await call('POST', where, body);
    expect(answer, where).toMatchObject({ code: 0 });
    return answer.data;
  };
  return { site, call, post };
}

const REQUESTS = [
  ['POST', '/config', LEVEL, 'log.level'],
  ['POST', '/config?keep=true', { values: { 'mqtt.max_topic_alias': 7 } }, 'mqtt.max_topic_alias'],
  ['POST', '/config/patch', { patch: { mqtt: { max_topic_alias: 8 } } }, 'mqtt.max_topic_alias'],
  ['POST', '/config/patch', { unset: ['mqtt.max_topic_alias'] }, 'mqtt.max_topic_alias'],
  ['POST', '/reload', { data: { msq_len: 9 } }, 'mqtt.max_mqueue_len'],
  ['PUT', '/rules/other?keep=true', { from: ['x'], to: 'y' }, 'rules.other'],
  ['PUT', '/rules/own?keep=true', { from: ['d'], to: 'b' }, 'rules.own.from'],
] as const;

test.each([
  ['an edit', 'site.conf', EDITED, PHRASES.unloadedEdits],
  ['a new drop-in file', 'tidegate.d/10-new.conf', 'mqtt.max_qos = 1', PHRASES.unloadedEdits],
  ['an invalid value', 'site.conf', `${EDITED}mqtt.max_qos = 7`, PHRASES.unloadedErrors],
  ['half an edit', 'site.conf', `${EDITED}mqtt {`, PHRASES.unloadedErrors],
])('no request or dry run applies %s, and each says that it waits', async (_, file, text, warning) => {
  const { site, call } = await given();
  mkdirSync(`${site.folder}/tidegate.d`, { mode: 0o700, recursive: true });
  site.write(file, text);
  for (const [method, where, body, key] of REQUESTS) {
    const dry = await call(method, `${where}${where.includes('?') ? '&' : '?'}dry_run=true`, body);
    expect(dry, where).toMatchObject({ code: 0, data: { differences: [{ key }], new_warnings: [] } });
    const done = await call(method, where, body);
    for (const { data } of [dry, done]) expect(data.warnings, where).toContain(warning);
    // After a change, `ctl` prints only these.
    expect(done.data.new_warnings, where).toEqual([warning]);
    expect([site.config.mqtt.maxQos, site.config.rules.find(({ name }) => name === 'own')?.to]).toEqual([2, 'b']);
  }
});

test('a page that keeps asking sees every edit, and causes a load only after one', async () => {
  const { site, call, post } = await given();
  const loads = vi.spyOn(DiskSnapshot.prototype, 'once');
  onTestFinished(() => loads.mockRestore());
  const ask = async () => (await call('GET', '/config/files')).data.warnings;
  mkdirSync(`${site.folder}/tidegate.d`, { mode: 0o700, recursive: true });
  await post('/config?keep=true', LEVEL);
  const edits = [
    ['site.conf', BASE, []],
    ['site.conf', EDITED, [PHRASES.unloadedEdits]],
    ['site.conf', BASE, []],
    ['tidegate.d/10-new.conf', 'mqtt.max_qos = 1', [PHRASES.unloadedEdits]],
    ['tidegate.d/10-new.conf', 'mqtt.max_qos = 2', []],
    ['tidegate.d/10-new.conf', 'mqtt.max_qos = 0', [PHRASES.unloadedEdits]],
  ] as const;
  for (const [file, text, warnings] of edits) {
    site.write(file, text);
    loads.mockClear();
    expect([await ask(), loads.mock.calls.length > 0], text).toEqual([warnings, true]);
    loads.mockClear();
    expect([await ask(), loads.mock.calls.length], text).toEqual([warnings, 0]);
  }
  await post('/reload');
  expect(await ask()).toEqual([]);
  site.write('site.conf', `${BASE}mqtt {`);
  expect(await ask()).toEqual([PHRASES.unloadedErrors]);
});

test('a reload applies the edit, and later requests keep it and give no warning', async () => {
  const { site, post } = await given();
  await site.reload(EDITED);
  expect((await post('/config?keep=true', LEVEL)).warnings).not.toContain(PHRASES.unloadedEdits);
  expect(site.config.mqtt.maxQos).toBe(1);
});

test('the rollback of a key leaves the edit waiting for the next start', async () => {
  const { site, call, post } = await given();
  site.write('site.conf', EDITED);
  await post('/config?keep=true&confirm_within=1h', LEVEL);
  await post('/reload/revert');
  expect(await call('POST', '/config', LEVEL)).toMatchObject({ code: 0 });
  expect(site.config.mqtt.maxQos).toBe(2);
  await site.start();
  expect(site.config.mqtt.maxQos).toBe(1);
});

test('the last good configuration is the one that ran, and takes no keys until a reload', async () => {
  const { site, call, post } = await given();
  site.write('site.conf', EDITED);
  await post('/config?keep=true', LEVEL);
  await post('/reload?confirm_within=1h');
  await post('/reload/revert');
  await site.start();
  expect([site.config.mqtt.maxQos, site.config.log.level]).toEqual([2, 'error']);
  site.write('site.conf', `${BASE}mqtt.max_qos = 0`);
  expect(await call('POST', '/config', LEVEL)).toMatchObject({ status: 400 });
  expect(site.config.mqtt.maxQos).toBe(2);
  await post('/reload');
  await post('/config', LEVEL);
});

test('a key does not bring back an admin whom a reload has removed before its rollback', async () => {
  const { site, call, post } = await given(`${BASE}http_server.users.eve { role = admin, password = eve-password }`);
  site.write('site.conf', BASE);
  await post('/reload?confirm_within=1h');
  await post('/reload/revert');
  for (const [method, where, body] of REQUESTS.toReversed()) {
    await call(method, where, body);
    expect(await site.call('GET', '/me', undefined, 'eve:eve-password'), where).toMatchObject({ status: 401 });
  }
});

test('a change that the next start could not load together with the edit is made, but not kept', async () => {
  const { site, call } = await given(`${BASE}rules.second { from = e, to = f }`);
  site.write('site.conf', BASE);
  const refusal = await call('POST', '/config?keep=true', { values: { 'rules.second.to': 'g' } });
  expect(JSON.stringify(refusal)).toContain('does not fit the edits of the files');
  const upToDate = await call('POST', '/config/patch?dry_run=true', { patch: { rules: { second: { to: 'f' } } } });
  expect(upToDate).toMatchObject({ code: 0 });
  const unkept = await call('POST', '/config', { values: { 'rules.second.to': 'g' } });
  expect(unkept).toMatchObject({ code: 0, data: { warnings: expect.arrayContaining([PHRASES.unloadedErrors]) } });
});

test('a reload warns of each edit that a kept key overrides, and only once of the same edit', async () => {
  const { site, post } = await given(EDITED);
  await post('/config?keep=true', { values: { 'mqtt.max_qos': 2 } });
  site.write('site.conf', `${EDITED}mqtt.max_qos = 0`);
  expect((await post('/reload')).new_warnings).toEqual([expect.stringContaining('a kept change overrides it')]);
  expect((await post('/reload')).new_warnings).toBeUndefined();
});

test('an embedded gateway leaves the edit waiting too', async () => {
  const site = new Site();
  const port = await freePort();
  const conf = `listeners.tcp.bind = "127.0.0.1:0", http_server { port = ${port}, auth_type = no_auth }\n`;
  const gateway = createGateway({ file: site.write('site.conf', conf) });
  onTestFinished(() => gateway.stop().then(() => site.remove()));
  await gateway.start();
  site.write('site.conf', `${conf}mqtt.max_qos = 1`);
  const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(LEVEL) };
  const response = await fetch(`http://127.0.0.1:${port}/api/v4/config?dry_run=true`, request);
  expect(await response.json()).toMatchObject({ data: { differences: [{ key: 'log.level' }] } });
});
