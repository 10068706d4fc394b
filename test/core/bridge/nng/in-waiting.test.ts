// Frames that the broker cannot take yet, or that exceed their rule's rate: src/core/bridge/nng/in.ts on the fake
// clock.
import { afterEach, expect, test } from 'vitest';
import type { SubscriptionOptions } from '../../../../src/core/bridge/bridge.ts';
import { deferred } from '../../../../src/core/mqtt/outcome.ts';
import { BridgeBench, subBridge, taking } from '../../../harness/bridges.ts';
import { FakeClock } from '../../../harness/clock.ts';
import { sendText } from '../../../harness/sp-sockets.ts';
import { settled } from '../../broker/room.ts';

let bench: BridgeBench;
afterEach(() => bench.stop());

async function start(type: 'sub' | 'pull', rule: Partial<SubscriptionOptions>) {
  const clock = new FakeClock();
  bench = new BridgeBench();
  await bench.useClock(clock).start();
  await bench.supervisor.add({ ...subBridge('s', [taking('', '', ':', rule)]), type });
  const { socket } = await bench.peer(type === 'sub' ? 'pub0' : 'push0', 'inproc://s-sub');
  const send = (...frames: string[]): Promise<void> => {
    for (const frame of frames) sendText(socket, frame);
    return settled();
  };
  return { clock, send, broker: bench.broker, counts: () => bench.supervisor.get(type, 's')?.rules[0] };
}

test('frames wait in order for as long as the store is full, and no more are read', async () => {
  const { clock, send, broker, counts } = await start('pull', { qos: 1 });
  broker.failure = deferred('store-full');
  await send('a:1', 'denied:2', 'b:33');
  clock.advance(1000);
  await send('c:4');
  expect(counts()).toMatchObject({ matched: 3, forwarded: 0 });
  broker.failure = null;
  broker.denied.add('denied');
  clock.advance(250);
  await settled();
  expect(broker.seen()).toEqual(['a 1', 'b 33', 'c 4']);
  expect(counts()).toMatchObject({ matched: 4, forwarded: 3, bytes: 4, dropped: { denied: 1 } });
});

test('even a frame of QoS 0 from a publisher waits for its permission check', async () => {
  const { send, broker } = await start('sub', {});
  let decide = (): void => {};
  broker.failure = deferred('undecided', new Promise((resolve) => (decide = resolve)));
  await send('a:1');
  broker.failure = null;
  decide();
  await settled();
  expect(broker.seen()).toEqual(['a 1']);
});

test.each([
  ['sub', 1],
  ['pull', 0],
] as const)('a %s bridge at QoS %i drops what a full store refuses, and reports it', async (type, qos) => {
  const { send, broker, counts } = await start(type, { qos });
  broker.failure = deferred('store-full');
  await send('a:1');
  const drop = { reason: 'store-full', topic: 'a' };
  expect(counts()?.dropped).toEqual({ refused: 1 });
  expect(bench.metrics.drops.latest()).toMatchObject([{ ...drop, source: 'nng:s', receiver: '' }]);
  expect(bench.lines.at(-1)).toMatchObject({ level: 'warn', id: 'NNG-DROPPED', fields: drop });
});

test('a frame that still waits at a stop is reported as dropped', async () => {
  const { send, broker } = await start('pull', { qos: 1 });
  broker.failure = deferred('store-full');
  await send('a:1');
  await bench.supervisor.stop(0);
  expect(bench.metrics.drops.latest()).toMatchObject([
    { reason: 'stopped', topic: 'a', source: 'nng:s', receiver: '' },
  ]);
  expect(bench.lines.filter(({ id }) => id === 'NNG-DROPPED').at(-1)?.fields).toMatchObject({ messages: 1 });
});

test('a rule passes as many frames in each second as its rate allows', async () => {
  const { clock, send, broker } = await start('sub', { rateLimit: 2 });
  await send('a:1', 'a:2', 'a:3');
  clock.advance(500);
  await send('a:4', 'a:5');
  expect(broker.seen()).toEqual(['a 1', 'a 2', 'a 4']);
});
