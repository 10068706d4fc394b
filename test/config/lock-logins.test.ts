// Who gets in under a lock, by real logins: src/config/{locks,lock-outcome}.ts. Each row gives one key every pair of
// its values, one in the owner's file and one as a kept change.

import { pbkdf2Sync } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import fc from 'fast-check';
import { SignJWT } from 'jose';
import { connectAsync, type IClientOptions } from 'mqtt';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { loadConfig } from '../../src/config/load.ts';
import { Site } from '../gateway/site.ts';
import { Authority, hasOpenssl } from '../harness/certificates.ts';
import { rounds, sampled } from '../harness/rounds.ts';

const site = new Site();
const [SECRET, OTHER_SECRET] = ['a', 'b'].map((letter) => letter.repeat(48));
const login = (username: string, password = `pw-${username}`): IClientOptions => ({ username, password });
const VISITORS: Record<string, IClientOptions> = {
  anonymous: {},
  ann: login('ann'),
  guest: login('guest'),
  impostor: login('ann', 'other'),
  nameless: { clientId: '' },
};
const TLS_VISITORS: Record<string, IClientOptions> = { anonymous: {}, ann: login('ann') };
const TOKENS: Record<string, IClientOptions> = {};
const LOCKS = 'remote_changes.locked = [listeners, auth, mqtt, http_server]';
const OPEN = 'listeners.tcp.bind = "127.0.0.1:0"';
const USERS = `${OPEN}, auth.password.ann = pw-ann`;
const BOTH = `${USERS}, auth.allow_anonymous = true`;
const WEB = `${OPEN}, http_server.port = 0`;
const ADMIN = `${WEB}, http_server { username = ann, password = pw-ann }`;
const JWT = `${OPEN}, auth.jwt.secret = ${SECRET}`;
const FLAGS = ['on', 'No', 'true', '0'];
const file = (name: string): string => `"{dir}/${name}"`;
const rule = (permit: string, topic: string): string => `{ permit = ${permit}, topics = [${topic}] }`;

beforeAll(async () => {
  mkdirSync(`${site.folder}/tidegate.d`);
  for (const name of ['ann', 'guest']) {
    const salt = Buffer.alloc(12);
    const hash = pbkdf2Sync(`pw-${name}`, salt, 101, 64, 'sha512');
    site.write(name, `${name}:$7$101$${salt.toString('base64')}$${hash.toString('base64')}\n`);
  }
  for (const topic of ['a', 'b']) site.write(topic, `pattern ${topic}\n`);
  const token = async (claims: object, secret = SECRET) =>
    login(
      't',
      await new SignJWT({ sub: 't', ...claims }).setProtectedHeader({ alg: 'HS256' }).sign(Buffer.from(secret)),
    );
  const exp = 2 ** 32;
  TOKENS.token = await token({ exp, aud: 'a', iss: 'a' });
  TOKENS.endless = await token({});
  TOKENS.foreign = await token({ exp }, OTHER_SECRET);
});
afterAll(() => site.remove());

/** The name if the login succeeds, and with each topic that it may publish to. */
async function visit(url: string, name: string, options: IClientOptions): Promise<string[]> {
  const common = { protocolVersion: 5, clientId: name, reconnectPeriod: 0, rejectUnauthorized: false } as const;
  const client = await connectAsync(url, { ...common, ...options }, false).catch(() => null);
  if (client === null) return [];
  const sent = await Promise.allSettled(['a', 'b'].map((topic) => client.publishAsync(topic, '', { qos: 1 })));
  await client.endAsync(true);
  return [name, ...sent.flatMap(({ status }, i) => (status === 'fulfilled' ? `${name} on ${'ab'[i]}` : []))];
}

