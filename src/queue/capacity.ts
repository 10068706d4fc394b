// How much a queue may hold, and what gives way when it is full: the new message, the oldest, or its publisher's time.
//
// Three bounds apply, and the first that is reached counts:
//   limits  The count and the size that the user has configured. Without them, headroom.ts says how much fits.
//   share   All queues use one store, so each may take only a part of it, its *share*. That is a multiple of the room
//           that is still free, so it shrinks as the store fills. One dead receiver can never take all of the store.
//   pool    The sessions of absent clients also have one share together. Each of them may be small, but thousands of
//           abandoned ones would otherwise fill the store.
// Source: docs/concepts/queues.md.
import { Fifo } from '../base/collections/fifo.ts';
import type { Hold } from '../mqtt/message.ts';
import type { QueueContents } from './contents.ts';
import { Headroom } from './headroom.ts';
import type { Lane } from './lane.ts';
import type { Entry, QueueBound, QueueLimits } from './queue.ts';

/** A queue may be this many times as large as the free room in the store. So a single queue takes at most 7/8 of it. */
const SHARE = 7;
/**
 * Shares shrink faster once the free room comes near this size. A queue that drops messages frees room only a block at
 * a time, and only after a commit. Without a reserve, the store would be full before that has happened.
 */
const RESERVE_BYTES = 256 * 1024;
/**
 * Even when the pool is used up, a session may keep messages up to this part of the free room. That is enough for a
 * short absence, so a client that reconnects does not pay for the abandoned sessions.
 */
const POOLED_PART = 1 / 256;
/** An allowance for the entries that a message's other receivers have in the store. See admits(). */
const COPIES_BYTES = 4096;
/**
 * A full queue with `overflow = block` still takes messages, and only withholds their acknowledgements. A publisher may
 * have many in flight, so the queue grows beyond its limit. This far beyond it, messages are refused.
 */
const BLOCKED_BYTES = 256 * 1024 * 1024;
/** With more parked entries than this, an eviction does not search for the oldest, and just takes the first. */
const MOST_COMPARED = 4096;
/**
 * While the disk fails, messages pass through memory. A queue may grow by this much in that time, so that one slow
 * receiver does not use up the memory of the others.
 */
const PASS_THROUGH_BYTES = 8 * 1024 * 1024;
/** The memory that such a message takes beyond its own size, for its entry and its waiting acknowledgement. */
const PASS_THROUGH_ENTRY_BYTES = 512;

/** The size that a queue may have while the store has this much free room. */
function shareOf(freeBytes: number): number {
  return Math.max(SHARE * (freeBytes - RESERVE_BYTES), freeBytes / 2);
}

export class QueueCapacity {
  limits: QueueLimits;
  /**
   * A message that is larger than the whole byte limit could never be queued. So an empty queue takes one such message,
   * and does not count it. Otherwise every message behind it would find the queue full.
   */
  oversized: { readonly lane: Lane; readonly sequence: number; readonly size: number } | null = null;
  /** While old entries are being dropped to make room, the size to get down to. Otherwise -1. */
  evictTo = -1;
  /** Made when the queue first outgrows its assured room. */
  headroom: Headroom | null = null;
  /** The highest priority whose entries may be dropped for that. */
  private evictUpTo = 0;
  /**
   * The `weight` from which growth during a disk fault is measured: the last one before the fault, or the lowest since.
   */
  private soundWeight = 0;
  /** The acknowledgements that are withheld until there is room. */
  private blocked: Fifo<Hold> | null = null;
  private readonly queue: QueueContents;

  constructor(queue: QueueContents, limits: QueueLimits) {
    this.queue = queue;
    this.limits = limits;
  }

  noteGrowth(diskFails: boolean): void {
    this.soundWeight = diskFails ? Math.min(this.soundWeight, this.weight) : this.weight;
  }

  /** A message of this size is about to be added, or turned away. */
  noteDemand(size: number): void {
    if (this.outgrows(size) !== null) (this.headroom ??= new Headroom(this.queue)).noteGrowth();
  }

  block(hold: Hold): void {
    hold.add();
    (this.blocked ??= new Fifo()).push(hold);
  }

