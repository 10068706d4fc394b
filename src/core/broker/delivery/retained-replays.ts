// Retained messages still to be sent to a session's new subscriptions. They are pulled one at a time, in slices, at the
// client's pace, so that even 100,000 neither stall the event loop nor fill memory. Used by outbox.ts.
import type { Message } from '../../mqtt/message.ts';
import type { RetainedReplay, Target } from './delivery.ts';
import type { ReplayPlace, RetainedFirst } from './retained-first.ts';

/** Messages sent before yielding. */
const SLICE = 256;
/** A search step that finds nothing counts as this many messages. */
const SEARCH = 32;

/** Memory of one replay: its search state, target and map entry. */
const REPLAY_BYTES = 900;

export class RetainedReplays {
  readonly order: RetainedFirst;
  /**
   * By filter, in subscription order. Resubscribing sends all messages again, so it replaces the filter's earlier
   * replay.
   */
  private readonly list = new Map<string, RetainedReplay>();
  private scheduled = false;
  /** The first replay, while it awaits a verdict and blocks the others. */
  private waiting: RetainedReplay | null = null;
  private readonly later: (go: () => void) => void;
  private readonly pump: () => void;
  private readonly weigh: (bytes: number) => void;

  /** `later` schedules the next call to `pump`; `weigh` reports changes in memory use. */
  constructor(later: (go: () => void) => void, pump: () => void, weigh: (bytes: number) => void, order: RetainedFirst) {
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

  add(replay: RetainedReplay, place: ReplayPlace): void {
    this.drop(replay.filter);
    this.order.begin(replay.filter, place);
    this.list.set(replay.filter, replay);
    this.weigh(REPLAY_BYTES);
  }

  /** Discards a filter's replay. Returns true if it had one. */
  drop(filter: string, only?: RetainedReplay): boolean {
    const replay = this.list.get(filter);
    if (replay === undefined || replay !== (only ?? replay)) return false;
    if (replay === this.waiting) this.waiting = null;
    this.list.delete(filter);
    this.order.end(filter);
    this.weigh(-REPLAY_BYTES);
    return true;
  }

  /** The connection has ended, so no SUBACK will follow. */
  detach(): void {
    this.order.giveUp();
    for (const { filter, unanswered } of this.list.values()) if (unanswered === true) this.drop(filter);
  }

  private first(): RetainedReplay | undefined {
    for (const replay of this.list.values()) return replay;
    return undefined;
  }

  clear(): void {
    this.weigh(-REPLAY_BYTES * this.list.size);
    this.list.clear();
    this.order.giveUp();
    this.waiting = null;
  }

  /** Passes messages to `deliver` while they are due, yielding after each slice. */
  send(isDue: (target: Target) => boolean, deliver: (message: Message, target: Target) => void): void {
    // Already scheduled: new subscriptions must not earn this session extra slices.
    if (this.scheduled) return;
    let left = SLICE;
    for (let replay = this.first(); replay !== undefined; replay = this.first()) {
      if (this.waiting !== null || replay.unanswered === true || !isDue(replay.target)) return;
      if (left <= 0) {
        this.continueLater();
        return;
      }
      const message = replay.next();
      if (message instanceof Promise) {
        this.wait(replay, message);
        return;
      }
      left -= message === undefined ? SEARCH : 1;
      if (message === null && !this.order.mayEnd) return;
      if (message === null) this.drop(replay.filter);
      else if (message !== undefined) deliver(this.order.inPlaceOf(message), replay.target);
    }
  }

  private wait(replay: RetainedReplay, verdict: Promise<void>): void {
    this.waiting = replay;
    const known = (): void => {
      // The session may have ended or restarted meanwhile.
      if (this.waiting !== replay) return;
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
