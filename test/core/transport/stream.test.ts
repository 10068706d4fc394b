// A connection over a real socket, with its ways of writing and ending: src/core/transport/stream.ts.
import { once } from 'node:events';
import { readSync } from 'node:fs';
import { setImmediate as nextRound } from 'node:timers/promises';
import { describe, expect, test, vi } from 'vitest';
import { FIRST_LIMIT_BYTES, SendBuffer } from '../../../src/core/transport/send-buffer.ts';
import { descriptorOf } from '../../../src/core/transport/socket.ts';
import { LINGER_MS, peerOf, StreamConnection } from '../../../src/core/transport/stream.ts';
import { needs } from '../../harness/system.ts';
import { connected, fakeTimers, socketPair } from './stream-bench.ts';

const BYTE = Buffer.from('x');
/** More than a Unix socket holds. */
const LARGE = Buffer.alloc(4 << 20);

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

test('a Unix socket is not probed', async () => {
  const { connection, socket } = await connected('unix');
  const setKeepAlive = vi.spyOn(socket, 'setKeepAlive');
  connection.probeAfter(5000);
  expect(setKeepAlive).not.toHaveBeenCalled();
});

test('both ends are named by address and port', async () => {
  const { connection, peer } = await connected();
  expect([connection.local, connection.remote]).toEqual([
    `127.0.0.1:${peer.remotePort}`,
    `127.0.0.1:${peer.localPort}`,
  ]);
});

describe('output', () => {
  test.each([
    ['tcp', 0],
    ['tls', 3],
  ] as const)('over %s, of three offered pieces %i pass through the stream of Node.js', async (kind, count) => {
    const { connection, socket } = await connected(kind);
    const write = vi.spyOn(socket, 'write');
    connection.offer(BYTE);
    connection.offerAll([BYTE, BYTE]);
    expect(write).toHaveBeenCalledTimes(count);
  });

  test('is not written past a layer above the carrier', async () => {
    const { socket, peer } = await socketPair();
    const write = vi.spyOn(socket, 'write');
    new StreamConnection('tcp', socket, peerOf(socket), null, peer).offer(BYTE);
    expect(write).toHaveBeenCalledOnce();
  });

  test('that the kernel has no room for waits, and is reported as lost if the connection is destroyed', async () => {
    const { connection, closed } = await connected('unix');
    const written = new Promise((resolve) => connection.write(LARGE, resolve));
    expect([connection.offer(Buffer.alloc(0)), connection.backedUp]).toEqual([false, true]);
    expect(connection.sentBytes).toBeLessThan(LARGE.length);
    connection.destroy();
    expect(await written).toBeInstanceOf(Error);
    await closed;
    expect(connection.backedUp).toBe(false);
  });

  test('does not pass what waits, although the kernel has room again', async () => {
    const { connection, peer } = await connected('unix');
    connection.offer(LARGE);
    const sentBytes = readSync(descriptorOf(peer), Buffer.alloc(connection.sentBytes));
    expect([connection.offer(BYTE), connection.sentBytes]).toEqual([false, sentBytes]);
  });

  test('that meets a reset reports it as one', async () => {
    await needs('Linux and koffi');
    const { connection, peer, closed } = await connected();
    peer.resetAndDestroy();
    connection.offer(BYTE);
    expect(await closed).toEqual({ by: 'error', error: 'ECONNRESET' });
  });

  test.each([
    [{ encrypted: true }, 2],
    [{}, 0],
  ])('of 100 KB to a socket with %j is cut into %i slices', async (traits, count) => {
    const { socket, peer } = await socketPair();
    const writev = vi.spyOn(socket as Required<typeof socket>, '_writev');
    const connection = new StreamConnection('tcp', Object.assign(socket, traits), peerOf(socket));
    peer.resume();
    await new Promise((resolve) => connection.write(LARGE.subarray(0, 100_000), resolve));
    expect(writev).toHaveBeenCalledTimes(count);
  });

  test('is not lost when the kernel is exactly full', async () => {
    const { connection, peer } = await connected('unix');
    let count = 1;
    while (connection.offer(BYTE)) count++;
    connection.shutdown();
    expect(Buffer.concat(await peer.toArray()).length).toBe(count);
  });

  test.each([false, true])(
    'waits while it is corked, and leaves in separate writes if asked to: %s',
    async (isApart) => {
      const { connection, socket } = await connected();
      const write = vi.spyOn(socket, '_write');
      if (isApart) connection.keepWritesApart();
      connection.cork();
      for (let i = 0; i < 2; i++) connection.offer(BYTE);
      expect([connection.queuedBytes, connection.sentBytes]).toEqual([2, 0]);
      connection.uncork();
      expect([connection.sentBytes, write.mock.calls.length]).toEqual([2, isApart ? 2 : 0]);
    },
  );

  test('after a half close is refused, and does the connection no harm', async () => {
    const { connection, socket } = await connected();
    connection.shutdown();
    connection.offer(BYTE);
    connection.offerAll([BYTE]);
    const error = await new Promise((resolve) => connection.write(BYTE, resolve));
    expect(error).toMatchObject({ code: 'EPIPE', message: 'the connection has ended' });
    expect(socket.destroyed).toBe(false);
  });

  test.each(['offer', 'offerAll', 'write'])(
    'by %s to a peer that has gone is not taken, and names the error',
    async (way) => {
      const { connection, peer, closed } = await connected('unix');
      peer.destroy();
      if (way === 'write') connection.write(BYTE, () => {});
      else expect(way === 'offer' ? connection.offer(BYTE) : connection.offerAll([BYTE])).toBe(false);
      expect([connection.taken, await closed]).toEqual([false, { by: 'error', error: 'EPIPE' }]);
    },
  );

  test('is not taken once the socket is destroyed', async () => {
    const { connection, socket } = await connected();
    socket.destroy();
    expect([connection.offer(BYTE), connection.offerAll([BYTE]), connection.taken]).toEqual([false, false, false]);
  });
});

