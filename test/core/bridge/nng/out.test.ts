// MQTT to NNG: src/core/bridge/nng/out.ts over a stub broker and in-process SP peers.
import { afterEach, expect, test } from 'vitest';
import type { ForwardOptions, PubBridgeOptions } from '../../../../src/core/bridge/bridge.ts';
import { Message, type Origin, Publication } from '../../../../src/core/mqtt/message.ts';
import { BridgeBench, forward, type Peer, pubBridge } from '../../../harness/bridges.ts';

let bench: BridgeBench;
afterEach(() => bench.stop());

async function start(rules: ForwardOptions[], more: Partial<PubBridgeOptions> = {}): Promise<Peer> {
  bench = new BridgeBench(pubBridge('p', rules, more));
  await bench.supervisor.start();
  return bench.peer('sub0', 'inproc://p-pub');
}
async function got(peer: Peer, count: number): Promise<string[]> {
  await peer.watch.until(() => peer.watch.bodies.length >= count);
  return peer.watch.bodies;
}
const fromBridge = (bridge: string): Origin => ({ kind: 'bridge', clientId: 'b', username: null, bridge });
/** Sends the output of a gateway rule, on a topic that no rule of the bridge matches. */
function inject(payload: string): void {
  const output = new Publication(fromBridge('rule:r'));
  output.load(new Message('t', Buffer.from(payload), 0, false, null, 0, output.origin));
  bench.supervisor.senderOf('p')?.inject(output, 0);
}
const drops = (reason: string, rule = 0): number | undefined =>
  bench.supervisor.get('pub', 'p')?.rules[rule].dropped[reason];

