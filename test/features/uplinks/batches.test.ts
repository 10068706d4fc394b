// A box that sends batches to a hub: two whole gateways.

import { readFileSync, writeFileSync } from 'node:fs';
import mqtt, { type IPublishPacket, type MqttClient } from 'mqtt';
import { expect, onTestFinished, test } from 'vitest';
import { unpacked } from '../../../src/tools/cli/mqtt/unpack.ts';
import { tempFolder } from '../../harness/folders.ts';
import { type TestGateway, testGateway } from '../../harness/gateway.ts';
import { freePort } from '../../harness/port.ts';
import { Random } from '../../harness/random.ts';
import { poll } from '../../harness/wait.ts';

const folder = tempFolder();
const POLL = { timeout: 60_000 };
const UNPACK = 'topics.unpack = ["batches/+"]';
writeFileSync(`${folder}/acl`, 'topic read #\npattern write batches/#\npattern write site/#\n');

interface End extends TestGateway {
  readonly client: MqttClient;
  readonly got: IPublishPacket[];
}

async function gateway(conf: string): Promise<End> {
  const started = await testGateway(`listeners.tcp.bind = "127.0.0.1:0", persistence.enable = false\n${conf}`, 20_000);
  const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${started.port}`, {
    protocolVersion: 5,
    reconnectPeriod: 0,
  });
  const got: IPublishPacket[] = [];
  client.on('message', (_topic, _payload, packet) => got.push(packet));
  onTestFinished(() => client.endAsync(true).then(started.stop));
  return { ...started, client, got };
}

async function hubWith(conf: string): Promise<End> {
  const hub = await gateway(`mqtt.max_mqueue_len = 0\n${conf}`);
  await hub.client.subscribeAsync('#', { qos: 2, rap: true });
  return hub;
}

/** Without a hub, the bridge stays offline. */
async function boxWith(hub: End | null, keys: string, store = ''): Promise<End> {
  const box = await gateway(`${store && `persistence { enable = true, path = "${folder}/${store}" }`}
    bridges.mqtt.up { server = "mqtt-tcp://127.0.0.1:${hub?.port ?? (await freePort())}", backoff_max = 100ms, first_match = true
      forwards = [{ local_topic = "site/alarm", priority = 1 }, { local_topic = "#" }], ${keys} }`);
  if (hub !== null) await expect.poll(() => logged(box, 'MQB-STATE'), POLL).not.toEqual([]);
  return box;
}

const batch = (delay: string, size = '128KB'): string =>
  `batch { topic = "batches/a", max_delay = ${delay}, max_size = ${size} }`;
const logged = ({ messages }: End, id: string): unknown[] =>
  messages.filter((one) => one.id === id).map(({ fields }) => fields);
const upTo = (count: number): number[] => Array.from({ length: count }, (_, n) => n);
const numbers = ({ got }: End): number[] => got.map(({ payload }) => Number.parseInt(String(payload), 10));
const timeOf = ({ properties }: IPublishPacket): number =>
  Date.parse(String(properties?.userProperties?.['tidegate-time']));

async function publish({ client }: End, count: number, topicOf = (_: number): string => 'site/a'): Promise<void> {
  const all = upTo(count);
  while (all.length > 0)
    await Promise.all(
      all.splice(0, 100).map((n) => client.publishAsync(topicOf(n), String(n).padEnd(200), { qos: 1 })),
    );
}

test('messages wait for one with a priority, and keep what the remote itself would not take', async () => {
  const hub = await hubWith('');
  const { client } = await boxWith(hub, `${batch('1h')}, preset = aws-iot, proto_ver = 4, retain_available = false`);
  const deep = 'a/b/c/d/e/f/g/h/i';
  await client.publishAsync('site/a', '0');
  await client.publishAsync(deep, '1', { qos: 2, retain: true, properties: { contentType: 'x' } });
  await client.publishAsync('site/alarm', '2', { qos: 1 });
  await expect.poll(() => hub.got, POLL).toMatchObject([{ topic: 'batches/a', qos: 1, retain: false }]);
  expect(unpacked(hub.got[0], expect.fail)).toMatchObject([
    { topic: 'site/a', qos: 0 },
    { topic: deep, qos: 2, retain: true, properties: { contentType: 'x' } },
    { topic: 'site/alarm' },
  ]);
});

test('a batch leaves early before the queue is full, before a message expires, and at a stop', async () => {
  const hub = await hubWith(UNPACK);
  const box = await boxWith(hub, `${batch('1h')}, max_send_queue_len = 50`);
  await publish(box, 500);
  await box.client.publishAsync('site/a', '500', { qos: 1, properties: { messageExpiryInterval: 4 } });
  await expect.poll(() => numbers(hub), POLL).toEqual(upTo(501));
  await box.client.publishAsync('site/a', '501', { qos: 1 });
  await box.stop();
  await expect.poll(() => numbers(hub), POLL).toEqual(upTo(502));
});

test.each([4, 5])(
  'version %i: refused messages become dead letters, and the others keep their order',
  async (version) => {
    const isBad = (n: number): boolean => n === 130 || n === 1700;
    const keys = `${batch('0', '32KB')}, proto_ver = ${version}`;
    const offline = await boxWith(null, keys, `refused-${version}`);
    await publish(offline, 3000, (n) => (isBad(n) ? 'other/a' : 'site/a'));
    await offline.stop();
    const hub = await hubWith(`${UNPACK}, auth.acl_file = "${folder}/acl"`);
    const box = await boxWith(hub, keys, `refused-${version}`);
    await expect.poll(() => hub.got.length, POLL).toBe(2998);
    expect(numbers(hub)).toEqual(upTo(3000).filter((n) => !isBad(n)));
    await expect.poll(() => logged(box, 'QUE-DEAD-LETTER')[0], POLL).toMatchObject({ topic: 'other/a' });
    expect(JSON.stringify(logged(box, 'QUE-DEAD-LETTER')).includes('proto_ver = 5')).toBe(version === 4);
    expect(logged(hub, 'BAT-GAP').at(-1)).toMatchObject({ missing: 2 });
  },
);

test('a dead letter that is retried fills its gap, and keeps its time', async () => {
  const port = await freePort();
  const hub = await hubWith(`${UNPACK}, auth.acl_file = "${folder}/acl"
    http_server { enable = true, port = ${port}, username = a, password = long-enough-1 }`);
  const boxes = async (): Promise<unknown> => {
    const headers = { authorization: `Basic ${btoa('a:long-enough-1')}` };
    return (await fetch(`http://127.0.0.1:${port}/api/v4/batches`, { headers })).json();
  };
  const box = await boxWith(hub, `${batch('0')}, proto_ver = 5`);
  await publish(box, 3, (n) => (n === 1 ? 'other/a' : 'site/a'));
  const takenMs = Date.now();
  await expect.poll(() => logged(box, 'QUE-DEAD-LETTER'), POLL).toHaveLength(1);
  expect(await boxes()).toMatchObject({ data: [{ topic: 'batches/a', missing: 1 }] });
  const file = `${box.folder}/test.conf`;
  writeFileSync(file, readFileSync(file, 'utf8').replace('"#"', '"#", prefix = "site/"'));
  await box.gateway.reload();
  await expect.poll(() => numbers(hub), POLL).toEqual([0, 2, 1]);
  expect(timeOf(hub.got[2])).toBeLessThanOrEqual(takenMs);
  expect(await boxes()).toMatchObject({ data: [{ missing: 0 }] });
});

