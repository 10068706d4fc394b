// How time is shared between sources: slices, walks, and input that is handed over in pieces.
import { setImmediate as nextRound } from 'node:timers/promises';
import { describe, expect, test, vi } from 'vitest';
import { Pace, SLICE_MS } from '../../../src/core/base/flow/pace.ts';
import { PacedInput } from '../../../src/core/base/flow/paced-input.ts';

/** `spend` moves the clock, and the processor time by as much unless the process did not run. */
function timed() {
  const time = { mono: 1000, cpu: 500 };
  const readCpu = vi.fn(() => time.cpu);
  const pace = new Pace(() => time.mono, readCpu);
  const spend = (ms: number, cpuMs = ms): undefined => {
    time.mono += ms;
    time.cpu += cpuMs;
  };
  return { pace, spend, readCpu };
}

describe('a pace', () => {
  test('ends a slice by processor time, including what was spent before it began', () => {
    const { pace, spend } = timed();
    pace.watch(pace.mono());
    spend(3, 1);
    const slice = pace.begin(3);
    spend(100, SLICE_MS - 2);
    expect(pace.isOver(slice)).toBe(false);
    spend(1);
    expect([pace.isOver(slice), pace.usedMs]).toEqual([true, SLICE_MS]);
  });

  test('reads the processor time, a system call, only when a slice can be over', () => {
    const { pace, spend, readCpu } = timed();
    const slice = pace.begin();
    const reads = [3, 1, 3, 1].map((ms) => {
      spend(ms, 0);
      pace.isOver(slice);
      return readCpu.mock.calls.length;
    });
    expect(reads).toEqual([1, 2, 2, 3]);
  });

  test('samples the processor time for the watchdog every 10 ms', () => {
    const { pace, spend } = timed();
    const used = [0, 9, 1].map((ms) => {
      spend(ms);
      pace.watch(pace.mono());
      return pace.usedMs;
    });
    expect(used).toEqual([0, 9, 0]);
  });

  test('samples short reads, whatever long ones come between them', () => {
    const { pace } = timed();
    pace.sources = new Map();
    for (let i = 0; i < 30; i++) pace.charge({ sourceName: 'long' }, 1);
    pace.charge({ sourceName: 'short' }, 0.25);
    expect([...pace.sources.keys()]).toEqual(['long']);
  });

  test('leaves work that is deferred during a round to the next, and then rests', async () => {
    const mono = vi.fn(() => 0);
    const pace = new Pace(mono);
    const work = vi.fn();
    pace.later(() => pace.later(work));
    for (const calls of [0, 1]) {
      await nextRound();
      expect(work).toHaveBeenCalledTimes(calls);
    }
    const reads = mono.mock.calls.length;
    await nextRound();
    expect(mono).toHaveBeenCalledTimes(reads);
  });

  test('does not wait for another slice after the last step of a walk', async () => {
    const { pace, spend } = timed();
    expect(pace.walk(32, () => spend(1))).toBe(true);
    expect([await pace.walk(1, async () => {}), pace.deferredCount]).toEqual([true, 0]);
  });

  test.each([1, 2])('gives up a walk of two steps that is no longer wanted after step %i', async (last) => {
    let steps = 0;
    const step = () => (++steps === 1 ? Promise.resolve() : undefined);
    expect([await timed().pace.walk(2, step, () => steps < last), steps]).toEqual([false, last]);
  });

  test('adds up the time of each source, and estimates that of short reads', () => {
    const { pace } = timed();
    pace.sources = new Map();
    for (const ms of [0.5, 2]) pace.charge({ sourceName: 'long' }, ms);
    for (let i = 0; i < 70; i++) pace.charge({ sourceName: 'short' }, 0.25);
    expect(Object.fromEntries(pace.sources)).toEqual({ long: 2.5, short: 15.5 });
  });

  test('names at most 1,024 sources, and goes on counting for them', () => {
    const { pace } = timed();
    pace.sources = new Map();
    for (let i = 0; i <= 2000; i++) pace.charge({ sourceName: `s${i % 2000}` }, 1);
    expect([pace.sources.size, pace.sources.get('s0')]).toEqual([1024, 2]);
  });

  test('lets sockets be read after two slices of deferred work', async () => {
    const { pace, spend } = timed();
    let done = 0;
    for (let i = 0; i < 5; i++)
      pace.later(() => {
        spend(SLICE_MS);
        done++;
      });
    for (const expected of [2, 4, 5]) {
      await nextRound();
      expect(done).toBe(expected);
    }
    expect(pace.deferredCount).toBe(5);
  });

  test.each([
    [32, 0],
    [33, 1],
    [49, 2],
  ])('interrupts a walk of %i slow steps %i times', async (count, waits) => {
    const { pace, spend } = timed();
    expect(await pace.walk(count, () => spend(1))).toBe(true);
    expect([pace.mono() - 1000, pace.deferredCount]).toEqual([count, waits]);
  });
});

