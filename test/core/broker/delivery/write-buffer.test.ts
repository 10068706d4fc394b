// How much an outbox writes to a client that is slow to read, and how much QoS 0 it keeps beyond that.
import { describe, expect, test } from 'vitest';
import { kernelBytesOf, WINDOW_BYTES } from '../../../../src/core/base/flow/fair-backlog.ts';
import { message, queued } from '../../../harness/journal.ts';
import { settled } from '../room.ts';
import { OutboxBench } from './bench.ts';

const KB = 1024;
const SOCKET = { connection: { kind: 'unix', queuedBytes: 0 } };

function useUpSpareMemory({ ledger }: OutboxBench): void {
  ledger.spareLimit = 1;
  ledger.add('unsent', 1);
}

test.each([
  [16 * KB, 16 * KB, false],
  [16 * KB - 1, 16 * KB, true],
  [16 * KB, 16 * KB - 1, true],
  [16 * KB, null, true],
])(
  'without spare memory, a client with %i bytes in its writer and %s in its socket is ready: %s',
  (bytes, queuedBytes, ready) => {
    const bench = new OutboxBench('clean').connect(
      queuedBytes === null ? {} : { connection: { kind: 'tcp', queuedBytes } },
    );
    expect(bench.stall(bytes).outbox.ready).toBe(true);
    useUpSpareMemory(bench);
    expect(bench.outbox.ready).toBe(ready);
  },
);

test('the queue is written only as far as the write buffer has room', () => {
  const bench = new OutboxBench('clean', { writeBuffer: 1 }).connect().stall();
  bench.deliverEach(['a', 'b'], 1);
  expect([bench.catchUp().sent(), bench.catchUp().sent()]).toEqual([['a'], ['b']]);
});

describe('postponed QoS 0', () => {
  test('that overflows is dropped rather than written ahead', () => {
    const bench = new OutboxBench('clean', { writeBuffer: 1000 }).connect().stall();
    bench.deliver('t', 0, { payloadBytes: 900 });
    bench.writer.queuedBytes = 0;
    bench.deliver('t', 0, { payloadBytes: 900 });
    expect([bench.sent(), bench.dropped()]).toEqual([[], ['slow t']]);
  });

  test.each([
    [0, 2],
    [1, 3],
  ] as const)('is written a window at a time: of three halves at QoS %i, %i', (qos, count) => {
    const bench = new OutboxBench('clean').connect(SOCKET).stall();
    const headerBytes = 8;
    bench.deliverEach(['a', 'b', 'c'], qos, { payloadBytes: WINDOW_BYTES / 2 - headerBytes });
    expect(bench.catchUp().sent()).toHaveLength(count);
  });

  test('is not overtaken when the writer has room again', () => {
    const bench = new OutboxBench('clean').connect().stall();
    bench.deliver('a', 0);
    bench.writer.queuedBytes = 0;
    bench.deliver('b', 0);
    expect([bench.sent(), bench.catchUp().sent(), bench.outbox.books.delivered]).toEqual([[], ['a', 'b'], 2]);
  });

  test('passes the queue while the window is closed', () => {
    const bench = new OutboxBench('clean', { inflight: 1 }).connect().stall();
    bench.deliverEach(['a', 'b'], 1);
    bench.deliver('c', 0);
    expect(bench.catchUp().sent()).toEqual(['a', 'c']);
  });

  test('waits for older messages that are being read from the store', async () => {
    const bench = new OutboxBench('stored')
      .restore(queued(1, message('old')))
      .stall()
      .connect();
    bench.deliver('new', 0);
    bench.catchUp();
    await settled(1);
    expect(bench.sent()).toEqual(['old', 'new']);
  });

  test.each<[string, (bench: OutboxBench) => unknown]>([
    ['a disconnect', (bench) => bench.outbox.detach()],
    ['the end of the session', (bench) => bench.outbox.end()],
  ])('is dropped at %s', (_, end) => {
    const bench = new OutboxBench('resumable').connect().stall();
    bench.deliver('a', 0);
    end(bench);
    expect([bench.dropped(), bench.outbox.backlogBytes, bench.stats.queuedBytes]).toEqual([['slow a'], 0, 0]);
  });

  test.each([
    [0, 5],
    [1, 3],
  ])('with a total limit of %i keeps %i of five times 20 KB', (totalBytes, count) => {
    const bench = new OutboxBench('clean', { totalBytes }).connect().stall();
    bench.deliverEach(Array(5).fill('t'), 0, { payloadBytes: 20 * KB });
    expect(bench.catchUp().sent()).toHaveLength(count);
  });

  test('that overflows is reported again only after the client has caught up', () => {
    const bench = new OutboxBench('clean', { writeBuffer: 100 }).connect().stall();
    const overflow = (): void => bench.deliverEach(['t', 't'], 0, { payloadBytes: 50 });
    overflow();
    bench.outbox.pump();
    overflow();
    expect(bench.owner.trouble.mock.calls).toEqual([['slow']]);
    bench.catchUp().stall();
    overflow();
    expect(bench.owner.trouble).toHaveBeenCalledTimes(2);
  });
});

