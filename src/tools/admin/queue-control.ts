// Queues as REST and console see and operate them. Part of the seam admin.ts; implemented by gateway/queues.ts.
import type { Entry, Queue } from '../../core/queue/queue.ts';

/** unclaimed: its receiver is missing from the configuration. full: at a limit, or at its share of the store. */
export type QueueState = 'online' | 'offline' | 'full' | 'unclaimed';

export interface QueueView {
  readonly state: QueueState;
  /** The key that gives a full queue more room; otherwise null. */
  readonly key: string | null;
  /** The key that gives its backlog more room, if there is one. */
  readonly backlogKey: string | null;
  /** Its receiver is connected, but takes no message. `state` calls that offline. */
  readonly paused: boolean;
  /** Why no message leaves, if that is known. */
  readonly problem: string | null;
  readonly oldestAgeMs: number;
  /** Bytes a second; null if not known yet. */
  readonly growth: number | null;
  /** null = not at this rate. */
  readonly fullInMs: number | null;
  readonly emptyInMs: number | null;
  readonly backlogFullInMs: number | null;
  /** The queue that its messages or dead letters are being moved to. */
  readonly movingTo: string | null;
}

/** `running`: it goes on in the background. Otherwise those `left` did not fit, came later, or cannot be retried. */
export interface QueueMove {
  readonly moved: number;
  readonly left: number;
  readonly running: boolean;
  /** Those of `left` that a table's rule could not read; absent if there are none. */
  readonly unreadable?: number;
}

/** Actions return a text that says why they are refused. */
export interface QueueControl {
  /** Those of bridges and the webhook by name, then those of sessions that hold messages. */
  list(): Iterable<Queue>;
  /** The queues that have dead letters, by name. Does not walk the sessions, which have none. */
  withDeadLetters(): Queue[];
  find(name: string): Queue | null;
  view(queue: Queue): QueueView;
  /** The id that a worker gets as {job_id}, or a table as job_id; "" if the message has none. */
  jobIdOf(entry: Entry): string;
  /** Drops the waiting messages or the dead letters; resolves to their number. */
  purge(queue: Queue, dead: boolean): Promise<number>;
  /** Puts the dead letters at the end of their queue. */
  retry(queue: Queue): Promise<QueueMove | string>;
  /** Hands the waiting messages over to another bridge. */
  move(queue: Queue, target: Queue): Promise<QueueMove | string>;
  /** Deletes an unclaimed queue; returns the number of its messages and dead letters. */
  remove(queue: Queue): number | string;
}
