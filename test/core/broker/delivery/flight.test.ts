// Outgoing exchanges of QoS 1 and 2: their steps, what waits for a commit, and what a new connection gets again.
import { describe, expect, test, vi } from 'vitest';
import { REPLAY_TIMEOUT_MS } from '../../../../src/core/broker/delivery/retained-first.ts';
import { PUBREL } from '../../../../src/core/mqtt/packet-type.ts';
import { message, queued } from '../../../harness/journal.ts';
import { settled } from '../room.ts';
import { OutboxBench } from './bench.ts';

/** A stored session whose commits wait for the test. */
function uncommitted(): OutboxBench {
  const bench = new OutboxBench('stored');
  bench.journal.mode = 'held';
  return bench;
}

describe.each(['clean', 'resumable', 'stored'] as const)('in a %s session', (kind) => {
  test('only PUBACK ends an exchange of QoS 1', () => {
    const bench = new OutboxBench(kind).connect();
    const { flight, books } = bench.outbox;
    expect(bench.deliver('a', 1).stored).toBe(kind === 'stored');
    expect([flight.received(1, 0), flight.complete(1), flight.waits(1)]).toEqual([false, false, true]);
    expect(books.waiting).toBe(kind === 'clean' ? 0 : 1);
    expect([flight.acknowledge(1), flight.waits(1), bench.sent()]).toEqual([true, false, ['a']]);
    expect(books).toMatchObject({ offered: 1, delivered: 1, waiting: 0 });
  });

  test('only PUBCOMP after PUBREC ends an exchange of QoS 2', () => {
    const bench = new OutboxBench(kind).connect();
    const { flight } = bench.outbox;
    bench.deliver('a', 2);
    expect([flight.acknowledge(1), flight.complete(1), flight.received(1, 0)]).toEqual([false, false, true]);
    expect([flight.received(1, 0x80), flight.complete(1), flight.waits(1)]).toEqual([true, true, false]);
    expect(bench.sent()).toEqual(['a', 'PUBREL 1']);
  });

  test('a PUBREC that refuses the message ends its exchange', () => {
    const bench = new OutboxBench(kind).connect();
    const { flight } = bench.outbox;
    bench.deliver('a', 2);
    expect([flight.received(1, 0x80), flight.waits(1), bench.sent()]).toEqual([true, false, ['a']]);
  });

  test.each([0, 1, 2] as const)('a message of QoS %i that is too large leaves the window open', (qos) => {
    const bench = new OutboxBench(kind).connect({ maximumPacketSize: 50, receiveMaximum: 1 });
    bench.deliver('large', qos, { payloadBytes: 50 });
    expect(bench.outbox.books).toMatchObject({ offered: 1, delivered: 0, dropped: 1, waiting: 0 });
    bench.deliver('small', 1);
    expect([bench.sent(), bench.dropped(), bench.handedOver()]).toEqual([['small'], ['too-large large'], []]);
  });
});

describe('PUBREL', () => {
  function received(): OutboxBench {
    const bench = uncommitted().connect();
    bench.deliver('a', 2);
    bench.journal.commit();
    bench.outbox.flight.received(1, 0);
    expect(bench.sent()).toEqual(['a']);
    return bench;
  }

  test('waits until the first PUBREC is stored, and no longer', () => {
    const bench = received();
    bench.outbox.flight.received(1, 0);
    expect(bench.sent()).toEqual([]);
    bench.journal.commit();
    expect(bench.sent()).toEqual(['PUBREL 1', 'PUBREL 1']);
    bench.outbox.flight.received(1, 0);
    expect(bench.packets()).toMatchObject([{ type: PUBREL, reasonCode: 0 }]);
  });

  test('also waits on a new connection, and goes only to that one', () => {
    const bench = received().reconnect();
    expect(bench.sent()).toEqual([]);
    bench.journal.commit();
    expect(bench.sent()).toEqual(['PUBREL 1']);
  });

  test.each([
    [5, 0x92],
    [4, 0],
  ] as const)('for an unknown identifier has, in version %i, code %i', (version, reasonCode) => {
    const bench = new OutboxBench('resumable').connect({ version });
    bench.deliver('a', 1);
    expect(bench.outbox.flight.received(9, 0)).toBe(true);
    expect(bench.packets()[1]).toMatchObject({ type: PUBREL, packetId: 9, reasonCode });
  });

  test('is withheld for a message that has yet to be resent', () => {
    const bench = new OutboxBench('resumable').connect();
    bench.deliverEach(['a', 'b'], 2);
    const { flight } = bench.reconnect({ receiveMaximum: 1 }).outbox;
    expect([flight.received(2, 0), flight.received(1, 0), flight.complete(1)]).toEqual([true, true, true]);
    expect(bench.sent()).toEqual(['a DUP', 'PUBREL 1', 'b DUP']);
  });
});