describe('a full queue', () => {
  test('of a client that has left drops the new message', () => {
    const bench = new OutboxBench('resumable', { queueLength: 1 }).connect(SOCKET);
    bench.outbox.detach();
    bench.deliverEach(['a', 'b'], 1);
    expect([bench.sent(), bench.dropped()]).toEqual([[], ['queue-full b']]);
  });

  test.each([
    [kernelBytesOf('unix') - 1, true, ['a'], []],
    [kernelBytesOf('unix'), true, [], ['queue-full c']],
    [0, false, [], ['queue-full c']],
  ])(
    'with %i bytes beyond the write buffer and spare memory %s writes %j and drops %j',
    (bytes, hasSpare, sent, dropped) => {
      const bench = new OutboxBench('clean', { queueLength: 2 }).connect(SOCKET).stall().stall(bytes);
      if (!hasSpare) useUpSpareMemory(bench);
      bench.deliverEach(['a', 'b', 'c'], 1);
      expect([bench.sent(), bench.dropped()]).toEqual([sent, dropped]);
    },
  );

  test('writes nothing ahead while the write buffers have used up the memory', () => {
    const bench = new OutboxBench('clean', { queueLength: 1 }).connect({
      connection: { kind: 'tcp', queuedBytes: 16 * KB },
    });
    useUpSpareMemory(bench.stall(16 * KB));
    bench.deliverEach(['a', 'b'], 1);
    expect(bench.sent()).toEqual([]);
  });

  test('writes ahead no more than it must, with older QoS 0 first', () => {
    const bench = new OutboxBench('clean', { queueLength: 2 }).connect(SOCKET).stall();
    bench.deliver('older', 0);
    bench.deliverEach(['a', 'b', 'c'], 1);
    expect(bench.sent()).toEqual(['older', 'a']);
    bench.writer.queuedBytes = 0;
    expect(bench.acknowledge('a').sent()).toEqual(['b', 'c']);
  });

  test('stops writing ahead when the window closes', () => {
    const bench = new OutboxBench('clean', { queueBytes: 1000, inflight: 1 }).connect(SOCKET).stall();
    bench.deliverEach(['a', 'b'], 1);
    bench.deliver('postponed', 0);
    bench.deliver('large', 1, { payloadBytes: 700 });
    expect([bench.sent(), bench.dropped()]).toEqual([['a'], ['queue-full large']]);
  });
});

test.each([
  ['resumable', ['a']],
  ['stored', []],
] as const)('a stop writes only what a %s session would lose: %j', (kind, sent) => {
  const bench = new OutboxBench(kind).connect(SOCKET).stall();
  bench.deliver('a', 1);
  bench.outbox.flush();
  expect(bench.sent()).toEqual(sent);
});

test.each(['pump', 'flush'] as const)('%s() gets through thousands of messages that cannot be sent', (method) => {
  const bench = new OutboxBench('clean', { queueLength: 0 }).connect({ maximumPacketSize: 5 }).stall();
  // A mock would record every call.
  Object.assign(bench.owner, { mayReceive: () => true });
  bench.deliverEach(Array(4000).fill('t'), 1);
  bench.writer.queuedBytes = 0;
  bench.outbox[method]();
  expect(bench.outbox.dropped).toBe(4000);
});
