// Which messages with RETAIN a bridge takes for the answer to its subscription.
import { expect, it } from 'vitest';
import { RemoteValues } from '../../src/bridge/mqtt/incoming/values.ts';
import { FakeClock } from '../harness/clock.ts';

it('awaits one value of each topic, for a minute, and only of the filters that fetch', () => {
  const clock = new FakeClock();
  const fetches = new RemoteValues(clock);
  fetches.attach(null);
  for (const filter of ['a/#', '$share/g/b/#']) fetches.subscribing(filter, 0);
  fetches.serve('a/#', 'a/1', 'x');
  fetches.subscribing('c/#', 0);
  const awaited = (): string[] => ['a/1', 'a/2', 'b/1', 'd'].filter((topic) => fetches.isAwaited(null, topic, 'x'));
  expect([awaited(), fetches.isAwaited('$share/g/b/#', 'b/1', 'x')]).toEqual([['a/2'], false]);
  clock.advance(61_000);
  fetches.tick();
  expect(awaited()).toEqual([]);
});

it('takes what waited in a kept session for live, also on a filter that is not subscribed again', () => {
  const fetches = new RemoteValues(new FakeClock());
  const awaited = (): string[] => ['a', 'b'].filter((topic) => fetches.isAwaited(topic, topic, topic));
  fetches.attach(['a', 'b']);
  fetches.subscribing('a', 0);
  expect(awaited()).toEqual([]);
  fetches.answered('a', true);
  expect(awaited()).toEqual(['a']);
});
