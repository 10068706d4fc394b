// How much a queue may hold, and what gives way when it is full: the new message, the oldest, or its publisher's time.
import { Fifo } from '../base/collections/fifo.ts';
import type { Hold } from '../mqtt/message.ts';
import type { QueueContents } from './contents.ts';
import type { Lane } from './lane.ts';
import type { Entry, QueueBound, QueueLimits } from './queue.ts';

/** A queue may be this many times as large as the free part of the store, so it always leaves room for the others. */
const SHARE = 7;
/** The last of the free part is shared out sparingly: room is freed a block at a time, and only after a commit. */
const RESERVE_BYTES = 256 * 1024;
/** Once the sessions have used their common share, each may still take this part of the rest, for a short absence. */
const POOLED_PART = 1 / 256;
/** What the entries of a message's other receivers take in the store, beside the message and its retained copy. */
const COPIES_BYTES = 4096;
/** A blocking queue refuses messages this far above its limit, since publishers may have many in flight. */
const BLOCKED_BYTES = 256 * 1024 * 1024;
/** With more parked entries than this, an eviction takes the first for the oldest. */
const MOST_COMPARED = 4096;
/** How much a queue may grow during a disk fault, so that a slow receiver leaves memory for the others. */
const PASS_THROUGH_BYTES = 8 * 1024 * 1024;
/** The memory of such an entry and of its waiting acknowledgement, beyond its size. */
const PASS_THROUGH_ENTRY_BYTES = 512;

/** The size that a queue may have now. */
function shareOf(freeBytes: number): number {
  return Math.max(SHARE * (freeBytes - RESERVE_BYTES), freeBytes / 2);
}

export class QueueCapacity {
  limits: QueueLimits;
  /** An empty queue takes one message above its byte limit, which then leaves the whole limit to those behind it. */
  oversized: { readonly lane: Lane; readonly sequence: number; readonly size: number } | null = null;
  /** While old entries have to make room: the bytes to get down to. Otherwise -1. */
  evictTo = -1;
  /** The highest priority that gives way for that. */
  private evictUpTo = 0;
  /** The queue's weight when it last took a message without a disk fault, or the lowest since. */
  private soundWeight = 0;
  /** Acknowledgements that wait for room. */
  private blocked: Fifo<Hold> | null = null;
  private readonly queue: QueueContents;

  constructor(queue: QueueContents, limits: QueueLimits) {
    this.queue = queue;
    this.limits = limits;
  }

  noteGrowth(diskFails: boolean): void {
    this.soundWeight = diskFails ? Math.min(this.soundWeight, this.weight) : this.weight;
  }

  block(hold: Hold): void {
    hold.add();
    (this.blocked ??= new Fifo()).push(hold);
  }

  get accepting(): boolean {
    const { store } = this.queue;
    if (store === null) return true;
    if (store.accepting) return !this.pastShare || this.atShare() !== 'refuse';
    return store.canPassThrough === true && this.queue.online && this.weight - this.soundWeight < PASS_THROUGH_BYTES;
  }

  /** `accepting`, unless only this message has ended that: its other receivers may have stored it a moment ago. */
  admits(messageBytes: number): boolean {
    if (this.accepting) return true;
    const { store, deadLetters } = this.queue;
    if (store?.accepting !== true) return false;
    return this.laneBytes <= shareOf(store.freeBytes + (deadLetters?.bytes ?? 0) + 2 * messageBytes + COPIES_BYTES);
  }

  get blocking(): boolean {
    return this.blocked !== null && this.blocked.length > 0;
  }

  get roomBytes(): number {
    const { maxCount } = this.limits;
    const { usedCount, usedBytes } = this;
    const counted = maxCount > 0 && usedCount > 0 ? ((maxCount - usedCount) * usedBytes) / usedCount : Infinity;
    const shared = (this.share - this.laneBytes) / (SHARE + 1);
    return Math.max(0, Math.min(this.maxBytes - usedBytes, counted, shared));
  }

  get fullBy(): QueueBound | null {
    const { usedCount, usedBytes, limits } = this;
    if (usedCount === 0) return null;
    const average = usedBytes / usedCount;
    if (this.exceedsPool(average)) return 'share';
    if (limits.maxCount > 0 && usedCount >= limits.maxCount) return 'count';
    if (usedBytes + average > this.maxBytes) return 'size';
    return this.laneBytes + average > this.share && !this.queue.diskFails ? 'share' : null;
  }

