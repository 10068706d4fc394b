// The rep0 workers of a req bridge: chooses one for each job, and reports its reply, crash or timeout. Invariants:
//   1. A worker has at most `window` open jobs, and only one if that must go alone.
//   2. A crash counts against a job only if its worker had no other.
//   3. A job's time runs from when it is its worker's oldest. The first reply counts, even a late one.
//   4. A worker that has stopped replying rests, and then gets a few jobs as a trial.
//   5. With affinity, a job goes only to the worker of its topic, and waits in that worker's line while it is busy.
//      The topics of a worker that has stopped replying stay with the others, so its trial is only a copy of a job.
import type { Timer } from '../../base/clock.ts';
import { type Log, limitLog } from '../../base/log/log.ts';
import type { Delivery } from '../../queue/delivery.ts';
import type { Dispatcher } from '../../queue/dispatcher.ts';
import type { Entry } from '../../queue/queue.ts';
import type { FrameBytes, PipeView, ReplyHandler, RequestEnd, SpSocket } from '../../sp/sp.ts';
import { TopicAffinity } from './affinity.ts';
import { JobLine } from './job-line.ts';
import { type BridgeParts, PROBATION_MS, STOCK_LIMIT_BYTES } from './link.ts';

/** The timeout is measured in this many ticks. */
const TICKS = 4;
/** While other workers reply, one that does not rests for up to this many timeouts. */
const LONGEST_REST = 8;
/** It then gets two jobs, so that one it ignores cannot hide that it is alive. */
const TRIAL_JOBS = 2;
/** Requests that have timed out and whose reply is still awaited, for each worker. */
const MOST_OVERDUE = 4096;
/** A worker that has run this long is not in a crash loop, so an update that ends it counts for nothing. */
const STEADY_MS = 30_000;
const WARN_EVERY_MS = 1000;

export interface WorkerEvents {
  /** @param reply valid until it returns; null if it was above the size limit */
  replied(delivery: Delivery, reply: Uint8Array | null): void;
  /** More jobs may be handed out. */
  room(): void;
}

/** One job at one worker. */
class Attempt implements ReplyHandler {
  readonly delivery: Delivery;
  readonly worker: Worker;
  readonly serial: number;
  cancel: (() => void) | null = null;
  /** The worker had no other job. */
  alone = false;
  private readonly pool: WorkerPool;

  constructor(pool: WorkerPool, delivery: Delivery, worker: Worker, serial: number) {
    this.pool = pool;
    this.delivery = delivery;
    this.worker = worker;
    this.serial = serial;
  }

  reply(bytes: Uint8Array, start: number, end: number): void {
    this.pool.replied(this, bytes.subarray(start, end));
  }

  ended(how: RequestEnd): void {
    if (how === 'too-large') this.pool.replied(this, null);
  }
}

class Worker {
  readonly pipe: PipeView;
  readonly upMs: number;
  /** Oldest first. */
  readonly open = new Map<Delivery, Attempt>();
  /** Attempts that have timed out. */
  readonly overdue = new Map<Delivery, Attempt>();
  readonly line: JobLine;
  cancelCopy: (() => void) | null = null;
  /** The serial numbers of its last attempt and of the latest one that it has answered. */
  lastSent = 0;
  lastAnswered = 0;
  /** The oldest attempt at the last tick, and for how many ticks it has been. */
  watched: Attempt | null = null;
  ticks = 0;
  /** Timeouts since its last reply, and the ticks until it is tried again. */
  stalls = 0;
  rest = 0;
  /** Its job goes alone. */
  reserved = false;
  /** Payloads up to this size pass its limit in any encoding. A larger one may make it disconnect, so it goes alone. */
  passesBytes = STOCK_LIMIT_BYTES / 2;

  constructor(pipe: PipeView, upMs: number, line: JobLine) {
    this.line = line;
    this.pipe = pipe;
    this.upMs = upMs;
  }

  get load(): number {
    return this.open.size + this.overdue.size;
  }

  isolates({ message }: Entry, together: number): boolean {
    return together === 1 || message.payloadBytes > this.passesBytes;
  }

  close(attempt: Attempt): void {
    const { delivery } = attempt;
    attempt.cancel?.();
    if (this.overdue.get(delivery) === attempt) this.overdue.delete(delivery);
    else if (this.open.delete(delivery)) this.reserved = false;
  }

  answered(serial: number): void {
    this.lastAnswered = Math.max(this.lastAnswered, serial);
    this.stalls = 0;
    this.rest = 0;
    for (const skipped of this.overdue.values()) if (skipped.serial < serial) this.close(skipped);
  }

  backOff(): void {
    this.rest = TICKS * Math.min(LONGEST_REST, 2 ** this.stalls++);
  }

  closeAll(): void {
    for (const attempt of [...this.open.values(), ...this.overdue.values()]) this.close(attempt);
  }
}

function isAwake({ rest, pipe }: Worker): boolean {
  return rest === 0 && !pipe.silent;
}

function isReplying({ stalls, pipe }: Worker): boolean {
  return stalls === 0 && !pipe.silent;
}

