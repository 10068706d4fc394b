// What `check` says of keys and values that do not do what they look like.
// test/search/keys searches for those that it misses.
import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { undeclaredKeys } from '../../../scripts/check/keys.ts';
import type { ConnectPacket } from '../../../src/core/mqtt/packet.ts';
import { siteTopics } from '../../../src/core/mqtt/site-topics.ts';
import { willAdvice } from '../../../src/features/uplinks/line/connect.ts';
import type { Tree } from '../../../src/gateway/config/config.ts';
import { readMqttBridge, readNngPub } from '../../../src/gateway/config/documents.ts';
import { block, only, optional } from '../../../src/gateway/config/schema/blocks.ts';
import { flag } from '../../../src/gateway/config/schema/keys.ts';
import { ROOT } from '../../../src/gateway/config/schema/schema.ts';
import { withUnits } from '../../../src/gateway/config/schema/units.ts';
import { ALWAYS, is } from '../../../src/gateway/config/schema/when.ts';
import { Authority, hasOpenssl } from '../../harness/certificates.ts';
import { load, problems, warnings } from '../../harness/config-files.ts';

const said = (text: string): string[] => warnings(text).map((line) => line.replace(/^\S+ /, ''));

test('a key that does not declare its effect is found, also inside a block that does', () => {
  const key = (when?: typeof ALWAYS) => flag({ default: false, text: '', when });
  const fields = { old: key(ALWAYS), fresh: key(), wrapped: only(is('old', true), key()) };
  const inner = optional(fields, { text: '', unknown: 'error', when: ALWAYS });
  expect(undeclaredKeys(block({ inner }, { text: '', unknown: 'error' }))).toEqual(['inner.fresh', 'inner.wrapped']);
  expect(undeclaredKeys(ROOT)).toEqual([]);
});

test('a key without effect that alone switches its block on comes with the advice to keep the block', () => {
  const upstream = (tls: string): string[] =>
    said(`upstreams.p { servers = [{ addr = "127.0.0.1:1884" }], ${tls} }
      proxy.x { bind = "127.0.0.1:1885", default = p }`).filter((line) => line.includes('key_password'));
  const warning = 'upstreams.p.tls.key_password: has no effect without key';
  expect(upstream('tls.key_password = x')).toEqual([`${warning}: if you remove it, keep its block as {}`]);
  expect(upstream('tls { key_password = x, servername = a }')).toEqual([warning]);
});

describe('a listening NNG bridge', () => {
  const bridge = (tls: string): string => `bridges.nng.pub.p { enable = true, pub_url = "tls+tcp://127.0.0.1:9900"
    forwards = [{ local_topic = a }], tls { keyfile = k, certfile = c, ${tls} } }`;
  const RIGHT = 'cacertfile and verify_peer = true';

  test('with the keys of a client is refused, and gets the right ones named', () => {
    expect(problems(bridge('ca = a, verify = true'))).toEqual(
      ['ca', 'verify'].map((key) => expect.stringMatching(`tls.${key}: has no effect with mode = listen.*${RIGHT}`)),
    );
  });

  test('is accepted only when a peer must show a certificate, or is not asked on purpose', () => {
    expect(problems(bridge('cacertfile = a'))).toEqual([expect.stringContaining('without verify_peer = true')]);
    expect(said(bridge('cacertfile = a, verify_peer = false'))).toEqual([]);
    expect(said(bridge('cacertfile = a, fail_if_no_peer_cert = true'))).toEqual([]);
    expect(said(bridge('cacertfile = a, verify_peer = true'))).toEqual([]);
  });

  test('is refused over REST too, but not for its own document sent back', () => {
    const tls = { keyfile: 'k', certfile: 'c' };
    const document = { enable: true, pub_url: 'tls+tcp://127.0.0.1:9900', forwards: [{ local_topic: 'a' }], tls };
    const read = (given: Tree) => readNngPub('p', given, 'documented', null);
    expect(read({ ...document, tls: { ...tls, ca: 'a' } })).toMatchObject({
      problems: [{ message: expect.stringContaining(RIGHT) }],
    });
    const { tree } = read(document) as { tree: Tree };
    expect(read(tree)).toMatchObject({ warnings: [] });
  });
});

test('a bridge with ssl keys and a plain scheme is refused over REST too, but not for an empty block', () => {
  const read = (ssl: Tree) => readMqttBridge('b', { server: 'mqtt-tcp://h:1', ssl }, null);
  expect(read({ cacertfile: 'ca.pem' })).toMatchObject({ ok: false, problems: [{ pointer: expect.any(String) }] });
  expect(read({})).toMatchObject({ ok: true });
  expect(load('bridges.mqtt.b { server = "mqtt-tcp://h:1", ssl {} }').config.bridges.mqtt).toHaveLength(1);
});

