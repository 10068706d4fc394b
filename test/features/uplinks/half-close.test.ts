// A remote broker that ends only its own direction: src/features/uplinks/line/connection.ts.
import { expect, test } from 'vitest';
import { MqttBench } from '../../harness/mqtt-remote.ts';
import { settled } from '../../harness/proxy-parts.ts';

test('a bridge stops forwarding as soon as the remote broker has sent its last byte', async () => {
  const bench = new MqttBench();
  bench.bridge.take();
  await bench.bridge.start();
  const call = await bench.connected();
  call.halfClose();
  await settled();
  expect(bench.bridge.status().state).not.toBe('connected');
});
