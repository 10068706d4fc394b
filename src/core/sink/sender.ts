// The sender of a sink, as far as all have it in common: messages wait until a batch is full or its interval is over,
// and a stop sends them at once. A subclass answers each delivery with a report to `dispatcher` (queue/delivery.ts),
// such as delivered() or unavailable().
import { type Clock, type Timer, within } from '../base/clock.ts';
import type { Delivery, DispatchTarget } from '../queue/delivery.ts';
import { Dispatcher } from '../queue/dispatcher.ts';
import type { Entry, Queue } from '../queue/queue.ts';

/** A larger message is sent alone. */
export const BATCH_BYTES = 1024 * 1024;

export interface BatchLimits {
  readonly size: number;
  /** The longest that a message waits for its batch to fill. */
  readonly intervalMs: number;
}

export abstract class SinkSender implements DispatchTarget {
  protected readonly queue: Queue;
  protected readonly clock: Clock;
  protected readonly dispatcher: Dispatcher;
  /** draining: messages do not wait for the interval. finishing: nothing further is sent. */
  protected state: 'new' | 'running' | 'draining' | 'finishing' = 'new';
  /** Messages have waited for the interval, or for the receiver. */
  protected isOverdue = true;
  /** Call when nothing is being sent, and nothing more can be. */
  protected onIdle: (() => void) | null = null;
  private readonly limits: BatchLimits;
  private filling: Timer | null = null;
  /** When `filling` ends. */
  private dueMs = 0;

  constructor(queue: Queue, clock: Clock, limits: BatchLimits) {
    this.queue = queue;
    this.clock = clock;
    this.limits = limits;
    this.dispatcher = new Dispatcher(queue, this, clock);
  }

  abstract accepts(entry: Entry, together: number): boolean;
  abstract send(delivery: Delivery, together: number): boolean;
  abstract cancel(): void;
  /** Call when the queue has more. */
  abstract readable(): void;

  start(): void {
    this.state = 'running';
    this.queue.online = true;
    this.dispatcher.start();
  }

  /** Sends what is queued until the deadline, unless the receiver is away. */
  async drain(deadlineMs: number): Promise<void> {
    if (this.state !== 'running' || deadlineMs <= 0) return;
    this.state = 'draining';
    const idle = new Promise<void>((resolve) => {
      this.onIdle = resolve;
    });
    this.dispatcher.pump();
    await within(this.clock, deadlineMs, idle);
  }

  /** Waits for what is being sent until the deadline, and leaves all else in the queue. */
  stop(deadlineMs: number): Promise<void> {
    this.state = 'finishing';
    this.filling?.cancel();
    return this.finish(deadlineMs);
  }

  /** The rest of stop(). It has to stop the dispatcher. */
  protected abstract finish(deadlineMs: number): Promise<void>;

  protected get isDue(): boolean {
    const { length, bytes } = this.queue;
    return this.isOverdue || this.state === 'draining' || length >= this.limits.size || bytes >= BATCH_BYTES;
  }

  /** For the batch that begins now. */
  protected get intervalMs(): number {
    return this.limits.intervalMs;
  }

  protected awaitInterval(): void {
    if (!this.isOverdue && this.filling === null) this.sendWithin(this.intervalMs);
  }

  /** Ends the interval within this time. */
  protected sendWithin(ms: number): void {
    const dueMs = this.clock.mono() + ms;
    if (this.isOverdue || this.state !== 'running' || (this.filling !== null && this.dueMs <= dueMs)) return;
    this.filling?.cancel();
    this.dueMs = dueMs;
    this.filling = this.clock.after(ms, () => {
      this.filling = null;
      this.isOverdue = true;
      this.dispatcher.pump();
    });
  }
}
