// Messages that a sending bridge cannot pass on at once: where they wait, and how publishers are answered.

import { describe, expect, test, vi } from 'vitest';
import type { PubBridgeOptions } from '../../../../src/core/bridge/bridge.ts';
import { QUOTA_EXCEEDED, SUCCESS, UNSPECIFIED_ERROR } from '../../../../src/core/mqtt/reason.ts';
import { limitsOf, newEnvelope } from '../../../../src/core/queue/queue.ts';
import { forward, NO_LIMITS } from '../../../harness/bridges.ts';
import type { StubBroker } from '../../../harness/stub-broker.ts';
import { Diary } from '../../broker/diary.ts';
import { answerOf, messageOf, publicationOf, pushBridge, scripted } from './scripted.ts';

const RULES = [forward('a', 'r', ':', { qos: 1 })];
const SPOOL = { spool: 1 << 20 };
const MB = 1 << 20;

/** Gives the first rule a message that an operator follows, and returns the notes on its path. */
function follow(broker: StubBroker): string[] {
  const notes: string[] = [];
  const publication = publicationOf(messageOf('a'));
  publication.trail = { note: (text, frame) => notes.push(`${text} ${frame}`), leadsTo() {}, setReceiver() {} };
  broker.subscriptions[0].receiver.receive(publication, 1);
  return notes;
}

describe('without a peer', () => {
  test.each<[Partial<PubBridgeOptions>, number, number]>([
    [{}, 1, 0],
    [{ type: 'pub' }, 0, 0],
    [{ overflow: 'drop_oldest' }, 0, 0],
    [{ overflow: 'drop_oldest', queue: { ...NO_LIMITS, overflow: 'block' } }, 1, 0],
    [{ queue: { ...NO_LIMITS, maxSize: MB } }, 1, 1],
    [{ queue: { ...NO_LIMITS, maxCount: 1 } }, 1, 1],
    [{ queue: { ...NO_LIMITS, maxAgeMs: 1000 } }, 1, 1],
    [{ ...SPOOL, forwards: [{ ...RULES[0], conflate: true }] }, 1, 0],
  ])('a bridge with %j keeps %i messages, %i of them spooled', async (more, frames, spooled) => {
    const { bridge, broker } = await scripted(pushBridge(RULES, more));
    broker.publish('a', 'x', 1);
    expect(bridge.status().waiting).toMatchObject({ frames, spooled });
  });

  test.each([
    ['drop_newest', 'r:1'],
    ['drop_oldest', 'r:3'],
  ] as const)('a backlog with %s keeps %s', async (overflow, kept) => {
    const { broker, socket, metrics } = await scripted(
      pushBridge([forward('a', 'r')], { ...SPOOL, overflow, sendBuffer: 1000 }),
    );
    for (const digit of '123') broker.publish('a', digit.repeat(900));
    socket.join();
    expect(socket.frames.map((frame) => frame.slice(0, 3))).toEqual([kept]);
    expect(metrics.drops.count('overflow')).toBe(2);
  });

  test('a conflated message is acknowledged at once, and replaced by the next', async () => {
    const { broker, socket } = await scripted(pushBridge([{ ...RULES[0], conflate: true }]));
    expect(['1', '2'].map((payload) => answerOf(broker.publish('a', payload, 1)))).toEqual([SUCCESS, SUCCESS]);
    socket.join();
    expect(socket.frames).toEqual(['r:2']);
  });
});

describe('with a peer', () => {
  test.each([
    [0, 0],
    [1, 1],
  ] as const)('a message of QoS %i leaves %i in the spool until the peer has it', async (qos, spooled) => {
    const { bridge, broker, socket, counts, confirm } = await scripted(pushBridge(RULES, SPOOL));
    socket.join();
    broker.publish('a', 'xyz', qos);
    expect([socket.frames, bridge.status().waiting?.spooled]).toEqual([['r:xyz'], spooled]);
    await confirm();
    expect(bridge.status().waiting?.spooled).toBe(0);
    expect(counts()).toMatchObject({ matched: 1, forwarded: 1, bytes: 3 });
  });

  test.each([
    [5, 0],
    [4, 1],
  ])('that has room for %i bytes, max_age keeps %i frames of 5 bytes in the spool', async (roomBytes, spooled) => {
    const { bridge, broker, socket } = await scripted(pushBridge(RULES, { queue: { ...NO_LIMITS, maxAgeMs: 1000 } }));
    socket.join();
    socket.roomBytes = roomBytes;
    broker.publish('a', 'xyz');
    expect(bridge.status().waiting?.spooled).toBe(spooled);
  });

  test.each([
    ['block', []],
    ['drop_oldest', ['r:x']],
  ] as const)('on probation, a bridge with %s sends %j', async (overflow, frames) => {
    const { broker, socket } = await scripted(pushBridge(RULES, { overflow }));
    socket.join('ipc://peer');
    broker.publish('a', 'x');
    expect(socket.frames).toEqual(frames);
  });

  test('a message does not pass one that waits', async () => {
    const { broker, socket } = await scripted(pushBridge(RULES));
    socket.join();
    socket.roomBytes = 0;
    broker.publish('a', '1');
    socket.roomBytes = MB;
    broker.publish('a', '2');
    expect(socket.frames).toEqual(['r:1', 'r:2']);
  });

  test('a frame that the socket drops is reported once, with its topic and source', async () => {
    const { broker, socket, metrics } = await scripted(pushBridge(RULES, { overflow: 'drop_newest' }));
    socket.join();
    vi.spyOn(socket, 'send').mockImplementationOnce(() => {
      socket.stats.dropped++;
      return true;
    });
    for (const payload of ['dropped', 'sent']) broker.publish('a', payload);
    expect(metrics.drops.latest()).toMatchObject([{ reason: 'overflow', topic: 'a', source: 'client:c1', count: 1 }]);
  });

  test('an entry that another queue hands over is sent at once, bare if there is no rule', async () => {
    const { queue, queues, socket } = await scripted(pushBridge([], SPOOL));
    const other = queues.open('other', limitsOf(null));
    other.append(messageOf('a'), newEnvelope(0));
    socket.join();
    await other.moveTo(queue);
    await expect.poll(() => socket.frames).toEqual(['x']);
  });
});

