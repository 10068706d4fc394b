// The presets of MQTT bridges: their defaults, the topics they take, SAS tokens, and NanoMQ's blocks that map to them.
import { describe, expect, test } from 'vitest';
import { DISCONNECT } from '../../../src/core/mqtt/packet-type.ts';
import { connectPacket } from '../../../src/features/uplinks/line/connect.ts';
import { remoteNotification } from '../../../src/features/uplinks/line/notifications.ts';
import { credentialsOf, dialectOf } from '../../../src/features/uplinks/line/presets.ts';
import { config, problems, warnings } from '../../harness/config-files.ts';
import { MqttBench, mqttForward, mqttOptions, PUBACK } from '../../harness/mqtt-remote.ts';

const KEY = 'MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=';
const HUB = { preset: 'azure-iot-hub', sas: { key: KEY, policy: null, lifetimeMs: 3_600_000 } } as const;

test('a preset supplies defaults, and keys that are set take precedence', () => {
  const [bridge] = config('bridges.mqtt.a { preset = aws-iot, server = "mqtts://h", proto_ver = 4 }').bridges.mqtt;
  expect(bridge).toMatchObject({ protoVer: 4, maxQos: 1, maxPacketSize: 131_072, maxMessageRate: 90 });
});

test.each([
  ['rabbitmq', 'set/#', true, 1],
  ['rabbitmq', 'set/+/pump', true, 1],
  ['rabbitmq', 'set/pump', true, 0],
  ['rabbitmq', 'set/#', false, 0],
  ['nats', 'set/#', true, 0],
])('with preset = %s, a rule for %s with retain = %s gets %i warnings', (preset, filter, retain, count) => {
  const rule = `{ remote_topic = "${filter}", qos = 1, retain = ${retain} }`;
  const found = warnings(`bridges.mqtt.a { server = "mqtts://h", preset = ${preset}, subscription = [${rule}] }`);
  expect(found).toEqual(Array(count).fill(expect.stringMatching(/remote_topic: RabbitMQ sends no retained value/)));
});

function bridgeWith(keys: string) {
  return { ...config(`bridges.mqtt.a { server = "mqtts://h", ${keys} }`).bridges.mqtt[0], type: 'mqtt' as const };
}

test.each([
  ['clientid = d', false, 3600],
  ['clientid = d, clean_start = false', false, 3600],
  ['clientid = d, conn_properties { session_expiry_interval = 60 }', false, 60],
  ['clientid = d, clean_start = on', true, undefined],
  ['username = u', true, undefined],
])('a preset with %s has clean start %s and the expiry %s', (keys, clean, expiry) => {
  const { cleanStart, properties } = connectPacket(bridgeWith(`preset = aws-iot, ${keys}`), 'd', 1000, {
    version: 5,
    bridgeBit: false,
  });
  expect([cleanStart, properties?.sessionExpiryInterval]).toEqual([clean, expiry]);
});

test.each([
  ['azure-iot-hub', 'notifications {}', 'devices/d/messages/events/topic=%24SYS%2Fbroker%2Fconnection%2Fd%2Fstate'],
  ['azure-iot-hub', 'notifications.topic = up', 'devices/d/messages/events/topic=up'],
  ['aws-iot', 'notifications {}', undefined],
  ['aws-iot', 'notifications.topic = "$state"', undefined],
  ['aws-iot', 'notifications.topic = up', 'up'],
  ['azure-event-grid', 'notifications {}', undefined],
  ['nats', 'notifications.topic = "a b"', undefined],
  ['rabbitmq', 'notifications {}', '$SYS/broker/connection/d/state'],
])('%s with %s sends its state and its will to %s', (preset, keys, topic) => {
  const options = bridgeWith(`preset = ${preset}, clientid = d, ${keys}`);
  const { will } = connectPacket(options, 'd', 1000, { version: 5, bridgeBit: false });
  expect([remoteNotification(options, 'd', true)?.topic, will?.topicName]).toEqual([topic, topic]);
});

test.each([
  ['azure-iot-hub', 'gone', { topicName: 'devices/d/messages/events/topic=gone', qos: 1 }, 0],
  ['aws-iot', 'gone', { topicName: 'gone', qos: 1 }, 0],
  ['aws-iot', '$gone', null, 1],
])('%s adapts a will to %s, or leaves it out with a warning', async (preset, topic, will, warnings) => {
  const b = new MqttBench(bridgeWith(`preset = ${preset}, clientid = d, will { topic = "${topic}", qos = 2 }`));
  b.bridge.take();
  await b.bridge.start();
  expect((await b.call()).connect).toMatchObject({ will });
  expect(b.lines.filter(({ id }) => id === 'MQB-REFUSED')).toHaveLength(warnings);
});

