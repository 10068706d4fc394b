// What an operator sees of receivers that are in trouble: in $SYS, in the log and in the metrics.
import { readFileSync } from 'node:fs';
import { createServer } from 'node:tls';
import { connectAsync, type IClientOptions, type MqttClient } from 'mqtt';
import { expect, onTestFinished, test } from 'vitest';
import { Authority, hasOpenssl } from '../harness/certificates.ts';
import { type TestGateway, testGateway } from '../harness/gateway.ts';
import { onLoopback } from '../harness/loopback.ts';
import { HEAD } from '../harness/nng-gateway.ts';
import { freePort } from '../harness/port.ts';

async function start(conf: string): Promise<TestGateway> {
  const gateway = await testGateway(HEAD + conf, 100);
  onTestFinished(gateway.stop);
  return gateway;
}

async function connect(port: number, options: IClientOptions = {}): Promise<MqttClient> {
  const client = await connectAsync(`mqtt://127.0.0.1:${port}`, { reconnectPeriod: 0, ...options }, false);
  onTestFinished(() => client.endAsync(true));
  return client;
}

test('$SYS counts what bridges and the webhook queue and drop', async () => {
  const queue = 'queue { max_count = 10, overflow = drop_newest }';
  const { gateway, port } = await start(`mqtt.sys_interval = 1s
    bridges.mqtt.up { server = "mqtt-tcp://127.0.0.1:1", ${queue}, forwards = [{ local_topic = t }] }
    bridges.nng.push.out { enable = true, push_url = "tcp://127.0.0.1:0", ${queue}, forwards = [{ local_topic = t, qos = 1 }] }
    webhook { url = "http://127.0.0.1:1/", ${queue}, events = [{ event = on_message_publish, topic = t }] }`);
  const client = await connect(port);
  for (let i = 0; i < 25; i++) await client.publishAsync('t', String(i), { qos: 1 });
  const topics = [
    'broker/messages/stored',
    'broker/publish/messages/dropped',
    'bridges/mqtt/up/dropped',
    'bridges/push/out/dropped',
  ];
  const shown = (topic: string): number =>
    Number(Buffer.from([...gateway.broker.retained(`$SYS/${topic}`)][0]?.payload ?? []));
  await expect.poll(() => topics.map(shown)).toEqual([30, 45, 15, 15]);
});

test('a subscriber whose queue fills again and again is logged once', async () => {
  const { gateway, port, messages } = await start('mqtt.max_mqueue_len = 2');
  const publisher = await connect(port);
  for (let round = 0; round < 5; round++) {
    const reader = await connect(port, { clientId: 'reader', clean: false });
    await reader.subscribeAsync('t', { qos: 1 });
    await expect.poll(() => gateway.metrics.value('tidegate_queued_messages')).toBe(0);
    await reader.endAsync();
    await expect.poll(() => gateway.broker.client('reader')?.connected).toBe(false);
    for (let i = 0; i < 3; i++) await publisher.publishAsync('t', 'x', { qos: 1 });
  }
  expect(gateway.metrics.drops.lost).toBe(5);
  expect(messages.filter(({ id }) => id === 'SES-QUEUE-FULL')).toHaveLength(1);
});

test.skipIf(!hasOpenssl())('an upstream that is not trusted is logged once, and shown (needs openssl)', async () => {
  const authority = new Authority();
  onTestFinished(() => authority.remove());
  const { cert, key } = authority.issue({ name: 'localhost', alt: ['IP:127.0.0.1'] });
  const upstream = await onLoopback(createServer({ cert: readFileSync(cert), key: readFileSync(key) }));
  const port = await freePort();
  const { gateway, messages } = await start(`proxy.front { bind = "127.0.0.1:${port}", default = pool }
    upstreams.pool { servers = [{ addr = "127.0.0.1:${upstream}" }], tls { verify = true } }`);
  for (let i = 0; i < 3; i++) await expect(connect(port)).rejects.toThrow("Couldn't connect");
  expect(messages.filter(({ id }) => id === 'PXY-UNREACHABLE')).toMatchObject([
    { level: 'warn', fields: { upstream: 'pool', error: expect.stringContaining('certificate') } },
  ]);
  expect(gateway.metrics.value('tidegate_proxy_upstream_usable', { upstream: 'pool' })).toBe(0);
});
