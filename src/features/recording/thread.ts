// The gateway's side of the archive: runs its thread and relays writes and queries. Restarts the thread if it exits.
// Never throws synchronously: promises reject. Without recording, the thread's memory is spent on demand only: history
// rows go to a file (pending.ts), and the thread runs for queries and once an hour.
import type { Worker } from 'node:worker_threads';
import { type Clock, type Timer, within } from '../../core/base/clock.ts';
import { type Log, limitLog } from '../../core/base/log/log.ts';
import { spawnThread } from '../../core/base/system/thread.ts';
import { SET_CLOCK_MS } from './clock-steps.ts';
import { appendPending, type HistoryRows, pendingBytes } from './pending.ts';
import type { Archive, ArchiveLimits, FromThread, Questions, ThreadOptions, ToThread, Written } from './protocol.ts';

const AGAIN_MS = 10_000;
const WARN_MS = 60_000;
/** An idle thread ends well within this time, and releases the file. */
const END_MS = 250;
/** Limit on pending queries; more are rejected. */
const MOST_ASKED = 32;
/** On demand: how often the thread takes over the pending rows and prunes, and how long it stays after a query. */
const UPKEEP_MS = 3_600_000;
const LINGER_MS = 60_000;
/** About two hours of history. Only a gateway that is restarted more often than UPKEEP_MS starts with as much. */
const MUCH_PENDING_BYTES = 512 * 1024;

interface Waiting {
  readonly isQuestion: boolean;
  resolve(answer: unknown): void;
  reject(error: Error): void;
}

function spawn(options: ThreadOptions): Worker {
  const source = import.meta.url.endsWith('.ts');
  const url = new URL(source ? './worker.ts' : './recording-worker.js', import.meta.url);
  return spawnThread('tidegate-archive', url, options);
}

export class ArchiveThread implements Archive {
  /** Why writes are failing; null = healthy. */
  problem: string | null = null;
  private options: ThreadOptions;
  private readonly clock: Clock;
  private readonly log: Log;
  private readonly warn: Log;
  private readonly hourly: Log;
  /** The last message batch failed, so a small write that succeeds does not count as recovery. */
  private refusing = false;
  private worker: Worker | null = null;
  private again: Timer | null = null;
  private readonly waiting = new Map<number, Waiting>();
  private asked = 0;
  private lastId = 0;
  /** Resolves after the last answer that is due, and so after all: the thread answers in order. */
  private answered: Promise<void> = Promise.resolve();
  private stopped = false;
  /** The thread is not needed now: `worker` is null, and history rows go to the pending file. */
  private resting = false;
  /** Both are null while the thread is to stay. */
  private upkeep: Timer | null = null;
  private linger: Timer | null = null;
  /** Appends to the pending file, and the end of the last thread: the next one starts after them. */
  private settled: Promise<unknown> = Promise.resolve();
  private waking: Promise<void> | null = null;

  constructor(options: ThreadOptions, clock: Clock, log: Log) {
    this.options = options;
    this.clock = clock;
    this.log = log;
    this.warn = limitLog(log, () => clock.mono(), WARN_MS);
    this.hourly = limitLog(log, () => clock.mono(), 60 * WARN_MS);
  }

  /** Starts the thread, unless it runs, and keeps it. */
  start(): void {
    this.upkeep?.cancel();
    this.linger?.cancel();
    this.upkeep = this.linger = null;
    if (this.resting) this.wake();
    else if (this.worker === null && this.again === null && this.waking === null) this.spawn();
  }

  /** Instead of start(), while no messages are recorded. */
  startOnDemand(): void {
    // Only a running thread notices when the clock is set, and corrects the times of the rows.
    if (this.clock.now() < SET_CLOCK_MS) {
      this.start();
      return;
    }
    this.resting = true;
    this.upkeep = this.clock.every(UPKEEP_MS, () => this.wake());
    if (pendingBytes(this.options.path) > MUCH_PENDING_BYTES) this.wake();
  }

  limit(limits: ArchiveLimits): void {
    this.options = { ...this.options, ...limits };
    this.post({ kind: 'limits', limits });
  }

  async write(written: Written, transfer: ArrayBuffer[] = []): Promise<void> {
    if (this.resting && written.what !== 'messages' && (await this.appended(written))) return;
    if (this.resting) this.wake();
    try {
      const short = await this.send(false, (id) => ({ kind: 'write', id, written }), transfer);
      if (short === true) this.hourly('warn', 'ARC-SHORT', { file: this.options.path });
      if (written.what === 'messages') this.refusing = false;
      if (!this.refusing) this.recovered();
    } catch (error) {
      if (written.what === 'messages') this.refusing = true;
      this.failed((error as Error).message);
      throw error;
    }
  }

