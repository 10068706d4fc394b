// The test of an uplink with settings that are not the box's, as from an old copy of its file. The remote gives one
// session to all logins of a user, so the test meets the box's session.
import type { IPublishPacket } from 'mqtt-packet';
import { describe, expect, onTestFinished, test } from 'vitest';
import { probeMqttBridge } from '../../../src/features/connection-test/probe.ts';
import { readMqttBridge } from '../../../src/gateway/config/documents.ts';
import { mqttBridgeOptions } from '../../../src/gateway/options.ts';
import { TestClient } from '../../harness/client.ts';
import { testGateway } from '../../harness/gateway.ts';
import { Mosquitto, programPath } from '../../harness/mosquitto.ts';
import { until } from '../../harness/wait.ts';

async function ownHub(more = ''): Promise<number> {
  const hub = await testGateway(`listeners.tcp { bind = "127.0.0.1:0", use_username_as_clientid = true }
    auth.password { plant = pw-plant, backend = pw-backend, clock = pw-clock }, ${more}`);
  onTestFinished(() => hub.stop());
  return hub.port;
}

async function mosquitto(): Promise<number> {
  const hub = await Mosquitto.start(['allow_anonymous true', 'use_username_as_clientid true']);
  onTestFinished(() => hub.stop());
  return hub.port;
}

const COPIES: readonly object[] = [
  { proto_ver: 5 },
  { proto_ver: 4 },
  { proto_ver: 3 },
  { proto_ver: 5, clean_start: false },
  { proto_ver: 5, clean_start: false, conn_properties: { session_expiry_interval: 1, maximum_packet_size: 200 } },
  { proto_ver: 5, preset: 'aws-iot' },
  { proto_ver: 5, preset: 'aws-iot', clean_start: false },
];

async function probe(port: number, copy: object): Promise<string[]> {
  const login = { server: `mqtt-tcp://127.0.0.1:${port}`, clientid: 'plant', username: 'plant', password: 'pw-plant' };
  const rules = { subscription: [{ remote_topic: 'old/#', qos: 1 }], will: { topic: 'set/will', payload: 'copy' } };
  const read = readMqttBridge('central', { ...login, ...rules, ...copy }, null);
  if (!read.ok) throw new Error(JSON.stringify(read.problems));
  const steps = await probeMqttBridge(mqttBridgeOptions(read.value), null);
  return steps.slice(1).map(({ step, outcome }) => `${step} ${outcome}`);
}

async function client(port: number, user: string, version = 5, manual = false) {
  const made = new TestClient(port, { version, manual });
  onTestFinished(() => made.destroy());
  return Object.assign(made, { connack: await made.connect(user, user, user === 'plant') });
}

/** Resolves when the remote has ended a session that has outlived the expiry of any copy. */
async function outlastExpiry(port: number, backend: TestClient): Promise<void> {
  await backend.subscribe('clock');
  const clock = new TestClient(port);
  const will = { topic: 'clock', payload: Buffer.from('over'), properties: { willDelayInterval: 2 } };
  await clock.connect('clock', 'clock', true, { will, properties: { sessionExpiryInterval: 2 } });
  clock.destroy();
  await until(() => backend.messages.length > 0);
}

describe.for([
  ['our own hub', ownHub],
  ['mosquitto', mosquitto],
] as const)('at %s', ([name, start]) => {
  describe.skipIf(name === 'mosquitto' && programPath('mosquitto') === null)('(mosquitto)', () => {
    test.for([5, 4])('a box of version %i that is off gets every command, and no other', async (version) => {
      const port = await start();
      const [box, backend] = [await client(port, 'plant', version, true), await client(port, 'backend')];
      await box.ask({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: 'set/#', qos: 2 }] });
      const commands = ['x'.repeat(1000), 'in flight', 'exactly once', 'y'.repeat(1000), 'last'];
      await backend.publish('set/pump', commands[0]);
      await backend.publish('set/pump', commands[1]);
      await until(() => box.packets.length === 2);
      await box.end();
      const once = { topic: 'set/pump', payload: commands[2], qos: 2, messageId: 99, retain: false, dup: false };
      await backend.ask({ cmd: 'publish', ...once } as IPublishPacket);
      await backend.publish('set/pump', commands[3]);
      for (const copy of COPIES) {
        expect(await probe(port, copy), JSON.stringify(copy)).toEqual(['mqtt ok', 'subscribe skipped']);
        if ('conn_properties' in copy) await outlastExpiry(port, backend);
      }
      await backend.publish('old/pump', 'not for the box');
      await backend.publish('set/pump', commands[4]);
      const back = await client(port, 'plant', version);
      expect(back.connack).toContain('present');
      await until(() => back.messages.at(-1)?.includes('last'));
      expect(back.messages.map((one) => one.slice('set/pump '.length, -2))).toEqual(commands);
    });

    test('no session is left where there was none', async () => {
      const port = await start();
      for (const copy of COPIES) {
        expect(await probe(port, copy), JSON.stringify(copy)).toEqual(['mqtt ok', 'subscribe ok']);
        const look = new TestClient(port);
        const connack = await look.connect('plant', 'plant', true, { properties: { sessionExpiryInterval: 0 } });
        expect(connack, JSON.stringify(copy)).toContain('new');
        await look.end();
      }
    });

    test.for([5, 4])('a box of version %i that is online comes back, and misses no command', async (version) => {
      const port = await start();
      const box = await testGateway(`listeners.tcp.bind = "127.0.0.1:0"
        bridges.mqtt.central { server = "mqtt-tcp://127.0.0.1:${port}", username = plant, password = pw-plant
          clientid = plant, proto_ver = ${version}, clean_start = false, conn_properties.session_expiry_interval = 3600
          subscription = [{ remote_topic = "set/#", qos = 1 }] }`);
      onTestFinished(() => box.stop());
      const [pump, backend] = [await client(box.port, 'pump'), await client(port, 'backend')];
      await pump.subscribe('set/#');
      await until(() => backend.publish('set/ready', '').then(() => pump.messages.length > 0));
      for (const copy of COPIES.slice(0, 2)) {
        await backend.publish('set/pump', 'before');
        await probe(port, copy);
        await backend.publish('set/pump', JSON.stringify(copy));
        await until(() => pump.messages.some((one) => one.includes(JSON.stringify(copy))));
      }
      const commands = pump.messages.filter((one) => one.startsWith('set/pump')).map((one) => one.split(' ')[1]);
      // QoS 1 allows a repeat of what was in flight.
      const distinct = commands.filter((one, i) => one !== commands[i - 1]);
      expect(distinct).toEqual(['before', '{"proto_ver":5}', 'before', '{"proto_ver":4}']);
    });
  });
});

test.for([5, 4])('a full hub of version %i fails only a bridge that needs a stored session', async (proto_ver) => {
  const port = await ownHub('mqtt.max_sessions = 1');
  await client(port, 'backend');
  expect(await probe(port, { proto_ver, clean_start: true })).toEqual(['mqtt warning']);
  expect(await probe(port, { proto_ver })).toEqual(['mqtt failed']);
});
