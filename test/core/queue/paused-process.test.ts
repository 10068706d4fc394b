// The system may pause the process between two readings of the clock. A deadline that passes then must still wake the
// queue, since no further message may come to do so.
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { WakeUp } from '../../../src/core/base/wake-up.ts';
import { FakeClock } from '../../harness/clock.ts';
import { type Scenario, simulate } from '../../search/simulate/play.ts';

const LONGEST_PAUSE_MS = 5000;

beforeEach(() => {
  const [{ waitsUntil }, { mono }] = [WakeUp.prototype, FakeClock.prototype];
  let pausedMs = 0;
  vi.spyOn(FakeClock.prototype, 'mono').mockImplementation(function (this: FakeClock) {
    return mono.call(this) + pausedMs;
  });
  vi.spyOn(WakeUp.prototype, 'waitsUntil').mockImplementation(function (this: WakeUp, dueMs) {
    const leftMs = dueMs - Reflect.get(this, 'clock').mono();
    if (leftMs > 0 && leftMs <= LONGEST_PAUSE_MS) pausedMs += Math.ceil(leftMs);
    return waitsUntil.call(this, dueMs);
  });
});
afterEach(() => vi.restoreAllMocks());

const SCENARIOS: Record<string, Omit<Scenario, 'graceMs'>> = {
  'a batch that waits for more messages': {
    kind: 'mqtt',
    settings: { batchDelayMs: 200 },
    streams: [{ topic: 't', count: 1, fromMs: 10_000 }],
    troubles: [],
  },
  'a message that fails once, just after a bad one': {
    kind: 'webhook',
    streams: [
      { topic: 't', count: 6, badEvery: 6, fromMs: 0 },
      { topic: 'last', count: 1, fromMs: 2000 },
    ],
    troubles: [
      { by: 'message', fault: 'refuses', code: 400 },
      { by: 'once', topic: 'last', fault: 'refuses', code: 400 },
    ],
  },
};

test.each(Object.entries(SCENARIOS))('%s is sent although its deadline passes in a pause', async (_, scenario) => {
  expect(await simulate({ ...scenario, graceMs: 20_000 })).toMatchObject({ stuck: 0, lost: 0, innocent: 0 });
});
