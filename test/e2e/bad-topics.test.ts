// One message on a topic that a peer cannot take, or that MQTT forbids, costs no other message.
import { generate } from 'mqtt-packet';
import { describe, expect, onTestFinished, test } from 'vitest';
import { TestClient } from '../harness/client.ts';
import type { TestGateway } from '../harness/gateway.ts';
import { Mosquitto, programPath } from '../harness/mosquitto.ts';
import { hasRabbitmq, startRabbitmq } from '../harness/remote-brokers.ts';
import { bridgeConf, clientAt, gatewayOf, LISTENER, UP, untilSubscribed } from '../harness/uplinks.ts';
import { until, untilCount } from '../harness/wait.ts';

const range = (from: number, to: number): number[] => Array.from({ length: to - from + 1 }, (_, i) => from + i);
const CONTROLS = [...range(1, 0x1f), ...range(0x7f, 0x9f)];
const NONCHARACTERS = [...range(0xfdd0, 0xfdef), ...range(1, 17).flatMap((n) => [(n << 16) - 2, (n << 16) - 1])];
const BAD = [...CONTROLS, ...NONCHARACTERS].map((code, n) => `t/${n}${String.fromCodePoint(code)}`);
const RENAMED = BAD.map((_, n) => `t/${n}_`);
const hasMosquitto = programPath('mosquitto') !== null;

const topicsOf = ({ messages }: TestClient): string[] => messages.map((text) => text.split(' ')[0]);
const named = ({ messages }: TestGateway, id: string): unknown[] =>
  messages.flatMap((line) => (line.id === id ? line.fields?.topic : []));

async function received(client: TestClient, count: number): Promise<string[]> {
  await untilCount(() => client.messages.length, count);
  return topicsOf(client);
}

async function mosquittoWith(...lines: string[]): Promise<Mosquitto> {
  const mosquitto = await Mosquitto.start(['allow_anonymous true', ...lines]);
  onTestFinished(() => mosquitto.stop());
  return mosquitto;
}

describe.each([
  ['native', 4],
  ['native', 5],
  ['aedes', 4],
] as const)('a control character, with the %s engine and version %i,', (engine, version) => {
  const start = (): Promise<TestGateway> => gatewayOf(`${LISTENER}broker.engine = ${engine}`);

  test.each([0, 1] as const)('becomes _ only for a wildcard, among other topics at QoS %i', async (qos) => {
    const edge = await start();
    const [device, wild, exact] = await Promise.all([1, 2, 3].map(() => clientAt(edge.port, { version })));
    await wild.subscribe('t/+');
    await exact.subscribe('t/ok', ...BAD);
    // In the second round the topics are known, so that packets are forwarded in runs.
    const sent = [...BAD, ...BAD].flatMap((topic) => ['t/ok', topic, topic]);
    const packets = sent.map((topic, n) => ({ topic, payload: 'x', qos, retain: false, dup: false, messageId: n + 1 }));
    device.stream.write(
      Buffer.concat(packets.map((one) => generate({ cmd: 'publish', ...one }, { protocolVersion: version }))),
    );
    expect(await received(wild, sent.length)).toEqual(sent.map((topic) => RENAMED[BAD.indexOf(topic)] ?? topic));
    expect(await received(exact, sent.length)).toEqual(sent);
    expect(named(edge, 'SES-RENAMED')).toContain(BAD[0]);
  });

  test('stays in a retained value, which can be cleared', async () => {
    const edge = await start();
    const [device, wild, exact, late] = await Promise.all([1, 2, 3, 4].map(() => clientAt(edge.port, { version })));
    await device.publish('a\r/b', 'x', true);
    await wild.subscribe('#');
    await exact.subscribe('a\r/#');
    expect([await received(wild, 1), await received(exact, 1)]).toEqual([['a_/b'], ['a\r/b']]);
    await device.publish('a\r/b', '', true);
    await late.subscribe('#');
    await device.publish('end', 'x');
    expect(await received(late, 1)).toEqual(['end']);
  });

  test('becomes _ in a will and in the queue of an absent session', async () => {
    const edge = await start();
    const clients = [1, 2, 3].map(() => new TestClient(edge.port, { version }));
    onTestFinished(() => clients.forEach((client) => void client.destroy()));
    const [first, device, again] = clients;
    await first.connect('reader', null, true);
    await first.subscribe('t/#');
    await first.end();
    await device.connect('device', null, false, { will: { topic: 't/will\n', payload: Buffer.from('x'), qos: 1 } });
    for (const topic of BAD) await device.publish(topic, 'x');
    await again.connect('reader', null, true);
    await received(again, BAD.length);
    device.destroy();
    expect(await received(again, BAD.length + 1)).toEqual([...RENAMED, 't/will_']);
  });
});

