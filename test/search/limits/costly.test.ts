// Messages that take long because they are large (a schema, a rule, Sparkplug): their sender yields to other clients.
import { connectAsync } from 'mqtt';
import { expect, onTestFinished, test } from 'vitest';
import { processCpuMs } from '../../../src/core/base/clock.ts';
import { testGateway } from '../../harness/gateway.ts';

const COUNT = 40;

test.each([9000, 150_000])('few costly messages of %i bytes are handled in one round of the loop', async (bytes) => {
  const { gateway, port, stop } = await testGateway();
  onTestFinished(stop);
  const rounds: number[] = [];
  let inRound = 0;
  const endRound = (): void => {
    rounds.push(inRound);
    inRound = 0;
  };
  const receive = (): void => {
    if (inRound++ === 0) setImmediate(endRound);
    for (
      const endMs = processCpuMs() + 5, wallMs = performance.now() + 5;
      processCpuMs() < endMs || performance.now() < wallMs;
    );
  };
  const local = gateway.broker.attach({ clientId: 'costly', username: null, kind: 'api', bridge: null, trusted: true });
  local.subscribe({ topicFilter: 't', qos: 0, receiver: { receive }, retainHandling: 2 });
  const client = await connectAsync(`mqtt://127.0.0.1:${port}`, { reconnectPeriod: 0 });
  await Promise.all(Array.from({ length: COUNT }, () => client.publishAsync('t', Buffer.alloc(bytes), { qos: 1 })));
  await client.endAsync();
  expect(Math.max(...rounds)).toBeLessThanOrEqual(6);
});
