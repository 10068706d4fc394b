// What a queue holds, and its accounts: every entry that enters, is taken or leaves is counted here.
import type { Clock } from '../base/clock.ts';
import type { Fifo } from '../base/collections/fifo.ts';
import type { Drops } from '../base/drops.ts';
import type { Log } from '../base/log/log.ts';
import type { Message } from '../mqtt/message.ts';
import type { Envelope, QueueStore, StateTables } from '../store/store.ts';
import type { BacklogMemory, QueueBacklog } from './backlog.ts';
import { QueueCapacity } from './capacity.ts';
import { Lane, type LaneOwner } from './lane.ts';
import type { Pager } from './pager.ts';
import type {
  Entry,
  PriorityRule,
  QueueAccount,
  QueueCarry,
  QueueConsumer,
  QueueDrop,
  QueueLimits,
  QueueSet,
  QueueTotals,
  QueueUser,
} from './queue.ts';
import type { SpareMemory } from './room.ts';
import type { SpareRoom } from './spare.ts';

/** A queue that has outgrown its assured room grows on disk, so a subscriber that hangs costs little memory. */
const OUTGROWN_HEAD_BYTES = 8 * 1024 * 1024;

function lanesWithout(lanes: readonly Lane[], bits: number): Lane[] {
  return lanes.filter(({ priority }) => (bits & (1 << priority)) === 0);
}

/** The size of the messages in all stored queues, by their kind. A message counts for each queue that has it. */
export interface StoredBytes {
  readonly sessions: StoredSum;
  readonly named: StoredSum;
}

export interface StoredSum {
  bytes: number;
  /** The part of it in queues that are not `online`. */
  absentBytes: number;
}

/** What the queues of a gateway share. */
export interface QueueParts extends BacklogMemory {
  readonly clock: Clock;
  readonly log: Log;
  readonly drops: Drops;
  readonly pager: Pager;
  readonly tables: StateTables;
  readonly set: Pick<QueueSet, 'onGrown'>;
  readonly stored: StoredBytes;
  readonly spareMemory: SpareMemory;
  readonly spare: SpareRoom;
  /** The byte limit of a queue that has neither a store nor a limit of its own. */
  memoryBytes(queue: QueueContents): number;
}

export interface QueueSetup {
  readonly name: string;
  /** The name of a lane in the store. */
  readonly keyOf: (priority: number) => string;
  /** null = memory only. */
  readonly store: QueueStore | null;
  readonly account: QueueAccount;
  readonly limits: QueueLimits;
  /** Holds dead letters: they keep their order, do not expire, and were counted as dropped when they came. */
  readonly dead?: boolean;
  /** Its part of StoredBytes. */
  readonly sum?: StoredSum;
}

export abstract class QueueContents implements LaneOwner {
  readonly name: string;
  readonly party: string;
  readonly store: QueueStore | null;
  readonly pager: Pager;
  readonly account: QueueAccount;
  readonly totals: QueueTotals = {
    offered: 0,
    inherited: 0,
    delivered: 0,
    moved: 0,
    dropped: 0,
    retried: 0,
    bytesIn: 0,
    bytesOut: 0,
  };
  readonly carry: QueueCarry = { offered: 0, dropped: 0 };
  user: QueueUser | null = null;
  consumer: QueueConsumer | null = null;
  /** The rules that fill it, if it is a bridge's. */
  rules: readonly PriorityRule[] = [];
  abstract readonly deadLetters: QueueContents | null;
  abstract readonly online: boolean;
  length = 0;
  bytes = 0;
  taken = 0;
  takenBytes = 0;
  readonly parts: QueueParts;
  readonly setup: QueueSetup;
  readonly capacity: QueueCapacity;
  /** Highest priority first. */
  readonly lanes: Lane[] = [];
  /** Created on first use. */
  backlog: QueueBacklog | null = null;
  /** What peek() has returned, until the queue changes: take() must not find that it has expired in between. */
  peeked: Entry | null = null;
  protected pausedBits = 0;
  /** Somebody waits for the page that is being read. */
  protected demanded = false;

