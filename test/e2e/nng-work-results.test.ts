// The results of work in a whole gateway with a store: when that is full, and when their subscriber is away.
import mqtt, { type MqttClient } from 'mqtt';
import { expect, onTestFinished, test } from 'vitest';
import { DRAFTS } from '../../src/tools/cli/init/drafts.ts';
import { tempFolder } from '../harness/folders.ts';
import { testGateway } from '../harness/gateway.ts';
import { SP_DEFAULTS, testDriver } from '../harness/sp-sockets.ts';
import { untilCount } from '../harness/wait.ts';

/** The gateway of `init worker`, and a stored subscriber of its results that is away. */
async function start(maxSize: string) {
  const folder = tempFolder();
  const conf = DRAFTS.worker.text
    .replace(':1883', ':0')
    .replace(/^http_server.*/m, '')
    .replaceAll('/tmp/', `${folder}/`)
    .replace('data/', `${folder}/`)
    .replace('max_size = 1GB', `max_size = ${maxSize}`);
  const made = await testGateway(conf);
  onTestFinished(() => made.stop());
  const client = async (options: mqtt.IClientOptions = {}): Promise<MqttClient> => {
    const one = await mqtt.connectAsync(`mqtt://127.0.0.1:${made.port}`, { reconnectPeriod: 0, ...options });
    onTestFinished(() => one.endAsync(true));
    return one;
  };
  const reader = await client({ clientId: 'reader', clean: false });
  await reader.subscribeAsync('result/#', { qos: 1 });
  await reader.endAsync();
  const { broker } = made.gateway;
  return {
    device: await client({ protocolVersion: 5 }),
    /** Starts a worker that echoes, and waits until the queue is empty. Resolves to the number of stored results. */
    work: async (): Promise<number> => {
      const socket = testDriver().open('rep0', SP_DEFAULTS);
      onTestFinished(() => socket.stop(0));
      socket.onRequest?.((bytes, from, to, answer) => answer(bytes.subarray(from, to)));
      socket.dial(`ipc://${folder}/tidegate-work.ipc`);
      await untilCount(() => broker.queues.find('nng:req:worker')?.depth, 0);
      return [...(broker.sessionQueues?.('reader') ?? [])][0].depth;
    },
  };
}

/** Sends 500 at a time. mqtt.js ignores Receive Maximum, and is disconnected if it gets ahead of the commits. */
async function queueJobs(device: MqttClient, count: number, bytes: number): Promise<void> {
  const publish = (): Promise<unknown> => device.publishAsync('sensor/a', 'x'.repeat(bytes), { qos: 1 });
  for (let left = count; left > 0; left -= 500) await Promise.all(Array.from({ length: Math.min(500, left) }, publish));
}

test('a stored subscriber that is away gets all results', async () => {
  const { device, work } = await start('1GB');
  await queueJobs(device, 3000, 10);
  expect(await work()).toBe(3000);
});

test('a store that retained values have filled still drains: a result uses the room of its job', async () => {
  const { device, work } = await start('4MB');
  await queueJobs(device, 2500, 500);
  const fill = async (): Promise<void> => {
    for (let n = 0; n < 200; n++)
      await device.publishAsync(`value/${n}`, 'x'.repeat(100_000), { qos: 1, retain: true });
  };
  await expect(fill()).rejects.toMatchObject({ code: 0x97 });
  expect(await work()).toBe(2500);
});
