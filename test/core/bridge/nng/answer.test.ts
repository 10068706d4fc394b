// Hostile requests to a rep bridge: src/core/bridge/nng/answer.ts.
import { expect, test } from 'vitest';
import { Pace } from '../../../../src/core/base/flow/pace.ts';
import { RepBench } from '../../../harness/rep-bench.ts';
import { until } from '../../../harness/wait.ts';

test.each([
  ['a number beyond a double', '1e999'],
  ['deep nesting', '['.repeat(19_000) + ']'.repeat(19_000)],
])('a payload with %s is published', (_what, payload) => {
  const rep = new RepBench();
  rep.request(`{"topic":"state/a","payload":${payload}}`);
  expect(rep.replies).toEqual(['{"ok":true}']);
});
test.each([
  ['long lists', 'state', 1000, 1000, '{"topic":"#"}'],
  ['large values', 'state', 1, 500_000, 'state/0'],
])('a flood of %s is answered with busy until others have had their turn', async (_what, root, count, bytes, body) => {
  const rep = new RepBench();
  for (let i = 0; i < count; i++) rep.broker.store(`${root}/${i}`, 'x'.repeat(bytes));
  for (let i = 0; i < 30; i++) rep.request(body);
  await new Promise(setImmediate);
  rep.request(body);
  expect([0, 29, 30].map((i) => rep.replies[i] === '{"error":"busy"}')).toEqual([false, true, false]);
});
test('a flood of searches that find nothing takes turns, and is answered with busy beyond 64 of them', async () => {
  let nowMs = 0;
  const rep = new RepBench(new Pace(() => nowMs++));
  for (let i = 0; i < 1000; i++) rep.broker.store(`secret/${i}`, 'x');
  for (let i = 0; i < 65; i++) rep.request('{"topic":"#"}');
  expect(rep.replies.splice(0)).toEqual(['{"error":"busy"}']);
  await until(() => rep.replies.length >= 64);
  expect(new Set(rep.replies)).toEqual(new Set(['{"messages":[]}']));
});
test('topics count towards the size of a list', () => {
  const rep = new RepBench();
  for (let i = 0; i < 100; i++) rep.broker.store(`state/${i}/${'t'.repeat(60_000)}`, 'x');
  rep.request('{"topic":"#"}');
  expect(rep.replies[0].length).toBeLessThan(1_200_000);
});
test('a publish that is repeated while its reply is held back is published once', () => {
  const rep = new RepBench();
  const request = (payload: number, id: number): void =>
    rep.request(`{"topic":"state/a","payload":${payload},"qos":2}`, id);
  rep.broker.holds = [];
  for (let i = 0; i < 3; i++) request(1, 7);
  request(1, 8);
  for (const hold of rep.broker.holds) hold.done();
  // A copy that has crossed the reply, and another request that only has the same id.
  request(1, 7);
  request(2, 7);
  expect([rep.broker.seen(), rep.replies.length]).toEqual([['state/a 1', 'state/a 1', 'state/a 2'], 3]);
});
test('reading pauses while many publishes await the store, and at shutdown', () => {
  const rep = new RepBench();
  rep.broker.holds = [];
  for (let i = 0; i < 4096; i++) rep.request('{"topic":"state/a","payload":1,"qos":1}');
  expect([rep.paused, rep.replies.length]).toEqual([true, 0]);
  for (const hold of rep.broker.holds) hold.done();
  expect([rep.paused, rep.replies.length]).toEqual([false, 4096]);
  rep.half.quiet();
  expect(rep.paused).toBe(true);
});
