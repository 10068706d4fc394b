// The rules of a sending bridge: what they tell the broker and the socket, what they count, and their priorities.

import { describe, expect, test } from 'vitest';
import type { ForwardOptions, PubBridgeOptions } from '../../../../src/core/bridge/bridge.ts';
import { labelOf } from '../../../../src/core/bridge/nng/outgoing.ts';
import { newEnvelope } from '../../../../src/core/queue/queue.ts';
import { forward, pairBridge, pubBridge, taking } from '../../../harness/bridges.ts';
import { CLIENT } from '../../../harness/stub-broker.ts';
import { Diary } from '../../broker/diary.ts';
import { messageOf, publicationOf, pushBridge, scripted } from './scripted.ts';

const rule = (topic: string, more: Partial<ForwardOptions> = {}) => forward(topic, '', ':', { qos: 1, ...more });
const DISABLED = rule('off', { enable: false });
const SPOOL = { spool: 1 << 20 };

describe('a rule', () => {
  test.each<[string, boolean, Partial<PubBridgeOptions>, boolean]>([
    ['a spool on disk', true, SPOOL, true],
    ['a spool in memory', false, SPOOL, false],
    ['no spool', false, {}, true],
    ['a spool that makes publishers wait', false, { ...SPOOL, overflow: 'block' }, true],
    ['conflation', false, { ...SPOOL, forwards: [rule('a', { conflate: true })] }, true],
  ])('with %s needs room in the store: %s', async (_, stores, more, hasStore) => {
    const { broker } = await scripted(pubBridge('p', [rule('a')], more), hasStore ? { store: new Diary() } : {});
    expect(broker.subscriptions[0].receiver.stores).toBe(stores);
  });

  test.each([true, false])('takes messages only while its store does (%s)', async (accepting) => {
    const store = Object.assign(new Diary(), { accepting });
    const { broker } = await scripted(pubBridge('p', [rule('a')], SPOOL), { store });
    const [{ receiver }] = broker.subscriptions;
    expect([receiver.accepting, receiver.passes?.(1, publicationOf(messageOf('a')))]).toEqual([accepting, accepting]);
  });

  test("labels its frames for a slow peer's backlog, so that they replace only its own", async () => {
    const rules = [rule('a', { priority: 3 }), rule('a', { conflate: true }), rule('a', { conflate: true })];
    const { broker, socket } = await scripted(pubBridge('p', rules));
    socket.join();
    broker.publish('a', 'x');
    expect(socket.labels[0]).toEqual({ topic: 'a', publisher: 'c1', priority: 3, conflate: null });
    expect(new Set(socket.labels.map(({ conflate }) => conflate)).size).toBe(3);
  });

  test('does not count what it skips as dropped', async () => {
    const { broker, counts } = await scripted(pubBridge('p', [rule('a', { retain: 'live' })]));
    broker.publish('a', 'x', 0, true);
    expect(counts()).toEqual({ index: 0, matched: 0, forwarded: 0, bytes: 0, dropped: {} });
  });

  test.each([
    ['api', [{ id: 'NNG-LOOP', from: 'in', topic: 'a' }]],
    ['client', []],
  ] as const)(
    'suspects a loop in repeats that follow frames, unless a client sends them (%s)',
    async (kind, logged) => {
      const { broker, taps, turn, warnings } = await scripted(pubBridge('p', [rule('a')]));
      taps.noteInput('nng:in', turn.number);
      for (let i = 0; i < 60; i++) broker.publish('a', 'x', 0, false, { ...CLIENT, kind });
      expect(warnings()).toMatchObject(logged);
    },
  );

  test('that sends no time spends no room in the spool on a stamp', async () => {
    const { broker, queue } = await scripted(pubBridge('p', [rule('a')], SPOOL));
    broker.publish('a', 'x', 1);
    expect(queue.peek()?.label).toBe(labelOf(rule('a'), 'documented'));
  });

  test('gives a frame that has waited the time at which its message came', async () => {
    const { broker, socket, clock } = await scripted(pushBridge([rule('other'), forward('a', '{time}')]));
    const cameMs = clock.now();
    broker.publish('a', 'x');
    clock.advance(5000);
    socket.join();
    expect(socket.frames).toEqual([`${cameMs}:x`]);
  });
});

