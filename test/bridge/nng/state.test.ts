// Retained messages for a subscriber that subscribes only after it has dialled: src/bridge/nng/state.ts.
import { afterEach, expect, test } from 'vitest';
import { PROBATION_MS } from '../../../src/bridge/nng/link.ts';
import { BridgeBench, forward, pubBridge } from '../../harness/bridges.ts';
import { FakeClock } from '../../harness/clock.ts';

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
