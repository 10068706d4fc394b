// Stored messages due to a session: one search per subscription, however often it is renewed.
import { expect, test } from 'vitest';
import { Backlogs } from '../../../src/broker/delivery/backlogs.ts';
import type { Backlog, Target } from '../../../src/broker/delivery/delivery.ts';
import { StateFirst } from '../../../src/broker/delivery/state-first.ts';
import type { Message } from '../../../src/mqtt/message.ts';
import { FakeClock } from '../../harness/clock.ts';
import { message } from '../../harness/journal.ts';

const FRONT = { sequence: 0, serial: 0 };

function backlogOf(filter: string, topics: readonly string[]): Backlog {
  const left = topics.map((topic) => message(topic));
  return { filter, target: {} as Target, next: () => left.shift() ?? null };
}

function place(): { backlogs: Backlogs; weight: () => number; sent: string[]; send: (most: number) => void } {
  let weight = 0;
  const sent: string[] = [];
  const backlogs = new Backlogs(
    (go) => go(),
    () => {},
    (bytes) => {
      weight += bytes;
    },
    new StateFirst(new FakeClock(), { sent: 0 }, () => {}),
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
  backlogs.add(backlogOf('#', ['a']), FRONT);
  const one = weight();
  for (let i = 0; i < 1000; i++) backlogs.add(backlogOf('#', ['a']), FRONT);
  expect(weight()).toBe(one);
  backlogs.add(backlogOf('b', ['b']), FRONT);
  expect(weight()).toBe(2 * one);
});

test('a resubscribed filter gets all its messages again, after those of other filters', () => {
  const { backlogs, weight, sent, send } = place();
  backlogs.add(backlogOf('a/#', ['a/1', 'a/2']), FRONT);
  backlogs.add(backlogOf('b/#', ['b/1']), FRONT);
  send(1);
  backlogs.add(backlogOf('a/#', ['a/1', 'a/2']), FRONT);
  send(10);
  expect(sent).toEqual(['a/1', 'b/1', 'a/1', 'a/2']);
  expect([backlogs.empty, weight()]).toEqual([true, 0]);
});

test('an unsubscribed filter gets nothing more; later filters continue', () => {
  const { backlogs, weight, sent, send } = place();
  backlogs.add({ filter: 'a', target: {} as Target, next: () => new Promise(() => {}) }, FRONT);
  backlogs.add(backlogOf('b', ['b']), FRONT);
  send(10);
  expect(sent).toEqual([]);
  backlogs.drop('a');
  send(10);
  expect(sent).toEqual(['b']);
  expect(weight()).toBe(0);
});
