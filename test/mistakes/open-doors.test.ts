// Who gets in at a packaged gateway whose user has not read the caveats, before and after a restart.
import { createHmac, generateKeyPairSync } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import { SignJWT } from 'jose';
import { expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { makeHash } from '../../src/gateway/web/web-hash.ts';
import { METER, PackagedBox, USERS } from './box.ts';

/** The answer of a new box, which must be the same after its restart. */
async function lasting<T>(box: PackagedBox, ask: () => Promise<T>): Promise<T> {
  await box.start();
  const first = await ask();
  await box.gateway.stop(2000);
  await box.start();
  expect(await ask()).toEqual(first);
  return first;
}

const NO_AUTH = 'http_server.auth_type = no_auth\n';
const RULES = 'auth.acl.rules = [{ permit = deny, topics = [a] }]';

test.each([
  ['', {}, 200],
  [`${USERS}auth.allow_anonymous = true`, {}, 200],
  [USERS, {}, 401],
  [RULES, {}, 401],
  ['listeners.tcp.mount_point = "a/"', {}, 401],
  ['listeners = null, listeners.unix.path = "/run/tidegate/mqtt.sock"', {}, 401],
  ['listeners.tcp.enable = false', {}, 401],
  ['http_server.users.a { password = long-enough, enable = false }', {}, 401],
  ['', { forwarded: 'for=192.0.2.1' }, 401],
  ['', { 'x-forwarded-for': '192.0.2.1' }, 401],
  ['', { 'x-real-ip': '192.0.2.1' }, 401],
  [USERS + NO_AUTH, {}, 200],
  [NO_AUTH, { 'x-forwarded-for': '192.0.2.1' }, 200],
])('a console without users beside %j answers a request with %j by %i', async (edits, headers, status) => {
  const box = new PackagedBox(edits);
  const body = JSON.stringify({ topic: 'b', payload: '1' });
  const ask = async () => {
    const publish = await box.http('/api/v4/mqtt/publish', { method: 'POST', headers, body });
    const others = await Promise.all(['/api/v4/retained', '/healthz'].map((path) => box.http(path, { headers })));
    const hasAdvice = (await publish.text()).includes('tidegate ctl user set admin --role admin --keep');
    return [publish.status, ...others.map((one) => one.status), hasAdvice];
  };
  expect(await lasting(box, ask)).toEqual([status, status, 200, status === 401]);
});

test('a reload that adds passwords closes the console, and ctl goes on working, also with the file', async () => {
  const box = await new PackagedBox().start();
  box.edit(USERS);
  expect(await box.ctl('reload')).toMatch(/warning .*its \/metrics admit nobody; .*ctl user set/);
  expect((await box.http('/api/v4/retained')).status).toBe(401);
  expect(await box.ctl(`-c ${box.file} config auth.allow_anonymous`)).toContain('false');
});

test('ctl fails, and names the file, if the removal of a user cannot be saved', async () => {
  const users = 'http_server.users { a { password = long-enough, role = admin }, b.password = long-enough }';
  const box = await new PackagedBox(users).start();
  mkdirSync(`${box.folder}/tidegate.d/50-console.conf`, { recursive: true });
  await expect(box.ctl('user remove b')).rejects.toThrow(/in force, .* make it in \S*tidegate\.conf too/);
  expect(await box.ctl('users')).not.toMatch(/^b /m);
});

test.each([
  ['', undefined, 'admitted'],
  ['', 'billing', 5],
  [', audience = gate', 'billing', 5],
  [', audience = gate', ['billing', 'gate'], 'admitted'],
])('with auth.jwt%s, a token for %j is answered by %s', async (more, aud, verdict) => {
  const secret = 's'.repeat(32);
  const box = new PackagedBox(`auth.jwt { secret = ${secret}${more} }`);
  const parts = [{ alg: 'HS256' }, { sub: 'a', aud, exp: 4e9 }];
  const signed = parts.map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.');
  const password = `${signed}.${createHmac('sha256', secret).update(signed).digest('base64url')}`;
  expect(await lasting(box, () => box.refusal({ username: 'a', password }))).toBe(verdict);
});

test.each([
  ['auth_type = jwt', undefined, 200],
  ['auth_type = jwt', 'billing', 401],
  ['auth_type = jwt, jwt.audience = gate', 'gate', 200],
  ['username = a, password = long-enough', undefined, 401],
])('the console with %s answers a token for %j by %i', async (more, aud, status) => {
  const { publicKey, privateKey } = generateKeyPairSync('ed25519');
  const box = new PackagedBox(`http_server { jwt.public.keyfile = "/etc/tidegate/key.pem", ${more} }`);
  writeFileSync(`${box.folder}/key.pem`, publicKey.export({ type: 'spki', format: 'pem' }));
  const token = await new SignJWT({ aud, exp: 4e9 }).setProtectedHeader({ alg: 'EdDSA' }).sign(privateKey);
  const headers = { authorization: `Bearer ${token}` };
  expect(await lasting(box, async () => (await box.http('/api/v4/me', { headers })).status)).toBe(status);
});

test.each([
  ['', 'evil.example', {}, 403],
  ['listeners.ws.bind = "0.0.0.0:0/mqtt", auth.allow_anonymous = true', 'evil.example', {}, 403],
  ['', 'localhost', {}, 101],
  ['', '127.0.0.1', {}, 101],
  ['listeners.ws.origins = [panel.example]', 'panel.example', {}, 101],
  ['', 'panel.example', { 'x-forwarded-for': '192.0.2.1' }, 101],
  [USERS, 'panel.example', {}, 101],
])('with %j, a page of %s that comes to loopback with %j gets %i', async (edits, name, more, status) => {
  const box = new PackagedBox(`listeners.ws.bind = "127.0.0.1:0/mqtt"\n${edits}`);
  const ask = () =>
    new Promise((resolve) => {
      const headers = { host: `${name}:${box.port}`, origin: `http://${name}:${box.port}`, ...more };
      const socket = new WebSocket(`ws://127.0.0.1:${box.port}/mqtt`, 'mqtt', { headers });
      socket.on('error', ({ message }) => resolve(Number(/\d{3}/.exec(message))));
      socket.on('open', () => {
        socket.terminate();
        resolve(101);
      });
    });
  expect(await lasting(box, ask)).toBe(status);
});

const ACL_FILE = 'auth.acl_file = "/etc/tidegate/acl"';
const ACL_RULES = `auth { no_match = deny, acl.rules = [{ permit = allow, username = meter }
  { permit = deny, topics = ["other/+", "plant/+"] }, { permit = allow }] }`;

test.each([
  [ACL_FILE, [], ['own/a']],
  [ACL_FILE, [['publishClientReceive', 'other/#', true]], ['own/a', 'other/a']],
  [ACL_FILE, [['subscribePattern', 'plant/#', true]], ['own/a', 'plant/a']],
  [ACL_FILE, [['subscribeLiteral', 'plant/+', true]], ['own/a', 'plant/a']],
  [ACL_RULES, [], ['own/a']],
])('beside %j, an account with the entries %j reads %j', async (rights, entries, topics) => {
  const box = new PackagedBox(`${USERS}auth.dynamic_security.file = "/etc/tidegate/accounts.json"\n${rights}`);
  writeFileSync(`${box.folder}/acl`, 'user meter\ntopic #\npattern read own/%u\npattern read end\n');
  const acls = entries.map(([acltype, topic, allow]) => ({ acltype, topic, allow }));
  const hash = await makeHash('long-enough');
  const accounts = {
    defaultACLAccess: { publishClientSend: false, publishClientReceive: true, subscribe: false, unsubscribe: true },
    clients: [{ username: 'a', encoded_password: hash, roles: [{ rolename: 'r' }] }],
    roles: [{ rolename: 'r', acls }],
  };
  writeFileSync(`${box.folder}/accounts.json`, JSON.stringify(accounts));
  const ask = async () => {
    const [reader, writer] = [await box.device({ username: 'a', password: 'long-enough' }), await box.device(METER)];
    const read: string[] = [];
    reader.on('message', (topic) => read.push(topic));
    await reader.subscribeAsync('#');
    for (const topic of ['own/a', 'other/a', 'plant/a', 'end']) await writer.publishAsync(topic, '1', { qos: 1 });
    await expect.poll(() => read.at(-1)).toBe('end');
    return read.slice(0, -1);
  };
  expect(await lasting(box, ask)).toEqual(topics);
});
