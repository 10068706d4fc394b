// Spooling for absent peers: src/core/bridge/nng/out.ts and sender.ts over a stub broker and a queue in memory.
import { afterEach, describe, expect, test, vi } from 'vitest';
import type { PubBridgeOptions } from '../../../../src/core/bridge/bridge.ts';
import { Message } from '../../../../src/core/mqtt/message.ts';
import { MessageQueue } from '../../../../src/core/queue/message-queue.ts';
import { newEnvelope, READY_MADE } from '../../../../src/core/queue/queue.ts';
import { BridgeBench, forward, NO_LIMITS, pubBridge } from '../../../harness/bridges.ts';
import { FakeClock } from '../../../harness/clock.ts';
import { CLIENT } from '../../../harness/stub-broker.ts';

let bench: BridgeBench | null = null;
afterEach(async () => {
  await bench?.stop();
  bench = null;
  vi.restoreAllMocks();
});

async function start(more: Partial<PubBridgeOptions> = {}): Promise<BridgeBench> {
  const rules = [forward('a', 'r', ':', { qos: 1 }), forward('zero', 'z')];
  bench = new BridgeBench(pubBridge('p', rules, { spool: 1 << 20, replayRate: 0, ...more }));
  await bench.supervisor.start();
  return bench;
}
const drops = (rule = 0, type: 'pub' | 'push' = 'pub') => bench?.supervisor.get(type, 'p')?.rules[rule].dropped;

for (const type of ['pub', 'push'] as const) {
  test(`${type} with a spool keeps frames of rules with QoS for its first peer, in order`, async () => {
    const { broker, supervisor, peer } = await start({ type }).then((b) => ({
      broker: b.broker,
      supervisor: b.supervisor,
      peer: (protocol: 'sub0' | 'pull0') => b.peer(protocol, 'inproc://p-pub'),
    }));
    for (let i = 0; i < 1000; i++) expect(broker.publish('a', String(i), i % 2 === 0 ? 1 : 0)).toBeNull();
    expect(supervisor.get(type, 'p')?.waiting).toMatchObject({ frames: 1000, spooled: 1000 });
    const one = await peer(type === 'pub' ? 'sub0' : 'pull0');
    await one.watch.until(() => one.watch.bodies.length === 1000);
    expect(one.watch.bodies).toEqual(Array.from({ length: 1000 }, (_, i) => `r:${i}`));
    broker.publish('a', 'after');
    await one.watch.until(() => one.watch.bodies.length === 1001);
    expect(one.watch.bodies[1000]).toBe('r:after');
    await expect.poll(() => supervisor.get(type, 'p')?.waiting?.spooled).toBe(0);
  });
}
test('frames of rules with QoS 0 are not kept', async () => {
  const { broker } = await start();
  broker.publish('zero', 'x', 1);
  expect(bench?.supervisor.get('pub', 'p')?.waiting).toMatchObject({ spooled: 0 });
});
test('a full spool drops the oldest, the newest, or lets publishers wait', async () => {
  const cost = new Message('a', Buffer.alloc(8), 1, false, null, 0, CLIENT).bytes;
  const bodies = async (): Promise<string[]> => {
    const peer = await bench?.peer('sub0', 'inproc://p-pub');
    await peer?.watch.until(() => peer.watch.bodies.some((body) => body.startsWith('r:end')));
    return peer?.watch.bodies ?? [];
  };
  const fill = (): ReturnType<BridgeBench['broker']['publish']> => {
    for (const name of ['1', '2', '3', '4']) bench?.broker.publish('a', name.repeat(8), 1);
    return bench?.broker.publish('a', 'end-----', 1) ?? null;
  };
  await start({ spool: 3 * cost, overflow: 'drop_oldest' });
  expect(fill()).toBeNull();
  expect(drops()).toEqual({ overflow: 2 });
  expect(await bodies()).toEqual(['r:33333333', 'r:44444444', 'r:end-----']);
  await bench?.stop();

  await start({ spool: 3 * cost, overflow: 'drop_newest' });
  expect(fill()).toBeNull();
  expect(drops()).toEqual({ overflow: 2 });
  bench?.broker.publish('end', '');
  expect(bench?.supervisor.get('pub', 'p')?.waiting?.spooled).toBe(3);
  await bench?.stop();

  await start({ spool: 3 * cost, overflow: 'block' });
  const held = fill();
  expect(held?.open).toBe(true);
  expect(drops()).toEqual({});
  expect(await bodies()).toEqual(['r:11111111', 'r:22222222', 'r:33333333', 'r:44444444', 'r:end-----']);
  expect(held?.open).toBe(false);
});
test("a spool larger than a peer's buffer reaches a reading peer in full", async () => {
  const { broker } = await start({ spool: 16 << 20, sendBuffer: 100_000 });
  const big = 'x'.repeat(10_000);
  for (let i = 0; i < 1000; i++) broker.publish('a', `${String(i).padStart(4, '0')}${big}`);
  const peer = await bench?.peer('sub0', 'inproc://p-pub');
  await peer?.watch.until(() => peer.watch.bodies.length === 1000);
  expect(peer?.watch.bodies.map((body) => Number(body.slice(2, 6)))).toEqual(Array.from({ length: 1000 }, (_, i) => i));
});
test('frames lost with their only peer are sent to the next one', async () => {
  const { broker, network, supervisor } = await start({ type: 'push', overflow: 'block', spool: 16 << 20 });
  const big = 'x'.repeat(50_000);
  for (let i = 0; i < 100; i++) broker.publish('a', `${String(i).padStart(4, '0')}${big}`);
  // A puller that reads up to the first frames and is then cut off.
  const first = network.dial('p-pub');
  first.write(Buffer.of(0, 0x53, 0x50, 0, 0, 0x51, 0, 0), () => {});
  let read = '';
  await new Promise<void>((resolve) =>
    first.onData((chunk) => {
      read += chunk.toString('latin1');
      if (!read.includes(big)) return;
      first.pause();
      resolve();
    }),
  );
  await expect.poll(() => supervisor.get('push', 'p')?.waiting?.spooled).toBeLessThan(100);
  first.destroy(true);
  const whole = read.split(big).length - 1;
  const second = await bench?.peer('pull0', 'inproc://p-pub');
  await second?.watch.until(() => second.watch.bodies.at(-1)?.startsWith('r:0099') === true);
  const numbers = second?.watch.bodies.map((body) => Number(body.slice(2, 6)));
  expect(whole).toBeLessThan(10);
  expect(numbers).toEqual(Array.from({ length: 100 }, (_, i) => i).slice(whole));
});
test('a restarted bridge continues with its queued frames', async () => {
  const { broker, supervisor } = await start();
  broker.publish('a', '1', 1);
  const options = supervisor.get('pub', 'p')?.options as PubBridgeOptions;
  await supervisor.change({ ...options, sendBuffer: 1000 });
  broker.publish('a', '2', 1);
  const peer = await bench?.peer('sub0', 'inproc://p-pub');
  await peer?.watch.until(() => peer.watch.bodies.length === 2);
  expect(peer?.watch.bodies).toEqual(['r:1', 'r:2']);
});

