// The one class behind all socket types of types.ts, which documents its calls. It turns the driver's callbacks into
// promises, and refuses a call that the pattern does not have.
import { setImmediate as nextRound, setTimeout as sleep } from 'node:timers/promises';
import { systemClock, waitWhile } from '../../base/clock.ts';
import type { SpPeer } from '../../sp/pattern.ts';
import { PROTOCOLS } from '../../sp/protocol.ts';
import type { ReplyHandler, RequestEnd, SendReply, SpSocket } from '../../sp/sp.ts';
import { bytesOf, NO_BYTES, ownedFrame } from './frames.ts';
import { FrameInbox } from './inbox.ts';
import { type FrameOffer, FrameOutbox } from './outbox.ts';
import { JOB_FAILED, SocketPeers } from './peers.ts';
import type { JobFunction, NngOptions, NngPattern } from './types.ts';
import { PendingCalls } from './waits.ts';

const CALLS: Readonly<Record<NngPattern, readonly string[]>> = {
  pub0: ['send'],
  sub0: ['receive'],
  push0: ['send'],
  pull0: ['receive'],
  pair0: ['send', 'receive'],
  pair1: ['send', 'receive'],
  bus0: ['send', 'receive'],
  req0: ['request'],
  rep0: ['serve'],
  surveyor0: ['survey'],
  respondent0: ['serve'],
};
const OPTIONS = ['signal', 'prefixes', 'recvMaxSize', 'tls', 'ipcMode', 'ipcGroup', 'transports', 'onError'];
const REQUEST_FAILURES: Readonly<Record<Exclude<RequestEnd, 'answered'>, string>> = {
  timeout: 'the request was not answered',
  'too-large': 'the answer is larger than recvMaxSize',
  lost: 'peers disconnect instead of answering this request',
  stopped: 'the socket is closed',
};
/** The longest timer. The driver gives up on a request that breaks its peers only if it has a time limit. */
const FOREVER_MS = 2 ** 31 - 1;
const [CLOSE_MS, SURVEY_MS, ROOM_MS] = [5000, 1000, 10];

interface CallOptions {
  readonly signal?: AbortSignal;
  readonly timeoutMs?: number;
  readonly concurrency?: number;
}

interface ReceivedJob {
  readonly frame: Buffer;
  readonly length: number;
  readonly answer: SendReply;
  readonly peer: SpPeer;
}

export class PromiseSocket {
  url: string;
  private readonly socket: SpSocket;
  private readonly peers: SocketPeers;
  private readonly frames: FrameInbox<Buffer>;
  private readonly jobs: FrameInbox<ReceivedJob>;
  private readonly outbox: FrameOutbox;
  /** Sends that wait for room, and requests that wait for answers. */
  private readonly calls = new PendingCalls<Buffer[]>();
  private readonly report: (error: unknown) => void;
  /** Whether frames are for those who happen to be connected, even if that is nobody. */
  private readonly broadcasts: boolean;
  /** Neither a paused connection nor one inside the process keeps Node.js running. */
  private readonly alive = setInterval(() => {}, FOREVER_MS);
  private runningJobs = 0;
  private failure: Error | null = null;
  private closing: Promise<void> | null = null;
  private readonly offer: FrameOffer = (bytes, shared) =>
    this.hasRoom(bytes) && this.socket.send(NO_BYTES, bytes, 0, bytes.length, shared);

  static async open(
    pattern: NngPattern,
    mode: 'dial' | 'listen',
    url: string,
    options: NngOptions,
  ): Promise<PromiseSocket> {
    checkArguments(pattern, options);
    const opened = new PromiseSocket(pattern, mode, url, options);
    const { socket, peers } = opened;
    try {
      for (const prefix of options.prefixes ?? ['']) socket.subscribe(bytesOf(prefix));
      await peers.opening.add(options.signal, () => void socket[mode](url));
    } catch (error) {
      await opened.close({ timeoutMs: 0 });
      throw error;
    }
    // A listener in this process reads our greeting in the next round, and sends us nothing before that.
    await nextRound();
    opened.url = socket.endpoints()[0]?.bound ?? url;
    return opened;
  }

