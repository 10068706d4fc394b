// push, pull and pair bridges: src/core/bridge/nng/bridge.ts with its halves over a stub broker and in-process SP
// peers.
import { afterEach, expect, test } from 'vitest';
import type { PairBridgeOptions } from '../../../../src/core/bridge/bridge.ts';
import { Supervisor } from '../../../../src/core/bridge/supervisor.ts';
import { Publication } from '../../../../src/core/mqtt/message.ts';
import { deferred } from '../../../../src/core/mqtt/outcome.ts';
import type { SpDriver } from '../../../../src/core/sp/sp.ts';
import { BridgeBench, forward, pairBridge, pubBridge, subBridge, taking } from '../../../harness/bridges.ts';
import { HELLO, RawSp } from '../../../harness/raw-sp.ts';
import { sendText, testDriver } from '../../../harness/sp-sockets.ts';
import { CLIENT } from '../../../harness/stub-broker.ts';

let bench: BridgeBench;
afterEach(() => bench.stop());

const push = (rules = [forward('a', 'r', ':', { qos: 1 })], more = {}) =>
  pubBridge('p', rules, { type: 'push', overflow: 'block', ...more });

test('push bridge sends each frame to one peer, in turn', async () => {
  bench = new BridgeBench(push());
  await bench.supervisor.start();
  const one = await bench.peer('pull0', 'inproc://p-pub');
  const two = await bench.peer('pull0', 'inproc://p-pub');
  for (let i = 0; i < 10; i++) bench.broker.publish('a', String(i));
  await one.watch.until(() => one.watch.bodies.length === 5);
  await two.watch.until(() => two.watch.bodies.length === 5);
  expect(one.watch.bodies).toEqual(['r:0', 'r:2', 'r:4', 'r:6', 'r:8']);
  expect(two.watch.bodies).toEqual(['r:1', 'r:3', 'r:5', 'r:7', 'r:9']);
});
test('push bridge gives a peer that does not read no more than it can take, others get the rest', async () => {
  bench = new BridgeBench(push());
  await bench.supervisor.start();
  const slow = await bench.peer('pull0', 'inproc://p-pub');
  const quick = await bench.peer('pull0', 'inproc://p-pub');
  slow.socket.pause();
  const big = 'x'.repeat(10_000);
  for (let i = 0; i < 2000; i++) bench.broker.publish('a', `${String(i).padStart(4, '0')}${big}`, 1);
  await quick.watch.until(() => quick.watch.bodies.at(-1)?.startsWith('r:1999') === true);
  // 20 MB went through; the peer that does not read got only as much as its connection buffers.
  expect(quick.watch.bodies.length).toBeGreaterThan(1900);
  const numbers = quick.watch.bodies.map((body) => Number(body.slice(2, 6)));
  expect(numbers).toEqual([...new Set(numbers)].sort((a, b) => a - b));
});
test('push bridge keeps frames while no peer is connected and lets QoS 1 publishers wait', async () => {
  bench = new BridgeBench(push());
  await bench.supervisor.start();
  const held = bench.broker.publish('a', '1', 1);
  bench.broker.publish('a', '2', 0);
  expect(held?.open).toBe(true);
  expect(bench.supervisor.get('push', 'p')?.waiting).toMatchObject({ frames: 2, spooled: 0 });
  const peer = await bench.peer('pull0', 'inproc://p-pub');
  await peer.watch.until(() => peer.watch.bodies.length === 2);
  expect(peer.watch.bodies).toEqual(['r:1', 'r:2']);
  expect(held?.open).toBe(false);
});
test('push bridge that drops counts frames that have no peer', async () => {
  bench = new BridgeBench(push(undefined, { overflow: 'drop_newest' }));
  await bench.supervisor.start();
  expect(bench.broker.publish('a', '1', 1)).toBeNull();
  expect(bench.supervisor.get('push', 'p')?.rules[0].dropped).toEqual({ 'no-peer': 1 });
});
test('pull bridge publishes the frames that its peers push', async () => {
  bench = new BridgeBench(subBridge('s', [taking('can', 'l/{topic}', ':', { qos: 1 })], { type: 'pull' }));
  await bench.supervisor.start();
  const peer = await bench.peer('push0', 'inproc://s-sub');
  for (const body of ['can/1:21', 'nothing', 'can/2:22']) sendText(peer.socket, body);
  await bench.broker.until(() => bench.broker.published.length === 2);
  expect(bench.broker.seen()).toEqual(['l/can/1 21', 'l/can/2 22']);
  expect(bench.supervisor.get('pull', 's')).toMatchObject({ type: 'pull', unmatched: 1, rules: [{ matched: 2 }] });
  expect(bench.metrics.value('tidegate_bridge_matched_total', { bridge: 's', type: 'pull', rule: '0' })).toBe(2);
});
test('with a full store a pull bridge keeps what it has read, and a sub bridge counts it as dropped', async () => {
  const rules = [taking('in', 'l', ':', { qos: 1 })];
  bench = new BridgeBench(subBridge('pull', rules, { type: 'pull' }), subBridge('sub', rules));
  await bench.supervisor.start();
  const peers = [await bench.peer('push0', 'inproc://pull-sub'), await bench.peer('pub0', 'inproc://sub-sub')];
  const counts = () => bench.supervisor.list().map(({ rules: [rule] }) => [rule.forwarded, rule.dropped]);
  bench.broker.failure = deferred('store-full');
  for (const { socket } of peers) for (let i = 0; i < 10; i++) sendText(socket, `in:${i}`);
  await expect.poll(counts).toEqual([
    [0, {}],
    [0, { refused: 10 }],
  ]);
  bench.broker.failure = null;
  await expect.poll(counts).toEqual([
    [10, {}],
    [0, { refused: 10 }],
  ]);
  expect(bench.broker.seen()).toEqual(Array.from({ length: 10 }, (_, i) => `l ${i}`));
  expect(bench.metrics.drops.count('store-full')).toBe(10);
});