export class WorkerPool {
  /** Workers that have left soon after they came, with a job unanswered. A job that is tried again counts once. */
  crashCount = 0;
  private readonly countedJobs = new WeakSet<Entry>();
  private readonly queueName: string;
  private readonly dispatcher: Dispatcher;
  private readonly parts: BridgeParts;
  private readonly events: WorkerEvents;
  private readonly warn: Log;
  private workers: Worker[] = [];
  private affinity: TopicAffinity<Worker> | null = null;
  private window = 1;
  private conflatedWindow = 1;
  private timeoutMs = 0;
  private serial = 0;
  private ticker: Timer | null = null;
  private wakeUp: Timer | null = null;

  constructor(queueName: string, dispatcher: Dispatcher, parts: BridgeParts, events: WorkerEvents) {
    this.queueName = queueName;
    this.dispatcher = dispatcher;
    this.parts = parts;
    this.events = events;
    this.warn = limitLog(parts.log, () => parts.clock.mono(), WARN_EVERY_MS);
  }

  get busy(): boolean {
    return this.workers.some((worker) => worker.open.size > 0);
  }

  /** @param timeoutMs 0 = none */
  configure(window: number, conflatedWindow: number, timeoutMs: number): void {
    this.window = window;
    this.conflatedWindow = conflatedWindow;
    if (timeoutMs === this.timeoutMs) return;
    this.timeoutMs = timeoutMs;
    this.ticker?.cancel();
    if (timeoutMs === 0) return;
    this.ticker = this.parts.clock.every(timeoutMs / TICKS, () => {
      for (const worker of this.workers) this.tick(worker);
    });
  }

  useAffinity(used: boolean): void {
    if (used === (this.affinity !== null)) return;
    this.dissolveLines();
    this.affinity = used ? new TopicAffinity() : null;
    for (const worker of this.workers) this.affinity?.join(worker);
  }

  /** Ends all attempts without a report. */
  cancel(): void {
    for (const worker of this.workers) {
      worker.closeAll();
      worker.line.takeAll();
    }
  }

  stop(): void {
    this.workers = [];
    this.ticker?.cancel();
    this.wakeUp?.cancel();
  }

  add(pipe: PipeView): void {
    const worker = new Worker(pipe, this.parts.clock.mono(), new JobLine(this.dispatcher.queue));
    this.dissolveLines();
    this.workers.push(worker);
    this.affinity?.join(worker);
  }

  remove(pipe: PipeView): void {
    const worker = this.workers.find((one) => one.pipe === pipe);
    if (worker === undefined) return;
    const [first] = worker.open.values();
    const deliveries = [...worker.open.keys()];
    this.dissolveLines();
    this.affinity?.leave(worker);
    this.workers = this.workers.filter((one) => one !== worker);
    worker.closeAll();
    if (first === undefined) return;
    const { entry } = first.delivery;
    if (this.parts.clock.mono() - worker.upMs < STEADY_MS && !this.countedJobs.has(entry)) this.crashCount++;
    this.countedJobs.add(entry);
    this.logResend(worker, deliveries.length, 'the worker disconnected');
    if (deliveries.length > 1 || !first.alone || !this.hasStayed(worker))
      this.dispatcher.interrupted(deliveries, false);
    else
      this.dispatcher.failed(first.delivery, 'closed', 'workers disconnect while they work on it', { certain: true });
  }

  // ---- handing out

  hasRoomFor(entry: Entry, together: number): boolean {
    if (this.affinity !== null) return this.workers.some(isAwake);
    return this.workers.some((worker) => this.takes(worker, entry, together));
  }

  /** Sends a job to the worker with the fewest; of equals, the one that has waited longest. False if none takes it. */
  send(socket: SpSocket, delivery: Delivery, together: number, body: () => FrameBytes, full: Worker[] = []): boolean {
    const { topic } = delivery.entry.message;
    const own = this.affinity?.assign(topic, isReplying) ?? this.affinity?.assign(topic, isAwake);
    if (own !== undefined) {
      const owner = this.affinity?.assign(topic, () => true) ?? own;
      if (owner !== own && isAwake(owner) && delivery.history.failure === null) this.sendCopy(socket, owner, body());
      const isDue = own.line.admits(delivery) && this.takes(own, delivery.entry, together);
      if (!isDue || !this.sendTo(socket, own, delivery, together, body())) own.line.add(delivery, together);
      return true;
    }
    let worker: Worker | null = null;
    for (const one of this.workers) {
      if (full.includes(one) || !this.takes(one, delivery.entry, together)) continue;
      if (worker === null || (one.load - worker.load || one.lastSent - worker.lastSent) < 0) worker = one;
    }
    if (worker === null) return false;
    return (
      this.sendTo(socket, worker, delivery, together, body()) ||
      this.send(socket, delivery, together, body, [...full, worker])
    );
  }

  /** Hands out the jobs that have waited for workers which have room now. */
  serveLines(): void {
    if (this.affinity === null) return;
    for (const { line } of this.workers) line.reopen();
    const reserveNext = (worker: Worker): Delivery | [] =>
      worker.line.reserveNext(({ entry }, together) => this.takes(worker, entry, together)) ?? [];
    for (let due = this.workers.flatMap(reserveNext); due.length > 0; due = this.workers.flatMap(reserveNext)) {
      this.dispatcher.lost(due);
      this.dispatcher.pump();
    }
  }

