// The one class behind all socket types of types.ts, which documents its calls. It turns the driver's callbacks into
// promises, and refuses a call that the pattern does not have.
import { setImmediate as nextRound } from 'node:timers/promises';
import { systemClock, waitWhile } from '../../../core/base/clock.ts';
import { parseSpUrl } from '../../../core/base/net/sp-url.ts';
import type { SpPeer } from '../../../core/sp/pattern.ts';
import type { ReplyHandler, RequestEnd, SpSocket } from '../../../core/sp/sp.ts';
import { nngError, printError, printWarning, usageError } from './errors.ts';
import { bytesOf, NO_BYTES, ownedFrame } from './frames.ts';
import { FrameInbox } from './inbox.ts';
import { JobRunner } from './jobs.ts';
import { type FrameOffer, FrameOutbox } from './outbox.ts';
import { SocketPeers } from './peers.ts';
import { FanoutStalls } from './stalls.ts';
import type { JobFunction, NngErrorCode, NngOptions, NngPattern } from './types.ts';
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
const OPTIONS = [
  'signal',
  'prefixes',
  'overflow',
  'recvMaxSize',
  'tls',
  'ipcMode',
  'ipcGroup',
  'transports',
  'onError',
  'onPeer',
];
const REQUEST_FAILURES: Readonly<Record<Exclude<RequestEnd, 'answered'>, readonly [NngErrorCode, string]>> = {
  timeout: ['SP-TIMEOUT', 'the request was not answered in time'],
  'too-large': ['SP-TOO-LARGE', 'the answer is larger than recvMaxSize'],
  lost: ['SP-LOST', 'peers disconnect instead of answering this request'],
  stopped: ['SP-CLOSED', 'the socket is closed'],
};
/** The longest timer. The driver gives up on a request that breaks its peers only if it has a time limit. */
const FOREVER_MS = 2 ** 31 - 1;
const [CLOSE_MS, SURVEY_MS] = [5000, 1000];
/** Half the default work_timeout of a bridge, so that no wait of ours counts against a job. */
const GRACE_MS = 30_000;

interface CallOptions {
  readonly signal?: AbortSignal;
  readonly timeoutMs?: number;
  readonly resendMs?: number;
  readonly concurrency?: number;
  readonly graceMs?: number;
}

export class PromiseSocket {
  url: string;
  private readonly socket: SpSocket;
  private readonly peers: SocketPeers;
  private readonly frames: FrameInbox<Buffer>;
  private readonly jobs: JobRunner;
  private readonly stalls: FanoutStalls;
  private readonly outbox: FrameOutbox;
  /** Sends that wait for room, and requests that wait for answers. */
  private readonly calls = new PendingCalls<Buffer[]>();
  /** Whether frames are for those who happen to be connected, even if that is nobody. */
  private readonly broadcasts: boolean;
  /** Neither a paused connection nor one inside the process keeps Node.js running. */
  private readonly alive = setInterval(() => {}, FOREVER_MS);
  private failure: Error | null = null;
  private closing: Promise<void> | null = null;
  private readonly offer: FrameOffer = (bytes, shared) => {
    if (!this.hasRoom(bytes)) return false;
    const isTaken = this.socket.send(NO_BYTES, bytes, 0, bytes.length, shared);
    if (!isTaken) this.stalls.blocked(bytes.length);
    return isTaken;
  };

  static async open(
    pattern: NngPattern,
    mode: 'dial' | 'listen',
    url: string,
    options: NngOptions,
  ): Promise<PromiseSocket> {
    checkArguments(pattern, url, options);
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
    if (mode === 'listen') await warnOfSharedPort(opened.url);
    return opened;
  }

