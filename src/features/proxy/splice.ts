// Splices two connections: forwards bytes both ways until one side ends. Made by session.ts. Not MQTT-aware: one call
// per chunk, no work per packet. Chunks are forwarded without copying when transport/ gives the reader ownership.
// Memory is bounded in bytes and chunks: above a high-water mark, the sender is paused until the other side has drained
// most of it.
import type { Connection, ReadBuffers } from '../../core/transport/transport.ts';
import { hasDrained, isCongested } from './watermarks.ts';

/** An empty write, used to get a callback once the queued data is flushed. */
const NOTHING = Buffer.alloc(0);

/** One direction. */
export class Flow {
  /** Bytes received and sent. */
  bytes = 0;
  sent = 0;
  /** Chunks written to the sink and not yet flushed. */
  private pieces = 0;
  private paused = false;
  private held = false;
  private sourceEnded = false;
  private readonly lent: boolean;
  /** Whether the sink supports synchronous writes with offer(). */
  private readonly offers: boolean;
  private readonly source: Connection;
  private readonly sink: Connection;
  private readonly onFlushed: () => void;
  /** The data handler for this flow. */
  readonly onChunk: (chunk: Buffer) => void;
  private readonly onLent = (chunk: Buffer): boolean => {
    this.bytes += chunk.length;
    // Copy a chunk that must queue, so it does not pin a whole read buffer.
    if (this.sink.queuedBytes === 0) return !this.send(chunk);
    this.send(Buffer.from(chunk));
    return false;
  };
  private readonly taken = (): void => {
    this.pieces--;
    if (this.paused && hasDrained(this.sink, this.pieces)) {
      this.paused = false;
      if (!this.held) this.source.resume();
    }
    if (this.sourceEnded && this.pieces === 0) this.onFlushed();
  };

  /** `onFlushed` is called, possibly more than once, when the source has ended and all its data is flushed. */
  constructor(source: Connection, sink: Connection, onFlushed: () => void) {
    this.source = source;
    this.sink = sink;
    this.onFlushed = onFlushed;
    this.lent = source.kind === 'memory' || source.kind === 'ws' || source.kind === 'wss';
    this.offers = sink.offers === true;
    this.onChunk = this.counting((chunk) => this.send(chunk));
  }

  /** Returns a data handler that counts bytes and passes stable chunks (copied if borrowed) to `next`. */
  counting(next: (chunk: Buffer) => void): (chunk: Buffer) => void {
    const { lent } = this;
    return (chunk) => {
      this.bytes += chunk.length;
      next(lent ? Buffer.from(chunk) : chunk);
    };
  }

  /** Starts reading, into reusable buffers if both sides support that. */
  read(buffers: ReadBuffers): void {
    const { source } = this;
    if (this.offers && source.readInto?.(buffers, this.onLent) === true) return;
    source.onData(this.onChunk);
  }

  /** Sends bytes, which must not change until flushed. Returns true if they were flushed synchronously. */
  send(chunk: Uint8Array): boolean {
    const { sink } = this;
    this.sent += chunk.length;
    if (this.offers && sink.queuedBytes === 0) {
      if (sink.offer?.(chunk) === true) return true;
      chunk = NOTHING;
    }
    this.pieces++;
    sink.write(chunk, this.taken);
    if (!this.paused && isCongested(sink, this.pieces)) {
      this.paused = true;
      this.source.pause();
    }
    return false;
  }

  /** Resumes reading unless held or paused. */
  resume(): void {
    if (!this.held && !this.paused) this.source.resume();
  }

  /** Lets the owner pause or resume reading, independently of back-pressure. */
  hold(on: boolean): void {
    if (this.held === on) return;
    this.held = on;
    if (on) this.source.pause();
    else this.resume();
  }

  /** The source sends nothing more. */
  end(): void {
    this.sourceEnded = true;
    if (this.pieces === 0) this.onFlushed();
  }