  releasePublishers(): void {
    const { blocked } = this;
    this.blocked = null;
    for (const hold of blocked ?? []) hold.done();
  }

  private get maxBytes(): number {
    const { maxBytes } = this.limits;
    return maxBytes > 0
      ? maxBytes
      : this.queue.store === null
        ? this.queue.parts.memoryBytes(this.queue)
        : Number.POSITIVE_INFINITY;
  }

  get usedCount(): number {
    return (this.limits.withTaken ? this.queue.depth : this.queue.length - this.underWay) - this.queue.backlogLength;
  }

  private get usedBytes(): number {
    const laneBytes = this.laneBytes - (this.oversized?.size ?? 0);
    if (this.limits.withTaken) return laneBytes + this.queue.takenBytes;
    const length = this.queue.length - this.queue.backlogLength;
    // The sizes of entries in the store are not known one by one.
    return length === 0 ? 0 : laneBytes - (laneBytes * this.underWay) / length;
  }

  /** The size of the waiting entries outside the backlog. */
  private get laneBytes(): number {
    return this.queue.bytes - this.queue.backlogBytes;
  }

  /** Waiting entries that were in flight before a restart or a reconnect: for the limits they still are. */
  private get underWay(): number {
    let count = 0;
    for (let i = 0; i < this.queue.lanes.length; i++) {
      const { spilledSent, returned } = this.queue.lanes[i];
      count += spilledSent + (returned.peek()?.state === 'queued' ? 0 : returned.length);
    }
    return count;
  }

  /** The size that its waiting entries may have now. The room of its dead letters counts as free. */
  private get share(): number {
    const { store, deadLetters } = this.queue;
    return store === null ? Number.POSITIVE_INFINITY : shareOf(store.freeBytes + (deadLetters?.bytes ?? 0));
  }

  /** What happens at its share now, for a message of this size. */
  atShare(size = 0): QueueLimits['atShare'] {
    return this.givesWay(size) ? 'overflow' : this.limits.atShare;
  }

  /** An absent session drops only for the sake of others that hold more. They may have stored this message already. */
  private givesWay(size: number): boolean {
    const { online, depthBytes, parts } = this.queue;
    return this.limits.isPooled === true && !online && parts.stored.sessions.bytes - depthBytes > depthBytes + size;
  }

  /** Each of countless sessions may stay within its limits, and still they could fill the store. */
  private exceedsPool(size: number, shares = 1): boolean {
    const { store, diskFails, parts } = this.queue;
    if (store === null || diskFails || !this.givesWay(size)) return false;
    if (this.laneBytes + size <= (store.freeBytes - RESERVE_BYTES) * POOLED_PART) return false;
    // A message for many sessions counts for each of them, but is stored once.
    const { sessions, named } = parts.stored;
    const bytes = Math.min(sessions.bytes, (store.usedBytes ?? Number.POSITIVE_INFINITY) - named.bytes);
    return bytes + size > shares * shareOf(store.freeBytes);
  }

  private get weight(): number {
    return (
      this.laneBytes + this.queue.takenBytes + (this.queue.depth - this.queue.backlogLength) * PASS_THROUGH_ENTRY_BYTES
    );
  }

  /** A disk that another program has filled leaves no share, but that must not cost a queue its messages. */
  private get pastShare(): boolean {
    return this.laneBytes > 0 && this.laneBytes > this.share && !this.queue.diskFails;
  }

  /** At the share, the oldest dead letters give up twice what a new entry takes, as in planEviction(). */
  displaceDeadLetters(dead: QueueContents, size: number): void {
    const { store } = this.queue;
    if (store === null || dead.length === 0 || this.laneBytes + dead.bytes + size <= shareOf(store.freeBytes)) return;
    if (this.queue.diskFails) return;
    dead.capacity.evictTo = Math.max(0, (dead.capacity.evictTo >= 0 ? dead.capacity.evictTo : dead.bytes) - 2 * size);
    dead.capacity.evict();
  }

  isOversized(size: number): boolean {
    const { maxBytes, overflow } = this.limits;
    // A queue that blocks takes it anyway, and makes its publisher wait.
    return size > maxBytes && maxBytes > 0 && overflow !== 'block' && this.queue.setup.dead !== true;
  }

  /** The store does not know which entry is the oversized one, and one that was taken may come back. */
  noteOversized(lane: Lane, entry: Entry | undefined): void {
    if (entry !== undefined && this.isOversized(entry.size))
      this.oversized ??= { lane, sequence: entry.sequence, size: entry.size };
  }

