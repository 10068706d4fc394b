// How the pipes of a native socket end, and what that means for the messages on their way.
import { setImmediate as nextRound } from 'node:timers/promises';
import { describe, expect, test, vi } from 'vitest';
import { SMALL_BYTES } from '../../../src/core/base/net/sp-limits.ts';
import { TRIAL_MS } from '../../../src/core/sp/receipts.ts';
import { frameHex } from '../../harness/raw-sp.ts';
import { sendText } from '../../harness/sp-sockets.ts';
import { FULL, framed, KNOWN, listening, URL } from './bench.ts';

/** Large enough to go on trial. */
const LARGE = 'a'.repeat(SMALL_BYTES);

describe('by us', () => {
  test('a URL takes only its own peers along, and a waiting sender is offered only the others', async () => {
    const { socket, watch, room, connect } = await listening('push0', { overflow: 'block' });
    const peers = [connect(), connect()];
    socket.listen(`${URL}0`);
    await watch.state(`${URL}0`, 'listening');
    peers.push(connect());
    for (const peer of peers) peer.taken = false;
    while (sendText(socket, FULL));
    room.mockImplementation(() => socket.pipes().length);
    for (let i = 0; i < 2; i++) await socket.close(URL);
    expect(peers.map(({ closed }) => closed)).toEqual([true, true, false]);
    expect(room.mock.results).toMatchObject([{ value: 1 }]);
    expect(watch.events.find(({ kind }) => kind === 'pipe-down')).toMatchObject({ reason: 'stopped' });
  });

  test('a stop sends what waits, takes nothing new, and gives up on a peer at its deadline', async () => {
    const { socket, clock, room, connect, send } = await listening('pub0');
    const [slow, stuck, silent] = [connect(), connect(), connect(false)];
    slow.taken = stuck.taken = false;
    send(FULL, 'last');
    expect(socket.ready(1)).toBe(false);
    const stopped = socket.stop(1000);
    slow.catchUp();
    await nextRound();
    expect([slow, stuck, silent, connect(false)].map(({ closed }) => closed)).toEqual([true, false, true, true]);
    clock.advance(1000);
    await stopped;
    socket.listen(URL);
    expect([slow.output, stuck.closed, socket.endpoints()]).toEqual([framed(FULL, 'last'), true, []]);
    expect(room).not.toHaveBeenCalled();
  });

  test('a stop opens gates, and a second stop does not cut it short', async () => {
    const { socket, clock, turn, connectPipe, send } = await listening('pub0');
    const [peer, pipe] = connectPipe(true, { taken: false });
    send(FULL);
    socket.gateOf?.(pipe)?.hold();
    send('held');
    const stops = [socket.stop(1000), socket.stop(0)];
    await clock.advanceAsync(999);
    peer.catchUp();
    turn.settle();
    await Promise.all(stops);
    expect([peer.output, clock.waiting]).toEqual([framed(FULL, 'held'), 0]);
  });

  test.each([
    ['pair0', true, true],
    ['push0', false, true],
    ['pub0', false, false],
  ] as const)('%s waits for a peer that has connected: %s, or was dialed: %s', async (protocol, connected, dialed) => {
    const { socket, connect, dial } = await listening(protocol);
    connect();
    expect(socket.waitsForPeers).toBe(connected);
    await dial();
    expect(socket.waitsForPeers).toBe(dialed);
  });

  test.each([
    ['pair0', true],
    ['pub0', false],
  ] as const)('a stop of %s reports that it has closed before its peer: %s', async (protocol, closedFirst) => {
    const { socket, clock, watch, connect, send } = await listening(protocol);
    connect(true, { peerState: KNOWN });
    send('a');
    await Promise.all([socket.stop(1000), clock.advanceAsync(1000)]);
    expect(watch.events.some((event) => event.kind === 'pipe-down' && event.closedFirst)).toBe(closedFirst);
  });

  test('a stop without receipts does not wait until the peer has read', async () => {
    const { socket, dial, send } = await listening('push0');
    const peer = await dial(true, { peerState: KNOWN });
    send('a');
    const stopped = socket.stop(1000);
    expect(peer.closed).toBe(true);
    await stopped;
  });

  test('a stop stays the reason if a handler fails on a late answer', async () => {
    const { socket, watch, connect, send } = await listening('pair0');
    const peer = connect(true, { peerState: KNOWN });
    socket.onMessage(() => {
      throw new Error('broken');
    });
    send('a');
    const stopped = socket.stop(1000);
    peer.input(frameHex('answer'));
    await stopped;
    expect(watch.events.slice(-2)).toMatchObject([{ reason: 'internal-error' }, { reason: 'stopped' }]);
  });

  test('a pair that stops takes no more messages, but hears answers until one is invalid', async () => {
    const { socket, watch, connect, send } = await listening('pair0', { recvMaxSize: 6 });
    const peer = connect(true, { peerState: KNOWN });
    send('a');
    const stopped = socket.stop(1000);
    expect(socket.ready(1)).toBe(false);
    peer.input(frameHex('answer') + frameHex('too long'));
    expect([watch.bodies, watch.refused()]).toEqual([['answer'], ['too-large']]);
    await stopped;
  });

  test.each([
    ['stop', 'taken'],
    ['close', 'lost'],
  ])('a write that ends after a %s is %s', async (how, state) => {
    const { socket, connect, send } = await listening('push0');
    const peer = connect(true, { taken: false });
    send('a');
    const receipt = socket.receipt();
    const ended = how === 'stop' ? socket.stop(1000) : socket.close(URL);
    peer.catchUp();
    await ended;
    expect(receipt.state()).toBe(state);
  });
});

