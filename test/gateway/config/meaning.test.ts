// Settings that must keep their meaning, or be reported, when a file is loaded or converted.
import { expect, test } from 'vitest';
import { config, problems, warnings } from '../../harness/config-files.ts';
import { converted } from '../../harness/converting.ts';

const BRIDGE = 'connection b\naddress far.test\ntopic a/# in 1\n';
const OLD_BRIDGE = 'bridge.mqtt.x.bridge_mode=true\nbridge.mqtt.x.address=mqtt-tcp://far.test:1883\n';
const fromNanomq = (text: string) => converted(text, 'nanomq.conf');

test('wss that borrows the certificate of ssl keeps its own TLS settings', () => {
  const { listeners } = config(`listeners.ssl { keyfile = "/k", certfile = "/c", ciphers = HIGH }
    listeners.wss { verify_peer = true, fail_if_no_peer_cert = true, cacertfile = "/ca" }`);
  expect(listeners.map(({ tls }) => tls)).toMatchObject([
    { keyfile: '/k', verifyPeer: false },
    { keyfile: '/k', ciphers: 'HIGH', verifyPeer: true, failIfNoPeerCert: true, cacertfile: '/ca' },
  ]);
});

test.each(['auth', 'authorization', 'listeners.tcp'])('a missing include under %s is an error', (block) => {
  expect(problems(`${block} { include "gone.conf" }`).join()).toContain('there is no file');
});

test('a listener set to null opens no default listener', () => {
  const { listeners } = config('listeners.tcp { a { bind = "127.0.0.1:2000" }, b = null }');
  expect(listeners.map(({ name }) => name)).toEqual(['tcp.a']);
});

test('a switch kept for a bridge that has since left the main file does not prevent the start', () => {
  const files = { 'tidegate.d/50-console.conf': 'bridges.mqtt.x.enable = false\nbridges.nng.pub.y.enable = true' };
  expect(warnings('', { files }).map((text) => /bridges[\w.]+/.exec(text)?.[0])).toEqual([
    'bridges.mqtt.x',
    'bridges.nng.pub.y',
  ]);
});

test('a second authorization source of one type is refused', () => {
  const source = '{ type = file, rules = [ { permit = deny } ] }';
  expect(problems(`authorization.sources = [ ${source}, ${source} ]`).join()).toContain('only one');
});

test("NanoMQ's switches ignore case, and an unclear one is refused", () => {
  const rule = 'acl.rule.1={"permit":"deny"}\n';
  expect(fromNanomq(`acl_enable=TRUE\nallow_anonymous=False\n${rule}`).load().config.auth).toMatchObject({
    acl: [{ permit: 'deny' }],
    allowAnonymous: false,
  });
  expect(() => fromNanomq(`acl_enable=ture\n${rule}`)).toThrow('true or false');
});

test("NanoMQ's short bridge rules are read in both formats", () => {
  const wanted = { forwards: [{ localTopic: 'a/#' }, { localTopic: 'b/#' }], subscription: [{ remoteTopic: 'c' }] };
  const lines = `${OLD_BRIDGE}bridge.mqtt.x.forwards=a/#,b/#\nbridge.mqtt.x.subscription.1.topic=c\n`;
  const hocon =
    'bridges.mqtt.x { server = "mqtt-tcp://far.test:1883", forwards = ["a/#", "b/#"], subscription = [{ topic = c }] }';
  expect(fromNanomq(lines).load().config.bridges.mqtt).toMatchObject([wanted]);
  expect(config(hocon).bridges.mqtt).toMatchObject([wanted]);
});

test.each([
  ['key', `bridge.mqtt.x${'.a'.repeat(70)}=1`],
  ['value', `acl.rule.1={"permit":"deny","a":${'['.repeat(70)}${']'.repeat(70)}}`],
])('a NanoMQ %s that nests too deeply is refused at its line', (_, line) => {
  expect(() => fromNanomq(`${OLD_BRIDGE}${line}\n`)).toThrow('nanomq.conf:3:1');
});

test('a bridge line without a name is reported', () => {
  expect(fromNanomq('bridge.mqtt.address=tcp://far.test:1883\n').err).toContain('bridge.mqtt.address');
});

test("converting an ACL file beside an incoming bridge names the bridge's user", () => {
  expect(converted(`acl_file acl\n${BRIDGE}`, 'mosquitto.conf', { acl: '' }).err).toContain('mqtt_bridge');
  expect(converted(BRIDGE).err).not.toContain('mqtt_bridge');
});

test.each([
  ['topic $SYS/# in', '4:1: topic: $SYS is read-only'],
  ['topic $queue/x in', '4:1: topic: takes only topics that begin so'],
  ['bridge_cafile /ca\nbridge_capath /cas', '5:1: bridge_capath: not carried over'],
  ['bridge_protocol_version mqttv50', '4:1: bridge_protocol_version: does not fall back'],
])('a bridge with "%s" is reported with its line', (line, text) => {
  expect(converted(`${BRIDGE}${line}\n`).err).toContain(text);
});

test.each([
  ['192.0.2.1', '', true],
  ['192.0.2.1', 'bridge_insecure true', false],
  ['far.test', '', false],
])('TLS to %s with "%s" is reported for its stricter check of names: %s', (host, line, reported) => {
  const { err } = converted(`${BRIDGE.replace('far.test', host)}bridge_cafile /ca\n${line}\n`);
  expect(err.includes('2:1: address: the certificate must have')).toBe(reported);
});

test('a narrower topic line keeps its QoS under the prefix of an earlier one', () => {
  const { load } = converted(`${BRIDGE}topic # out 0 "" site/\ntopic alarm/# out 2\n`);
  const forwards = [
    { localTopic: 'alarm/#', remoteTopic: 'site/alarm/#', maxQos: 2 },
    { localTopic: '#', remoteTopic: 'site/#', maxQos: 0 },
  ];
  expect(load().config.bridges.mqtt).toMatchObject([{ firstMatch: true, forwards }]);
});

test.each([
  [1, 1],
  [100, 0],
])('max_inflight_messages %i gives a converted bridge max_inflight %i', (given, maxInflight) => {
  const { load } = converted(`max_inflight_messages ${given}\n${BRIDGE}`);
  expect(load().config.bridges.mqtt).toMatchObject([{ maxInflight }]);
});

test('a converted 5.0 bridge subscribes with Retain As Published', () => {
  const [bridge] = converted(`${BRIDGE}bridge_protocol_version mqttv50\n`).load().config.bridges.mqtt;
  expect(bridge.subscription[0].retainAsPublished).toBe(true);
});

test('ciphers_tls1.3 alone leaves TLS 1.2 its default suites', () => {
  const text = 'listener 8883\ncertfile /c\nkeyfile /k\nciphers_tls1.3 TLS_AES_128_GCM_SHA256\n';
  expect(converted(text).load().config.listeners[0].tls?.ciphers).toMatch(/^TLS_AES_128_GCM_SHA256:ECDHE/);
});

test.each(['bind_address ::1', 'log_timestamp_format [%H:%M]'])('a mosquitto file with "%s" is recognized', (line) => {
  expect(converted(`port 2000\n${line}\n`, 'other.conf').load().config.listeners[0].port).toBe(2000);
});