  constructor(parts: QueueParts, setup: QueueSetup) {
    this.parts = parts;
    this.setup = setup;
    this.name = setup.name;
    this.party = setup.name.replace(/^nng:\w+:/, 'nng:');
    this.store = setup.store;
    this.pager = parts.pager;
    this.account = setup.account;
    this.capacity = new QueueCapacity(this, setup.limits);
  }

  abstract loaded(lost: number, lostBytes: number): void;
  protected abstract watch(): void;

  get depth(): number {
    return this.length + this.taken;
  }

  get maxHeadBytes(): number {
    return this.capacity.hasOutgrown ? OUTGROWN_HEAD_BYTES : Number.POSITIVE_INFINITY;
  }

  /** Whether others give back their spare room for it (spare.ts). */
  get isClaimant(): boolean {
    return this.store !== null && this.setup.dead !== true && this.capacity.limits.assured === undefined;
  }

  /** The topic filters that fill it, as far as they are known. */
  get filters(): string[] {
    return [...(this.user?.filters?.() ?? this.rules.map(({ localTopic }) => localTopic))];
  }

  get inLine(): number {
    let count = this.length;
    for (let i = 0; i < this.lanes.length; i++) count -= this.lanes[i].parked + (this.lanes[i].shelf?.asideCount ?? 0);
    return count;
  }

  get backlogLength(): number {
    return this.backlog === null ? 0 : this.backlog.line.length;
  }

  get backlogBytes(): number {
    return this.backlog === null ? 0 : this.backlog.bytes;
  }

  get sheddableBytes(): number {
    return this.backlog === null ? 0 : this.backlog.line.plainWireBytes;
  }

  get backlogRoomBytes(): number | null {
    return this.backlog?.roomBytes ?? null;
  }

  get depthBytes(): number {
    return this.bytes + this.takenBytes;
  }

  get durable(): boolean {
    return this.store !== null;
  }

  get diskFails(): boolean {
    return (this.store?.diskFault ?? null) !== null;
  }

  get isAtMaxSize(): boolean {
    const { store } = this;
    return store !== null && !store.accepting && !this.diskFails && (store.lackingBytes ?? 0) > 0;
  }

  get oldestAt(): number {
    let oldest = this.backlog?.line.peek()?.queuedAt ?? Number.POSITIVE_INFINITY;
    for (const lane of this.lanes) {
      oldest = Math.min(oldest, lane.returned.peek()?.queuedAt ?? oldest, lane.fresh > 0 ? lane.frontAt : oldest);
      oldest = Math.min(oldest, lane.shelf?.oldest?.queuedAt ?? oldest);
    }
    for (const { queuedAt } of this.consumer?.held() ?? []) oldest = Math.min(oldest, queuedAt || oldest);
    return Number.isFinite(oldest) ? oldest : 0;
  }

  get resending(): boolean {
    return this.lanes.some((lane) => lane.returned.length > 0 || lane.spilledSent > 0);
  }

  lastSequence(priority: number): number {
    return this.lane(priority).nextSequence - 1;
  }

  lastSequences(): number[] {
    const sequences: number[] = [];
    for (const { priority, nextSequence } of this.lanes) sequences[priority] = nextSequence - 1;
    return sequences;
  }

  pausePriorities(bits: number): void {
    this.pausedBits = bits;
    this.peeked = null;
    if (this.backlog !== null) this.backlog.line.paused = bits;
  }

  get unpausedLanes(): readonly Lane[] {
    return this.pausedBits === 0 ? this.lanes : lanesWithout(this.lanes, this.pausedBits);
  }

  lane(priority: number): Lane {
    const { lanes, setup } = this;
    const wanted = setup.dead === true ? 0 : priority;
    let at = 0;
    for (; at < lanes.length && lanes[at].priority >= wanted; at++) if (lanes[at].priority === wanted) return lanes[at];
    const lane = new Lane(this, setup.keyOf(wanted), wanted);
    lanes.splice(at, 0, lane);
    return lane;
  }

  dropFront(lane: Lane, entries: Fifo<Entry>, reason: QueueDrop): void {
    const entry = entries.shift();
    if (entry !== undefined) this.drop(lane, entry, reason);
  }