test('batches stay within the packet size of the remote, and a message that cannot is a dead letter', async () => {
  const hub = await hubWith(`${UNPACK}, mqtt.max_packet_size = 4KB`);
  const box = await boxWith(hub, `${batch('20ms')}, proto_ver = 5`);
  for (const n of upTo(100))
    box.client.publish(
      'site/a',
      Buffer.concat([Buffer.from(`${n} `), new Random(n + 1).bytes(n === 50 ? 5000 : 900)]),
      { qos: 1 },
    );
  await expect.poll(() => numbers(hub), POLL).toEqual(upTo(100).filter((n) => n !== 50));
  expect([logged(box, 'QUE-DEAD-LETTER').length, logged(box, 'MQB-STATE').length]).toEqual([1, 1]);
});

test.each([
  ['batches', batch('0'), batch('0'), true],
  ['timestamps', 'timestamps = true', 'timestamps = true', true],
  ['timestamps, then batches', 'timestamps = true', batch('0'), true],
  ['neither, then batches', '', batch('0'), false],
  ['batches, then neither', batch('0'), '', false],
])('a backlog that has overflowed arrives after a restart: %s', async (name, before, after, timed) => {
  const offline = await boxWith(null, `proto_ver = 5, queue.max_count = 20, ${before}`, name);
  const fromMs = Date.now();
  await publish(offline, 50);
  const toMs = Date.now();
  await offline.stop();
  const hub = await hubWith(UNPACK);
  await boxWith(hub, `proto_ver = 5, ${after}`, name);
  await expect.poll(() => numbers(hub), POLL).toEqual(upTo(50).slice(30));
  expect(hub.got.map(timeOf).filter((ms) => (timed ? ms >= fromMs && ms <= toMs : Number.isNaN(ms)))).toHaveLength(20);
  expect(logged(hub, 'BAT-GAP')).toEqual(name === 'batches' ? [{ box: 'batches/a', messages: 30, missing: 30 }] : []);
});

