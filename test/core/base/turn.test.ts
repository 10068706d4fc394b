// One flush per object and turn: src/core/base/flow/turn.ts.

import { describe, expect, test, vi } from 'vitest';
import { type Flushable, Turn } from '../../../src/core/base/flow/turn.ts';
import type { Histogram } from '../../../src/core/base/metrics.ts';
import { FakeClock } from '../../harness/clock.ts';

function counting(more: () => void = () => {}): Flushable & { count: number } {
  return {
    dirty: false,
    count: 0,
    flush() {
      this.count++;
      more();
    },
  };
}

test('an object touched many times in a turn is flushed once at its end', () => {
  const turn = new Turn();
  const f = counting();
  turn.enter();
  turn.enter();
  turn.touch(f);
  turn.touch(f);
  turn.leave();
  expect(f.count).toBe(0);
  turn.leave();
  expect(f.count).toBe(1);
});
test('an object touched outside a turn is flushed soon', async () => {
  const turn = new Turn();
  const f = counting();
  turn.touch(f);
  expect(f.count).toBe(0);
  await new Promise<void>((resolve) => setImmediate(resolve));
  expect(f.count).toBe(1);
});
test('an object touched during a flush is flushed in the same pass', () => {
  const turn = new Turn();
  const second = counting();
  const first = counting(() => turn.touch(second));
  turn.enter();
  turn.touch(first);
  turn.leave();
  expect([first.count, second.count]).toEqual([1, 1]);
});
test('a turn inside a flush does not start a second pass', () => {
  const turn = new Turn();
  const second = counting();
  const first = counting(() => {
    turn.enter();
    turn.touch(second);
    turn.leave();
  });
  turn.enter();
  turn.touch(first);
  turn.leave();
  expect([first.count, second.count]).toEqual([1, 1]);
});
test('objects touched outside a turn share one scheduled flush', async () => {
  const turn = new Turn();
  const settle = vi.spyOn(turn, 'settle');
  for (const f of [counting(), counting()]) turn.touch(f);
  await new Promise(setImmediate);
  expect(settle).toHaveBeenCalledTimes(1);
});
test('only an outermost turn gets a new number, and enter() returns the depth before it', () => {
  const turn = new Turn();
  expect([turn.enter(), turn.enter(), turn.number]).toEqual([0, 1, 1]);
});
test('the output of turns that a throw has cut short follows later', async () => {
  const turn = new Turn();
  const f = counting();
  const depth = turn.enter();
  turn.enter();
  turn.touch(f);
  turn.unwind(depth);
  await new Promise(setImmediate);
  expect(f.count).toBe(1);
});
test('a flush that throws is not repeated, and the others are not forgotten', () => {
  const turn = new Turn();
  const failing = counting(() => {
    throw new Error('broken');
  });
  const all = [counting(), failing, counting()];
  turn.enter();
  for (const f of all) turn.touch(f);
  expect(() => turn.leave()).toThrow('broken');
  turn.settle();
  expect(all.map(({ count }) => count)).toEqual([1, 1, 1]);
});
test('a turn without a clock never ends a slice', () => {
  const { pace } = new Turn();
  expect([pace.mono(), pace.isOver(pace.begin())]).toEqual([0, false]);
});

describe('measuring', () => {
  function measured() {
    const [turn, clock] = [new Turn(), new FakeClock()];
    const seconds: number[] = [];
    turn.measure(clock, { observe: (value) => void seconds.push(value) } as Histogram);
    const run = (count: number, flush?: () => void): void => {
      for (let i = 0; i < count; i++) {
        turn.enter();
        turn.touch(counting(flush));
        turn.leave();
      }
    };
    return { clock, seconds, run };
  }

  test('takes every 64th turn, to the end of its flush', () => {
    const { clock, seconds, run } = measured();
    for (const ms of [250, 500]) {
      run(63);
      run(1, () => clock.advance(ms));
    }
    expect(seconds).toEqual([0.25, 0.5]);
  });
  test('leaves out a turn within a flush', () => {
    const { seconds, run } = measured();
    run(1, () => run(64));
    expect(seconds).toEqual([]);
  });
});
