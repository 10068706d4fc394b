// What a native socket receives from its peers and sends to them.
import { setImmediate as nextRound } from 'node:timers/promises';
import { describe, expect, test, vi } from 'vitest';
import { SMALL_BYTES } from '../../../src/core/base/net/sp-limits.ts';
import { UNLABELLED } from '../../../src/core/sp/pattern.ts';
import { TRIAL_MS } from '../../../src/core/sp/receipts.ts';
import type { PipeGate } from '../../../src/core/sp/sp.ts';
import { frameHex } from '../../harness/raw-sp.ts';
import { sendText } from '../../harness/sp-sockets.ts';
import { FULL, framed, KNOWN, LARGE, listening, PARTS, REMOTE, type Traits } from './bench.ts';

describe('input', () => {
  test('a peer has ten seconds for its greeting', async () => {
    const { clock, watch, connect } = await listening('pull0');
    const [silent, greeted] = [connect(false), connect()];
    clock.advance(9999);
    expect(silent.closed).toBe(false);
    clock.advance(1);
    expect([silent.closed, greeted.closed, watch.refused()]).toEqual([true, false, ['greeting-timeout']]);
  });

  test.each([
    ['header', 4],
    ['body', 18],
  ])('a peer that stalls in a %s is closed, but not one that is slow or idle', async (_, cut) => {
    const { clock, watch, connect } = await listening('pull0');
    const frame = frameHex('abcdef');
    const peers = [connect(), connect(), connect()];
    const [, slow, idle] = peers;
    for (const peer of peers) peer.input(frame.slice(0, cut));
    idle.input(frame.slice(cut));
    slow.input(frame.slice(cut, cut + 2));
    clock.advance(30_000);
    expect(peers.map(({ closed }) => closed)).toEqual([true, false, false]);
    clock.advance(30_000);
    expect(peers.map(({ closed }) => closed)).toEqual([true, true, false]);
    expect(watch.refused()).toEqual(['frame-timeout', 'frame-timeout']);
  });

  test('a paused socket pauses new peers too, and blames none for an unfinished frame', async () => {
    const { socket, clock, connect } = await listening('pull0');
    const early = connect();
    early.input('00');
    socket.pause();
    const late = connect();
    clock.advance(90_000);
    expect([early.paused, late.paused, early.closed]).toEqual([true, true, false]);
    socket.resume();
    clock.advance(30_000);
    expect([late.paused, connect().paused, early.closed]).toEqual([false, false, true]);
  });

  test.each([
    ['\0\0\0\x08a', ['a', 'next'], 0],
    ['\0\0\0\x01', ['', 'next'], 0],
    ['\0\0\0\x09a', ['next'], 1],
    ['\0\0\0', [], 0],
    ['\x01\0\0\x01a', [], 0],
    ['\0\x01\0\x01a', [], 0],
    ['\0\0\x01\x01a', [], 0],
  ])('pair1 reads %j and the next frame as %j', async (body, bodies, dropped) => {
    const { socket, watch, connect } = await listening('pair1');
    connect().input(frameHex(body) + frameHex('\0\0\0\x01next'));
    expect([watch.bodies, watch.refused()]).toEqual([bodies, bodies.length === 0 ? ['bad-frame'] : []]);
    expect(socket.stats).toMatchObject({
      dropped,
      messagesReceived: bodies.length,
      bytesReceived: bodies.join('').length,
    });
  });

  test('unfinished frames may take the memory of two of the largest, which returns when a peer leaves', async () => {
    const { watch, connect } = await listening('pull0', { recvMaxSize: 1024 });
    const unfinished = frameHex('x'.repeat(1024)).slice(0, -2);
    const peers = [connect(), connect(), connect(), connect()];
    for (const peer of peers.slice(0, 3)) peer.input(unfinished);
    peers[0].close({ by: 'peer' });
    await nextRound();
    peers[3].input(unfinished);
    expect([peers.map(({ closed }) => closed), watch.refused()]).toEqual([[true, false, true, false], ['no-memory']]);
  });

  test('the size limit and the refused size leave out the header of the protocol', async () => {
    const { socket, watch, connect } = await listening('pair1', { recvMaxSize: 3 });
    connect().input(frameHex('\0\0\0\x01abc') + frameHex('\0\0\0\x01abcd'));
    expect([watch.bodies, socket.stats.refused]).toEqual([['abc'], 1]);
    expect(watch.events.find(({ kind }) => kind === 'refused')).toMatchObject({
      reason: 'too-large',
      size: 4,
      limit: 3,
    });
  });
});

