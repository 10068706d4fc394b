// All NNG bridges of a gateway: src/core/bridge/supervisor.ts.
import { createServer, type Server } from 'node:net';
import { afterEach, expect, test } from 'vitest';
import { Supervisor } from '../../../src/core/bridge/supervisor.ts';
import { BridgeBench, forward, pubBridge, subBridge, taking } from '../../harness/bridges.ts';
import { MqttBench, mqttForward, mqttOptions } from '../../harness/mqtt-remote.ts';
import { sendText } from '../../harness/sp-sockets.ts';

let bench: BridgeBench;
afterEach(() => bench.stop());

test('supervisor starts enabled bridges and shows the rest as disabled', async () => {
  bench = new BridgeBench(pubBridge('on', []), subBridge('off', [], { enable: false }));
  await bench.supervisor.start();
  expect(bench.supervisor.list().map(({ type, name, state }) => [type, name, state])).toEqual([
    ['pub', 'on', 'listening'],
    ['sub', 'off', 'disabled'],
  ]);
});
test('at start no bridge lets messages in while another one is still being loaded', async () => {
  bench = new BridgeBench();
  let endpoints: unknown;
  const make = async () => {
    await new Promise(setImmediate);
    endpoints = supervisor.get('sub', 'in')?.endpoints.flatMap(({ bound }) => bound ?? []);
    return new MqttBench().bridge;
  };
  const parts = { ...bench.parts, mqtt: { make, forget: () => {} } };
  const supervisor: Supervisor = new Supervisor(parts, [subBridge('in', []), mqttOptions()]);
  await supervisor.start();
  expect([endpoints, supervisor.get('sub', 'in')?.state]).toEqual([[], 'listening']);
  await supervisor.stop(0);
});
test('a bridge is connected while it has a peer, and listening otherwise', async () => {
  bench = new BridgeBench(pubBridge('p', []));
  await bench.supervisor.start();
  const peer = await bench.peer('sub0', 'inproc://p-pub');
  expect(bench.state('pub', 'p')).toBe('connected');
  expect(bench.supervisor.get('pub', 'p')?.peers).toHaveLength(1);
  await peer.socket.stop(200);
  await bench.until(() => bench.state('pub', 'p') === 'listening');
});
test('a bridge that dials does not delay the start and shows that it is connecting', async () => {
  bench = new BridgeBench(pubBridge('p', [], { mode: 'dial', urls: ['tcp://127.0.0.1:1'] }));
  await bench.supervisor.start();
  await bench.until(() => bench.state('pub', 'p') === 'retrying');
  expect(bench.supervisor.get('pub', 'p')?.lastError).toMatch(/ECONNREFUSED/);
});
test('a busy address puts only that bridge in the error state, until it is free', async () => {
  const server: Server = createServer();
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const address = server.address();
  const port = typeof address === 'object' ? address?.port : 0;
  bench = new BridgeBench(pubBridge('busy', [], { urls: [`tcp://127.0.0.1:${port}`] }), pubBridge('good', []));
  await bench.supervisor.start();
  expect(bench.state('pub', 'busy')).toBe('error');
  expect(bench.supervisor.get('pub', 'busy')?.lastError).toMatch(/EADDRINUSE/);
  expect(bench.state('pub', 'good')).toBe('listening');
  await new Promise((resolve) => server.close(resolve));
  await bench.until(() => bench.state('pub', 'busy') === 'listening');
  expect(bench.supervisor.get('pub', 'busy')?.lastError).toBeNull();
});
test('add, disable, enable and remove work while it runs', async () => {
  bench = new BridgeBench();
  await bench.supervisor.start();
  const options = subBridge('s', [taking('a', 'l/a')]);
  expect(await bench.supervisor.add(options)).toBe('ok');
  expect(await bench.supervisor.add(options)).toBe('exists');
  const peer = await bench.peer('pub0', 'inproc://s-sub');
  sendText(peer.socket, 'a:1');
  await bench.broker.until(() => bench.broker.published.length === 1);
  expect(await bench.supervisor.enable('sub', 's', false)).toBe('ok');
  expect(bench.state('sub', 's')).toBe('disabled');
  await peer.watch.until(() => peer.watch.count('pipe-down') === 1);
  expect(await bench.supervisor.enable('sub', 's', true)).toBe('ok');
  await peer.watch.until(() => peer.watch.count('pipe-up') === 2);
  sendText(peer.socket, 'a:2');
  await bench.broker.until(() => bench.broker.published.length === 2);
  expect(await bench.supervisor.remove('sub', 's')).toBe('ok');
  expect(await bench.supervisor.remove('sub', 's')).toBe('missing');
  expect(bench.supervisor.list()).toEqual([]);
  expect(bench.metrics.value('tidegate_bridge_unmatched_total', { bridge: 's', type: 'sub' })).toBeUndefined();
});
test('changing the rules keeps the peers', async () => {
  bench = new BridgeBench(pubBridge('p', [forward('a', 'old')]));
  await bench.supervisor.start();
  const peer = await bench.peer('sub0', 'inproc://p-pub');
  expect(await bench.supervisor.change(pubBridge('p', [forward('a', 'new')]))).toBe('ok');
  bench.broker.publish('a', 'x');
  await peer.watch.until(() => peer.watch.bodies.length > 0);
  expect(peer.watch.bodies).toEqual(['new:x']);
  expect(peer.watch.count('pipe-down')).toBe(0);
});
test('changing the URLs keeps the peers on unchanged URLs', async () => {
  bench = new BridgeBench(pubBridge('p', [forward('a', 'r')], { urls: ['inproc://one', 'inproc://two'] }));
  await bench.supervisor.start();
  const one = await bench.peer('sub0', 'inproc://one');
  const two = await bench.peer('sub0', 'inproc://two');
  await bench.supervisor.change(pubBridge('p', [forward('a', 'r')], { urls: ['inproc://two', 'inproc://three'] }));
  await one.watch.until(() => one.watch.count('pipe-down') === 1);
  await bench.peer('sub0', 'inproc://three');
  expect(two.watch.count('pipe-down')).toBe(0);
});
test('changing socket options restarts the bridge', async () => {
  bench = new BridgeBench(pubBridge('p', [forward('a', 'r')]));
  await bench.supervisor.start();
  const peer = await bench.peer('sub0', 'inproc://p-pub');
  await bench.supervisor.change(pubBridge('p', [forward('a', 'r')], { sendBuffer: 1024 }));
  await peer.watch.until(() => peer.watch.count('pipe-up') === 2);
});
test('changing an unknown bridge is an error', async () => {
  bench = new BridgeBench();
  await bench.supervisor.start();
  expect(await bench.supervisor.change(pubBridge('p', []))).toBe('missing');
  expect(await bench.supervisor.enable('pub', 'p', true)).toBe('missing');
});
test('apply touches only changed bridges', async () => {
  const keep = pubBridge('keep', [forward('a', 'r')]);
  bench = new BridgeBench(keep, subBridge('gone', []));
  await bench.supervisor.start();
  const peer = await bench.peer('sub0', 'inproc://keep-pub');
  const source = { file: 'x', line: 3, column: 1 };
  const moved = { ...keep, source };
  await bench.supervisor.apply([moved, subBridge('come', [])]);
  expect(bench.supervisor.list().map((bridge) => bridge.name)).toEqual(['keep', 'come']);
  expect(bench.state('sub', 'come')).toBe('listening');
  expect(peer.watch.count('pipe-down')).toBe(0);
  bench.broker.publish('a', 'x');
  await peer.watch.until(() => peer.watch.bodies.length === 1);
});
test('a name can be reused right after it was removed', async () => {
  bench = new BridgeBench(pubBridge('p', [forward('a', 'r')]));
  await bench.supervisor.start();
  for (let i = 0; i < 20; i++) {
    const removed = bench.supervisor.remove('pub', 'p');
    const added = bench.supervisor.add(pubBridge('p', [forward('a', 'r')]));
    await Promise.all([removed, added]);
  }
  await bench.until(() => bench.state('pub', 'p') === 'listening');
});
test('a driver that cannot be loaded causes the error state', async () => {
  bench = new BridgeBench();
  await bench.supervisor.start();
  // The fixture uses one driver for all names, so simulate this with an address that the socket refuses.
  await bench.supervisor.add(pubBridge('p', [], { urls: ['foo://x'] }));
  expect(bench.state('pub', 'p')).toBe('error');
  expect(bench.supervisor.get('pub', 'p')?.lastError).toMatch(/unknown scheme/);
});
test.each(['new', 'changed'])('a %s bridge takes over the rule of a removed one that still drains', async (kind) => {
  bench = new BridgeBench();
  const forwards = [mqttForward('a')];
  const [old, next] = [
    new MqttBench({ forwards }),
    new MqttBench({ name: 'next', forwards: kind === 'new' ? forwards : [] }),
  ];
  const make = async ({ name }: { name: string }) => (name === 'next' ? next : old).bridge;
  const before = (kind === 'new' ? [old] : [old, next]).map(({ bridge }) => bridge.options);
  const supervisor = new Supervisor({ ...bench.parts, mqtt: { make, forget: () => {} } }, before);
  await supervisor.start();
  await old.connected();
  old.publish('a', 'never acknowledged', 1);
  const applied = supervisor.apply([{ ...next.bridge.options, forwards }]);
  await new Promise(setImmediate);
  for (const one of [old, next]) one.publish('a', 'meanwhile', 1);
  expect([old.outbox.length, next.outbox.length]).toEqual([1, 1]);
  // It may have the same client id, so it dials only when the old one has gone.
  if (kind === 'new') expect(next.targets).toEqual([]);
  await old.clock.advanceAsync(3000);
  await applied;
  expect(await (await next.connected()).texts(1)).toEqual(['meanwhile']);
});
test.each(['new', 'changed'])('a %s bridge gets the address of a removed one', async (name) => {
  bench = new BridgeBench(pubBridge('old', []), pubBridge('changed', []));
  await bench.supervisor.start();
  await bench.supervisor.apply([pubBridge(name, [], { urls: ['inproc://old-pub'] })]);
  await new Promise(setImmediate);
  expect(bench.state('pub', name)).toBe('listening');
});