  /**
   * Whether the store can take a message for this queue. While the disk fails, that is so only if the receiver is
   * connected, so that the message can pass through memory.
   */
  get accepting(): boolean {
    const { store } = this.queue;
    if (store === null) return true;
    if (store.accepting) return !this.pastShare || this.atShare() !== 'refuse' || this.dropsAnyway;
    return store.canPassThrough === true && this.queue.online && this.weight - this.soundWeight < PASS_THROUGH_BYTES;
  }

  /** At its own limit, `drop_newest` does not store the message, so a refusal would save nothing. */
  private get dropsAnyway(): boolean {
    if (this.limits.overflow !== 'drop_newest') return false;
    if (this.outgrows(this.usedBytes / this.usedCount) !== null) return true;
    if (this.queue.consumer?.makesRoom?.() === true) return false;
    return this.fullBy === 'count' || this.fullBy === 'size';
  }

  /**
   * Like `accepting`, for a message that has been let in. Its other receivers may have stored it a moment ago, which
   * has shrunk our share. That room is added back here. Otherwise the publisher would be refused although some
   * receivers have the message, and they would get it twice.
   */
  admits(messageBytes: number): boolean {
    if (this.accepting) return true;
    const { store, deadLetters } = this.queue;
    if (store?.accepting !== true) return false;
    return this.laneBytes <= shareOf(store.freeBytes + (deadLetters?.bytes ?? 0) + 2 * messageBytes + COPIES_BYTES);
  }

  get blocking(): boolean {
    return this.blocked !== null && this.blocked.length > 0;
  }

  /** How many bytes can be added before a limit or the share is reached. Each added byte also shrinks the share. */
  get roomBytes(): number {
    const { maxCount, assured } = this.limits;
    const shared = (this.share - this.laneBytes) / (SHARE + 1);
    const spare =
      assured === undefined ? Infinity : Math.max(this.roomWithin(assured.count, assured.bytes), this.headroomBytes);
    return Math.max(0, Math.min(this.roomWithin(maxCount || Infinity, this.maxBytes), spare, shared));
  }

  private roomWithin(count: number, bytes: number): number {
    const { usedCount, usedBytes } = this;
    return Math.min(bytes - usedBytes, usedCount > 0 ? ((count - usedCount) * usedBytes) / usedCount : Infinity);
  }

  /** The part of its assured room that one more message of this size would exceed; null if none. */
  private outgrows(size: number): 'count' | 'size' | null {
    const { assured } = this.limits;
    if (assured === undefined || this.queue.depth === 0) return null;
    const { usedCount } = this;
    if (usedCount >= assured.count) return 'count';
    return usedCount > 0 && this.usedBytes + size > assured.bytes ? 'size' : null;
  }

  private get headroomBytes(): number {
    return (this.headroom ?? new Headroom(this.queue)).bytesLeft;
  }

  /** Whether a message of this size fits neither the assured room nor the headroom. */
  lacksHeadroom(size: number): boolean {
    return this.outgrows(size) !== null && this.headroomBytes < size;
  }

  /** Which bound leaves no room for a message of average size; null if there is room. */
  get fullBy(): QueueBound | null {
    const { usedCount, usedBytes, limits } = this;
    if (usedCount === 0) return null;
    const average = usedBytes / usedCount;
    if (this.exceedsPool(average)) return 'share';
    if (limits.maxCount > 0 && usedCount >= limits.maxCount) return 'count';
    if (usedBytes + average > this.maxBytes) return 'size';
    if (this.lacksHeadroom(average)) {
      // A receiver that is gone or hangs harms only itself. One that works and has used its share needs a larger store.
      const isAtShare = this.queue.online && (this.headroom?.inShare ?? Infinity) < average;
      return isAtShare ? 'share' : this.outgrows(average);
    }
    return this.laneBytes + average > this.share && !this.queue.diskFails ? 'share' : null;
  }

  releasePublishers(): void {
    const { blocked } = this;
    this.blocked = null;
    for (const hold of blocked ?? []) hold.done();
  }

  /** The limit on the size. A queue in memory has one unless its headroom stops its growth. */
  private get maxBytes(): number {
    const { maxBytes, assured } = this.limits;
    if (maxBytes > 0) return maxBytes;
    const isBounded = this.queue.store !== null || Number.isFinite(assured?.bytes);
    return isBounded ? Number.POSITIVE_INFINITY : this.queue.parts.memoryBytes(this.queue);
  }

