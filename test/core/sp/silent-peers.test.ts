// Peers whose machine does not answer, over times that the tests with real lines cannot wait:
// src/core/sp/silent-peers.ts.
import { expect, onTestFinished, test } from 'vitest';
import { BlockPool } from '../../../src/core/base/bytes/writer.ts';
import { Turn } from '../../../src/core/base/flow/turn.ts';
import { nativeDriver } from '../../../src/core/sp/native.ts';
import type { Pipe } from '../../../src/core/sp/pipe.ts';
import { PROTOCOLS } from '../../../src/core/sp/protocol.ts';
import type { Overflow, Protocol } from '../../../src/core/sp/sp.ts';
import { encodeGreeting } from '../../../src/core/sp/wire.ts';
import { MemoryNetwork } from '../../../src/core/transport/memory.ts';
import type { ListenerOptions } from '../../../src/core/transport/transport.ts';
import { spTransports } from '../../../src/gateway/transports.ts';
import { FakeClock } from '../../harness/clock.ts';
import { placePeers } from '../../harness/placed-connection.ts';
import { SP_DEFAULTS, sendText, Watch } from '../../harness/sp-sockets.ts';
import { turns } from '../../harness/wait.ts';

async function listening(protocol: Protocol, overflow: Overflow) {
  const [network, clock] = [new MemoryNetwork(), new FakeClock()];
  const peers: { answers: boolean; isClosed: boolean; got: string }[] = [];
  placePeers(network, 'a', () => {
    const peer = peers[peers.length - 1];
    return { address: `10.0.0.${peers.length}`, carry: (arrive) => arrive(), answers: () => peer.answers };
  });
  const { listen, dial } = spTransports(network);
  const listeners: ListenerOptions[] = [];
  const noted: typeof listen = (target, options) => listen(target, listeners[listeners.push(options) - 1]);
  const driver = nativeDriver({ transports: { listen: noted, dial }, clock, turn: new Turn(), pool: new BlockPool() });
  const socket = driver.open(protocol, { ...SP_DEFAULTS, overflow });
  const watch = new Watch(socket);
  const pass = async (seconds: number) => {
    clock.advance(seconds * 1000);
    await turns(8);
  };
  const join = async (answers: boolean) => {
    const peer = { answers, isClosed: false, got: '' };
    peers.push(peer);
    const connection = network.dial('a');
    connection.onData((bytes) => (peer.got += bytes.toString('latin1').replace(/[^a-z]/g, '')));
    connection.onClose(() => (peer.isClosed = true));
    connection.write(encodeGreeting(PROTOCOLS[protocol].peer), () => {});
    await pass(0);
    return peer;
  };
  const stop = () => Promise.all([socket.stop(0), pass(1)]).then(() => pass(0));
  onTestFinished(stop);
  socket.listen('inproc://a');
  await watch.state('inproc://a', 'listening');
  return { socket, watch, peers, pass, join, stop, listener: listeners[0] };
}

test.for([
  ['pub0', 'drop_oldest', 1, 900],
  ['pub0', 'block', 0, 900],
  ['pub0', 'block', 1, 60],
  ['req0', 'drop_newest', 1, 60],
  ['pair0', 'block', 0, 900],
] as const)(
  '%s with %s and %i other peers sets a silent one aside after %i s, and closes it only when it can hear that',
  async ([protocol, overflow, others, seconds]) => {
    const { socket, watch, pass, join } = await listening(protocol, overflow);
    const silent = await join(false);
    if (others > 0) await join(true);
    await pass(seconds);
    expect([socket.pipes().length, watch.count('pipe-down')]).toEqual([others, 0]);
    await pass(10);
    expect(watch.count('pipe-down')).toBe(1);
    await pass(3600);
    expect(silent.isClosed).toBe(false);
    silent.answers = true;
    await pass(5);
    expect(silent.isClosed).toBe(true);
  },
);

test('push0 passes a silent peer over until it answers again', async () => {
  const { socket, pass, join } = await listening('push0', 'block');
  const [silent, other] = [await join(false), await join(true)];
  await pass(5);
  for (const text of 'ab') sendText(socket, text);
  silent.answers = true;
  await pass(1);
  for (const text of 'cd') sendText(socket, text);
  await pass(0);
  expect([silent.got, other.got]).toEqual(['c', 'abd']);
});

test('a large frame waits for a silent subscriber too, and a stop gives its backlog to the kernel', async () => {
  const { socket, pass, join } = await listening('pub0', 'drop_oldest');
  const silent = await join(false);
  await pass(5);
  for (const text of ['a', 'b'.padEnd(2 << 20)]) sendText(socket, text);
  await pass(30);
  expect(silent.got).toBe('');
  void socket.stop(1000);
  await pass(0);
  expect(silent.got).toBe('ab');
});

test('the backlog of a silent subscriber does not keep a frame from being sent again to another', async () => {
  const { socket, pass, join } = await listening('pub0', 'drop_oldest');
  for (const answers of [false, true]) await join(answers);
  await pass(5);
  sendText(socket, 'a');
  const receipt = socket.receipt();
  for (const pipe of socket.reachablePeers ?? []) (pipe as Pipe).setAside();
  expect(receipt.state()).toBe('lost');
});

test.for([true, false])('a rival gets a pair only if its peer is silent (answers: %s)', async (answers) => {
  const { pass, join } = await listening('pair0', 'block');
  await join(answers);
  expect((await join(true)).isClosed).toBe(true);
  await pass(5);
  expect((await join(true)).isClosed).toBe(answers);
});

test('dead peers keep at most 64 connections, and none after a stop', async () => {
  const { peers, pass, join, stop } = await listening('pub0', 'drop_oldest');
  for (let i = 0; i < 70; i++) await join(false);
  await pass(910);
  expect(peers.map(({ isClosed }) => isClosed)).toEqual(peers.map((_, i) => i < 6));
  await stop();
  expect(peers.every(({ isClosed }) => isClosed)).toBe(true);
});

test.for(['full', 'descriptors'])('a listener that refuses with "%s" closes its silent peers', async (reason) => {
  const { peers, pass, join, listener } = await listening('pub0', 'drop_oldest');
  for (const answers of [false, true]) await join(answers);
  await pass(5);
  listener.reject('ws-path', '');
  await pass(0);
  expect(peers[0].isClosed).toBe(false);
  listener.reject(reason, '');
  await pass(0);
  expect(peers.map(({ isClosed }) => isClosed)).toEqual([true, false]);
});

test('an endpoint is retrying while its listener has a problem, and listening after it', async () => {
  const { socket, listener } = await listening('pub0', 'drop_oldest');
  listener.changed?.('its socket file is gone');
  expect(socket.endpoints()).toMatchObject([{ state: 'retrying', lastError: 'its socket file is gone' }]);
  listener.changed?.(null);
  expect(socket.endpoints()).toMatchObject([{ state: 'listening', lastError: null }]);
});
