// A gateway with topics.unpack, and clients that send it batches.
import { EventEmitter } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import mqtt, { type IPublishPacket, type MqttClient } from 'mqtt';
import { expect, onTestFinished, test } from 'vitest';
import type { BatchedMessage } from '../../../../src/core/mqtt/codec/batch.ts';
import { withLosses } from '../../../../src/core/mqtt/codec/loss-report.ts';
import { unpacked } from '../../../../src/tools/cli/mqtt/unpack.ts';
import { batched, batchOf, STREAM } from '../../../harness/batches.ts';
import { tempFolder } from '../../../harness/folders.ts';
import { type TestGateway, testGateway } from '../../../harness/gateway.ts';

const folder = tempFolder();
const ACL = `auth.acl_file = "${folder}/acl"`;
const MEMORY = 'listeners.tcp.bind = "127.0.0.1:0"\npersistence.enable = false';
writeFileSync(`${folder}/acl`, 'topic read #\npattern write batches/#\npattern write site/#\n');

async function connect(port: number, protocolVersion: 4 | 5 = 5): Promise<MqttClient> {
  const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${port}`, { protocolVersion, reconnectPeriod: 0 });
  onTestFinished(() => void client.end(true));
  return client.on('error', () => {});
}

interface Hub extends TestGateway {
  readonly packets: IPublishPacket[];
  /** Resolves to the reason code. */
  send(batch: readonly BatchedMessage[] | Buffer, topic?: string): Promise<number>;
  /** The payloads that have arrived since the last call. */
  got(): Promise<string[]>;
}

async function hubWith(conf = ''): Promise<Hub> {
  const hub = await testGateway(`${MEMORY}\ntopics.unpack = ["batches/+"]\n${conf}`, 20_000);
  onTestFinished(() => hub.stop());
  const [box, reader] = [await connect(hub.port), await connect(hub.port)];
  const packets: IPublishPacket[] = [];
  const ends = new EventEmitter();
  reader.on('message', (topic, _, packet) => (topic === 'site/end' ? ends.emit('end') : packets.push(packet)));
  await reader.subscribeAsync('#', { qos: 1, rap: true });
  return {
    ...hub,
    packets,
    async send(batch, topic = 'batches/a') {
      const payload = Buffer.isBuffer(batch) ? batch : await batchOf(batch);
      return box.publishAsync(topic, payload, { qos: 1 }).then(
        () => 0,
        ({ code }) => code,
      );
    },
    async got() {
      box.publish('site/end', '0', { qos: 1 });
      await EventEmitter.once(ends, 'end');
      return packets.splice(0).map(({ payload }) => String(payload));
    },
  };
}

const numbered = (...serials: number[]): BatchedMessage[] => serials.map((serial) => batched(serial));
const withOne = (odd: Partial<BatchedMessage>): BatchedMessage[] => [batched(1), batched(2, odd), batched(3)];

test('a message keeps its topic, QoS, RETAIN and properties, and gets its time; `sub --unpack` agrees', async () => {
  const hub = await hubWith();
  const properties = {
    contentType: 'text/plain',
    responseTopic: 'r',
    userProperties: [['a', 'b']] as [string, string][],
  };
  const payload = await batchOf([batched(1, { retain: true, properties, timeMs: 1e12 }), batched(2, { qos: 0 })]);
  const userProperties = { a: 'b', 'tidegate-time': '2001-09-09T01:46:40.000Z' };
  const expected = [
    { topic: 'site/a', qos: 1, retain: true, properties: { ...properties, userProperties } },
    { qos: 0, retain: false },
  ];
  await hub.send(payload);
  await expect.poll(() => hub.packets).toMatchObject(expected);
  expect(unpacked({ ...hub.packets[0], payload }, expect.fail)).toMatchObject(expected);
});

test('repeats are dropped and gaps are counted for each box, also across a restart', async () => {
  const conf = `persistence { enable = true, path = "${folder}/hub.db" }`;
  const gaps = ({ messages }: Hub): unknown[] =>
    messages.filter(({ id }) => id === 'BAT-GAP').map(({ fields }) => fields);
  const first = await hubWith(conf);
  await first.send(numbered(1, 2, 6));
  await first.send(numbered(2, 6, 7, 7));
  expect([await first.got(), gaps(first)]).toEqual([
    ['1', '2', '6', '7'],
    [{ box: 'batches/a', messages: 3, missing: 3 }],
  ]);
  await first.stop();
  const second = await hubWith(conf);
  await second.send(numbered(1, 4, 7, 9));
  await second.send(numbered(1, 2), 'batches/b');
  await second.send([batched(1, { stream: 'ff'.repeat(8) })]);
  expect(await second.got()).toEqual(['4', '9', '1', '2', '1']);
  expect(gaps(second)).toEqual([{ box: 'batches/a', messages: 1, missing: 3 }]);
});

const JSON_ONLY = 'validation.v { topics = ["#"], content = json }';

test.each<[string, string, Partial<BatchedMessage>, number]>([
  ['a forbidden topic', ACL, { topic: 'other/a' }, 0x87],
  ['a delay for a forbidden topic', `${ACL}\ntopics.delayed.enable = true`, { topic: '$delayed/1/other' }, 0x87],
  ['$SYS', '', { topic: '$SYS/broker/version' }, 0x87],
  ['a wildcard', '', { topic: 'site/#' }, 0x90],
  ['U+0000', '', { topic: 'site/\0' }, 0x90],
  ['an invalid payload', JSON_ONLY, { payload: Buffer.from('{') }, 0x99],
  ['a large payload', 'mqtt.max_payload_size = 10', { payload: Buffer.alloc(11) }, 0x83],
  ['a large packet', 'mqtt.max_packet_size = 2KB', { payload: Buffer.alloc(50_000) }, 0x99],
  ['an invalid Response Topic', '', { properties: { responseTopic: '#' } }, 0x99],
  ['too much in it', 'topics.unpack_max_size = 2KB', { payload: Buffer.alloc(3000) }, 0x99],
])('a batch with %s is refused whole, and its good messages can come again', async (_, conf, odd, code) => {
  const hub = await hubWith(conf);
  expect([await hub.send(withOne(odd)), await hub.got()]).toEqual([code, []]);
  const old = await connect(hub.port, 4);
  old.publish('batches/a', await batchOf(withOne(odd)), { qos: 1 });
  await new Promise<void>((resolve) => old.once('close', () => resolve()));
  expect([await hub.send(numbered(1, 3)), await hub.got()]).toEqual([0, ['1', '3']]);
});

test('validation that drops or tags does so once, and refuses nothing', async () => {
  const batch = withOne({ payload: Buffer.from('{') });
  const dropping = await hubWith(`${JSON_ONLY}\nvalidation.v.action = drop`);
  expect([await dropping.send(batch), await dropping.got()]).toEqual([0, ['1', '3']]);
  const tagging = await hubWith(`${JSON_ONLY}\nvalidation.v.action = tag`);
  await tagging.send(batch);
  await expect.poll(() => tagging.packets[1]?.properties?.userProperties).toEqual({ invalid: 'v' });
});

test('a batch that reaches a limit halfway repeats nothing when it comes again', async () => {
  const hub = await hubWith('topics.delayed { enable = true, max_messages = 1, max_share = 100 }');
  const late = { topic: '$delayed/900/site/a' };
  expect(await hub.send([batched(1), batched(2, late), batched(3, late), batched(4)])).toBe(0x97);
  expect([await hub.send([batched(1), batched(2, late), batched(4)]), await hub.got()]).toEqual([0, ['1', '4']]);
});

test('a batch is never published packed on a topic that is unpacked', async () => {
  const hub = await hubWith('topics.delayed.enable = true');
  const payload = await batchOf(numbered(5));
  expect(await hub.send(withOne({ topic: 'batches/b', payload }))).toBe(0x99);
  expect(await hub.send(withOne({ topic: '$delayed/1/batches/b', payload }))).toBe(0x99);
  expect(await hub.send(payload, '$delayed/1/batches/b')).toBe(0x99);
  expect([await hub.send([batched(1, { payload })]), await hub.got()]).toEqual([0, [String(payload)]]);
});

test('a report of losses counts only in the stream that it names first, and subscribers do not get it', async () => {
  const hub = await hubWith();
  const report = (stream: string, last: number): Partial<BatchedMessage> => ({
    properties: withLosses(null, stream, [{ stream: STREAM, first: 1, last }]),
  });
  await hub.send([batched(31, report(STREAM, 30)), batched(32, report('ff'.repeat(8), 99))]);
  await expect
    .poll(() => hub.packets.map(({ properties }) => 'userProperties' in (properties ?? {})))
    .toEqual([false, true]);
  expect(hub.gateway.broker.boxes?.()).toEqual([{ topic: 'batches/a', missing: 30 }]);
});

test('a batch from the library or REST is accepted at once by a hub with a store', async () => {
  const hub = await hubWith(`persistence { enable = true, path = "${folder}/local.db" }`);
  const options = {
    clientId: 'api',
    username: null,
    kind: 'api',
    bridge: null,
    trusted: true,
    recourse: 'tells',
  } as const;
  const payload = await batchOf(withOne({ payload: Buffer.alloc(100_000, '2') }));
  const outcome = hub.gateway.broker.attach(options).publish('batches/a', payload, 0, payload.length, 1, false);
  expect(
    await new Promise((resolve) => (outcome.kind === 'accepted' ? outcome.hold?.whenDone(resolve) : resolve(outcome))),
  ).toBe(0);
  expect((await hub.got()).map((text) => text[0])).toEqual(['1', '2', '3']);
});

test('large and small batches keep their order while a service decides on their topics', async () => {
  const service = createServer(({ url }, reply) => reply.writeHead(url?.includes('other') ? 403 : 200).end());
  await EventEmitter.once(service.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void service.close());
  const url = `http://127.0.0.1:${(service.address() as AddressInfo).port}`;
  const hub = await hubWith(`auth.http_auth.acl_req { url = "${url}", method = get, params { topic = "%t" } }`);
  const large = await batchOf(withOne({ topic: 'site/b', payload: Buffer.alloc(100_000, '2') }));
  const codes = [hub.send(large), hub.send(numbered(4)), hub.send([batched(5), batched(6, { topic: 'other' })])];
  expect(await Promise.all(codes)).toEqual([0, 0, 0x87]);
  expect((await hub.got()).map((text) => text[0])).toEqual(['1', '2', '3', '4']);
});

test('from a third broker, only the message at fault is dropped', async () => {
  const third = await testGateway();
  onTestFinished(() => third.stop());
  const box = await connect(third.port);
  const hub = await hubWith(`${ACL}\nbridges.mqtt.in { server = "mqtt-tcp://127.0.0.1:${third.port}"
    subscription = [{ remote_topic = "batches/+", qos = 1 }] }`);
  const batch = await batchOf(withOne({ topic: 'other/a', payload: Buffer.alloc(100_000) }));
  await box.publishAsync('batches/a', batch, { qos: 1, retain: true });
  await expect.poll(() => hub.packets.length).toBe(2);
  for (const next of [batch, 'not a batch', await batchOf(numbered(4))]) box.publish('batches/a', next, { qos: 1 });
  await expect.poll(() => hub.packets.map(({ payload }) => String(payload))).toEqual(['1', '3', '4']);
});
