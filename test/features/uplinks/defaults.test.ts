// What the defaults of a bridge, MQTT 5 and a kept session, must not cost: doubled or outdated commands, rate, delay.
import { expect, onTestFinished, test } from 'vitest';
import type { LocalReceiver } from '../../../src/core/broker/broker.ts';
import { encodePacket } from '../../../src/core/mqtt/codec/packet.ts';
import { encodePublish } from '../../../src/core/mqtt/codec/publish.ts';
import { PINGREQ, PINGRESP, PUBACK, PUBLISH } from '../../../src/core/mqtt/packet-type.ts';
import { NOT_AUTHORIZED } from '../../../src/core/mqtt/reason.ts';
import { sameConnection } from '../../../src/features/uplinks/line/connect.ts';
import type { MqttBridgeOptions } from '../../../src/features/uplinks/options.ts';
import { TestClient } from '../../harness/client.ts';
import { config, load } from '../../harness/config-files.ts';
import { tempFolder } from '../../harness/folders.ts';
import {
  MqttBench,
  mqttForward,
  mqttOptions,
  mqttSubscription,
  type Received,
  type RemoteCall,
} from '../../harness/mqtt-remote.ts';
import { bridgeConf, clientAt, gatewayOf, LISTENER, UP, UplinkLine, untilSubscribed } from '../../harness/uplinks.ts';

function bench(options: Partial<MqttBridgeOptions>): MqttBench {
  const b = new MqttBench({ protoVer: null, maxSendQueueLen: null, ...options });
  b.bridge.take();
  void b.bridge.start();
  onTestFinished(async () => void (await Promise.all([b.bridge.stop(0, false), b.clock.advanceAsync(10)])));
  return b;
}

test.each([
  ['subscription = [{ remote_topic = a }]', false, true],
  ['subscription = [{ remote_topic = a }, { remote_topic = "$share/g/a" }]', true, undefined],
  ['subscription = [{ remote_topic = "$exclusive/a" }]', true, undefined],
  ['clean_start = false, subscription = [{ remote_topic = "$share/g/a" }]', false, undefined],
  ['preset = nats', false, undefined],
  ['hybrid_bridging = true, hybrid_servers = ["mqtt-tcp://b:1"]', true, undefined],
  ['hybrid_servers = ["mqtt-tcp://b:1"]', false, true],
])('with a clientid and %s, clean start is %s', (keys, clean, implied) => {
  const [bridge] = config(`bridges.mqtt.up { server = "mqtt-tcp://a:1", clientid = a, ${keys} }`).bridges.mqtt;
  expect([bridge.cleanStart, bridge.impliedSession]).toEqual([clean, implied]);
});

test.each([
  ['clientid = a', '', ['qos']],
  ['clean_start = false', '', ['qos']],
  ['clientid = a', 'qos = 0', []],
  ['clientid = a, clean_start = true', '', []],
  ['clientid = a, enable = false, proto_ver = 4', '', []],
  ['clientid = a, proto_ver = 5, conn_properties.session_expiry_interval = 0', '', []],
  ['', '', []],
  ['proto_ver = 3', '', ['retain']],
  ['proto_ver = 4, clientid = a', '', ['qos', 'retain']],
  ['preset = nats', 'qos = 1', ['retain']],
  ['preset = rabbitmq', 'qos = 1, retain = false', []],
  ['preset = rabbitmq, proto_ver = 5', 'qos = 1', []],
])('with %j and the rule %j, check advises %j', (keys, rule, advised) => {
  const bridge = `server = "mqtt-tcp://a:1", subscription = [{ remote_topic = a, ${rule} }], ${keys}`;
  const named = load(`bridges.mqtt.up { ${bridge} }`).warnings.filter(({ key }) => key.includes('subscription'));
  expect(named.map(({ key }) => key)).toEqual(advised.map((key) => `bridges.mqtt.up.subscription[0].${key}`));
});

