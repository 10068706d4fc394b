// Bytes shared by several writers: their memory is reused only after all writers are done.
import { expect, it } from 'vitest';
import { SharedBytes, SpareBuffers } from '../../../src/core/base/bytes/shared-bytes.ts';
import { BlockPool, Writer } from '../../../src/core/base/bytes/writer.ts';
import { Turn } from '../../../src/core/base/flow/turn.ts';

function make(spare: SpareBuffers, bytes = 20_000): SharedBytes {
  const memory = spare.take(bytes);
  memory.fill(7);
  return new SharedBytes(memory.subarray(0, bytes), spare, memory);
}

/** A sink that confirms writes on request. */
function slowSink() {
  const parts: Buffer[] = [];
  const dones: (() => void)[] = [];
  const sink = {
    write: (bytes: Uint8Array, done: () => void) => {
      parts.push(Buffer.from(bytes));
      dones.push(done);
    },
    cork: () => {},
    uncork: () => {},
  };
  return { sink, parts, confirm: () => dones.splice(0).forEach((done) => void done()) };
}

it('memory is freed once the packet is handled and sent by every writer, and is counted once', () => {
  const spare = new SpareBuffers();
  const pool = new BlockPool();
  const turn = new Turn();
  const [a, b] = [slowSink(), slowSink()];
  const writers = [a, b].map(({ sink }) => new Writer(turn, pool, sink));
  const shared = make(spare);
  turn.enter();
  for (const writer of writers) {
    writer.append(Buffer.from('head'), 0, 4);
    writer.refer(shared, 10, 20_000);
    writer.append(Buffer.from('tail'), 0, 4);
    expect(writer.queuedBytes).toBe(19_998);
  }
  turn.leave();
  const blocks = 4 * 2048;
  expect(pool.usedBytes).toBe(20_000 + blocks);
  a.confirm();
  shared.handled();
  expect([spare.bytes, pool.usedBytes]).toEqual([0, 20_000 + blocks / 2]);
  b.confirm();
  expect([spare.bytes, pool.usedBytes]).toEqual([32_768, 0]);
  const expected = Buffer.concat([Buffer.from('head'), Buffer.alloc(19_990, 7), Buffer.from('tail')]);
  for (const { parts } of [a, b]) expect(Buffer.concat(parts).equals(expected)).toBe(true);
  expect(spare.take(17_000).length).toBe(32_768);
});

it('memory with a retained view is not reused', () => {
  const spare = new SpareBuffers();
  const shared = make(spare);
  shared.keep();
  shared.handled();
  expect(spare.bytes).toBe(0);
});

it('a writer that closes releases its unsent data', () => {
  const spare = new SpareBuffers();
  const pool = new BlockPool();
  const writer = new Writer(new Turn(), pool, slowSink().sink);
  const shared = make(spare);
  writer.refer(shared, 0, 20_000);
  shared.handled();
  writer.close();
  expect([spare.bytes, pool.usedBytes]).toEqual([32_768, 0]);
});

it('spare memory is bounded, fits the request, and is released when not needed', () => {
  const spare = new SpareBuffers();
  const buffers = Array.from({ length: 100 }, () => spare.take(300_000));
  for (const buffer of buffers) spare.give(buffer);
  expect(spare.bytes).toBeLessThanOrEqual(16 << 20);
  expect(spare.take(20_000).length).toBeLessThan(64_000);
  spare.trim();
  const { bytes } = spare;
  spare.give(spare.take(300_000));
  spare.trim();
  expect(spare.bytes).toBeLessThan(bytes);
  spare.trim();
  spare.trim();
  expect(spare.bytes).toBe(0);
});

it("bytes that need not be contiguous fill a writer's blocks in sequence", () => {
  const { sink, parts, confirm } = slowSink();
  const pool = new BlockPool();
  const turn = new Turn();
  const writer = new Writer(turn, pool, sink);
  const source = Buffer.from(Array.from({ length: 200_000 }, (_, i) => (i * 7) >> 3));
  turn.enter();
  writer.append(source, 0, 10);
  writer.spread(source, 10, 150_000);
  writer.spread(source, 150_000, 150_003);
  writer.spread(source, 150_003, 200_000);
  turn.leave();
  expect(Buffer.concat(parts).equals(source)).toBe(true);
  expect(Math.max(...parts.map(({ length }) => length))).toBeLessThanOrEqual(65_536);
  confirm();
  expect(pool.usedBytes).toBe(0);
});