  /** Drops a waiting entry that is parked, or has just been shifted out of its lane. */
  drop(lane: Lane, entry: Entry, reason: QueueDrop): void {
    if (entry.parked) this.setParked(entry, false);
    lane.remove(entry, false);
    this.capacity.forgetOversized(lane, entry);
    this.backlog?.forget(entry);
    this.consumer?.left?.(entry);
    this.left(1, entry.size);
    this.dropped(reason, 1, entry.message, entry);
  }

  /** Drops an entry that has just left the backlog. That makes no room for the publishers that wait. */
  dropFromBacklog(entry: Entry, reason: QueueDrop): void {
    this.account.bookMemory(entry.message, -1);
    this.backlog?.forget(entry);
    this.left(1, entry.size, 0);
    this.dropped(reason, 1, entry.message, entry);
  }

  /** The parked entries of a lane that limits and expiry may remove. */
  *parkedIn(lane: Lane): Iterable<Entry> {
    for (const entry of this.consumer?.held() ?? [])
      if (entry.parked && entry.state === 'queued' && entry.priority === lane.priority) yield entry;
  }

  setParked(entry: Entry, parked: boolean): void {
    entry.parked = parked;
    this.lane(entry.priority).parked += parked ? 1 : -1;
  }

  protected took(lane: Lane, entry: Entry): Entry {
    this.length--;
    this.bytes -= entry.size;
    this.taken++;
    this.takenBytes += entry.size;
    if (!this.capacity.limits.withTaken) this.capacity.forgetOversized(lane, entry);
    lane.prefetch();
    if (!this.capacity.limits.withTaken) this.capacity.unblock(1);
    return entry;
  }

  protected untake(entry: Entry): void {
    entry.queuedAt ||= this.parts.clock.steady();
    entry.message.settle();
    this.capacity.noteOversized(this.lane(entry.priority), entry);
    this.taken--;
    this.takenBytes -= entry.size;
    this.length++;
    this.bytes += entry.size;
    this.watch();
  }

  protected lineUp(entries: readonly Entry[]): void {
    this.peeked = null;
    for (const lane of this.lanes) lane.putBack(entries.filter((entry) => this.lane(entry.priority) === lane));
  }

  dropped(reason: QueueDrop, count: number, message: Message | null, envelope: Envelope | null): void {
    this.totals.dropped += count;
    if (this.setup.dead === true) {
      if (reason === 'evicted' || reason === 'queue-full')
        this.parts.log('warn', 'QUE-DEAD-DROPPED', { queue: this.name, kept: this.length, bytes: this.bytes });
      return;
    }
    const detail = this.user?.detailOf?.(reason, message);
    this.parts.drops.report(reason, message?.topic ?? '', message?.origin ?? '', this.party, count, detail);
    if (this.user === null) this.carry.dropped += count;
    else this.user.dropped(reason, count, envelope);
  }

  protected entered(count: number, bytes: number): void {
    this.peeked = null;
    this.length += count;
    this.bytes += bytes;
    this.totals.bytesIn += bytes;
    this.resized(bytes);
    this.capacity.noteGrowth(this.diskFails);
    this.account.count(count);
  }

  /** Waiting entries were dropped. */
  left(count: number, bytes: number, freed = count): void {
    this.peeked = null;
    this.length -= count;
    this.bytes -= bytes;
    this.totals.bytesOut += bytes;
    this.resized(-bytes);
    this.account.count(-count);
    this.capacity.unblock(freed);
  }

  protected finish(entry: Entry, handedOver: boolean): void {
    this.taken--;
    this.takenBytes -= entry.size;
    this.totals.bytesOut += entry.size;
    this.resized(-entry.size);
    this.account.count(-1);
    const lane = this.lane(entry.priority);
    lane.remove(entry, handedOver);
    this.capacity.forgetOversized(lane, entry);
    this.backlog?.forget(entry);
    this.consumer?.left?.(entry);
    if (this.length > 0) for (let i = 0; i < this.lanes.length; i++) this.lanes[i].prefetch();
    if (this.capacity.limits.withTaken) this.capacity.unblock(1);
  }

  protected resized(bytes: number): void {
    const { sum } = this.setup;
    if (this.store === null || sum === undefined) return;
    sum.bytes += bytes;
    if (!this.online) sum.absentBytes += bytes;
  }

  demand(lane: Lane): void {
    this.demanded ||= lane.spilled > 0;
    lane.load();
  }
}
