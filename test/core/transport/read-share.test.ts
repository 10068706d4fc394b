import { setTimeout as idle } from 'node:timers/promises';
import { expect, onTestFinished, test, vi } from 'vitest';
import { ReadShare } from '../../../src/core/base/flow/read-share.ts';

test.each([
  ['in a row stop their socket', false, 1],
  ['with a wait between them do not', true, 0],
])('two reads of 3 ms %s', async (_, waits, stops) => {
  const now = vi.spyOn(performance, 'now').mockReturnValue(3);
  onTestFinished(() => now.mockRestore());
  const stop = vi.fn();
  const share = new ReadShare(stop, () => {});
  share.charge(0);
  const { idleTime } = performance.nodeTiming;
  while (waits && performance.nodeTiming.idleTime === idleTime) await idle(2);
  share.charge(0);
  expect(stop).toHaveBeenCalledTimes(stops);
});