test.each([
  ['a/b/c/d/e/f/g/h', true],
  ['a/b/c/d/e/f/g/h/i', false],
  ['$aws/rules/r/a/b/c/d/e/f/g/h', true],
  ['$SYS/a', false],
  ['ä'.repeat(128), true],
  ['ä'.repeat(129), false],
])('aws-iot judges the topic %s', (topic, taken) => {
  expect(dialectOf({ preset: 'aws-iot' }).objection(topic) === null).toBe(taken);
});

describe('azure-iot-hub', () => {
  test.each([
    ['d', 'a/b', 'devices/d/messages/events/topic=a%2Fb'],
    ['d', 'devices/d/messages/events/k=v', 'devices/d/messages/events/k=v'],
    ['d', '$iothub/twin/GET/?$rid=1', '$iothub/twin/GET/?$rid=1'],
    ['d/m', 'a', 'devices/d/modules/m/messages/events/topic=a'],
  ])('as %s sends %s to %s', (clientId, mapped, topic) => {
    expect(dialectOf(HUB).topic(mapped, clientId)).toBe(topic);
  });

  test('makes user name and token', () => {
    // The signature is that of `openssl dgst -sha256 -mac HMAC` over the resource, a line feed and the expiry.
    expect(credentialsOf(mqttOptions(HUB), 'mqtts://hub.test', 1_700_000_000_000)).toMatchObject({
      username: 'hub.test/gw/?api-version=2021-04-12',
      password:
        'SharedAccessSignature sr=hub.test%2Fdevices%2Fgw&sig=W%2Bj5kef%2FiX1vnCZYo%2FF9fiOjDs0TNOCTXLyUWmOotzk%3D&se=1700003600',
    });
  });

  test('connects with a new token before the old one runs out, once nothing is in flight', async () => {
    const b = new MqttBench({
      ...HUB,
      sas: { ...HUB.sas, lifetimeMs: 100_000 },
      keepaliveMs: 0,
      forwards: [mqttForward('#')],
    });
    b.bridge.take();
    await b.bridge.start();
    const first = await b.connected();
    await b.run(84_500, 500);
    b.publish('a', 'in flight', 1);
    await b.run(1000);
    b.publish('a', 'waits', 1);
    first.ack(PUBACK, (await first.publish()).packetId);
    await b.run(1000);
    expect(first.drain()).toMatchObject({ publishes: [], packets: [{ type: DISCONNECT }] });
    const second = await b.call();
    second.accept();
    expect(await second.texts(1)).toEqual(['waits']);
    expect(second.connect.password).not.toEqual(first.connect.password);
    expect(b.lines.filter(({ id }) => id === 'MQB-STATE')).toHaveLength(1);
  });

  test.each([
    ['preset = azure-iot-hub', 'clientid'],
    [`sas.key = "${KEY}"`, 'sas'],
    ['preset = azure-iot-hub, clientid = d, sas.key = "HostName=h;DeviceId=d"', 'sas.key'],
  ])('refuses %s', (keys, key) => {
    expect(problems(`bridges.mqtt.a { server = "mqtts://h", ${keys} }`)).toEqual([
      expect.stringContaining(`a.${key}:`),
    ]);
  });
});

describe("NanoMQ's", () => {
  test('bridges.aws is a bridge with the preset aws-iot', () => {
    const { mqtt } = config(`bridges.mqtt.c1.server = "mqtt://h"
      bridges.aws.c1 { server = "a.test:8883", proto_ver = 4, forwards = [ { local_topic = a, remote_topic = b } ] }`).bridges;
    expect(mqtt[1]).toMatchObject({
      name: 'aws-c1',
      preset: 'aws-iot',
      server: 'tls+mqtt-tcp://a.test:8883',
      protoVer: 4,
    });
  });

  test.each([
    ['disk_cache_size = 500, mounted_file_path = "/data/"', 500, '/data/tidegate.db'],
    ['', 102_400, './tidegate.db'],
    ['disk_cache_size = 0', null, ''],
    ['enable = false', null, ''],
  ])('cache { %s } sets the limit of the queues and the store', (keys, maxCount, path) => {
    const { bridges, persistence } = config(`bridges.mqtt { up.server = "mqtt://h", cache { ${keys} } }`);
    expect([bridges.mqtt[0].queue.maxCount, persistence.path]).toEqual([maxCount, path]);
  });
});
