// An outbox as a member of a shared subscription: the position that it offers, and what it hands to other members.
import { describe, expect, test, vi } from 'vitest';
import { storedSize } from '../../../../src/core/mqtt/queued.ts';
import { message, queued } from '../../../harness/journal.ts';
import { settled } from '../room.ts';
import { OutboxBench, SHARE, SHARED } from './bench.ts';

const HANDED_OVER = { handedOver: true };
const LARGE = { ...SHARED, payloadBytes: 50 };
const SMALL_PACKETS = { maximumPacketSize: 50 };

describe('the position of a message', () => {
  test.each([
    ['clean', 1, 1, true, 'unfit'],
    ['resumable', 1, 1, false, 1],
    ['resumable', 0, 1, false, 'unfit'],
    ['resumable', 1, 0, false, 'unfit'],
    ['resumable', 0, 0, true, 1],
  ] as const)(
    'with an absent %s session, QoS %i to %i and queue_qos0 %s is %s',
    (kind, qos, granted, queueQos0, position) => {
      expect(new OutboxBench(kind, { queueQos0 }).position(qos, { target: { qos: granted } })).toBe(position);
    },
  );

  test.each([
    [42, 0],
    [43, 'unfit'],
  ])('of %i bytes, with 8 of headers and a limit of 50, is %s', (payloadBytes, position) => {
    expect(new OutboxBench('clean').connect(SMALL_PACKETS).position(1, { payloadBytes })).toBe(position);
  });

  test('is behind the queue, which QoS 0 passes while the window is closed', () => {
    const bench = new OutboxBench('clean', { inflight: 1 }).connect();
    bench.deliverEach(['a', 'b', 'c'], 1);
    expect([bench.position(1), bench.position(0)]).toEqual([3, 1]);
  });

  test('at QoS 0 is behind all unsent bytes of a slow client, which takes none from other members', () => {
    const bench = new OutboxBench('clean', { writeBuffer: 1000 }).connect().stall();
    const { bytes } = bench.deliver('a', 0).message();
    expect([bench.position(0), bench.position(0, HANDED_OVER)]).toEqual([1000 + bytes, 'full']);
  });

  test('is full with a full store, unless it needs no store or was accepted before', () => {
    const bench = new OutboxBench('stored').connect();
    bench.journal.accepting = false;
    expect([bench.position(1), bench.position(0), bench.position(1, { promised: true })]).toEqual(['full', 0, 0]);
    Object.assign(bench.journal, { canPassThrough: true });
    expect([bench.position(1), bench.position(2)]).toEqual([0, 'full']);
  });

  test.each([
    ['resumable', { queueLength: 4 }],
    ['resumable', { queueLength: 0, queueBytes: 4 * message('t').bytes }],
    ['stored', { queueBytes: 4 * storedSize(message('t')) }],
  ] as const)('in a %s queue with %j is at most 4, or 2 if it is handed over', (kind, limits) => {
    const bench = new OutboxBench(kind, limits);
    for (const positions of [
      [1, 1],
      [2, 2],
      [3, 'full'],
      [4, 'full'],
      ['full', 'full'],
    ]) {
      expect([bench.position(1), bench.position(1, HANDED_OVER)]).toEqual(positions);
      bench.deliver('t', 1);
    }
  });

  test('in an empty queue is 1, whatever its size', () => {
    expect(new OutboxBench('resumable', { queueBytes: 10 }).position(1, LARGE)).toBe(1);
  });

  test('is not full because of retransmissions that wait', () => {
    const bench = new OutboxBench('resumable', { queueLength: 1 }).connect();
    bench.deliverEach(['a', 'b', 'c'], 1);
    expect(bench.reconnect({ receiveMaximum: 1 }).position(1)).toBe(3);
  });

  test.each([
    ['resumable', 'full'],
    ['stored', 2],
  ] as const)('with a %s session and no memory left is %s', (kind, position) => {
    const bench = new OutboxBench(kind, { totalBytes: 1 });
    bench.deliver('a', 1);
    expect(bench.position(1)).toBe(position);
  });

  test.each([
    [null, 2],
    ['drop_oldest', 'full'],
  ] as const)(
    'that was accepted before, beyond the share of the store and with overflow %s, is %s',
    (overflow, position) => {
      const bench = new OutboxBench('stored', { queue: { overflow, maxCount: null, maxSize: null, maxAgeMs: null } });
      bench.deliver('a', 1);
      expect(bench.position(1)).toBe(2);
      bench.journal.freeBytes = 0;
      expect([bench.position(1, { promised: true }), bench.position(1)]).toEqual([position, 'full']);
    },
  );
});