test('a control character becomes _ below a mount point, in a shared subscription and in a result', async () => {
  const edge = await gatewayOf(
    'listeners.tcp { bind = "127.0.0.1:0", mount_point = "m/" }, rules.r { from = "m/in/+", to = "m/out/{1}" }',
  );
  const [device, wild, exact] = await Promise.all([1, 2, 3].map(() => clientAt(edge.port, { version: 5 })));
  await wild.subscribe('$share/g/out/+');
  await exact.subscribe('$share/h/out/a\r');
  await device.publish('in/a\r', 'x');
  expect([await received(wild, 1), await received(exact, 1)]).toEqual([['out/a_'], ['out/a\r']]);
});

describe.skipIf(!hasMosquitto)('mosquitto', () => {
  test.each(['mqttv311', 'mqttv50'])('that bridges from the gateway with %s gets every message', async (version) => {
    const edge = await gatewayOf(LISTENER);
    const device = await clientAt(edge.port);
    await device.publish('t/kept\r', 'x', true);
    const bridge = ['connection edge', `address 127.0.0.1:${edge.port}`, `bridge_protocol_version ${version}`];
    const reader = await clientAt((await mosquittoWith(...bridge, 'topic t/# in 1')).port);
    await reader.subscribe('t/#');
    await received(reader, 1);
    for (const topic of [...BAD, 't/later']) await device.publish(topic, 'x');
    expect(await received(reader, BAD.length + 2)).toEqual(['t/kept_', ...RENAMED, 't/later']);
    expect(named(edge, 'SES-RENAMED')).toContain('t/kept\r');
  });

  test('to which an uplink sends gets the later messages', async () => {
    const centre = await mosquittoWith();
    const edge = await gatewayOf(bridgeConf(centre.port, `clientid = box, forwards = [${UP}]`));
    await untilSubscribed(edge.port, centre.port);
    const [device, reader] = [await clientAt(edge.port), await clientAt(centre.port)];
    await reader.subscribe('up/later');
    for (const topic of ['up/a\r', 'up/later']) await device.publish(topic, 'x');
    expect(await received(reader, 1)).toEqual(['up/later']);
  });
});

test.skipIf(!hasRabbitmq())('rabbitmq hands on topics with wildcards, which are dropped and named', async () => {
  const rabbitmq = await startRabbitmq();
  onTestFinished(() => rabbitmq.stop());
  const rules = `forwards = [${UP}], subscription = [{ remote_topic = "sms/#", qos = 1 }]`;
  const keys = `preset = rabbitmq, clientid = box, ${rules}`;
  const edge = await gatewayOf(bridgeConf(rabbitmq.port, keys));
  await untilSubscribed(edge.port, rabbitmq.port);
  const [centre, reader] = [await clientAt(rabbitmq.port), await clientAt(edge.port)];
  await reader.subscribe('sms/#');
  for (const topic of ['sms/+15550100', 'sms/room#4', 'sms/a\r', 'sms/later']) await centre.publish(topic, 'x');
  await until(() => topicsOf(reader).includes('sms/later'));
  expect(topicsOf(reader)).toEqual(['sms/a_', 'sms/later']);
  expect(named(edge, 'MQB-DROPPED')).toContain('sms/+15550100');
  expect(JSON.stringify(edge.gateway.bridges.list()[0])).toContain('"invalid-topic":2');
});
