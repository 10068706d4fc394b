// Where each message is that the dispatcher has taken from its queue: in flight, behind its key, deferred, or back in
// line. Every move is made here, so that the queue, the deferred queue and the order of keys always agree.
import { Delivery, type DispatchTarget } from '../delivery.ts';
import type { Entry, Queue } from '../queue.ts';
import { type DeferredItem, DeferredQueue, lastOf } from './deferred.ts';
import { KeyOrder } from './key-order.ts';

/** Deferred messages beyond this size leave memory. */
const DEFERRED_BYTES = 1024 * 1024;
/** The cursor stops when the messages that it has passed take this much memory, a shelved run counting as shown. */
const PARKED = { count: 32, bytes: 16 * 1024 * 1024, runBytes: 160 } as const;

export class DeliveryTracker {
  readonly deferred: DeferredQueue;
  readonly keys = new KeyOrder();
  private readonly queue: Queue;
  private readonly target: DispatchTarget;
  private readonly moved: (delivery: Delivery) => void;
  private readonly byEntry = new Map<Entry, Delivery>();
  /** The memory of the parked deliveries. */
  private readonly bytes = { behind: 0, deferred: 0 };
  private behindCount = 0;

  /** @param moved called whenever a delivery changes its state */
  constructor(queue: Queue, target: DispatchTarget, moved: (delivery: Delivery) => void) {
    this.queue = queue;
    this.target = target;
    this.moved = moved;
    this.deferred = new DeferredQueue(queue, (entry, history) => {
      const delivery = this.of(entry);
      delivery.history = history;
      return this.setState(delivery, 'deferred');
    });
  }

  get strict(): boolean {
    return this.target.strictOrder === true;
  }

  get anyDeferred(): boolean {
    return this.bytes.deferred + this.deferred.shelvedRuns > 0;
  }

  /** Whether the messages that wait for their keys take memory that the cursor needs for reading ahead. */
  get congested(): boolean {
    return this.bytes.behind > DEFERRED_BYTES;
  }

  /** Whether more than `count` messages are untried, in flight, or have failed without a strike. */
  hasWaiting(count: number): boolean {
    const { queue, deferred } = this;
    let open = queue.inLine + queue.taken + this.behindCount;
    for (const item of deferred.undecided.slice(0, count + 1)) open += lastOf(item).sequence - item.sequence + 1;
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

  /** The next entry in line; null if there is none, or too much is parked to pass it. */
  atCursor(): Entry | 'reading' | null {
    const { bytes, queue } = this;
    const entry = queue.peek();
    const parkedBytes = bytes.behind + bytes.deferred + this.deferred.shelvedRuns * PARKED.runBytes;
    if (entry === null) return queue.inLine > 0 ? 'reading' : null;
    const crowded = parkedBytes >= PARKED.bytes && queue.durable && queue.length - queue.inLine >= PARKED.count;
    return crowded && !this.byEntry.has(entry) ? null : entry;
  }

  /** Whether another message has the key of a deferred one. */
  isBehind(item: DeferredItem): boolean {
    return item instanceof Delivery && item.key !== null && this.keys.blocks(item.key, item.entry, 0);
  }

  /** Whether no message with the key of this entry has been taken. */
  isFirstOfKey(entry: Entry): boolean {
    return !this.keys.has(this.target.keyOf?.(entry) ?? '');
  }

  /** Takes the entry at the cursor, or a parked one. */
  take(entry: Entry): Delivery {
    if (entry.parked) this.queue.takeParked(entry);
    else this.queue.take();
    return this.of(entry);
  }

  /** @param key set if later messages with its key must wait for it */
  markSent(delivery: Delivery, step: number, key: string | null = null): Delivery {
    this.setState(delivery, 'sent').step = step;
    if (key !== null) this.keys.hold(key, delivery);
    return delivery;
  }

  /** Parks the entry at the cursor until its key is free. Returns false for a deferred one, which waits where it is. */
  waitForKey(entry: Entry, key: string): boolean {
    if (entry.parked) return false;
    this.keys.wait(key, this.setState(this.take(entry), 'behind'));
    this.queue.park(entry);
    return true;
  }

  /** Parks a taken delivery. @param needed it is likely to be a probe soon, so it is worth more memory */
  defer(delivery: Delivery, needed: boolean): void {
    const { entry, key } = delivery;
    const fits = this.bytes.deferred < (needed ? PARKED.bytes / 2 : DEFERRED_BYTES);
    const shelve = !fits && entry.stored && entry.state === 'queued' && !this.strict;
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
    if (state === 'deferred') this.deferred.clear();
    this.lineUp(this.inState(state));
  }

  /** The message has left the queue. */
  remove(delivery: Delivery): void {
    this.byEntry.delete(delivery.entry);
    this.releaseKey(this.setState(delivery, 'queued'));
  }

  private releaseKey(delivery: Delivery): void {
    const { key } = delivery;
    const follower = key !== null && this.keys.leave(key, delivery) ? this.keys.next(key) : undefined;
    if (follower !== undefined) this.lineUp([follower]);
  }

  private setState(delivery: Delivery, state: Delivery['state']): Delivery {
    const { key, entry, state: before } = delivery;
    if (before === 'deferred') this.deferred.remove(delivery);
    if (key !== null && (before === 'behind' || !this.strict)) this.keys.leave(key, delivery);
    if (before === 'behind' || before === 'deferred') this.bytes[before] -= entry.message.bytes;
    if (state === 'behind' || state === 'deferred') this.bytes[state] += entry.message.bytes;
    this.behindCount += Number(state === 'behind') - Number(before === 'behind');
    this.moved(delivery);
    delivery.state = state;
    return delivery;
  }
}
