// Turns of reads that share a flush.
import { setImmediate as endOfRound } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { Turn } from '../../src/base/flow/turn.ts';

function reads() {
  const turn = new Turn();
  const output = { dirty: false, flushes: 0, flush: () => void output.flushes++ };
  const read = (source: number, bytes = 100, atMs = 0): void => {
    turn.enter();
    turn.touch(output);
    turn.leaveRead(source, bytes, atMs);
  };
  return { turn, output, read };
}

it('many sockets that are read in one round lead to one write, at its end', async () => {
  const { output, read } = reads();
  for (let source = 1; source <= 50; source++) read(source);
  expect(output.flushes).toBe(0);
  await endOfRound();
  expect(output.flushes).toBe(1);
});

it('two sockets that answer each other are written to at once', () => {
  const { output, read } = reads();
  for (const source of [1, 2, 1, 2, 2, 1]) read(source);
  expect(output.flushes).toBe(4);
});

it.each([
  ['bytes', 32_768, 0],
  ['time', 100, 0.25],
])('pending output is bounded in %s', (_, bytes, atMs) => {
  const { output, read } = reads();
  read(1);
  read(2, bytes, atMs);
  expect(output.flushes).toBe(1);
});

it('settle() flushes pending output for a connection that is about to end', () => {
  const { turn, output, read } = reads();
  read(1);
  turn.settle();
  expect(output.flushes).toBe(1);
});

it('a read after a pause is answered at once, and those right behind it share a write', async () => {
  const { output, read } = reads();
  read(1, 100, 5);
  expect(output.flushes).toBe(1);
  read(2, 100, 5.01);
  read(3, 100, 5.02);
  await endOfRound();
  expect(output.flushes).toBe(2);
});