  get usedCount(): number {
    return (this.limits.withTaken ? this.queue.depth : this.queue.length - this.underWay) - this.queue.backlogLength;
  }

  private get usedBytes(): number {
    const laneBytes = this.laneBytes - (this.oversized?.size ?? 0);
    if (this.limits.withTaken) return laneBytes + this.queue.takenBytes;
    const length = this.queue.length - this.queue.backlogLength;
    // The sizes of single entries in the store are not known, so those that are under way count with the average.
    return length === 0 ? 0 : laneBytes - (laneBytes * this.underWay) / length;
  }

  /** The size of the waiting entries outside the backlog. */
  private get laneBytes(): number {
    return this.queue.bytes - this.queue.backlogBytes;
  }

  /**
   * The entries that were in flight before a restart or a reconnect, and now wait to be sent again. They did not count
   * towards the limits then, and do not now. Otherwise a reconnect could make a queue overflow.
   */
  private get underWay(): number {
    let count = 0;
    for (let i = 0; i < this.queue.lanes.length; i++) {
      const { spilledSent, returned } = this.queue.lanes[i];
      count += spilledSent + (returned.peek()?.state === 'queued' ? 0 : returned.length);
    }
    return count;
  }

  /** The size that the waiting entries may have now. Dead letters give way to them, so their room counts as free. */
  private get share(): number {
    const { store, deadLetters } = this.queue;
    return store === null ? Number.POSITIVE_INFINITY : shareOf(store.freeBytes + (deadLetters?.bytes ?? 0));
  }

  /** What happens to a message of this size if the queue has used its share: `overflow` applies, or it is refused. */
  atShare(size = 0): QueueLimits['atShare'] {
    return this.givesWay(size) || this.outgrows(size) !== null ? 'overflow' : this.limits.atShare;
  }

  /**
   * Whether this is an absent session that must drop messages for the sake of the pool. That is so only while the other
   * sessions together hold more than it does. A session that fills the store alone refuses its publishers instead, and
   * loses nothing. The others may have stored this very message already, so its `size` does not count for them.
   */
  private givesWay(size: number): boolean {
    const { online, depthBytes, parts } = this.queue;
    return this.limits.isPooled === true && !online && parts.stored.sessions.bytes - depthBytes > depthBytes + size;
  }

  /** Whether a message of this size would take the sessions beyond their pool, or beyond `shares` times the pool. */
  private exceedsPool(size: number, shares = 1): boolean {
    const { store, diskFails, parts } = this.queue;
    if (store === null || diskFails || !this.givesWay(size)) return false;
    if (this.laneBytes + size <= (store.freeBytes - RESERVE_BYTES) * POOLED_PART) return false;
    return this.queue.onDisk(parts.stored.sessions.bytes) + size > shares * shareOf(store.freeBytes);
  }

  /** The memory that the queue would take if none of it could be written. */
  private get weight(): number {
    return (
      this.laneBytes + this.queue.takenBytes + (this.queue.depth - this.queue.backlogLength) * PASS_THROUGH_ENTRY_BYTES
    );
  }

  /**
   * Whether the queue is larger than its share. That never applies while the disk is full or fails. If another program
   * fills the disk, every share falls to zero, and the queues would drop messages that are safely stored.
   */
  private get pastShare(): boolean {
    return this.laneBytes > 0 && this.laneBytes > this.share && !this.queue.diskFails;
  }

  /**
   * Drops the oldest dead letters if they and the waiting entries together exceed the share. They give up twice the
   * size of the new entry, for the reason given at planEviction().
   */
  displaceDeadLetters(dead: QueueContents, size: number): void {
    const { store } = this.queue;
    if (store === null || dead.length === 0 || this.laneBytes + dead.bytes + size <= shareOf(store.freeBytes)) return;
    if (this.queue.diskFails) return;
    dead.capacity.evictTo = Math.max(0, (dead.capacity.evictTo >= 0 ? dead.capacity.evictTo : dead.bytes) - 2 * size);
    dead.capacity.evict();
  }

  isOversized(size: number): boolean {
    const { maxBytes, overflow } = this.limits;
    // A queue that blocks needs no exception: it takes the message anyway, and makes its publisher wait.
    return size > maxBytes && maxBytes > 0 && overflow !== 'block' && this.queue.setup.dead !== true;
  }