test('no message overtakes one for which a hub had no room', async () => {
  const hub = await gatewayOf(LISTENER);
  const got: number[] = [];
  let offered = 0;
  const receiver: LocalReceiver = {
    refusal: () => (++offered === 30 ? 'overflow' : null),
    receive: (publication) => void got.push(Number(publication.payload())),
  };
  hub.gateway.broker
    .attach({ clientId: 'reader', username: null, kind: 'api', bridge: null, trusted: true })
    .subscribe({ topicFilter: 'up/n', qos: 1, receiver, retainHandling: 2 });
  const line = await UplinkLine.to(hub.port);
  line.down = true;
  const edge = await gatewayOf(bridgeConf(line.port, `clientid = edge, forwards = [${UP}]`));
  const device = await clientAt(edge.port);
  const numbers = Array.from({ length: 100 }, (_, i) => i);
  for (const n of numbers) await device.publish('up/n', String(n));
  line.down = false;
  await expect.poll(() => got.length, { timeout: 20_000 }).toBeGreaterThanOrEqual(numbers.length);
  expect([...new Set(got)]).toEqual(numbers);
});

test.each(['[]', '""', '{}'])('with a clientid, clean_start = %s is still an error', (value) => {
  const conf = `bridges.mqtt.up { server = "mqtt-tcp://a:1", clientid = a, clean_start = ${value} }`;
  expect(() => config(conf)).toThrow('clean_start');
});

test.each([
  ['', false],
  ['subscription = [{ remote_topic = down, qos = 1 }]', true],
  ['transparent = true', true],
  ['clean_start = false', true],
])('after the stop of a bridge with %j, a session is left at the hub: %s', async (keys, isLeft) => {
  const hub = await gatewayOf(LISTENER);
  const edge = await gatewayOf(bridgeConf(hub.port, `clientid = edge, forwards = [${UP}]\n${keys}`));
  await untilSubscribed(edge.port, hub.port);
  await edge.stop();
  const successor = new TestClient(hub.port, { version: 5 });
  onTestFinished(() => successor.destroy());
  expect(await successor.connect('edge', null, true)).toMatch(isLeft ? /^0 present/ : /^0 new/);
});

test.each([
  ['', false, ['new']],
  ['proto_ver = 4', false, ['new']],
  ['', true, ['new']],
  ['clean_start = false', false, ['new', 'old']],
])('with %j (store: %s), the remote has the filters %j after an edit and a restart', async (keys, stores, filters) => {
  const hub = await gatewayOf(LISTENER);
  const store = stores ? `persistence.path = "${tempFolder()}/t.db"` : '';
  for (const filter of ['old', 'new']) {
    const rules = `forwards = [${UP}], subscription = [{ remote_topic = ${filter}, qos = 1 }]`;
    const edge = await gatewayOf(bridgeConf(hub.port, `clientid = edge, ${keys}\n${rules}`, store));
    await untilSubscribed(edge.port, hub.port);
    await edge.stop();
  }
  expect([...hub.gateway.broker.subscriptions('edge')].map(({ topicFilter }) => topicFilter).toSorted()).toEqual(
    filters,
  );
});

test('writing out the default of clean_start costs no reconnect', () => {
  const written = mqttOptions({ cleanStart: false });
  expect(sameConnection({ ...written, impliedSession: true }, written)).toBe(true);
});

test('with a store, a command that comes while the gateway is stopped arrives', async () => {
  const hub = await gatewayOf(LISTENER);
  const rules = `clientid = edge, forwards = [${UP}], subscription = [{ remote_topic = cmd, qos = 1, retain = true }]`;
  const conf = bridgeConf(hub.port, rules, `persistence.path = "${tempFolder()}/t.db"`);
  const before = await gatewayOf(conf);
  await untilSubscribed(before.port, hub.port);
  await before.stop();
  await (await clientAt(hub.port)).publish('cmd', 'on');
  const after = await gatewayOf(conf);
  await expect.poll(() => [...after.gateway.broker.retained('cmd')].length).toBe(1);
});