test.each<[string, (bench: OutboxBench) => unknown]>([
  ['reads', (bench) => bench.catchUp()],
  ['acknowledges', (bench) => bench.outbox.flight.acknowledge(1)],
  ['disconnects', (bench) => bench.outbox.detach()],
])('a member that was too full for a handover reports once when its client %s', (_, act) => {
  const bench = new OutboxBench('resumable').connect();
  bench.deliver('a', 1);
  expect(bench.stall().position(0, HANDED_OVER)).toBe('full');
  expect(bench.owner.roomMade).not.toHaveBeenCalled();
  act(bench);
  expect(bench.owner.roomMade).toHaveBeenCalledOnce();
  bench.catchUp();
  expect(bench.owner.roomMade).toHaveBeenCalledOnce();
});

describe('a message that a member cannot send', () => {
  test.each([
    ['stored', { offered: 0, dropped: 0 }, []],
    ['taken', { offered: 0, dropped: 0 }, []],
    ['nobody', { offered: 1, dropped: 1 }, ['too-large a']],
  ] as const)('and that is handed over as "%s" leaves the books at %j', (outcome, books, dropped) => {
    const bench = new OutboxBench('clean').connect(SMALL_PACKETS);
    bench.journal.mode = 'held';
    bench.owner.redeliver.mockReturnValue(outcome);
    const publication = bench.deliver('a', 1, LARGE);
    expect(bench.owner.redeliver.mock.calls).toEqual([[SHARE, publication.message(), false]]);
    expect([bench.outbox.books, bench.dropped()]).toMatchObject([{ ...books, delivered: 0, waiting: 0 }, dropped]);
    expect([publication.stored, bench.journal.waiting]).toEqual(outcome === 'stored' ? [true, 1] : [false, 0]);
  });

  test('moves before a commit could tie it to this member, and stays stored until the other has it', () => {
    const bench = new OutboxBench('stored');
    const done = vi.spyOn(bench.journal, 'messageDone');
    bench.journal.mode = 'held';
    bench.owner.redeliver.mockReturnValue('stored');
    bench.deliver('queued', 2, LARGE);
    bench.connect(SMALL_PACKETS).deliver('live', 2, LARGE);
    expect(bench.owner.redeliver.mock.calls).toMatchObject([
      [SHARE, { topic: 'queued' }, true],
      [SHARE, { topic: 'live' }, true],
    ]);
    expect(done.mock.calls).toEqual([
      ['s', 1, true],
      ['s', 2, true],
    ]);
  });

  test.each([
    [1, 0, ['a']],
    [1, 1000, []],
    [2, 0, []],
  ] as const)('again, at QoS %i and after %i of its 1,000 ms, moves: %j', (qos, ms, moved) => {
    const bench = new OutboxBench('resumable').connect();
    bench.deliver('a', qos, { ...LARGE, expiresAt: bench.clock.steady() + 1000 });
    bench.clock.advance(ms);
    expect([bench.reconnect(SMALL_PACKETS).sent(), bench.handedOver()]).toEqual([[], moved]);
    expect(bench.outbox.dropped).toBe(1 - moved.length);
  });

  test.each(['stored', 'taken'] as const)('because of a hook is %s elsewhere, and does not come back', (outcome) => {
    const bench = new OutboxBench('clean').connect({ alter: () => false });
    bench.owner.redeliver.mockReturnValue(outcome);
    const publication = bench.deliver('a', 1, SHARED);
    expect([bench.handedOver(), publication.stored]).toEqual([['a'], outcome === 'stored']);
    expect([bench.outbox.positionFor(publication, bench.target(), true), bench.position(1)]).toEqual(['unfit', 0]);
  });

  test('is tried again for a subscription of its own', () => {
    const bench = new OutboxBench('resumable').connect({ alter: () => false });
    bench.outbox.deliver(bench.deliver('a', 1, SHARED), bench.target());
    expect([bench.stats.droppedByHook, bench.handedOver()]).toEqual([2, ['a']]);
  });

  test('at QoS 0 moves from wherever it has waited, unless the subscription is its own', () => {
    const bench = new OutboxBench('resumable', { queueQos0: true });
    bench.owner.redeliver.mockReturnValue('stored');
    bench.deliver('queued', 0, LARGE);
    bench.deliver('small', 0, SHARED);
    bench.deliver('own', 0, { payloadBytes: 50 });
    bench.connect(SMALL_PACKETS).deliver('live', 0, LARGE);
    bench.stall().deliver('postponed', 0, LARGE);
    expect([bench.catchUp().sent(), bench.handedOver()]).toEqual([['small'], ['queued', 'live', 'postponed']]);
  });

  test('at QoS 0 moves through memory if the member has no queue', () => {
    const bench = new OutboxBench('clean').connect(SMALL_PACKETS);
    bench.deliver('a', 0, LARGE);
    expect(bench.owner.redeliver.mock.calls).toMatchObject([[SHARE, { topic: 'a' }, false]]);
  });
});

