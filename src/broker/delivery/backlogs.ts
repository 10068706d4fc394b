// Retained messages still to be sent to a session's new subscriptions. They are pulled one at a time, in slices, at the
// client's pace, so that even 100,000 neither stall the event loop nor fill memory. Used by outbox.ts.
import type { Message } from '../../mqtt/message.ts';
import type { Backlog, Target } from './delivery.ts';
import type { StateFirst, StatePlace } from './state-first.ts';

/** Messages sent before yielding. */
const SLICE = 256;
/** A search step that finds nothing counts as this many messages. */
const SEARCH = 32;

/** Memory of one backlog: its search state, target and map entry. */
const BACKLOG_BYTES = 900;

export class Backlogs {
  readonly order: StateFirst;
  /**
   * By filter, in subscription order. Resubscribing sends all messages again, so it replaces the filter's earlier
   * backlog.
   */
  private readonly list = new Map<string, Backlog>();
  private scheduled = false;
  /** The first backlog, while it awaits a verdict and blocks the others. */
  private waiting: Backlog | null = null;
  private readonly later: (go: () => void) => void;
  private readonly pump: () => void;
  private readonly weigh: (bytes: number) => void;

  /** `later` schedules the next call to `pump`; `weigh` reports changes in memory use. */
  constructor(later: (go: () => void) => void, pump: () => void, weigh: (bytes: number) => void, order: StateFirst) {
    this.order = order;
    this.later = later;
    this.pump = pump;
    this.weigh = weigh;
  }

  get empty(): boolean {
    return this.list.size === 0;
  }

  /** Nothing is pending or scheduled. */
  get idle(): boolean {
    return this.empty && !this.scheduled;
  }

  add(backlog: Backlog, place: StatePlace): void {
    this.drop(backlog.filter);
    this.order.begin(backlog.filter, place);
    this.list.set(backlog.filter, backlog);
    this.weigh(BACKLOG_BYTES);
  }

  /** Discards a filter's backlog. Returns true if it had one. */
  drop(filter: string, only?: Backlog): boolean {
    const backlog = this.list.get(filter);
    if (backlog === undefined || backlog !== (only ?? backlog)) return false;
    if (backlog === this.waiting) this.waiting = null;
    this.list.delete(filter);
    this.order.end(filter);
    this.weigh(-BACKLOG_BYTES);
    return true;
  }

  /** The connection has ended, so no SUBACK will follow. */
  detach(): void {
    this.order.giveUp();
    for (const { filter, unanswered } of this.list.values()) if (unanswered === true) this.drop(filter);
  }

  private first(): Backlog | undefined {
    for (const backlog of this.list.values()) return backlog;
    return undefined;
  }

  clear(): void {
    this.weigh(-BACKLOG_BYTES * this.list.size);
    this.list.clear();
    this.order.giveUp();
    this.waiting = null;
  }

  /** Passes messages to `deliver` while they are due, yielding after each slice. */
  send(isDue: (target: Target) => boolean, deliver: (message: Message, target: Target) => void): void {
    // Already scheduled: new subscriptions must not earn this session extra turns.
    if (this.scheduled) return;
    let left = SLICE;
    for (let backlog = this.first(); backlog !== undefined; backlog = this.first()) {
      if (this.waiting !== null || backlog.unanswered === true || !isDue(backlog.target)) return;
      if (left <= 0) {
        this.continueLater();
        return;
      }
      const message = backlog.next();
      if (message instanceof Promise) {
        this.wait(backlog, message);
        return;
      }
      left -= message === undefined ? SEARCH : 1;
      if (message === null && !this.order.mayEnd) return;
      if (message === null) this.drop(backlog.filter);
      else if (message !== undefined) deliver(this.order.inPlaceOf(message), backlog.target);
    }
  }

  private wait(backlog: Backlog, verdict: Promise<void>): void {
    this.waiting = backlog;
    const known = (): void => {
      // The session may have ended or restarted meanwhile.
      if (this.waiting !== backlog) return;
      this.waiting = null;
      this.pump();
    };
    // Skip the message if the check failed.
    verdict.then(known, known);
  }

  private continueLater(): void {
    if (this.scheduled) return;
    this.scheduled = true;
    this.later(() => {
      this.scheduled = false;
      this.pump();
    });
  }
}