describe('a publisher that waits', () => {
  test.each([true, false])(
    'is acknowledged when its frame is sent, which counts once (store: %s)',
    async (hasStore) => {
      const { broker, socket, queue, counts, confirm } = await scripted(
        pushBridge(RULES),
        hasStore ? { store: new Diary() } : {},
      );
      const hold = broker.publish('a', 'x', 1);
      expect(answerOf(hold)).toBe('waits');
      socket.join();
      expect([answerOf(hold), counts().forwarded, queue.user?.countedEarly]).toEqual([SUCCESS, 1, 1]);
      await confirm();
      expect([counts().matched, counts().forwarded, queue.user?.countedEarly]).toEqual([1, 1, 0]);
    },
  );

  test.each([
    ['evicted', QUOTA_EXCEEDED],
    ['expired', SUCCESS],
  ] as const)('for a message that is %s gets the reason code %i', async (cause, reasonCode) => {
    const { broker, queue } = await scripted(pushBridge(RULES));
    const hold = broker.publish('a', 'x', 1);
    queue.purge(cause);
    expect(answerOf(hold)).toBe(reasonCode);
  });

  test('is refused if its message may be among entries that were dropped unread', async () => {
    const { broker, queue } = await scripted(pushBridge(RULES));
    const hold = broker.publish('a', 'x', 1);
    queue.user?.dropped('damaged', 1, null);
    expect(answerOf(hold)).toBe(UNSPECIFIED_ERROR);
  });

  test('is acknowledged when an operator moves its message to another queue', async () => {
    const { broker, queue, queues } = await scripted(pushBridge(RULES));
    const hold = broker.publish('a', 'x', 1);
    await queue.moveTo(queues.open('other', limitsOf(null)));
    expect(answerOf(hold)).toBe(SUCCESS);
  });
});

describe('the memory for waiting publishers', () => {
  /** What a waiting message costs beside its payload. */
  const ENTRY_BYTES = 150;
  /** The payload is never touched, so it takes no real memory. */
  const costing = (bytes: number) => publicationOf(messageOf('a', Buffer.allocUnsafeSlow(bytes - ENTRY_BYTES)));

  test.each([
    [4, 256],
    [80, 320],
  ])('with a send_buffer of %i MB ends at %i MB', async (bufferMb, limitMb) => {
    const { broker, queue, counts, warnings } = await scripted(pushBridge(RULES, { sendBuffer: bufferMb * MB }));
    const [{ receiver }] = broker.subscriptions;
    const half = (limitMb * MB) / 2;
    for (const bytes of [half, half - ENTRY_BYTES - 1]) receiver.receive(costing(bytes), 1);
    const waiting = queue.bytes;
    const answers = ['22', '1', ''].map((payload) => answerOf(broker.publish('a', payload, 1)));
    expect(answers).toEqual([QUOTA_EXCEEDED, 'waits', QUOTA_EXCEEDED]);
    expect(counts().dropped).toEqual({ overflow: 2 });
    expect(warnings()).toEqual([{ id: 'NNG-DROPPED', bridge: 'p', type: 'push', reason: 'overflow', qos: 1, waiting }]);
  });

  test('is what bounds a queue without a spool, which evicts none of them', async () => {
    const { queue } = await scripted(pushBridge(RULES));
    expect(queue.limits).toMatchObject({ maxBytes: 2 * 256 * MB, overflow: 'drop_newest' });
  });

  test('takes one message of any size, and then turns away all but conflated ones', async () => {
    const { broker } = await scripted(pushBridge([...RULES, { ...RULES[0], conflate: true }]));
    const huge = costing(256 * MB + 1);
    const refusals = () => broker.subscriptions.map(({ receiver }) => receiver.refusal?.(huge, 1));
    expect(refusals()).toEqual([null, null]);
    broker.subscriptions[0].receiver.receive(huge, 1);
    expect([answerOf(huge.held), refusals()]).toEqual(['waits', ['overflow', null]]);
    expect(follow(broker)).toEqual([]);
  });
});

