// A retained value that a bridge has fetched follows the remote's.
import { expect, test } from 'vitest';
import { bridgeConf, clientAt, gatewayOf, LISTENER, retainedAt, UP, untilSubscribed } from '../../harness/uplinks.ts';

/** The remote retains 0, and then gets 7400. Returns what a later local subscriber gets. */
async function fetched(bridge: string, rule: string, first: boolean, second: boolean): Promise<string[]> {
  const remote = await gatewayOf(LISTENER);
  const plant = await clientAt(remote.port);
  await plant.publish('set/limit', '0', first);
  const rules = `forwards = [${UP}], subscription = [{ remote_topic = "set/#", qos = 1, ${rule} }]`;
  const edge = await gatewayOf(bridgeConf(remote.port, `${bridge}\n${rules}`));
  await untilSubscribed(edge.port, remote.port);
  const near = await clientAt(edge.port);
  await near.subscribe('set/limit');
  await plant.publish('set/limit', '7400', second);
  await expect.poll(() => near.messages.at(-1)).toBe('set/limit 7400 1');
  return retainedAt(edge.port, 'set/#');
}

test.each([
  ['', ''],
  ['proto_ver = 5', ''],
  ['proto_ver = 5', 'retain_as_published = false'],
  ['proto_ver = 4', ''],
  ['proto_ver = 4, no_local_v4 = false', ''],
])('with %j and the rule %j, an update replaces the value, and no other message is retained', async (bridge, rule) => {
  expect(await fetched(bridge, rule, true, true)).toEqual(['set/limit 7400']);
  expect(await fetched(bridge, rule, false, false)).toEqual([]);
});

test.each([
  ['', ['set/limit 0']],
  ['proto_ver = 4', []],
  ['proto_ver = 4, no_local_v4 = false', ['set/limit 7400']],
])('with %j, a message without RETAIN leaves %j', async (bridge, left) => {
  expect(await fetched(bridge, '', true, false)).toEqual(left);
});

test('a rule with retain = false stores nothing', async () => {
  expect(await fetched('proto_ver = 4, no_local_v4 = false', 'retain = false', true, true)).toEqual([]);
});

test.each(['native', 'aedes'])(
  'a transparent bridge forgets only the values that it no longer follows (%s)',
  async (engine) => {
    const remote = await gatewayOf(LISTENER);
    const plant = await clientAt(remote.port);
    for (const topic of ['set/gone', 'set/watched', 'set/ruled']) await plant.publish(topic, 'old', true);
    const keys = 'transparent = true, subscription = [{ remote_topic = "set/ruled" }]';
    const edge = await gatewayOf(bridgeConf(remote.port, keys, `broker.engine = ${engine}`));
    const [brief, steady] = [await clientAt(edge.port), await clientAt(edge.port)];
    await steady.publish('set/local', 'own', true);
    await steady.subscribe('set/watched');
    await brief.subscribe('set/#');
    await expect.poll(() => brief.messages).toContain('set/gone old 1');
    await brief.end();
    await expect.poll(() => [...remote.gateway.broker.subscriptions()].length).toBe(2);
    await plant.publish('set/gone', 'new', true);
    const kept = [...edge.gateway.broker.retained('set/#')].map(({ topic }) => topic);
    expect(kept.toSorted()).toEqual(['set/local', 'set/ruled', 'set/watched']);
    const later = await clientAt(edge.port);
    await later.subscribe('set/gone');
    await expect.poll(() => later.messages).toEqual(['set/gone new 1']);
  },
);

test('our hub takes a bridge for one over MQTT 5 too, and obeys its subscription options', async () => {
  const hub = await gatewayOf(LISTENER);
  const rules = `forwards = [${UP}], subscription = [{ remote_topic = "set/#", nolocal = false }]`;
  const edge = await gatewayOf(bridgeConf(hub.port, `clientid = edge, ${rules}`));
  await untilSubscribed(edge.port, hub.port);
  const { broker } = hub.gateway;
  expect([broker.client('edge')?.version, broker.bridgeConnection('edge') !== null]).toEqual([5, true]);
  expect([...broker.subscriptions('edge')]).toMatchObject([{ noLocal: false }]);
});
