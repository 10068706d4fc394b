// Keys that look like a guard and guard nothing: an error in what people write, and tolerated in what is stored.
import { mkdirSync } from 'node:fs';
import path from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { PHRASES } from '../../../src/core/base/text/phrases.ts';
import { SiteChange } from '../../../src/features/sites/cli/change.ts';
import { KeptFiles } from '../../../src/gateway/changes/saved.ts';
import { loadConfig } from '../../../src/gateway/config/load.ts';
import type { Key } from '../../../src/gateway/config/schema/key.ts';
import { ROOT } from '../../../src/gateway/config/schema/schema.ts';
import { outcome } from '../../../src/tools/cli/ctl/work.ts';
import { config, load, problems, warnings } from '../../harness/config-files.ts';
import { tempFolder } from '../../harness/folders.ts';
import { Site } from '../site.ts';

const UPLINK = 'bridges.mqtt.up.server = "mqtts://hub:8883"';
const SECRET = `\${abc}`;
const BASE = 'listeners.tcp.bind = "127.0.0.1:0", http_server { port = 0, auth_type = no_auth }';

/** The paths of all blocks at or below a key. */
function blocksIn({ inside }: Key<unknown>, at: string): string[] {
  if (inside?.kind === 'named') return [...(inside.group ? [at] : []), ...blocksIn(inside.item, `${at}.x`)];
  if (inside?.kind !== 'fields') return [];
  return [at, ...Object.entries(inside.fields).flatMap(([name, key]) => blocksIn(key, at ? `${at}.${name}` : name))];
}

async function started(conf: string, kept = ''): Promise<Site> {
  const site = new Site();
  onTestFinished(() => site.remove());
  mkdirSync(path.join(site.folder, 'tidegate.d'));
  site.write('tidegate.d/50-console.conf', kept);
  await site.start(`${BASE}\n${conf}`);
  return site;
}

const logsIn = async (site: Site, username: string, password: string): Promise<boolean> =>
  (await site.wire().connect('', null, false, { username, password: Buffer.from(password) })).startsWith('0 ');

describe('an unknown key', () => {
  const guarding = blocksIn(ROOT, '').filter((at) => /^(?:auth|listeners|http_server)\b|\.(?:ssl|tls)$/.test(at));

  test.each(guarding)('is an error in %s, whatever it is called', (block) => {
    for (const name of ['pwd_file', 'allow_anon', 'colour'])
      expect(problems(`${block}.${name} = x`).join('\n')).toContain(`${block}.${name}: unknown key`);
  });

  test("is not one of NanoMQ's", () => {
    const ssl = 'sni = a, encrypt_method = b, encrypted_key = c';
    const text = `http_server.parallel = 32, listeners.tcp.url = "nmq-tcp://0.0.0.0:1883"
      listeners.ssl { keyfile = k, certfile = c, ${ssl} }, ${UPLINK}, bridges.mqtt.up.ssl { ${ssl} }`;
    expect(warnings(text).join('\n')).toContain('listeners.tcp.url: has no effect');
  });
});

