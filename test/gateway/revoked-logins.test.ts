// A console login that was taken away never works again, whatever becomes of a trial and however the gateway restarts.
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import fc from 'fast-check';
import { expect, onTestFinished, test } from 'vitest';
import { rounds } from '../harness/rounds.ts';
import { Site } from './site.ts';

const BOSS = 'boss:boss-password';
const EVE = 'eve:eve-password';
const BASE = 'listeners.tcp.bind = "127.0.0.1:0", http_server.port = 0\n';
const ADMINS = `${BASE}http_server { username = boss, password = boss-password }\n`;
const USERS = `${ADMINS}http_server.users.eve { role = admin, password = eve-password }\n`;
const TRIAL = '?confirm_within=1h';

async function given(conf = USERS) {
  const site = new Site();
  onTestFinished(() => site.remove());
  await site.start(conf);
  const roleOf = async (login?: string): Promise<string | number> => {
    const { status, data } = await site.call('GET', '/me', undefined, login);
    return data?.role ?? status;
  };
  const ask = async (method: string, where: string, body?: object, login = BOSS) => {
    const answer = await site.call(method, where, body, login);
    expect(answer).toMatchObject({ code: 0 });
    return answer.data;
  };
  return { site, roleOf, ask };
}

test.each([
  ['a removal', 'DELETE', '/users/eve', undefined, EVE, 401],
  ['a new password', 'PUT', '/users/eve', { password: 'new-password' }, EVE, 401],
  ['a lower role', 'PUT', '/users/eve', { role: 'viewer' }, EVE, 'viewer'],
  ['a key', 'POST', '/config', { values: { 'http_server.password': 'new-password' } }, BOSS, 401],
  ['another name', 'POST', '/config', { values: { 'http_server.username': 'chief' } }, BOSS, 401],
  [
    'a key among others',
    'POST',
    '/config',
    { values: { 'http_server.users.eve.enable': 0, 'mqtt.max_qos': 1 } },
    EVE,
    401,
  ],
])('%s is saved although the request does not ask for that', async (_, method, where, body, login, after) => {
  const { site, roleOf, ask } = await given();
  expect(await ask(method, where, body)).toMatchObject({ kept: expect.stringContaining('50-console.conf') });
  expect(await roleOf(login)).toBe(after);
  await site.start();
  expect([await roleOf(login), site.config.mqtt.maxQos]).toEqual([after, 2]);
});

test.each([
  ['whom the console has kept', ADMINS, '?keep=true'],
  ['who was never kept', ADMINS, ''],
  ['of the file, with a newer password', USERS, ''],
])('a removed user %s leaves no password that her key enable would bring back', async (_, conf, query) => {
  const { site, roleOf, ask } = await given(conf);
  const [key, logins] = ['http_server.users.eve.enable', [EVE, 'eve:new-password']];
  await ask('POST', '/config?keep=true', { values: { 'mqtt.max_qos': 1 } });
  const main = readFileSync(`${site.folder}/site.conf`, 'utf8');
  await ask('PUT', `/users/eve${query}`, { password: 'new-password' });
  await ask('DELETE', '/users/eve');
  expect(readFileSync(`${site.folder}/tidegate.d/50-console.conf`, 'utf8')).not.toContain('password');
  for (const [where, body] of [
    ['/config/patch', { unset: [key] }],
    ['/config', { values: { [key]: 'null' } }],
    ['/config?keep=true', { values: { [key]: 'null' } }],
    ['/config?keep=true', { values: { [key]: true } }],
  ] as const) {
    await site.call('POST', where, body, BOSS);
    expect(await Promise.all(logins.map(roleOf))).toEqual([401, 401]);
  }
  await site.start();
  expect(await Promise.all(logins.map(roleOf))).toEqual([401, 401]);
  expect(readFileSync(`${site.folder}/site.conf`, 'utf8')).toBe(main);
  await ask('PUT', `/users/eve${query}`, { password: 'third-password' });
  expect(await Promise.all([...logins, 'eve:third-password'].map(roleOf))).toEqual([401, 401, 'viewer']);
});

test('a user who is only switched off keeps her password', async () => {
  const { site, roleOf, ask } = await given(ADMINS);
  await ask('PUT', '/users/eve?keep=true', { password: 'eve-password' });
  await ask('POST', '/config', { values: { 'http_server.users.eve.enable': false } });
  await site.start();
  expect(await roleOf(EVE)).toBe(401);
  await ask('POST', '/config', { values: { 'http_server.users.eve.enable': true } });
  expect(await roleOf(EVE)).toBe('viewer');
});