describe('a PUBLISH to a stored session', () => {
  test.each([
    [1, ['queued', 'live'], []],
    [2, [], ['queued', 'live']],
  ] as const)('at QoS %i: %j go before the commit, %j after it', (qos, before, after) => {
    const bench = uncommitted();
    bench.deliver('queued', qos);
    bench.connect().deliver('live', qos);
    expect(bench.sent()).toEqual(before);
    bench.journal.commit();
    expect(bench.sent()).toEqual(after);
  });

  test('has each of its steps recorded', () => {
    const bench = uncommitted();
    const record = vi.spyOn(bench.journal, 'messageState');
    bench.deliver('a', 2);
    bench.connect().reconnect().journal.commit();
    bench.outbox.flight.received(2, 0);
    const steps = record.mock.calls.map(([, , state, packetId]) => `${state} ${packetId}`);
    expect(steps).toEqual(['sent 1', 'queued 0', 'sent 2', 'received 2']);
  });

  test('is not released by the commit of an earlier one', () => {
    const bench = uncommitted().connect();
    const waits = vi.spyOn(bench.journal, 'whenDurable');
    bench.deliverEach(['a', 'b'], 2);
    const [firstCommit] = waits.mock.calls[0];
    firstCommit();
    expect(bench.sent()).toEqual(['a']);
  });

  test.each([
    [0, ['PUBREL 1']],
    [0x80, []],
  ])('is not sent after a premature PUBREC with code %i', (reasonCode, sent) => {
    for (const reconnects of [false, true]) {
      const bench = uncommitted().connect();
      bench.deliver('a', 2);
      bench.outbox.flight.received(1, reasonCode);
      if (reconnects) bench.reconnect();
      bench.journal.commit();
      expect(bench.sent()).toEqual(sent);
    }
  });

  test('still waits for its commit after a reconnect, also beyond the new window', () => {
    const bench = uncommitted().connect();
    bench.subscribe(
      '#',
      ['a', 'b'].map((topic) => message(topic, 'x', { qos: 2 })),
    );
    bench.deliver('live', 1);
    bench.catchUp().outbox.queue?.purge();
    bench.outbox.limits = { ...bench.outbox.limits, inflight: 1 };
    bench.reconnect();
    bench.outbox.limits = { ...bench.outbox.limits, inflight: 2 };
    expect(bench.sent()).toEqual([]);
    bench.journal.commit();
    expect(bench.packets()).toMatchObject([
      { topic: 'a', packetId: 1 },
      { topic: 'b', packetId: 2 },
    ]);
  });
});

describe('while QoS 2 waits for a failing disk', () => {
  function failing(): OutboxBench {
    const bench = uncommitted().connect();
    bench.deliver('exact', 2);
    bench.deliverEach(['a', 'b'], 1);
    bench.journal.diskFault = 'EIO';
    return bench;
  }

  function recover({ journal }: OutboxBench): void {
    journal.diskFault = null;
    journal.commit();
  }

  test('QoS 1 does not pass it if the fault is already over', () => {
    const bench = failing();
    bench.journal.diskFault = null;
    bench.journal.commit(0x80);
    expect(bench.sent()).toEqual([]);
  });

  test('QoS 1 passes it only when its own write has failed', () => {
    const bench = failing();
    vi.spyOn(bench.journal, 'whenDurable').mockImplementationOnce(() => {});
    bench.deliver('recent', 1);
    bench.journal.commit(0x80);
    expect(bench.sent()).toEqual(['a', 'b']);
  });

  test('it follows when all that have passed it are acknowledged', () => {
    const bench = failing();
    bench.outbox.flight.acknowledge(3);
    bench.deliver('c', 1);
    bench.journal.commit(0x80);
    recover(bench);
    expect(bench.sent()).toEqual(['a', 'c']);
    expect(bench.acknowledge('a').sent()).toEqual([]);
    expect(bench.acknowledge('c').sent()).toEqual(['exact']);
  });

  test('QoS 1 does not pass it while the client is away', () => {
    const bench = uncommitted().connect();
    bench.subscribe('#', [message('exact', 'x', { qos: 2 }), message('a')]);
    bench.deliver('live', 1);
    bench.catchUp().outbox.detach();
    bench.journal.diskFault = 'EIO';
    bench.journal.commit(0x80);
    recover(bench.connect());
    expect(bench.packets()).toMatchObject([{ topic: 'exact' }, { topic: 'a' }, { topic: 'live' }]);
  });

  test('it does not wait for those that a smaller window has put back behind it', () => {
    const bench = uncommitted().connect();
    bench.subscribe('#', [message('exact', 'x', { qos: 2 }), message('a'), message('b')]);
    bench.deliver('live', 1);
    bench.catchUp().journal.diskFault = 'EIO';
    bench.journal.commit(0x80);
    recover(bench);
    bench.journal.mode = 'at once';
    expect(bench.sent()).toEqual(['a', 'b']);
    expect(bench.reconnect({ receiveMaximum: 1 }).packets()).toMatchObject([{ topic: 'exact' }]);
  });
});