describe('what an earlier release has stored', () => {
  const TLS = 'keyfile = k, certfile = c, cacertfile = ca';
  const STORED = [
    'auth.pwd_file = pw',
    'listeners.tcp.colour = red',
    `${UPLINK}, bridges.mqtt.up.ssl.colour = red`,
    `auth.password.pump = "${SECRET}"`,
    `${UPLINK}, bridges.mqtt.up { username = a, password = "${SECRET}" }`,
    'auth.no_match = deny',
    'rules.r { from = a, to = b, value = "fromHex(payload)" }',
    'auth.acl.rules = [{ permit = allow, username = a }]',
    'auth.http_auth.super_req.url = "http://127.0.0.1:1"',
    'auth.jwt.jwks_url = "https://id.example.org/keys"',
    'http_server.jwt.public.keyfile = k',
    'bridges.mqtt.up { server = "mqtt-tcp://hub:1883", ssl.cacertfile = ca }',
    `listeners.ssl { ${TLS}, verify_peer = true, allow_anonymous = true }`,
    `listeners.ssl { ${TLS}, crlfile = list }`,
  ];

  test.each(STORED)('%s is refused in a file, and opens as a kept change and as the last good one', (text) => {
    expect(problems(text)).not.toEqual([]);
    const cwd = tempFolder({ 'a.conf': '' });
    const kept = loadConfig({ file: 'a.conf', cwd, kept: text });
    expect(kept.warnings.some(({ tolerated }) => tolerated)).toBe(true);
    const files = new KeptFiles(null);
    expect(files.load(files.standIn(kept, kept.tree), kept).tree).toEqual(kept.tree);
  });

  test('keeps its meaning, and does not stand in the way of other changes', async () => {
    const site = await started('', `auth { password.pump = "${SECRET}", no_match = deny, pwd_file = pw }`);
    expect(await logsIn(site, 'pump', SECRET)).toBe(true);
    expect((await site.call('POST', '/config?keep=true', { values: { 'mqtt.max_qos': 1 } })).status).toBe(200);
    expect((await site.call('POST', '/config/patch', { unset: ['auth.pwd_file'] })).status).toBe(200);
  });

  test('cannot be added today', async () => {
    const site = await started('');
    const patch = { auth: { no_match: 'deny' } };
    expect((await site.call('POST', '/config/patch', { patch })).status).toBe(400);
    for (const values of [{ 'auth.pwd_file': 'pw' }, { 'auth.password.a': SECRET }, { 'auth.no_match': 'deny' }])
      for (const keep of [true, false])
        expect((await site.call('POST', `/config?keep=${keep}`, { values })).status).toBe(400);
  });
});

test('a random password in hexadecimal is not taken for a hash', () => {
  const about = (password: string): string[] =>
    warnings(`auth.password.pump = "${password}", http_server { username = a, password = "${password}" }`).filter(
      (warning) => warning.includes('hash'),
    );
  for (const digits of [32, 40, 64]) expect(about('3f'.repeat(digits / 2))).toEqual([]);
  expect(about(`md5${'3f'.repeat(16)}`)).toHaveLength(2);
});

describe('null, typed as a value,', () => {
  const USERS = 'auth.password { pump = water, fan = air }';

  test('removes the user after --set and in the environment', () => {
    for (const given of [{ set: ['auth.password.pump=null'] }, { env: { TIDEGATE__auth__password__pump: 'null' } }])
      expect(config(USERS, given).auth.users).toEqual([{ username: 'fan', password: 'air' }]);
  });

  test('says so if the last user goes, and clients without a login get in', async () => {
    const remove = (site: Site, name: string, query = '') =>
      site.call('POST', `/config${query}`, { values: { [`auth.password.${name}`]: 'null' } });
    const opened = [PHRASES.anonymousOpened];
    const site = await started(USERS);
    expect(await remove(site, 'fan')).toMatchObject({ data: { warnings: [] } });
    expect(await remove(site, 'pump', '?dry_run=true')).toMatchObject({ data: { new_warnings: opened } });
    expect(outcome('set', (await remove(site, 'pump')).data)).toBe(`set\nwarning: ${opened}\n`);
  });

  test('says nothing of that if allow_anonymous is written', async () => {
    const site = await started(USERS);
    const body = await site.call('POST', '/config', { values: { 'auth.allow_anonymous': 'true' } });
    expect(body).toMatchObject({ data: { warnings: [] } });
  });

  test('restores a default', () => {
    expect(load('mqtt.max_qos = 1', { set: ['mqtt.max_qos=null'] }).tree).toEqual(load('').tree);
  });

  const rollout = SiteChange.read({ set: ['auth.password.pump=null'], unset: [] }, []).patchFor('box', 'up');
  test.each([
    ['ctl set', '/config', { values: { 'auth.password.pump': 'null' } }],
    ['ctl set --keep', '/config?keep=true', { values: { 'auth.password.pump': 'null' } }],
    ['a roll-out', '/config/patch', { patch: rollout }],
  ])('removes the user with %s', async (_, where, body) => {
    const site = await started(USERS);
    expect((await site.call('POST', where, body)).status).toBe(200);
    const tried = [logsIn(site, 'pump', 'null'), logsIn(site, 'pump', 'water'), logsIn(site, 'fan', 'air')];
    expect(await Promise.all(tried)).toEqual([false, false, true]);
  });
});