async function visitConsole(name: string, { username, password }: IClientOptions): Promise<string[]> {
  const address = site.logged.findLast(({ id }) => id === 'GW-READY')?.fields?.http;
  const headers = {
    connection: 'close',
    ...(username && { authorization: `Basic ${btoa(`${username}:${password}`)}` }),
  };
  const allowed: string[] = [];
  for (const route of address ? ['nodes', 'audit'] : [])
    if ((await fetch(`http://${address}/api/v4/${route}`, { headers })).ok) allowed.push(`${name} reads ${route}`);
  return allowed;
}

/** Starts a gateway and tries every visitor. `named` is what its status says of the locks. */
async function run(conf: string, kept: string): Promise<{ admitted: string[]; named: string }> {
  site.write('tidegate.d/50-console.conf', kept);
  await site.start(conf);
  const isTls = conf.includes('listeners.ssl');
  const visitors = isTls ? TLS_VISITORS : { ...VISITORS, ...(conf.includes('jwt') && TOKENS) };
  const admitted: string[] = [];
  for (const [name, options] of Object.entries(visitors))
    if (conf.includes(WEB)) admitted.push(...(await visitConsole(name, options)));
    else
      for (const { port } of site.gateway.bound)
        admitted.push(...(await visit(`${isTls ? 'mqtts' : 'mqtt'}://127.0.0.1:${port}`, name, options)));
  const { warnings } = loadConfig({ file: 'site.conf', cwd: site.folder });
  return { admitted, named: warnings.flatMap((one) => (one.kept === 'unsettled' ? one.message : [])).join('\n') };
}

/** `swaps`: the values cannot be compared, so the one in the owner's file replaces the kept one. */
type Row = readonly [key: string, base: string, values: readonly string[], swaps?: 'swaps'];