test.each([false, true])(
  'a quick reader loses nothing of a backlog, beside one that is stuck (store: %s)',
  async (stored) => {
    const offline = await boxWith(null, batch('0'), `backlog-${stored}`);
    for (let n = 0; n < 8000; n += 1000)
      await Promise.all(upTo(1000).map((i) => offline.client.publishAsync('site/a', String(n + i), { qos: 1 })));
    await offline.stop();
    const hub = await gateway(`${UNPACK}, persistence { enable = ${stored}, path = "${folder}/backlog-hub" }`);
    const stuck = await mqtt.connectAsync(`mqtt://127.0.0.1:${hub.port}`, { reconnectPeriod: 0 });
    onTestFinished(() => void stuck.end(true));
    for (const client of [hub.client, stuck]) await client.subscribeAsync('#', { qos: 1 });
    stuck.handleMessage = () => {};
    await boxWith(hub, batch('0'), `backlog-${stored}`);
    // The hub waits 500 turns of the event loop for the stuck reader, however long a busy machine makes them.
    await poll(() => numbers(hub).at(-1) === 7999, { progress: () => hub.got.length });
    expect(numbers(hub)).toEqual(upTo(8000));
  },
);

test('a hub without a store reports no gap after its restart', async () => {
  const conf = `${UNPACK}, listeners.tcp.bind = "127.0.0.1:${await freePort()}"`;
  const first = await hubWith(conf);
  const box = await boxWith(first, batch('0'));
  await publish(box, 1000);
  await expect.poll(() => box.gateway.broker.queues?.find('mqtt:up')?.depth, POLL).toBe(0);
  await first.stop();
  const second = await hubWith(conf);
  await publish(box, 1);
  await expect.poll(() => second.gateway.broker.boxes?.(), POLL).toEqual([{ topic: 'batches/a', missing: 0 }]);
  expect(logged(second, 'BAT-GAP')).toEqual([]);
});

test('a message does not circle between two gateways that batch to each other over 3.1.1', async () => {
  const ports = [await freePort(), await freePort()];
  const [one, other] = await Promise.all(
    [0, 1].map((i) =>
      hubWith(`${UNPACK}, listeners.tcp.bind = "127.0.0.1:${ports[i]}"
        bridges.mqtt.up { server = "mqtt-tcp://127.0.0.1:${ports[1 - i]}", backoff_max = 100ms, ${batch('50ms')}
          forwards = [{ local_topic = "site/#" }] }`),
    ),
  );
  await publish(one, 1);
  await expect.poll(() => logged(one, 'MQB-LOOP'), POLL).toMatchObject([{ topic: 'site/a' }]);
  await expect.poll(() => [numbers(one), numbers(other)], POLL).toEqual([[0, 0], [0]]);
  expect(one.gateway.broker.queues?.find('mqtt:up')?.totals.offered).toBe(1);
});

test('timestamps are also on messages that do not wait in the queue', async () => {
  const hub = await hubWith('');
  const box = await boxWith(hub, 'proto_ver = 5, timestamps = true');
  const fromMs = Date.now();
  for (const qos of [0, 1] as const) await box.client.publishAsync('site/a', '0', { qos });
  await expect.poll(() => hub.got.map((packet) => timeOf(packet) >= fromMs), POLL).toEqual([true, true]);
});
