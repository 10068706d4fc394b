// The calls by which a bridge steers a native socket: sending to one peer, gates, requests and the kernel's buffers.
import { setImmediate as nextRound } from 'node:timers/promises';
import { describe, expect, test, vi } from 'vitest';
import { UNLABELLED } from '../../../src/core/sp/pattern.ts';
import { PROTOCOLS } from '../../../src/core/sp/protocol.ts';
import type { PipeGate } from '../../../src/core/sp/sp.ts';
import { testDriver } from '../../harness/sp-sockets.ts';
import { FULL, framed, frameOf, listening, PARTS } from './bench.ts';

const BODY = Buffer.from('a');
const asker = () => ({ reply: vi.fn(), ended: vi.fn() });

test('the driver tells its name and the schemes that it supports', () => {
  const driver = testDriver();
  expect([driver.name, driver.supports('wss', 'pub0'), driver.supports('udp', 'pub0')]).toEqual([
    'native',
    true,
    false,
  ]);
});

test('sub0 only receives, and has the names of the WebSocket mapping', () => {
  expect(PROTOCOLS.sub0).toMatchObject({ sends: false, word: 'sub', peerWord: 'pub' });
});

test('calls that are meant for other protocols do nothing', async () => {
  const { socket, connectPipe } = await listening('push0');
  const [, pipe] = connectPipe();
  socket.subscribe(BODY);
  socket.unsubscribe(BODY);
  socket.limitRequests?.(1, 0);
  expect([socket.request?.(BODY, 0, asker()), socket.requestFrom(pipe, frameOf(BODY), asker())]).toEqual([null, null]);
});

test('the buffers of the kernel are added up, and lifted for every peer', async () => {
  const { socket, connect } = await listening('pub0');
  const liftSendLimit = vi.fn();
  connect(true, { kind: 'memory' });
  for (const kind of ['tcp', 'unix'] as const) connect(true, { kind, liftSendLimit });
  expect(socket.kernelBytes).toBe((4096 + 208) * 1024);
  socket.liftSendLimits?.();
  expect(liftSendLimit).toHaveBeenCalledTimes(2);
});

test.for(['listen', 'dial'] as const)('%s() leaves an address alone that the socket has already', async (mode) => {
  const { socket, connect } = await listening('pub0');
  connect();
  const before = socket.endpoints();
  socket[mode](before[0].url);
  expect(socket.endpoints()).toEqual(before);
  await socket.close(before[0].url);
  expect(socket.pipes()).toEqual([]);
});

describe('one peer', () => {
  test('cannot be addressed by a snapshot', async () => {
    const { socket, connect } = await listening('pub0');
    connect();
    const [snapshot] = socket.pipes();
    expect([socket.gateOf?.(snapshot), socket.sendTo?.(snapshot, ...PARTS)]).toEqual([undefined, null]);
  });

  test('takes nothing from the moment that it is refused', async () => {
    const { socket, connectPipe } = await listening('pub0', { recvMaxSize: 1 });
    const [peer, pipe] = connectPipe();
    const receipts: unknown[] = [];
    socket.onEvent(({ kind }) => kind === 'refused' && receipts.push(socket.sendTo?.(pipe, ...PARTS)));
    peer.input('0000000000000002');
    expect(receipts).toEqual([null]);
  });

  test('takes nothing through its gate after a reset', async () => {
    const { socket, connectPipe } = await listening('pub0');
    const [peer, pipe] = connectPipe();
    peer.close({ by: 'error', error: 'ECONNRESET' });
    await nextRound();
    expect(socket.gateOf?.(pipe)?.takes(1)).toBe(false);
  });

  test('gets the frames of an open gate behind those that wait', async () => {
    const { socket, turn, room, connectPipe, send } = await listening('pub0');
    const [peer, pipe] = connectPipe(true, { taken: false });
    const gate = socket.gateOf?.(pipe) as PipeGate;
    expect(gate.pass()).toBe('empty');
    send(FULL, 'a');
    gate.send(...PARTS, null, UNLABELLED);
    peer.catchUp();
    turn.settle();
    expect(peer.output).toBe(framed(FULL, 'a', 'h:body'));
    expect(room).not.toHaveBeenCalled();
  });
});

describe('a request', () => {
  test.each([
    [undefined, 60_000],
    [500, 500],
  ])('with a resend time of %s is repeated after %i ms', async (resendMs, afterMs) => {
    const { socket, clock, connect } = await listening('req0', { resendMs });
    connect();
    socket.request?.(BODY, 0, asker());
    clock.advance(afterMs - 1);
    expect(socket.stats.messagesSent).toBe(1);
    clock.advance(1);
    expect(socket.stats.messagesSent).toBe(2);
  });

  test('that waits follows new limits at once', async () => {
    const { socket, clock, connect } = await listening('req0', { window: 1 });
    connect();
    for (let i = 0; i < 2; i++) socket.request?.(BODY, 0, asker());
    socket.limitRequests?.(2, 500);
    expect(socket.stats.messagesSent).toBe(2);
    clock.advance(500);
    expect(socket.stats.messagesSent).toBe(3);
  });

  test('to one peer must fit its window, with the request id', async () => {
    const { socket, connectPipe } = await listening('req0');
    const [, pipe] = connectPipe(true, { taken: false });
    const isSent = (bytes: number) => socket.requestFrom(pipe, frameOf(Buffer.alloc(bytes)), asker()) !== null;
    expect([488, 489, 488].map(isSent)).toEqual([true, false, true]);
  });

  test.each([
    ['ws-too-large', 'too-large'],
    ['ECONNRESET', 'lost'],
  ])('whose connection fails with %s ends as %s', async (error, end) => {
    const { socket, connectPipe } = await listening('req0');
    const [peer, pipe] = connectPipe();
    const asking = asker();
    socket.requestFrom(pipe, frameOf(BODY), asking);
    peer.close({ by: 'error', error });
    await nextRound();
    expect(asking.ended.mock.calls).toEqual([[end]]);
  });

  test('is refused after a stop', async () => {
    const { socket } = await listening('req0');
    await socket.stop(0);
    expect(socket.request?.(BODY, 0, asker())).toBeNull();
  });
});
