// The marks against loops: a result on another topic is a new message, and real loops end.
import { expect, test } from 'vitest';
import type { Properties } from '../../../src/core/mqtt/property.ts';
import { BridgeTrail } from '../../../src/features/uplinks/loops/trail.ts';
import { bridgeConf, clientAt, gatewayOf, LISTENER, UP, untilSubscribed } from '../../harness/uplinks.ts';

const RULE = 'rules.hot { from = ["sensor/+"], to = "alarm/{1}", qos = 1, set = { hot = "true" } }';

test.each([
  ['edge', 'alarm/#', 'sensor/#'],
  ['hub', 'sensor/#', 'alarm/#'],
])('the result of a rule at the %s crosses the bridge that its input has crossed', async (place, sent, fetched) => {
  const hub = await gatewayOf(LISTENER + (place === 'hub' ? RULE : ''));
  const rules = `forwards = [${UP}, { local_topic = "${sent}" }], subscription = [{ remote_topic = "${fetched}", qos = 1 }]`;
  const edge = await gatewayOf(bridgeConf(hub.port, rules, place === 'edge' ? RULE : ''));
  await untilSubscribed(edge.port, hub.port);
  const client = await clientAt(place === 'edge' ? hub.port : edge.port);
  await client.subscribe('alarm/#');
  await client.publish('sensor/k1', '{}');
  await expect.poll(() => client.messages).toEqual(['alarm/k1 {"hot":true} 1']);
});

/** How many bridges a message crosses in a ring of two. Both they and the brokers between them may change its topic. */
function hops(byBridge: (topic: string) => string, byBroker: (topic: string) => string): number {
  const ring = [new BridgeTrail(), new BridgeTrail()];
  let [topic, count] = ['t', 0];
  let properties: Properties | null = null;
  while (count < 100 && !ring[count % 2].crossed(properties, topic)) {
    properties = ring[count++ % 2].marked(properties, topic, byBridge(topic));
    topic = byBroker(byBridge(topic));
  }
  return count;
}

test('a loop ends after one round, or at the hop limit if others keep changing the topic', () => {
  const same = (topic: string): string => topic;
  const prefixed = (topic: string): string => `p/${topic}`;
  expect([hops(same, same), hops(prefixed, same), hops(same, prefixed)]).toEqual([2, 2, 16]);
});

test('a result stays new after another bridge has marked it', () => {
  const [edge, other] = [new BridgeTrail(), new BridgeTrail()];
  const result = other.marked(edge.marked(null, 'sensor', 'sensor'), 'cmd', 'site/cmd');
  expect([edge.crossed(result, 'site/cmd'), other.crossed(result, 'site/cmd')]).toEqual([false, true]);
});

test('a mark without a hash, as an older gateway writes it, does not hide a loop', () => {
  const trail = new BridgeTrail();
  const [[name, mark]] = trail.marked(null, 't', 't').userProperties ?? [];
  expect(trail.crossed({ userProperties: [[name, `${mark},abcdefgh`]] }, 'p/t')).toBe(true);
});

test('a hub that has lost its state gets back the retained values that came from it', async () => {
  const first = await gatewayOf(LISTENER);
  await (await clientAt(first.port)).publish('set', '7', true);
  const rules = 'forwards = [{ local_topic = set, stored = true }], subscription = [{ remote_topic = set, qos = 1 }]';
  const edge = await gatewayOf(bridgeConf(first.port, `clientid = edge, ${rules}`));
  await expect.poll(() => [...edge.gateway.broker.retained('set')].length).toBe(1);
  await first.stop();
  const second = await gatewayOf(`listeners.tcp.bind = "127.0.0.1:${first.port}"`);
  await expect.poll(() => [...second.gateway.broker.retained('set')].length).toBe(1);
});