test('a new user and a higher role still end with a restart, and a dry run saves nothing', async () => {
  const { site, roleOf, ask } = await given(`${USERS}http_server.users.wall.password = wall-password`);
  await ask('PUT', '/users/new', { password: 'new-password' });
  await ask('PUT', '/users/new', { password: 'newer-password' });
  await ask('PUT', '/users/wall', { role: 'admin' });
  await ask('POST', '/config?dry_run=true', { values: { 'http_server.users.eve.enable': false } });
  await site.start();
  expect(await Promise.all(['new:newer-password', 'wall:wall-password', EVE].map(roleOf))).toEqual([
    401,
    'viewer',
    'admin',
  ]);
});

test('the first user keeps the console closed after a restart', async () => {
  const { site, roleOf, ask } = await given(BASE);
  await ask('PUT', '/users/eve', { role: 'admin', password: 'eve-password' });
  await site.start();
  expect([await roleOf(), await roleOf(EVE)]).toEqual([401, 'admin']);
});

test("a user is removed during that user's own trial, which is then taken back without her", async () => {
  const { site, roleOf, ask } = await given();
  await ask('POST', `/config${TRIAL}&keep=true`, { values: { 'mqtt.max_qos': 1 } }, EVE);
  await ask('DELETE', '/users/eve');
  expect(site.config.mqtt.maxQos).toBe(1);
  await ask('POST', '/reload/revert');
  expect([await roleOf(EVE), site.config.mqtt.maxQos]).toEqual([401, 2]);
  await site.start();
  expect([await roleOf(EVE), site.config.mqtt.maxQos]).toEqual([401, 2]);
});

test('a user is removed while the file has an unfinished edit', async () => {
  const { site, roleOf, ask } = await given();
  site.write('site.conf', `${USERS}mqtt {`);
  await ask('DELETE', '/users/eve');
  await site.start(USERS);
  expect(await roleOf(EVE)).toBe(401);
});

test.each([
  [
    'a later file overrides it',
    '90.conf',
    'http_server.users.eve { enable = true, password = eve-password }',
    '90.conf',
  ],
  ['the kept changes have a reference', '50-console.conf', `log.level = \${?LEVEL}`, 'site.conf'],
])('a removal that cannot be saved, as %s, is in force and names the file', async (_, name, text, file) => {
  const { site, roleOf, ask } = await given();
  mkdirSync(`${site.folder}/tidegate.d`);
  writeFileSync(`${site.folder}/tidegate.d/${name}`, text);
  await site.start();
  await ask('POST', `/config${TRIAL}`, { values: { 'mqtt.max_qos': 1 } });
  expect((await ask('DELETE', '/users/eve?keep=true')).unsaved).toContain(`${file} too`);
  for (const where of ['/reload/revert', '/reload']) {
    await ask('POST', where);
    expect(await roleOf(EVE)).toBe(401);
  }
  expect(readFileSync(`${site.folder}/tidegate.d/${name}`, 'utf8')).toBe(text);
});

test.each([
  ['a password', '/users/eve', { password: 'new-password' }],
  ['a password and a role', '/users/eve', { password: 'new-password', role: 'operator' }],
])('%s that was saved unasked does not outlive its user in the file', async (_, where, body) => {
  const { site, roleOf, ask } = await given();
  await ask('PUT', where, body);
  await site.start();
  expect(await roleOf('eve:new-password')).not.toBe(401);
  await site.start(ADMINS);
  expect(await roleOf('eve:new-password')).toBe(401);
  await ask('PUT', '/users/eve?keep=true', { password: 'third-password' });
  await site.start();
  expect(await roleOf('eve:third-password')).toBe('viewer');
});

test('saved logins neither keep a deleted http_server on nor stop a start', async () => {
  const { site, ask } = await given();
  await ask('DELETE', '/users/eve');
  await ask('POST', '/config', { values: { 'http_server.password': 'new-password' } });
  await site.start('listeners.tcp.bind = "127.0.0.1:0"');
  expect(site.config.httpServer).toBeNull();
});