describe('the limit on what waits in the kernel', () => {
  async function limited(kind: 'tcp' | 'unix') {
    await needs('Linux and koffi');
    const bench = await connected(kind);
    const widenFor = vi.spyOn(SendBuffer.prototype, 'widenFor');
    /** Only a connection that has a limit passes this call on. */
    const hasLimit = (): boolean => {
      bench.connection.widenFor(0);
      return widenFor.mock.calls.length > 0;
    };
    return { ...bench, clock: fakeTimers(), hasLimit };
  }

  test.each(['offer', 'offerAll', 'write'])('is set once more than 128 KB have left by %s', async (way) => {
    const { connection, hasLimit } = await limited('unix');
    const limits = [LARGE.subarray(0, FIRST_LIMIT_BYTES), BYTE].map((bytes) => {
      if (way === 'offer') connection.offer(bytes);
      else if (way === 'offerAll') connection.offerAll([bytes]);
      else connection.write(bytes, () => {});
      return hasLimit();
    });
    expect(limits).toEqual([false, true]);
  });

  test('is set earlier if the kernel is full, and measured on one timer until the close', async () => {
    const { connection, clock, closed } = await limited('unix');
    while (connection.offer(BYTE));
    expect(clock.waiting).toBe(1);
    connection.offer(LARGE);
    expect(clock.waiting).toBe(1);
    connection.destroy();
    await closed;
    expect(clock.waiting).toBe(0);
  });

  test.each(['liftSendLimit', 'shutdown', 'end'] as const)('is lifted by %s()', async (call) => {
    const { connection } = await limited('tcp');
    const lift = vi.spyOn(SendBuffer.prototype, 'lift');
    connection.offer(LARGE);
    connection[call]();
    expect(lift).toHaveBeenCalledOnce();
  });

  test('is not set after it has been lifted', async () => {
    const { connection, hasLimit } = await limited('unix');
    connection.liftSendLimit();
    connection.offer(LARGE);
    expect(hasLimit()).toBe(false);
  });
});