for (const protocol of ['pair0', 'pair1'] as const) {
  test(`pair bridge goes both ways over ${protocol}`, async () => {
    bench = new BridgeBench(pairBridge('d', [forward('set/#', '')], [taking('state', '')], { protocol }));
    await bench.supervisor.start();
    const peer = await bench.peer(protocol, 'inproc://d-pair');
    bench.broker.publish('set/a', '1');
    await peer.watch.until(() => peer.watch.bodies.length === 1);
    expect(peer.watch.bodies).toEqual(['set/a:1']);
    sendText(peer.socket, 'state/a:on');
    await bench.broker.until(() => bench.broker.published.length === 1);
    expect(bench.broker.seen()).toEqual(['state/a on']);
  });
}
test('pair bridge never sends back frames from its peer', async () => {
  bench = new BridgeBench(pairBridge('d', [forward('#', '')], [taking('x', '')]));
  await bench.supervisor.start();
  const peer = await bench.peer('pair0', 'inproc://d-pair');
  sendText(peer.socket, 'x:1');
  await bench.broker.until(() => bench.broker.published.length === 1);
  bench.broker.publish('end', '~');
  await peer.watch.until(() => peer.watch.bodies.length === 1);
  expect(peer.watch.bodies).toEqual(['end:~']);
});
test('pair bridge counts both directions separately', async () => {
  bench = new BridgeBench(pairBridge('d', [forward('set', 's')], [taking('state', '')]));
  await bench.supervisor.start();
  const peer = await bench.peer('pair0', 'inproc://d-pair');
  bench.broker.publish('set', '12');
  sendText(peer.socket, 'state:on');
  sendText(peer.socket, 'state:off');
  await bench.broker.until(() => bench.broker.published.length === 2);
  const status = bench.supervisor.get('pair', 'd');
  expect(status?.rules).toMatchObject([{ matched: 1, bytes: 2 }]);
  expect(status?.taking).toMatchObject([{ matched: 2, bytes: 5 }]);
  const of = (rule: string) =>
    bench.metrics.value('tidegate_bridge_forwarded_total', { bridge: 'd', type: 'pair', rule });
  expect([of('forwards.0'), of('subscription.0')]).toEqual([1, 2]);
});
test('pair bridge takes one peer and refuses a second', async () => {
  bench = new BridgeBench(pairBridge('d', [forward('set', 's')], []));
  await bench.supervisor.start();
  await bench.peer('pair0', 'inproc://d-pair');
  void bench.peer('pair0', 'inproc://d-pair').catch(() => {});
  await bench.until(() => bench.lines.some((line) => line.id === 'NNG-REFUSED'));
  expect(bench.supervisor.get('pair', 'd')?.peers).toHaveLength(1);
});
test('a bridge changes rules without losing its peer, and its protocol with another socket', async () => {
  const first: PairBridgeOptions = pairBridge('d', [forward('a', 'one')], []);
  bench = new BridgeBench(first);
  await bench.supervisor.start();
  const peer = await bench.peer('pair0', 'inproc://d-pair');
  await bench.supervisor.change({ ...first, forwards: [forward('a', 'two')] });
  bench.broker.publish('a', 'x');
  await peer.watch.until(() => peer.watch.bodies.length === 1);
  expect(peer.watch.bodies).toEqual(['two:x']);
  await bench.supervisor.change({ ...first, protocol: 'pair1' });
  await peer.watch.until(() => peer.watch.count('pipe-down') === 1);
  expect(bench.supervisor.get('pair', 'd')?.peers).toHaveLength(0);
});
test.each([0, 64 << 20])('a peer that half-closes loses no frames (spool = %d)', async (spool) => {
  bench = new BridgeBench(push(undefined, { spool, urls: ['tcp://127.0.0.1:0'] }));
  await bench.supervisor.start();
  const status = () => bench.supervisor.get('push', 'p');
  // 10,000 bytes each on the wire.
  for (let i = 0; i < 3000; i++) bench.broker.publish('a', 'x'.repeat(9990), 1);
  const peer = new RawSp(Number(status()?.endpoints[0].bound?.split(':')[2]));
  peer.socket.end(Buffer.from(HELLO.pull, 'hex'));
  await peer.closed();
  const got = Math.floor(peer.bytes.length / 10_000);
  await expect.poll(() => got + (status()?.waiting?.frames ?? 0)).toBeGreaterThanOrEqual(3000);
});
test('empty frames count against send_buffer', async () => {
  bench = new BridgeBench(push([forward('a', '', ':', { frame: 'payload' })], { sendBuffer: 1500 }));
  await bench.supervisor.start();
  for (let i = 0; i < 100; i++) bench.broker.publish('a', '');
  expect(bench.supervisor.get('push', 'p')?.rules[0].dropped).toEqual({ overflow: 90 });
});
test('frames that waited for a driver that does not report peers are sent', async () => {
  bench = new BridgeBench();
  const native = testDriver();
  const driver = (): SpDriver => {
    bench.broker.publish('a', 'early', 1);
    const blind = { knowsPeers: false, send: () => true };
    return { ...native, open: (...given) => Object.assign(native.open(...given), blind) };
  };
  const supervisor = new Supervisor({ ...bench.parts, driver }, [push()]);
  await supervisor.start();
  expect(supervisor.get('push', 'p')?.rules[0].forwarded).toBe(1);
  await supervisor.stop(0);
});
test("a gateway rule's output during a worker replacement reaches the next peer", async () => {
  bench = new BridgeBench(push(undefined, { spool: 1 << 20 }));
  await bench.supervisor.start();
  const changed = bench.supervisor.change(push(undefined, { spool: 1 << 20, sendBuffer: 1 << 20 }));
  while (bench.broker.attached.length < 2) await Promise.resolve();
  bench.broker.publish('a', 'forwarded', 1);
  bench.supervisor.senderOf('p')?.inject(new Publication(CLIENT), 1);
  await changed;
  const { watch } = await bench.peer('pull0', 'inproc://p-pub');
  await expect.poll(() => watch.bodies).toEqual(['r:forwarded', 'r:']);
});
test("a gateway rule's output is not conflated, although the first rule of its bridge is", async () => {
  bench = new BridgeBench(push([forward('a', 'r', ':', { conflate: true })]));
  await bench.supervisor.start();
  for (let i = 0; i < 3; i++) bench.supervisor.senderOf('p')?.inject(new Publication(CLIENT), 0);
  expect(bench.supervisor.get('push', 'p')?.waiting?.frames).toBe(3);
});