describe.each(['pub0', 'push0'] as const)('%s', (protocol) => {
  test('counts the head and the body of what it sends', async () => {
    const { socket, turn, connectPipe } = await listening(protocol);
    const [peer, pipe] = connectPipe();
    socket.send(...PARTS);
    socket.sendTo?.(pipe, ...PARTS);
    socket.gateOf?.(pipe)?.send(...PARTS, null, UNLABELLED);
    turn.settle();
    expect(peer.output).toBe(framed('h:body').repeat(3));
    expect(socket.stats).toMatchObject({ messagesSent: 3, bytesSent: 18 });
  });

  test('is ready for an urgent message while others wait, and reports room once', async () => {
    const { socket, turn, room, connect, send } = await listening(protocol);
    const peer = connect();
    peer.taken = false;
    send(FULL);
    expect(socket.ready(1, 1)).toBe(false);
    send('waits');
    expect([socket.ready(1), socket.ready(1, 1)]).toEqual([false, true]);
    socket.send(...PARTS, null, { ...UNLABELLED, topic: 'alarm', priority: 1 });
    expect(room).not.toHaveBeenCalled();
    peer.catchUp();
    turn.settle();
    connect();
    expect(peer.output).toBe(framed(FULL, 'h:body', 'waits'));
    expect(room).toHaveBeenCalledOnce();
  });

  test('sends a slow peer only the newest conflated message', async () => {
    const { socket, turn, connect, send } = await listening(protocol);
    const displaced = vi.fn();
    socket.onDisplaced?.(displaced);
    const peer = connect();
    peer.taken = false;
    send('a');
    for (let i = 0; i < 2; i++) socket.send(...PARTS, null, { ...UNLABELLED, topic: 't', conflate: '0' });
    peer.catchUp();
    turn.settle();
    expect([peer.output, displaced.mock.calls, socket.stats.dropped]).toEqual([
      framed('a', 'h:body'),
      [['t', 'conflated']],
      0,
    ]);
  });

  test('counts what waited for a peer as dropped when a write fails', async () => {
    const { socket, watch, connect, send } = await listening(protocol);
    const peer = connect();
    peer.taken = false;
    send(FULL, 'a', 'b');
    const receipt = socket.receipt();
    expect(receipt.state()).toBe('waiting');
    peer.catchUp(new Error('EPIPE'));
    expect([receipt.state(), socket.receipt().state(), socket.stats.dropped]).toEqual(['lost', 'lost', 2]);
    expect(watch.events.at(-1)).toMatchObject({ kind: 'pipe-down', reason: 'a write failed' });
  });
});