test.each([
  ['sparkplug.host_id = a', 'sparkplug: has no effect without enable = true (host_id)'],
  ['broker.engine = aedes, mqtt.max_keepalive = 9', 'mqtt.max_keepalive: has no effect with broker.engine = aedes'],
  ['bridges.mqtt.b { server = "mqtt://h", proto_ver = 5, clean_start = false }', 'session_expiry_interval'],
  ['bridges.mqtt.b { server = "mqtts://h", ssl.enable = false }', 'whose scheme decides'],
  ['bridges.mqtt.b { server = "mqtt://h", hybrid_servers = ["mqtt://i"] }', 'without hybrid_bridging = true'],
  [
    `bridges.mqtt.b { server = "mqtt://h", hybrid_bridging = true, hybrid_servers = ["mqtt://i"], clientid = b
      subscription = [{ remote_topic = a, qos = 1 }] }`,
    'write clean_start = false',
  ],
  ['webhook { url = "http://h", events = [{ event = on_client_subscribe }] }', 'are sent'],
])('%s is named', (text, wanted) => {
  expect(said(text)).toEqual([expect.stringContaining(wanted)]);
});

test.each([
  ['a default', 'auth.no_match = allow'],
  ['a block that is turned off', 'sparkplug { enable = false, host_id = a }'],
  ["a preset's value", 'bridges.mqtt.b { server = "mqtts://h", preset = rabbitmq, clientid = a }'],
  [
    'a key that wss takes from ssl',
    'listeners { ssl { bind = "127.0.0.1:1", keyfile = k, certfile = c, cacertfile = a, verify_peer = true\n' +
      'fail_if_no_peer_cert = false }, wss { fail_if_no_peer_cert = true } }',
  ],
])('%s is not', (_, text) => {
  expect(said(text)).toEqual([]);
});

test.each([
  ['local_topic = "#", prefix = "site/"', 'secret/#', 'write "site/secret/#"'],
  ['local_topic = "up/#"', 'down/#', 'incoming messages are not dropped'],
  ['local_topic = "a/+", remote_topic = "b/+"', 'a/1', 'no rule of forwards sends'],
  ['local_topic = "#", prefix = "site/"', 'site/secret/#', null],
  ['local_topic = "a/+", remote_topic = "b/+", suffix = "/x"', '+/1/x', null],
  ['local_topic = a, remote_topic = "b/{json:n}"', 'b/1', null],
  ['local_topic = a, remote_topic = "b/{json:n}", fallback_topic = c', 'c', null],
])('with the rule %s, drop_topics %s: %s', (rule, filter, wanted) => {
  const text = `bridges.mqtt.b { server = "mqtt://h", forwards = [{ ${rule} }], drop_topics = ["${filter}"] }`;
  expect(said(text)).toEqual(wanted === null ? [] : [expect.stringContaining(wanted)]);
});

test.skipIf(!hasOpenssl())('cacertfile is not questioned where it completes the chain (needs openssl)', () => {
  const root = new Authority();
  const middle = new Authority('Middle', root);
  onTestFinished(() => void [root, middle].map((one) => one.remove()));
  const leaf = middle.issue({ name: 'localhost' });
  const count = (cert: string, ca: string): number =>
    said(`auth.password.a = b
      listeners.ssl { bind = "127.0.0.1:1", keyfile = k, certfile = "${cert}", cacertfile = "${ca}" }`).length;
  expect([middle.ca, root.together(middle), root.ca].map((ca) => count(leaf.cert, ca))).toEqual([0, 0, 1]);
  expect(count(middle.chain(leaf).cert, middle.ca)).toBe(1);
});

test('http_server.tls.enable is a switch, and needs a certificate except in a file for NanoMQ', () => {
  const tls = (keys: string) => load(`http_server.tls { ${keys} }`).config.httpServer?.tls;
  expect(tls('enable = true, keyfile = k, certfile = c')).toMatchObject({ keyfile: 'k' });
  expect(tls('enable = false')).toBeNull();
  expect(problems('http_server.tls.enable = true')).toHaveLength(2);
  expect(said('system {}\nhttp_server.tls.enable = true')).toContainEqual(expect.stringContaining('plain HTTP'));
});

const EXAMPLES = path.join(import.meta.dirname, '../../../etc/examples');

test.each(readdirSync(EXAMPLES, { recursive: true, encoding: 'utf8' }).filter((name) => /\.(conf|toml)$/.test(name)))(
  '%s has no warning, nor has its printed form',
  (name) => {
    const loaded = load(readFileSync(path.join(EXAMPLES, name)), { ext: path.extname(name).slice(1) });
    // The site's install.sh makes the console's first user.
    const expected = name === 'site/tidegate.toml' ? ['http_server.users'] : [];
    expect(loaded.warnings.map(({ key }) => key)).toEqual(expected);
    const printed = JSON.stringify(withUnits(ROOT, loaded.tree, true));
    expect(said(printed).filter((line) => line.includes('no effect'))).toEqual([]);
  },
);

