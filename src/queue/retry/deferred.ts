// The deferred queue, as in Postfix: the messages that have failed and wait for another attempt. A few are in memory.
// The others are shelved in the store, where neighbours with the same history share one record.
import type { Delivery, DeliveryHistory } from '../delivery.ts';
import type { Entry, Queue, ShelvedRun } from '../queue.ts';
import { type QueuePosition, rankIn, removeFrom } from '../sorted.ts';

class Shelved {
  readonly run: ShelvedRun;
  readonly priority: number;
  history: DeliveryHistory;

  constructor(run: ShelvedRun, history: DeliveryHistory) {
    this.run = run;
    this.priority = run.priority;
    this.history = history;
  }

  get sequence(): number {
    return this.run.sequence;
  }
}

export type DeferredItem = Delivery | Shelved;

/** The position of the last message of an item. */
export function lastOf(item: DeferredItem): QueuePosition {
  return item instanceof Shelved ? { priority: item.priority, sequence: item.sequence + item.run.count - 1 } : item;
}

/** From this many strikes on, all pauses are equally long. */
const MOST_STRIKES = 40;

export class DeferredQueue {
  /** The records of shelved messages. */
  shelvedRuns = 0;
  private readonly queue: Queue;
  private readonly revive: (entry: Entry, history: DeliveryHistory) => Delivery;
  /** By strikes. Messages without any are in the order of the queue, the others in the order in which they are due. */
  private levels: DeferredItem[][] = [[]];

  /** @param revive makes a deferred delivery of an entry that was read back from the store */
  constructor(queue: Queue, revive: (entry: Entry, history: DeliveryHistory) => Delivery) {
    this.queue = queue;
    this.revive = revive;
  }

  /** The messages whose failure may have been the receiver's fault. */
  get undecided(): readonly DeferredItem[] {
    return this.level(0);
  }

  /** The first of the messages with one strike, of those with two, and so on. */
  *struck(): Iterable<DeferredItem> {
    for (let strikes = 1; strikes < this.levels.length; strikes++) {
      const [first] = this.level(strikes);
      if (first !== undefined) yield first;
    }
  }

  /** Adds a parked delivery. If `shelve` is set, its entry leaves memory and the delivery ends. */
  add(delivery: Delivery, shelve: boolean): void {
    const { history, entry } = delivery;
    const level = this.level(history.strikes);
    const at = history.strikes === 0 ? rankIn(level, delivery) : level.length;
    if (!shelve) {
      level.splice(at, 0, delivery);
      return;
    }
    const before = level[at - 1];
    const like = before instanceof Shelved && isAlike(before.history, history) ? before : null;
    const run = this.queue.shelve(entry, like?.run ?? null);
    if (run === like?.run) like.history = history;
    else {
      level.splice(at, 0, new Shelved(run, history));
      this.shelvedRuns++;
    }
  }

  remove(delivery: Delivery): void {
    removeFrom(this.level(delivery.history.strikes), delivery);
  }

  /** Returns the item if it is in memory. Otherwise its first page is read, and the queue's readable() follows. */
  load(item: DeferredItem): Delivery | null {
    if (!(item instanceof Shelved)) return item;
    const { levels } = this;
    const level = this.level(item.history.strikes);
    this.queue.unshelve(item.run, (entries) => {
      if (levels !== this.levels) return this.queue.unpark(entries);
      const emptied = item.run.count === 0 ? 1 : 0;
      level.splice(level.indexOf(item), emptied, ...entries.map((entry) => this.revive(entry, item.history)));
      this.shelvedRuns -= emptied;
    });
    return null;
  }

  /** Forgets all. The shelved messages go back in line; the caller returns the others. */
  clear(): void {
    this.levels = [[]];
    this.shelvedRuns = 0;
    this.queue.lineUpShelved();
  }

  private level(strikes: number): DeferredItem[] {
    const level = (this.levels[Math.min(strikes, MOST_STRIKES)] ??= []);
    // The queue takes shelved entries back when they are to expire or to make room.
    for (; level[0] instanceof Shelved && level[0].run.count === 0; this.shelvedRuns--) level.shift();
    return level;
  }
}

/** A run is due with its last message, so it must not grow for long. */
function isAlike(a: DeliveryHistory, b: DeliveryHistory): boolean {
  const sameSecond = Math.floor(a.dueMs / 1000) === Math.floor(b.dueMs / 1000);
  const sameVerdict = a.explained === b.explained && a.condemned === b.condemned;
  return sameSecond && sameVerdict && a.failure === b.failure && a.failures === b.failures;
}