describe('output', () => {
  test('push0 drops without a peer, and chooses the shortest queue when all are slow', async () => {
    const { socket, connect, send } = await listening('push0');
    expect([socket.ready(1), ...send('a'), socket.receipt().state(), socket.stats.dropped]).toEqual([
      false,
      true,
      'lost',
      1,
    ]);
    for (let i = 0; i < 3; i++) connect().taken = false;
    send('long', 'a', 'longer', 'next');
    expect(socket.pipes().map(({ messagesSent }) => messagesSent)).toEqual([1, 2, 1]);
  });

  test('push0 that blocks is not ready for an urgent message that it would refuse', async () => {
    const { socket, connectPipe, send } = await listening('push0', { overflow: 'block' });
    const [peer, pipe] = connectPipe();
    peer.taken = false;
    send(FULL);
    socket.gateOf?.(pipe)?.send(...PARTS, null, UNLABELLED);
    expect([socket.ready(6, 1), socket.send(...PARTS, null, { ...UNLABELLED, priority: 1 })]).toEqual([false, false]);
  });

  test('pub0 that blocks refuses a message for a full queue, unless it is conflated', async () => {
    const { socket, connect, send } = await listening('pub0', { overflow: 'block' });
    connect().taken = false;
    expect(send(FULL, ...Array(6).fill(LARGE)).at(-1)).toBe(false);
    const label = { ...UNLABELLED, topic: 't', conflate: '0' };
    expect(socket.send(PARTS[0], Buffer.from(LARGE), 0, LARGE.length, null, label)).toBe(true);
  });

  test('a peer that has ended its output is sent nothing more', async () => {
    const { socket, connectPipe } = await listening('push0');
    const [peer, pipe] = connectPipe();
    peer.endInput();
    expect([socket.sendTo?.(pipe, ...PARTS), socket.gateOf?.(pipe)?.takes(1), peer.closed]).toEqual([
      null,
      false,
      true,
    ]);
  });

  test.each([false, true])(
    'the first large frame is announced by its header, unless the peer is behind: %s',
    async (isBehind) => {
      const { socket, clock, turn, connectPipe, send } = await listening('pub0');
      const [peer, pipe] = connectPipe();
      peer.taken = !isBehind;
      send('a');
      peer.output = '';
      const gate = socket.gateOf?.(pipe) as PipeGate;
      gate.hold();
      gate.send(Buffer.from('x'), Buffer.from(LARGE), 1, LARGE.length, null, UNLABELLED);
      send('b');
      expect([peer.output.length, gate.pass()]).toEqual([isBehind ? 8 + LARGE.length : 8, 'full']);
      expect(pipe.queuedBytes).toBeGreaterThan(LARGE.length);
      clock.advance(100);
      turn.settle();
      expect(peer.output.length).toBe(8 + LARGE.length);
    },
  );

  test('a receipt still says "taken" if it is asked for after its peer has left', async () => {
    const { socket, connect, send } = await listening('push0');
    const peer = connect();
    // The first receipt of each size waits for a possible refusal.
    send('first');
    socket.receipt();
    send('a');
    peer.close({ by: 'peer' });
    await nextRound();
    expect(socket.receipt().state()).toBe('taken');
  });

  test('a message for several peers is safe once one of them has it', async () => {
    const { socket, clock, connect, send } = await listening('pub0');
    const [reset, ending] = [connect(), connect()];
    send('a'.repeat(SMALL_BYTES));
    const receipt = socket.receipt();
    reset.close({ by: 'error', error: 'ECONNRESET' });
    await nextRound();
    expect([receipt.state(), receipt.closing?.()]).toEqual(['waiting', false]);
    ending.endInput();
    expect([receipt.state(), receipt.closing?.(), ending.closed]).toEqual(['waiting', true, false]);
    await clock.advanceAsync(TRIAL_MS);
    expect([receipt.state(), socket.stats.messagesSent, socket.stats.bytesSent]).toEqual(['taken', 2, 2 * SMALL_BYTES]);
  });

  test('a gate holds live frames back, and lets them pass one by one while the peer has room', async () => {
    const { socket, turn, room, connectPipe, send } = await listening('pub0');
    const [peer, pipe] = connectPipe();
    const gate = socket.gateOf?.(pipe) as PipeGate;
    gate.hold();
    send('a', 'b');
    expect(gate.takes(6)).toBe(true);
    peer.taken = false;
    gate.send(...PARTS, null, UNLABELLED);
    turn.settle();
    expect(gate.pass()).toBe('full');
    peer.catchUp();
    turn.settle();
    expect([room.mock.calls.length, gate.pass()]).toEqual([1, 'sent']);
    turn.settle();
    expect([peer.output, socket.sendTo?.(pipe, ...PARTS)]).toEqual([framed('h:body', 'a'), null]);
    gate.open();
    turn.settle();
    expect([peer.output, gate.pass()]).toEqual([framed('h:body', 'a', 'b'), 'empty']);
  });

  test.each([
    [LARGE.length, 2999, LARGE.length],
    [LARGE.length, 3000, undefined],
    [LARGE.length - 1, 0, undefined],
  ])('a peer that gets %i bytes and leaves %i ms later seems to have refused %s', async (bytes, ms, refusedBytes) => {
    const { clock, watch, connect, send } = await listening('pub0');
    const peer = connect();
    send(LARGE.slice(0, bytes));
    clock.advance(ms);
    peer.close({ by: 'peer' });
    await nextRound();
    expect(watch.events.at(-1)).toMatchObject({ kind: 'pipe-down', reason: 'closed by peer', refusedBytes });
  });
});

