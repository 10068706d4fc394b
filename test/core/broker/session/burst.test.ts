// mqtt.js ignores the Receive Maximum, so a loop of publishes exceeds it.
import { connectAsync } from 'mqtt';
import { expect, onTestFinished, test } from 'vitest';
import { tempFolder } from '../../../harness/folders.ts';
import { testGateway } from '../../../harness/gateway.ts';

test('10,000 messages of QoS 1 in one loop of an MQTT 5 client are each stored once', async () => {
  const folder = tempFolder();
  const { gateway, port, stop } = await testGateway(`listeners.tcp.bind = "127.0.0.1:0", mqtt.max_mqueue_len = 0
    persistence.path = "${folder}/t.db", preset.session.s { clientid = s, topic = [{ remote_topic = t, qos = 1 }] }`);
  onTestFinished(stop);
  const client = await connectAsync(`mqtt://127.0.0.1:${port}`, { protocolVersion: 5 });
  onTestFinished(() => client.endAsync(true));
  const reasonCodes: unknown[] = [];
  client.on('disconnect', ({ reasonCode }) => reasonCodes.push(reasonCode));
  await Promise.all(Array.from({ length: 10_000 }, (_, n) => client.publishAsync('t', `${n}`, { qos: 1 })));
  expect([reasonCodes, gateway.broker.client('s')?.queued]).toEqual([[], 10_000]);
});
