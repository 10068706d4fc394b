// A fetched retained value follows the remote's only if updates keep their RETAIN. Otherwise the log names the key.
import { expect, onTestFinished, test } from 'vitest';
import { DRAFTS } from '../../../src/cli/init/drafts.ts';
import { TestClient } from '../../harness/client.ts';
import { config } from '../../harness/config-files.ts';
import { testGateway } from '../../harness/gateway.ts';

async function clientOf(port: number, id: string): Promise<TestClient> {
  const client = new TestClient(port);
  onTestFinished(() => client.destroy());
  await client.connect(id);
  return client;
}

/** The remote retains 0 on two topics and then 7400 on one. Returns what a later subscriber gets, and the hints. */
async function fetched(bridge: string, rule: string, isRetained = true, more = '') {
  const remote = await testGateway();
  onTestFinished(() => remote.stop());
  const plant = await clientOf(remote.port, 'plant');
  for (const topic of ['set/limit', 'set/other']) await plant.publish(topic, '0', isRetained);
  const { gateway, port, messages, stop } = await testGateway(`listeners.tcp.bind = "127.0.0.1:0"
    ${more}
    bridges.mqtt.up {
      server = "mqtt-tcp://127.0.0.1:${remote.port}", ${bridge}
      subscription = [{ remote_topic = unused }, { remote_topic = "set/#", qos = 1, ${rule} }]
    }`);
  onTestFinished(stop);
  await expect.poll(() => [...remote.gateway.broker.subscriptions()].length).toBe(2);
  await plant.publish('set/limit', '7400', isRetained);
  const labels = { bridge: 'up', type: 'mqtt', rule: 'subscription.1' };
  await expect.poll(() => gateway.metrics.value('tidegate_bridge_forwarded_total', labels)).toBe(isRetained ? 3 : 1);
  const late = await clientOf(port, 'late');
  await late.subscribe('set/limit');
  await late.ping();
  return {
    value: /\b(?:7400|0)\b/.exec(late.messages.join().replace(/.*set\/limit/, ''))?.[0] ?? null,
    hints: messages.filter(({ id }) => id === 'MQB-RETAINED').map(({ fields }) => fields?.hint),
  };
}

test.each(['proto_ver = 5', 'proto_ver = 4, no_local_v4 = false'])(
  'with %s the first value stays, and the log names the key once',
  async (bridge) => {
    const key = expect.stringContaining('bridges.mqtt.up.subscription[1].retain_as_published = true');
    expect(await fetched(bridge, '')).toEqual({ value: '0', hints: [key] });
  },
);

test.each([
  ['proto_ver = 5', 'retain_as_published = true', '7400'],
  ['proto_ver = 5', 'retain = true', '7400'],
  ['proto_ver = 5', 'retain = false', null],
  ['proto_ver = 4', '', '7400'],
])('with %s and the rule %j, nothing is stale or logged', async (bridge, rule, value) => {
  expect(await fetched(bridge, rule)).toEqual({ value, hints: [] });
});

test('a rule that fetches no retained value logs nothing', async () => {
  expect(await fetched('proto_ver = 5', '', false)).toEqual({ value: null, hints: [] });
});

test('nor does a gateway that stores no retained values', async () => {
  expect(await fetched('proto_ver = 5', '', true, 'mqtt.retain_available = false')).toEqual({ value: null, hints: [] });
});

test('every rule that init writes for MQTT 5 has the key', () => {
  const texts = Object.values(DRAFTS).filter(({ text }) => text.includes('bridges.mqtt.'));
  const bridges = texts.flatMap(({ text }) => config(text).bridges.mqtt).filter(({ protoVer }) => protoVer === 5);
  const rules = bridges.flatMap(({ subscription }) => subscription);
  expect(rules.length).toBeGreaterThan(0);
  expect(rules.filter(({ retainAsPublished }) => !retainAsPublished)).toEqual([]);
});