async function received(b: BridgeBench, count: number): Promise<string[]> {
  const { watch } = await b.peer('sub0', 'inproc://p-pub');
  await watch.until(() => watch.bodies.length >= count);
  return watch.bodies;
}

test('queued messages keep their frame format when the rules change', async () => {
  const b = await start();
  b.broker.publish('a', '1', 1);
  await b.supervisor.change(pubBridge('p', [forward('a', 'new', '|', { qos: 1 })], { spool: 1 << 20 }));
  b.broker.publish('a', '2', 1);
  expect(await received(b, 2)).toEqual(['r:1', 'new|2']);
});
test("a ready-made frame is sent as it is, another queue's entry by the first rule", async () => {
  const b = await start();
  const message = (topic: string, text: string) => new Message(topic, Buffer.from(text), 1, false, null, 0, CLIENT);
  b.queues.find('nng:pub:p')?.append(message('', 'h:one'), newEnvelope(1, { tag: READY_MADE }));
  b.queues.find('nng:pub:p')?.append(message('a', 'two'), newEnvelope(1, { tag: 7, label: '["x"' }));
  expect(await received(b, 2)).toEqual(['h:one', 'r:two']);
});
test('a bridge that is missing from the configuration keeps its queue', async () => {
  const b = await start();
  b.broker.publish('a', '1', 1);
  await b.supervisor.apply([]);
  expect(b.queues.find('nng:pub:p')).toMatchObject({ length: 1, user: null });
});
test('a higher priority passes the backlog, and a limit under queue makes a spool', async () => {
  const forwards = [forward('a', 'r', ':', { qos: 1 }), forward('alarm', '', ':', { qos: 1, priority: 9 })];
  const b = await start({ forwards, spool: 0, queue: { ...NO_LIMITS, maxCount: 3 } });
  for (const text of ['1', '2', '3']) b.broker.publish('a', text, 1);
  b.broker.publish('alarm', 'fire', 1);
  expect(await received(b, 3)).toEqual(['alarm:fire', 'r:2', 'r:3']);
});

