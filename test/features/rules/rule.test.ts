// The state of a running rule (src/features/rules/forwarder.ts, pace.ts, chain.ts), over a stub broker.

import { serialize } from 'node:v8';
import { expect, test } from 'vitest';
import { QUOTA_EXCEEDED } from '../../../src/core/mqtt/reason.ts';
import { Chains } from '../../../src/features/rules/chain.ts';
import { Changes } from '../../../src/features/rules/pace.ts';
import type { RuleOptions, RuleTarget } from '../../../src/features/rules/rules.ts';
import { StubBroker } from '../../harness/stub-broker.ts';
import { RuleRig } from './rig.ts';

function start(options: Partial<RuleOptions>, take?: RuleTarget['take']) {
  const rig = new RuleRig([{ from: ['in/#'], ...options }], take);
  return { rig, broker: rig.broker, publish: (topic = 'in/1', payload = '1') => rig.publish(topic, payload) };
}

test('a change that the broker refused, at once or later, passes when it is sent again', () => {
  const { broker, rig, publish } = start({ changed: 'payload' });
  broker.denied.add('out');
  publish();
  broker.denied.clear();
  broker.holds = [];
  for (const reasonCode of [QUOTA_EXCEEDED, 0, 0]) {
    publish();
    broker.holds.pop()?.done(reasonCode);
  }
  expect(rig.status()?.dropped).toEqual({ denied: 1, unchanged: 1 });
});

test('a change that a missing or full bridge did not take passes when it is sent again', () => {
  let calls = 0;
  const { rig, publish } = start({ changed: 'payload', toNng: 'b' }, (output) => {
    output.hold().add();
    output.hold().done(calls === 2 ? QUOTA_EXCEEDED : 0);
  });
  const { find } = rig.targets;
  rig.targets.find = (chosen) => (++calls === 1 ? undefined : find(chosen));
  for (let i = 0; i < 4; i++) publish();
  expect(calls).toBe(3);
});

test('changed distinguishes long topics and values without storing them', () => {
  const changes = new Changes(0);
  const long = 'x'.repeat(60_000);
  const differs = ([topic, text]: string) => changes.differs(long + topic, { text: long + text, number: Number.NaN });
  expect(['a1', 'a1', 'b1', 'a2'].map(differs)).toEqual([true, false, true, true]);
  expect(serialize(changes).length).toBeLessThan(1000);
});

test('throttle sends the oldest messages early rather than hold more than 32 MB', () => {
  const { rig, publish } = start({ throttleMs: 1000, toNng: 'b' });
  const large = 'x'.repeat(5 << 20);
  for (let i = 0; i < 8; i++) for (const payload of ['first', large, large]) publish(`in/${i}`, payload);
  expect(rig.status()?.passed).toBe(8 + 2);
  rig.engine.stop();
  expect(rig.metrics.value('tidegate_rule_passed_total', { rule: 'r' })).toBe(16);
});

test('a chain is known from its origin alone, as after a restart', () => {
  const broker = new StubBroker();
  const lists = [['a'], ['a', 'c'], ['c~a'], ['50%7E', 'b', 'c']];
  for (const names of lists) new Chains(broker).extend(names.slice(0, -1), names[names.length - 1]);
  expect(broker.attached.map((origin) => new Chains(broker).passedBy(origin))).toEqual(lists);
});

test.each([
  ['{1}', 'in/$SYS/broker/uptime', []],
  ['{1}/{json:a}', 'in/$delayed/5', []],
  ['{1}', 'in/a/$b', ['a/$b']],
  ['$aws/{1}', 'in/a', ['$aws/a']],
])('only the rule, not a publisher, chooses a $ topic: to %s from %s', (to, topic, expected) => {
  const { broker, publish } = start({ to });
  publish(topic, '{"a":1}');
  expect(broker.published.map((one) => one.topic)).toEqual(expected);
});

/** The indexes of the payloads that give a result. */
function passing(options: Partial<RuleOptions>, payloads: readonly unknown[]): number[] {
  const rig = new RuleRig([{ from: ['in'], ...options }]);
  const passed = payloads.flatMap((payload, i) => {
    rig.publish('in', payload);
    return rig.results().map(() => i);
  });
  expect(rig.isBalanced()).toBe(true);
  return passed;
}

