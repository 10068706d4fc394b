// Turns of reads that share a flush.

import { setImmediate as endOfRound } from 'node:timers/promises';
import { expect, it, vi } from 'vitest';
import type { Coalescer } from '../../../src/core/base/flow/coalescer.ts';
import { Turn } from '../../../src/core/base/flow/turn.ts';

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

it('each socket gets an id of its own', () => {
  const turn = new Turn();
  expect([turn.newSource(), turn.newSource()]).toEqual([1, 2]);
});

it.each([
  [32_767, 0.24, 0],
  [32_768, 0.24, 1],
  [32_767, 0.25, 1],
])('a series of reads of %i bytes in %d ms leads to %i writes before the round ends', (bytes, lastMs, flushes) => {
  const { output, read } = reads();
  read(1, 100, 0);
  read(2, 100, 0.125);
  read(3, bytes - 200, lastMs);
  expect(output.flushes).toBe(flushes);
});

it.each([
  [2, 1],
  [3, 0],
])('a read after a pause that has output for %i peers leads to %i writes at once', (peers, flushes) => {
  const { turn, output, read } = reads();
  for (let i = 1; i < peers; i++) turn.touch({ dirty: false, flush() {} });
  read(1, 100, 0.25);
  expect(output.flushes).toBe(flushes);
});

it('a read without output neither ends a pause nor counts towards the next write', () => {
  const { turn, output, read } = reads();
  const readSilently = (source: number, atMs: number): void => {
    turn.enter();
    turn.leaveRead(source, 32_700, atMs);
  };
  readSilently(1, 5);
  read(2, 100, 5.01);
  expect(output.flushes).toBe(1);
  readSilently(3, 5.02);
  read(4, 100, 5.03);
  expect(output.flushes).toBe(1);
});

it.each([
  [true, 32_767, ['read', 'write', 'pause']],
  [true, 32_768, ['write', 'read']],
  [false, 100, ['write', 'read']],
])('a round that is to pause (%s) after a read of %i bytes goes %j', async (pauses, bytes, expected) => {
  const turn = new Turn();
  const events: string[] = [];
  turn.coalescer = { read: () => pauses, pause: () => events.push('pause') } as unknown as Coalescer;
  turn.enter();
  turn.touch({ dirty: false, flush: () => events.push('write') });
  turn.noteRead({ requestedMs: 0, answered: false }, bytes, 5, 1);
  turn.leaveRead(1, bytes, 5);
  events.push('read');
  await endOfRound();
  expect(events).toEqual(expected);
});

it('a round without a read does not pause', async () => {
  const { turn, output } = reads();
  const pause = vi.fn();
  turn.coalescer = { read: () => true, pause } as unknown as Coalescer;
  for (const hasRead of [false, true, false]) {
    if (hasRead) turn.noteRead({ requestedMs: 0, answered: false }, 1, 0, 1);
    turn.touch(output);
    await endOfRound();
  }
  expect([output.flushes, pause.mock.calls.length]).toEqual([3, 1]);
});
