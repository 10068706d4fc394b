// Journal events waiting for their batch, and per-session bookkeeping (Slot). All kinds share one class, so the code
// that handles them stays monomorphic.
import type { Hold, Message } from '../../mqtt/message.ts';
import type { SparseSession, StateRow, StoredMessage, StoredSubscription, StoredWill } from '../store.ts';

export const SESSION_PUT = 1;
export const SESSION_DELETE = 2;
export const SUBSCRIPTION_PUT = 3;
export const SUBSCRIPTION_DELETE = 4;
/** Only in frames: the message that the following QUEUED events refer to. */
export const MESSAGE = 5;
export const QUEUED = 6;
export const STATE = 7;
export const DONE = 8;
export const INBOUND_PUT = 9;
export const INBOUND_DELETE = 10;
export const RETAINED_PUT = 11;
export const RETAINED_DELETE = 12;
export const WILL_PUT = 13;
export const WILL_DELETE = 14;
export const DONE_RANGE = 17;
/** The slot is a queue of this name from now on, and no session. */
export const QUEUE_NAME = 18;
/** Never in frames, where the row of a table is a subscription. */
export const ROW = 19;

/** QueuedState as a number. */
export const WAITING = 0;
export const SENT = 1;
export const RECEIVED = 2;

/** An event's place: in the open log, in an in-flight batch, or finished (committed or elided). */
export const OPEN = 0;
export const POSTED = 1;
export const GONE = 2;

export interface RowChange {
  readonly key: string;
  /** null = it is deleted. */
  readonly row: StateRow | null;
}

export type Body =
  SparseSession | StoredSubscription | RowChange | StoredMessage | Message | StoredWill | string | number | null;

export class Event {
  readonly kind: number;
  /** Session or queue it belongs to; null for retained messages. */
  readonly slot: Slot | null;
  /** Position in the queue; the packet id of an INBOUND event. */
  readonly sequence: number;
  body: Body;
  state = WAITING;
  packetId = 0;
  place = OPEN;
  /** Its batch was reopened but may be on disk: a writer can die between committing and replying. */
  inDoubt = false;
  /** QUEUED: the previous receiver has the same message, whose bytes are counted there. */
  repeats = false;
  /** A deletion of messages that were queued elsewhere: it must not be committed before them. */
  handsOver = false;
  /** Id of the group it must be committed with; 0 = none (log.ts). */
  group = 0;
  /** It must be committed with the event before it. */
  joined = false;
  /** Waits for this one message to be durable or done. */
  hold: Hold | null = null;
  /** No barrier waits for it: a removal, a new queue's name, a row of a table, or a retained value of QoS 0. */
  unawaited = false;
  /** QUEUED: its receiver is connected, and so may be done with it before it has to be written. */
  online = false;
  /** QUEUED: how long it may stay unwritten, counted from `bornMs`, the end of its turn of the event loop. */
  waitMs = 0;
  bornMs = -1;

  constructor(kind: number, slot: Slot | null, sequence: number, body: Body) {
    this.kind = kind;
    this.slot = slot;
    this.sequence = sequence;
    this.body = body;
  }
}

/** A publisher that waits gives a quick receiver this long to acknowledge, which is faster than most commits. */
export const QUICK_MS = 8;
/** After this many late acknowledgements in a row, a receiver no longer counts as quick. */
export const PATIENCE = 32;

/** A session or a queue in the journal: its row id and uncommitted events. */
export class Slot {
  readonly id: number;
  name: string;
  /** Consecutive messages that were not acknowledged within QUICK_MS. */
  misses: number;
  /** Serial of the latest batch that writes its messages. */
  mark = 0;
  /** Set once any event was sent to the writer; before that there is nothing to delete. */
  written = false;
  /** The latest removal of a written message. Until it is committed, a crash repeats that message. */
  removal: Event | null = null;
  /** QUEUED events, ascending by sequence; those before `head` are GONE. */
  private readonly pending: Event[] = [];
  private head = 0;
  private trimAt = 64;
  /** STATE events of committed messages by sequence. */
  readonly states = new Map<number, Event>();

  constructor(id: number, name: string, misses: number) {
    this.id = id;
    this.name = name;
    this.misses = misses;
  }

  push(event: Event): void {
    const pending = this.pending;
    if (pending.length >= this.trimAt) this.trim();
    pending.push(event);
  }

  private trim(): void {
    const pending = this.pending;
    let kept = 0;
    for (let i = this.head; i < pending.length; i++) if (pending[i].place !== GONE) pending[kept++] = pending[i];
    pending.length = kept;
    this.head = 0;
    this.trimAt = Math.max(64, kept * 2);
  }

  /** The first event that is not GONE, or null. Amortised O(1). */
  first(): Event | null {
    const pending = this.pending;
    while (this.head < pending.length) {
      const event = pending[this.head];
      if (event.place !== GONE) return event;
      this.head++;
    }
    pending.length = 0;
    this.head = 0;
    return null;
  }

  /** The uncommitted event with this sequence, or null. O(1) in order, otherwise O(log n). */
  find(sequence: number): Event | null {
    const first = this.first();
    if (first === null || first.sequence === sequence) return first;
    if (sequence < first.sequence) return null;
    const event = this.pending[this.search(sequence)];
    return event?.sequence === sequence && event.place !== GONE ? event : null;
  }

  /** The uncommitted events from a sequence on, in order. */
  *open(from = 0): Iterable<Event> {
    const { pending } = this;
    for (let i = this.search(from); i < pending.length; i++) if (pending[i].place !== GONE) yield pending[i];
  }

  /** The index of the first event with at least this sequence. */
  private search(sequence: number): number {
    let low = this.head;
    let high = this.pending.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (this.pending[middle].sequence < sequence) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

/** Releases the hold waiting for this message. */
export function release(event: Event): void {
  const hold = event.hold;
  if (hold === null) return;
  event.hold = null;
  hold.done(0);
}

/** Memory of a QUEUED event and its entry, without the message. */
const EVENT_BYTES = 288;

/** An event's contribution to the pending byte count. */
export function sizeOf(event: Event): number {
  switch (event.kind) {
    case QUEUED:
      return EVENT_BYTES + (event.repeats ? 0 : (event.body as StoredMessage).message.bytes);
    case RETAINED_PUT:
      return (event.body as Message).bytes;
    default:
      return 0;
  }
}
