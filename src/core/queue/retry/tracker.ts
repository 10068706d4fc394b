// Where each message is that the dispatcher has taken from its queue: in flight, behind its key, deferred, or back in
// line. The queue, the deferred queue and the order of keys each have a record of such a message. Every move is made
// here, so that the three always agree.
//
// A message that is deferred, or waits behind its key, is *parked*: the queue counts it as waiting, but the cursor has
// passed it. If those that wait behind a busy key would stop the cursor, they are shelved, and stay in the key's line.
import type { Clock } from '../../base/clock.ts';
import { Delivery, type DispatchTarget, UNTRIED } from '../delivery.ts';
import type { Entry, Queue, ShelvedRun } from '../queue.ts';
import { precedes, type QueuePosition } from '../sorted.ts';
import { type DeferredItem, DeferredQueue, lastOf } from './deferred.ts';
import { KeyOrder, type KeyWaiter } from './key-order.ts';
import { Places } from './places.ts';

/** Once the deferred messages take this much memory, further ones are shelved in the store. */
const DEFERRED_BYTES = 1024 * 1024;
/**
 * The cursor of a stored queue stops once at least `count` parked messages take `bytes` of memory. Otherwise it could
 * read the whole store into memory. A shelved run counts as `runBytes`.
 */
const PARKED = { count: 32, bytes: 16 * 1024 * 1024, runBytes: 160 } as const;

export class DeliveryTracker {
  readonly deferred: DeferredQueue;
  readonly keys = new KeyOrder();
  readonly places: Places;
  private readonly queue: Queue;
  private readonly target: DispatchTarget;
  private readonly moved: (delivery: Delivery) => void;
  private readonly byEntry = new Map<Entry, Delivery>();
  /** The memory that the parked messages take, by their state. */
  private readonly bytes = { behind: 0, deferred: 0 };
  private behindCount = 0;
  /** The shelved runs that wait behind a key, each with its key, and those of them whose turn has come. */
  private readonly runs = new Map<ShelvedRun, string>();
  private readonly dueRuns = new Map<ShelvedRun, string>();
  /** The latest message that was shelved behind a key. */
  private lastShelved: QueuePosition | null = null;

  /** @param moved called whenever a delivery changes its state */
  constructor(queue: Queue, target: DispatchTarget, clock: Clock, moved: (delivery: Delivery) => void) {
    this.queue = queue;
    this.target = target;
    this.moved = moved;
    this.places = new Places(clock);
    this.deferred = new DeferredQueue(queue, (entry, history) => {
      const delivery = this.of(entry);
      delivery.history = history;
      // A message that has drawn "busy" is shelved only once it is set aside, and must not get its place back.
      if (history.failure === 'busy' && this.keepsOrderWhenBusy) delivery.place = 'set aside';
      return this.setState(delivery, 'deferred');
    });
  }

  get strict(): boolean {
    return this.target.strictOrder === true;
  }

  get keepsOrderWhenBusy(): boolean {
    return this.target.keepsOrderWhenBusy === true;
  }

  get anyDeferred(): boolean {
    return this.bytes.deferred + this.deferred.shelvedRuns > 0;
  }

  /** Whether the messages that wait for their keys are using up the memory that the cursor needs to read ahead. */
  get congested(): boolean {
    return this.bytes.behind > DEFERRED_BYTES;
  }

  /** Whether the parked messages take so much memory that no new one may be started. */
  private get crowded(): boolean {
    const { bytes, queue } = this;
    const runBytes = (this.deferred.shelvedRuns + this.runs.size) * PARKED.runBytes;
    const isFull = bytes.behind + bytes.deferred + runBytes >= PARKED.bytes;
    return isFull && queue.durable && queue.length - queue.inLine >= PARKED.count;
  }

  /** Whether more than `count` messages are untried, in flight, or have failed without a strike. */
  hasWaiting(count: number): boolean {
    const { queue, deferred } = this;
    let open = queue.inLine + queue.taken + this.behindCount;
    for (const item of deferred.undecided.slice(0, count + 1)) open += lastOf(item).sequence - item.sequence + 1;
    for (const run of this.runs.keys()) {
      if (open > count) break;
      open += run.count;
    }
    return open > count;
  }

  all(): Iterable<Delivery> {
    return this.byEntry.values();
  }

  inState(state: Delivery['state']): Delivery[] {
    return [...this.all()].filter((delivery) => delivery.state === state);
  }

  find(entry: Entry): Delivery | undefined {
    return this.byEntry.get(entry);
  }