  private constructor(pattern: NngPattern, mode: 'dial' | 'listen', url: string, options: NngOptions) {
    const { onError = printError, onPeer } = options;
    this.url = url;
    // The program's code must not run, or throw, in the middle of the driver's.
    const report = (error: unknown): void => queueMicrotask(() => onError(error));
    this.broadcasts = mode === 'listen' && ['pub0', 'bus0', 'surveyor0'].includes(pattern);
    this.peers = new SocketPeers(pattern, mode, options, {
      receives: CALLS[pattern].includes('receive'),
      report,
      failed: (error) => this.fail(error),
      peerChanged: (pipe, reason) => {
        const event = {
          connected: reason === undefined,
          remote: pipe.remote,
          peerCount: this.peers.pipes.size,
          reason,
        };
        if (event.connected) this.jobs.peerUp(pipe);
        else this.jobs.peerDown(pipe);
        queueMicrotask(() => onPeer?.(event));
      },
    });
    this.socket = this.peers.socket;
    this.frames = new FrameInbox(this.socket);
    this.stalls = new FanoutStalls(this.peers.pipes);
    const { spare } = this.peers.pool;
    this.outbox = new FrameOutbox(this.peers.turn, spare);
    this.jobs = new JobRunner(this.socket, this.outbox, report);
    this.socket.onRoom(() => this.outbox.pump());
    this.socket.onMessage((bytes, start, end) => this.frames.put(ownedFrame(spare, bytes, start, end)));
    this.socket.onRequest((bytes, start, end, answer, { peer }) =>
      this.jobs.inbox.put({
        frame: ownedFrame(spare, bytes, start, end),
        length: end - start,
        answer,
        peer: peer as SpPeer,
      }),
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
    const body = this.outgoing('request', frame, options);
    const timeoutMs = durationOf('timeoutMs', options?.timeoutMs ?? 0);
    const resendMs = durationOf('resendMs', options?.resendMs ?? 0);
    return (await this.ask(body, FOREVER_MS, 'answered', { signal: options?.signal, timeoutMs, resendMs }))[0];
  }

  async survey(frame: Uint8Array | string, { signal, timeoutMs }: CallOptions = {}): Promise<Buffer[]> {
    return this.ask(this.outgoing('survey', frame, { signal }), timeoutMs ?? SURVEY_MS, 'timeout', { signal });
  }

  async serve(work: JobFunction, { signal, concurrency = 1, graceMs = GRACE_MS }: CallOptions = {}): Promise<void> {
    this.check('serve');
    if (typeof work !== 'function') throw usageError('serve() needs a function');
    if (!Number.isInteger(concurrency) || concurrency < 1)
      throw nngError('SP-USAGE', 'concurrency must be 1 or more', RangeError);
    const limitMs = durationOf('graceMs', graceMs);
    const ends = await Promise.allSettled(
      Array.from({ length: concurrency }, () => this.jobs.run(work, limitMs, signal)),
    );
    for (const end of ends) if (end.status === 'rejected') throw end.reason;
  }

  close({ timeoutMs = CLOSE_MS }: CallOptions = {}): Promise<void> {
    this.closing ??= this.finish(Math.min(timeoutMs, FOREVER_MS));
    return this.closing;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  // ---- inside

  private check(call: string): void {
    const { protocol } = this.socket;
    if (!CALLS[protocol].includes(call))
      throw usageError(`a ${protocol} socket cannot ${call}(), only ${CALLS[protocol].join('() and ')}()`);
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

  /** @param openMs how long the driver keeps it open once it is sent, whereas `timeoutMs` runs from now */
  private ask(body: Uint8Array, openMs: number, success: RequestEnd, options: CallOptions): Promise<Buffer[]> {
    const { signal, timeoutMs = 0, resendMs } = options;
    const { outbox } = this;
    return this.calls.add(signal, (call) => {
      const answers: Buffer[] = [];
      const limit = timeoutMs > 0 ? systemClock.after(timeoutMs, () => call.reject(this.errorOf('timeout'))) : null;
      const handler: ReplyHandler = {
        resendMs,
        reply: (bytes, start, end) => answers.push(ownedFrame(this.peers.pool.spare, bytes, start, end)),
        ended: (how) => {
          limit?.cancel();
          if (how === success || how === 'answered') call.resolve(answers);
          else call.reject(this.errorOf(how));
          outbox.pump();
        },
      };
      let cancel: (() => void) | null | undefined;
      const offer: FrameOffer = (bytes) => {
        if (this.hasRoom(bytes)) cancel = this.socket.request(bytes, openMs, handler);
        return typeof cancel === 'function';
      };
      const withdraw = outbox.tryNow(body, offer) ? null : outbox.keep(body, offer);
      return () => {
        limit?.cancel();
        withdraw?.();
        cancel?.();
        queueMicrotask(() => outbox.pump());
      };
    });
  }

  private fail(error: Error): void {
    this.failure = error;
    void this.close({ timeoutMs: 0 });
  }

  private async finish(timeoutMs: number): Promise<void> {
    const endMs = systemClock.mono() + timeoutMs;
    const error = this.closedError();
    for (const waits of [this.peers.opening, this.peers.connecting]) waits.rejectAll(error);
    this.jobs.inbox.end(this.failure);
    await waitWhile(systemClock, timeoutMs, () => this.calls.size + this.jobs.runningCount > 0);
    this.calls.rejectAll(error);
    const wasBehind = this.frames.isPaused;
    this.frames.widen();
    const leftMs = Math.max(0, endMs - systemClock.mono());
    await this.peers.stop(leftMs, timeoutMs > 0, () => wasBehind || this.frames.isPaused);
    this.frames.end(this.failure);
    clearInterval(this.alive);
  }

  private closedError(): Error {
    return this.failure ?? this.errorOf('stopped');
  }

  private errorOf(how: keyof typeof REQUEST_FAILURES): Error {
    const [code, text] = REQUEST_FAILURES[how];
    return nngError(code, `${this.url}: ${text}`);
  }
}

function checkArguments(pattern: NngPattern, url: string, options: NngOptions): void {
  const { prefixes, overflow = 'block', ipcMode = '0660' } = options;
  const unknown = Object.keys(options).find((name) => !OPTIONS.includes(name));
  if (!Object.hasOwn(CALLS, pattern))
    throw usageError(`unknown pattern ${JSON.stringify(pattern)}: use ${Object.keys(CALLS).join(', ')}`);
  if (typeof url !== 'string') throw usageError(`the URL must be text, not ${typeof url}`);
  if (unknown !== undefined) throw usageError(`unknown option ${unknown}: use ${OPTIONS.join(', ')}`);
  if (prefixes !== undefined && (pattern !== 'sub0' || !Array.isArray(prefixes) || prefixes.length === 0))
    throw usageError('prefixes must be a list with at least one prefix, and only a sub0 socket has it');
  if (overflow !== 'block' && (overflow !== 'drop_oldest' || !['pub0', 'bus0'].includes(pattern)))
    throw usageError("overflow must be 'block' or, on a pub0 or bus0 socket, 'drop_oldest'");
  if (typeof ipcMode !== 'string' || !/^0?[0-7]{3}$/.test(ipcMode))
    throw usageError('ipcMode must be octal text, such as "0660"');
}

function durationOf(name: string, ms: number): number {
  if (ms >= 0) return Math.min(ms, FOREVER_MS);
  throw nngError('SP-USAGE', `${name} must be a number of milliseconds, not ${ms}`, RangeError);
}

/** Sharing a port suits workers that each do a part of the work, so it is not refused. */
async function warnOfSharedPort(url: string): Promise<void> {
  // Only a child process can be a worker, and the module is costly to load.
  if (process.send === undefined || !('port' in parseSpUrl(url))) return;
  const { id = 0 } = (await import('node:cluster')).default.worker ?? {};
  const effect = 'if another worker listens on this port too, each peer reaches only one of them';
  if (id > 1) printWarning('SP-SHARED', `${url}: this is worker ${id} of a cluster; ${effect}`);
}
