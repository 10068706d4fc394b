// Which messages with RETAIN a bridge takes for the answer to its subscription.
import { expect, it } from 'vitest';
import { Publication } from '../../../src/core/mqtt/message.ts';
import { RemoteValues } from '../../../src/features/uplinks/incoming/values.ts';
import type { RemoteConnection } from '../../../src/features/uplinks/line/connection.ts';
import { NO_TERMS } from '../../../src/features/uplinks/line/terms.ts';
import { FakeClock } from '../../harness/clock.ts';
import { mqttOptions } from '../../harness/mqtt-remote.ts';
import { CLIENT } from '../../harness/stub-broker.ts';

function attached(clock: FakeClock, kept: string[] | null) {
  const values = new RemoteValues(clock);
  const link = { terms: { ...NO_TERMS, isResumed: kept !== null }, roundTripMs: 0 } as RemoteConnection;
  values.attach(link, kept ?? [], mqttOptions());
  const on = (topic: string) =>
    Object.assign(new Publication(CLIENT), { topic, buffer: Buffer.from('1'), payloadEnd: 1 });
  const by = (filter: string | null) =>
    ({ filter, localTopic: 'x', retainFlag: 'exact', fetchesNothing: false }) as const;
  const isAwaited = (filter: string | null, topic: string) => values.kindOf(on(topic), by(filter)) === 'fetched';
  return {
    values,
    isAwaited,
    serve: (filter: string, topic: string) => values.taken(on(topic), by(filter), 'fetched'),
  };
}

it('awaits one value of each topic, for a minute, and only of the filters that fetch', () => {
  const clock = new FakeClock();
  const { values, isAwaited, serve } = attached(clock, null);
  for (const filter of ['a/#', '$share/g/b/#']) values.subscribing(filter, 0);
  serve('a/#', 'a/1');
  values.subscribing('c/#', 0);
  const awaited = (): string[] => ['a/1', 'a/2', 'b/1', 'd'].filter((topic) => isAwaited(null, topic));
  expect([awaited(), isAwaited('$share/g/b/#', 'b/1')]).toEqual([['a/2'], false]);
  clock.advance(61_000);
  values.tick(clock.mono());
  expect(awaited()).toEqual([]);
});

it('takes what waited in a kept session for live, also on a filter that is not subscribed again', () => {
  const { values, isAwaited } = attached(new FakeClock(), ['a', 'b']);
  const awaited = (): string[] => ['a', 'b'].filter((topic) => isAwaited(topic, topic));
  values.subscribing('a', 0);
  expect(awaited()).toEqual([]);
  values.answered('a', true);
  expect(awaited()).toEqual(['a']);
});
