// The queue of a session: what enters it, its limits, and whether it is in the store.
import { describe, expect, test, vi } from 'vitest';
import { message, queued } from '../../../harness/journal.ts';
import { settled } from '../room.ts';
import { OutboxBench } from './bench.ts';

describe('QoS 0', () => {
  test.each([
    ['resumable', true, []],
    ['resumable', false, ['away a']],
    ['clean', true, ['away a']],
  ] as const)('for an absent %s session with queue_qos0 %s drops %j', (kind, queueQos0, dropped) => {
    const bench = new OutboxBench(kind, { queueQos0 });
    bench.deliver('a', 0);
    expect([bench.dropped(), bench.outbox.dropped]).toEqual([dropped, dropped.length]);
    expect(bench.connect().outbox.sent).toBe(1 - dropped.length);
  });

  test('passes a closed window only when no other of QoS 0 is queued', () => {
    const bench = new OutboxBench('resumable', { queueQos0: true, inflight: 1 });
    bench.deliverEach(['a', 'b'], 1);
    bench.deliver('old', 0);
    bench.connect().deliver('new', 0);
    bench.deliver('c', 1);
    expect([bench.sent(), bench.position(0)]).toEqual([['a'], 5]);
    bench.acknowledge('a').deliver('newest', 0);
    expect(bench.sent()).toEqual(['b', 'old', 'new', 'newest']);
  });

  test.each([
    [0, 1, ['a']],
    [1, 0, ['a', 'live']],
  ] as const)(
    'waits for what a full queue has kept (QoS %i), not for what it has dropped (QoS %i)',
    (kept, dropped, sent) => {
      const bench = new OutboxBench('resumable', { queueQos0: true, inflight: 1, queueLength: 3 });
      bench.deliverEach(['a', 'b'], 1);
      bench.deliver('kept', kept);
      bench.deliver('dropped', dropped);
      bench.connect().deliver('live', 0);
      expect(bench.sent()).toEqual(sent);
    },
  );

  test('stays behind a restored queue until that is empty', async () => {
    const bench = new OutboxBench('stored', { queueQos0: true }).restore(
      queued(1, message('old'), 'queued', { qos: 0 }),
    );
    bench.connect().deliver('new', 0);
    await settled(1);
    bench.deliver('newest', 0);
    expect(bench.sent()).toEqual(['old', 'new', 'newest']);
  });
});

describe('limits', () => {
  test('of a reload apply to the queue and the window at once', () => {
    const bench = new OutboxBench('clean', { inflight: 1 }).connect();
    bench.deliverEach(['a', 'b', 'c'], 1);
    bench.outbox.limits = { ...bench.outbox.limits, inflight: 2, queueLength: 1 };
    expect(bench.sent()).toEqual(['a', 'b']);
    bench.deliver('d', 1);
    expect([bench.dropped(), bench.outbox.queuedBytes]).toEqual([['queue-full d'], message('c').bytes]);
  });

  test.each([
    ['resumable', { memoryQueueBytes: 2500 }, 2],
    ['resumable', { queueBytes: 2500 }, 2],
    ['stored', { memoryQueueBytes: 2500 }, 3],
  ] as const)('of a %s session with %j admit %i of three kilobytes', (kind, limits, count) => {
    const bench = new OutboxBench(kind, limits);
    bench.deliverEach(['a', 'b', 'c'], 1, { payloadBytes: 1000 });
    expect(bench.outbox.queuedCount).toBe(count);
  });

  test('that drop messages are reported again after the queue has moved, or the client has come back', () => {
    const bench = new OutboxBench('resumable', { inflight: 1, queueLength: 1 }).connect();
    bench.deliverEach(['a', 'b', 'c', 'd'], 1);
    expect([bench.sent(), bench.owner.trouble.mock.calls]).toEqual([['a'], [['queue-full']]]);
    bench.acknowledge('a').deliverEach(['e', 'f'], 1);
    bench.reconnect().deliver('g', 1);
    expect(bench.owner.trouble).toHaveBeenCalledTimes(3);
  });
});

