// When a socket has used its share of the event loop, and when it is read again.
import { setImmediate as nextRound } from 'node:timers/promises';
import { expect, test, vi } from 'vitest';
import { ReadShare } from '../../../src/core/base/flow/read-share.ts';

function sharing() {
  const events: string[] = [];
  const share = new ReadShare(
    () => events.push('stop'),
    () => events.push('go on'),
  );
  const read = (ms: number): void => {
    const now = vi.spyOn(performance, 'now').mockReturnValue(2 * ms);
    share.charge(ms);
    now.mockRestore();
  };
  return { share, events, read };
}

test.each([
  [3.995, false],
  [3.996, true],
])('a read of %d ms, with its 4 µs in Node.js, uses up the share: %s', (ms, waiting) => {
  const { share, read } = sharing();
  read(ms);
  expect(share.waiting).toBe(waiting);
});

test('a socket is stopped once, and gets a new share in the next round', async () => {
  const { share, events, read } = sharing();
  read(5);
  read(5);
  await nextRound();
  read(3);
  expect([events, share.waiting]).toEqual([['stop', 'go on'], false]);
});
