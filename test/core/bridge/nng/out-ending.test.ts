// What becomes of the messages of a sending bridge when a peer leaves, or the bridge stops or is replaced.
import { describe, expect, test } from 'vitest';
import { SUCCESS } from '../../../../src/core/mqtt/reason.ts';
import { forward, pubBridge } from '../../../harness/bridges.ts';
import { Diary } from '../../broker/diary.ts';
import { answerOf, pushBridge, scripted } from './scripted.ts';

const RULES = [forward('a', 'r', ':', { qos: 1 })];
const SPOOL = { spool: 1 << 20 };

describe('when a peer leaves', () => {
  test.each([
    ['block', 'ECONNRESET', 1, true],
    ['block', 'ECONNRESET', 0, false],
    ['block', 'closed', 1, false],
    ['drop_oldest', 'ECONNRESET', 1, false],
  ] as const)('a bridge with %s warns of %s after %i frames: %s', async (overflow, cause, frames, warns) => {
    const { broker, socket, warnings } = await scripted(pushBridge(RULES, { overflow }));
    const peer = socket.join();
    if (frames > 0) broker.publish('a', 'x');
    socket.leave(peer, cause);
    const reason = expect.stringContaining('unread');
    expect(warnings()).toEqual(warns ? [{ id: 'NNG-DROPPED', bridge: 'p', type: 'push', peer: 'peer', reason }] : []);
  });

  test.each([
    ['pub', SUCCESS, { 'no-peer': 1 }],
    ['push', 'waits', {}],
  ] as const)('a %s bridge answers a waiting publisher with %s, once none is left', async (type, answer, dropped) => {
    const { broker, socket, counts, metrics } = await scripted(pushBridge(RULES, { type }));
    const [first, last] = [socket.join(), socket.join()];
    socket.roomBytes = 0;
    const hold = broker.publish('a', 'x', 1);
    socket.leave(first);
    expect([answerOf(hold), metrics.drops.latest()]).toEqual(['waits', []]);
    socket.leave(last);
    expect([answerOf(hold), counts().dropped]).toEqual([answer, dropped]);
  });

  test('a frame that is lost with it goes to the next, and counts once', async () => {
    const { broker, socket, clock, counts } = await scripted(pushBridge(RULES));
    broker.publish('a', 'x', 1);
    const first = socket.join();
    socket.receipts = 'lost';
    socket.leave(first);
    socket.receipts = 'taken';
    const next = socket.join();
    await clock.advanceAsync(2000);
    expect([next.frames, counts().forwarded]).toEqual([['r:x'], 1]);
  });

  test('the frames in its backlog are reported, but not those that were displaced before', async () => {
    const { socket, metrics } = await scripted(pubBridge('p', RULES));
    const peer = socket.join();
    socket.displace('a', 'full');
    socket.displace('b', 'conflated');
    socket.displace('b', 'conflated');
    socket.stats.dropped = 1 + 5;
    socket.leave(peer);
    expect(metrics.drops.latest()).toMatchObject([
      { reason: 'no-peer', topic: '', source: '', receiver: 'nng:p', count: 5 },
      { reason: 'conflated', topic: 'b', source: '', receiver: 'nng:p', count: 2 },
      { reason: 'overflow', topic: 'a', source: '', receiver: 'nng:p', count: 1 },
    ]);
  });
});

describe('a bridge that stops', () => {
  test.each([
    ['its spool is on disk', true, 'a', 0],
    ['its spool is in memory', false, 'a', 1],
    ['it has a backlog beside its spool', true, 'zero', 1],
  ])('fills the kernel only with what it would lose: %s', async (_, hasStore, topic, lifts) => {
    const { bridge, broker, socket } = await scripted(
      pushBridge([...RULES, forward('zero', 'z')], SPOOL),
      hasStore ? { store: new Diary() } : {},
    );
    broker.publish(topic, 'x', 1);
    await bridge.stop(0, false);
    expect(socket.liftSendLimits).toHaveBeenCalledTimes(lifts);
  });

  test.each([
    ['push', true, 0, {}],
    ['push', false, 0, { stopped: 1 }],
    ['push', true, 1, { stopped: 1 }],
    ['pub', true, 0, { stopped: 1 }],
  ] as const)('(%s, replaced: %s) with a waiting message of QoS %i drops %j', async (type, replaced, qos, dropped) => {
    const { bridge, broker, socket, counts } = await scripted(pushBridge(RULES, { type }));
    socket.join();
    socket.roomBytes = 0;
    broker.publish('a', 'x', qos);
    await bridge.stop(0, replaced);
    expect(counts().dropped).toEqual(dropped);
  });

  test('takes no messages again because its rules change', async () => {
    const { bridge, broker } = await scripted(pushBridge(RULES));
    bridge.leave();
    bridge.change(pushBridge(RULES));
    expect(broker.subscriptions).toEqual([]);
  });
});

describe('a bridge that is replaced', () => {
  test("sends its spool and its own backlog, but not its successor's", async () => {
    const { bridge, broker, socket, instance, confirm } = await scripted(
      pushBridge([...RULES, forward('zero', 'z')], SPOOL),
    );
    broker.publish('a', 'spooled', 1);
    broker.publish('zero', 'own');
    bridge.leave();
    const next = instance();
    broker.publish('zero', 'next');
    socket.join();
    await confirm();
    await bridge.stop(0, true);
    await next.bridge.start();
    expect([socket.frames, next.socket.join().frames]).toEqual([['r:spooled', 'z:own'], ['z:next']]);
  });

  test('owns the queue until it has stopped, and never takes it from its successor', async () => {
    const { bridge, queue, instance } = await scripted(pushBridge(RULES));
    const next = instance().bridge;
    expect(queue.user).toBe(bridge.sender);
    await next.start();
    await bridge.stop(0, true);
    expect(queue.user).toBe(next.sender);
  });

  test("lets its successor raise a waiting message's priority, and acknowledge it", async () => {
    const { bridge, broker, instance } = await scripted(pushBridge(RULES));
    bridge.leave();
    const next = instance();
    const hold = broker.publish('a', 'x', 1);
    next.bridge.change(pushBridge([{ ...RULES[0], priority: 2 }]));
    await bridge.stop(0, true);
    await next.bridge.start();
    expect([next.socket.join().frames, answerOf(hold)]).toEqual([['r:x'], SUCCESS]);
  });
});