describe('the store', () => {
  test('when full, makes a connected session refuse a new message', () => {
    const bench = new OutboxBench('stored').connect();
    bench.journal.accepting = false;
    expect(bench.deliver('new', 1).held).toMatchObject({ open: false, refused: true, outcome: 0x97 });
    bench.deliver('promised', 1, { promised: true });
    expect([bench.sent(), bench.dropped()]).toEqual([['promised'], ['store-full new']]);
  });

  test('when full, does not affect a session in memory', () => {
    const bench = new OutboxBench('resumable').connect();
    bench.journal.accepting = false;
    expect([bench.deliver('a', 1).held, bench.sent()]).toEqual([null, ['a']]);
    expect(bench.stall().outbox.stores).toBe(false);
  });

  test('learns when the receiver has left, each time', () => {
    const bench = new OutboxBench('stored');
    const { receiverLeft } = Object.assign(bench.journal, { receiverLeft: vi.fn() });
    bench.deliver('a', 1);
    expect(bench.outbox.queue?.online).toBe(false);
    bench.connect().reconnect().outbox.detach();
    expect(receiverLeft.mock.calls).toEqual([['s'], ['s']]);
  });

  test('need not keep a forbidden message for another session', () => {
    const bench = new OutboxBench('stored', { inflight: 1 }).connect();
    const done = vi.spyOn(bench.journal, 'messageDone');
    bench.deliverEach(['sent', 'queued'], 1);
    bench.owner.mayReceive.mockReturnValue(false);
    expect(bench.reconnect().outbox.books).toMatchObject({ delivered: 0, dropped: 2, waiting: 0 });
    expect(done.mock.calls).toEqual([
      ['s', 1, false],
      ['s', 2, false],
    ]);
  });

  test('keeps the queue of a session that has left it until that is empty', () => {
    const bench = new OutboxBench('stored').connect();
    const { outbox, journal } = bench;
    bench.deliver('a', 1);
    outbox.durable = true;
    expect(journal.told).toEqual(['messageQueued s']);
    outbox.durable = false;
    expect([journal.told.at(-1), outbox.stores]).toEqual(['queueRename s', false]);
    bench.stall();
    for (const topic of ['b', 'c']) expect([outbox.stores, bench.deliver(topic, 1).stored]).toEqual([true, true]);
    for (const topic of bench.catchUp().sent()) bench.acknowledge(topic);
    bench.stall();
    expect([outbox.stores, bench.deliver('d', 1).stored]).toEqual([false, false]);
    expect(journal.told.at(-1)).toMatch(/^queueDelete .*ended:/);
  });

  test.each([
    [true, ['messageQueued', 'messageDone']],
    [false, ['messageQueued', 'queueRename', 'messageDone', 'queueDelete']],
  ])('deletes the queue of an ended session only if it is no part of the session (%s)', (durable, calls) => {
    const bench = new OutboxBench('stored');
    bench.journal.mode = 'held';
    bench.deliver('a', 1);
    bench.outbox.durable = durable;
    expect([bench.outbox.end(), bench.dropped(), bench.journal.waiting]).toEqual([false, ['session-ended a'], 0]);
    expect(bench.journal.told.map((call) => call.split(' ')[0])).toEqual(calls);
  });
});

test.each([
  ['stored', 1, false],
  ['stored', 0, true],
  ['resumable', 1, true],
] as const)('a stop would lose what a %s session has queued at QoS %i: %s', (kind, qos, unsaved) => {
  const bench = new OutboxBench(kind, { queueQos0: true });
  bench.deliver('a', qos);
  bench.outbox.flush();
  expect(bench.outbox.unsaved).toBe(unsaved);
  expect(bench.connect().outbox.unsaved).toBe(false);
});

test('an operator sees the messages in flight before the queued ones', async () => {
  const bench = new OutboxBench('resumable', { inflight: 1 }).connect();
  bench.deliverEach(['a', 'b'], 1);
  const states: string[] = [];
  for await (const { state } of bench.outbox.queue?.browse() ?? []) states.push(state);
  expect(states).toEqual(['sent', 'queued']);
});

test('an operator can purge a queue that is only in the store', () => {
  const { outbox } = new OutboxBench('stored').restore(queued(1, message('a')));
  outbox.queue?.purge();
  expect(outbox.books).toMatchObject({ offered: 1, dropped: 1, waiting: 0 });
});

test('the totals of a queue go on after it has been empty', () => {
  const bench = new OutboxBench('resumable').connect();
  for (const packetId of [1, 2]) {
    bench.deliver('a', 1);
    bench.outbox.flight.acknowledge(packetId);
  }
  expect(bench.outbox.queue).toMatchObject({ online: true, totals: { offered: 2, delivered: 2 } });
});

test('a session that never had a queue has nothing to restore, rename or hand over', () => {
  const { outbox, journal } = new OutboxBench('stored');
  outbox.restore(null);
  outbox.durable = false;
  expect([outbox.queue, outbox.queuedBytes, outbox.end(), journal.told]).toEqual([null, 0, false, []]);
});
