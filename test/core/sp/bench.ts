// A native socket and its peers, on the fake clock. The test decides what each connection delivers and accepts.
import { setImmediate as nextRound } from 'node:timers/promises';
import { vi } from 'vitest';
import { BlockPool, type WriteDone } from '../../../src/core/base/bytes/writer.ts';
import { Ledger } from '../../../src/core/base/flow/ledger.ts';
import { Turn } from '../../../src/core/base/flow/turn.ts';
import { type NativeParts, nativeDriver } from '../../../src/core/sp/native.ts';
import { PROTOCOLS } from '../../../src/core/sp/protocol.ts';
import type { PipeView, Protocol, SpOptions } from '../../../src/core/sp/sp.ts';
import { encodeGreeting } from '../../../src/core/sp/wire.ts';
import type { CloseReason, Connection, PeerState } from '../../../src/core/transport/transport.ts';
import { FakeClock } from '../../harness/clock.ts';
import { frameHex } from '../../harness/raw-sp.ts';
import { SP_DEFAULTS, sendText, Watch } from '../../harness/sp-sockets.ts';

export const URL = 'tcp://127.0.0.1:1';
/** Fills the window of a peer. */
export const FULL = 'x'.repeat(2000);
export const LARGE = 'x'.repeat((1 << 20) + 1);
/** The frame "h:body", with its body in the middle of a buffer. */
export const PARTS = [Buffer.from('h:'), Buffer.from('##body##'), 2, 6] as const;

export const REMOTE = '192.0.2.1';
/** A kernel that answers every question. */
export const KNOWN: PeerState = {
  hasClosed: false,
  unacknowledgedBytes: () => 10,
  unreadBytes: () => 30,
  showsOnlyWholeWrites: () => false,
  answers: () => true,
  probePatiently: () => true,
  discardOnClose() {},
};

export class ScriptedConnection implements Connection {
  kind: Connection['kind'] = 'tcp';
  readonly remote = 'peer';
  peerState?: PeerState;
  sentBytes?: number;
  remoteAddress = '127.0.0.1';
  readonly local = 'gateway';
  readonly tls = null;
  offers = true;
  /** False while the peer does not read. */
  taken = true;
  queuedBytes = 0;
  output = '';
  paused = false;
  closed = false;
  wasReset = false;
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
  destroy(reset = false): void {
    this.wasReset ||= reset;
    this.end();
  }
  shutdown(): void {}
  cork(): void {}
  uncork(): void {}
}

export type Traits = Partial<Connection> & { taken?: boolean };

export async function listening(
  protocol: Protocol,
  options: Partial<SpOptions> = {},
  { url = URL, ...parts }: Partial<NativeParts> & { url?: string } = {},
) {
  const [clock, turn, pool, ledger] = [new FakeClock(), new Turn(), new BlockPool(), new Ledger()];
  const greeting = Buffer.from(encodeGreeting(PROTOCOLS[protocol].peer)).toString('hex');
  clock.advance(60_000);
  let accept: (connection: Connection) => void;
  const transports: NativeParts['transports'] = {
    listen(_, listener) {
      accept = listener.accept;
      return { start: async () => [{ kind: 'tcp', address: '127.0.0.1:1', port: 1 }], stop: async () => {} };
    },
    dial: vi.fn(() => new Promise<Connection>(() => {})),
  };
  const driver = nativeDriver({ transports, clock, turn, pool, ledger, ...parts });
  const socket = driver.open(protocol, { ...SP_DEFAULTS, sendBuffer: 1000, ...options });
  const watch = new Watch(socket);
  const room = vi.fn();
  socket.onRoom(room);
  socket.listen(url);
  await watch.state(url, 'listening');
  /** Connects to the newest listener. */
  const connect = (greets = true, traits: Traits = {}): ScriptedConnection => {
    const peer = Object.assign(new ScriptedConnection(), traits);
    accept(peer);
    if (greets) peer.input(greeting);
    peer.output = '';
    return peer;
  };
  /** Has the socket dial a peer. Later attempts get no answer. */
  const dial = async (greets = true, traits: Traits = {}, to = 'tcp://127.0.0.1:2'): Promise<ScriptedConnection> => {
    const peer = Object.assign(new ScriptedConnection(), traits);
    vi.mocked(transports.dial).mockResolvedValueOnce(peer);
    socket.dial(to);
    await nextRound();
    if (greets) peer.input(greeting);
    peer.output = '';
    return peer;
  };
  /** Also returns the live pipe. `watch` gets no more events. */
  const connectPipe = (greets = true, traits: Traits = {}): [ScriptedConnection, PipeView] => {
    const pipes: PipeView[] = [];
    socket.onEvent((event) => event.kind === 'pipe-up' && pipes.push(event.pipe));
    return [connect(greets, traits), pipes[0]];
  };
  /** Sends each text in a turn of its own. */
  const send = (...texts: string[]): boolean[] =>
    texts.map((text) => {
      const sent = sendText(socket, text);
      turn.settle();
      return sent;
    });
  return { socket, clock, turn, pool, ledger, watch, room, connect, dial, connectPipe, send };
}

export function framed(...texts: string[]): string {
  return Buffer.from(texts.map((text) => frameHex(text)).join(''), 'hex').toString('latin1');
}

export const frameOf = (bytes: Uint8Array) => ({
  head: Buffer.alloc(0),
  bytes,
  start: 0,
  end: bytes.length,
  shared: null,
});
