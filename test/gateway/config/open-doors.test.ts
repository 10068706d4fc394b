// A file that would let in more than it seems to is refused, and the line that its error asks for mends it.
// biome-ignore-all lint/suspicious/noTemplateCurlyInString: ${...} is HOCON here
import { expect, test } from 'vitest';
import type { Key } from '../../../src/gateway/config/schema/key.ts';
import { ROOT_FIELDS } from '../../../src/gateway/config/schema/schema.ts';
import { config, problems } from '../../harness/config-files.ts';

const TLS = 'certfile = c, keyfile = k';
const GRANT = '{ permit = allow, username = a, topics = [a] }';
const DENIAL = '{ permit = deny, topics = [b] }';
const OPEN = 'listeners.tcp { bind = "0.0.0.0:1", proxy_protocol = true }, auth.password.a = b\n';
const FROM = 'listeners.tcp.proxy_protocol_from = ["10.0.0.5"]';
const PROXY = 'upstreams.u.servers = [{ addr = "127.0.0.1:1" }], proxy.p { bind = "0.0.0.0:2", default = u }\n';
const NNG = 'bridges.nng.pub.p { enable = true, pub_url = "tls+tcp://127.0.0.1:1" }\nbridges.nng.pub.p';
const UP = 'bridges.mqtt.up.server = "mqtt-tcp://h"\nbridges.mqtt.up';
const SERVICE = '{ url = "http://127.0.0.1:1", params.a = "%a" }';

test.each([
  [`auth.acl.rules = [${GRANT}]`, 'auth.no_match', 'auth.no_match = deny'],
  [`auth.acl.rules = [${DENIAL}, ${GRANT}]`, 'auth.no_match', 'auth.no_match = allow'],
  ['auth.acl {}', 'auth.no_match', 'auth.acl.enable = false'],
  ['auth.no_match = deny', 'auth.no_match', `auth.acl.rules = [${GRANT}]`],
  ['persistence.max_size = 2GB', 'persistence', 'persistence.path = s.db'],
  ['persistence {}', 'persistence', 'persistence.enable = false'],
  ['auth.jwt.jwks_url = "https://h/keys"', 'auth.jwt.audience', 'auth.jwt.audience = a'],
  ['auth.jwt { issuer = "https://h", issuer_discovery = true }', 'auth.jwt.audience', 'auth.jwt.audience = a'],
  [`auth.http_auth.super_req ${SERVICE}`, 'auth.http_auth.super_req', `auth.http_auth.acl_req ${SERVICE}`],
  ['auth.password { a = b, acl_file = acl }', 'auth.password.acl_file', 'auth.password.acl_file = null'],
  ['remote_changes.locked = [plugin_s]', 'remote_changes.locked', 'remote_changes.locked = [plugins]'],
  ['http_server.jwt.public.keyfile = k', 'http_server.auth_type', 'http_server.auth_type = jwt'],
  // Clear text where the file speaks of TLS.
  [`${UP}.ssl.cacertfile = ca`, 'bridges.mqtt.up.ssl', 'bridges.mqtt.up.server = "mqtts://h"'],
  [`${UP}.ssl.cacertfile = ca`, 'bridges.mqtt.up.ssl', 'bridges.mqtt.up.ssl.enable = false'],
  ['webhook { url = "http://h", tls.ca = ca }', 'webhook.tls', 'webhook.url = "https://h"'],
  ['tracing { url = "http://h", tls.ca = ca }', 'tracing.tls', 'tracing.url = "https://h"'],
  [`${NNG} { pub_url = "tcp://h:1", tls { ${TLS} } }`, 'bridges.nng.pub.p.tls', 'bridges.nng.pub.p.tls = null'],
  // Certificates that nobody is asked for.
  [`${NNG}.tls { ${TLS}, ca = ca }`, 'bridges.nng.pub.p.tls.ca', 'bridges.nng.pub.p.tls.ca = null'],
  [
    `${NNG}.tls { ${TLS}, cacertfile = ca }`,
    'bridges.nng.pub.p.tls.cacertfile',
    'bridges.nng.pub.p.tls.verify_peer = true',
  ],
  [
    `listeners.ssl { ${TLS}, cacertfile = ca, allow_anonymous = true }`,
    'listeners.ssl.cacertfile',
    'listeners.ssl.verify_peer = false',
  ],
  [
    `listeners.ssl { ${TLS}, cacertfile = ca, verify_peer = true }, auth.allow_anonymous = true`,
    'listeners.ssl.fail_if_no_peer_cert',
    'listeners.ssl.fail_if_no_peer_cert = false',
  ],
  [
    `listeners.ssl { ${TLS}, cacertfile = ca, crlfile = l }`,
    'listeners.ssl.crlfile',
    'listeners.ssl.verify_peer = true',
  ],
  [
    `http_server.tls { ${TLS}, cacertfile = ca, fail_if_no_peer_cert = true }`,
    'http_server.tls.fail_if_no_peer_cert',
    'http_server.tls.verify_peer = true',
  ],
  [
    `${PROXY}proxy.p.tls { ${TLS}, cacertfile = ca, verify_peer = true }`,
    'proxy.p.tls.fail_if_no_peer_cert',
    'proxy.p.tls.fail_if_no_peer_cert = true',
  ],
  // PROXY headers that anybody can send.
  [`${OPEN}listeners.tcp.proxy_protocol_certificate = username`, 'listeners.tcp.proxy_protocol_certificate', FROM],
  [`${OPEN}auth.acl.rules = [{ permit = deny, ipaddr = "10.0.0.0/8" }]`, 'listeners.tcp.proxy_protocol', FROM],
  [`${OPEN}auth.http_auth.auth_req ${SERVICE}`, 'listeners.tcp.proxy_protocol', FROM],
  [FROM, 'listeners.tcp.proxy_protocol_from', 'listeners.tcp.proxy_protocol = true'],
  [
    `${PROXY}proxy.p { proxy_protocol = true, allow = [{ remote_addr = "10.0.0.0/8" }] }`,
    'proxy.p.proxy_protocol',
    'proxy.p.proxy_protocol_from = "10.0.0.5"',
  ],
])('%j is refused at %s, and mended by %j', (text, key, mend) => {
  expect(problems(text)).toEqual([expect.stringContaining(` ${key}: `)]);
  expect(() => config(`${text}\n${mend}`)).not.toThrow();
});

