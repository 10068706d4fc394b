// A source that writes without a pause, a bridge and its remote, in simulated time.
import { expect, test } from 'vitest';
import { Pace } from '../../../src/base/pace.ts';
import { FloodControl, type FloodedQueue } from '../../../src/bridge/mqtt/flood-control.ts';
import { PacedInput } from '../../../src/transport/paced-input.ts';
import { FakeClock } from '../../harness/clock.ts';

const READ = Buffer.alloc(1000);
const READ_MS = 2;
const RUN_MS = 20_000;

/** Each byte is a message. The remote acknowledges at most one window in a round of the event loop. */
async function play({ window = 20, roundTripMs = 1, pauseMs = 0 }): Promise<{ waiting: number; reading: number }> {
  const clock = new FakeClock();
  const pace = new Pace(() => clock.mono());
  const queue = { inLine: 0, totals: { delivered: 0 } };
  const control = new FloodControl(queue as FloodedQueue, clock);
  let [reads, readMs, answeredMs] = [0, 0, 0];
  const take = (_: Buffer, bytes: number): void => {
    for (let i = 0; i < bytes; i++, queue.inLine++) if (control.isBehind) pace.queuedFor(control);
    clock.advance(READ_MS);
    readMs = clock.mono();
    reads++;
  };
  const input = new PacedInput(pace, 'source', { take, stop() {}, goOn() {} });
  for (const endMs = clock.mono() + RUN_MS; clock.mono() < endMs; await new Promise(setImmediate)) {
    if (input.waiting || clock.mono() < readMs + pauseMs) clock.advance(1);
    else input.push(READ, READ.length);
    if (clock.mono() < answeredMs + roundTripMs) continue;
    const count = Math.min(window, queue.inLine);
    queue.inLine -= count;
    queue.totals.delivered += count;
    answeredMs = clock.mono();
  }
  return { waiting: queue.inLine, reading: (reads * READ_MS) / RUN_MS };
}

test.each([20, 128])('the queue for a near remote stays short, with a window of %i', async (window) => {
  expect((await play({ window })).waiting).toBeLessThan(3 * READ.length);
});

test.each([{ roundTripMs: 100 }, { window: 0 }])('a slow line does not hold up the source: %j', async (line) => {
  expect((await play(line)).reading).toBeGreaterThan(0.9);
});

test('a source that is read with ease never waits', async () => {
  expect((await play({ pauseMs: 9 * READ_MS })).reading).toBeCloseTo(0.1);
});

test('the source is read now and then, even if the queue never gets short', async () => {
  expect((await play({ window: 5 })).reading).toBeGreaterThan(0.015);
});
