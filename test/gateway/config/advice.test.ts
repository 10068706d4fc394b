// Following the advice of a warning must end that warning, and cause no other. Keys without an effect are covered by
// test/search/keys/reverse.ts, and advice on placeholders and addresses by values.ts beside it.
import { expect, test } from 'vitest';
import { load, warnings } from '../../harness/config-files.ts';

const USERS = 'auth.password.ann = pw';
const OPEN_TCP = 'listeners.tcp.bind = "0.0.0.0:1883"';
const NANOMQ = 'sqlite.mounted_file_path = db, listeners.tcp {}, auth.allow_anonymous = true';
const TLS = 'keyfile = k, certfile = c';
const WEB = 'http_server { ip_addr = "0.0.0.0", username = a, password = b }';
const ASKS = 'auth { allow_anonymous = true, http_auth.auth_req.url = "http://127.0.0.1:1" }';
const SSL = `${USERS}\nlisteners.ssl { bind = "127.0.0.1:1", ${TLS}, cacertfile = a }`;
const BALANCED = `${USERS}\nlisteners.tcp { bind = "0.0.0.0:1", trusted_network = true, proxy_protocol = true }`;
const BRIDGE = 'bridges.mqtt.b { server = "mqtt://127.0.0.1:1", forwards = [{ local_topic = "#", prefix = "site/" }] }';

/** A file, words of its warning, and the line that they ask for. */
const ADVICE: readonly (readonly [text: string, words: string, line: string])[] = [
  [`${USERS}\n${OPEN_TCP}`, 'set trusted_network = true', 'listeners.tcp.trusted_network = true'],
  [`${USERS}\n${OPEN_TCP}`, 'TLS (listeners.ssl)', `listeners { tcp.enable = false, ssl { ${TLS} } }`],
  [`${USERS}\n${OPEN_TCP}`, 'loopback is safer', 'listeners.tcp.bind = "127.0.0.1:1883"'],
  [OPEN_TCP, 'there is no source of users', `${USERS}\nlisteners.tcp.trusted_network = true`],
  [WEB, 'a tls block', `http_server.tls { ${TLS} }`],
  [WEB, 'loopback is safer', 'http_server.ip_addr = "127.0.0.1"'],
  [`http_server { ip_addr = "0.0.0.0", tls { ${TLS} } }`, 'without username and password', WEB],
  [ASKS, 'auth.http_auth.ask = all', 'auth.http_auth.ask = all'],
  [ASKS, 'ask = unknown', 'auth.http_auth.ask = unknown'],
  [SSL, 'verify_peer = true', 'listeners.ssl.verify_peer = true'],
  [SSL, 'write verify_peer = false', 'listeners.ssl.verify_peer = false'],
  [
    `${SSL}\nlisteners.ssl { verify_peer = false, use_identity_as_username = true }`,
    'without verify_peer',
    'listeners.ssl.verify_peer = true',
  ],
  [BALANCED, 'proxy_protocol_from', 'listeners.tcp.proxy_protocol_from = ["127.0.0.1"]'],
  [`${BRIDGE}\nbridges.mqtt.b.drop_topics = [a]`, 'write "site/a"', 'bridges.mqtt.b.drop_topics = ["site/a"]'],
  [
    `${BRIDGE}\npersistence.path = db\nbridges.mqtt.b.max_send_queue_len = 1024`,
    'remove the key',
    'bridges.mqtt.b.max_send_queue_len = null',
  ],
  [
    `${BRIDGE}\nbridges.mqtt.b { proto_ver = 5, clean_start = false }`,
    'session_expiry_interval',
    'bridges.mqtt.b.conn_properties.session_expiry_interval = 60',
  ],
  ['tracing { url = "http://collector:4318", headers.a = b }', 'https://', 'tracing.url = "https://collector:4318"'],
  [`${NANOMQ}\nmqtt.max_packet_size = 1KB`, 'Write 256MB', 'mqtt.max_packet_size = 256MB'],
  [`${NANOMQ}\nmqtt.max_inflight_window = 2`, 'Write 0', 'mqtt.max_inflight_window = 0'],
  [
    `${BRIDGE}\nbridges.mqtt.b { server = "mqtts://h", ssl.enable = false }`,
    'scheme decides',
    'bridges.mqtt.b.ssl = null',
  ],
  [`${USERS}\nhttp_server {}`, 'make the first user', 'http_server.users.a.password = b'],
  ['auth.jwt.keyfile = k', 'set it to that claim', 'auth.jwt.audience = a'],
  ['auth.jwt.keyfile = k', 'or to null', 'auth.jwt.audience = null'],
  ['log.to = [syslog]', 'console and file', 'log.to = [console]'],
];

function said(text: string): string[] {
  return load(text).warnings.map(({ key, message }) => `${key}: ${message}`);
}

test.each(ADVICE)('%s: %s', (text, words, line) => {
  expect(said(text)).toEqual([expect.stringContaining(words)]);
  expect(said(`${text}\n${line}`)).toEqual([]);
});

test.each([
  ['', true],
  [OPEN_TCP, false],
  [USERS, false],
])("what is said of NanoMQ's anonymous clients holds for a loopback client with: %s", (more, isAdmitted) => {
  const { warnings, config } = load(`system {}\n${more}`);
  const wanted = 'none unless all listeners are on loopback and there is no source of users';
  expect(warnings.map(({ message }) => message)).toContainEqual(expect.stringContaining(wanted));
  expect(config.listeners.map(({ allowAnonymous }) => allowAnonymous)).toEqual([isAdmitted]);
});

test('the warning about rules.sqlite names the key that turns it on', () => {
  expect(warnings('rules.sqlite { path = "x.db" }')).toContainEqual(
    expect.stringMatching(/rules.sqlite: .*enable = true/),
  );
});