test.each([
  `auth.acl.rules = [${GRANT}, ${DENIAL}]`,
  `auth.acl.rules = [${DENIAL}, { permit = allow }]`,
  'auth { no_match = deny, acl_file = acl }',
  `auth.jwt.secret = ${'s'.repeat(32)}`,
  OPEN,
  'listeners.tcp { proxy_protocol = true, proxy_protocol_certificate = username }',
  `listeners.ssl { ${TLS}, cacertfile = ca, verify_peer = true }, auth.password.a = b`,
  `listeners.ssl { ${TLS}, cacertfile = ca }, auth.password.a = b`,
  'http_server { username = a, password = b, parallel = 32, jwt { public.keyfile = a, private.keyfile = b } }',
  `${UP}.password_encrypted = false, mqtt.max_packt_size = 1MB`,
])('%j still loads', (text) => {
  expect(() => config(text)).not.toThrow();
});

test.each([
  'auth.acl_files = acl',
  'auth.passwords.a = b',
  'auth.anonymous = false',
  'listeners.tcp.certfile = c',
  `listeners.ssl { ${TLS}, require_certificate = true }`,
  `listeners.tls { ${TLS} }`,
  'http_server.user = a',
  `${UP}.tls.cacertfile = ca`,
  `${UP}.sssl.cacertfile = ca`,
  'mqtt.allow_anonymous = false',
  'log.acl_file = acl',
  'log.persistence.path = s.db',
])('the unknown key of %j is an error', (text) => {
  expect(problems(text)).toEqual([expect.stringContaining('unknown key')]);
});

test('every slip of one letter in a key of a block that guards is an error', () => {
  const fieldsOf = ({ inside }: Key<unknown>): Record<string, Key<unknown>> =>
    inside?.kind === 'fields' ? inside.fields : inside === null ? {} : fieldsOf(inside.item);
  const bridge = fieldsOf(fieldsOf(ROOT_FIELDS.bridges).mqtt);
  const blocks: [string, Key<unknown>][] = [
    ['auth', ROOT_FIELDS.auth],
    ['persistence', ROOT_FIELDS.persistence],
    ['http_server', ROOT_FIELDS.http_server],
    ['listeners.wss', fieldsOf(ROOT_FIELDS.listeners).wss],
    ['bridges.mqtt.up.ssl', bridge.ssl],
  ];
  const missed = blocks.flatMap(([path, block]) => {
    const names = Object.keys(fieldsOf(block));
    const slips = names.flatMap((name) => [`${name}s`, name.slice(0, -1), name[1] + name[0] + name.slice(2)]);
    const wrong = slips.filter((slip) => !names.includes(slip)).map((slip) => `${path}.${slip}`);
    const found = problems(wrong.map((key) => `${key} = 1`).join('\n'));
    return wrong.filter((key) => !found.some((line) => line.includes(` ${key}: unknown key`)));
  });
  expect(missed).toEqual([]);
});

test.each([
  'http_server { username = a, password = "$API_SECRET" }',
  'http_server.users.a.password = "${API_SECRET}"',
  'auth.password.a = "%API_SECRET%"',
  'auth.jwt.secret = "${env:API_SECRET}"',
  `${UP}.password = "x-\${API_SECRET}"`,
  'webhook { url = "http://h", headers.authorization = "Bearer $API_SECRET" }',
])('the name of a variable is not taken as the secret in %j', (text) => {
  const env = { API_SECRET: 'its value' };
  expect(problems(text, { env })).toEqual([expect.stringContaining('write ${API_SECRET} outside the quotes')]);
});

test('TOML and the environment get their own advice', () => {
  const env = { API_SECRET: 'its value' };
  const toml = problems('[auth.password]\na = "$API_SECRET"', { env, ext: 'toml' });
  expect(toml).toEqual([expect.stringContaining('set TIDEGATE__auth__password__a in the environment')]);
  const passed = problems('', { env: { ...env, TIDEGATE__auth__password__a: '$API_SECRET' } });
  expect(passed).toEqual([expect.stringContaining('give its value')]);
});

test('a password may have a dollar sign, unless it is the name of a variable that is set', () => {
  const text = 'auth.password { a = "$ecret", b = "pa$HOME", c = ${HOME} }';
  const { users } = config(text, { env: { HOME: '/h' } }).auth;
  expect(users.map(({ password }) => password)).toEqual(['$ecret', 'pa$HOME', '/h']);
});

test('a variable that misspells a key of the rights is an error, unless that key is set', () => {
  const env = { TIDEGATE_AUTH_ACL_FILE: 'acl' };
  expect(problems('', { env })).toEqual([expect.stringContaining('did you mean TIDEGATE__auth__acl_file?')]);
  expect(config('auth.acl_file = acl', { env }).auth.aclFile).toBe('acl');
});