  get ended(): boolean {
    return this.sourceEnded;
  }

  /** Chunks not yet flushed. */
  get waiting(): number {
    return this.pieces;
  }
}

/** Which side ended the session first, or why it was ended. */
export type SpliceEnd = 'client' | 'server' | 'client-error' | 'server-error';

export class Splice {
  readonly up: Flow;
  readonly down: Flow;
  private readonly client: Connection;
  private readonly server: Connection;
  private readonly halfClose: boolean;
  private readonly onOver: (end: SpliceEnd) => void;
  private over = false;
  private first: SpliceEnd | null = null;
  private firstFlow: Flow | null = null;
  /** Sides that are not closed. */
  private open = 2;
  private onGone: (() => void) | null = null;
  /** Called when the server ends, before the end is propagated, so that buffered bytes can be flushed. */
  beforeServerEnd: (() => void) | null = null;

  /** `onOver` is called once, when the remaining data has been forwarded and both sides only need closing. */
  constructor(client: Connection, server: Connection, halfClose: boolean, onOver: (end: SpliceEnd) => void) {
    this.client = client;
    this.server = server;
    this.halfClose = halfClose;
    this.onOver = onOver;
    this.up = new Flow(client, server, () => this.flushed());
    this.down = new Flow(server, client, () => this.flushed());
  }

  /** Attaches the end and close handlers. Reading starts when the flows' data handlers are attached. */
  start(): void {
    const { client, server } = this;
    client.onEnd(() => this.clientEnded());
    server.onEnd(() => this.ended(this.down, 'server', client));
    client.onClose((reason) => this.closed(this.up, reason.by === 'error' ? 'client-error' : 'client'));
    server.onClose((reason) => this.closed(this.down, reason.by === 'error' ? 'server-error' : 'server'));
  }

  /** The client sends nothing more. */
  clientEnded(): void {
    this.ended(this.up, 'client', this.server);
  }

  get bytesIn(): number {
    return this.up.bytes;
  }

  get bytesOut(): number {
    return this.down.sent;
  }

  /** Unflushed chunks in both directions. */
  get waiting(): number {
    return this.up.waiting + this.down.waiting;
  }

  /** One side has ended. */
  get ending(): boolean {
    return this.first !== null;
  }

  /** Ends both sides after pending writes, without calling onOver. Resolves when both are closed. */
  stop(): Promise<void> {
    this.over = true;
    this.client.end();
    this.server.end();
    if (this.open === 0) return Promise.resolve();
    return new Promise((resolve) => {
      this.onGone = resolve;
    });
  }

  /** Closes both at once. */
  destroy(): void {
    this.over = true;
    this.client.destroy();
    this.server.destroy();
  }

  private ended(flow: Flow, by: SpliceEnd, sink: Connection): void {
    if (flow === this.down) this.beforeServerEnd?.();
    this.begin(flow, by);
    if (this.halfClose) sink.shutdown();
    flow.end();
  }

  /** One side has closed. Data from it is still forwarded; data for it is lost. */
  private closed(flow: Flow, by: SpliceEnd): void {
    if (--this.open === 0) this.onGone?.();
    if (this.over) return;
    this.begin(flow, by);
    flow.end();
    if (this.halfClose) (flow === this.up ? this.down : this.up).end();
  }

  private begin(flow: Flow, by: SpliceEnd): void {
    if (this.first !== null) return;
    this.first = by;
    this.firstFlow = flow;
  }

  /** Without half close, finishes once the side that ended first is flushed, without waiting for the other. */
  private flushed(): void {
    const done = (flow: Flow): boolean => flow.ended && flow.waiting === 0;
    if (this.halfClose ? done(this.up) && done(this.down) : this.firstFlow !== null && done(this.firstFlow))
      this.finish();
  }

  private finish(): void {
    if (this.over) return;
    this.over = true;
    this.client.end();
    this.server.end();
    this.onOver(this.first ?? 'client');
  }
}