describe('by the peer', () => {
  test.each([
    [false, 'taken'],
    [true, 'lost'],
  ])('its reset may follow for 100 ms; if one does (%s), a message on trial is %s', async (isReset, state) => {
    const { socket, clock, watch, connect, send } = await listening('push0');
    const peer = connect(true, { discarded: () => isReset });
    send(LARGE);
    const receipt = socket.receipt();
    peer.endInput();
    expect(watch.events.at(-1)).toMatchObject({ kind: 'pipe-down', reason: 'closed by peer' });
    await clock.advanceAsync(99);
    expect([peer.output, receipt.state()]).toEqual([framed(LARGE), 'waiting']);
    await clock.advanceAsync(1);
    expect([peer.closed, receipt.state()]).toEqual([true, state]);
  });

  test('what was sent in the same turn still goes out, but counts as lost', async () => {
    const { socket, connect } = await listening('push0');
    const peer = connect();
    sendText(socket, 'a');
    const receipt = socket.receipt();
    peer.endInput();
    await nextRound();
    expect([peer.output, receipt.state()]).toEqual([framed('a'), 'lost']);
  });

  test('its answer to our own end closes the connection at once', async () => {
    const { socket, watch, connect, send } = await listening('push0');
    const peer = connect();
    vi.spyOn(peer, 'end').mockImplementationOnce(() => {});
    send('a');
    socket.receipt();
    const stopped = socket.stop(1000);
    peer.endInput();
    expect(peer.closed).toBe(true);
    await stopped;
    expect(watch.events.at(-1)).toMatchObject({ kind: 'pipe-down', reason: 'stopped' });
  });

  test('a failed write loses the messages on trial, for good', async () => {
    const { socket, clock, connect, send } = await listening('push0');
    const peer = connect();
    send(LARGE);
    const receipt = socket.receipt();
    peer.taken = false;
    send('b');
    peer.catchUp(new Error('EPIPE'));
    clock.advance(TRIAL_MS);
    expect(receipt.state()).toBe('lost');
  });

  test('a reset is reported by its name, and leaves no timer', async () => {
    const { clock, watch, connect } = await listening('pull0');
    const peers = [connect(false), connect()];
    for (const peer of peers) {
      peer.input('00');
      peer.close({ by: 'error', error: 'ECONNRESET' });
    }
    await nextRound();
    expect(watch.events.at(-1)).toMatchObject({ kind: 'pipe-down', reason: 'ECONNRESET' });
    expect(clock.waiting).toBe(0);
  });
});
