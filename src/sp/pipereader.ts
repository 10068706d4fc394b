// The receiving half of a pipe: the peer's greeting, then its frames as messages for the socket. Made by pipe.ts. A
// peer that is too slow with either, or sends what may not be, is refused. Sources: sp-tcp-mapping, sp-ipc-mapping.
import type { Timer } from '../base/clock.ts';
import { encodeGreeting, type FrameFault, GreetingReader, SpFrameReader } from '../codec/sp.ts';
import type { Connection } from '../transport/transport.ts';
import type { Pipe } from './pipe.ts';
import type { Framing, PipeContext } from './pipeowner.ts';

/** A peer that has not said who it is by then is closed (nng waits as long). */
const GREETING_TIMEOUT_MS = 10_000;
/** A peer that stops in the middle of a frame, without a byte in this time, is closed. */
const FRAME_TIMEOUT_MS = 30_000;
/** Hop counts that pair1 lets pass (nng: NNG_OPT_MAXTTL is 8). */
const MAX_HOPS = 8;

const ignore = (): void => {};

export class PipeReader {
  private readonly pipe: Pipe;
  private readonly framing: Framing;
  private readonly context: PipeContext;
  private readonly greeting: GreetingReader;
  private readonly reader: SpFrameReader;
  private greetingTimer: Timer | null = null;
  /** Runs while a frame is under way. */
  private frameTimer: Timer | null = null;
  private chunks = 0;

  constructor(pipe: Pipe, framing: Framing, context: PipeContext) {
    this.pipe = pipe;
    this.framing = framing;
    this.context = context;
    const { row } = context;
    this.greeting = new GreetingReader(row.peer);
    const { recvMaxSize } = context.options;
    this.reader = new SpFrameReader(
      framing === 'ipc',
      recvMaxSize > 0 ? recvMaxSize + row.headerBytes : 0,
      (bytes, start, end) => this.received(bytes, start, end),
      // A protocol's own header has to be looked at in each message.
      row.hops ? null : (bytes, start, length, stride, count) => this.receivedRun(bytes, start, length, stride, count),
      context.claim,
    );
  }

  /** Greets and begins to read. */
  start(connection: Connection): void {
    const { context } = this;
    if (this.framing === 'message') {
      // The subprotocol has said it all: sp-websocket-mapping has no greeting.
      connection.onData((chunk) => this.whole(chunk));
      this.up();
      return;
    }
    const { place } = context;
    const take = (buffer: Buffer, bytes: number): void => this.chunk(buffer.subarray(0, bytes));
    if (connection.fill?.({ place: () => place, take }) !== true) connection.onData((chunk) => this.chunk(chunk));
    this.greetingTimer = context.clock.after(GREETING_TIMEOUT_MS, () => this.pipe.refuse('greeting-timeout'));
    connection.write(encodeGreeting(context.row.number), ignore);
  }

  close(): void {
    this.greetingTimer?.cancel();
    this.frameTimer?.cancel();
    this.reader.close();
  }

  private up(): void {
    this.greetingTimer?.cancel();
    this.greetingTimer = null;
    this.pipe.state = 'up';
    this.context.owner.pipeUp(this.pipe);
  }

  private chunk(chunk: Buffer): void {
    let at = 0;
    if (this.pipe.state === 'greeting') {
      const had = this.greeting.have;
      const result = this.greeting.push(chunk, 0);
      if (result === 'more') return;
      if (result !== 'ok') {
        this.pipe.refuse(result);
        return;
      }
      at = this.greeting.have - had;
      this.up();
    }
    if (!this.pipe.receiving) return;
    const { turn } = this.context;
    turn.enter();
    const fault = this.reader.push(chunk, at);
    turn.leave();
    if (fault !== null) this.fault(fault);
    else {
      this.chunks++;
      if (this.frameTimer === null && this.reader.midFrame) this.watchFrame();
    }
  }

  /** Nobody may hold memory by a frame that never ends; who is not read is not blamed. */
  private watchFrame(): void {
    const seen = this.chunks;
    this.frameTimer = this.context.clock.after(FRAME_TIMEOUT_MS, () => {
      this.frameTimer = null;
      if (this.pipe.state === 'closed' || !this.reader.midFrame) return;
      if (this.chunks === seen && !this.pipe.paused) this.pipe.refuse('frame-timeout');
      else this.watchFrame();
    });
  }

  private whole(chunk: Buffer): void {
    const { options, row, turn } = this.context;
    if (!this.pipe.receiving) return;
    if (options.recvMaxSize > 0 && chunk.length > options.recvMaxSize + row.headerBytes) {
      this.pipe.refuse('too-large', chunk.length);
      return;
    }
    turn.enter();
    this.received(chunk, 0, chunk.length);
    turn.leave();
  }

  private fault(fault: FrameFault): void {
    if (fault === 'too-large') this.pipe.refuse(fault, this.reader.refusedBytes - this.context.row.headerBytes);
    else this.pipe.refuse(fault);
  }

  private received(bytes: Uint8Array, start: number, end: number): boolean {
    if (this.context.row.hops) {
      // nng closes for a header that is cut or whose upper bytes are set, and drops what has come too far.
      if (end - start < 4 || bytes[start] !== 0 || bytes[start + 1] !== 0 || bytes[start + 2] !== 0) {
        this.pipe.refuse('bad-frame');
        return false;
      }
      const hops = bytes[start + 3];
      start += 4;
      if (hops > MAX_HOPS) {
        this.pipe.countDrops(1);
        return true;
      }
    }
    this.pipe.messagesReceived++;
    this.context.owner.pipeMessage(this.pipe, bytes, start, end);
    return this.pipe.receiving;
  }

  private receivedRun(bytes: Uint8Array, start: number, length: number, stride: number, count: number): boolean {
    if (this.context.owner.pipeRun(this.pipe, bytes, start, length, stride, count)) {
      this.pipe.messagesReceived += count;
      return this.pipe.receiving;
    }
    for (let i = 0, at = start; i < count; i++, at += stride) if (!this.received(bytes, at, at + length)) return false;
    return true;
  }
}