  ask<N extends keyof Questions>(name: N, asked: Questions[N]['asked']): Promise<Questions[N]['answer']> {
    if (this.asked >= MOST_ASKED) return Promise.reject(new Error('too many queries are pending'));
    this.wake();
    return this.send(true, (id) => ({ kind: 'ask', id, name, asked }), []) as Promise<Questions[N]['answer']>;
  }

  /** Waits for pending writes first. A thread inside SQLite cannot be ended, and is left behind at the deadline. */
  async stop(deadlineMs: number): Promise<void> {
    this.stopped = true;
    for (const timer of [this.again, this.upkeep, this.linger]) timer?.cancel();
    const endMs = this.clock.mono() + deadlineMs;
    const drained = this.resting || this.waking !== null ? this.settled.then(() => this.answered) : this.answered;
    await within(this.clock, deadlineMs, drained);
    const { worker } = this;
    this.worker = null;
    worker?.unref();
    const ended = worker?.terminate() ?? Promise.resolve();
    await within(this.clock, Math.max(endMs - this.clock.mono(), END_MS), ended);
    this.giveUp('the gateway is stopping');
  }

  // ---- inside

  /** False if the file cannot be written; the thread then finds out why. */
  private appended(written: HistoryRows): Promise<boolean> {
    const appended = this.settled
      .then(() => appendPending(this.options.path, written))
      .then(
        () => true,
        () => false,
      );
    this.settled = appended;
    return appended;
  }

  /** Makes sure that the thread runs for another LINGER_MS. */
  private wake(): void {
    if (this.stopped) return;
    this.linger?.cancel();
    if (this.upkeep !== null) this.linger = this.clock.after(LINGER_MS, () => this.rest());
    if (!this.resting) return;
    this.resting = false;
    this.waking = this.settled.then(() => {
      this.waking = null;
      if (!this.stopped) this.spawn();
    });
  }

  /** A thread that reports a problem stays, to report its end too. */
  private rest(): void {
    const { worker } = this;
    if (worker === null || this.waiting.size > 0 || this.problem !== null) {
      this.wake();
      return;
    }
    this.worker = null;
    this.resting = true;
    this.settled = worker.terminate();
  }

  private send(isQuestion: boolean, make: (id: number) => ToThread, transfer: ArrayBuffer[]): Promise<unknown> {
    if (this.waking !== null) return this.waking.then(() => this.send(isQuestion, make, transfer));
    if (this.worker === null) return Promise.reject(new Error(this.problem ?? 'the archive is not open'));
    const id = ++this.lastId;
    const answer = new Promise((resolve, reject) => {
      this.waiting.set(id, { isQuestion, resolve, reject });
      if (isQuestion) this.asked++;
      this.post(make(id), transfer);
    });
    this.answered = Promise.allSettled([answer]).then(() => {});
    return answer;
  }

  private post(message: ToThread, transfer: ArrayBuffer[] = []): void {
    this.worker?.postMessage(message, transfer);
  }

  private spawn(): void {
    const worker = spawn(this.options);
    this.again = null;
    this.worker = worker;
    let reason = 'its thread has ended';
    worker.on('message', (message: FromThread) => this.message(message));
    worker.on('error', (error) => {
      reason = (error as Error).message;
    });
    worker.once('exit', () => {
      if (this.worker !== worker) return;
      this.worker = null;
      this.failed(this.problem ?? reason);
      this.giveUp(this.problem ?? reason);
      if (!this.stopped) this.again = this.clock.after(AGAIN_MS, () => this.spawn());
    });
  }

  private message(message: FromThread): void {
    if (message.kind === 'opened') {
      if (message.note !== '') this.log('error', 'ARC-DAMAGED', { file: this.options.path, note: message.note });
      this.recovered();
      return;
    }
    if (message.kind === 'refused') {
      this.failed(message.text);
      void this.worker?.terminate();
      return;
    }
    const waiting = this.waiting.get(message.id);
    if (waiting === undefined) return;
    this.waiting.delete(message.id);
    if (waiting.isQuestion) this.asked--;
    if (message.kind === 'done') waiting.resolve(message.answer);
    else waiting.reject(new Error(message.text));
  }

  private giveUp(reason: string): void {
    for (const { reject } of this.waiting.values()) reject(new Error(reason));
    this.waiting.clear();
    this.asked = 0;
  }

  private failed(text: string): void {
    if (this.stopped) return;
    this.problem = text;
    this.warn('error', 'ARC-FAILED', { file: this.options.path, error: text });
  }

  private recovered(): void {
    if (this.problem === null) return;
    this.problem = null;
    this.log('error', 'ARC-RECOVERED', { file: this.options.path });
  }
}