describe('a member whose session ends', () => {
  test('hands over all but its own messages and those of QoS 2 that it was sent', () => {
    const bench = new OutboxBench('clean', { inflight: 3 }).connect();
    bench.deliverEach(['received', 'sent'], 2, SHARED);
    bench.deliverEach(['in flight', 'queued'], 1, SHARED);
    bench.deliver('own', 1);
    bench.outbox.flight.received(1, 0);
    bench.outbox.detach();
    expect(bench.handedOver()).toEqual(['in flight', 'queued']);
    expect(bench.dropped()).toEqual(['session-ended sent', 'session-ended own']);
    expect(bench.outbox).toMatchObject({
      inflightCount: 0,
      books: { offered: 3, delivered: 1, dropped: 2, waiting: 0 },
    });
  });

  test.each([
    ['in flight', true],
    ['queued', true],
    ['none', false],
  ])('asks for a commit, and tells whether another has stored a message (%s): %s', (stored, result) => {
    const bench = new OutboxBench('resumable', { inflight: 1 }).connect();
    bench.journal.mode = 'held';
    bench.owner.redeliver.mockImplementation((_, { topic }) => (topic === stored ? 'stored' : 'taken'));
    bench.deliverEach(['in flight', 'queued'], 1, SHARED);
    expect([bench.outbox.end(), bench.journal.waiting]).toEqual([result, 1]);
  });

  test('hands over QoS 2 that was still waiting for its commit', () => {
    const bench = new OutboxBench('stored').connect();
    bench.journal.mode = 'held';
    bench.deliver('a', 2, SHARED);
    bench.outbox.end();
    expect(bench.handedOver()).toEqual(['a']);
    expect(bench.journal.told).not.toContain('queueRename s');
  });

  test.each([true, false])(
    'keeps its queue in the store until it is handed over (session stored: %s)',
    async (durable) => {
      const bench = new OutboxBench('stored').restore(queued(1, message('a'), 'queued', { label: SHARE }));
      const rename = vi.spyOn(bench.journal, 'queueRename');
      bench.outbox.durable = durable;
      bench.outbox.end();
      expect(rename.mock.calls).toEqual([['s', expect.stringContaining('ended:')]]);
      // A read that is under way finds the queue by its old name.
      bench.journal.kept('s', [queued(1, message('a'), 'queued', { label: SHARE })]);
      await settled();
      expect([bench.handedOver(), bench.journal.told.at(-1)]).toEqual([
        ['a'],
        `queueDelete ${rename.mock.calls[0][1]}`,
      ]);
    },
  );
});
