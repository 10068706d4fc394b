// What waits for a slow peer: the window of bytes that its transport gets, and the queue behind it.
import { setImmediate as nextRound } from 'node:timers/promises';
import { describe, expect, test, vi } from 'vitest';
import { SHARE_BYTES, SharedBytes } from '../../../src/core/base/bytes/shared-bytes.ts';
import { UNLABELLED } from '../../../src/core/sp/pattern.ts';
import { TRIAL_MS } from '../../../src/core/sp/receipts.ts';
import type { PipeGate } from '../../../src/core/sp/sp.ts';
import { sendText } from '../../harness/sp-sockets.ts';
import { FULL, framed, listening, PARTS, URL } from './bench.ts';

const WS = 'ws://127.0.0.1:1';
const CONFLATED = { ...UNLABELLED, topic: 't', conflate: '0' };

/** The body of a TCP frame of this size. */
const filling = (frameBytes: number): string => 'x'.repeat(frameBytes - 8);

describe('a window of 1000 bytes', () => {
  test.each([
    ['push0', URL, true, 884],
    ['push0', URL, false, 884],
    ['push0', 'ipc:///run/a', true, 882],
    ['pair1', URL, true, 876],
  ] as const)(
    'of %s at %s (offers: %s) has room for bodies of 100 and %i bytes',
    async (protocol, url, offers, bytes) => {
      const { socket, connect, send } = await listening(protocol, {}, { url });
      connect(true, { offers }).taken = false;
      send('x'.repeat(100));
      expect([socket.ready(bytes), socket.ready(bytes + 1)]).toEqual([true, false]);
    },
  );

  test('is filled before anything is written, and then emptied for a frame of any size', async () => {
    const { socket, connect } = await listening('push0');
    const peer = connect();
    sendText(socket, filling(500));
    expect([socket.ready(492), peer.output]).toEqual([true, '']);
    expect([socket.ready(5000), peer.output]).toEqual([true, framed(filling(500))]);
  });

  test('takes any number of frames in one turn while the peer keeps up', async () => {
    const { socket, connect } = await listening('pub0');
    connect();
    for (let i = 0; i < 3; i++) sendText(socket, filling(1000));
    expect(socket.pipes()).toMatchObject([{ messagesSent: 3, queuedBytes: 1000 }]);
  });

  test('grows by a megabyte for one turn if the transport reports progress only afterwards', async () => {
    const { socket, connect } = await listening('pub0');
    const peer = connect(true, { kind: 'tls', offers: false });
    for (const bytes of [1000, 1 << 20]) {
      sendText(socket, filling(bytes));
      expect(socket.ready(0)).toBe(false);
      // Output of the same turn does not count against the peer.
      peer.queuedBytes += bytes;
    }
    sendText(socket, '');
    expect(socket.pipes()).toMatchObject([{ messagesSent: 2 }]);
  });

  test('does not grow in a turn that such a peer begins behind', async () => {
    const { socket, turn, connect } = await listening('pub0');
    connect(true, { kind: 'tls', offers: false }).taken = false;
    for (let turns = 0; turns < 2; turns++) {
      turn.enter();
      for (let i = 0; i < 2; i++) sendText(socket, FULL);
      turn.leave();
    }
    expect(socket.pipes()).toMatchObject([{ messagesSent: 2 }]);
  });

  test.each([
    ['a peer that keeps up', { taken: true }],
    ['a transport that cannot tell', { taken: false, offers: false }],
  ])('takes every conflated message for %s', async (_, traits) => {
    const { socket, turn, connect } = await listening('pub0');
    const peer = connect(true, traits);
    for (let i = 0; i < 3; i++) socket.send(...PARTS, null, CONFLATED);
    turn.settle();
    expect(peer.output).toBe(framed('h:body').repeat(3));
  });

  test('is not used by a small frame while a larger one waits', async () => {
    const { socket, turn, connect, send } = await listening('pub0');
    const peer = connect(true, { taken: false });
    send('a', FULL, 'b');
    expect([socket.ready(1), socket.pipes()[0].queuedBytes]).toEqual([false, 2026]);
    peer.catchUp();
    turn.settle();
    expect([peer.output, socket.pipes()[0].messagesSent]).toEqual([framed('a', FULL, 'b'), 3]);
  });
});

describe('a queue of 1000 bytes', () => {
  test('that blocks is filled to the last byte', async () => {
    const { connect, send } = await listening('pub0', { overflow: 'block' });
    connect(true, { kind: 'memory', taken: false });
    expect(send(FULL, filling(500), filling(501), filling(500))).toEqual([true, true, false, true]);
  });

  test.each([
    [0, 0],
    [1, 1],
  ])('holds more only while memory is spare: with %i bytes of 1 used, it drops %i', async (usedBytes, dropped) => {
    const { socket, ledger, connect, send } = await listening('pub0', { overflow: 'drop_newest' });
    ledger.spareLimit = 1;
    ledger.add('queued', usedBytes);
    connect().taken = false;
    send(FULL, filling(1000), 'a');
    expect([socket.stats.dropped, socket.pipes()[0].dropped]).toEqual([dropped, dropped]);
    expect(socket.receipt().state()).toBe(dropped > 0 ? 'lost' : 'waiting');
  });

  test.each([
    [undefined, 0],
    [0, 0],
    [42, 0],
    [28, 1],
  ])('has a limit of its own for conflated topics: %s bytes drop %i of three', async (limit, dropped) => {
    const { socket, connect, send } = await listening(
      'pub0',
      {},
      limit === undefined ? {} : { frameBytes: () => limit },
    );
    connect().taken = false;
    send(FULL);
    for (const topic of 'abc') socket.send(...PARTS, null, { ...CONFLATED, topic });
    expect(socket.stats.dropped).toBe(dropped);
  });

  test('follows new priorities', async () => {
    const { socket, turn, connect, send } = await listening('pub0');
    const peer = connect(true, { taken: false });
    send(FULL, 'a');
    socket.send(...PARTS, null, { ...UNLABELLED, topic: 'alarm' });
    socket.reprioritize?.((topic) => (topic === 'alarm' ? 1 : 0));
    peer.catchUp();
    turn.settle();
    expect(peer.output).toBe(framed(FULL, 'h:body', 'a'));
  });

  test('reports a message as taken only when the kernel has it', async () => {
    const { socket, turn, connect, send } = await listening('push0');
    const peer = connect(true, { kind: 'memory', taken: false });
    send(FULL, 'a');
    const receipt = socket.receipt();
    peer.catchUp();
    peer.taken = false;
    turn.settle();
    expect(receipt.state()).toBe('waiting');
    peer.catchUp();
    expect(receipt.state()).toBe('taken');
  });
});