describe('what the kernel tells about a peer', () => {
  test.each([
    ['127.0.0.1', 100, 30],
    [REMOTE, 90, 20],
  ])('at %s shows in its view once a receipt is asked for', async (remoteAddress, wireBytes, unreadBytes) => {
    const { socket, connect, send } = await listening('pair0');
    connect(true, { remoteAddress, peerState: KNOWN, sentBytes: 100 });
    send('a');
    expect(socket.pipes()).toMatchObject([{ wireBytes: 100, unreadBytes: 0 }]);
    socket.receipt();
    expect(socket.pipes()).toMatchObject([{ wireBytes, unreadBytes }]);
  });

  test.each<[string, Traits, number | null]>([
    ['the kernel', { peerState: KNOWN }, 30],
    ['nobody without a socket', {}, null],
    ['nobody under TLS', { peerState: KNOWN, tls: { version: '', cipher: '', serverName: null, peer: null } }, null],
  ])('what a slow peer has not read is known to %s', async (_, traits, unreadBytes) => {
    const { socket, connect, send } = await listening('pub0');
    connect(true, traits).taken = false;
    send('a');
    expect(socket.pipes()).toMatchObject([{ unreadBytes }]);
  });

  test.each<[string, Traits]>([
    ['a local subscriber', { peerState: KNOWN }],
    ['a peer without a socket', { remoteAddress: REMOTE }],
  ])('is not needed for a receipt from %s', async (_, traits) => {
    const { socket, clock, connect, send } = await listening('pub0');
    connect(true, traits);
    send('a');
    const receipt = socket.receipt();
    clock.advance(60_000);
    expect([receipt.state(), socket.pipes()[0].unreadBytes, socket.ready(1)]).toEqual(['taken', 0, true]);
  });

  test('is asked on one timer for all receipts, and wakes no sender while nothing changes', async () => {
    const { socket, clock, room, dial, send } = await listening('push0');
    await dial(true, { remoteAddress: REMOTE, peerState: KNOWN, taken: false });
    for (let i = 0; i < 3; i++) {
      send(FULL);
      socket.receipt();
    }
    expect([clock.waiting, socket.ready(1)]).toEqual([1, false]);
    clock.advance(1000);
    expect(room).not.toHaveBeenCalled();
  });

  test.for([true, false])('stops a dialer in an outage only if its owner follows silence: %s', async (follows) => {
    const { socket, clock, dial } = await listening('push0');
    if (follows) socket.onSilence?.(() => {});
    await dial(true, { remoteAddress: REMOTE, peerState: { ...KNOWN, answers: () => false } });
    clock.advance(20_000);
    expect(socket.ready(1)).toBe(!follows);
  });

  test('leaves a message with a silent machine while the others are silent too', async () => {
    const { socket, clock, connect, send } = await listening('push0');
    for (let i = 0; i < 2; i++) connect(true, { remoteAddress: REMOTE, peerState: { ...KNOWN, answers: () => false } });
    send('a');
    const receipt = socket.receipt();
    clock.advance(5000);
    expect(receipt.state()).toBe('waiting');
  });

  test.each([
    ['push0', 'dial', false, true],
    ['push0', 'dial', true, false],
    ['push0', 'connect', false, false],
    ['pair0', 'dial', false, false],
  ] as const)('decides on a reset: %s, %s, answers: %s, reset: %s', async (protocol, role, answers, wasReset) => {
    const bench = await listening(protocol);
    const { socket, clock, send } = bench;
    const peer = await bench[role](true, { remoteAddress: REMOTE, peerState: { ...KNOWN, answers: () => answers } });
    send('a');
    socket.receipt();
    clock.advance(1000);
    await socket.close(socket.pipes()[0].url);
    expect(peer).toMatchObject({ closed: true, wasReset });
  });

  test('loses what a peer on trial had when it is set aside', async () => {
    const { socket, clock, watch, connect, send } = await listening('push0');
    const peerState = { ...KNOWN, unacknowledgedBytes: () => 0, answers: () => false };
    connect(true, { remoteAddress: REMOTE, peerState });
    // The silence is noticed after 5 s, and borne for 900 s.
    clock.advance(905_000 - 1);
    send('a');
    const receipt = socket.receipt();
    clock.advance(1);
    expect(watch.events.at(-1)).toMatchObject({ kind: 'pipe-down', reason: 'the peer no longer answers' });
    expect(receipt.state()).toBe('lost');
  });

  test('keeps work from a machine that does not answer, until it answers again', async () => {
    const { socket, clock, room, connect, send } = await listening('push0', { overflow: 'block' });
    let answers = false;
    connect(true, { remoteAddress: REMOTE, peerState: { ...KNOWN, answers: () => answers } });
    send('a');
    const receipt = socket.receipt();
    clock.advance(1000);
    expect([...send('b'), receipt.state()]).toEqual([false, 'waiting']);
    answers = true;
    clock.advance(1000);
    expect([room.mock.calls.length, ...send('b')]).toEqual([1, true]);
    answers = false;
    clock.advance(1000);
    connect();
    expect(receipt.state()).toBe('lost');
  });

  test.each([
    [true, [8, 8, 4]],
    [false, [20]],
  ])('limits the frames in a write if it shows only whole writes: %s', async (onlyWhole, counts) => {
    const { socket, turn, connect, send } = await listening('pub0');
    const keepWritesApart = vi.fn();
    const peer = connect(true, { keepWritesApart, peerState: { ...KNOWN, showsOnlyWholeWrites: () => onlyWhole } });
    const offer = vi.spyOn(peer, 'offer');
    for (const isBehind of [false, true]) {
      peer.taken = !isBehind;
      if (isBehind) send(FULL);
      offer.mockClear();
      for (let i = 0; i < 20; i++) sendText(socket, 'a');
      peer.catchUp();
      turn.settle();
      expect(offer.mock.calls.map(([bytes]) => bytes.length / framed('a').length)).toEqual(counts);
    }
    expect(keepWritesApart).toHaveBeenCalledTimes(onlyWhole ? 1 : 0);
  });

  test('is not asked about whole writes while each has a single frame', async () => {
    const { connect, send } = await listening('pub0');
    const showsOnlyWholeWrites = vi.fn();
    connect(true, { peerState: { ...KNOWN, showsOnlyWholeWrites } });
    send(...'0123456789');
    expect(showsOnlyWholeWrites).not.toHaveBeenCalled();
  });

  test('limited writes respect a gate, and stop when the kernel is full', async () => {
    const { socket, turn, connectPipe, send } = await listening('pub0');
    const [peer, pipe] = connectPipe(true, { peerState: { ...KNOWN, showsOnlyWholeWrites: () => true } });
    const gate = socket.gateOf?.(pipe) as PipeGate;
    gate.hold();
    send(...'0123456789');
    gate.pass();
    turn.settle();
    expect(peer.output).toBe(framed('0'));
    peer.taken = false;
    gate.open();
    turn.settle();
    expect(peer.output).toBe(framed(...'012345678'));
  });
});