// A digit is a retained value and a letter is a command; "!" adds DUP, and "|" is the answer to the bridge's ping.
test.each([
  ['mosquitto', '1 2 3 | 3 4', '1 2 3 4'],
  ['NanoMQ', '| 3 4 1! 2! 3!', '3 4'],
  ['a value that is published again', '3 3 | 3 3', '3 3 3'],
  ['a value that has changed at QoS 0', '1 | 2 1', '1 2 1'],
  ['values that were in flight', '1! 2! 3 | 3', '1 2 3'],
  ['commands', 'a | a 4 b!', 'a a 4 b'],
])('after an outage (%s), %j is published as %j', async (_, sent, published) => {
  const rule = mqttSubscription('set', '', { retainAsPublished: true, stored: true });
  const b = bench({ cleanStart: false, impliedSession: true, subscription: [rule] });
  (await b.connected()).drop();
  await b.run(500);
  const call = await b.connected(null, true);
  await call.packet(PINGREQ);
  const words = sent.split(' ');
  for (const [index, word] of words.entries()) {
    const flags = { retain: /\d/.test(word), dup: word.endsWith('!'), packetId: index + 1, properties: null };
    if (word === '|') call.send(encodePacket(5, { type: PINGRESP }));
    else call.send(encodePublish(5, { topic: 'set', payload: Buffer.from(word[0]), qos: 1, ...flags }));
  }
  await b.run(100);
  expect(call.drain().packets.filter(({ type }) => type === PUBACK).length).toBe(words.length - 1);
  expect(b.broker.published.map(({ payload }) => String(payload)).join(' ')).toBe(published);
});

/** A remote like mosquitto, 100 ms away, that denies the topics below "denied". */
function distant(b: MqttBench): { versions: number[]; taken: string[] } {
  const seen = { versions: [] as number[], taken: [] as string[] };
  const later = (then: () => void): void => void b.clock.after(100, then);
  b.onCall = (call: RemoteCall) => {
    seen.versions.push(call.version);
    call.script = (packet) => {
      if (packet.type === PINGREQ) later(() => call.send(encodePacket(call.version, { type: PINGRESP })));
      if (packet.type !== PUBLISH) return;
      const { topic, payload, packetId, qos } = packet as Received;
      const isDenied = topic.startsWith('denied');
      if (!isDenied) seen.taken.push(payload);
      if (qos > 0) later(() => call.ack(PUBACK, packetId, isDenied ? NOT_AUTHORIZED : 0));
    };
    later(() => call.accept(call.version === 5 ? { receiveMaximum: 20 } : null));
  };
  return seen;
}

/** Publishes for ten seconds, one in ten at QoS 0. Returns the payloads. */
async function stream(b: MqttBench, perSecond: number): Promise<string[]> {
  const sent: string[] = [];
  for (let step = 0; step < 200; step++) {
    for (let n = 0; n < perSecond / 20; n++) {
      b.publish('up', String(sent.length), sent.length % 10 === 9 ? 0 : 1);
      sent.push(String(sent.length));
    }
    await b.run(50, 10);
  }
  return sent;
}

const ALL = { forwards: [mqttForward('#')] };

test.each([
  ['the window suffices', {}, 100],
  ['the window is too small', {}, 400],
  ['proto_ver is written', { protoVer: 5 }, 400],
] as const)('the bridge stays with MQTT 5 if %s', async (_, options, perSecond) => {
  const b = bench({ ...ALL, ...options });
  const { versions, taken } = distant(b);
  await b.run(3000);
  const sent = await stream(b, perSecond);
  await b.run(10_000);
  expect([versions, taken]).toEqual([[5], sent]);
  expect(b.lines.filter(({ id }) => id === 'MQB-WINDOW').length).toBe(Number(perSecond > 200));
});

test('denied topics do not delay an alarm, and are kept', async () => {
  const b = bench(ALL);
  const { taken } = distant(b);
  await b.run(500);
  for (const alarm of ['1', '2', '3']) {
    for (let second = 0; second < 10; second++) {
      for (let n = 0; n < 20; n++) b.publish(`denied/${n}`, '', 1);
      await b.run(1000);
    }
    b.publish('alarm', alarm, 1);
    await b.run(400);
    expect(taken.at(-1)).toBe(alarm);
  }
  expect(b.queue.depth + (b.queue.deadLetters?.length ?? 0)).toBe(600);
});
