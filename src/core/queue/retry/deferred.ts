// The deferred queue, as in Postfix: the messages that have failed and wait for another attempt. A receiver may refuse
// a whole backlog, so only a few of them stay in memory. The others are *shelved*: they are only in the store, and
// memory keeps one record for each run of neighbours that have the same history.
import type { Delivery, DeliveryHistory } from '../delivery.ts';
import type { Entry, Queue, ShelvedRun } from '../queue.ts';
import { type QueuePosition, rankIn, removeFrom } from '../sorted.ts';

/** A run of deferred messages that are only in the store. They share one history. */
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

/** Messages with this many strikes or more share one list. Their pauses are equally long, so it stays in order. */
const MOST_STRIKES = 40;

export class DeferredQueue {
  /** The number of shelved runs. Each takes a little memory. */
  shelvedRuns = 0;
  private readonly queue: Queue;
  private readonly revive: (entry: Entry, history: DeliveryHistory) => Delivery;
  /**
   * One list for each number of strikes. The list without strikes is in the order of the queue. The others are in the
   * order in which their messages are due, since all messages of a list have the same pause.
   */
  private levels: DeferredItem[][] = [[]];

  /** @param revive turns an entry that was read back from the store into a deferred delivery */
  constructor(queue: Queue, revive: (entry: Entry, history: DeliveryHistory) => Delivery) {
    this.queue = queue;
    this.revive = revive;
  }

  /** The messages without a strike, oldest first. Their failures may have been the receiver's fault. */
  get undecided(): readonly DeferredItem[] {
    return this.level(0);
  }

  /** For each number of strikes, the message that is due first. Fewer strikes come first. */
  *struck(): Iterable<DeferredItem> {
    for (let strikes = 1; strikes < this.levels.length; strikes++) {
      const [first] = this.level(strikes);
      if (first !== undefined) yield first;
    }
  }

  /**
   * Adds a delivery whose entry is parked in the queue. With `shelve`, the entry leaves memory. Only its history is
   * kept, and load() makes a new delivery from that.
   */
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

  /**
   * Returns the item if it is in memory. For a shelved run, it returns null and starts to read the first messages. When
   * they have arrived, the queue calls readable(), which makes the dispatcher look again.
   */
  load(item: DeferredItem): Delivery | null {
    if (!(item instanceof Shelved)) return item;
    const { levels } = this;
    const level = this.level(item.history.strikes);
    this.queue.unshelve(item.run, (entries) => {
      // clear() was called during the read, so these messages belong back in line.
      if (levels !== this.levels) return this.queue.unpark(entries);
      const emptied = item.run.count === 0 ? 1 : 0;
      level.splice(level.indexOf(item), emptied, ...entries.map((entry) => this.revive(entry, item.history)));
      this.shelvedRuns -= emptied;
    });
    return null;
  }

  /** Empties the deferred queue. Shelved messages go back in line here. The caller must put back those in memory. */
  clear(): void {
    this.levels = [[]];
    this.shelvedRuns = 0;
    this.queue.lineUpShelved();
  }

  private level(strikes: number): DeferredItem[] {
    const level = (this.levels[Math.min(strikes, MOST_STRIKES)] ??= []);
    // A run may have become empty, because the queue takes shelved messages back to expire or to evict them.
    for (; level[0] instanceof Shelved && level[0].run.count === 0; this.shelvedRuns--) level.shift();
    return level;
  }
}

/**
 * Whether two messages may share a run. A run is retried when its last message is due, so it takes only messages that
 * are due in the same second. Otherwise a steady stream of failures would postpone it for ever.
 */
function isAlike(a: DeliveryHistory, b: DeliveryHistory): boolean {
  const sameSecond = Math.floor(a.dueMs / 1000) === Math.floor(b.dueMs / 1000);
  const sameVerdict = a.explained === b.explained && a.condemned === b.condemned;
  return sameSecond && sameVerdict && a.failure === b.failure && a.failures === b.failures;
}