test('a trial that has mistyped the only admin leaves an admin, and no open console', async () => {
  const named = (name: string): string => `${BASE}http_server.users.${name} { role = admin, password = root-password }`;
  const { site, roleOf, ask } = await given(named('root'));
  await site.reload(named('rot'), { confirmWithin: '1h' });
  await ask('POST', '/reload/revert', undefined, 'rot:root-password');
  const roles = () => Promise.all([undefined, 'root:root-password', 'rot:root-password'].map(roleOf));
  expect(await roles()).toEqual([401, 401, 'admin']);
  await site.start();
  expect(await roles()).toEqual([401, 401, 'admin']);
});

test('a kept key that a start would refuse can be handed back', async () => {
  const { site, ask } = await given();
  mkdirSync(`${site.folder}/tidegate.d`);
  site.write('tidegate.d/50-console.conf', 'auth.no_match = deny');
  await ask('POST', '/config/patch', { unset: ['auth.no_match'] });
  await expect(site.start()).resolves.toBeUndefined();
});

const STEP = fc.record({
  act: fc.constantFrom(
    ...['remove', 'remove', 'password', 'password', 'add', 'patch away', 'edit away'],
    ...['try a key', 'try the files', 'revert', 'confirm', 'reload', 'restart'],
  ),
  name: fc.constantFrom('ann', 'bob', 'new'),
  keep: fc.boolean(),
  onTrial: fc.boolean(),
});

test('no drawn sequence of changes, trials and restarts brings a login back, or keeps a trial', async () => {
  const property = fc.asyncProperty(fc.array(STEP, { minLength: 4, maxLength: 9 }), async (steps) => {
    const site = new Site();
    const inFile = new Set(['ann', 'bob']);
    let retain = true;
    const file = (): string =>
      `${ADMINS}mqtt.retain_available = ${retain}\n` +
      [...inFile].map((name) => `http_server.users.${name}.password = password-0\n`).join('');
    const logins = (): string[] => site.config.httpServer?.users.map((u) => `${u.username}:${u.password}`) ?? [];
    const call = (method: string, where: string, body?: object) => site.call(method, where, body, BOSS);
    const revoked = new Set<string>();
    let isFileTried = false;
    try {
      await site.start(file());
      for (const [i, { act, name, keep, onTrial }] of steps.entries()) {
        const [key, before] = [`http_server.users.${name}`, logins()];
        const trial = onTrial ? 'confirm_within=1h' : '';
        const set = (values: object) => call('POST', `/config?keep=${keep}&${trial}`, { values });
        const exists = before.some((login) => login.startsWith(`${name}:`));
        if (act === 'remove') await call('DELETE', `/users/${name}?keep=${keep}`);
        if (act === 'password' && exists) await set({ [`${key}.password`]: `password-${i + 1}` });
        if (act === 'add' && !exists) await set({ [`${key}.password`]: `password-${i + 1}`, [`${key}.enable`]: true });
        if (act === 'patch away')
          await call('POST', `/config/patch?${trial}`, { patch: { http_server: { users: { [name]: null } } } });
        if (act === 'try a key')
          await call('POST', `/config${TRIAL}&keep=${keep}`, { values: { 'mqtt.max_qos': i % 2 } });
        if (act === 'edit away') inFile.delete(name);
        if (act === 'try the files' && !isFileTried && retain) [retain, isFileTried] = [false, true];
        if (act === 'edit away' || act === 'try the files') {
          const isTried = onTrial || act === 'try the files';
          await site.reload(file(), { confirmWithin: isTried ? '1h' : undefined });
          isFileTried &&= act === 'try the files';
        }
        if (act === 'confirm' || act === 'reload') isFileTried = false;
        if (act === 'revert' || act === 'confirm') await call('POST', `/reload/${act}`);
        if (act === 'reload') await call('POST', '/reload');
        if (act === 'restart') await site.start();
        const isRevocation = ['remove', 'password', 'patch away', 'edit away'].includes(act);
        if (isRevocation) for (const login of before) if (!logins().includes(login)) revoked.add(login);
        if (act === 'remove') expect(logins().filter((login) => login.startsWith(`${name}:`))).toEqual([]);
        expect(logins().filter((login) => revoked.has(login))).toEqual([]);
      }
      await site.start();
      expect(logins().filter((login) => revoked.has(login))).toEqual([]);
      expect(logins()).toContain(BOSS);
      if (isFileTried) expect(site.config.mqtt.retainAvailable, 'files that were not confirmed').toBe(true);
    } finally {
      await site.remove();
    }
  });
  await fc.assert(property, { numRuns: rounds(25, 600) });
});
