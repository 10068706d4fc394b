// Retained messages for a subscriber that subscribes only after it has dialled: src/core/bridge/nng/retained.ts.
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import { PROBATION_MS } from '../../../../src/core/bridge/nng/link.ts';
import { HOLD_MS } from '../../../../src/core/bridge/nng/retained.ts';
import type { Protocol } from '../../../../src/core/sp/sp.ts';
import { BridgeBench, forward, pubBridge } from '../../../harness/bridges.ts';
import { FakeClock } from '../../../harness/clock.ts';
import { turns } from '../../../harness/wait.ts';

const TOPICS = 300;
const EVERYTHING = new Uint8Array(0);
let bench: BridgeBench;
afterEach(() => bench.stop());

test('a late subscriber gets the whole state, paced, also what changed before it subscribed', async () => {
  const clock = new FakeClock();
  bench = new BridgeBench();
  const rules = [forward('s/+', '', '#', { retain: 'retained' })];
  await bench.useClock(clock).start();
  await bench.supervisor.apply([pubBridge('p', rules, { urls: ['tcp://127.0.0.1:0'] })]);
  const status = () => bench.supervisor.get('pub', 'p');
  const forwarded = (): number => status()?.rules[0].forwarded ?? 0;
  for (let i = 1; i < TOPICS; i++) bench.broker.store(`s/${i}`, 'old');
  for (const peers of [0, 1]) {
    const { socket, watch } = await bench.peer('sub0', status()?.endpoints[0].bound ?? '', {}, (one) =>
      one.unsubscribe(EVERYTHING),
    );
    clock.advance(PROBATION_MS - 1);
    expect(forwarded()).toBe(peers * TOPICS);
    bench.broker.store('s/0', `new ${peers}`);
    socket.subscribe(EVERYTHING);
    clock.advance(1);
    // libnng drops what exceeds a queue of 128 frames.
    expect(forwarded() - peers * TOPICS).toBeLessThan(128);
    clock.advance(1000);
    await watch.until(() => watch.bodies.length === TOPICS);
    expect(new Set(watch.bodies).size).toBe(TOPICS);
    expect(watch.bodies).toContain(`s/0#new ${peers}`);
  }
});

async function withState(count: number, more = {}) {
  const clock = new FakeClock();
  bench = new BridgeBench();
  const rules = [forward('s/+', '', '#', { retain: 'retained', qos: 1 }), forward('alarm', '', '#', { priority: 9 })];
  await bench.useClock(clock).start();
  await bench.supervisor.apply([pubBridge('p', rules, more)]);
  for (let i = 0; i < count; i++) bench.broker.store(`s/${i}`, 'state');
  const pass = async (ms: number): Promise<void> => {
    for (let left = ms; left > 0; left -= 20) await clock.advanceAsync(20);
    await turns(6);
  };
  return { pass, join: async (kind: Protocol = 'sub0') => (await bench.peer(kind, 'inproc://p-pub')).watch.bodies };
}

test('the state arrives whole although the process is paused between readings of the clock', async () => {
  const { pass, join } = await withState(TOPICS, { spool: 1 << 20, replayRate: 1000 });
  const { mono } = FakeClock.prototype;
  let pausedMs = 0;
  const paused = vi.spyOn(FakeClock.prototype, 'mono').mockImplementation(function (this: FakeClock) {
    pausedMs += 10;
    return mono.call(this) + pausedMs;
  });
  onTestFinished(() => paused.mockRestore());
  const bodies = await join();
  await pass(10_000);
  expect(bodies.length).toBe(TOPICS);
});

test.each([0, 1 << 20])(
  'live frames follow the state at its pace, and only for the new peer; spool %i',
  async (spool) => {
    const { pass, join } = await withState(TOPICS, { spool });
    const live = Array.from({ length: 200 }, (_, i) => `s/${TOPICS - 1 - (i % 20)}#${i}`);
    const peers: string[][] = [];
    while (peers.length < 2) {
      const bodies = await join();
      for (const frame of live) bench.broker.publish(frame.split('#')[0], frame.split('#')[1], 1);
      await pass(TOPICS);
      for (const earlier of peers) expect(earlier.slice(TOPICS)).toEqual([...live, ...live]);
      expect(bodies.length).toBeLessThan(TOPICS + 128);
      await pass(600);
      expect(bodies.slice(TOPICS)).toEqual(live);
      peers.push(bodies);
    }
  },
);

test.each([
  ['an alarm', 'alarm', 'x', 200],
  ['half a send buffer', 's/large', 'x'.repeat(60_000), 0],
  ['a long wait', 'other', '', HOLD_MS + 200],
])('after %s, a reading passes the state, but not its own value', async (_, topic, payload, waitMs) => {
  const { pass, join } = await withState(1000, { sendBuffer: 100_000, replayRate: 50 });
  const bodies = await join();
  bench.broker.publish('s/999', 'first');
  bench.broker.publish(topic, payload);
  await pass(waitMs);
  bench.broker.publish('s/998', 'second');
  await pass(100);
  const ends = (): string[] => bodies.filter((body) => /^s\/99[89]/.test(body));
  const wanted = ['s/999#state', 's/999#first', 's/998#state', 's/998#second'];
  expect(ends()).toEqual(wanted);
  await pass(25_000);
  expect([ends(), bodies.filter((body) => body.endsWith('state')).length]).toEqual([wanted, 1000]);
});

test.each([
  ['pub', 'sub0'],
  ['push', 'pull0'],
] as const)('a reading in the spool of a %s bridge is not followed by the older retained value', async (type, kind) => {
  const { pass, join } = await withState(2, { type, spool: 1 << 20 });
  bench.broker.publish('s/1', 'reading', 1);
  const bodies = await join(kind);
  await pass(100);
  expect(bodies).toEqual(['s/1#state', 's/1#reading', 's/0#state']);
});