test('pub bridge sends topic part, delimiter and payload', async () => {
  const peer = await start([forward('p1/#', 'r1'), forward('p6/#', '')]);
  bench.broker.publish('p1/x', 'hello');
  bench.broker.publish('p6/a/b', '\x00\xff');
  expect(await got(peer, 2)).toEqual(['r1:hello', 'p6/a/b:\x00\xff']);
});
test('pub bridge sends a frame for every matching rule, in order', async () => {
  const peer = await start([
    forward('dup/#', 'd1'),
    forward('dup/a', 'd2'),
    forward('dup/+', 'd3', ':', { enable: false }),
  ]);
  bench.broker.publish('dup/a', 'x');
  bench.broker.publish('dup/b', 'y');
  expect(await got(peer, 3)).toEqual(['d1:x', 'd2:x', 'd1:y']);
});
test('pub bridge substitutes wildcard matches', async () => {
  const peer = await start([forward('sensor/+/temp', 't/{1}')]);
  bench.broker.publish('sensor/k1/temp', '21');
  bench.broker.publish('sensor/k2/temp', '22');
  expect(await got(peer, 2)).toEqual(['t/k1:21', 't/k2:22']);
});
test('pub bridge does not send back messages from the bridge of the same name', async () => {
  const peer = await start([forward('a/#', 'all'), forward('a/#', 'mqtt', ':', { from: 'mqtt' })]);
  bench.broker.publish('a/1', 'own', 0, false, fromBridge('nng:p'));
  bench.broker.publish('a/2', 'other', 0, false, fromBridge('nng:q'));
  bench.broker.publish('a/3', 'remote', 0, false, fromBridge('mqtt:m'));
  bench.broker.publish('a/4', 'client');
  expect(await got(peer, 4)).toEqual(['all:other', 'all:remote', 'all:client', 'mqtt:client']);
  expect(drops('loop')).toBe(1);
});
test('pub bridge with retain = live leaves out messages with RETAIN', async () => {
  const peer = await start([forward('a', 'live', ':', { retain: 'live' }), forward('a', 'any')]);
  bench.broker.publish('a', '1', 0, true);
  bench.broker.publish('a', '2');
  expect(await got(peer, 3)).toEqual(['any:1', 'live:2', 'any:2']);
});
test('pub bridge with retain = retained sends stored messages to each new peer, other rules do not', async () => {
  bench = new BridgeBench(pubBridge('p', [forward('a', 'r', ':', { retain: 'retained' }), forward('a', 'any')]));
  bench.broker.store('a', 'old');
  await bench.supervisor.start();
  const peer = await bench.peer('sub0', 'inproc://p-pub');
  const second = await bench.peer('sub0', 'inproc://p-pub');
  bench.broker.publish('a', 'new');
  await second.watch.until(() => second.watch.bodies.length === 3);
  expect(await got(peer, 3)).toEqual(['r:old', 'r:new', 'any:new']);
  expect(second.watch.bodies).toEqual(['r:old', 'r:new', 'any:new']);
});
test('a retained value that changes while a new peer gets the others is not sent in its old state', async () => {
  bench = new BridgeBench(pubBridge('p', [forward('s/+', '', ':', { retain: 'retained' })], { replayRate: 2000 }));
  for (let i = 0; i < 500; i++) bench.broker.store(`s/${i}`, 'old');
  await bench.supervisor.start();
  const peer = await bench.peer('sub0', 'inproc://p-pub');
  bench.broker.store('s/499', 'new');
  expect((await got(peer, 500)).at(-1)).toBe('s/499:new');
});
test('pub bridge counts messages sent while no peer is connected', async () => {
  bench = new BridgeBench(pubBridge('p', [forward('a', 'r')]));
  await bench.supervisor.start();
  bench.broker.publish('a', 'x');
  expect(drops('no-peer')).toBe(1);
});
test('pub bridge counts by rule', async () => {
  const peer = await start([forward('a', 'r'), forward('b', 'r')]);
  bench.broker.publish('a', 'xyz');
  await got(peer, 1);
  expect(bench.supervisor.get('pub', 'p')?.rules[0]).toMatchObject({ index: 0, matched: 1, forwarded: 1, bytes: 3 });
  expect(bench.metrics.value('tidegate_bridge_forwarded_total', { bridge: 'p', type: 'pub', rule: '0' })).toBe(1);
  expect(bench.metrics.value('tidegate_bridge_peers', { bridge: 'p', type: 'pub' })).toBe(1);
});
test('pub bridge limits the rate of a rule and counts the skipped messages', async () => {
  const peer = await start([forward('a', 'r', ':', { rateLimit: 2 }), forward('end', 'end')]);
  for (let i = 0; i < 5; i++) bench.broker.publish('a', String(i));
  bench.broker.publish('end', '');
  await peer.watch.until(() => peer.watch.bodies.includes('end:'));
  expect(peer.watch.bodies).toEqual(['r:0', 'r:1', 'end:']);
  expect(drops('rate')).toBe(3);
});
test('pub bridge sends base64 and JSON where a rule says so', async () => {
  const peer = await start([
    forward('a', 'b', ':', { payload: 'base64' }),
    forward('a', 'j', ':', { payload: 'json' }),
  ]);
  bench.broker.publish('a', '\x00\xff', 1);
  bench.broker.publish('a', 'text');
  const frames = await got(peer, 4);
  expect(frames[0]).toBe('b:AP8=');
  expect(JSON.parse(frames[1].slice(2))).toEqual({
    topic: 'a',
    qos: 1,
    retain: false,
    payload: 'AP8=',
    encoding: 'base64',
  });
  expect(JSON.parse(frames[3].slice(2))).toEqual({ topic: 'a', qos: 0, retain: false, payload: 'text' });
});