  private constructor(pattern: NngPattern, mode: 'dial' | 'listen', url: string, options: NngOptions) {
    const { onError = warn } = options;
    this.url = url;
    // The program's code must not run, or throw, in the middle of the driver's.
    this.report = (error) => queueMicrotask(() => onError(error));
    this.broadcasts = mode === 'listen' && ['pub0', 'bus0', 'surveyor0'].includes(pattern);
    this.peers = new SocketPeers(pattern, mode, options, { report: this.report, failed: (error) => this.fail(error) });
    this.socket = this.peers.socket;
    this.frames = new FrameInbox(this.socket);
    this.jobs = new FrameInbox(this.socket);
    const { spare } = this.peers.pool;
    this.outbox = new FrameOutbox(this.peers.turn, spare);
    this.socket.onRoom(() => this.outbox.pump());
    this.socket.onMessage((bytes, start, end) => this.frames.put(ownedFrame(spare, bytes, start, end)));
    this.socket.onRequest?.((bytes, start, end, answer, { peer }) =>
      this.jobs.put({ frame: ownedFrame(spare, bytes, start, end), length: end - start, answer, peer: peer as SpPeer }),
    );
  }

  async connected({ signal }: CallOptions = {}): Promise<void> {
    if (this.closing !== null) throw this.closedError();
    if (this.peers.pipes.size === 0) await this.peers.connecting.add(signal);
  }

  /** Not async, since most frames need no promise of their own. */
  send(frame: Uint8Array | string, options?: CallOptions): Promise<void> {
    try {
      const bytes = this.outgoing('send', frame, options);
      return this.outbox.tryNow(bytes, this.offer) ? this.outbox.pause() : this.sendLater(bytes, options?.signal);
    } catch (error) {
      return Promise.reject(error);
    }
  }

  async receive(options?: CallOptions): Promise<Buffer> {
    this.check('receive');
    const { value } = await this.frames.next(options?.signal);
    if (value === undefined) throw this.closedError();
    return value;
  }

  [Symbol.asyncIterator](): AsyncIterator<Buffer> {
    this.check('receive');
    return { next: () => this.frames.next() };
  }

  async request(frame: Uint8Array | string, options?: CallOptions): Promise<Buffer> {
    return (await this.ask(this.outgoing('request', frame, options), FOREVER_MS, 'answered', options?.signal))[0];
  }

  async survey(frame: Uint8Array | string, options: CallOptions = {}): Promise<Buffer[]> {
    return this.ask(this.outgoing('survey', frame, options), options.timeoutMs ?? SURVEY_MS, 'timeout', options.signal);
  }

  async serve(work: JobFunction, { signal, concurrency = 1 }: CallOptions = {}): Promise<void> {
    this.check('serve');
    if (typeof work !== 'function') throw new TypeError('serve() needs a function');
    if (!Number.isInteger(concurrency) || concurrency < 1) throw new RangeError('concurrency must be 1 or more');
    const ends = await Promise.allSettled(Array.from({ length: concurrency }, () => this.workOff(work, signal)));
    for (const end of ends) if (end.status === 'rejected') throw end.reason;
  }

  close({ timeoutMs = CLOSE_MS }: CallOptions = {}): Promise<void> {
    this.closing ??= this.finish(Math.min(timeoutMs, FOREVER_MS));
    return this.closing;
  }

  // ---- inside

  private check(call: string): void {
    const { protocol } = this.socket;
    if (!CALLS[protocol].includes(call))
      throw new TypeError(`a ${protocol} socket cannot ${call}(), only ${CALLS[protocol].join('() and ')}()`);
  }

  private outgoing(call: string, frame: Uint8Array | string, options: CallOptions | undefined): Uint8Array {
    this.check(call);
    if (this.closing !== null) throw this.closedError();
    options?.signal?.throwIfAborted();
    return bytesOf(frame);
  }

  /** What waits in the outbox outlasts a connection, so the driver gets only what can leave at once. */
  private hasRoom({ length }: Uint8Array): boolean {
    return this.socket.ready(length) || (this.broadcasts && this.peers.pipes.size === 0);
  }

