// Blocks in forms, against the gateway's own schema and readers.
import { expect, test } from 'vitest';
import { writtenDocument } from '../../../src/gateway/config/as-written.ts';
import { documentOf, readMqttBridge, readNng } from '../../../src/gateway/config/documents.ts';
import { configKeys } from '../../../src/gateway/edits/keys.ts';
import { BlockSchema, problemsAt, problemsBeside } from '../../../src/tools/console/lib/block.ts';

const MQTT = new BlockSchema(configKeys(), 'bridges.mqtt.*.');
const nng = (type: string): BlockSchema => new BlockSchema(configKeys(), `bridges.nng.${type}.*.`);
const asSent = (document: object) => JSON.parse(JSON.stringify(document));

function readMqtt(document: object) {
  const read = readMqttBridge('a', asSent(document), null);
  if (!read.ok) throw new Error(JSON.stringify(read.problems));
  return read;
}

test('a shown bridge becomes a draft and the same bridge again, without its status', () => {
  const { tree, value } = readMqtt({
    ...{ server: 'mqtts://h', keepalive: '90s', max_send_queue_len: 50, ssl: { alpn: ['x'] }, will: { topic: 'w' } },
    conn_properties: { user_property: { 'a.b': '1' } },
    forwards: [{ local_topic: 'a', priority: 1 }],
  });
  const document = MQTT.documentOf(MQTT.draftOf({ ...documentOf('mqtt', tree), effective_clientid: 'c', rules: [] }));
  expect(Object.keys(document).filter((key) => !(key in tree))).toEqual([]);
  expect(readMqtt(document).value).toEqual(value);
});

test.each([
  { server: 'mqtts://h', notifications: {}, batch: { topic: 'b' }, forwards: [{ local_topic: 'a', priority: 0 }] },
  { server: 'mqtts://h', preset: 'aws-iot', clientid: 'd', clean_start: true, keepalive: '90s' },
  { server: 'mqtts://h', proto_ver: 5, conn_properties: { user_property: { a: '1' } }, ssl: { verify_peer: true } },
])('a form that is saved untouched sends just what was written: %j', (written) => {
  const { node, tree, masked } = readMqtt(written);
  expect(MQTT.documentOf(MQTT.draftOf(writtenDocument('mqtt', node, tree, masked)))).toEqual(written);
});

test('the written keys keep their secrets, and are all keys if the source does not fit the bridge', () => {
  const { node, tree, masked } = readMqtt({ server: 'mqtts://h', username: 'u', password: 'p' });
  expect(writtenDocument('mqtt', node, tree, masked)).toEqual({ server: 'mqtts://h', username: 'u', password: '***' });
  const other = readMqtt({ server: 'mqtts://h' }).node;
  expect(writtenDocument('mqtt', other, tree, masked)).toEqual(documentOf('mqtt', masked));
});

test('text gets the type of its key, and keys of another type of bridge are left out', () => {
  const rule = { remote_topic: '007', nng_delimiter: ' ', qos: '1', retain: 'true', rate_limit: 'x' };
  const draft = { sub_url: ' inproc://a\n\ninproc://b', 'tls.verify': false, subscription: [rule], forwards: [{}] };
  expect(nng('sub').documentOf(draft, { tls: { ca: 'c' } })).toEqual({
    sub_url: ['inproc://a', 'inproc://b'],
    tls: { ca: 'c', verify: false },
    subscription: [{ ...rule, qos: 1, retain: true }],
  });
});

test('choices and defaults are those of the schema and its presets', () => {
  expect(['pair', 'pub', 'push'].map((type) => nng(type).choices('preset').length)).toEqual([4, 2, 0]);
  expect(new BlockSchema(configKeys(), 'rules.*.').choices('to_webhook')).toEqual([]);
  expect(MQTT.choices('queue.overflow')).toEqual(['drop_oldest', 'drop_newest', 'block']);
  expect(nng('req').list('requests').defaultOf('timeout')).toBe('5s');
  expect(nng('pair').preset('neuron', 'forwards')).toEqual({ frame: 'payload', qos: '1' });
});

test.each(MQTT.choices('preset').slice(1))('choosing the preset %s gives its own values', (preset) => {
  const base = { server: 'mqtts://h', clientid: 'd', clean_start: true, max_send_queue_len: 50 };
  const before = MQTT.draftOf(documentOf('mqtt', readMqtt({ ...base, preset: 'aws-iot' }).tree));
  const chosen = MQTT.documentOf({ ...MQTT.givingWay(before, 'aws-iot', preset), preset });
  expect(readMqtt(chosen).value).toEqual(readMqtt({ ...base, preset }).value);
});

test('a preset reaches the rules, and leaves the address', () => {
  const draft = { enable: true, pair_url: 'inproc://a', mode: 'listen', forwards: [{ local_topic: 'a', qos: 0 }] };
  const chosen = nng('pair').documentOf({ ...nng('pair').givingWay(draft, undefined, 'neuron'), preset: 'neuron' });
  expect(readNng('pair', 'a', asSent(chosen), 'documented', null)).toMatchObject({
    tree: { pair_url: ['inproc://a'], mode: 'dial', forwards: [{ qos: 1 }] },
  });
});

test('problems are found at their keys', () => {
  const problems = ['/pub_url/1', '/sas', '/forwards/10/qos', '/tls/ca', ''].map((pointer) => ({
    pointer,
    message: pointer,
  }));
  expect(problemsAt(problems, 'sas.key')).toEqual([{ pointer: '', message: '/sas' }]);
  expect(problemsAt(problemsAt(problems, 'forwards'), '1')).toEqual([]);
  expect(problemsAt(problemsAt(problems, 'forwards'), '10')).toMatchObject([{ pointer: '/qos' }]);
  expect(problemsBeside(problems, ['pub_url', 'sas.key', 'forwards'])).toEqual(problems.slice(3));
});

test('a pasted path, host name or device key loses the spaces around it, and a password does not', () => {
  const pasted = { 'ssl.cacertfile': '/etc/ca.pem\n', 'ssl.servername': ' h', 'sas.key': 'a2V5 ', password: ' p ' };
  expect(MQTT.documentOf(pasted)).toEqual({
    ssl: { cacertfile: '/etc/ca.pem', servername: 'h' },
    sas: { key: 'a2V5' },
    password: ' p ',
  });
});
