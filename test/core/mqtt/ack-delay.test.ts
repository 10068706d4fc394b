// Exact sequences of messages and acknowledgements that the publishers of test/search/model/publishers do not produce.
import { expect, test } from 'vitest';
import { AckDelay } from '../../../src/core/mqtt/ack-delay.ts';
import { FakeClock } from '../../harness/clock.ts';

test('a publisher that exceeds the window of its last stop gets the window of its earlier stop', () => {
  const clock = new FakeClock();
  const delay = new AckDelay({ clock, journal: { ackDelayMs: 250, hurry: () => {} } });
  const sendAndWait = (count: number, waitMs: number): number[] => {
    const delays = Array.from({ length: count }, (_, unanswered) => {
      clock.advance(5);
      return delay.published(unanswered);
    });
    clock.advance(waitMs);
    for (let n = 0; n < count; n++) delay.answered();
    return delays;
  };
  sendAndWait(1, 0);
  clock.advance(1000);
  // These two stops use up the allowance. Only the first shows the window; Nagle's algorithm causes the second.
  sendAndWait(20, 100);
  sendAndWait(3, 140);
  sendAndWait(20, 0);

  const commitsAt = sendAndWait(20, 0).flatMap((delayMs, n) => (delayMs === 0 ? [n + 1] : []));
  expect(commitsAt).toEqual([18]);
});
