// When the values that a subscription fetches are over (src/features/uplinks/incoming/values.ts).
import { expect, test } from 'vitest';
import { Message, Publication } from '../../../src/core/mqtt/message.ts';
import { RemoteValues } from '../../../src/features/uplinks/incoming/values.ts';
import { FakeClock } from '../../harness/clock.ts';
import { CLIENT } from '../../harness/stub-broker.ts';

test.each([
  ['the remote is silent', 250, false, 'old'],
  ['the process stalls', 3000, false, 'fetched'],
  ['the bridge does not read', 250, true, 'fetched'],
])('three seconds in which %s', (_, stepMs, isBehind, kind) => {
  const clock = new FakeClock();
  const values = new RemoteValues(clock);
  values.subscribing('a', 0);
  values.answered('a', true);
  for (let ms = 0; ms <= 3000; ms += stepMs) {
    if (isBehind) values.heard();
    values.tick(clock.mono());
    clock.advance(stepMs);
  }
  const value = new Publication(CLIENT);
  value.load(new Message('a', Buffer.from('x'), 1, true, null, 0, CLIENT));
  expect(values.kindOf(value, { filter: 'a', localTopic: 'a', retainFlag: 'exact', fetchesNothing: false })).toBe(kind);
});

test.for([
  ['waits for a SUBACK', false],
  ['does not wait for the SUBACK of a filter that was removed', true],
] as const)('a fetch %s', ([, isRemoved]) => {
  const clock = new FakeClock();
  const values = new RemoteValues(clock);
  values.attach({ terms: { isResumed: false }, roundTripMs: 0 } as never, [], { subscription: [] } as never);
  values.subscribing('down/#', 0);
  if (isRemoved) values.unsubscribing('down/#');
  for (let tenths = 0; tenths < 20; tenths++) {
    clock.advance(100);
    values.tick(clock.mono());
  }
  expect(values.isComplete).toBe(isRemoved);
});