const heats = (...values: unknown[]): object[] => values.map((t) => ({ t, kind: 'heat' }));
const WET = { t: 10, kind: 'wet' };

test.each<[string, string, unknown[], number[]]>([
  ['payload.t > 25', 'payload.t > 25', heats(26, 27, 20, 28), [0, 3]],
  ['payload["t"]>25.0', "payload.t > 25 ? 'hot' : 'fine'", heats(26, 27, 20, 28), [0, 3]],
  ['payload.t > 25 && payload.t < 99', 'payload.t < 99 && payload.t > 25', heats(26, 27, 120, 28), [0, 3]],
  ['payload.t > -100 && payload.t > 25', 'payload.t > 25', heats(26, -127, 27, 20, 28), [0, 4]],
  ['payload > 25', 'payload > 25', [26, 27, 20, 28], [0, 3]],
  ["payload == 'open'", 'rawPayload', ['open', 'open', 'shut', 'open'], [0, 3]],
  ['payload.t > 25', 'payload.t > 25', [...heats(26), {}, ...heats(27)], [0]],
  // A message of another kind says nothing about the value.
  ["payload.kind == 'heat'", 'payload.t', [...heats(26), WET, ...heats(26)], [0]],
  ["payload.kind == 'heat' && payload.t > 25", 'payload.t > 25', [...heats(26), WET, ...heats(27, 20, 28)], [0, 4]],
])('where %s with changed %s passes a value that has gone and come back', (where, changed, payloads, expected) => {
  expect(passing({ where, changed }, payloads)).toEqual(expected);
});

test.each<[Partial<RuleOptions>, unknown[], number[]]>([
  [{ where: 'payload.t > -100', changed: 'payload.t', by: 0.5 }, heats(20, -127, 20.1, -127, 20), [0]],
  [{ where: "payload.t != 'unavailable'", changed: 'payload.t' }, heats('on', 'unavailable', 'on'), [0]],
  [{ where: "payload.kind == 'heat'", changed: 'payload' }, [...heats(26), WET, ...heats(26)], [0]],
  [{ where: 'payload.t > 25 || payload.t < 20', changed: 'payload.t > 25' }, heats(26, 24, 26, 19, 22, 26), [0, 3, 5]],
  [{ where: 'payload.t > 25', changed: 'true' }, heats(26, 20, 26), [0]],
])('a where that only filters hides its rejects from changed: %j', (options, payloads, expected) => {
  expect(passing(options, payloads)).toEqual(expected);
});

test.each([
  ['payload', 'out/{key}', (t: number): unknown => ({ a: { t } })],
  [
    'payload',
    'out/{item:name}',
    (t: number): unknown => [
      { name: 'b', t: 0 },
      { name: 'a', t },
    ],
  ],
])('each item of %s to %s has its own alarm', (each, to, payloadOf) => {
  const options = { each, to, where: 'item.t > 25', changed: 'item.t > 25' };
  expect(passing(options, [26, 27, 20, 28].map(payloadOf))).toEqual([0, 3]);
});

const NODES = ['a', 'b', 'a', 'b'].map((node) => ({ node, v: 1, values: { x: 1 } }));

test.each<Partial<RuleOptions>>([
  { changed: 'payload.v' },
  { throttleMs: 1000 },
  { changed: 'payload.v', throttleMs: 1000 },
  { each: 'payload.values', changed: 'item' },
  { each: 'payload.values', throttleMs: 1000 },
])('a field of to tells two devices on one topic apart, with %j', (options) => {
  expect(passing({ to: 'value/{json:node}', ...options }, NODES)).toEqual([0, 1]);
});

test.each(['payload.node', 'payload'])('a field of to that changed reads as %s tells nobody apart', (changed) => {
  expect(passing({ to: 'state/{json:node}', changed }, NODES)).toEqual([0, 1, 2, 3]);
});

test('by applies to numbers in quotes, and without it their text decides', () => {
  const values = heats('20.1', '20.3', 20.4, ' 20.6\0', 'off', 'off', '20.6');
  expect(passing({ changed: 'payload.t', by: 0.5 }, values)).toEqual([0, 3, 4, 6]);
  expect(passing({ changed: 'payload.t' }, heats('1.1', '1.10', '1.10'))).toEqual([0, 1]);
});
