// A connection over a real socket, with its ways of reading, writing and ending: src/transport/stream.ts.
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { setImmediate as nextRound } from 'node:timers/promises';
import { expect, onTestFinished, test, vi } from 'vitest';
import { systemClock } from '../../src/base/clock.ts';
import { Pace, SLICE_MS } from '../../src/base/flow/pace.ts';
import { LINGER_MS, peerOf, StreamConnection } from '../../src/transport/stream.ts';
import { FakeClock } from '../harness/clock.ts';

async function connected() {
  const server = createServer({ allowHalfOpen: true }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const socket = connect({ host: '127.0.0.1', port: (server.address() as AddressInfo).port, allowHalfOpen: true });
  const [[peer]]: Socket[][] = await Promise.all([once(server, 'connection'), once(socket, 'connect')]);
  onTestFinished(() => {
    vi.restoreAllMocks();
    peer.destroy();
    socket.destroy();
    server.close();
  });
  const connection = new StreamConnection('tcp', socket, peerOf(socket));
  const closed = new Promise((resolve) => connection.onClose(resolve));
  return { connection, socket, peer, closed };
}

function fakeTimers(): FakeClock {
  const clock = new FakeClock();
  vi.spyOn(systemClock, 'after').mockImplementation((ms, then) => clock.after(ms, then));
  return clock;
}

test('bytes are counted whichever way they are written, and none are taken after a half close', async () => {
  const { connection, peer, closed } = await connected();
  const [a, b] = [Buffer.from('a'), Buffer.from('bb')];
  await new Promise((resolve) => connection.write(a, resolve));
  expect([connection.offer(b), connection.offerAll([a, b]), connection.backedUp]).toEqual([true, true, false]);
  connection.shutdown();
  expect([connection.offer(b), connection.offerAll([a, b]), connection.taken]).toEqual([false, false, false]);
  expect(connection.sentBytes).toBe(6);
  connection.onData(() => {});
  expect((await peer.end().toArray()).join('')).toBe('abbabb');
  await closed;
  expect(connection.sentBytes).toBe(6);
});

test('corked bytes still leave when the connection is destroyed', async () => {
  const { connection, peer, closed } = await connected();
  connection.cork();
  connection.offer(Buffer.from('last'));
  connection.destroy();
  expect([(await peer.toArray()).join(''), await closed]).toEqual(['last', { by: 'us' }]);
});

test.each(['onData', 'fill'])(
  'paced input by %s goes on after a half close, and a pause outlasts its slices',
  async (way) => {
    const { connection, socket, peer, closed } = await connected();
    let nowMs = 0;
    let received = 0;
    const take = (_: Buffer, bytes: number): void => {
      if (received === 0) connection.pause();
      nowMs += SLICE_MS;
      received += bytes;
    };
    connection.paceInput(new Pace(() => nowMs), 'peer');
    const buffer = Buffer.alloc(65_536);
    if (way === 'fill') expect(connection.fill({ place: () => buffer, take })).toBe(true);
    else connection.onData((chunk) => take(chunk, chunk.length));
    connection.shutdown();
    peer.write(Buffer.alloc(1000));
    await expect.poll(() => received, { interval: 5 }).toBe(1000);
    await nextRound();
    expect(socket.isPaused()).toBe(true);
    connection.resume();
    peer.write(Buffer.alloc(40_000));
    await expect.poll(() => received, { interval: 5 }).toBe(41_000);
    expect(nowMs / SLICE_MS).toBeGreaterThan(10);
    peer.end(Buffer.alloc(40_000));
    await closed;
    expect(received).toBe(81_000);
  },
);

test.each([
  [null, LINGER_MS],
  ['close', 3500],
] as const)('an end that waits for %s gives a peer %i ms to close', async (lateInput, waitMs) => {
  const { connection, socket } = await connected();
  const clock = fakeTimers();
  if (lateInput !== null) connection.liftSendLimit(lateInput);
  connection.end(3500);
  await once(socket, 'finish');
  clock.advance(waitMs - 1);
  expect(socket.destroyed).toBe(false);
  clock.advance(1);
  expect(socket.destroyed).toBe(true);
});

test.each([
  ['its socket', true],
  ['a proxy', false],
])('an end trusts the kernel that a peer at %s has read everything: %s', async (_, trusts) => {
  const { connection, socket } = await connected();
  const clock = fakeTimers();
  vi.spyOn(connection.peerState, 'unreadBytes').mockReturnValue(0);
  if (!trusts) Object.assign(connection, { remote: 'behind the proxy' });
  connection.liftSendLimit();
  connection.end();
  await once(socket, 'finish');
  clock.advance(LINGER_MS);
  expect(socket.destroyed).toBe(trusts);
});

test('an end waits for as long as acknowledgements arrive', async () => {
  const { connection, socket, peer } = await connected();
  const clock = fakeTimers();
  vi.spyOn(connection.peerState, 'unreadBytes').mockReturnValue(0);
  connection.liftSendLimit('acknowledgements');
  connection.end();
  await once(socket, 'finish');
  peer.write('ack');
  await once(socket, 'data');
  for (const destroyed of [false, true]) {
    clock.advance(LINGER_MS);
    expect(socket.destroyed).toBe(destroyed);
  }
});

test('a peer that resets the connection has discarded its input', async () => {
  const { connection, peer, closed } = await connected();
  connection.onData(() => {});
  expect(connection.discarded()).toBe(false);
  peer.resetAndDestroy();
  await closed;
  expect(connection.discarded()).toBe(true);
});

test('keep-alive probes can be turned on and off', async () => {
  const { connection, socket } = await connected();
  const setKeepAlive = vi.spyOn(socket, 'setKeepAlive');
  for (const idleMs of [5000, 0]) connection.probeAfter(idleMs);
  expect(setKeepAlive.mock.calls).toEqual([
    [true, 5000],
    [false, 0],
  ]);
});
