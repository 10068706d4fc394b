// req0 with more requests than a peer can answer, on the fake clock: the peer works on one request at a time.
import { setImmediate } from 'node:timers/promises';
import { expect, test } from 'vitest';
import type { Host, SpPeer } from '../../../src/core/sp/pattern.ts';
import { req0 } from '../../../src/core/sp/protocols/req.ts';
import { FakeClock } from '../../harness/clock.ts';

const STEP_MS = 10;
const TIMEOUT_MS = 2000;
/** As the time of a request: the peer drops it. */
const IGNORED = -1;

function bench(window: number, resendMs = 0) {
  const clock = new FakeClock();
  /** What the peer has; it works on the first. */
  const has: Buffer[] = [];
  const tally = { sent: 0, answered: 0, timeout: 0, mostHad: 0 };
  const work = (): void => {
    clock.after(has[0].readInt32BE(4), () => {
      const [done] = has.splice(0, 1);
      if (has.length > 0) work();
      pattern.received?.(peer, done, 0, done.length);
    });
  };
  const send = (_: Uint8Array, message: Buffer): void => {
    tally.sent++;
    if (message.readInt32BE(4) === IGNORED) return;
    if (has.push(message) === 1) work();
    tally.mostHad = Math.max(tally.mostHad, has.length);
  };
  const peer = { takes: () => true, send } as unknown as SpPeer;
  const stats = { dropped: 0, messagesSent: 0, bytesSent: 0 };
  const pattern = req0.open({ clock, window, resendMs, sendBuffer: 1 << 20, peers: [peer], stats } as unknown as Host);
  const ask = (workMs: number, timeoutMs = TIMEOUT_MS): void => {
    const body = Buffer.alloc(4);
    body.writeInt32BE(workMs);
    pattern.request?.(body, timeoutMs, { reply: () => {}, ended: (how) => tally[how as 'answered' | 'timeout']++ });
  };
  const pass = async (ms: number): Promise<void> => {
    for (let passed = 0; passed < ms; passed += STEP_MS) {
      clock.advance(STEP_MS);
      await setImmediate();
    }
  };
  return { tally, ask, pass };
}

test.each([
  ['0.2 s', 1, () => 200],
  ['0.2 s', 4, () => 200],
  ['1.5 s', 1, () => 1500],
  ['0.02 to 0.4 s', 1, (n: number) => 20 + ((n * 7919) % 39) * 10],
  ['0.1 s, and later 0.6 s', 1, (n: number) => (n < 200 ? 100 : 600)],
])('an overloaded peer that takes %s with a window of %i answers in time', async (_, window, workMs) => {
  const { tally, ask, pass } = bench(window);
  const count = 800;
  for (let n = 0; n < count; n++) {
    ask(workMs(n));
    await pass(50);
  }
  await pass(TIMEOUT_MS);
  expect(tally.answered + tally.timeout).toBe(count);
  expect(tally.answered / tally.sent).toBeGreaterThan(0.85);
  expect(tally.mostHad).toBe(window);
  // The peer was kept busy.
  const possible = Array.from({ length: count }, (_, n) => 50 / workMs(n));
  const median = possible.sort((a, b) => a - b)[count / 2];
  expect(tally.answered).toBeGreaterThan(0.8 * count * median);
  const { answered } = tally;
  ask(workMs(count));
  await pass(TIMEOUT_MS);
  expect(tally.answered).toBe(answered + 1);
});

test('of a burst, nothing is sent after its time', async () => {
  const { tally, ask, pass } = bench(1);
  for (let n = 0; n < 20; n++) ask(300);
  await pass(2 * TIMEOUT_MS);
  expect(tally).toMatchObject({ sent: 7, answered: 6, timeout: 14 });
});

test.each([false, true])('quick requests behind a slow one are answered; after a timeout: %s', async (overloaded) => {
  const { tally, ask, pass } = bench(1);
  ask(1300);
  if (overloaded) ask(10, 100);
  for (let n = 0; n < 10; n++) ask(10);
  await pass(TIMEOUT_MS);
  expect(tally).toMatchObject({ answered: 11, timeout: Number(overloaded) });
});

test('a request that has timed out keeps its place until its late answer', async () => {
  const { tally, ask, pass } = bench(1);
  ask(2500);
  await pass(2100);
  ask(100);
  await pass(390);
  expect(tally.sent).toBe(1);
  await pass(150);
  expect(tally).toEqual({ sent: 2, answered: 1, timeout: 1, mostHad: 1 });
});

test('a peer that always needs three timeouts is sent no more than it works off', async () => {
  const { tally, ask, pass } = bench(1);
  for (let n = 0; n < 200; n++) {
    ask(300, 100);
    await pass(50);
  }
  expect(tally.mostHad).toBe(2);
});

test('a peer that ignores requests answers each one that is repeated at once', async () => {
  const { tally, ask, pass } = bench(1);
  for (let round = 1; round <= 3; round++) {
    ask(IGNORED);
    await pass(TIMEOUT_MS);
    ask(200);
    await pass(TIMEOUT_MS);
    expect(tally).toMatchObject({ answered: round, timeout: round });
  }
});

test('a request that the only peer ignores is sent again after the resend time', async () => {
  const { tally, ask, pass } = bench(1, 500);
  ask(IGNORED);
  await pass(1200);
  expect(tally.sent).toBe(3);
});

test.each([
  ['one stall', 1900, TIMEOUT_MS],
  ['a slow rule', 5000, 10_000],
])('%s does not keep quick requests from being sent', async (_, workMs, timeoutMs) => {
  const { tally, ask, pass } = bench(1);
  ask(workMs, timeoutMs);
  await pass(workMs);
  for (let n = 0; n < 50; n++) ask(20);
  await pass(TIMEOUT_MS);
  expect(tally).toMatchObject({ answered: 51, timeout: 0 });
});