  forgetOversized(lane: Lane, { sequence }: Entry): void {
    if (this.oversized?.sequence === sequence && this.oversized.lane === lane) this.oversized = null;
  }

  /** Whether there is no room for one more message of this size. */
  isFull(size: number): boolean {
    if (this.exceeds(1, size, this.maxBytes)) return true;
    return this.atShare(size) === 'overflow' && (this.pastShare || this.exceedsPool(size));
  }

  /** Whether the limits would be exceeded with `count` more messages of `bytes` in all. */
  private exceeds(count: number, bytes: number, maxBytes: number): boolean {
    const { maxCount } = this.limits;
    return (maxCount > 0 && this.usedCount + count > maxCount) || this.usedBytes + bytes > maxBytes;
  }

  overflowFor(priority: number, size: number, hold: Hold | null): QueueLimits['overflow'] | 'refuse' {
    const { overflow } = this.limits;
    if (overflow === 'block' && hold !== null)
      return this.usedBytes > this.maxBytes + BLOCKED_BYTES || this.pastShare ? 'refuse' : 'block';
    // Evicting reads the store, and with hundreds of sessions that can fall behind.
    if (size > this.maxBytes || this.exceedsPool(size, size > this.laneBytes ? 1 : 2)) return 'drop_newest';
    const highest = overflow === 'drop_oldest' ? priority : priority - 1;
    return this.queue.lanes.some((other) => other.priority <= highest && other.evictable)
      ? 'drop_oldest'
      : 'drop_newest';
  }

  /**
   * Past its share, a queue gives up twice what it takes. Merely keeping its size would let the store fill up as other
   * queues grow, or as its own messages come to take more room on disk.
   */
  planEviction({ priority }: Lane, size: number): void {
    const planned = this.evictTo >= 0;
    const shrinks = (this.pastShare || this.exceedsPool(size)) && !this.exceeds(1, size, this.maxBytes);
    if (shrinks) this.evictTo = Math.max(size, (planned ? this.evictTo : this.usedBytes) - size);
    else if (!planned) this.evictTo = this.pastShare ? Math.min(this.maxBytes, this.usedBytes) : this.maxBytes;
    this.evictUpTo = shrinks ? Math.max(priority, planned ? this.evictUpTo : 0) : Number.POSITIVE_INFINITY;
  }

  /** Drops the oldest entries of the lowest priority until the limits hold; continues in loaded() if it must read. */
  evict(): void {
    for (let i = this.queue.lanes.length - 1; i >= 0 && this.exceeds(0, 0, this.evictTo); ) {
      const lane = this.queue.lanes[i];
      if (lane.priority > this.evictUpTo) break;
      const parked = lane.parked > 0 ? this.oldestParked(lane) : undefined;
      const returned = lane.returned.peek();
      const shelved = lane.shelf?.oldest;
      const isOlder = (entry?: Entry): boolean =>
        entry?.state === 'queued' && entry.sequence < (shelved?.sequence ?? 0);
      if (shelved !== undefined && ![parked, returned, lane.head.peek()].some(isOlder)) {
        lane.unshelve(shelved);
        return;
      }
      if (returned?.state === 'queued' && (parked === undefined || returned.sequence < parked.sequence))
        this.queue.dropFront(lane, lane.returned, 'evicted');
      else if (parked !== undefined && parked.sequence < lane.freshSequence) this.queue.drop(lane, parked, 'evicted');
      else if (lane.head.length > 0) this.queue.dropFront(lane, lane.head, 'evicted');
      else if (lane.spilled > 0) {
        lane.load(this.usedBytes - this.evictTo);
        return;
      } else i--;
    }
    this.evictTo = -1;
  }

  /** Entries are parked in order, except for probes and for those that were shelved in between. */
  private oldestParked(lane: Lane): Entry | undefined {
    let oldest: Entry | undefined;
    for (const entry of this.queue.parkedIn(lane)) {
      if (oldest === undefined || entry.sequence < oldest.sequence) oldest = entry;
      if (lane.parked > MOST_COMPARED) break;
    }
    return oldest;
  }

  /** Releases a publisher for each message that has left, and all of them once the limits hold. */
  unblock(count: number): void {
    const { blocked } = this;
    if (blocked === null) return;
    if (this.limits.overflow !== 'block' || !this.exceeds(0, 0, this.maxBytes)) this.releasePublishers();
    else for (let left = count; left > 0; left--) blocked.shift()?.done();
  }
}
