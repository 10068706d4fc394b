// Requests across a bridge: the answer finds its way back to the requester.
import fc from 'fast-check';
import { describe, expect, onTestFinished, test } from 'vitest';
import type { MqttBridgeOptions } from '../../../src/features/uplinks/options.ts';
import { forResponder } from '../../../src/features/uplinks/responses.ts';
import { TopicMapper } from '../../../src/features/uplinks/topic.ts';
import { MqttBench, mqttForward, mqttSubscription, type RemoteCall } from '../../harness/mqtt-remote.ts';

/** Each rule is "filter>target>prefix>suffix", without the empty parts at its end. */
function translated(texts: readonly string[], responseTopic: string, firstMatch = false): string | undefined {
  const rules = texts.map((text) => {
    const [filter, target = '', prefix = '', suffix = ''] = text.split('>');
    return { mapper: new TopicMapper({ filter, target, prefix, suffix }) };
  });
  return forResponder({ responseTopic }, { rules, firstMatch })?.responseTopic;
}

describe('a Response Topic', () => {
  test.each([
    [['reply/#>site7/reply/#'], 'site7/reply/1', 'reply/1'],
    [['#>site7/#'], 'site7/reply/1', 'reply/1'],
    [['site7/#>#'], 'reply/1', 'site7/reply/1'],
    [['reply/#>>site7/>/out'], 'site7/reply/1/out', 'reply/1'],
    [['a/+/b/+>x/#'], 'x/1/2', 'a/1/b/2'],
    [['answer>site7/answer'], 'site7/answer', 'answer'],
    [['up/#>site7/up/#', 'reply/#>site7/reply/#'], 'site7/reply/1', 'reply/1'],
  ])('under the return rules %j, %s becomes %s', (rules, named, expected) => {
    expect(translated(rules, named)).toBe(expected);
  });

  test.each([
    ['no rule leads to it', ['reply/#>site7/reply/#'], 'site8/reply/1'],
    ["it is the responder's name already", ['reply/#>site7/reply/#'], 'reply/1'],
    ['it has the prefix already', ['site7/#>#'], 'site7/reply/1'],
    ['a rule carries it as it is', ['other/#>reply/#', 'reply/#'], 'reply/1'],
    ['the rule leaves out a level', ['reply/+/+>site7/+'], 'site7/1'],
    ['the rule depends on the payload', ['reply/#>{json:site}/#'], '{json:site}/1'],
  ])('is unchanged if %s', (_why, rules, named) => {
    expect(translated(rules, named)).toBe(named);
  });

  test('avoids a rule that first_match would pass over', () => {
    const rules = ['a/#>elsewhere/#', 'a/#>reply/#', 'b/#>reply/#'];
    expect([translated(rules, 'reply/1'), translated(rules, 'reply/1', true)]).toEqual(['a/1', 'b/1']);
  });

  test('is traced back through every rule that keeps all levels', () => {
    const word = fc.constantFrom('a', 'b', '', '站');
    const fixed = fc.array(word, { maxLength: 2 });
    const part = fc.record({ from: fixed, to: fixed, level: word });
    const affix = fc.constantFrom('', 'p', '/p/');
    fc.assert(
      fc.property(fc.array(part, { maxLength: 3 }), fc.option(fixed), affix, affix, (parts, tail, prefix, suffix) => {
        const end = tail === null ? [] : ['#'];
        const filter = ['in', ...parts.flatMap(({ from }) => [...from, '+']), ...end].join('/');
        const target = ['out', ...parts.flatMap(({ to }) => [...to, '+']), ...end].join('/');
        const topic = ['in', ...parts.flatMap(({ from, level }) => [...from, level]), ...(tail ?? [])].join('/');
        const mapper = new TopicMapper({ filter, target, prefix, suffix });
        expect(mapper.sourceOf(mapper.map(topic)!)).toBe(topic);
      }),
      { numRuns: 1000 },
    );
  });
});

describe.each([4, 5] as const)('a queued request, protocol level %i', (protoVer) => {
  async function queued(more: Partial<MqttBridgeOptions> = {}): Promise<{ bench: MqttBench; call: RemoteCall }> {
    const subscription = [mqttSubscription('set/#'), mqttSubscription('reply/#')];
    const bench = new MqttBench({ protoVer, forwards: [mqttForward('ask/#')], subscription, ...more });
    onTestFinished(() => bench.bridge.stop(0, false));
    bench.bridge.take();
    bench.publish('ask/1', 'queued', 1);
    void bench.bridge.start();
    return { bench, call: await bench.connected() };
  }

  test.each([1, 0x80])('leaves as soon as the last subscription is answered with %i', async (reasonCode) => {
    const { bench, call } = await queued();
    bench.publish('ask/2', 'live', 0);
    await call.grant(1);
    await bench.run(1000);
    expect(bench.bridge.sender.inflight).toBe(0);
    await call.grant(reasonCode);
    expect(await call.texts(2)).toEqual(['queued', 'live']);
  });

  test('leaves after a short wait if SUBACK never comes', async () => {
    const { bench, call } = await queued();
    await bench.run(2500);
    expect(call.drain().publishes).toMatchObject([{ payload: 'queued' }]);
  });

  test('leaves at once if there are no subscriptions', async () => {
    const { call } = await queued({ subscription: [] });
    expect(await call.texts(1)).toEqual(['queued']);
  });
});