describe('on the fake clock', () => {
  async function timed(more: Partial<PubBridgeOptions>): Promise<[BridgeBench, FakeClock]> {
    const clock = new FakeClock();
    bench = new BridgeBench();
    await bench.useClock(clock).add(pubBridge('p', [forward('a', 'r', ':', { qos: 1 })], more));
    await bench.supervisor.start();
    return [bench, clock];
  }

  test.each([
    ['in the spool', { spool: 1 << 20 }],
    ['with its publisher', { type: 'push', overflow: 'block' }],
  ] as const)('a message that expires while it waits %s is not sent', async (_where, more) => {
    const [b, clock] = await timed(more);
    b.broker.expiresAt = clock.steady() + 1000;
    const hold = b.broker.publish('a', 'late', 1);
    b.broker.expiresAt = 0;
    b.broker.publish('a', 'fresh', 1);
    clock.advance(5000);
    const { watch } = await b.peer('type' in more ? 'pull0' : 'sub0', 'inproc://p-pub');
    await expect.poll(() => watch.bodies).toEqual(['r:fresh']);
    expect([b.supervisor.list()[0].rules[0].dropped, hold?.open ?? false]).toEqual([{ expired: 1 }, false]);
  });
  test('a backlog is sent at replay_rate, on top of new messages', async () => {
    const [b, clock] = await timed({ spool: 1 << 20, replayRate: 1000 });
    const waiting = () => b.supervisor.get('pub', 'p')?.waiting?.frames;
    for (let i = 0; i < 500; i++) b.broker.publish('a', 'old', 1);
    await b.peer('sub0', 'inproc://p-pub');
    expect(waiting()).toBe(468);
    clock.advance(100);
    for (let i = 0; i < 50; i++) b.broker.publish('a', 'new', 1);
    expect(waiting()).toBe(368);
    clock.advance(400);
    for (let i = 0; i < 500; i++) b.broker.publish('a', 'live', 1);
    expect(waiting()).toBe(0);
  });
});

describe('with overflow = block and a durable spool', () => {
  function durable(accepting: boolean): Promise<BridgeBench> {
    vi.spyOn(MessageQueue.prototype, 'durable', 'get').mockReturnValue(true);
    vi.spyOn(MessageQueue.prototype, 'accepting', 'get').mockReturnValue(accepting);
    return start({ spool: 100, overflow: 'block' });
  }

  test('a frame that the store cannot take is acknowledged when its peer has it, not when it is sent', async () => {
    const b = await durable(false);
    const { socket } = await b.peer('sub0', 'inproc://p-pub');
    socket.pause();
    const hold = b.broker.publish('a', 'x', 1);
    await expect.poll(() => b.supervisor.get('pub', 'p')?.peers[0].messagesSent).toBe(1);
    expect(hold?.open).toBe(true);
    socket.resume();
    await expect.poll(() => [hold?.open, hold?.outcome]).toEqual([false, 0]);
  });
  test.each([true, false])('a frame too large for it goes to an idle peer (store accepts: %s)', async (accepting) => {
    const b = await durable(accepting);
    const peer = await b.peer('sub0', 'inproc://p-pub');
    const hold = b.broker.publish('a', 'large', 1);
    await expect.poll(() => [peer.watch.bodies, hold?.open]).toEqual([['r:large'], false]);
  });
  test.each([true, false])(
    'a frame is not acknowledged while it waits for a stalled peer, and goes to the next one (store accepts: %s)',
    async (accepting) => {
      const b = await durable(accepting);
      const stalled = await b.peer('sub0', 'inproc://p-pub');
      stalled.socket.pause();
      for (let i = 0; i < 30; i++) b.broker.publish('zero', 'x'.repeat(100_000));
      const hold = b.broker.publish('a', 'large', 1);
      await new Promise(setImmediate);
      expect(hold?.open).toBe(true);
      await stalled.socket.stop(0);
      const next = await b.peer('sub0', 'inproc://p-pub');
      await expect.poll(() => [next.watch.bodies, hold?.open, hold?.outcome]).toEqual([['r:large'], false, 0]);
    },
  );
});

test('frames that a stalled peer holds do not keep those behind them in the spool', async () => {
  const b = await start({ type: 'push', overflow: 'block', spool: 64 << 20 });
  (await b.peer('pull0', 'inproc://p-pub')).socket.pause();
  const { watch } = await b.peer('pull0', 'inproc://p-pub');
  for (let i = 0; i < 100; i++) b.broker.publish('a', 'x'.repeat(200_000), 1);
  await expect.poll(() => watch.bodies.length).toBeGreaterThan(95);
  await expect.poll(() => b.supervisor.get('push', 'p')?.waiting?.spooled).toBeLessThanOrEqual(2);
});

test('purged frames are counted for their rule, without a warning', async () => {
  const b = await start();
  b.broker.publish('a', 'x', 1);
  b.queues.find('nng:pub:p')?.purge();
  expect([drops(), b.lines.filter(({ id }) => id === 'NNG-DROPPED')]).toEqual([{ purged: 1 }, []]);
});
