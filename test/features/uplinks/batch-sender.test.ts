// The sender of batches against a scripted remote, at moments that whole gateways reach only by chance.
import { expect, onTestFinished, test, vi } from 'vitest';
import { BatchEncoder } from '../../../src/core/mqtt/codec/batch.ts';
import { MqttBench, mqttForward } from '../../harness/mqtt-remote.ts';

test('once the disk works again, no message passes those of QoS 2 that waited for it', async () => {
  const batch = { topic: 'batches/a', maxDelayMs: 0, maxSize: 65_536 };
  const bench = new MqttBench({ batch, forwards: [mqttForward('up/#')] }, [], true);
  const add = vi.spyOn(BatchEncoder.prototype, 'add');
  const packed = () => add.mock.calls.map(([{ topic }]) => topic);
  onTestFinished(async () => {
    add.mockRestore();
    await Promise.all([bench.bridge.stop(0, false), bench.run(100)]);
  });
  bench.bridge.take();
  void bench.bridge.start();
  await bench.connected();

  Object.assign(bench.spool, { slow: true });
  bench.publish('up/first', '', 2);
  Object.assign(bench.spool, { diskFault: 'disk I/O error' });
  await bench.run(100);
  bench.spool.commit();
  add.mockClear();
  await bench.run(100);
  expect(packed()).toEqual([]);

  Object.assign(bench.spool, { slow: false, diskFault: null });
  // The dispatcher offers the next message before the sender has looked at the disk, as after a read from the store.
  const { sender } = bench.bridge;
  vi.spyOn(sender, 'pump').mockImplementationOnce(() => sender.dispatcher.pump());
  bench.publish('up/second', '', 2);
  await bench.run(2000);
  expect(packed()).toEqual(['up/first', 'up/second']);
});
