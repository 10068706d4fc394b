// The extra room of the backlog when a peer returns.
import { expect, test } from 'vitest';
import { ReturnAllowance } from '../../../../src/core/bridge/nng/return-allowance.ts';

test('the pile may grow until the stored messages have left, and then keeps its size until it has drained', () => {
  const allowance = new ReturnAllowance();
  allowance.begin({ bytes: 200 }, 2);
  allowance.delivered({ length: 9, bytes: 900 }, true);
  expect(allowance.bytes).toBe(Number.POSITIVE_INFINITY);
  allowance.delivered({ length: 8, bytes: 800 }, true);
  expect(allowance.bytes).toBe(800);
  allowance.delivered({ length: 0, bytes: 0 }, false);
  expect(allowance.bytes).toBe(0);
});

test('a peer that returns to no stored message gets no room', () => {
  const allowance = new ReturnAllowance();
  allowance.begin({ bytes: 200 }, 0);
  expect(allowance.bytes).toBe(0);
});
