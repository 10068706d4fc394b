// Counting free file descriptors; startup fails if none are left for clients.
import { expect, test } from 'vitest';
import { ACCEPT_RESERVE, Descriptors } from '../../../src/core/transport/descriptors.ts';
import { checkDescriptors } from '../../../src/gateway/transports.ts';

/** Simulates this number of free descriptors. */
function withFree(count: number): Descriptors {
  const now = new Descriptors(1 << 20).free;
  if (now === null) throw new Error('a limit was given');
  return new Descriptors((1 << 20) - now + count);
}

test('the start fails where every connection would be refused, and says how many are free', () => {
  for (const free of [0, 32, ACCEPT_RESERVE])
    expect(() => checkDescriptors(1, withFree(free))).toThrow(
      expect.objectContaining({ code: 'GW-DESCRIPTORS', message: expect.stringContaining(`${free} of `) }),
    );
});

test('startup succeeds with more, or without listeners', () => {
  checkDescriptors(1, withFree(ACCEPT_RESERVE + 10));
  checkDescriptors(0, withFree(5));
});

test('the check is skipped if the system reports no limit', () => {
  expect(new Descriptors(null).free).toBeNull();
});