  /** The delivery of an entry, which is created if there is none. */
  of(entry: Entry): Delivery {
    let delivery = this.byEntry.get(entry);
    if (delivery === undefined) {
      delivery = new Delivery(entry, this.target.keyOf?.(entry) ?? null);
      this.byEntry.set(entry, delivery);
    }
    return delivery;
  }

  /**
   * The next entry in line, or 'reading' while it is read from the store. Returns null if there is none, and also if
   * the parked messages take so much memory that no new one may be started.
   */
  atCursor(): Entry | 'reading' | null {
    const { queue, lastShelved } = this;
    this.readDueRuns();
    const entry = queue.peek();
    if (entry === null) return queue.inLine > 0 ? 'reading' : null;
    if (!this.crowded || this.byEntry.has(entry)) return entry;
    // To expire or evict a shelved message, the queue puts a page of them back in line. Those are not new.
    return lastShelved === null || precedes(lastShelved, entry) ? null : entry;
  }

  /**
   * If the cursor would stop, shelves the messages that wait behind a key for which the receiver is busy. They may wait
   * for long, and the other keys must not wait with them.
   * @param paced keys that are busy even while none of their messages has a place
   */
  makeRoom(paced: Iterable<string>): void {
    if (!this.keepsOrderWhenBusy || !this.crowded) return;
    for (const keys of [paced, this.places.keys()]) for (const key of keys) this.shelveBehind(key);
  }

  /** Whether a deferred message has to wait for its key. */
  isBehind(item: DeferredItem): boolean {
    return item instanceof Delivery && item.key !== null && this.keys.blocks(item.key, item.entry, 0);
  }

  /** Whether no message holds the key of this entry or waits for it, so that sending the entry would overtake none. */
  isFirstOfKey(entry: Entry): boolean {
    const key = this.target.keyOf?.(entry) ?? '';
    return !this.keys.has(key) && !this.places.has(key);
  }

  /** Takes the entry at the cursor, or a parked one. */
  take(entry: Entry): Delivery {
    if (entry.parked) this.queue.takeParked(entry);
    else this.queue.take();
    return this.of(entry);
  }

  /** @param key if given, the message holds this key, and later messages with it wait */
  markSent(delivery: Delivery, step: number, key: string | null = null): Delivery {
    this.setState(delivery, 'sent').step = step;
    if (key !== null) this.keys.hold(key, delivery);
    return delivery;
  }

  /**
   * Parks an entry until its key is free, and returns true, since the dispatcher can move on. A deferred entry stays
   * where it is while the key is held, and the result is false. Otherwise no answer is due that would end its wait:
   * the key's line is waiting for a message with a place, whose retry the entry would hold up for good.
   */
  waitForKey(entry: Entry, key: string): boolean {
    if (entry.parked && this.keys.isHeld(key)) return false;
    this.keys.wait(key, this.setState(this.take(entry), 'behind'));
    this.queue.park(entry);
    return true;
  }

  /**
   * Makes the entry at the cursor, or a deferred one, wait if an earlier message with its key keeps its place. Returns
   * whether it does.
   */
  waitForPlace(entry: Entry): boolean {
    const key = this.keepsOrderWhenBusy ? (this.target.keyOf?.(entry) ?? null) : null;
    if (key === null || !this.places.blocks(key, entry)) return false;
    this.keys.wait(key, this.setState(this.take(entry), 'behind'));
    this.queue.park(entry);
    return true;
  }

  /**
   * Parks a taken message in the deferred queue, and shelves it if memory is short. In strict order it keeps its key,
   * so that nothing overtakes it. Otherwise the next message with that key may go, and can become its witness.
   * @param needed it is likely to be a probe soon, so more memory may be used to keep it at hand
   */
  defer(delivery: Delivery, needed: boolean): void {
    const { entry, key } = delivery;
    const fits = this.bytes.deferred < (needed ? PARKED.bytes / 2 : DEFERRED_BYTES);
    const hasPlace = this.strict || delivery.place === 'reserved' || delivery.place === 'refused';
    const shelve = !fits && entry.stored && entry.state === 'queued' && !hasPlace;
    this.queue.park(entry);
    this.setState(delivery, shelve ? 'queued' : 'deferred');
    this.deferred.add(delivery, shelve);
    if (shelve) this.byEntry.delete(entry);
    if (this.strict && key !== null) this.keys.hold(key, delivery);
    else this.releaseKey(delivery);
  }

  /** Returns taken deliveries to the queue's line. */
  putBack(deliveries: readonly Delivery[]): void {
    this.queue.putBack(deliveries.map((delivery) => this.setState(delivery, 'queued').entry));
  }

