// How time is shared between sources: slices, walks, and input that is handed over in pieces.
import { setImmediate as nextRound } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import { Pace, SLICE_MS } from '../../src/base/flow/pace.ts';
import { PacedInput } from '../../src/base/flow/paced-input.ts';

/** `spend` moves the clock, and the processor time by as much unless the process did not run. */
function timed() {
  const time = { mono: 1000, cpu: 500 };
  const pace = new Pace(
    () => time.mono,
    () => time.cpu,
  );
  const spend = (ms: number, cpuMs = ms): undefined => {
    time.mono += ms;
    time.cpu += cpuMs;
  };
  return { pace, spend };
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
    const { pace, spend } = timed();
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
    return { pace, input, events, pieces };
  }

  test.each([
    ['is cheap', 0.25, true],
    ['seems costly only because the process did not run', 100, false],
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