  private async sendLater(bytes: Uint8Array, signal: AbortSignal | undefined): Promise<void> {
    await this.calls.add(signal, (call) =>
      this.outbox.keep(bytes, (kept, shared) => {
        const isTaken = this.offer(kept, shared);
        if (isTaken) call.resolve([]);
        return isTaken;
      }),
    );
  }

  private ask(body: Uint8Array, timeoutMs: number, success: RequestEnd, signal?: AbortSignal): Promise<Buffer[]> {
    const { outbox } = this;
    return this.calls.add(signal, (call) => {
      const answers: Buffer[] = [];
      const handler: ReplyHandler = {
        reply: (bytes, start, end) => answers.push(ownedFrame(this.peers.pool.spare, bytes, start, end)),
        ended: (how) => {
          if (how === success || how === 'answered') call.resolve(answers);
          else call.reject(new Error(`${this.url}: ${REQUEST_FAILURES[how]}`));
          outbox.pump();
        },
      };
      let cancel: (() => void) | null | undefined;
      const offer: FrameOffer = (bytes) => {
        if (this.hasRoom(bytes)) cancel = this.socket.request?.(bytes, timeoutMs, handler);
        return typeof cancel === 'function';
      };
      const withdraw = outbox.tryNow(body, offer) ? null : outbox.keep(body, offer);
      return () => {
        withdraw?.();
        cancel?.();
        queueMicrotask(() => outbox.pump());
      };
    });
  }

  private async workOff(work: JobFunction, signal: AbortSignal | undefined): Promise<void> {
    const { pipes, turn } = this.peers;
    for (;;) {
      const { value: job } = await this.jobs.next(signal);
      if (job === undefined) return;
      // Its peer sends an unanswered job again.
      if (this.closing !== null || !pipes.has(job.peer)) continue;
      this.runningJobs++;
      try {
        const answer = bytesOf((await work(job.frame)) ?? NO_BYTES);
        const bytes = answer.length + PROTOCOLS[this.socket.protocol].headerBytes;
        while (pipes.has(job.peer) && !job.peer.fits(bytes)) await sleep(ROOM_MS);
        this.outbox.tryNow(answer, job.answer);
      } catch (error) {
        turn.settle();
        if (this.socket.protocol === 'rep0') job.peer.refuse(JOB_FAILED);
        this.report(error);
      }
      this.runningJobs--;
      await this.outbox.pause();
    }
  }

  private fail(error: Error): void {
    this.failure = error;
    void this.close({ timeoutMs: 0 });
  }

  private async finish(timeoutMs: number): Promise<void> {
    const endMs = systemClock.mono() + timeoutMs;
    const error = this.closedError();
    for (const waits of [this.peers.opening, this.peers.connecting]) waits.rejectAll(error);
    this.jobs.end(this.failure);
    await waitWhile(systemClock, timeoutMs, () => this.calls.size + this.runningJobs > 0);
    this.calls.rejectAll(error);
    await this.socket.stop(Math.max(0, endMs - systemClock.mono()));
    this.frames.end(this.failure);
    clearInterval(this.alive);
  }

  private closedError(): Error {
    return this.failure ?? new Error(`${this.url}: the socket is closed`);
  }
}

function checkArguments(pattern: NngPattern, options: NngOptions): void {
  const { prefixes, ipcMode = '0660' } = options;
  const unknown = Object.keys(options).find((name) => !OPTIONS.includes(name));
  if (!Object.hasOwn(CALLS, pattern))
    throw new TypeError(`unknown pattern ${JSON.stringify(pattern)}: use ${Object.keys(CALLS).join(', ')}`);
  if (unknown !== undefined) throw new TypeError(`unknown option ${unknown}: use ${OPTIONS.join(', ')}`);
  if (prefixes !== undefined && (pattern !== 'sub0' || !Array.isArray(prefixes) || prefixes.length === 0))
    throw new TypeError('prefixes must be a list with at least one prefix, and only a sub0 socket has it');
  if (typeof ipcMode !== 'string' || !/^0?[0-7]{3}$/.test(ipcMode))
    throw new TypeError('ipcMode must be octal text, such as "0660"');
}

function warn(error: unknown): void {
  process.emitWarning(error instanceof Error ? (error.stack ?? error.message) : String(error), 'tidegate/nng');
}