async function sweep(...[key, base, values, swaps]: Row): Promise<void> {
  const outcomes = new Set<string>();
  for (const own of [null, ...values.slice(0, 2)]) {
    const conf = own === null ? base : `${base}\n${key} = ${own}`;
    const files = await run(conf, '');
    outcomes.add(files.admitted.join());
    for (const value of values.filter((one) => one !== own)) {
      const kept = await run(conf, `${key} = ${value}`);
      const { admitted, named } = await run(`${conf}\n${LOCKS}`, `${key} = ${value}`);
      const scene = `${own} in the file, ${value} kept`;
      const beyond = (other: typeof kept): string[] => admitted.filter((who) => !other.admitted.includes(who));
      expect(beyond(swaps && named.includes('may admit') ? files : kept), scene).toEqual([]);
      if (admitted.join() !== files.admitted.join()) expect(named, scene).toMatch(/stays .*`tidegate ctl unset /);
      if (!swaps) expect(beyond(files), scene).toEqual([]);
    }
  }
  expect(outcomes.size, 'the visitors must notice the key').toBeGreaterThan(1);
}

const ROWS: readonly Row[] = [
  ...['auth', 'listeners.tcp'].flatMap((block): Row[] => [
    ...[OPEN, USERS].map((base): Row => [`${block}.allow_anonymous`, base, [...FLAGS, 'null']]),
    ...[USERS, OPEN, BOTH].map(
      (base): Row => [`${block}.password_file`, base, [file('ann'), file('guest'), 'null'], 'swaps'],
    ),
    [`${block}.acl_file`, BOTH, [file('a'), file('b'), 'null'], 'swaps'],
  ]),
  ['listeners.tcp.acl_file', `${BOTH}, auth.acl_file = ${file('a')}`, [file('a'), file('b')], 'swaps'],
  ...['enable', 'allow_empty_clientid', 'use_username_as_clientid'].map(
    (key): Row => [`listeners.tcp.${key}`, OPEN, FLAGS],
  ),
  ['listeners.tcp.proxy_protocol', OPEN, ['on', 'off'], 'swaps'],
  ['listeners.tcp.mount_point', `${OPEN}, auth.acl_file = ${file('a')}`, ['"x/"', '""']],
  ['listeners.tcp.more', USERS, ['{ bind = "127.0.0.1:0", allow_anonymous = on }', 'null']],
  ['mqtt.clientid_prefix', OPEN, ['an', '""', 'null']],
  ['auth.password.guest', USERS, ['pw-guest', 'null']],
  ['auth.password.ann', OPEN, ['pw-ann', 'other', 'null'], 'swaps'],
  ['auth.no_match', `${OPEN}, auth.acl.rules = [${rule('allow', 'a')}]`, ['DENY', 'Allow', 'null']],
  ['auth.acl.enable', `${OPEN}, auth.acl.rules = [${rule('deny', 'a')}]`, FLAGS],
  ['auth.acl.rules', OPEN, [`[${rule('deny', 'a')}]`, `[${rule('deny', 'b')}, ${rule('deny', 'a')}]`, '[]']],
  ['auth.dynamic_security', OPEN, ['{ enable = on }', 'null'], 'swaps'],
  ...[USERS, OPEN].map((base): Row => ['auth.jwt', `${base}, auth.jwt = null`, [`{ secret = ${SECRET} }`, 'null']]),
  ['auth.jwt.secret', JWT, [SECRET, OTHER_SECRET], 'swaps'],
  ...['enable', 'require_expiry'].map((key): Row => [`auth.jwt.${key}`, `${USERS}, ${JWT}`, FLAGS]),
  ...['audience', 'issuer'].map((key): Row => [`auth.jwt.${key}`, JWT, ['a', 'b', 'null'], 'swaps']),
  ['auth.jwt.algorithms', JWT, ['[HS384]', '[HS256, HS384]', '[]']],
  ['http_server.enable', ADMIN, FLAGS],
  ['http_server.auth_type', ADMIN, ['NO_AUTH', 'basic']],
  ['http_server.password', ADMIN, ['pw-ann', 'other'], 'swaps'],
  ['http_server', WEB, ['{ username = ann, password = pw-ann }', '{ username = null, password = null }']],
  ['http_server.users.guest', ADMIN, ['{ password = pw-guest }', 'null']],
  ['http_server.users.guest', WEB, ['{ password = pw-guest }', 'null'], 'swaps'],
  ['http_server.users.guest.role', `${ADMIN}, http_server.users.guest.password = pw-guest`, ['Admin', 'viewer']],
  ['http_server.users.guest.enable', `${ADMIN}, http_server.users.guest.password = pw-guest`, FLAGS],
];

describe('under a lock', { timeout: 120_000 }, () => {
  const guests = `password_file = ${file('guest')}`;

  test.each([
    [USERS, `listeners.tcp.${guests}`, ['ann']],
    [`${OPEN}, auth.password_file = ${file('ann')}`, `listeners.tcp.${guests}`, ['ann']],
    [BOTH, `listeners.tcp.${guests}`, ['ann']],
    [USERS, `listeners.tcp { ${guests}, allow_anonymous = on }`, ['ann']],
    [USERS, 'auth.allow_anonymous = on', ['ann']],
    [USERS, `auth.${guests}`, ['ann']],
    [BOTH, 'auth { allow_anonymous = off, password.guest = pw-guest }', ['ann']],
    [OPEN, `listeners.tcp.more { bind = "127.0.0.1:0", ${guests} }`, []],
    [OPEN, 'auth.password { ann = pw-ann, guest = pw-guest }', ['ann', 'guest']],
  ])('"%s" with the kept "%s" admits %j', async (conf, kept, names) => {
    const { admitted } = await run(`${conf}\n${LOCKS}`, kept);
    expect(admitted.filter((who) => !who.includes(' '))).toEqual(names);
  });

  test("of auth alone, a listener's own users are named", async () => {
    const { named } = await run(`${USERS}, remote_changes.locked = auth`, `listeners.tcp.${guests}`);
    expect(named).toContain('`tidegate ctl unset listeners.tcp.password_file`');
  });

  test.for(sampled(ROWS, 10))('%s admits nobody unnoticed (%#)', (row) => sweep(...row));

  test('a service that checks logins admits nobody unnoticed', async () => {
    const service = createServer(({ url = '' }, reply) => reply.writeHead(url.includes('pw-guest') ? 200 : 403).end());
    await once(service.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => void service.close());
    const { port } = service.address() as AddressInfo;
    const asking = `{ auth_req { url = "http://127.0.0.1:${port}", method = get, params.p = "%P" } }`;
    const rows: readonly Row[] = [
      ['auth.http_auth', USERS, [asking, 'null']],
      ['auth.http_auth.ask', `${USERS}, auth.http_auth ${asking}`, ['ALL', 'unknown']],
      ['auth.http_auth.enable', `${USERS}, auth.http_auth ${asking}`, FLAGS, 'swaps'],
    ];
    for (const row of sampled(rows, 3)) await sweep(...row);
  });

  test('several keys together admit nobody unnoticed', { timeout: 600_000 }, async () => {
    const lines = ROWS.filter(([key]) => /^(?:auth|listeners).*(?:anonymous|password|more|no_match|rules)/.test(key));
    const some = fc.array(
      fc.constantFrom(...lines.flatMap(([key, , values]) => values.map((one) => `${key} = ${one}`))),
      { minLength: 1, maxLength: 4 },
    );
    for (const [own, changes] of fc.sample(fc.tuple(some, some), { seed: 1, numRuns: rounds(4, 200) })) {
      const [conf, change] = [[OPEN, ...own].join('\n'), changes.join('\n')];
      const [files, kept] = [await run(conf, ''), await run(conf, change)];
      const { admitted, named } = await run(`${conf}\n${LOCKS}`, change);
      for (const who of admitted) {
        const scene = `${who}:\n${conf}\nkept:\n${change}`;
        if (!kept.admitted.includes(who)) expect(named, scene).toContain('may admit');
        if (!files.admitted.includes(who)) expect(named, scene).toContain('stays');
      }
    }
  });

  describe.skipIf(!hasOpenssl())('with TLS (needs openssl)', () => {
    const TLS = `listeners.ssl { bind = "127.0.0.1:0", keyfile = ${file('key')}, certfile = ${file('cert')} }
      listeners.ssl.cacertfile = ${file('own')}`;
    const VERIFYING = `${TLS}, listeners.ssl.verify_peer = true`;

    beforeAll(() => {
      for (const name of ['other', 'own']) {
        const authority = new Authority(name);
        const pair = authority.issue({ name });
        const files = { ...pair, [name]: authority.ca, crl: authority.revoke(pair) };
        for (const [to, from] of Object.entries(files)) site.write(to, readFileSync(from, 'utf8'));
        TLS_VISITORS[name] = { key: readFileSync(pair.key), cert: readFileSync(pair.cert) };
        authority.remove();
      }
      TLS_VISITORS.old = { maxVersion: 'TLSv1.2' } as IClientOptions;
    });

    const rows: readonly Row[] = [
      ['listeners.ssl.fail_if_no_peer_cert', VERIFYING, FLAGS],
      ['listeners.ssl.verify_peer', TLS, FLAGS],
      ['listeners.ssl.cacertfile', VERIFYING, [file('own'), file('other')], 'swaps'],
      ['listeners.ssl.crlfile', VERIFYING, [file('crl'), 'null']],
      ['listeners.ssl.min_version', TLS, ['"TLSv1.3"', '"tlsv1.2"']],
      ...['identity', 'subject'].map(
        (name): Row => [
          `listeners.ssl.use_${name}_as_username`,
          `${VERIFYING}, auth.password.ann = pw-ann`,
          FLAGS,
          'swaps',
        ],
      ),
    ];
    test.for(sampled(rows, 7))('%s admits nobody unnoticed', (row) => sweep(...row));
  });
});
