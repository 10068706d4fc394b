// broker.coalesce in a whole gateway: which clients cause pauses, the default, and reloads.
import { once } from 'node:events';
import { setImmediate as endOfRound } from 'node:timers/promises';
import { connectAsync, type IClientOptions, type MqttClient } from 'mqtt';
import { expect, onTestFinished, test } from 'vitest';
import { loadConfig } from '../../src/gateway/config/load.ts';
import { createGateway } from '../../src/gateway/gateway.ts';
import { FakeClock } from '../harness/clock.ts';

const QUIET = ['listeners.tcp.bind=127.0.0.1:0', 'persistence.enable=false'];
const MESSAGES = 200;
const GAP_MS = 0.25;

async function site(...settings: string[]) {
  const clock = new FakeClock();
  const sleeps: number[] = [];
  let events = 0;
  const load = () => loadConfig({ set: [...QUIET, ...settings], env: {}, cwd: '/nonexistent' });
  // Each read is a round of its own, and nothing else wakes the loop.
  const loop = { events: () => events++, sleep: (ms: number) => void sleeps.push(ms) };
  const gateway = createGateway(load(), { log: () => {}, clock, load, relog: () => {}, loop });
  await gateway.start();
  onTestFinished(() => gateway.stop(0));
  const connect = async (options: IClientOptions = {}): Promise<MqttClient> => {
    const client = await connectAsync(`mqtt://127.0.0.1:${gateway.bound[0].port}`, { reconnectPeriod: 0, ...options });
    onTestFinished(() => void client.end(true));
    return client;
  };
  const [publisher, subscriber] = [await connect(), await connect()];
  await subscriber.subscribeAsync('t');
  /** The longest pause during a stream of messages; 0 without any. */
  const stream = async (qos: 0 | 1, between = async (): Promise<void> => {}): Promise<number> => {
    clock.advance(1000);
    sleeps.length = 0;
    for (let n = 0; n < MESSAGES; n++) {
      await Promise.all([once(subscriber as never, 'message'), publisher.publishAsync('t', 'x', { qos })]);
      await between();
      await endOfRound();
      clock.advance(GAP_MS);
    }
    return Math.max(0, ...sleeps);
  };
  return { gateway, settings, connect, stream };
}

test.each([
  [[], 0],
  [['broker.coalesce=1'], 1],
  [['broker.profile=small'], 2],
  [['broker.profile=small', 'broker.coalesce=0'], 0],
])('with %j a stream of messages is read with pauses of %d ms', async (settings, ms) => {
  const { stream } = await site(...settings);
  expect(await stream(0)).toBe(ms);
});

test('a publisher that waits for each PUBACK causes no pause', async () => {
  const { stream } = await site('broker.coalesce=2ms');
  expect(await stream(1)).toBe(0);
});

test('a subscriber that drains a backlog through a small window causes no pause, even beside a stream', async () => {
  const { connect, stream } = await site('broker.coalesce=2ms');
  const [source, reader] = [await connect(), await connect({ protocolVersion: 5, properties: { receiveMaximum: 1 } })];
  await reader.subscribeAsync('backlog', { qos: 1 });
  const nextMessage = () => new Promise<() => void>((resolve) => (reader.handleMessage = (_, ack) => resolve(ack)));
  let arrived = nextMessage();
  await Promise.all(Array.from({ length: MESSAGES + 1 }, () => source.publishAsync('backlog', 'x', { qos: 1 })));
  const acknowledge = async (): Promise<void> => {
    const ack = await arrived;
    arrived = nextMessage();
    ack();
    await arrived;
  };
  expect(await stream(0, acknowledge)).toBe(0);
});

test('a reload turns the pauses on and off, without a restart', async () => {
  const { gateway, settings, stream } = await site();
  settings.push('broker.coalesce=2ms');
  expect(await gateway.reload()).toMatchObject({ ok: true, report: { changed: ['broker'], needRestart: [] } });
  expect(await stream(0)).toBe(2);
  settings.pop();
  await gateway.reload();
  expect(await stream(0)).toBe(0);
});

test('a latency that would stall the gateway is refused', async () => {
  await expect(site('broker.coalesce=2s')).rejects.toThrow(/broker\.coalesce.*100ms/);
});