  /** Returns parked deliveries to the queue's line. */
  lineUp(deliveries: readonly Delivery[]): void {
    this.queue.unpark(deliveries.map((delivery) => this.setState(delivery, 'queued').entry));
  }

  lineUpAll(state: 'behind' | 'deferred'): void {
    if (state === 'deferred') {
      // The queue lines up all shelved runs at once, those behind a key too. The rest of their lines goes with them.
      this.deferred.clear();
      if (this.runs.size > 0) this.lineUpAll('behind');
      for (const [run, key] of this.runs) this.forgetRun(run, key);
      this.lastShelved = null;
    }
    this.lineUp(this.inState(state));
  }

  /** The message has left the queue. */
  remove(delivery: Delivery): void {
    this.byEntry.delete(delivery.entry);
    this.places.remove(delivery);
    this.releaseKey(this.setState(delivery, 'queued'));
  }

  private releaseKey(delivery: Delivery): void {
    const { key } = delivery;
    if (key !== null && this.keys.leave(key, delivery)) this.callNext(key);
  }

  /** Returns the first message that waits for a key to the queue's line, or has it read if it is shelved. */
  private callNext(key: string): void {
    const next = this.keys.waiting(key).at(0);
    if (next instanceof Delivery) this.lineUp([next]);
    else if (next !== undefined) this.dueRuns.set(next, key);
  }

  /** Shelves the end of a key's line. The first message stays, since it is looked at whenever the key is released. */
  private shelveBehind(key: string): void {
    const waiting = this.keys.waiting(key);
    let from = waiting.length;
    while (from > 1 && isShelvable(waiting[from - 1])) from--;
    if (from === waiting.length) return;
    const deliveries = waiting.slice(from).filter(isShelvable);
    this.keys.cut(key, from);
    let run: ShelvedRun | null = null;
    for (const delivery of deliveries) {
      const { entry, priority, sequence } = this.book(delivery, 'queued');
      this.byEntry.delete(entry);
      run = this.queue.shelve(entry, run);
      if (!this.runs.has(run)) this.keys.wait(key, run);
      this.runs.set(run, key);
      if (this.lastShelved === null || precedes(this.lastShelved, entry)) this.lastShelved = { priority, sequence };
    }
  }

  /** The queue reads one run at a time. Each read ends in readable(), which brings the dispatcher here again. */
  private readDueRuns(): void {
    for (const [run, key] of this.dueRuns) {
      if (run.count > 0) {
        this.queue.unshelve(run, (entries) => this.revive(run, key, entries));
        return;
      }
      this.revive(run, key, []);
    }
  }

  /** The first entries of a run have been read, or the queue has emptied it. */
  private revive(run: ShelvedRun, key: string, entries: readonly Entry[]): void {
    if (!this.runs.has(run)) {
      // All runs were lined up during the read.
      this.queue.unpark(entries);
      return;
    }
    this.dueRuns.delete(run);
    if (run.count === 0) this.forgetRun(run, key);
    for (const entry of entries) this.keys.wait(key, this.setState(this.of(entry), 'behind'));
    this.callNext(key);
  }

  private forgetRun(run: ShelvedRun, key: string): void {
    this.runs.delete(run);
    this.dueRuns.delete(run);
    this.keys.removeRun(key, run);
  }

  private setState(delivery: Delivery, state: Delivery['state']): Delivery {
    const { key, state: before } = delivery;
    if (before === 'deferred') this.deferred.remove(delivery);
    if (key !== null && (before === 'behind' || !this.strict)) this.keys.leave(key, delivery);
    return this.book(delivery, state);
  }

  /** Changes the state of a message that has left the list for its old one. */
  private book(delivery: Delivery, state: Delivery['state']): Delivery {
    const { entry, state: before } = delivery;
    if (before === 'behind' || before === 'deferred') this.bytes[before] -= entry.message.bytes;
    if (state === 'behind' || state === 'deferred') this.bytes[state] += entry.message.bytes;
    this.behindCount += Number(state === 'behind') - Number(before === 'behind');
    this.moved(delivery);
    delivery.state = state;
    return delivery;
  }
}

/** Whether the store has all that is known of a waiting message. */
function isShelvable(waiter: KeyWaiter): waiter is Delivery {
  if (!(waiter instanceof Delivery)) return false;
  return (
    waiter.entry.stored && waiter.entry.state === 'queued' && waiter.history === UNTRIED && waiter.place === 'none'
  );
}
