// The record of drops: counts, the latest cases, and their bounds.
import { expect, test } from 'vitest';
import { Drops } from '../../../src/core/base/drops.ts';

const SENSOR = { kind: 'client', clientId: 'sensor', bridge: null } as const;

test('equal drops in a row are one case, and cases are listed newest first', () => {
  const drops = new Drops();
  drops.now = () => 7;
  drops.report('queue-full', 'a', SENSOR, 'client:x');
  drops.report('unmatched', 'junk', 'nng:in', '');
  drops.report('queue-full', 'a', SENSOR, 'client:x', 2);
  expect(drops.latest()).toEqual([
    { time: 7, reason: 'queue-full', topic: 'a', source: 'client:sensor', receiver: 'client:x', count: 3, kept: 0 },
    { time: 7, reason: 'unmatched', topic: 'junk', source: 'nng:in', receiver: '', count: 1, kept: 0 },
  ]);
});

test('a flood of one reason is bounded and leaves the cases of other reasons', () => {
  const drops = new Drops();
  drops.report('denied', 'x'.repeat(60_000), SENSOR, '');
  for (let i = 0; i < 1000; i++) drops.report('slow', `t/${i}`, SENSOR, 'client:x');
  const latest = drops.latest();
  expect([latest.length, latest[0].topic, drops.count('slow')]).toEqual([51, 't/999', 1000]);
  expect(latest[50].topic).toBe(`${'x'.repeat(256)}... (60000 characters)`);
});

test('what the configuration asks for is counted, but not as lost', () => {
  const drops = new Drops();
  drops.report('filtered', 't', SENSOR, 'rule:r');
  drops.report('no-peer', 't', SENSOR, 'nng:out');
  expect([drops.count('filtered'), drops.lost]).toEqual([1, 1]);
});

test('only the attempt that was just reported is marked as kept, and only once', () => {
  const drops = new Drops();
  drops.report('denied', 'valve', SENSOR, '');
  drops.report('slow', 'a', SENSOR, 'client:x');
  drops.markKept('denied');
  drops.report('denied', 'result', 'nng:w', '');
  drops.markKept('denied');
  drops.markKept('denied');
  expect(drops.latest().map(({ kept }) => kept)).toEqual([1, 0, 0]);
  expect([drops.count('denied'), drops.kept('denied'), drops.keptCount]).toEqual([2, 1, 1]);
});

test('a dead letter that returns to its queue counts as kept in its own case only', () => {
  const drops = new Drops();
  for (const topic of ['a', 'b']) drops.report('dead-letter', topic, SENSOR, 'nng:work', 2);
  drops.markRetried('a', 'nng:work');
  drops.markRetried('not listed', 'nng:work');
  expect(drops.latest().map(({ topic, count, kept }) => [topic, count, kept])).toEqual([
    ['b', 2, 0],
    ['a', 2, 1],
  ]);
});
