// Stored messages due to a session: one search per subscription, however often it is renewed.
import { expect, test } from 'vitest';
import type { RetainedReplay, Target } from '../../../../src/core/broker/delivery/delivery.ts';
import { RetainedFirst } from '../../../../src/core/broker/delivery/retained-first.ts';
import { RetainedReplays } from '../../../../src/core/broker/delivery/retained-replays.ts';
import type { Message } from '../../../../src/core/mqtt/message.ts';
import { FakeClock } from '../../../harness/clock.ts';
import { message } from '../../../harness/journal.ts';

const FRONT = { sequence: 0, serial: 0 };

function replayOf(filter: string, topics: readonly string[]): RetainedReplay {
  const left = topics.map((topic) => message(topic));
  return { filter, target: {} as Target, next: () => left.shift() ?? null };
}

function place(): { backlogs: RetainedReplays; weight: () => number; sent: string[]; send: (most: number) => void } {
  let weight = 0;
  const sent: string[] = [];
  const backlogs = new RetainedReplays(
    (go) => go(),
    () => {},
    (bytes) => {
      weight += bytes;
    },
    new RetainedFirst(new FakeClock(), { sent: 0 }, () => {}),
  );
  const send = (most: number): void => {
    const end = sent.length + most;
    backlogs.send(
      () => sent.length < end,
      ({ topic }: Message) => sent.push(topic),
    );
  };
  return { backlogs, weight: () => weight, sent, send };
}

test('a filter that is subscribed again and again, and never read, keeps one search', () => {
  const { backlogs, weight } = place();
  backlogs.add(replayOf('#', ['a']), FRONT);
  const one = weight();
  for (let i = 0; i < 1000; i++) backlogs.add(replayOf('#', ['a']), FRONT);
  expect(weight()).toBe(one);
  backlogs.add(replayOf('b', ['b']), FRONT);
  expect(weight()).toBe(2 * one);
});

test('a resubscribed filter gets all its messages again, after those of other filters', () => {
  const { backlogs, weight, sent, send } = place();
  backlogs.add(replayOf('a/#', ['a/1', 'a/2']), FRONT);
  backlogs.add(replayOf('b/#', ['b/1']), FRONT);
  send(1);
  backlogs.add(replayOf('a/#', ['a/1', 'a/2']), FRONT);
  send(10);
  expect(sent).toEqual(['a/1', 'b/1', 'a/1', 'a/2']);
  expect([backlogs.empty, weight()]).toEqual([true, 0]);
});

test('an unsubscribed filter gets nothing more; later filters continue', () => {
  const { backlogs, weight, sent, send } = place();
  backlogs.add({ filter: 'a', target: {} as Target, next: () => new Promise(() => {}) }, FRONT);
  backlogs.add(replayOf('b', ['b']), FRONT);
  send(10);
  expect(sent).toEqual([]);
  backlogs.drop('a');
  send(10);
  expect(sent).toEqual(['b']);
  expect(weight()).toBe(0);
});
