// When a queue will be full or empty, and which limit a full one has reached.
import { expect, test } from 'vitest';
import { Forecaster } from '../../../src/core/queue/forecast.ts';
import { limitsOf, newEnvelope, type QueueLimits } from '../../../src/core/queue/queue.ts';
import { FakeClock } from '../../harness/clock.ts';
import { message } from '../../harness/journal.ts';
import { testQueues } from '../../harness/queues.ts';

const SIZE = message('t').bytes;

function setUp(limits: Partial<QueueLimits>) {
  const clock = new FakeClock();
  const queue = testQueues({ clock }).queues.open('mqtt:up', limitsOf(null, limits));
  queue.user = { readable: () => {}, dropped: () => {} };
  const forecaster = new Forecaster(clock);
  /** Adds or delivers this many messages a second. */
  const run = (seconds: number, count: number): void => {
    for (let second = 0; second < seconds; second++) {
      for (let n = 0; n < count; n++) queue.append(message('t'), newEnvelope(1));
      for (let n = 0; n > count; n--) for (const entry of [queue.take()]) if (entry !== null) queue.done(entry);
      clock.advance(1000);
    }
  };
  return { queue, run, forecast: () => forecaster.of(queue) };
}

test.each([
  ['count', { maxCount: 100 }],
  ['size', { maxBytes: 100 * SIZE }],
])('a queue whose receiver is away fills its %s limit at the rate of its backlog', (bound, limits) => {
  const { queue, run, forecast } = setUp(limits);
  run(10, 2);
  expect(forecast()).toEqual({ growth: 2 * SIZE, fullInMs: 40_000, emptyInMs: null, backlogFullInMs: null });
  run(79, 1);
  expect(queue.fullBy).toBeNull();
  run(1, 1);
  expect([queue.fullBy, forecast().fullInMs]).toEqual([bound, 0]);
});

test('the rate follows a change from filling to draining', () => {
  const { queue, run, forecast } = setUp({ maxCount: 10_000 });
  queue.online = true;
  run(1, 500);
  expect(forecast()).toEqual({ growth: null, fullInMs: null, emptyInMs: null, backlogFullInMs: null });
  for (const count of [10, 10, -5, -5]) {
    run(30, count);
    expect(forecast().growth).toBe(count * SIZE);
  }
  expect(forecast()).toMatchObject({ fullInMs: null, emptyInMs: 160_000 });
});

test('a queue whose receiver was removed is not expected to fill', () => {
  const { queue, run, forecast } = setUp({ maxCount: 100 });
  run(10, 2);
  queue.user = null;
  expect(forecast().fullInMs).toBeNull();
});

test('a sample of long ago gives no rate', () => {
  const { queue, run, forecast } = setUp({ maxCount: 10_000 });
  queue.online = true;
  forecast();
  run(3600, 1);
  expect(forecast().growth).toBeNull();
});

test('a queue whose messages expire before it is full never fills', () => {
  const { run, forecast } = setUp({ maxCount: 100, maxAgeMs: 30_000 });
  run(10, 2);
  expect(forecast().fullInMs).toBeNull();
});
