// When a bridge pings its remote, and when it gives a connection up.
import { expect, test } from 'vitest';
import type { Connection } from '../../../src/core/transport/transport.ts';
import { KeepAlive } from '../../../src/features/uplinks/line/keep-alive.ts';
import { MqttBench, mqttForward } from '../../harness/mqtt-remote.ts';

test('a remote that answers pings but acknowledges nothing is pinged once an interval', () => {
  const keepAlive = new KeepAlive({ intervalMs: 0, progressMs: 1000, answerMs: 500, timeoutScale: { timeouts: 0 } }, 0);
  const pings: number[] = [];
  for (let nowMs = 100; nowMs <= 3500; nowMs += 100) {
    if (keepAlive.poll(nowMs, true, 0) !== 'ping') continue;
    pings.push(nowMs);
    keepAlive.heard = true;
  }
  expect(pings).toEqual([1000, 2000, 3000]);
});

test('a full send buffer that does not drain is no sign of life', async () => {
  const b = new MqttBench({ forwards: [mqttForward('up/#')], keepaliveMs: 2000, cancelTimeoutMs: 1000 });
  const lines: Connection[] = [];
  b.onDial = (connection) => lines.push(connection);
  b.bridge.take();
  await b.bridge.start();
  const call = await b.connected();
  lines[0].write = () => {};
  b.publish('up/a', 'stuck', 1);
  await b.run(20_000, 250);
  expect(call.closed).toBe(true);
});