describe('a spool', () => {
  test.each([
    ['block', false, 'waits', 0],
    ['block', true, SUCCESS, 1],
    ['drop_oldest', false, QUOTA_EXCEEDED, 0],
  ] as const)(
    'with %s on a full store answers a message (accepted earlier: %s) with %s',
    async (overflow, promised, answer, spooled) => {
      const store = Object.assign(new Diary(), { accepting: false });
      const { bridge, broker } = await scripted(pushBridge(RULES, { ...SPOOL, overflow }), { store });
      broker.promised = promised;
      expect([answerOf(broker.publish('a', 'x', 1)), bridge.status().waiting?.spooled]).toEqual([answer, spooled]);
    },
  );

  test('on a full store writes a message whose publisher waits, so that a crash keeps the order', async () => {
    const store = Object.assign(new Diary(), { accepting: false });
    const { broker } = await scripted(pushBridge(RULES, SPOOL), { store });
    broker.publish('a', 'x', 1);
    expect(store.told).toEqual([expect.stringContaining('messageQueued')]);
  });

  test('on a full store drops QoS 0 without refusing its publisher', async () => {
    const store = Object.assign(new Diary(), { accepting: false });
    const { broker, counts } = await scripted(pushBridge(RULES, { ...SPOOL, overflow: 'drop_oldest' }), { store });
    expect([broker.publish('a', 'x'), counts().dropped]).toEqual([null, { 'store-full': 1 }]);
  });

  test('that is full drops QoS 0, which cannot wait', async () => {
    const { broker, counts } = await scripted(pushBridge(RULES, { queue: { ...NO_LIMITS, maxCount: 1 } }));
    expect([broker.publish('a', '1'), broker.publish('a', '2')]).toEqual([null, null]);
    expect(counts().dropped).toEqual({ overflow: 1 });
  });

  test.each<[string, Partial<PubBridgeOptions>, boolean, number[]]>([
    ['in memory grows by send_buffer', { spool: 5000 }, false, [5000, 6000, 5000]],
    ['on disk keeps its size', { spool: 5000 }, true, [5000, 5000, 5000]],
    ['without a size gets none', { queue: { ...NO_LIMITS, maxCount: 9 } }, false, [0, 0, 0]],
  ])('%s while a peer is connected', async (_, more, hasStore, [before, during, after]) => {
    const { socket, queue } = await scripted(
      pushBridge(RULES, { ...more, sendBuffer: 1000 }),
      hasStore ? { store: new Diary() } : {},
    );
    expect(queue.limits.maxBytes).toBe(before);
    const peer = socket.join();
    expect(queue.limits.maxBytes).toBe(during);
    socket.leave(peer);
    expect(queue.limits.maxBytes).toBe(after);
  });

  test.each([
    [SPOOL, 'refuse'],
    [{ queue: { ...NO_LIMITS, maxSize: MB } }, 'overflow'],
    [{ queue: { ...NO_LIMITS, maxSize: MB, overflow: 'block' as const } }, 'refuse'],
  ])('set by %j that has used its share of the store will %s', async (more, atShare) => {
    const { queue } = await scripted(pushBridge(RULES, more));
    expect(queue.limits.atShare).toBe(atShare);
  });

  test.each([
    ['pub', 32],
    ['push', 40],
  ] as const)('of a %s bridge sends %i of 40 frames in its first burst', async (type, count) => {
    const { broker, socket } = await scripted(pushBridge(RULES, { ...SPOOL, type }));
    for (let i = 0; i < 40; i++) broker.publish('a', 'x', 1);
    socket.join();
    expect(socket.frames).toHaveLength(count);
  });
});

describe('the path of a followed message', () => {
  test('shows its frame, and whether that was queued or sent', async () => {
    const bench = await scripted(pushBridge(RULES));
    expect(follow(bench.broker)).toEqual(['queued r:x']);
    bench.socket.join();
    expect(follow(bench.broker)).toEqual(['sent r:x']);
  });

  test('does not say "queued" if a full spool has dropped it', async () => {
    const bench = await scripted(pushBridge(RULES, { queue: { ...NO_LIMITS, maxCount: 1, overflow: 'drop_newest' } }));
    expect([follow(bench.broker), follow(bench.broker)]).toEqual([['queued r:x'], []]);
  });

  test('does not say "queued" if the queue has no memory for it, and its publisher is refused', async () => {
    const bench = await scripted(pushBridge(RULES));
    vi.spyOn(bench.queue, 'append').mockReturnValue('dropped');
    expect([follow(bench.broker), answerOf(bench.broker.publish('a', 'x', 1))]).toEqual([[], QUOTA_EXCEEDED]);
  });
});