describe('the end', () => {
  test('gives up on output that the peer does not take, at the first deadline that it was given', async () => {
    const { connection, socket } = await connected('unix');
    const clock = fakeTimers();
    connection.offer(LARGE);
    connection.end(3000);
    connection.shutdown();
    connection.end(1);
    clock.advance(2999);
    expect([socket.destroyed, connection.outputEnded]).toEqual([false, false]);
    clock.advance(1);
    expect(socket.destroyed).toBe(true);
  });

  test.each([
    ['tcp', 'nothing', 0, 1, false],
    ['tcp', 'nothing', 1, 0, true],
    ['tcp', 'messages', 0, 1, true],
    ['tcp', 'messages', 1, 0, false],
    ['unix', 'messages', 0, 0, false],
    ['tls', 'messages', 0, 0, true],
    ['tcp', 'close', 0, 0, true],
  ] as const)(
    'over %s, expecting %s, with %i bytes unacknowledged and %i unread, waits: %s',
    async (kind, input, unacknowledged, unread, waits) => {
      const { socket, peer } = await socketPair(kind);
      const address = kind === 'unix' ? { remote: 'unix:1', remoteAddress: '', local: '' } : peerOf(socket);
      const tls = kind === 'tls' ? { version: '', cipher: '', serverName: null, peer: null } : null;
      const connection = new StreamConnection(kind, socket, address, tls);
      const clock = fakeTimers();
      vi.spyOn(connection.peerState, 'unacknowledgedBytes').mockReturnValue(unacknowledged);
      vi.spyOn(connection.peerState, 'unreadBytes').mockReturnValue(unread);
      connection.liftSendLimit(input);
      connection.end();
      await once(socket, 'finish');
      peer.write('a message');
      await once(socket, 'data');
      clock.advance(LINGER_MS);
      expect([connection.outputEnded, socket.destroyed]).toEqual([true, !waits]);
    },
  );

  test.each(['end', 'destroy'] as const)(
    'by %s() leaves no timer, and is reported once to a late handler',
    async (call) => {
      const { connection, peer, closed } = await connected();
      const clock = fakeTimers();
      const [onEnd, onClose] = [vi.fn(), vi.fn()];
      connection.onEnd(onEnd);
      connection.end();
      connection[call]();
      peer.end();
      await closed;
      connection[call]();
      connection.onClose(onClose);
      await nextRound();
      expect([clock.waiting, onEnd.mock.calls, onClose.mock.calls]).toStrictEqual([0, [], [[{ by: 'us' }]]]);
    },
  );

  test('is not begun for a destroyed connection', async () => {
    const { connection } = await connected();
    const clock = fakeTimers();
    connection.destroy();
    connection.end();
    expect(clock.waiting).toBe(0);
  });

  test('of a Unix peer that has read everything discards nothing', async () => {
    const { connection, peer } = await connected('unix');
    connection.onData(() => {});
    peer.destroy();
    await new Promise<void>((resolve) => connection.onEnd(resolve));
    expect(connection.discarded()).toBe(false);
  });

  test('stays ours if the peer answers it with a reset', async () => {
    const { connection, peer, closed } = await connected();
    connection.end();
    peer.resetAndDestroy();
    expect(await closed).toEqual({ by: 'us' });
  });

  test.each([
    ['tcp', true, 'open', 1],
    ['tcp', undefined, 'open', 0],
    ['tcp', true, 'half closed', 0],
    ['unix', true, 'open', 0],
  ] as const)('over %s by destroy(%s) while %s sends %i resets', async (kind, reset, state, count) => {
    const { connection, socket, closed } = await connected(kind);
    const resetAndDestroy = vi.spyOn(socket, 'resetAndDestroy');
    if (state !== 'open') connection.shutdown();
    for (let i = 0; i < 2; i++) connection.destroy(reset);
    expect([resetAndDestroy.mock.calls.length, await closed]).toEqual([count, { by: 'us' }]);
  });

  test.each(['tcp', 'unix'] as const)(
    'of a %s peer that shuts down first shows that it has left input unread',
    async (kind) => {
      await needs('Linux and koffi');
      const { connection, peer } = await connected(kind);
      connection.offer(BYTE);
      connection.onData(() => {});
      peer.end();
      await new Promise<void>((resolve) => connection.onEnd(resolve));
      expect([connection.inputEnded, connection.discarded()]).toEqual([true, false]);
      peer.destroy();
      await expect.poll(() => connection.discarded(), { interval: 5 }).toBe(true);
    },
  );

  test('of our own output is not taken for discarded input', async () => {
    const { connection, peer } = await connected();
    connection.onData(() => {});
    connection.shutdown();
    peer.resume().on('end', () => peer.end());
    expect(await new Promise((resolve) => connection.onEnd(() => resolve(connection.discarded())))).toBe(false);
  });

  test('can be asked about early without losing input', async () => {
    const { connection, peer } = await connected('unix');
    peer.write('ab');
    expect(connection.discarded()).toBe(false);
    expect(String(await new Promise((resolve) => connection.onData(resolve)))).toBe('ab');
  });
});

test('a rough question about unread bytes may keep the last answer, but notices that all is read', async () => {
  await needs('sock_diag');
  const { connection, peer } = await connected('unix');
  const read = (bytes: number): number => readSync(descriptorOf(peer), Buffer.alloc(bytes), 0, bytes, null);
  const { peerState } = connection;
  connection.offer(Buffer.alloc(10));
  const answers = [peerState.unreadBytes(true)];
  read(4);
  answers.push(peerState.unreadBytes(true), peerState.unreadBytes());
  read(6);
  answers.push(peerState.unreadBytes(true));
  expect(answers).toEqual([10, 10, 6, 0]);
});
