// What is left when an MQTT bridge stops or loses its connection.
import { expect, test, vi } from 'vitest';
import { MqttBench, mqttForward } from '../../harness/mqtt-remote.ts';

async function started(): Promise<MqttBench> {
  const b = new MqttBench({ forwards: [mqttForward('up/#')] }, [], true);
  b.bridge.take();
  await b.bridge.start();
  return b;
}

test('a connection that is established after the stop is closed', async () => {
  const b = new MqttBench();
  const closed = new Promise((resolve) => {
    b.onDial = (connection) => connection.onClose(resolve);
  });
  await Promise.all([b.bridge.start(), b.bridge.stop(0, false), b.clock.advanceAsync(10)]);
  await expect(closed).resolves.toMatchObject({ by: 'us' });
});

test('a stop logs how many messages are still queued', async () => {
  const b = await started();
  for (const payload of ['1', '2']) b.publish('up/a', payload, 1);
  await Promise.all([b.bridge.stop(0, false), b.clock.advanceAsync(10)]);
  expect(b.lines.at(-1)).toMatchObject({ id: 'MQB-STATE', fields: { state: 'stopped', queued: 2 } });
});

test('the error of an idle connection that is lost blames no message', async () => {
  const b = await started();
  (await b.connected()).drop();
  await b.state('retrying');
  expect(b.bridge.status().lastError).toMatch(/^[^;]+$/);
});

test('QoS 0 messages pass the queue by while the bridge is connected', async () => {
  const b = await started();
  const call = await b.connected();
  const append = vi.spyOn(b.queue, 'append');
  b.publish('up/a', 'live', 0);
  expect([await call.texts(1), append.mock.calls]).toEqual([['live'], []]);
});

test('a SUBACK with the packet id of a message does not acknowledge it', async () => {
  const b = await started();
  const call = await b.connected();
  b.publish('up/a', 'open', 1);
  const { packetId } = await call.publish();
  call.send(Buffer.of(0x90, 3, packetId >> 8, packetId & 255, 0));
  await b.run(100);
  expect([call.closed, b.outbox.length, call.drain().packets]).toEqual([false, 1, []]);
});