test('overflow = block holds QoS 1 publishers until the frame is queued and drops excess QoS 0', async () => {
  const big = 'x'.repeat(60_000);
  const peer = await start([forward('a', 'r', ':', { qos: 1 })], { overflow: 'block', sendBuffer: 100_000 });
  peer.socket.pause();
  let held = bench.broker.publish('a', big, 1);
  for (let i = 0; i < 50 && held === null; i++) held = bench.broker.publish('a', big, 1);
  expect(held?.open).toBe(true);
  expect(bench.broker.publish('a', big, 0)).toBeNull();
  expect(bench.broker.publish('a', big, 0)).toBeNull();
  expect(drops('overflow')).toBeGreaterThan(0);
  const settled = new Promise<number>((resolve) => held?.whenDone(resolve));
  peer.socket.resume();
  expect(await settled).toBe(0);
});
test('overflow = block refuses QoS 1 publishers beyond the hard limit', async () => {
  const big = 'x'.repeat(4_000_000);
  const peer = await start([forward('a', 'r', ':', { qos: 1 })], { overflow: 'block', sendBuffer: 100_000 });
  peer.socket.pause();
  let reason = 0;
  for (let i = 0; i < 100 && reason === 0; i++) {
    bench.broker.publish('a', big, 1)?.whenDone((code) => {
      reason = code;
    });
  }
  expect(reason).toBe(0x97);
});
test('a stopped bridge refuses the messages of waiting publishers', async () => {
  const big = 'x'.repeat(60_000);
  const peer = await start([forward('a', 'r', ':', { qos: 1 })], { overflow: 'block', sendBuffer: 100_000 });
  peer.socket.pause();
  let held = bench.broker.publish('a', big, 1);
  for (let i = 0; i < 50 && held === null; i++) held = bench.broker.publish('a', big, 1);
  const settled = new Promise<number>((resolve) => held?.whenDone(resolve));
  await bench.supervisor.remove('pub', 'p');
  expect(await settled).toBe(0x80);
});
test.each<[Partial<ForwardOptions>, string]>([
  [{}, 'a -> r ":" qos 0'],
  [{ remoteTopic: '', priority: 2, conflate: true }, 'a -> (topic) ":" qos 0, priority 2, conflate'],
  [{ frame: 'payload', from: 'mqtt', retain: 'live' }, 'a -> (payload) qos 0, from mqtt, retain live'],
  [{ frame: 'tag', tag: 'T', trace: 'add' }, 'a -> tag "T" qos 0, trace add'],
])('pub bridge describes the rule %j as %s', async (more, text) => {
  await start([forward('a', 'r', ':', more)]);
  expect(bench.lines.find(({ id }) => id === 'NNG-RULES')?.fields.rules).toEqual([text]);
});
test.each([
  [true, 'r:x', '1'],
  [false, 'x', 'rules'],
])('pub bridge with a rule (%s) sends the output of a gateway rule as %s', async (enable, frame, rule) => {
  const peer = await start([forward('a', 'off', ':', { enable: false }), forward('a', 'r', ':', { enable })]);
  inject('x');
  expect(await got(peer, 1)).toEqual([frame]);
  expect(bench.metrics.value('tidegate_bridge_matched_total', { bridge: 'p', type: 'pub', rule })).toBe(1);
});
test('pub bridge reports each frame that a slow peer loses, by overflow or by leaving', async () => {
  const { socket } = await start([forward('a', 'r')], { sendBuffer: 1000, overflow: 'drop_newest' });
  socket.pause();
  for (const bytes of [2_000_000, 600, 600, 600]) bench.broker.publish('a', 'x'.repeat(bytes));
  await socket.close('inproc://p-pub');
  await expect
    .poll(() => bench.metrics.drops.latest().toSorted((a, b) => a.count - b.count))
    .toMatchObject([
      { reason: 'no-peer', topic: '', source: '', receiver: 'nng:p', count: 1 },
      { reason: 'overflow', topic: 'a', receiver: 'nng:p', count: 2 },
    ]);
});
test('push bridge gives the retained messages to another worker if the first leaves too early', async () => {
  bench = new BridgeBench(pubBridge('p', [forward('s/+', '', ':', { retain: 'retained' })], { type: 'push' }));
  for (let i = 0; i < 10; i++) bench.broker.store(`s/${i}`, 'x'.repeat(200_000));
  await bench.supervisor.start();
  const first = await bench.peer('pull0', 'inproc://p-pub', {}, (socket) => socket.pause());
  const second = await bench.peer('pull0', 'inproc://p-pub');
  expect(second.watch.bodies).toEqual([]);
  await first.socket.close('inproc://p-pub');
  expect(new Set(await got(second, 10)).size).toBe(10);
});
test('push bridge gives the retained messages to the next worker if its only one leaves too early', async () => {
  bench = new BridgeBench(pubBridge('p', [forward('s/+', '', ':', { retain: 'retained' })], { type: 'push' }));
  for (let i = 0; i < 10; i++) bench.broker.store(`s/${i}`, 'x'.repeat(200_000));
  await bench.supervisor.start();
  const first = await bench.peer('pull0', 'inproc://p-pub', {}, (socket) => socket.pause());
  await first.socket.close('inproc://p-pub');
  await expect.poll(() => bench.supervisor.get('push', 'p')?.peers).toEqual([]);
  expect(new Set(await got(await bench.peer('pull0', 'inproc://p-pub'), 10)).size).toBe(10);
});
test.each([
  ['pub', false, false, 0],
  ['pub', true, false, 1],
  ['pub', false, true, 0],
  ['push', false, true, 1],
] as const)(
  '%s bridge with a slow peer, expiry %s and conflation %s keeps %i frames itself',
  async (type, expires, conflate, frames) => {
    bench = new BridgeBench(pubBridge('p', [forward('fill', 'f'), forward('a', 'r', ':', { conflate })], { type }));
    await bench.supervisor.start();
    const peer = await bench.peer(type === 'pub' ? 'sub0' : 'pull0', 'inproc://p-pub');
    bench.broker.publish('fill', 'x'.repeat(2_000_000));
    if (expires) bench.broker.expiresAt = bench.parts.clock.steady() + 3_600_000;
    bench.broker.publish('a', 'x');
    expect(bench.supervisor.get(type, 'p')?.waiting).toMatchObject({ frames, spooled: 0 });
    expect((await got(peer, 2))[1]).toBe('r:x');
  },
);
test('waiting frames follow a raised priority of their rule, and their publishers are acknowledged', async () => {
  const withPriority = (priority: number): PubBridgeOptions =>
    pubBridge('p', [forward('a', 'a', ':', { qos: 1 }), forward('b', 'b', ':', { qos: 1, priority })], {
      type: 'push',
      overflow: 'block',
    });
  bench = new BridgeBench(withPriority(0));
  await bench.supervisor.start();
  const holds = [bench.broker.publish('a', '1', 1), bench.broker.publish('b', '2', 1)];
  await bench.supervisor.change(withPriority(2));
  holds.push(bench.broker.publish('b', '3', 1));
  expect(await got(await bench.peer('pull0', 'inproc://p-pub'), 3)).toEqual(['b:2', 'b:3', 'a:1']);
  await expect.poll(() => holds.map((hold) => [hold?.open, hold?.outcome])).toEqual(Array(3).fill([false, 0]));
});
test('waiting frames do not get the priority of a new rule that takes the place of theirs', async () => {
  const rules = [forward('a', 'a', ':', { qos: 1 }), forward('b', 'b', ':', { qos: 1 })];
  const more = { type: 'push', overflow: 'block' } as const;
  bench = new BridgeBench(pubBridge('p', rules, more));
  await bench.supervisor.start();
  for (const topic of ['b', 'a']) bench.broker.publish(topic, 'x', 1);
  await bench.supervisor.change(pubBridge('p', [forward('a', 'new', ':', { qos: 1, priority: 2 }), ...rules], more));
  expect(await got(await bench.peer('pull0', 'inproc://p-pub'), 2)).toEqual(['b:x', 'a:x']);
});
test('the output of a gateway rule keeps its order for a slow peer when its priority is raised', async () => {
  const peer = await start([forward('a', 'r')]);
  peer.socket.pause();
  inject('x'.repeat(2_000_000));
  inject('1');
  await bench.supervisor.change(pubBridge('p', [forward('a', 'r', ':', { priority: 2 })]));
  inject('2');
  peer.socket.resume();
  expect((await got(peer, 3)).slice(1)).toEqual(['r:1', 'r:2']);
});