  /**
   * Call it when an entry returns to the front of the queue, from the store or from its receiver. If that is the
   * oversized one, it must be recognized again, because neither keeps that mark.
   */
  noteOversized(lane: Lane, entry: Entry | undefined): void {
    if (entry !== undefined && this.isOversized(entry.size))
      this.oversized ??= { lane, sequence: entry.sequence, size: entry.size };
  }

  forgetOversized(lane: Lane, { sequence }: Entry): void {
    if (this.oversized?.sequence === sequence && this.oversized.lane === lane) this.oversized = null;
  }

  /** Whether there is no room for one more message of this size. */
  isFull(size: number): boolean {
    if (this.exceeds(1, size, this.maxBytes) || this.lacksHeadroom(size)) return true;
    return this.atShare(size) === 'overflow' && (this.pastShare || this.exceedsPool(size));
  }

  /** Whether the limits would be exceeded with `count` more messages of `bytes` in all. */
  private exceeds(count: number, bytes: number, maxBytes: number): boolean {
    const { maxCount } = this.limits;
    return (maxCount > 0 && this.usedCount + count > maxCount) || this.usedBytes + bytes > maxBytes;
  }

  /**
   * What to do with a new message while the queue is full. It may displace entries of a lower priority, and with
   * `drop_oldest` also those of its own. If there are none, the new message is dropped.
   * @param hold its publisher's acknowledgement; null if nobody can be made to wait
   */
  overflowFor(priority: number, size: number, hold: Hold | null): QueueLimits['overflow'] | 'refuse' {
    const { overflow } = this.limits;
    if (overflow === 'block' && hold !== null)
      return this.usedBytes > this.maxBytes + BLOCKED_BYTES || this.pastShare ? 'refuse' : 'block';
    // Dropping old entries means reading the store, and with hundreds of sessions that may not keep up. So once the
    // sessions hold twice their pool, the new message is dropped instead.
    if (size > this.maxBytes || this.exceedsPool(size, size > this.laneBytes ? 1 : 2)) return 'drop_newest';
    const highest = overflow === 'drop_oldest' ? priority : priority - 1;
    return this.queue.lanes.some((other) => other.priority <= highest && other.evictable)
      ? 'drop_oldest'
      : 'drop_newest';
  }

  /**
   * Sets how far evict() must shrink the queue for a new entry. At a configured limit, it just makes room. Past its
   * share, the queue gives up twice what it takes. If it only kept its size, the store would still fill up as other
   * queues grow, or as its own messages come to take more room on disk.
   */
  planEviction({ priority }: Lane, size: number): void {
    const planned = this.evictTo >= 0;
    const isCrowded = this.pastShare || this.exceedsPool(size) || this.lacksHeadroom(size);
    const shrinks = isCrowded && !this.exceeds(1, size, this.maxBytes);
    if (shrinks) this.evictTo = Math.max(size, (planned ? this.evictTo : this.usedBytes) - size);
    else if (!planned) this.evictTo = this.pastShare ? Math.min(this.maxBytes, this.usedBytes) : this.maxBytes;
    this.evictUpTo = shrinks ? Math.max(priority, planned ? this.evictUpTo : 0) : Number.POSITIVE_INFINITY;
  }

  /**
   * Drops the oldest entries of the lowest priority until the queue is down to `evictTo`. If those have to be read from
   * the store first, it returns, and the queue's loaded() calls it again.
   */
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

  /** Entries are mostly parked in order, but probes and entries that were shelved meanwhile are not, so it searches. */
  private oldestParked(lane: Lane): Entry | undefined {
    let oldest: Entry | undefined;
    for (const entry of this.queue.parkedIn(lane)) {
      if (oldest === undefined || entry.sequence < oldest.sequence) oldest = entry;
      if (lane.parked > MOST_COMPARED) break;
    }
    return oldest;
  }

  /**
   * `count` messages have left a blocking queue. Releases one acknowledgement for each, so that publishers go on at the
   * receiver's rate. Once the queue is within its limits, it releases all.
   */
  unblock(count: number): void {
    const { blocked } = this;
    if (blocked === null) return;
    if (this.limits.overflow !== 'block' || !this.exceeds(0, 0, this.maxBytes)) this.releasePublishers();
    else for (let left = count; left > 0; left--) blocked.shift()?.done();
  }
}