describe('a placeholder of another block', () => {
  const mqtt = (rule: string): string => `bridges.mqtt.b { server = "mqtt://h", forwards = [{ ${rule} }] }`;
  const nng = (rule: string): string =>
    `bridges.nng.pub.p { enable = true, pub_url = "inproc://p", forwards = [{ ${rule} }] }`;

  test.each([
    [mqtt('local_topic = "dev/+/#", remote_topic = "fleet/{1}/{2}"'), 'write "fleet/+/#"'],
    [mqtt('local_topic = "dev/+/+", remote_topic = "fleet/{1}/{2}"'), 'write "fleet/+/+"'],
    [mqtt('local_topic = "dev/+/#", remote_topic = "fleet/{topic}"'), 'write "fleet/dev/+/#"'],
    [mqtt('local_topic = "dev/+/+", remote_topic = "fleet/{2}/{1}"'), 'this key takes +, #, {json:field}'],
    [nng('local_topic = "dev/+/#", remote_topic = "fleet/+/#"'), 'write "fleet/{1}/{2}"'],
    [nng('local_topic = "dev/+", remote_topic = "fleet/{2}"'), '{2} stays as it is: local_topic has 1 wildcards'],
    [`bridges.nng.compat = "0.25.5"\n${nng('local_topic = "+", remote_topic = "{1}"')}`, 'without compat = documented'],
    ['auth.acl.rules = [{ permit = deny, topics = ["dev/%c/#"] }]', `write "dev/\${clientid}/#"`],
    [`topics.auto_subscribe = [{ topic = "cmd/\${username}" }]`, 'write "cmd/%u"'],
    ['bridges.mqtt.b { server = "mqtt://h", will.topic = "gone/%c" }', 'this key has no placeholders'],
  ])('%s', (text, wanted) => {
    expect(said(text)).toEqual([expect.stringContaining(wanted)]);
  });

  test('is not seen in an expression, a pattern, an escape or a password', () => {
    const text = `rules.r { from = a, to = b, where = "topic.matches('a{1}')" }, auth.password.ann = "%u{1}"
      webhook { url = "http://h/%c3%a4", events = [{ event = on_message_publish }] }`;
    expect(said(text)).toEqual([]);
  });
});

describe("a preset's rules", () => {
  const site = (preset: string, keys: string): string =>
    `bridges.mqtt.up { server = "mqtts://h", preset = ${preset} }\nsite { bridge = up, ${keys} }`;

  test.each(['nats', 'rabbitmq'])('of %s hold for the name and the prefix of a site', (preset) => {
    expect(said(site(preset, 'name = "plant.example"'))).toEqual([expect.stringMatching(/^site\.name: .* dot /)]);
    expect(said(site(preset, 'name = a, topic_prefix = "v1.0"'))).toEqual([
      expect.stringMatching(/^site\.topic_prefix: /),
    ]);
    expect(said(site(preset, 'name = plant-7'))).toEqual([]);
  });

  test('of AWS refuse a site whose topics have too many levels', () => {
    expect(problems(site('aws-iot', 'name = a, topic_prefix = "1/2/3/4/5/6/7"'))).toEqual([
      expect.stringMatching(/8 levels.*site\.topic_prefix/),
    ]);
    expect(said(site('aws-iot', 'name = "a.b", topic_prefix = "1/2/3/4/5/6"'))).toEqual([]);
  });

  const DEEP = '"1/2/3/4/5/6/7/8/9"';
  test.each([
    `will.topic = ${DEEP}`,
    `notifications.topic = ${DEEP}`,
    `batch.topic = ${DEEP}`,
    'forwards = [{ local_topic = "6/7/8/#", prefix = "1/2/3/4/5/" }]',
    `forwards = [{ local_topic = a, remote_topic = "{json:a}", fallback_topic = ${DEEP} }]`,
    `subscription = [{ remote_topic = ${DEEP} }]`,
  ])('hold for %s', (keys) => {
    const bridge = (preset: string) => said(`bridges.mqtt.b { server = "mqtts://h", preset = ${preset}, ${keys} }`);
    expect([bridge('aws-iot'), bridge('none')]).toEqual([[expect.stringContaining('up to 8 levels')], []]);
  });

  test('a refused will of a site is not answered with a key that check refuses', () => {
    const connect = { will: { retain: true, qos: 1 } } as ConnectPacket;
    expect(willAdvice(connect, {})).toContain('retain_available = false');
    expect(problems(`${site('none', 'name = a')}\nbridges.mqtt.up.retain_available = false`)).toHaveLength(1);
    const advice = willAdvice(connect, { channel: siteTopics('s', 'a.b') });
    expect(advice).toContain('site.name');
    expect(advice).not.toContain('retain_available');
  });
});
