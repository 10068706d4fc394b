// How a pipe reads: the greeting, the buffers that it reads into, and the memory of unfinished frames.
import { setImmediate as nextRound } from 'node:timers/promises';
import { describe, expect, test, vi } from 'vitest';
import type { Intake } from '../../../src/core/transport/transport.ts';
import { frameHex, HELLO } from '../../harness/raw-sp.ts';
import { listening, URL } from './bench.ts';

describe('the greeting', () => {
  test('may arrive in pieces, the last of them with a frame', async () => {
    const { watch, connect } = await listening('pull0');
    const peer = connect(false);
    peer.input(HELLO.push.slice(0, 6));
    expect(watch.count('pipe-up')).toBe(0);
    peer.input(HELLO.push.slice(6) + frameHex('a'));
    expect([watch.bodies, watch.refused()]).toEqual([['a'], []]);
  });

  test('of the wrong type is explained, and our own may still leave', async () => {
    const { socket, watch, dial } = await listening('pull0');
    const end = vi.fn();
    const peer = await dial(false, { end });
    peer.input(HELLO.pub);
    peer.input(frameHex('a'));
    expect([end.mock.calls, watch.refused()]).toEqual([[[100]], ['wrong-protocol']]);
    peer.close({ by: 'us' });
    await nextRound();
    expect(socket.endpoints()[1].lastError).toMatch(/^wrong-protocol: .*pub/);
    expect(watch.count('pipe-down')).toBe(0);
  });

  test('of another protocol is refused at once, without a hint at socket types', async () => {
    const { socket, watch, dial } = await listening('pull0');
    const destroy = vi.fn();
    const peer = await dial(false, { destroy });
    peer.input('474554');
    expect(destroy).toHaveBeenCalledOnce();
    expect(watch.events.at(-1)).toMatchObject({ kind: 'refused', reason: 'bad-greeting', hint: undefined });
    peer.close({ by: 'us' });
    await nextRound();
    expect(socket.endpoints()[1].lastError).toBe('bad-greeting');
  });

  test.each([
    ['connect', 'unix'],
    ['dial', 'tcp'],
  ] as const)('times out after a %s over %s', async (role, kind) => {
    const bench = await listening('pull0');
    await bench[role](false, { kind });
    bench.clock.advance(10_000);
    expect(bench.watch.refused()).toEqual(['greeting-timeout']);
  });

  test('of a dialed Unix socket is awaited for ever, and the endpoint says so', async () => {
    const { socket, clock, dial } = await listening('pull0');
    const peer = await dial(false, { kind: 'unix' });
    clock.advance(3_600_000);
    expect(socket.endpoints()[1]).toMatchObject({
      state: 'retrying',
      lastError: expect.stringContaining('not greeted'),
    });
    peer.input(HELLO.push);
    expect([peer.closed, socket.endpoints()[1].state]).toEqual([false, 'connected']);
  });
});

test.each([
  ['connect', 'process peer on gateway'],
  ['dial', 'process at peer'],
] as const)('after a %s, the time spent on input is charged to "%s"', async (role, source) => {
  const bench = await listening('pull0');
  const paceInput = vi.fn();
  await bench[role](true, { paceInput });
  expect(paceInput.mock.calls).toEqual([[bench.turn.pace, source]]);
});

test('the rest of a large body is read directly into the buffer that the handler gets', async () => {
  const { socket, connect } = await listening('pull0');
  const [fill, onData, handler] = [vi.fn((_: Intake) => true), vi.fn(), vi.fn()];
  socket.onMessage(handler);
  connect(false, { fill, onData });
  const [[intake]] = fill.mock.calls;
  const stream = Buffer.from(HELLO.push + frameHex('x'.repeat(40_000)), 'hex');
  const common = intake.place();
  expect(intake.isOneMessage?.(common)).toBe(false);
  intake.take(common, stream.copy(common, 0, 0, 10_000));
  const early = intake.place();
  intake.take(early, stream.copy(early, 0, 10_000, 11_000));
  const rest = intake.place();
  expect([rest.length, intake.isOneMessage?.(rest)]).toEqual([stream.length - 11_000, true]);
  intake.take(rest, stream.copy(rest, 0, 11_000));
  const [[bytes, start, end]] = handler.mock.calls;
  expect([bytes.buffer === rest.buffer, stream.subarray(16).equals(bytes.subarray(start, end))]).toEqual([true, true]);
  expect(onData).not.toHaveBeenCalled();
});

test.each([
  [URL, true, frameHex('a')],
  ['ws://127.0.0.1:1', false, '61'],
])('a refused peer at %s is not heard while its connection closes', async (url, greets, message) => {
  const { socket, watch, connect } = await listening('pair0', {}, { url });
  const [first, second] = [connect(greets), connect(greets)];
  for (const peer of [first, second]) peer.input(message);
  expect([watch.bodies, watch.refused()]).toEqual([['a'], ['second-peer']]);
  expect(socket.pipes()).toMatchObject([{ id: 1, messagesReceived: 1 }]);
});

test.each(['ipc:///run/a', 'abstract://a'])('at %s a frame without its type byte is refused', async (url) => {
  const { watch, connect } = await listening('pull0', {}, { url });
  connect().input(frameHex('a', true) + frameHex('b'));
  expect(watch.bodies).toEqual(['a']);
  expect(watch.events.at(-2)).toEqual({ kind: 'refused', url, remote: 'peer', reason: 'bad-frame' });
});

test('a handler that throws costs its peer the connection', async () => {
  const { socket, watch, connect } = await listening('pull0');
  socket.onMessage(() => {
    throw new Error('broken');
  });
  connect().input(frameHex('a'));
  expect(watch.events.at(-1)).toMatchObject({ kind: 'pipe-down', reason: 'internal-error' });
});

test('what a socket cannot receive is not counted as received', async () => {
  const { socket, connect } = await listening('push0');
  connect().input(frameHex('a'));
  expect(socket.stats).toMatchObject({ messagesReceived: 0, bytesReceived: 0, refused: 1 });
});

test('sub0 receives only what it is subscribed to at the time', async () => {
  const { socket, watch, connect } = await listening('sub0');
  const peer = connect();
  peer.input(frameHex('a1'));
  for (const prefix of ['', 'a']) socket.subscribe(Buffer.from(prefix));
  peer.input(frameHex('b2'));
  socket.unsubscribe(Buffer.from(''));
  peer.input(frameHex('a3') + frameHex('b3'));
  connect().input(frameHex('a4'));
  expect([watch.bodies, socket.stats.messagesReceived]).toEqual([['b2', 'a3', 'a4'], 5]);
});

describe('unfinished frames', () => {
  const UNFINISHED = frameHex('x'.repeat(1000)).slice(0, -2);

  test.each([
    [0, 3000],
    [3000, 3000],
    [2999, 2000],
  ])('under a limit of %i bytes take %i', async (limit, bytes) => {
    const { ledger, connect } = await listening('pull0', { recvMaxSize: 0 }, { frameBytes: () => limit });
    for (let i = 0; i < 3; i++) connect().input(UNFINISHED);
    expect(ledger.of('sp')).toBe(bytes);
  });

  test('give their memory back after the limit has been lowered', async () => {
    let limit = 2000;
    const { ledger, connect } = await listening('pull0', { recvMaxSize: 0 }, { frameBytes: () => limit });
    const peers = [connect(), connect()];
    for (const peer of peers) peer.input(UNFINISHED);
    limit = 1;
    for (const peer of peers) peer.input('78');
    expect(ledger.of('sp')).toBe(0);
  });
});
