// The receiving half of a pipe: reads the greeting, then turns frames into messages. Made by pipe.ts. A peer that times
// out or sends invalid data is refused. Sources: sp-tcp-mapping, sp-ipc-mapping.
import type { Timer } from '../base/clock.ts';
import type { Connection } from '../transport/transport.ts';
import { maxMessageOf } from './pattern.ts';
import type { Pipe } from './pipe.ts';
import type { Framing, PipeContext } from './pipe-owner.ts';
import { wrongTypeHint } from './socket-types.ts';
import { encodeGreeting, type FrameFault, GreetingReader, SpFrameReader } from './wire.ts';

/** Timeout for the peer's greeting; the same as nng's. */
const GREETING_TIMEOUT_MS = 10_000;
/** A peer that is silent for this long in the middle of a frame is closed. */
const FRAME_TIMEOUT_MS = 30_000;
/** Maximum hop count for pair1 (nng: NNG_OPT_MAXTTL is 8). */
const MAX_HOPS = 8;

const ignore = (): void => {};

export class PipeReader {
  private readonly pipe: Pipe;
  private readonly framing: Framing;
  private readonly context: PipeContext;
  private readonly greeting: GreetingReader;
  private readonly reader: SpFrameReader;
  private greetingTimer: Timer | null = null;
  /** Runs while a frame is incomplete. */
  private frameTimer: Timer | null = null;
  private chunks = 0;

  constructor(pipe: Pipe, framing: Framing, context: PipeContext) {
    this.pipe = pipe;
    this.framing = framing;
    this.context = context;
    const { row, options } = context;
    this.greeting = new GreetingReader(row.peer);
    this.reader = new SpFrameReader(
      framing === 'ipc',
      maxMessageOf(row, options.recvMaxSize),
      (bytes, start, end) => this.received(bytes, start, end),
      {
        onSkipped: context.owner.skipsOversize ? (word) => context.owner.pipeOversize(pipe, word) : null,
        spare: context.pool.spare,
        claim: context.claim,
      },
    );
  }

  /** Sends the greeting and starts reading. */
  start(connection: Connection, dialed: boolean): void {
    const { context } = this;
    const { remote, local } = connection;
    connection.paceInput?.(context.turn.pace, dialed ? `process at ${remote}` : `process ${remote} on ${local}`);
    if (this.framing === 'message') {
      // sp-websocket-mapping has no greeting: the subprotocol identifies the protocol.
      connection.onData((chunk) => this.whole(chunk));
      this.up();
      return;
    }
    const { body } = this.reader;
    const take = (buffer: Buffer, bytes: number): void => this.chunk(buffer, bytes);
    const isOneMessage = (buffer: Buffer): boolean => buffer === body.region;
    body.direct = connection.fill?.({ place: () => body.place(context.common), take, isOneMessage }) === true;
    if (!body.direct) connection.onData((chunk) => take(chunk, chunk.length));
    this.greetingTimer = context.clock.after(GREETING_TIMEOUT_MS, () => {
      // A paused nng 1.5 listener never accepts again if it finds a Unix connection closed before its greeting.
      if (dialed && connection.kind === 'unix') context.owner.pipeSilent(this.pipe);
      else this.pipe.refuse('greeting-timeout');
    });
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
    this.pipe.life.greeted();
  }

  private chunk(buffer: Buffer, bytes: number): void {
    let at = 0;
    if (this.pipe.life.state === 'greeting') {
      const had = this.greeting.have;
      const result = this.greeting.push(buffer.subarray(0, bytes), 0);
      if (result === 'more') return;
      if (result !== 'ok') {
        const hint = result === 'wrong-protocol' ? wrongTypeHint(this.context.row, this.greeting.announced) : undefined;
        this.pipe.refuse(result, undefined, hint);
        return;
      }
      at = this.greeting.have - had;
      this.up();
    }
    if (!this.pipe.receiving) return;
    const fault = this.deliver(buffer, at, bytes);
    if (fault !== null) this.fault(fault);
    else {
      this.chunks++;
      if (this.frameTimer === null && this.reader.midFrame) this.watchFrame();
    }
  }

  /** Keeps a stalled frame from holding memory forever; paused pipes are exempt. */
  private watchFrame(): void {
    const seen = this.chunks;
    this.frameTimer = this.context.clock.after(FRAME_TIMEOUT_MS, () => {
      this.frameTimer = null;
      if (this.pipe.life.state === 'closed' || !this.reader.midFrame) return;
      if (this.chunks === seen && !this.pipe.paused) this.pipe.refuse('frame-timeout');
      else this.watchFrame();
    });
  }

  /** The transport has applied the size limit. */
  private whole(chunk: Buffer): void {
    if (this.pipe.receiving) this.deliver(chunk, 0, chunk.length);
  }

  /** Hands the messages in buffer[at, end) to the socket, in one turn. A handler that throws costs only this peer. */
  private deliver(buffer: Buffer, at: number, end: number): FrameFault | null {
    const { turn } = this.context;
    const outside = turn.enter();
    let fault: FrameFault | null = null;
    try {
      if (this.framing === 'message') this.received(buffer, at, end);
      else if (buffer === this.reader.body.region) this.reader.filled(end);
      else fault = this.reader.push(buffer, at, end);
      turn.leave();
    } catch (error) {
      turn.unwind(outside);
      this.pipe.life.fail(error);
    }
    return fault;
  }

  private fault(fault: FrameFault): void {
    if (fault === 'too-large') this.pipe.refuse(fault, this.reader.refusedBytes - this.context.row.headerBytes);
    else this.pipe.refuse(fault);
  }

  private received(bytes: Uint8Array, start: number, end: number): boolean {
    if (this.context.row.hops) {
      // As in nng: close on a truncated header or non-zero upper bytes; drop on too many hops.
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
}