describe('a shared body', () => {
  test.each([
    ['window', []],
    ['queue', [FULL]],
  ])('is held in the %s until it is written', async (_, before) => {
    const { socket, turn, pool, connect, send } = await listening('pub0');
    const peer = connect(true, { taken: false });
    const body = 'y'.repeat(SHARE_BYTES);
    const shared = new SharedBytes(Buffer.from(`#${body}#`));
    send(...before);
    socket.send(PARTS[0], shared.bytes, 1, 1 + body.length, shared);
    expect(shared.holders).toBe(1);
    peer.catchUp();
    turn.settle();
    expect([peer.output, pool.usedBytes]).toEqual([framed(...before, `h:${body}`), 0]);
  });

  test('is let go when its peer leaves', async () => {
    const { socket, turn, pool, connect } = await listening('pub0');
    const peer = connect();
    turn.enter();
    socket.send(...PARTS, new SharedBytes(PARTS[1]));
    peer.close({ by: 'peer' });
    await nextRound();
    expect(pool.usedBytes).toBe(0);
  });

  test('lets the kernel widen the buffer of each subscriber, unlike a copied one', async () => {
    const { socket, connect, send } = await listening('pub0');
    const widenFor = vi.fn();
    for (let i = 0; i < 2; i++) connect(true, { widenFor });
    send('a');
    socket.send(...PARTS, new SharedBytes(PARTS[1]));
    expect(widenFor.mock.calls).toEqual([[6], [6]]);
  });
});

describe('over a WebSocket', () => {
  test.each(['ws', 'wss'] as const)('%s carries bare messages, without a greeting', async (kind) => {
    const { socket, watch, connect } = await listening(
      'pair0',
      { tlsServer: {} as never },
      { url: `${kind}://[::1]:1` },
    );
    const peer = connect(false, { kind });
    peer.input('61');
    socket.send(...PARTS);
    expect([watch.bodies, peer.output]).toEqual([['a'], 'h:body']);
  });

  test('the window counts what the kernel has not taken', async () => {
    const { socket, connect, send } = await listening('push0', {}, { url: WS });
    connect(false, { kind: 'ws', taken: false });
    send('x'.repeat(100));
    expect([socket.ready(892), socket.ready(893), socket.pipes()[0].queuedBytes]).toEqual([true, false, 108]);
  });

  test('the queue leaves a window at a time, and copies shared bodies', async () => {
    const { socket, clock, turn, connect, send } = await listening('pub0', {}, { url: WS });
    const peer = connect(false, { kind: 'ws', taken: false });
    send(FULL, filling(500), filling(500));
    socket.send(...PARTS, new SharedBytes(PARTS[1]));
    const receipt = socket.receipt();
    for (const output of [filling(500).repeat(2), 'h:body', '']) {
      peer.output = '';
      peer.catchUp();
      peer.taken = false;
      turn.settle();
      expect(peer.output).toBe(output);
    }
    clock.advance(TRIAL_MS);
    expect(receipt.state()).toBe('taken');
  });

  test('a gate lets one message pass at a time', async () => {
    const { socket, connectPipe, send } = await listening('pub0', {}, { url: WS });
    const [peer, pipe] = connectPipe(false, { kind: 'ws' });
    const gate = socket.gateOf?.(pipe) as PipeGate;
    gate.hold();
    send('a', 'b');
    expect([gate.pass(), peer.output]).toEqual(['sent', 'a']);
  });
});

describe('push0', () => {
  test.each([
    ['unix', 2, framed('a')],
    ['unix', 1, ''],
    ['tcp', 2, ''],
  ] as const)('over %s with %i peers writes %j before the turn ends', async (kind, count, output) => {
    const { socket, connect } = await listening('push0');
    const [first] = Array.from({ length: count }, () => connect(true, { kind }));
    sendText(socket, 'a');
    expect(first.output).toBe(output);
  });

  test('chooses the oldest of peers that are equally behind', async () => {
    const { socket, connect, send } = await listening('push0');
    for (let i = 0; i < 2; i++) connect().taken = false;
    send('a', 'b', 'c');
    expect(socket.pipes().map(({ messagesSent }) => messagesSent)).toEqual([2, 1]);
  });

  test('passes over a peer that is behind, although its window has room', async () => {
    const { connect, send } = await listening('push0', { overflow: 'block' });
    const [slow, quick] = [connect(), connect()];
    slow.taken = false;
    send('a', 'b', 'c', 'd');
    expect([slow.output, quick.output]).toEqual([framed('a'), framed('b', 'c', 'd')]);
  });
});
