// QoS 0 and conflated messages on an uplink whose line is full: src/features/uplinks/outgoing/overload.ts and the
// queue's backlog.
import { expect, test } from 'vitest';
import { encodePacket } from '../../../src/core/mqtt/codec/packet.ts';
import { PINGREQ, PINGRESP, PUBLISH } from '../../../src/core/mqtt/packet-type.ts';
import type { MqttBridgeOptions } from '../../../src/features/uplinks/options.ts';
import { MqttBench, mqttForward, PUBACK, type Received, type Spooled } from '../../harness/mqtt-remote.ts';
import { untilCount } from '../../harness/wait.ts';

const PICTURE = 'x'.repeat(200_000);

function uplink(options: Partial<MqttBridgeOptions>, restored: readonly Spooled[] = []) {
  const b = new MqttBench({ forwards: [mqttForward('#')], maxSendQueueLen: null, ...options }, restored, true);
  const got: Received[] = [];
  b.bridge.take();
  return {
    b,
    got,
    /** The remote reads only while the test awaits something. */
    async connect(): Promise<void> {
      void b.bridge.start();
      const call = await b.call();
      call.pongs = true;
      call.script = (packet) => {
        if (packet.type !== PUBLISH) return;
        const message = packet as Received;
        got.push(message);
        if (message.qos === 1) call.ack(PUBACK, message.packetId);
      };
      call.accept();
      await b.state('connected');
    },
    async drain(): Promise<void> {
      do await b.run(50);
      while (b.outbox.length > 0);
      await b.run(200);
    },
  };
}

test('a line that catches up after an outage loses no QoS 0, although it is full', async () => {
  const { b, got, connect, drain } = uplink({ retryQos0: true });
  for (let i = 0; i < 60; i++) b.publish('cam', PICTURE);
  await connect();
  // Each arrives after at least one has left, and together they are twice the backlog's size.
  for (let i = 0; i < 40; i++) {
    const before = got.length;
    while (got.length === before) await b.run(1);
    b.publish('cam', PICTURE);
  }
  await drain();
  expect([got.length, b.dropped('slow')]).toEqual([100, 0]);
});

test('a burst of 20 MB that has ended waits whole for a slow line, while readings go on', async () => {
  const { b, got, connect, drain } = uplink({ maxByteRate: 500_000 });
  await connect();
  for (let i = 0; i < 100; i++) b.publish('cam', PICTURE);
  for (let i = 0; i < 30; i++) {
    await b.run(1000, 100);
    b.publish('reading', String(i));
  }
  await drain();
  expect(b.dropped('slow')).toBe(0);
  await untilCount(() => got.length, 130);
});

test('an alarm with a priority waits behind one picture', async () => {
  const forwards = [mqttForward('cam'), mqttForward('alarm', '', { priority: 9 })];
  const { b, got, connect, drain } = uplink({ forwards });
  await connect();
  for (let i = 0; i < 30; i++) b.publish('cam', PICTURE);
  b.publish('alarm', 'fire');
  await drain();
  expect(got.findIndex(({ topic }) => topic === 'alarm')).toBe(1);
});

test('the newest conflated messages outlast an outage, are never stored, and have QoS 1 at most', async () => {
  const { b, got, connect, drain } = uplink({ forwards: [mqttForward('#', '', { conflate: true })] });
  const holds = ['a1', 'b1', 'a2', 'b2', 'a3'].map((text) => b.publish(text[0], text, 2));
  expect([holds.filter((hold) => hold?.open), b.spool.all]).toEqual([[], []]);
  await connect();
  await drain();
  expect(got.map(({ payload, qos }) => `${payload} ${qos}`)).toEqual(['a3 1', 'b2 1']);
  expect([b.dropped('conflated'), b.metrics.drops.lost, b.spool.all]).toEqual([3, 0, []]);
});

test('conflate goes by the remote topic, and replaces nothing that was stored before a restart', async () => {
  const rule = mqttForward('car/rx', 'id/{json:id}', { fallbackTopic: 'id/none' });
  const frames = (value: number): string[] => Array.from({ length: 10 }, (_, id) => JSON.stringify({ id, value }));
  const before = uplink({ forwards: [rule] });
  for (const frame of frames(0)) before.b.publish('car/rx', frame, 1);
  const { b, got, connect, drain } = uplink({ forwards: [{ ...rule, conflate: true }] }, before.b.spool.all);
  for (const frame of [...frames(1), 'old', ...frames(2), 'new']) b.publish('car/rx', frame, 1);
  await connect();
  await drain();
  expect(got.map(({ payload }) => payload)).toEqual([...frames(0), ...frames(2), 'new']);
});

test.each([
  [1e6, 20, 200_000, 1000],
  [1e6, 20, 5000, 1000],
  [4e6, 600, 200_000, 2000],
])(
  'a tunnel of %i B/s and %i ms stays full of messages of %i bytes, and delays alarms by %i ms at most',
  async (rate, roundTripMs, bytes, lateMs) => {
    const STEP_MS = 20;
    const forwards = [mqttForward('cam'), mqttForward('alarm', '', { priority: 9 })];
    const { b } = uplink({ forwards });
    void b.bridge.start();
    const call = await b.call();
    let freeMs = 0;
    let carried = 0;
    const delays: number[] = [];
    await b.run(roundTripMs, STEP_MS);
    const fromMs = b.clock.mono() + 6000;
    const untilMs = fromMs + 4000;
    call.script = (packet) => {
      const { topic, payload = '' } = packet as Received;
      freeMs = Math.max(freeMs, b.clock.mono()) + (payload.length * 1000) / rate;
      if (freeMs > fromMs && freeMs <= untilMs) carried += payload.length;
      if (topic === 'alarm' && Number(payload) > fromMs) delays.push(freeMs + roundTripMs / 2 - Number(payload));
      if (packet.type === PINGREQ)
        b.clock.after(freeMs + roundTripMs - b.clock.mono(), () => call.send(encodePacket(4, { type: PINGRESP })));
    };
    call.accept();
    await b.state('connected');
    for (let step = 0, sent = 0; b.clock.mono() < untilMs; step++) {
      for (; sent < (step * STEP_MS * 1.5 * rate) / 1000; sent += bytes) b.publish('cam', PICTURE.slice(0, bytes));
      if (step % 10 === 0) b.publish('alarm', String(b.clock.mono()));
      await b.run(STEP_MS, STEP_MS);
      await new Promise(setImmediate);
    }
    expect(carried / (4 * rate)).toBeGreaterThan(0.9);
    expect(delays.length).toBeGreaterThan(15);
    expect(Math.max(...delays)).toBeLessThan(lateMs);
  },
);
