// Which messages a push bridge does not store for a connected peer that is too slow.
import { expect, test } from 'vitest';
import { PeerLag } from '../../../src/bridge/nng/lag.ts';
import { FakeClock } from '../../harness/clock.ts';

const MB = 1 << 20;

/** For each second, "x" if a message of this size is shed while so many megabytes wait. */
function shed(payloadBytes: number, waitingMb: (second: number) => number): string {
  const clock = new FakeClock();
  const lag = new PeerLag(clock);
  return Array.from({ length: 25 }, (_, second) => {
    clock.advance(1000);
    return lag.sheds(payloadBytes, waitingMb(second) * MB, 4 * MB) ? 'x' : '.';
  }).join('');
}

test('pictures are shed once the peer has kept falling behind, until it has caught up', () => {
  expect(shed(200_000, (second) => (second < 20 ? Math.min(15, 1 + second) : 0))).toBe('..........xxxxxxxxxx.....');
});

test.each([
  ['readings', 1000, (second: number) => 1 + second],
  ['a burst of pictures', 200_000, (second: number) => (second < 9 ? 10 * second : 0)],
  ['pictures while the peer catches up after an outage', 200_000, (second: number) => 500 - second],
])('%s are all stored', (_, payloadBytes, waitingMb) => expect(shed(payloadBytes, waitingMb)).not.toContain('x'));