describe('a new connection', () => {
  test('gets as many exchanges as its window holds, counting those that await PUBCOMP', () => {
    const bench = new OutboxBench('resumable').connect();
    bench.deliver('a', 2);
    bench.deliverEach(['b', 'c'], 1);
    bench.outbox.flight.received(1, 0);
    expect(bench.reconnect({ receiveMaximum: 2 }).sent()).toEqual(['PUBREL 1', 'b DUP']);
    expect(bench.acknowledge('b').packets()).toMatchObject([{ topic: 'c', dup: true, packetId: 3 }]);
  });

  test('gets the remaining retransmissions before the queue if one is now forbidden', () => {
    const bench = new OutboxBench('resumable', { queueQos0: true }).connect();
    bench.deliverEach(['secret', 'b'], 1);
    bench.outbox.detach();
    bench.deliver('c', 0);
    bench.owner.mayReceive.mockImplementation((topic) => topic !== 'secret');
    expect([bench.reconnect().sent(), bench.dropped()]).toEqual([['b DUP', 'c'], ['forbidden secret']]);
    expect(bench.outbox).toMatchObject({ inflightCount: 1, books: { delivered: 1 } });
  });

  test('gets a retained message again where it was first sent', () => {
    const bench = new OutboxBench('resumable').connect();
    bench.deliver('before', 1);
    bench.subscribe('state', [message('state')]);
    bench.deliver('after', 1);
    bench.catchUp().clock.advance(2 * REPLAY_TIMEOUT_MS);
    expect(bench.sent()).toEqual(['before', 'state', 'after']);
    expect(bench.reconnect().sent()).toEqual(['before DUP', 'state DUP', 'after DUP']);
  });

  test('gets a retained message first that was still waiting for its commit', () => {
    const bench = uncommitted().connect();
    bench.subscribe('state', [message('state', 'x', { qos: 2 })]);
    bench.deliver('live', 1);
    bench.catchUp().outbox.detach();
    bench.journal.commit();
    expect(bench.sent()).toEqual([]);
    expect(bench.connect().packets()).toMatchObject([{ topic: 'state' }, { topic: 'live' }]);
  });
});

describe('after a restart', () => {
  test('exchanges go on with their identifiers, and need no commit', async () => {
    const bench = uncommitted().restore(
      queued(7, message('secret'), 'received', { qos: 2 }),
      queued(8, message('b'), 'sent', { qos: 2 }),
      queued(9, message('c'), 'sent'),
    );
    bench.owner.mayReceive.mockImplementation((topic) => topic !== 'secret');
    const { flight, books } = bench.connect().outbox;
    await settled(1);
    expect([bench.sent(), bench.journal.told]).toEqual([['PUBREL 7', 'b DUP', 'c DUP'], []]);
    expect([flight.complete(7), flight.received(8, 0), flight.acknowledge(9)]).toEqual([true, true, true]);
    expect(books).toMatchObject({ offered: 3, delivered: 2, waiting: 1 });
  });

  test('a message whose identifier is in use waits until another is stored, and stays a retransmission', async () => {
    const how = { qos: 2, packetId: 7 } as const;
    const bench = uncommitted().restore(queued(1, message('a'), 'sent', how), queued(2, message('b'), 'sent', how));
    bench.connect();
    await settled(1);
    expect(bench.sent()).toEqual(['a DUP']);
    expect(bench.reconnect().sent()).toEqual(['a DUP']);
    bench.journal.commit();
    expect(bench.sent()).toEqual(['b DUP']);
    expect(bench.idOf('b')).not.toBe(7);
  });
});
