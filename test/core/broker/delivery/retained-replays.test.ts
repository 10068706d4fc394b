// The retained messages of a new subscription, and their place among the live messages of an outbox.
import { describe, expect, test } from 'vitest';
import { REPLAY_TIMEOUT_MS } from '../../../../src/core/broker/delivery/retained-first.ts';
import { message, queued } from '../../../harness/journal.ts';
import { settled } from '../room.ts';
import { OutboxBench } from './bench.ts';

const STATE = [message('state')];

/** Lines up a replay that cannot begin, because its SUBACK is still to come. */
function unanswered(bench: OutboxBench): OutboxBench {
  bench.outbox.addReplay({ filter: '#', target: bench.target(), next: () => null, unanswered: true });
  return bench;
}

describe('retained messages', () => {
  test.each([
    [0, 2, 0],
    [2, 0, 0],
    [2, 1, 1],
  ] as const)('of QoS %i go to a subscription of QoS %i at QoS %i, with RETAIN', (published, granted, qos) => {
    const bench = new OutboxBench('clean').connect();
    bench.subscribe('#', [message('state', 'x', { qos: published })], { qos: granted });
    expect(bench.stats.queuedBytes).toBeGreaterThan(0);
    expect(bench.catchUp().packets()).toMatchObject([{ qos, retain: true, dup: false }]);
    expect(bench.acknowledge('state').stats).toMatchObject({ queuedBytes: 0, books: { offered: 1, delivered: 1 } });
  });

  test('are left out if they are forbidden or too large', () => {
    const bench = new OutboxBench('clean').connect({ maximumPacketSize: 50 });
    bench.owner.mayReceive.mockImplementation((topic) => topic !== 'secret');
    bench.subscribe('#', [message('secret'), message('large', 'x'.repeat(50)), ...STATE], { qos: 0 });
    expect([bench.catchUp().sent(), bench.outbox.books.delivered]).toEqual([['state'], 1]);
  });

  test.each([
    [0, ['live', 'state'], []],
    [1, ['live'], ['state']],
  ] as const)('at QoS %i: %j go while the window is closed, %j when it opens', (qos, before, after) => {
    const bench = new OutboxBench('clean', { inflight: 1 }).connect();
    bench.deliver('live', 1);
    bench.subscribe('#', STATE, { qos });
    expect([bench.catchUp().sent(), bench.acknowledge('live').sent()]).toEqual([before, after]);
  });

  test('wait for room in the write buffer', () => {
    const bench = new OutboxBench('clean', { writeBuffer: 1 }).connect();
    bench.subscribe('#', [message('a'), message('b')]);
    expect([bench.catchUp().sent(), bench.catchUp().sent()]).toEqual([['a'], ['b']]);
  });

  test('are sent in slices', () => {
    const bench = new OutboxBench('clean').connect();
    bench.subscribe('#', Array(300).fill(message('t')), { qos: 0 });
    expect(bench.catchUp().outbox.sent).toBeLessThan(300);
    const [nextSlice] = bench.owner.later.mock.calls[0];
    nextSlice();
    expect(bench.outbox.sent).toBe(300);
  });

  test.each([0, 1] as const)('of two subscriptions keep their places among live messages of QoS %i', (qos) => {
    const bench = new OutboxBench('clean').connect().stall();
    bench.deliver('1', qos);
    bench.subscribe('2', [message('2')]);
    bench.deliver('3', qos);
    bench.subscribe('4', [message('4')]);
    bench.deliver('5', qos);
    expect(bench.catchUp().sent().join('')).toBe('12345');
  });

  test('wait for older QoS 0 that is written a window at a time', () => {
    const bench = new OutboxBench('clean', { writeBuffer: 2_000_000 }).connect().stall();
    bench.deliver('large', 0, { payloadBytes: 300_000 });
    bench.deliver('small', 0);
    bench.subscribe('#', STATE);
    expect([bench.catchUp().sent(), bench.catchUp().sent()]).toEqual([['large'], ['small', 'state']]);
  });

  test.each([false, true])('wait for older messages from the store (after a reconnect: %s)', async (reconnects) => {
    const bench = new OutboxBench('stored').restore(queued(1, message('old'))).connect();
    bench.subscribe('#', STATE);
    if (reconnects) bench.reconnect();
    bench.catchUp();
    await settled(1);
    expect(bench.sent()).toEqual(['old', 'state']);
  });

  test.each<[string, (bench: OutboxBench) => unknown]>([
    ['a disconnect', (bench) => bench.outbox.detach()],
    ['the end of the session', (bench) => bench.outbox.end()],
  ])('whose SUBACK is still to come are forgotten at %s', (_, end) => {
    const bench = unanswered(new OutboxBench('resumable').connect());
    end(bench);
    expect(bench.stats.queuedBytes).toBe(0);
  });
});

describe('live messages behind retained ones', () => {
  test.each([
    ['resumable', 1, ['state'], ['live']],
    ['resumable', 0, ['state', 'live'], []],
    ['clean', 1, ['state', 'live'], []],
  ] as const)('wait for their acknowledgement only if those may be resent (%s, QoS %i)', (kind, qos, before, after) => {
    const bench = new OutboxBench(kind).connect();
    bench.subscribe('#', STATE, { qos });
    bench.deliver('live', 1);
    expect([bench.catchUp().sent(), bench.acknowledge('state').sent()]).toEqual([before, after]);
  });

  test('do not wait for the acknowledgement of those that have passed nothing', () => {
    const bench = new OutboxBench('resumable').connect();
    bench.subscribe('#', STATE);
    bench.catchUp().deliver('live', 1);
    expect(bench.sent()).toEqual(['state', 'live']);
  });

  test.each([0, 1] as const)('at QoS %i stop waiting when nothing has moved for ten seconds', (qos) => {
    const bench = unanswered(new OutboxBench('clean').connect());
    bench.deliverEach(['a', 'b'], qos);
    expect(bench.catchUp().sent()).toEqual([]);
    bench.clock.advance(REPLAY_TIMEOUT_MS);
    bench.deliver('c', qos);
    expect(bench.sent()).toEqual(['a', 'b', 'c']);
  });

  test('stop waiting when the client unsubscribes', () => {
    const bench = unanswered(new OutboxBench('clean').connect());
    bench.deliver('live', 1);
    bench.outbox.dropReplay('#');
    expect(bench.sent()).toEqual(['live']);
  });

  test.each([0, 1] as const)('at QoS %i go first rather than being lost', (qos) => {
    const bench = unanswered(new OutboxBench('clean', { queueLength: 2, writeBuffer: 500 }).connect());
    bench.ledger.spareLimit = 1;
    bench.ledger.add('queued', 1);
    bench.deliverEach(['a', 'b', 'c', 'd'], qos);
    expect([bench.catchUp().sent(), bench.dropped()]).toEqual([['a', 'b', 'c', 'd'], []]);
  });

  test.each([
    [2, 'state'],
    [3, 'live'],
  ])('of which %i wait in a queue for 4 let "%s" through the window first', (count, first) => {
    const bench = new OutboxBench('clean', { inflight: 1, queueLength: 4 }).connect();
    bench.deliver('open', 1);
    bench.subscribe('#', STATE);
    bench.deliverEach(Array(count).fill('live'), 1);
    expect([bench.sent(), bench.acknowledge('open').sent()]).toEqual([['open'], [first]]);
  });
});
