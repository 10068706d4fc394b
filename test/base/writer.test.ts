// A peer's output buffer: bytes leave in order over every kind of sink, and all memory returns to the pool.
import { expect, test } from 'vitest';
import { BlockPool, type ByteSink, type WriteDone, Writer } from '../../src/base/bytes/writer.ts';
import { Turn } from '../../src/base/flow/turn.ts';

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