describe('paced input', () => {
  const INPUT = Buffer.from(Array.from({ length: 8192 }, (_, i) => i % 251));

  function reader(msPerKilobyte: number, runs = true) {
    const { pace, spend, readCpu } = timed();
    const events: (number | string)[] = [];
    const pieces: Buffer[] = [];
    const input = new PacedInput(pace, 'peer', {
      take(buffer, bytes) {
        events.push(bytes);
        pieces.push(Buffer.from(buffer.subarray(0, bytes)));
        spend((bytes / 1024) * msPerKilobyte, runs ? undefined : 0);
      },
      stop: () => events.push('stop'),
      goOn: () => events.push('go on'),
    });
    return { pace, input, events, pieces, readCpu };
  }

  test.each([
    ['is cheap', 0.25, true],
    ['seems costly only because the process did not run', 100, false],
    ['seems to take just one slice for that reason', 1, false],
  ])('that %s soon passes whole', (_, cost, runs) => {
    const { input, events } = reader(cost, runs);
    for (let i = 0; i < 2; i++) input.push(INPUT, INPUT.length);
    expect(events).toEqual([4096, 4096, 8192]);
  });

  test('that is costly passes in pieces of one slice, in order, although its buffer is reused', async () => {
    const { input, events, pieces } = reader(2);
    const buffer = Buffer.from(INPUT);
    input.push(buffer, buffer.length);
    input.push(buffer.fill(7), 1);
    input.push(buffer.fill(8), 1);
    while (input.waiting) await nextRound();
    expect(events).toEqual([4096, 'stop', 2048, 'stop', 2048, 'stop', 1, 'stop', 1, 'go on']);
    expect(Buffer.concat(pieces).equals(Buffer.concat([INPUT, Buffer.of(7, 8)]))).toBe(true);
  });

  test.each([
    ['doubles its pieces while each takes under half a slice', 1.5, [28_672], [4096, 8192, 16_384]],
    ['keeps the size of a piece that takes half a slice', 2, [4096, 8192], [4096, 4096, 4096]],
    ['keeps its size after a short piece that just fits a slice', 4, [300, 4096], [300, 4096]],
  ])('%s', async (_, pieceMs, reads, expected) => {
    const { pace, spend } = timed();
    const sizes: number[] = [];
    const take = (_buffer: Buffer, bytes: number): void => {
      sizes.push(bytes);
      spend(pieceMs);
    };
    const input = new PacedInput(pace, 'peer', { take, stop() {}, goOn() {} });
    for (const bytes of reads) input.push(Buffer.alloc(bytes), bytes);
    while (input.waiting) await nextRound();
    expect(sizes).toEqual(expected);
  });

  test.each([
    [256, [256]],
    [257, [257, 'stop']],
  ])('is timed only above the size of the smallest piece (%i bytes)', (bytes, expected) => {
    const { input, events } = reader(100);
    input.push(INPUT, bytes);
    input.flush();
    expect(events).toEqual(expected);
  });

  test('that takes less than a slice costs no second reading of the processor time', () => {
    const { input, readCpu } = reader(0.25);
    input.push(INPUT, INPUT.length);
    expect(readCpu).toHaveBeenCalledTimes(1);
  });

  test('that has ended is handed over at once, and only once', async () => {
    const { input, events } = reader(2);
    input.push(INPUT, INPUT.length);
    input.flush();
    await nextRound();
    expect(events).toEqual([4096, 'stop', 4096, 'go on']);
  });

  test('is charged to its source, however short it is', () => {
    const { pace, input } = reader(8);
    pace.sources = new Map();
    input.push(INPUT, 128);
    expect([...pace.sources]).toEqual([['peer', 1]]);
  });
});
