// A peer's output buffer: bytes leave in order over every kind of sink, and all memory returns to the pool.

import { describe, expect, test, vi } from 'vitest';
import { SharedBytes } from '../../../src/core/base/bytes/shared-bytes.ts';
import { BlockPool, type ByteSink, copyBytes, type WriteDone, Writer } from '../../../src/core/base/bytes/writer.ts';
import { Turn } from '../../../src/core/base/flow/turn.ts';

const SOURCE = Buffer.from(Array.from({ length: 150_000 }, (_, i) => i % 251));

/** Unless `taken`, the sink reads the bytes only in drain(), as a full socket does. */
function writing(offers: boolean, taken: boolean) {
  const pending: [Uint8Array, WriteDone?][] = [];
  const sent: Buffer[] = [];
  const drain = (): void => {
    for (const [bytes, done] of pending.splice(0)) {
      sent.push(Buffer.from(bytes));
      done?.();
    }
  };
  const offer = (bytes: Uint8Array): boolean => {
    pending.push([bytes]);
    if (taken) drain();
    return taken;
  };
  const sink: ByteSink = { offers, taken, offer, write: (...write) => pending.push(write), cork() {}, uncork() {} };
  const [turn, pool] = [new Turn(), new BlockPool()];
  return { writer: new Writer(turn, pool, sink), turn, pool, sent, drain };
}

test.each([
  ['confirms each write later', false, false],
  ['is full', true, false],
  ['takes everything at once', true, true],
])('a sink that %s gets every byte in order', (_, offers, taken) => {
  for (const method of ['append', 'spread'] as const) {
    const { writer, turn, pool, sent, drain } = writing(offers, taken);
    let at = 0;
    for (const sizes of [[1], [2047, 1], [33, 3000, 20_000], [70_000, 5], [9]]) {
      turn.enter();
      for (const size of sizes) {
        writer[method](SOURCE, at, at + size);
        at += size;
      }
      turn.leave();
      expect(writer.queuedBytes).toBe(taken ? 0 : at);
    }
    drain();
    expect(Buffer.concat(sent).equals(SOURCE.subarray(0, at))).toBe(true);
    expect([writer.queuedBytes, pool.usedBytes]).toEqual([0, 0]);
  }
});

test('a writer that closes sends nothing more, and returns all its blocks', () => {
  const { writer, pool, sent, drain } = writing(false, false);
  writer.append(SOURCE, 0, 1);
  writer.flush();
  writer.reserve(1);
  writer.spread(SOURCE, 0, 100_000);
  writer.close();
  writer.close();
  writer.flush();
  drain();
  expect([sent.length, writer.closed, writer.queuedBytes, pool.usedBytes]).toEqual([1, true, 0, 0]);
});

test('blocks grow with a burst, and shrink after eight small writes in a row', () => {
  const { writer, pool } = writing(true, true);
  const blockFor = (bytes: number): number => {
    writer.append(SOURCE, 0, bytes);
    const { usedBytes } = pool;
    writer.flush();
    return usedBytes;
  };
  expect([2048, 2049, 16_385, 1, 4096].map(blockFor)).toEqual([2048, 16_384, 65_536, 65_536, 65_536]);
  const expected = [65_536, 16_384, 2048, 2048].flatMap((size) => Array(8).fill(size));
  expect(expected.map(() => blockFor(1))).toEqual(expected);
});

test.each([true, false])('output leaves unless the gateway has lost its lease (lost: %s)', (fenced) => {
  const { writer, turn, sent } = writing(true, true);
  turn.fenced = () => fenced;
  writer.append(SOURCE, 0, 1);
  writer.flush();
  turn.touch({ dirty: false, flush: () => sent.push(SOURCE) });
  turn.settle();
  expect(sent).toHaveLength(fenced ? 0 : 2);
});