describe('counters', () => {
  test('of a pair name the list of their rule', async () => {
    const { broker, socket, metrics } = await scripted(pairBridge('p', [rule('a')], [taking('b', '')]));
    broker.publish('a', 'x');
    socket.receive('b:x');
    for (const rule of ['forwards.0', 'subscription.0'])
      expect(metrics.value('tidegate_bridge_matched_total', { bridge: 'p', type: 'pair', rule })).toBe(1);
  });

  test.each([
    ['0', [rule('a', { conflate: true })]],
    ['1', [DISABLED, rule('a')]],
    ['rules', []],
  ])('with the label %s count the waiting outputs of a gateway rule', async (label, rules) => {
    const { bridge, socket, metrics } = await scripted(pushBridge(rules));
    for (const payload of ['1', '22']) bridge.sender?.inject(publicationOf(messageOf('t', payload)), 1);
    socket.join();
    const total = (name: string) =>
      metrics.value(`tidegate_bridge_${name}_total`, { bridge: 'p', type: 'push', rule: label });
    expect(['matched', 'forwarded', 'forwarded_bytes'].map(total)).toEqual([2, 2, 3]);
  });

  test.each([
    ['queue-full', 'overflow', true],
    ['evicted', 'overflow', true],
    ['slow', 'overflow', true],
    ['overflow', 'overflow', true],
    ['store-full', 'store-full', true],
    ['max-age', 'expired', true],
    ['expired', 'expired', true],
    ['damaged', 'stopped', true],
    ['session-ended', 'stopped', true],
    ['stopped', 'stopped', true],
    ['purged', 'purged', false],
    ['conflated', 'conflated', false],
    ['dead-letter', 'dead-letter', false],
  ] as const)("count the queue's drop %s as %s (warning: %s)", async (cause, reason, warns) => {
    const { queue, counts, warnings } = await scripted(pushBridge([rule('a'), rule('b')]));
    for (const count of [1, 2]) queue.user?.dropped(cause, count, newEnvelope(1, { tag: 1 }));
    expect(counts(1).dropped).toEqual({ [reason]: 3 });
    expect(warnings()).toEqual(warns ? [{ id: 'NNG-DROPPED', bridge: 'p', type: 'push', reason, waiting: 0 }] : []);
  });

  test.each([
    ['1', [DISABLED, rule('a')]],
    ['rules', []],
  ])('with the label %s count the entries that are dropped unread', async (label, rules) => {
    const { queue, metrics } = await scripted(pushBridge(rules));
    queue.user?.dropped('expired', 5, null);
    const labels = { bridge: 'p', type: 'push', rule: label, reason: 'expired' };
    expect(metrics.value('tidegate_bridge_dropped_total', labels)).toBe(5);
  });
});

describe('after a change of rules', () => {
  const fixed = (topic: string, priority = 0) => rule(topic, { frame: 'payload', priority });

  test.each<[string, ForwardOptions[], ForwardOptions[], number[]]>([
    ['follows its rule to another place', [fixed('a')], [rule('b'), fixed('a', 2)], [2]],
    ['follows its own of two equal rules', [fixed('a'), fixed('a')], [fixed('a', 1), fixed('a', 2)], [2, 1]],
    [
      'passes to a rule that matches its topic',
      [fixed('a')],
      [rule('b', { priority: 5 }), rule('+', { priority: 2 })],
      [2],
    ],
    ['ignores a later rule of its format for other topics', [fixed('a')], [rule('a'), fixed('b', 2)], [0]],
  ])('a queued message %s', async (_, before, after, priorities) => {
    const { bridge, broker, socket } = await scripted(pushBridge(before));
    broker.publish('a', 'x', 1);
    bridge.change(pushBridge(after));
    socket.join();
    expect(socket.labels.map(({ priority }) => priority)).toEqual(priorities);
  });

  test('the output of a gateway rule keeps its order, although another rule matches its topic', async () => {
    const { bridge, socket } = await scripted(pushBridge([fixed('a'), rule('t')]));
    bridge.sender?.inject(publicationOf(messageOf('t', '1')), 1);
    bridge.change(pushBridge([fixed('a', 2), rule('t')]));
    bridge.sender?.inject(publicationOf(messageOf('t', '2')), 1);
    socket.join();
    expect(socket.frames).toEqual(['1', '2']);
  });

  test("a frame in a peer's backlog gets the highest priority of its topic, or else of the first rule", async () => {
    const { bridge, socket } = await scripted(pubBridge('p', [fixed('a'), fixed('b/1'), fixed('b/+')]));
    bridge.change(pubBridge('p', [fixed('a', 1), fixed('b/1', 5), fixed('b/+', 3)]));
    const [[priorityOf]] = socket.reprioritize.mock.calls;
    expect(['b/1', 'b/2', 'other'].map((topic) => priorityOf(topic, 0))).toEqual([5, 3, 1]);
    expect(priorityOf('b/1', 7)).toBe(7);
  });

  test("the peers' backlogs are left alone if only the format differs", async () => {
    const { bridge, socket } = await scripted(pubBridge('p', [fixed('a')]));
    bridge.change(pubBridge('p', [rule('a')]));
    expect(socket.reprioritize).not.toHaveBeenCalled();
  });
});