  /** The waiting jobs may belong to other workers now. */
  dissolveLines(): void {
    const jobs = this.workers.flatMap(({ line }) => line.takeAll());
    if (jobs.length > 0) this.dispatcher.lost(jobs);
  }

  private sendTo(socket: SpSocket, worker: Worker, delivery: Delivery, together: number, body: FrameBytes): boolean {
    const overdue = worker.overdue.get(delivery);
    // A worker that has woken up still has the overdue jobs that it has not passed over.
    const kept = overdue !== undefined && worker.stalls === 0 && overdue.serial > worker.lastAnswered;
    const attempt = kept ? overdue : new Attempt(this, delivery, worker, ++this.serial);
    attempt.cancel ??= socket.requestFrom(worker.pipe, body, attempt);
    if (attempt.cancel === null) return false;
    if (overdue !== attempt) overdue?.cancel?.();
    worker.overdue.delete(delivery);
    attempt.alone = worker.load === 0;
    worker.open.set(delivery, attempt);
    worker.lastSent = this.serial;
    worker.reserved = worker.isolates(delivery.entry, together);
    return true;
  }

  /** The reply only shows that the worker is alive. One that has merely ignored a job would never reply otherwise. */
  private sendCopy(socket: SpSocket, worker: Worker, body: FrameBytes): void {
    const serial = ++this.serial;
    const reply = (): void => {
      worker.answered(serial);
      this.dissolveLines();
      this.events.room();
    };
    worker.backOff();
    worker.cancelCopy?.();
    worker.cancelCopy = socket.requestFrom(worker.pipe, body, { reply, ended: () => {} });
  }

  private takes(worker: Worker, entry: Entry, together: number): boolean {
    const usual = entry.flow === null ? this.window : this.conflatedWindow;
    const window = worker.isolates(entry, together) ? 1 : worker.stalls > 0 ? TRIAL_JOBS : usual;
    if (worker.reserved || worker.rest > 0 || worker.open.size >= window) return false;
    if (together > 1 || this.hasStayed(worker)) return true;
    this.wakeUp ??= this.parts.clock.after(PROBATION_MS, () => {
      this.wakeUp = null;
      this.events.room();
    });
    return false;
  }

  /** Whether it is more than a peer that greets and hangs up. */
  private hasStayed(worker: Worker): boolean {
    return worker.lastAnswered > 0 || this.parts.clock.mono() - worker.upMs >= PROBATION_MS;
  }

  // ---- replies and timeouts

  replied(attempt: Attempt, reply: Uint8Array | null): void {
    const { delivery, worker, serial } = attempt;
    const late = worker.open.get(delivery) !== attempt;
    const isBack = !isReplying(worker);
    worker.close(attempt);
    worker.answered(serial);
    worker.passesBytes = Math.max(worker.passesBytes, delivery.entry.message.payloadBytes);
    // Another worker may have the job by now.
    for (const other of late ? this.workers : []) {
      const twin = other.open.get(delivery);
      if (twin !== undefined) other.close(twin);
      other.line.remove(delivery);
    }
    if (isBack) this.dissolveLines();
    this.events.replied(delivery, reply);
    this.events.room();
  }

  private tick(worker: Worker): void {
    if (worker.rest > 0 && --worker.rest === 0) this.events.room();
    const [oldest = null] = worker.open.values();
    worker.ticks = oldest === worker.watched ? worker.ticks + 1 : 0;
    worker.watched = oldest;
    if (oldest === null || worker.ticks < TICKS) return;
    // A worker that has answered later jobs is alive, and keeps its others.
    const silent = worker.lastAnswered < oldest.serial;
    const late = silent ? [...worker.open.values()] : [oldest];
    const known = worker.stalls > 0;
    if (silent) worker.backOff();
    const up = this.workers.some(isReplying);
    if (silent && !up) worker.rest = TICKS;
    if (silent) this.dissolveLines();
    if (!known) this.logResend(worker, late.length, 'no reply within work_timeout');
    for (const attempt of worker.overdue.values()) if (worker.overdue.size > MOST_OVERDUE) worker.close(attempt);
    worker.watched = null;
    worker.reserved = false;
    for (const attempt of late) {
      worker.open.delete(attempt.delivery);
      worker.overdue.set(attempt.delivery, attempt);
    }
    // It is no news that a hung worker ignores its trial.
    const blamed = !(known && up);
    this.dispatcher.lost(late.slice(blamed ? 1 : 0).map(({ delivery }) => delivery));
    const reason = 'workers do not reply to it within work_timeout';
    if (blamed) this.dispatcher.failed(oldest.delivery, 'silent', reason, { certain: true, up });
    this.events.room();
  }

  private logResend({ pipe }: Worker, messages: number, reason: string): void {
    this.warn('warn', 'NNG-RESEND', { queue: this.queueName, peer: pipe.remote, messages, reason });
  }
}
