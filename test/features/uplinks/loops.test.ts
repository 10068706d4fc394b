// The timing of a bridge's echo filter and of its trial for loops.
import { expect, test } from 'vitest';
import { Hold } from '../../../src/core/mqtt/message.ts';
import { EchoFilter, LoopTrial } from '../../../src/features/uplinks/loops/loops.ts';
import { FakeClock } from '../../harness/clock.ts';
import { message } from '../../harness/mqtt-remote.ts';

test('an echo is expected for one more period, and then forgotten', () => {
  const payload = Buffer.from('x');
  const isEchoAfter = (...ticks: number[]): boolean => {
    const filter = new EchoFilter();
    filter.sent('t', payload, 0, 1);
    for (const nowMs of ticks) filter.tick(nowMs);
    return filter.isEcho('t', payload, 0, 1);
  };
  expect([isEchoAfter(), isEchoAfter(30_000), isEchoAfter(30_000, 60_000)]).toEqual([true, true, false]);
});

test('a trial releases a copy only after a silence, which each further copy starts again', () => {
  const clock = new FakeClock();
  const released: number[] = [];
  const began = clock.mono();
  const trial = new LoopTrial(clock, { letGo: () => released.push(clock.mono() - began), proven: () => {} }, () => 0);
  const copy = { message: message('t', 'x'), rule: 0, hold: null };
  trial.start(copy);
  clock.advance(400);
  trial.take(copy);
  clock.advance(700);
  expect(released).toEqual([1000]);
});

test.each([1, 20])('a device that repeats a value whenever its window of %i has room is no loop', (window) => {
  const clock = new FakeClock();
  const counts = { sent: 0, acknowledged: 0, proven: 0 };
  const trial = new LoopTrial(clock, { letGo: ({ hold }) => hold?.done(), proven: () => counts.proven++ }, () => 0);
  const send = (): void => {
    const copy = { message: message('t', 'x'), rule: 0, hold: new Hold() };
    if (counts.sent++ === 0) trial.start(copy);
    else trial.take(copy);
    copy.hold.whenDone(() => {
      counts.acknowledged++;
      clock.after(1, () => trial.running && send());
    });
  };
  for (let i = 0; i < window; i++) send();
  clock.advance(10_000);
  expect(counts).toEqual({ sent: window, acknowledged: window, proven: 0 });
});

test('a trial that has ended leaves no timer to cut the next one short', () => {
  const clock = new FakeClock();
  let released = 0;
  const trial = new LoopTrial(clock, { letGo: () => released++, proven: () => {} }, () => 0);
  const copy = { message: message('t', 'x'), rule: 0, hold: null };
  trial.start(copy);
  clock.advance(400);
  trial.end();
  trial.start(copy);
  clock.advance(400);
  expect(released).toBe(1);
});
