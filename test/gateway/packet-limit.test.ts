// paho refuses a CONNACK whose Maximum Packet Size is above 268,435,455, although MQTT allows five bytes more.
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { connectAsync } from 'mqtt';
import { expect, onTestFinished, test } from 'vitest';
import { CONNACK } from '../../src/core/mqtt/packet-type.ts';
import { mergeConnacks } from '../../src/features/proxy/topics/greeting.ts';
import { testGateway } from '../harness/gateway.ts';

test.each([
  [268_435_454, 268_435_454],
  [256 << 20, 268_435_455],
  [268_435_460, 268_435_455],
])('the broker and the proxy announce a limit of %i bytes as %i', async (limit, announced) => {
  const running = await testGateway(
    `listeners.tcp.bind = "127.0.0.1:0", persistence.enable = false, mqtt.max_packet_size = ${limit}B`,
  );
  onTestFinished(() => running.stop());
  const client = await connectAsync(`mqtt://127.0.0.1:${running.port}`, { protocolVersion: 5 });
  onTestFinished(() => client.endAsync(true));
  const merged = mergeConnacks(
    { type: CONNACK, sessionPresent: false, reasonCode: 0, properties: null },
    [],
    [],
    limit,
  );
  expect(client.serverProperties?.maximumPacketSize).toBe(announced);
  expect(merged.properties?.maximumPacketSize).toBe(announced);
});

test('a bridge announces no more to its remote', async () => {
  const remote = createServer((socket) => socket.once('data', (bytes) => remote.emit('packet', bytes) && socket.end()));
  onTestFinished(() => void remote.close());
  await once(remote.listen(0, '127.0.0.1'), 'listening');
  const connect = once(remote, 'packet');
  const running = await testGateway(`listeners.tcp.bind = "127.0.0.1:0", persistence.enable = false
    mqtt.max_packet_size = 256MB
    bridges.mqtt.up { server = "mqtt-tcp://127.0.0.1:${(remote.address() as AddressInfo).port}", proto_ver = 5 }`);
  onTestFinished(() => running.stop());
  // 0x27 is the property Maximum Packet Size.
  expect((await connect)[0].toString('hex')).toContain('270fffffff');
});
