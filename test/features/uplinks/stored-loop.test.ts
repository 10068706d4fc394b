// The test for a loop whose messages wait in the queue: it finds loops, and mistakes no device for one.
import { expect, test } from 'vitest';
import { Publication } from '../../../src/core/mqtt/message.ts';
import type { QueueLimits } from '../../../src/core/queue/queue.ts';
import { StoredLoopTest } from '../../../src/features/uplinks/loops/stored-loop.ts';
import { FakeClock } from '../../harness/clock.ts';

const LIMITS: QueueLimits = {
  maxCount: 0,
  maxBytes: 0,
  maxAgeMs: 0,
  withTaken: false,
  overflow: 'drop_oldest',
  atShare: 'overflow',
  deadLetters: 0,
};

/** A bridge whose test has just begun. Its hooks are called for each message that leaves, and for each commit. */
function bridge(limits: Partial<QueueLimits> = {}, commitMs = 10) {
  const clock = new FakeClock();
  const copy = Object.assign(new Publication({ kind: 'api', clientId: 'rule:r', username: null, bridge: null }), {
    topic: 't',
    buffer: Buffer.from('21'),
    payloadEnd: 2,
  });
  const hooks = { sent: () => {}, stored: () => {} };
  const whenStored = (then: () => void): void => {
    clock.after(commitMs, then);
    clock.after(commitMs, () => hooks.stored());
  };
  const queue = { depth: 0, depthBytes: 0, fullBy: null, limits: { ...LIMITS, ...limits }, whenStored };
  const pump = (): void => {
    for (; queue.depth > 0 && !loop.withholds('t'); queue.depth--) hooks.sent();
  };
  const loop = new StoredLoopTest(clock, { queue, released: pump });
  const arrive = (): void => {
    loop.see(copy);
    queue.depth++;
    pump();
  };
  /** Whether a loop is reported at any time in the next 20 seconds. */
  const reports = (): boolean =>
    Array.from({ length: 200 }).some(() => {
      clock.advance(100);
      return loop.problem !== null;
    });
  loop.start(copy);
  arrive();
  return { clock, copy, hooks, queue, loop, arrive, reports };
}

test('a loop is reported for as long as it lasts', () => {
  const { clock, hooks, loop, arrive, reports } = bridge();
  hooks.sent = () => clock.after(10, arrive);
  expect([loop.withholds('t'), loop.withholds('other'), reports()]).toEqual([true, false, true]);
  clock.advance(60_000);
  expect(loop.problem).toContain('messages on t circle');
  hooks.sent = () => {};
  clock.advance(10_000);
  expect(loop.problem).toBeNull();
});

test('so is one that its device keeps feeding with the same value', () => {
  const { clock, hooks, arrive, reports } = bridge();
  hooks.sent = () => clock.after(10, arrive);
  clock.every(300, arrive);
  expect(reports()).toBe(true);
});

test('the report of a mended loop ends although a busy device goes on using its topic', () => {
  const { clock, copy, hooks, loop, arrive, reports } = bridge();
  hooks.sent = () => clock.after(10, arrive);
  expect(reports()).toBe(true);
  hooks.sent = () => {};
  copy.buffer = Buffer.from('22');
  clock.every(10, arrive);
  clock.advance(40_000);
  expect(loop.problem).toBeNull();
});

test('a bridge that stops sends what it has held back, and begins no other test', () => {
  const { clock, copy, queue, loop } = bridge();
  loop.stop();
  expect(queue.depth).toBe(0);
  clock.advance(120_000);
  loop.start(copy);
  expect(loop.withholds('t')).toBe(false);
});

test.each([1, 15, 100, 400, 60_000])('a device that repeats a value every %i ms is no loop, and all is sent', (ms) => {
  const { clock, queue, arrive, reports } = bridge();
  clock.every(ms, arrive);
  expect([reports(), queue.depth]).toEqual([false, 0]);
});

test.each([10, 3000])('nor is one that waits for each acknowledgement, with commits of %i ms', (commitMs) => {
  const { clock, hooks, arrive, reports } = bridge({}, commitMs);
  hooks.sent = () => clock.after(10, arrive);
  hooks.stored = hooks.sent;
  expect(reports()).toBe(false);
});

test('nothing is held back where that could cost a message', () => {
  expect(bridge({ maxAgeMs: 1000 }).loop.withholds('t')).toBe(false);
  const { queue, arrive } = bridge({ maxCount: 10 });
  for (let i = 0; i < 5; i++) arrive();
  expect(queue.depth).toBe(0);
});
