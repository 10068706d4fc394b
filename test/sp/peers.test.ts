// A native socket and its peers, on the fake clock. The test decides what each connection delivers and accepts.
import { setImmediate as nextRound } from 'node:timers/promises';
import { describe, expect, test, vi } from 'vitest';
import { BlockPool, type WriteDone } from '../../src/base/bytes/writer.ts';
import { Ledger } from '../../src/base/flow/ledger.ts';
import { Turn } from '../../src/base/flow/turn.ts';
import { type NativeParts, nativeDriver } from '../../src/sp/native.ts';
import { UNLABELLED } from '../../src/sp/pattern.ts';
import { PROTOCOLS } from '../../src/sp/protocol.ts';
import { TRIAL_MS } from '../../src/sp/receipts.ts';
import type { PipeGate, PipeView, Protocol, SpOptions } from '../../src/sp/sp.ts';
import { encodeGreeting } from '../../src/sp/wire.ts';
import type { CloseReason, Connection, PeerState } from '../../src/transport/transport.ts';
import { FakeClock } from '../harness/clock.ts';
import { frameHex } from '../harness/raw-sp.ts';
import { SP_DEFAULTS, sendText, Watch } from '../harness/sp-sockets.ts';

const URL = 'tcp://127.0.0.1:1';
/** Fills the window of a peer. */
const FULL = 'x'.repeat(2000);
const LARGE = 'x'.repeat((1 << 20) + 1);
/** The frame "h:body", with its body in the middle of a buffer. */
const PARTS = [Buffer.from('h:'), Buffer.from('##body##'), 2, 6] as const;

class ScriptedConnection implements Connection {
  readonly kind = 'tcp';
  readonly remote = 'peer';
  peerState?: PeerState;
  sentBytes?: number;
  remoteAddress = '127.0.0.1';
  readonly local = 'gateway';
  readonly tls = null;
  readonly offers = true;
  /** False while the peer does not read. */
  taken = true;
  queuedBytes = 0;
  output = '';
  paused = false;
  closed = false;
  private readonly writes: WriteDone[] = [];
  private reader: (chunk: Buffer) => void = () => {};
  private closeHandler: (reason: CloseReason) => void = () => {};
  endInput = (): void => {};

  offer(bytes: Uint8Array): boolean {
    this.output += Buffer.from(bytes).toString('latin1');
    if (!this.taken) this.queuedBytes += bytes.length;
    return this.taken;
  }
  write(bytes: Uint8Array, done: WriteDone): void {
    if (this.offer(bytes)) done();
    else this.writes.push(done);
  }
  catchUp(error?: Error): void {
    this.taken = true;
    this.queuedBytes = 0;
    for (const done of this.writes.splice(0)) done(error);
  }
  input(hex: string): void {
    this.reader(Buffer.from(hex, 'hex'));
  }
  close(reason: CloseReason): void {
    if (!this.closed) queueMicrotask(() => this.closeHandler(reason));
    this.closed = true;
  }
  onData(handler: (chunk: Buffer) => void): void {
    this.reader = handler;
  }
  onClose(handler: (reason: CloseReason) => void): void {
    this.closeHandler = handler;
  }
  onEnd(handler: () => void): void {
    this.endInput = handler;
  }
  pause(): void {
    this.paused = true;
  }
  resume(): void {
    this.paused = false;
  }
  end(): void {
    this.close({ by: 'us' });
  }
  destroy(): void {
    this.end();
  }
  shutdown(): void {}
  cork(): void {}
  uncork(): void {}
}

async function listening(protocol: Protocol, options: Partial<SpOptions> = {}) {
  const [clock, turn] = [new FakeClock(), new Turn()];
  clock.advance(60_000);
  let accept: (connection: Connection) => void;
  const transports: NativeParts['transports'] = {
    listen(_, listener) {
      accept = listener.accept;
      return { start: async () => [{ kind: 'tcp', address: '127.0.0.1:1', port: 1 }], stop: async () => {} };
    },
    dial: vi.fn(),
  };
  const driver = nativeDriver({ transports, clock, turn, pool: new BlockPool(), ledger: new Ledger() });
  const socket = driver.open(protocol, { ...SP_DEFAULTS, sendBuffer: 1000, ...options });
  const watch = new Watch(socket);
  const room = vi.fn();
  socket.onRoom(room);
  socket.listen(URL);
  await watch.state(URL, 'listening');
  /** Connects to the newest listener. */
  const connect = (greets = true, traits: Partial<ScriptedConnection> = {}): ScriptedConnection => {
    const peer = Object.assign(new ScriptedConnection(), traits);
    accept(peer);
    if (greets) peer.input(Buffer.from(encodeGreeting(PROTOCOLS[protocol].peer)).toString('hex'));
    peer.output = '';
    return peer;
  };
  /** Also returns the live pipe. `watch` gets no more events. */
  const connectPipe = (): [ScriptedConnection, PipeView] => {
    const pipes: PipeView[] = [];
    socket.onEvent((event) => event.kind === 'pipe-up' && pipes.push(event.pipe));
    return [connect(), pipes[0]];
  };
  /** Sends each text in a turn of its own. */
  const send = (...texts: string[]): boolean[] =>
    texts.map((text) => {
      const sent = sendText(socket, text);
      turn.settle();
      return sent;
    });
  return { socket, clock, turn, watch, room, connect, connectPipe, send };
}

function framed(...texts: string[]): string {
  return Buffer.from(texts.map((text) => frameHex(text)).join(''), 'hex').toString('latin1');
}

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
    send('abc');
    const receipt = socket.receipt();
    reset.close({ by: 'error', error: 'ECONNRESET' });
    await nextRound();
    expect([receipt.state(), receipt.closing?.()]).toEqual(['waiting', false]);
    ending.endInput();
    expect([receipt.state(), receipt.closing?.(), ending.closed]).toEqual(['waiting', true, false]);
    await clock.advanceAsync(TRIAL_MS);
    expect([receipt.state(), socket.stats.messagesSent, socket.stats.bytesSent]).toEqual(['taken', 2, 6]);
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
  const KNOWN: PeerState = {
    hasClosed: false,
    unacknowledgedBytes: () => 10,
    unreadBytes: () => 30,
    showsOnlyWholeWrites: () => false,
    answers: () => true,
    probePatiently: () => true,
    discardOnClose() {},
  };

  test.each([
    ['127.0.0.1', 100, 30],
    ['192.0.2.1', 90, 20],
  ])('at %s shows in its view once a receipt is asked for', async (remoteAddress, wireBytes, unreadBytes) => {
    const { socket, connect, send } = await listening('pair0');
    connect(true, { remoteAddress, peerState: KNOWN, sentBytes: 100 });
    send('a');
    expect(socket.pipes()).toMatchObject([{ wireBytes: 100, unreadBytes: 0 }]);
    socket.receipt();
    expect(socket.pipes()).toMatchObject([{ wireBytes, unreadBytes }]);
  });

  test('keeps work from a machine that does not answer, until it answers again', async () => {
    const { socket, clock, room, connect, send } = await listening('push0', { overflow: 'block' });
    let answers = false;
    connect(true, { remoteAddress: '192.0.2.1', peerState: { ...KNOWN, answers: () => answers } });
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
    const peer = connect(true, { peerState: { ...KNOWN, showsOnlyWholeWrites: () => onlyWhole } });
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
  });
});

describe('closing', () => {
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
});