describe('the calls that a sink gets', () => {
  /** Confirms no write by itself. */
  function recording(more: Partial<ByteSink> = {}, onRoom?: () => void) {
    const calls: string[] = [];
    const unconfirmed: WriteDone[] = [];
    const sink: ByteSink = {
      write(bytes, done) {
        calls.push(`write ${bytes.length}`);
        unconfirmed.push(done);
      },
      offer(bytes) {
        calls.push(`offer ${bytes.length}`);
        return more.taken === true;
      },
      cork: () => calls.push('cork'),
      uncork: () => calls.push('uncork'),
      ...more,
    };
    const [turn, pool] = [new Turn(), new BlockPool()];
    return { writer: new Writer(turn, pool, sink, onRoom), turn, pool, calls, unconfirmed };
  }
  const QUICK = { offers: true, taken: true };
  const FULL = { offers: true, taken: false };

  test.each([
    [{}, [], []],
    [{}, [2000, 48], ['write 2048']],
    [{}, [2000, 49], ['cork', 'write 2000', 'write 49', 'uncork']],
    [QUICK, [], []],
    [QUICK, [5], ['offer 5']],
    [QUICK, [2000, 49], ['cork', 'offer 2000', 'offer 49', 'uncork']],
    [FULL, [5], ['offer 5', 'write 0']],
    [{ ...FULL, offerAll: () => true }, [2000, 49], []],
  ])('are as few as possible: %j with pieces of %j gets %j', (sink, sizes, expected) => {
    const { writer, calls } = recording(sink);
    for (const size of sizes) writer.append(SOURCE, 0, size);
    writer.flush();
    expect(calls).toEqual(expected);
  });

  test.each([
    [1024, 1024, [2048]],
    [1024, 1025, [2048, 1]],
    [1025, 1023, [2048]],
    [1025, 1024, [1025, 1024]],
    [1, 140_000, [2048, 65_536, 65_536, 6881]],
  ])('after %i bytes, spread() of %i more fills blocks with %j', (first, more, blocks) => {
    const { writer, calls } = recording();
    writer.append(SOURCE, 0, first);
    writer.spread(SOURCE, 7, 7 + more);
    writer.flush();
    expect(calls.filter((call) => call.startsWith('write'))).toEqual(blocks.map((bytes) => `write ${bytes}`));
  });

  test.each([
    ['write', {}],
    ['offer', QUICK],
  ])('include no empty %s around shared bytes', (verb, sink) => {
    const { writer, turn, calls } = recording(sink);
    turn.enter();
    writer.refer(new SharedBytes(SOURCE), 10, 30);
    expect(writer.queuedBytes).toBe(20);
    turn.leave();
    expect(calls).toEqual(['cork', `${verb} 20`, 'uncork']);
  });

  test('make room once they are confirmed, unless the writer has closed', () => {
    const onRoom = vi.fn();
    const { writer, unconfirmed } = recording({}, onRoom);
    for (const size of [2000, 49]) writer.append(SOURCE, 0, size);
    writer.flush();
    unconfirmed[0]();
    expect([writer.closed, writer.queuedBytes, onRoom.mock.calls.length]).toEqual([false, 49, 1]);
    writer.close();
    unconfirmed[1]();
    expect([writer.queuedBytes, onRoom.mock.calls.length]).toEqual([0, 1]);
  });
});

test('a peer counts as answered once its output has been flushed', () => {
  const { writer } = writing(true, true);
  writer.append(SOURCE, 0, 1);
  expect(writer.answered).toBe(false);
  writer.flush();
  expect(writer.answered).toBe(true);
});

test('a peer that fills a block gets a larger one, up to 64 KB', () => {
  const { writer } = writing(true, true);
  const sizes = Array.from({ length: 4 }, () => {
    writer.reserve(1);
    writer.advance(writer.block.length);
    return writer.block.length;
  });
  writer.close();
  expect(sizes).toEqual([2048, 16_384, 65_536, 65_536]);
});

test('a reserved block that turns out too small goes back to the pool', () => {
  const { writer, pool } = writing(true, true);
  for (const bytes of [1, 3000]) writer.reserve(bytes);
  expect(pool.usedBytes).toBe(16_384);
});

test('spread() takes no larger block than its bytes need', () => {
  const { writer, pool } = writing(true, true);
  writer.spread(SOURCE, 100_000, 102_048);
  expect(pool.usedBytes).toBe(2048);
});

describe('the pool', () => {
  test.each([
    [2048, 0, 1024],
    [16_384, 1, 256],
    [65_536, 2, 128],
  ])('keeps a limited number of free blocks of %i bytes', (_, size, kept) => {
    const pool = new BlockPool();
    const blocks = new Set(Array.from({ length: kept + 1 }, () => pool.take(size)));
    for (const block of blocks) pool.give(block);
    expect([...blocks].filter(() => blocks.has(pool.take(size))).length).toBe(kept);
  });

  test('reuses a large buffer', () => {
    const pool = new BlockPool();
    const buffer = pool.takeLarge(100_000);
    pool.give(buffer);
    expect(pool.takeLarge(100_000) === buffer).toBe(true);
  });
});

test.each([0, 32, 33])('copyBytes() copies %i bytes and touches no others', (bytes) => {
  const target = Buffer.alloc(bytes + 2);
  copyBytes(SOURCE, 5, target, 1, bytes);
  expect([...target]).toEqual([0, ...SOURCE.subarray(5, 5 + bytes), 0]);
});
