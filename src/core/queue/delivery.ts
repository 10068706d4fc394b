// What the dispatcher and a sender say to each other. A sender is a DispatchTarget: it gets deliveries, and answers
// each with one of the dispatcher's reports.
import type { Entry } from './queue.ts';

/**
 * rejected: the receiver objects to the message. failed: it has answered with an error of its own. busy: it asks for
 * the message to be sent later. closed: it has closed the connection on it. silent: it has not answered in time.
 */
export type DeliveryFailure = 'rejected' | 'failed' | 'busy' | 'closed' | 'silent';

/** Whether a failure costs a connection or a timeout, and so holds up other messages. */
export function isCostly(failure: DeliveryFailure | null): boolean {
  return failure === 'closed' || failure === 'silent';
}

export interface FailureHints {
  /** After its attempts the message becomes a dead letter even if there is no other message to try. */
  readonly certain?: boolean;
  /** With `certain`: the message has waited long enough for a witness, so newer messages do not put that off. */
  readonly overdue?: boolean;
  /** The receiver is known to take other messages, so the breaker stays closed until the attempts are used up. */
  readonly up?: boolean;
  /** The reason names a feature of the message. If that is still unproven when another passes, no attempt follows. */
  readonly explained?: boolean;
}

export interface DispatchTarget {
  /**
   * Whether send() can take this entry now. If not, call pump() when that may have changed.
   * @param together the most messages that may share its request or connection, itself included
   */
  accepts(entry: Entry, together: number): boolean;
  /** Sends the entry just accepted; one report must follow, possibly at once. Returns false if it cannot after all. */
  send(delivery: Delivery, together: number): boolean;
  /** Forgets all that is in flight: no report may follow. */
  cancel(): void;
  /** Messages with the same key are sent one after the other; null = it has none. */
  keyOf?(entry: Entry): string | null;
  /** A message keeps its key while it is deferred, so that not even a probe overtakes it. */
  readonly strictOrder?: boolean;
  /** After the answer `busy`, no later message with the key is sent first (retry/places.ts). */
  readonly keepsOrderWhenBusy?: boolean;
  /** The receiver rejects whole topics, so a message on another topic should not wait behind those that it rejects. */
  readonly refusesByTopic?: boolean;
  /** For a sender of batches: whether the entry fits into a batch that has not left yet. */
  joins?(entry: Entry, together: number): boolean;
  /** Whether the entry has a size or a feature that the receiver has not taken yet, and may close the connection on. */
  isUnproven?(entry: Entry): boolean;
  /** In place of the default attempts for `closed` and `silent`; Infinity = no limit. */
  readonly attempts?: number;
  /** Why it holds messages back itself; null = it does not. */
  readonly problem?: string | null;
  /** Called when nothing more can be sent for now. */
  pumped?(): void;
  /** A message has left the queue, whether it was delivered or dropped. */
  left?(entry: Entry): void;
  /** Called before a message that has failed becomes a dead letter. */
  givenUp?(delivery: Delivery): void;
  /** Called once for a message on which the receiver stays busy while it takes others. */
  deferred?(delivery: Delivery): void;
  /** The receiver has stopped taking messages for this reason, or takes them again (null). */
  paused?(reason: string | null): void;
}

/** The failures of a message. */
export interface DeliveryHistory {
  /** The last one, and when it happened in the dispatcher's steps. */
  readonly failure: DeliveryFailure | null;
  readonly reason: string;
  readonly explained: boolean;
  readonly step: number;
  /** When the first one happened. */
  readonly firstStep: number;
  /** Failures other than busy, and the busy answers since the last of them. */
  readonly failures: number;
  readonly busyAnswers: number;
  readonly strikes: number;
  /** Its attempts are used up, but the receiver may have been overloaded at the last one. */
  readonly condemned: boolean;
  /** With a strike: the monotonic time of its next attempt. */
  readonly dueMs: number;
}

export const UNTRIED: DeliveryHistory = {
  failure: null,
  reason: '',
  explained: false,
  step: 0,
  firstStep: Number.POSITIVE_INFINITY,
  failures: 0,
  busyAnswers: 0,
  strikes: 0,
  condemned: false,
  dueMs: 0,
};

/** A message in memory, from its first attempt until it leaves the queue. Senders only read it. */
export class Delivery {
  readonly entry: Entry;
  readonly key: string | null;
  /** queued: back in the queue's line. behind: it waits for its key. The last two are parked in the queue. */
  state: 'queued' | 'sent' | 'behind' | 'deferred' = 'queued';
  history = UNTRIED;
  /** When its latest request began. Steps count requests and failures, and so tell which came first. */
  step = 0;
  /** The most messages that may share its fate, after a failure that was shared. */
  together = Number.POSITIVE_INFINITY;
  /** Failures that it has shared with other messages. */
  losses = 0;
  /** Whether the later messages with its key wait for it, and why; see retry/places.ts. */
  place: 'none' | 'reserved' | 'refused' | 'set aside' = 'none';

  constructor(entry: Entry, key: string | null) {
    this.entry = entry;
    this.key = key;
  }

  get priority(): number {
    return this.entry.priority;
  }

  get sequence(): number {
    return this.entry.sequence;
  }
}
