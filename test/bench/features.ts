// Rows of costs.ts for integration features: hooks, sources of users, payload formats, Sparkplug B, tracing.
import { once } from 'node:events';
import { createServer } from 'node:http';
import { exportJWK, generateKeyPair, SignJWT } from 'jose';
import { line7 } from '../core/auth/support.ts';
import { Authority } from '../harness/certificates.ts';
import { freePort } from '../harness/port.ts';
import { Slapd } from '../harness/slapd.ts';
import { gauge, payloadOf, rawPayload } from '../harness/sparkplug.ts';
import type { Cost, Side, Undo } from './costs.ts';
import { echo, logins, packet } from './loads.ts';

const httpPort = await freePort();
const { publicKey, privateKey } = await generateKeyPair('ES256');
const TOKEN = await new SignJWT({ sub: 'bench', acl: { all: ['bench/#'] } })
  .setProtectedHeader({ alg: 'ES256' })
  .setExpirationTime('1d')
  .sign(privateKey);
const LOGIN = ['-u', 'bench', '-P', 'secret'];

/** Serves token keys and accepts traces. */
async function webServer(): Promise<Undo> {
  const keys = JSON.stringify({ keys: [await exportJWK(publicKey)] });
  const server = createServer((request, response) => request.resume().on('end', () => response.end(keys)));
  await once(server.listen(httpPort, '127.0.0.1'), 'listening');
  return () => server.close().closeAllConnections();
}

function served(conf: string): Side {
  return { peer: async () => ({ conf, undo: await webServer() }) };
}

const JWKS = served(`auth.jwt.jwks_url = "http://127.0.0.1:${httpPort}/"`);
const LDAP: Side = {
  conf: 'auth { no_match = deny, acl.rules = [{ permit = allow, group = testers, topics = "bench/#" }] }',
  peer: async () => {
    const slapd = await Slapd.create();
    await slapd.group('testers', await slapd.user('bench', 'secret'));
    return { conf: slapd.conf(), undo: () => slapd.remove() };
  },
};
const ACCOUNTS = JSON.stringify({
  defaultACLAccess: { publishClientReceive: true },
  clients: [{ username: 'bench', encoded_password: line7('', 'secret').slice(1), roles: [{ rolename: 'r' }] }],
  roles: [
    {
      rolename: 'r',
      acls: ['publishClientSend', 'subscribePattern'].map((acltype) => ({ acltype, topic: 'bench/#', allow: true })),
    },
  ],
});

function plugin(hook: string): Cost {
  const featured = { conf: 'plugins = ["./p.mjs"]', files: { 'p.mjs': `export default { ${hook}: () => true };` } };
  return row(hook, `a plugin with the hook \`${hook}\`, QoS 1`, featured);
}

/** Both sides get `shared`. */
function row(name: string, text: string, featured: Side, shared: Side = {}): Cost {
  return { name, text, plain: shared, featured: { ...shared, ...featured } };
}

const as = (password: string): Side => ({ load: logins(() => ({ username: 'bench', password })) });
const overTls = (more: object): Side => ({
  load: logins(({ tlsPort }) => ({ protocol: 'mqtts', port: tlsPort, rejectUnauthorized: false, ...more })),
});
const KEY = Buffer.alloc(32, 7);
const PSK: Side = {
  conf: 'listeners.ssl { bind = "127.0.0.1:{tls}", psk_file = "{dir}/psk" }',
  files: { psk: `bench:${KEY.toString('hex')}\n` },
  ...overTls({ pskCallback: () => ({ psk: KEY, identity: 'bench' }), checkServerIdentity: () => undefined }),
};
const CERTIFIED: Side = {
  peer: async () => {
    const authority = new Authority();
    const { key, cert } = authority.issue({ name: 'localhost' });
    const conf = `listeners.ssl { bind = "127.0.0.1:{tls}", keyfile = "${key}", certfile = "${cert}" }`;
    return { conf, undo: () => authority.remove() };
  },
  ...overTls({}),
};

const READINGS = Array.from({ length: 4096 }, (_, i) =>
  Buffer.from(JSON.stringify({ device: 'oven', celsius: i / 8 })),
);
const JSON_LOAD: Side = { load: echo('t', READINGS) };
const SCHEMA = JSON.stringify({ type: 'object', required: ['device'], properties: { celsius: { type: 'number' } } });
const ALIASES = [1, 2, 3, 4, 5];
const BIRTH = payloadOf(
  0,
  ALIASES.map((alias) => gauge(`m${alias}`, alias, 0)),
);
const DATA = READINGS.map((_, i) =>
  rawPayload(
    (i + 1) % 256,
    ALIASES.map((alias) => ({ alias, floatValue: i / 10 })),
  ),
);
const EDGE_NODE: Side = { load: echo('spBv1.0/g/NDATA/n', DATA, packet('spBv1.0/g/NBIRTH/n', BIRTH)) };
const SPARKPLUG = { conf: 'sparkplug.enable = true' };
const RULE = 'rules.r { from = "spBv1.0/#", where = "payload.m1 > 400", to = hot }';

export const FEATURES: readonly Cost[] = [
  ...['authorizePublish', 'published', 'deliver'].map(plugin),
  row('accounts', 'a user and role of dynamic security, QoS 1', {
    conf: 'auth.dynamic_security.file = "{dir}/users.json"',
    files: { 'users.json': ACCOUNTS },
    args: LOGIN,
  }),
  row('jwks', 'rights from a token, QoS 1', { ...JWKS, args: ['-u', 'bench', '-P', TOKEN] }),
  row('ldap', 'rights by an LDAP group, QoS 1', { ...LDAP, args: LOGIN }),
  row('jwks-logins', 'logins with a token (ES256, JWKS) instead of unchecked ones', JWKS, as(TOKEN)),
  row('ldap-logins', 'logins by LDAP with groups instead of unchecked ones', LDAP, as('secret')),
  {
    name: 'psk-logins',
    text: 'logins over TLS-PSK instead of TLS with a certificate',
    plain: CERTIFIED,
    featured: PSK,
  },
  row('auto-subscribe', 'an automatic subscription for each client, QoS 1', {
    conf: 'topics.auto_subscribe = [{ topic = "commands/%c/#" }]',
  }),
  row('exclusive', 'an exclusive subscription, QoS 1', {
    conf: 'topics.exclusive_subscriptions = true',
    args: ['--filter', '$exclusive/bench/#'],
  }),
  row('json', 'payloads checked to be JSON, QoS 0', { conf: 'validation.v { topics = t, content = json }' }, JSON_LOAD),
  row(
    'schema',
    'payloads checked by a JSON Schema, QoS 0',
    { conf: `validation.v { topics = t, content = json, schema = ${JSON.stringify(SCHEMA)} }` },
    JSON_LOAD,
  ),
  row(
    'delayed',
    'messages delayed by 1 s, 4,096 at a time, QoS 0',
    { conf: 'topics.delayed.enable = true', load: echo('t', READINGS, undefined, '$delayed/1/t') },
    JSON_LOAD,
  ),
  row('sparkplug-elsewhere', 'Sparkplug enabled, other topics, QoS 1', SPARKPLUG),
  row('sparkplug', 'Sparkplug data followed, 5 metrics by alias, QoS 0', SPARKPLUG, EDGE_NODE),
  row('sparkplug-rule', 'the same with a rule on one metric', { conf: `${SPARKPLUG.conf}\n${RULE}` }, EDGE_NODE),
  row(
    'tracing',
    'one message in 1,000 traced, QoS 1',
    served(`tracing { url = "http://127.0.0.1:${httpPort}", ratio = 0.001 }`),
  ),
];
