// The limits of broker.profile = small.
import { connectAsync } from 'mqtt';
import { expect, onTestFinished, test } from 'vitest';
import { loadConfig } from '../../src/gateway/config/load.ts';
import { sessionLimits } from '../../src/gateway/options.ts';
import { testGateway } from '../harness/gateway.ts';
import { untilCount } from '../harness/wait.ts';

const MB = 1024 * 1024;

function limits(...set: string[]): ReturnType<typeof sessionLimits> {
  return sessionLimits(loadConfig({ set, env: {}, cwd: '/nonexistent' }).config);
}

test('a small machine has a smaller budget, and smaller buffers and queues', () => {
  const small = limits('broker.profile=small');
  expect(small.memoryBudget).toBeLessThanOrEqual(64 * MB);
  expect(small.memoryBudget).toBeGreaterThanOrEqual(16 * MB);
  expect([small.outbox.writeBuffer, small.outbox.memoryQueueBytes]).toEqual([MB / 2, 2 * MB]);
});

test('lower configured limits apply, and so does an explicit budget', () => {
  const small = limits('broker.profile=small', 'mqtt.max_mqueue_bytes=1MB', 'mqtt.memory_budget=200MB');
  expect(small.outbox.queueBytes).toBe(MB);
  expect(small.memoryBudget).toBe(200 * MB);
});

test('"unlimited" becomes a limit only in the memory of a small machine, not on its disk', () => {
  const small = limits('broker.profile=small', 'mqtt.max_mqueue_bytes=0').outbox;
  expect([small.queueBytes, small.memoryQueueBytes]).toEqual([0, 2 * MB]);
  const normal = limits('mqtt.max_mqueue_bytes=0').outbox;
  expect([normal.queueBytes, normal.memoryQueueBytes]).toEqual([0, undefined]);
});

test.for([
  ['small', true],
  ['normal', false],
] as const)('profile = %s delivers 5,000 topics, and counts only 2,000: %s', async ([profile, isCut]) => {
  const { gateway, port, stop } = await testGateway(`listeners.tcp.bind = "127.0.0.1:0", broker.profile = ${profile}`);
  onTestFinished(stop);
  const client = await connectAsync(`mqtt://127.0.0.1:${port}`, { reconnectPeriod: 0 });
  onTestFinished(() => void client.end(true));
  const got: string[] = [];
  await client.on('message', (topic) => got.push(topic)).subscribeAsync('t/#');
  const topics = Array.from({ length: 10_000 }, (_, i) => `t/${i % 5000}`);
  for (const topic of topics) client.publish(topic, '');
  await untilCount(() => got.length, topics.length);
  expect([got, [...gateway.broker.traffic!().topics].length === 2000]).toEqual([topics, isCut]);
});
