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
