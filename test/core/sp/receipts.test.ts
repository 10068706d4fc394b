// When a message on a pipe counts as delivered: src/core/sp/receipts.ts.
import { expect, test, vi } from 'vitest';
import { SMALL_BYTES } from '../../../src/core/base/net/sp-limits.ts';
import type { PendingOutput } from '../../../src/core/sp/pending-output.ts';
import { Receipts, TRIAL_MS } from '../../../src/core/sp/receipts.ts';
import { FakeClock } from '../../harness/clock.ts';

function pipe() {
  const clock = new FakeClock();
  const receipts = new Receipts(clock, true);
  let position = 0;
  const send = (bytes: number) => {
    position += bytes;
    const receipt = receipts.issue(position, bytes);
    receipts.took(bytes);
    return receipt;
  };
  return { clock, receipts, send };
}

test('a message is on trial only if it is the largest so far, or behind such a message', () => {
  const { clock, send } = pipe();
  const first = [send(5000), send(10)];
  expect(first.map((receipt) => receipt.state())).toEqual(['waiting', 'waiting']);
  clock.advance(TRIAL_MS);
  const all = [...first, send(5000), send(5001), send(1)];
  expect(all.map((receipt) => receipt.state())).toEqual(['taken', 'taken', 'taken', 'waiting', 'waiting']);
});
test('a small message has no trial', () => {
  const { send } = pipe();
  expect([send(SMALL_BYTES).state(), send(SMALL_BYTES + 1).state()]).toEqual(['taken', 'waiting']);
});
test.each([
  [true, 'taken'],
  [false, 'lost'],
])(
  'a peer that closes during a trial (read all: %s) leaves the message %s, however late that is known',
  (read, state) => {
    const { clock, receipts, send } = pipe();
    const earlier = send(5000);
    clock.advance(TRIAL_MS);
    const tried = send(6000);
    expect(receipts.peerEnded()).toBe(true);
    clock.advance(TRIAL_MS);
    expect([tried.state(), tried.closing()]).toEqual(['waiting', true]);
    receipts.close(read);
    expect([earlier.state(), tried.state()]).toEqual(['taken', state]);
  },
);
test('the kernel is asked once after each write, and then once a millisecond', () => {
  const { clock, receipts, send } = pipe();
  const bytes = vi.fn(() => 1);
  receipts.follow({ bytes } as unknown as PendingOutput);
  const asksFor = (step: () => unknown): number => {
    bytes.mockClear();
    step();
    for (let i = 0; i < 3; i++) receipts.settled();
    return bytes.mock.calls.length;
  };
  const steps = [() => send(10), () => send(10), () => {}, () => clock.advance(1)];
  expect(steps.map(asksFor)).toEqual([1, 1, 0, 1]);
});
