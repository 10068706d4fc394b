// One queue: priorities, limits, expiry and dead letters over its lanes. The contract and the invariants are in
// queue.ts.
import type { Clock } from '../base/clock.ts';
import type { Drops } from '../base/drops.ts';
import type { Log } from '../base/log.ts';
import { Fifo } from '../base/queue.ts';
import type { Hold, Message, Publication } from '../mqtt/message.ts';
import { laneKey, storedSize } from '../mqtt/queued.ts';
import { QUOTA_EXCEEDED } from '../mqtt/reason.ts';
import type { Envelope, QueueCursor, QueuedState, QueueStore, StateTables } from '../store/store.ts';
import { type BacklogMemory, labelOf, QueueBacklog } from './backlog.ts';
import { Lane, type LaneOwner, newEntry, SHORT_QUEUE } from './lane.ts';
import type { Pager } from './pager.ts';
import { Promotion, type PromotionHost } from './promotion.ts';
import type {
  Appended,
  Entry,
  PriorityRules,
  Queue,
  QueueAccount,
  QueueBound,
  QueueCarry,
  QueueConsumer,
  QueueDrop,
  QueueLimits,
  QueueSet,
  QueueTotals,
  QueueUser,
  SessionQueue,
  Shedding,
  ShelvedRun,
} from './queue.ts';

/** A queue may be this many times as large as the free part of the store, so it always leaves room for the others. */
const SHARE = 7;
/** The last of the free part is shared out sparingly: room is freed a block at a time, and only after a commit. */
const RESERVE_BYTES = 256 * 1024;
/** A blocking queue refuses messages this far above its limit, since publishers may have many in flight. */
const BLOCKED_BYTES = 256 * 1024 * 1024;
/** With more parked entries than this, an eviction takes the first for the oldest. */
const MOST_COMPARED = 4096;
/** How much a queue may grow during a disk fault, so that a slow receiver leaves memory for the others. */
const PASS_THROUGH_BYTES = 8 * 1024 * 1024;
/** The memory of such an entry and of its waiting acknowledgement, beyond its size. */
const PASS_THROUGH_ENTRY_BYTES = 512;
/** Entries moved to another queue between two commits. */
const MOVE_COUNT = 1000;
const MOVE_BYTES = 4 * 1024 * 1024;

/** The size that a queue may have now. */
function shareOf(freeBytes: number): number {
  return Math.max(SHARE * (freeBytes - RESERVE_BYTES), freeBytes / 2);
}

function lanesWithout(lanes: readonly Lane[], bits: number): Lane[] {
  return lanes.filter(({ priority }) => (bits & (1 << priority)) === 0);
}

/** What the queues of a gateway share. */
export interface QueueParts extends BacklogMemory {
  readonly clock: Clock;
  readonly log: Log;
  readonly drops: Drops;
  readonly pager: Pager;
  readonly tables: StateTables;
  readonly set: Pick<QueueSet, 'onGrown'>;
  /** The byte limit of a queue that has neither a store nor a limit of its own. */
  memoryBytes(queue: MessageQueue): number;
  /** Calls sweep() of this queue from time to time, until that returns false. */
  watch(queue: MessageQueue): void;
  /** Creates the queue for this one's dead letters. */
  deadLettersOf(queue: MessageQueue): MessageQueue;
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
}

export class MessageQueue implements SessionQueue, LaneOwner, PromotionHost {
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
    bytesIn: 0,
    bytesOut: 0,
  };
  readonly carry: QueueCarry = { offered: 0, dropped: 0 };
  user: QueueUser | null = null;
  consumer: QueueConsumer | null = null;
  deadLetters: MessageQueue | null = null;
  length = 0;
  bytes = 0;
  taken = 0;
  private takenBytes = 0;
  /** Its weight when it last took a message without a disk fault, or the lowest since. */
  private soundWeight = 0;
  /** How many of the newest dead letters the receiver's counters have as dropped. Older ones were restored. */
  private countedDead = 0;
  private readonly parts: QueueParts;
  private readonly setup: QueueSetup;
  private current: QueueLimits;
  private connected = false;
  /** Highest priority first. */
  readonly lanes: Lane[] = [];
  private pausedBits = 0;
  private promotion: Promotion | null = null;
  /** Created on first use. */
  private backlog: QueueBacklog | null = null;
  /** An empty queue takes one message above its byte limit, which then leaves the whole limit to those behind it. */
  private oversized: { readonly lane: Lane; readonly sequence: number; readonly size: number } | null = null;
  /** While old entries have to make room: the bytes to get down to. Otherwise -1. */
  private evictTo = -1;
  /** The highest priority that gives way for that. */
  private evictUpTo = 0;
  /** Acknowledgements that wait for room. */
  private blocked: Fifo<Hold> | null = null;
  /** What peek() has returned, until the queue changes: take() must not find that it has expired in between. */
  private peeked: Entry | null = null;
  /** Somebody waits for the page that is being read. */
  private demanded = false;
  private watched = false;
  /** Set while drain() or purgeUnsent() waits for a page. */
  private onLoaded: (() => void) | null = null;
  private draining: Promise<unknown> | null = null;

  constructor(parts: QueueParts, setup: QueueSetup) {
    this.parts = parts;
    this.setup = setup;
    this.name = setup.name;
    this.party = setup.name.replace(/^nng:\w+:/, 'nng:');
    this.store = setup.store;
    this.pager = parts.pager;
    this.account = setup.account;
    this.current = setup.limits;
  }

  /** Takes over what the store has kept for one priority. */
  restore(priority: number, cursor: QueueCursor): void {
    this.lane(priority).restore(cursor);
    this.totals.offered += cursor.count;
    this.totals.inherited += cursor.count;
    this.carry.offered += cursor.count;
    this.entered(cursor.count, cursor.bytes);
    this.soundWeight = this.weight;
    if (this.isOversized(cursor.bytes)) this.lane(priority).load();
    this.watch();
  }

  get depth(): number {
    return this.length + this.taken;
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

  get depthBytes(): number {
    return this.bytes + this.takenBytes;
  }

  get durable(): boolean {
    return this.store !== null;
  }

  get accepting(): boolean {
    const { store } = this;
    if (store === null) return true;
    if (store.accepting) return this.current.atShare !== 'refuse' || !this.pastShare;
    return store.canPassThrough === true && this.connected && this.weight - this.soundWeight < PASS_THROUGH_BYTES;
  }

  get diskFails(): boolean {
    return (this.store?.diskFault ?? null) !== null;
  }

  get blocking(): boolean {
    return this.blocked !== null && this.blocked.length > 0;
  }

  get limits(): QueueLimits {
    return this.current;
  }

  set limits(limits: QueueLimits) {
    this.current = limits;
    this.evictTo = -1;
    if (limits.maxAgeMs > 0 && this.length > 0) this.watch();
    this.unblock(0);
  }

  get online(): boolean {
    return this.connected;
  }

  set online(online: boolean) {
    if (online === this.connected) return;
    this.connected = online;
    this.peeked = null;
    if (online) return;
    for (const lane of this.lanes) {
      lane.rest();
      this.store?.receiverLeft?.(lane.key);
    }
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

  get roomBytes(): number {
    const { maxCount } = this.current;
    const { usedCount, usedBytes } = this;
    const counted = maxCount > 0 && usedCount > 0 ? ((maxCount - usedCount) * usedBytes) / usedCount : Infinity;
    const shared = (this.share - this.laneBytes) / (SHARE + 1);
    return Math.max(0, Math.min(this.maxBytes - usedBytes, counted, shared));
  }

  get fullBy(): QueueBound | null {
    const { usedCount, usedBytes, current } = this;
    if (usedCount === 0) return null;
    if (current.maxCount > 0 && usedCount >= current.maxCount) return 'count';
    const average = usedBytes / usedCount;
    if (usedBytes + average > this.maxBytes) return 'size';
    return this.laneBytes + average > this.share && !this.diskFails ? 'share' : null;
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

  // ---- in

  offer(publication: Publication, envelope: Envelope): Appended {
    const message = publication.message();
    // A hold takes the publisher's acknowledgement off its fast path, so none is made while there is room.
    const blocks = this.current.overflow === 'block' && publication.qos > 0 && this.isFull(this.sizeOf(message));
    const outcome = this.append(message, envelope, blocks ? publication.hold() : null, publication.promised);
    if (outcome === 'queued' && this.store !== null && envelope.qos > 0) publication.stored = true;
    else if (outcome === 'refused') {
      const hold = publication.hold();
      hold.add();
      hold.done(QUOTA_EXCEEDED);
    }
    return outcome;
  }

  append(message: Message, given: Envelope, hold: Hold | null = null, promised = false, queuedAt = 0): Appended {
    const { store } = this;
    const envelope = this.entering(message, given);
    const lane = this.lane(envelope.priority);
    const size = this.sizeOf(message);
    // Its publisher sends it again after a crash, behind the later ones that the store has kept.
    const waitsForStore = promised && hold !== null && !this.accepting;
    const durable = store !== null && (envelope.qos > 0 || waitsForStore);
    this.totals.offered++;
    if (queuedAt > 0 && this.staleness(queuedAt, 0, this.parts.clock.steady()) !== null)
      return this.turnAway('max-age', message, envelope, 'dropped');
    if (this.deadLetters !== null && !promised) this.displaceDeadLetters(this.deadLetters, size);
    const oversized = this.isOversized(size) && this.usedCount === 0;
    const way = !oversized && this.isFull(size) ? this.overflowFor(given.priority, size, hold) : null;
    if (way === 'drop_newest') return this.turnAway('queue-full', message, envelope, 'dropped');
    if (way === 'refuse') return this.turnAway('queue-full', message, envelope, 'refused');
    if (!promised && (durable || lane.spills) && !this.accepting)
      return this.turnAway('store-full', message, envelope, durable ? 'refused' : 'dropped');
    if (way === 'drop_oldest') this.planEviction(lane, size);
    if (oversized) this.oversized = { lane, sequence: lane.nextSequence, size };
    lane.push(newEntry(lane.nextSequence++, message, envelope, size, queuedAt || this.parts.clock.steady()), durable);
    this.entered(1, size);
    if (way === 'block' && hold !== null) {
      hold.add();
      (this.blocked ??= new Fifo()).push(hold);
    }
    if (this.evictTo >= 0) this.evict();
    if (!this.watched && (message.expiresAt > 0 || this.current.maxAgeMs > 0)) this.watch();
    this.parts.set.onGrown?.(this);
    return 'queued';
  }

  appendToBacklog(
    message: Message,
    given: Envelope,
    conflate: boolean,
    shedding: Shedding,
    topic = message.topic,
  ): boolean {
    const { parts } = this;
    const envelope = this.entering(message, given);
    const sequence = this.lane(envelope.priority).nextSequence++;
    const entry = newEntry(sequence, message, envelope, this.sizeOf(message), parts.clock.steady());
    this.backlog ??= new QueueBacklog((dropped, reason) => this.dropFromBacklog(dropped, reason));
    this.backlog.line.paused = this.pausedBits;
    if (!this.connected || this.backlogLength >= SHORT_QUEUE) message.settle();
    this.totals.offered++;
    this.account.bookMemory(message, 1);
    this.entered(1, entry.size);
    if (!this.watched && (message.expiresAt > 0 || this.current.maxAgeMs > 0)) this.watch();
    return this.backlog.push(entry, labelOf(entry, conflate, topic), shedding, parts);
  }

  pass(message: Message, given: Envelope, packetId: number): Entry {
    const envelope = this.entering(message, given);
    const lane = this.lane(envelope.priority);
    const size = this.sizeOf(message);
    if (this.deadLetters !== null) this.displaceDeadLetters(this.deadLetters, size);
    // Without a time: reading the clock costs more than the rest, and the entry is rarely put back or stored.
    const entry = newEntry(lane.nextSequence++, message, envelope, size, 0);
    entry.state = 'sent';
    entry.packetId = packetId;
    if (this.store !== null && entry.qos > 0) lane.record(entry);
    if (this.length > 0) lane.overtake(entry);
    lane.bookMemory(entry, 1);
    this.taken++;
    this.takenBytes += size;
    this.totals.offered++;
    this.totals.bytesIn += size;
    this.account.count(1);
    return entry;
  }

  // ---- raised priorities

  prioritize(rules: PriorityRules): void {
    this.promotion?.cancel();
    this.promotion = new Promotion(this, this.parts.tables, rules);
    this.promotion.start();
    if (this.promotion.searching) this.watch();
  }

  entryPriority(topic: string, envelope: Envelope): number {
    return this.promotion?.searching === true ? this.promotion.entryPriority(topic, envelope) : envelope.priority;
  }

  private entering({ topic }: Message, envelope: Envelope): Envelope {
    const priority = this.entryPriority(topic, envelope);
    return priority === envelope.priority ? envelope : { ...envelope, priority };
  }

  moveUp(promotion: Promotion, from: Lane, read: readonly Entry[], below: number): void {
    const moves = (one: Entry): boolean =>
      one.priority === from.priority && one.sequence < below && promotion.raises(one);
    const held = [...(this.consumer?.held() ?? [])].filter(moves);
    const taken = new Set(held.filter(({ parked }) => !parked));
    const entries = [...held, ...from.extractAll(moves), ...read].sort((a, b) => a.sequence - b.sequence);
    this.peeked = null;
    // The last goes first, or the consumer would line up an entry that has waited for the one before it.
    for (const entry of entries.toReversed()) {
      if (entry.parked) this.setParked(entry, false);
      if (!taken.has(entry)) this.consumer?.left?.(entry);
    }
    let at = 0;
    const moveBelow = (sequence: number): void => {
      for (; at < entries.length && entries[at].sequence < sequence; at++)
        this.changeLane(promotion, entries[at], taken.has(entries[at]));
    };
    this.backlog?.line.promote(from.priority, below, (entry, serial) => {
      moveBelow(serial);
      return promotion.raises(entry) ? this.renumber(promotion, entry) : entry;
    });
    moveBelow(below);
  }

  /** In one commit, so that a crash leaves the entry in exactly one of the two lanes. */
  private changeLane(promotion: Promotion, entry: Entry, isTaken: boolean): void {
    const before = { ...entry };
    const [from, to] = [this.lane(before.priority), this.lane(this.renumber(promotion, entry).priority)];
    this.forgetOversized(from, before);
    if (!isTaken || this.current.withTaken) this.noteOversized(to, entry);
    this.store?.gather(true);
    if (!isTaken && entry.state === 'queued' && entry.flow === null) to.push(entry, entry.stored);
    else {
      if (entry.stored) to.record(entry);
      to.overtake(entry);
      to.bookMemory(entry, 1);
      if (!isTaken) to.putBack([entry]);
    }
    from.remove(before, true);
    this.store?.join();
  }

  private renumber(promotion: Promotion, entry: Entry): Entry {
    const { priority, sequence } = entry;
    const lane = this.lane(promotion.priorityOf(entry));
    Object.assign(entry, { priority: lane.priority, sequence: lane.nextSequence++ });
    // While a bridge is replaced, the rules are the new instance's, and the user is still the old one.
    for (const listener of [this.user, promotion.rules]) listener?.promoted?.({ priority, sequence }, entry);
    return entry;
  }

  // ---- out

  peek(): Entry | null {
    this.peeked = this.length === 0 ? null : this.next();
    return this.peeked;
  }

  pausePriorities(bits: number): void {
    this.pausedBits = bits;
    this.peeked = null;
    if (this.backlog !== null) this.backlog.line.paused = bits;
  }

  private get unpausedLanes(): readonly Lane[] {
    return this.pausedBits === 0 ? this.lanes : lanesWithout(this.lanes, this.pausedBits);
  }

  private next(): Entry | null {
    const entry = this.nextInLanes();
    const unwritten = this.backlogFront();
    if (unwritten === null || this.backlog === null) return entry;
    const { serial } = this.backlog.line;
    return this.unpausedLanes.some((lane) => lane.isAheadOf(unwritten.priority, serial)) ? entry : unwritten;
  }

  private nextInLanes(): Entry | null {
    const lanes = this.unpausedLanes;
    for (let i = 0; i < lanes.length; i++) {
      const lane = lanes[i];
      if (lane.spilledSent > 0) this.demand(lane);
      const entry = this.front(lane, lane.returned);
      if (entry?.state === 'queued' && this.isBehindFresh(lane, entry)) continue;
      if (entry !== null && entry.sequence > (lane.shelf?.nextInLine?.sequence ?? entry.sequence)) continue;
      if (entry !== null || lane.spilledSent > 0) return entry;
    }
    for (let i = 0; i < lanes.length; i++) {
      const lane = lanes[i];
      if (lane.shelf?.nextInLine !== undefined) {
        lane.unshelve(lane.shelf.nextInLine);
        return null;
      }
      const entry = this.front(lane, lane.head);
      if (entry !== null) return entry;
      if (lane.spilled === 0) continue;
      // With entries taken, done() reads on as soon as their memory allows.
      if (this.taken === 0 || !this.connected) this.demand(lane);
      else lane.prefetch();
      return null;
    }
    return null;
  }

  /** Whether an entry that was never taken precedes this one of the lane `own`. */
  private isBehindFresh(own: Lane, { sequence }: Entry): boolean {
    return this.unpausedLanes.some(
      (lane) =>
        lane.priority >= own.priority &&
        (this.front(lane, lane.head) !== null || lane.spilled > 0) &&
        (lane !== own || lane.freshSequence < sequence),
    );
  }

  take(): Entry | null {
    const entry = this.peeked ?? this.peek();
    this.peeked = null;
    if (entry === null) return null;
    const lane = this.lane(entry.priority);
    if (lane.returned.peek() === entry) lane.returned.shift();
    else if (lane.head.peek() === entry) lane.head.shift();
    else {
      this.backlog?.shift();
      // From now on it is an entry of its lane.
      lane.bookMemory(entry, 1);
      this.account.bookMemory(entry.message, -1);
    }
    return this.took(lane, entry);
  }

  async takeFirst(
    wanted: (entry: Entry) => boolean | null,
    searched: number[],
    then: (entry: Entry) => void,
  ): Promise<void> {
    for (const lane of [...this.lanes])
      for await (const shown of lane.browse(null, searched[lane.priority])) {
        searched[lane.priority] = Math.max(searched[lane.priority] ?? 0, shown.sequence + 1);
        const verdict = wanted(shown);
        if (verdict === null) return;
        const entry = verdict && (shown.state === 'queued' || !lane.isSpilled(shown)) ? lane.extract(shown) : null;
        if (entry === null) continue;
        this.peeked = null;
        return then(this.took(lane, entry));
      }
  }

  mark(entry: Entry, state: QueuedState, packetId: number): void {
    if (entry.state === state && entry.packetId === packetId) return;
    entry.state = state;
    entry.packetId = packetId;
    if (entry.stored) this.store?.messageState(this.lane(entry.priority).key, entry.sequence, state, packetId);
  }

  done(entry: Entry, handedOver = false): void {
    this.totals.delivered++;
    this.finish(entry, handedOver);
  }

  doneWith(entry: Entry, step: () => boolean): boolean {
    this.store?.gather(true);
    const taken = step();
    if (taken) this.done(entry, true);
    this.store?.join();
    return taken;
  }

  discard(entry: Entry, handedOver = false): void {
    this.totals.dropped++;
    this.finish(entry, handedOver);
  }

  putBack(entries: readonly Entry[]): void {
    if (entries.length === 0) return;
    for (const entry of entries) this.untake(entry);
    this.lineUp(entries);
  }

  park(entry: Entry): void {
    this.untake(entry);
    this.setParked(entry, true);
  }

  unpark(entries: readonly Entry[]): void {
    for (const entry of entries) this.setParked(entry, false);
    this.lineUp(entries);
  }

  takeParked(entry: Entry): void {
    this.setParked(entry, false);
    this.took(this.lane(entry.priority), entry);
  }

  dropIfStale(entry: Entry): boolean {
    const reason = this.whyStale(entry);
    if (reason === null || entry.state !== 'queued') return false;
    this.drop(this.lane(entry.priority), entry, reason);
    return true;
  }

  shelve(entry: Entry, onto: ShelvedRun | null): ShelvedRun {
    this.setParked(entry, false);
    return this.lane(entry.priority).shelve(entry, onto);
  }

  unshelve(run: ShelvedRun, then: (entries: Entry[]) => void): void {
    this.lane(run.priority).unshelve(run, (entries) => {
      for (const entry of entries) this.setParked(entry, true);
      then(entries);
    });
  }

  lineUpShelved(): void {
    this.peeked = null;
    for (const lane of this.lanes) lane.shelf?.lineUp();
  }

  releasePublishers(): void {
    const { blocked } = this;
    this.blocked = null;
    for (const hold of blocked ?? []) hold.done();
  }

  deadLetter(entry: Entry, reason: string): void {
    const { message } = entry;
    this.parts.log('warn', 'QUE-DEAD-LETTER', {
      queue: this.name,
      topic: message.topic,
      bytes: message.payload.length,
      reason,
    });
    let kept = false;
    if (this.current.deadLetters !== 0 && entry.flow === null) {
      const dead = this.parts.deadLettersOf(this);
      kept = dead.append(message, { ...entry, reason }, null, true) === 'queued';
    }
    if (kept) this.countedDead++;
    this.finish(entry, kept);
    this.dropped('dead-letter', 1, message, entry);
  }

  isCommitted({ priority, sequence }: Entry): boolean {
    return this.store === null || this.store.isCommitted?.(this.lane(priority).key, sequence) === true;
  }

  whenStored(then: () => void, orFailed?: boolean): void {
    if (this.store === null) then();
    // With entries waiting, the receiver's window is full, and a delay would slow it down.
    else this.store.whenDurable(then, this.length === 0, orFailed);
  }

  // ---- for operators

  async *browse(): AsyncIterable<Entry> {
    for (const lane of [...this.lanes]) {
      const held = [...(this.consumer?.held() ?? [])].filter((entry) => this.lane(entry.priority) === lane);
      // Only a receiver with a session records that an entry was sent.
      const shown = held.map((one): Entry => (one.parked || one.state !== 'queued' ? one : { ...one, state: 'sent' }));
      const unwritten = [...(this.backlog?.line ?? [])].filter(({ priority }) => priority === lane.priority);
      yield* lane.browse([...shown, ...unwritten]);
    }
  }

  purge(reason: QueueDrop = 'purged', keeps: (entry: Entry) => boolean = () => false): number {
    const count = this.length;
    this.oversized = null;
    for (let entry = this.backlog?.shift(); entry !== undefined; entry = this.backlog?.shift())
      this.dropFromBacklog(entry, reason);
    for (const lane of [...this.lanes]) {
      const shelved = lane.clearShelf();
      const unread = lane.spilled + shelved.count;
      this.left(unread, lane.clearSpilled() + shelved.bytes);
      if (unread > 0) this.dropped(reason, unread, null, null);
      const kept: Entry[] = [];
      for (let entry = lane.returned.peek(); entry !== undefined; entry = lane.returned.peek()) {
        if (keeps(entry)) kept.push(lane.returned.shift() ?? entry);
        else this.dropFront(lane, lane.returned, reason);
      }
      lane.putBack(kept);
      while (lane.head.length > 0) this.dropFront(lane, lane.head, reason);
    }
    this.wake();
    return count - this.length;
  }

  async purgeUnsent(): Promise<number> {
    const resume = this.consumer?.suspend?.();
    // Entries sent before a restart have to be read first.
    while (this.lanes.some((lane) => lane.spilledSent > 0)) await this.nextPage();
    const count = this.purge('purged', (entry) => entry.qos === 2 && entry.state !== 'queued');
    resume?.();
    return count;
  }

  async moveTo(target: Queue, chosen: (entry: Entry) => boolean = () => true): Promise<number> {
    const fits = (entry: Entry): boolean => target.accepting && !target.diskFails && entry.size <= target.roomBytes;
    let count = 0;
    const move = (entry: Entry): void => {
      if (!chosen(entry)) {
        this.done(entry, this.append(entry.message, entry, null, true, entry.queuedAt) === 'queued');
        return;
      }
      this.user?.moving?.(entry);
      // A dead letter is retried on purpose, so its wait begins again.
      const queuedAt = this.setup.dead === true ? 0 : entry.queuedAt;
      const moved = target.append(entry.message, { ...entry, reason: null }, null, true, queuedAt) === 'queued';
      if (target instanceof MessageQueue) target.carryFrom(this);
      this.totals.moved++;
      count++;
      this.done(entry, moved);
    };
    const resume = this.consumer?.suspend?.();
    await this.drain(move, fits, () => target.user?.readable());
    resume?.();
    return count;
  }

  resetCarry(): void {
    this.carry.offered = this.depth;
    this.carry.dropped = 0;
    this.countedDead = 0;
  }

  /** Goes on while `fits` allows. After each portion it calls `portion` and waits for a commit. */
  drain(
    each: (entry: Entry) => void,
    fits: (entry: Entry) => boolean = () => true,
    portion?: () => void,
  ): Promise<number> {
    const run = async (): Promise<number> => {
      const most = this.length;
      let count = 0;
      for (let more = true; more && count < most && this.length > 0; ) {
        const before = count;
        for (let bytes = 0; count < Math.min(most, before + MOVE_COUNT) && bytes < MOVE_BYTES; count++) {
          const entry = this.peek();
          more = entry === null || fits(entry);
          if (entry === null || !more) break;
          this.take();
          bytes += entry.size;
          each(entry);
        }
        if (count > before) {
          portion?.();
          await new Promise<void>((resolve) => this.whenStored(() => setImmediate(resolve)));
        } else if (more && this.length > 0) await this.nextPage();
      }
      return count;
    };
    const result = this.draining === null ? run() : this.draining.then(run);
    this.draining = result;
    return result;
  }

  rename(name: string): void {
    for (const lane of this.lanes) {
      const key = laneKey(name, lane.priority);
      this.store?.queueRename(lane.key, key);
      lane.key = key;
    }
  }

  delete(reason: QueueDrop): void {
    this.purge(reason);
    for (const lane of this.lanes) this.store?.queueDelete(lane.key);
  }

  // ---- from its lanes and the sweep

  loaded(lost: number, lostBytes: number): void {
    this.left(lost, lostBytes);
    if (lost > 0) this.oversized = null;
    for (const lane of this.lanes) this.noteOversized(lane, lane.returned.peek() ?? lane.head.peek());
    if (lost > 0) {
      this.parts.log('error', 'QUE-DAMAGED', { queue: this.name, messages: lost });
      this.dropped('damaged', lost, null, null);
    }
    if (this.evictTo >= 0) this.evict();
    const { demanded } = this;
    this.demanded = false;
    if (!this.connected && !demanded) {
      this.sweep();
      // While it evicts, the next append needs the head again.
      for (const lane of this.lanes) {
        if (this.current.overflow === 'drop_oldest' && this.roomBytes < this.pager.pageBytes(false)) lane.settle();
        else lane.rest();
      }
    }
    this.wake();
    this.user?.readable();
  }

  /** Drops the entries at the front that are too old. Returns false if it need not be called again. */
  sweep(): boolean {
    const nowMs = this.parts.clock.steady();
    for (const lane of this.lanes) {
      for (const entry of lane.parked > 0 ? this.parkedIn(lane) : []) this.dropIfStale(entry);
      this.expireShelved(lane);
      this.front(lane, lane.returned);
      this.front(lane, lane.head);
      if (lane.head.length === 0 && this.staleness(lane.frontAt, lane.frontExpiresAt, nowMs) !== null) lane.load();
    }
    this.backlogFront();
    this.promotion?.retry();
    this.watched &&= this.length > 0 || this.promotion?.searching === true;
    return this.watched;
  }

  // ---- inside

  /** Reads shelved entries back and drops them, for as long as the oldest is too old. */
  private expireShelved(lane: Lane): void {
    const run = lane.shelf?.oldest;
    if (run === undefined || this.staleness(run.queuedAt, run.expiresAt, this.parts.clock.steady()) === null) return;
    lane.unshelve(run, (entries) => {
      lane.putBack(entries.filter((entry) => !this.dropIfStale(entry)));
      this.expireShelved(lane);
    });
  }

  private get maxBytes(): number {
    const { maxBytes } = this.current;
    return maxBytes > 0 ? maxBytes : this.store === null ? this.parts.memoryBytes(this) : Number.POSITIVE_INFINITY;
  }

  private get usedCount(): number {
    return (this.current.withTaken ? this.depth : this.length - this.underWay) - this.backlogLength;
  }

  private get usedBytes(): number {
    const laneBytes = this.laneBytes - (this.oversized?.size ?? 0);
    if (this.current.withTaken) return laneBytes + this.takenBytes;
    const length = this.length - this.backlogLength;
    // The sizes of entries in the store are not known one by one.
    return length === 0 ? 0 : laneBytes - (laneBytes * this.underWay) / length;
  }

  /** The size of the waiting entries outside the backlog. */
  private get laneBytes(): number {
    return this.bytes - this.backlogBytes;
  }

  /** Waiting entries that were in flight before a restart or a reconnect: for the limits they still are. */
  private get underWay(): number {
    let count = 0;
    for (let i = 0; i < this.lanes.length; i++) {
      const { spilledSent, returned } = this.lanes[i];
      count += spilledSent + (returned.peek()?.state === 'queued' ? 0 : returned.length);
    }
    return count;
  }

  /** The size that its waiting entries may have now. The room of its dead letters counts as free. */
  private get share(): number {
    const { store, deadLetters } = this;
    return store === null ? Number.POSITIVE_INFINITY : shareOf(store.freeBytes + (deadLetters?.bytes ?? 0));
  }

  private get weight(): number {
    return this.laneBytes + this.takenBytes + (this.depth - this.backlogLength) * PASS_THROUGH_ENTRY_BYTES;
  }

  /** A disk that another program has filled leaves no share, but that must not cost a queue its messages. */
  private get pastShare(): boolean {
    return this.laneBytes > 0 && this.laneBytes > this.share && !this.diskFails;
  }

  /** At the share, the oldest dead letters give up twice what a new entry takes, as in planEviction(). */
  private displaceDeadLetters(dead: MessageQueue, size: number): void {
    const { store } = this;
    if (store === null || dead.length === 0 || this.laneBytes + dead.bytes + size <= shareOf(store.freeBytes)) return;
    if (this.diskFails) return;
    dead.evictTo = Math.max(0, (dead.evictTo >= 0 ? dead.evictTo : dead.bytes) - 2 * size);
    dead.evict();
  }

  private sizeOf(message: Message): number {
    return this.store === null ? message.bytes : storedSize(message);
  }

  private isOversized(size: number): boolean {
    const { maxBytes, overflow } = this.current;
    // A queue that blocks takes it anyway, and makes its publisher wait.
    return size > maxBytes && maxBytes > 0 && overflow !== 'block' && this.setup.dead !== true;
  }

  /** The store does not know which entry is the oversized one, and one that was taken may come back. */
  private noteOversized(lane: Lane, entry: Entry | undefined): void {
    if (entry !== undefined && this.isOversized(entry.size))
      this.oversized ??= { lane, sequence: entry.sequence, size: entry.size };
  }

  private forgetOversized(lane: Lane, { sequence }: Entry): void {
    if (this.oversized?.sequence === sequence && this.oversized.lane === lane) this.oversized = null;
  }

  /** Whether there is no room for one more message of this size. */
  private isFull(size: number): boolean {
    return this.exceeds(1, size, this.maxBytes) || (this.current.atShare === 'overflow' && this.pastShare);
  }

  /** Whether the limits would be exceeded with `count` more messages of `bytes` in all. */
  private exceeds(count: number, bytes: number, maxBytes: number): boolean {
    const { maxCount } = this.current;
    return (maxCount > 0 && this.usedCount + count > maxCount) || this.usedBytes + bytes > maxBytes;
  }

  private overflowFor(priority: number, size: number, hold: Hold | null): QueueLimits['overflow'] | 'refuse' {
    const { overflow } = this.current;
    if (overflow === 'block' && hold !== null)
      return this.usedBytes > this.maxBytes + BLOCKED_BYTES || this.pastShare ? 'refuse' : 'block';
    if (size > this.maxBytes) return 'drop_newest';
    const highest = overflow === 'drop_oldest' ? priority : priority - 1;
    return this.lanes.some((other) => other.priority <= highest && other.evictable) ? 'drop_oldest' : 'drop_newest';
  }

  /** Accounts for an entry that has just been taken from `source`. A retried dead letter is no longer a drop. */
  private carryFrom(source: MessageQueue): void {
    this.totals.inherited++;
    if (source === this.deadLetters && source.length < this.countedDead) {
      this.countedDead--;
      this.carry.dropped--;
    } else {
      this.carry.offered++;
      source.carry.offered--;
    }
  }

  private turnAway(reason: QueueDrop, message: Message, envelope: Envelope, outcome: Appended): Appended {
    this.dropped(reason, 1, message, envelope);
    return outcome;
  }

  /**
   * Past its share, a queue gives up twice what it takes. Merely keeping its size would let the store fill up as other
   * queues grow, or as its own messages come to take more room on disk.
   */
  private planEviction({ priority }: Lane, size: number): void {
    const planned = this.evictTo >= 0;
    const shrinks = this.pastShare && !this.exceeds(1, size, this.maxBytes);
    if (shrinks) this.evictTo = Math.max(size, (planned ? this.evictTo : this.usedBytes) - size);
    else if (!planned) this.evictTo = this.pastShare ? Math.min(this.maxBytes, this.usedBytes) : this.maxBytes;
    this.evictUpTo = shrinks ? Math.max(priority, planned ? this.evictUpTo : 0) : Number.POSITIVE_INFINITY;
  }

  /** Drops the oldest entries of the lowest priority until the limits hold; continues in loaded() if it must read. */
  private evict(): void {
    for (let i = this.lanes.length - 1; i >= 0 && this.exceeds(0, 0, this.evictTo); ) {
      const lane = this.lanes[i];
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
        this.dropFront(lane, lane.returned, 'evicted');
      else if (parked !== undefined && parked.sequence < lane.freshSequence) this.drop(lane, parked, 'evicted');
      else if (lane.head.length > 0) this.dropFront(lane, lane.head, 'evicted');
      else if (lane.spilled > 0) {
        lane.load(this.usedBytes - this.evictTo);
        return;
      } else i--;
    }
    this.evictTo = -1;
  }

  private lane(priority: number): Lane {
    const { lanes, setup } = this;
    const wanted = setup.dead === true ? 0 : priority;
    let at = 0;
    for (; at < lanes.length && lanes[at].priority >= wanted; at++) if (lanes[at].priority === wanted) return lanes[at];
    const lane = new Lane(this, setup.keyOf(wanted), wanted);
    lanes.splice(at, 0, lane);
    return lane;
  }

  /** The first of `entries` that may still be sent. */
  private front(lane: Lane, entries: Fifo<Entry>): Entry | null {
    for (let entry = entries.peek(); entry !== undefined; entry = entries.peek()) {
      const reason = entry.state === 'queued' ? this.whyStale(entry) : null;
      if (reason === null) return entry;
      this.dropFront(lane, entries, reason);
    }
    return null;
  }

  /** The same for the backlog. */
  private backlogFront(): Entry | null {
    const { backlog } = this;
    if (backlog === null) return null;
    for (let entry = backlog.line.peek(); entry !== undefined; entry = backlog.line.peek()) {
      const reason = this.whyStale(entry);
      if (reason === null) return entry;
      backlog.shift();
      this.dropFromBacklog(entry, reason);
    }
    return null;
  }

  private whyStale(entry: Entry): QueueDrop | null {
    const { expiresAt } = entry.message;
    if (this.backlog?.isSuperseded(entry) === true) return 'conflated';
    if (expiresAt === 0 && this.current.maxAgeMs === 0) return null;
    return this.staleness(entry.queuedAt, expiresAt, this.parts.clock.steady());
  }

  private staleness(queuedAt: number, expiresAt: number, nowMs: number): 'expired' | 'max-age' | null {
    if (this.setup.dead === true) return null;
    if (expiresAt > 0 && expiresAt <= nowMs) return 'expired'; // [MQTT-3.3.2-5]
    const { maxAgeMs } = this.current;
    return maxAgeMs > 0 && nowMs - queuedAt >= maxAgeMs ? 'max-age' : null;
  }

  private dropFront(lane: Lane, entries: Fifo<Entry>, reason: QueueDrop): void {
    const entry = entries.shift();
    if (entry !== undefined) this.drop(lane, entry, reason);
  }

  /** Drops a waiting entry that is parked, or has just been shifted out of its lane. */
  private drop(lane: Lane, entry: Entry, reason: QueueDrop): void {
    if (entry.parked) this.setParked(entry, false);
    lane.remove(entry, false);
    this.forgetOversized(lane, entry);
    this.backlog?.forget(entry);
    this.consumer?.left?.(entry);
    this.left(1, entry.size);
    this.dropped(reason, 1, entry.message, entry);
  }

  /** Drops an entry that has just left the backlog. That makes no room for the publishers that wait. */
  private dropFromBacklog(entry: Entry, reason: QueueDrop): void {
    this.account.bookMemory(entry.message, -1);
    this.backlog?.forget(entry);
    this.left(1, entry.size, 0);
    this.dropped(reason, 1, entry.message, entry);
  }

  /** The parked entries of a lane that limits and expiry may remove. */
  private *parkedIn(lane: Lane): Iterable<Entry> {
    for (const entry of this.consumer?.held() ?? [])
      if (entry.parked && entry.state === 'queued' && entry.priority === lane.priority) yield entry;
  }

  /** Entries are parked in order, except for probes and for those that were shelved in between. */
  private oldestParked(lane: Lane): Entry | undefined {
    let oldest: Entry | undefined;
    for (const entry of this.parkedIn(lane)) {
      if (oldest === undefined || entry.sequence < oldest.sequence) oldest = entry;
      if (lane.parked > MOST_COMPARED) break;
    }
    return oldest;
  }

  private setParked(entry: Entry, parked: boolean): void {
    entry.parked = parked;
    this.lane(entry.priority).parked += parked ? 1 : -1;
  }

  private took(lane: Lane, entry: Entry): Entry {
    this.length--;
    this.bytes -= entry.size;
    this.taken++;
    this.takenBytes += entry.size;
    if (!this.current.withTaken) this.forgetOversized(lane, entry);
    lane.prefetch();
    if (this.blocked !== null && !this.current.withTaken) this.unblock(1);
    return entry;
  }

  private untake(entry: Entry): void {
    entry.queuedAt ||= this.parts.clock.steady();
    entry.message.settle();
    this.noteOversized(this.lane(entry.priority), entry);
    this.taken--;
    this.takenBytes -= entry.size;
    this.length++;
    this.bytes += entry.size;
    this.watch();
  }

  private lineUp(entries: readonly Entry[]): void {
    this.peeked = null;
    for (const lane of this.lanes) lane.putBack(entries.filter((entry) => this.lane(entry.priority) === lane));
  }

  private dropped(reason: QueueDrop, count: number, message: Message | null, envelope: Envelope | null): void {
    this.totals.dropped += count;
    if (this.setup.dead === true) {
      if (reason === 'evicted' || reason === 'queue-full')
        this.parts.log('warn', 'QUE-DEAD-DROPPED', { queue: this.name, kept: this.length, bytes: this.bytes });
      return;
    }
    this.parts.drops.report(reason, message?.topic ?? '', message?.origin ?? '', this.party, count);
    if (this.user === null) this.carry.dropped += count;
    else this.user.dropped(reason, count, envelope);
  }

  private entered(count: number, bytes: number): void {
    this.peeked = null;
    this.length += count;
    this.bytes += bytes;
    this.totals.bytesIn += bytes;
    this.soundWeight = this.diskFails ? Math.min(this.soundWeight, this.weight) : this.weight;
    this.account.count(count);
  }

  /** Waiting entries were dropped. */
  private left(count: number, bytes: number, freed = count): void {
    this.peeked = null;
    this.length -= count;
    this.bytes -= bytes;
    this.totals.bytesOut += bytes;
    this.account.count(-count);
    if (this.blocked !== null) this.unblock(freed);
  }

  private finish(entry: Entry, handedOver: boolean): void {
    this.taken--;
    this.takenBytes -= entry.size;
    this.totals.bytesOut += entry.size;
    this.account.count(-1);
    const lane = this.lane(entry.priority);
    lane.remove(entry, handedOver);
    this.forgetOversized(lane, entry);
    this.backlog?.forget(entry);
    this.consumer?.left?.(entry);
    if (this.length > 0) for (let i = 0; i < this.lanes.length; i++) this.lanes[i].prefetch();
    if (this.blocked !== null && this.current.withTaken) this.unblock(1);
  }

  /** Releases a publisher for each message that has left, and all of them once the limits hold. */
  private unblock(count: number): void {
    const { blocked } = this;
    if (blocked === null) return;
    if (this.current.overflow !== 'block' || !this.exceeds(0, 0, this.maxBytes)) this.releasePublishers();
    else for (let left = count; left > 0; left--) blocked.shift()?.done();
  }

  private watch(): void {
    if (this.watched || this.setup.dead === true) return;
    this.watched = true;
    this.parts.watch(this);
  }

  private demand(lane: Lane): void {
    this.demanded ||= lane.spilled > 0;
    lane.load();
  }

  private nextPage(): Promise<void> {
    return new Promise((resolve) => {
      const other = this.onLoaded;
      this.onLoaded = () => {
        other?.();
        resolve();
      };
      for (const lane of this.lanes) if (lane.head.length === 0 || lane.spilledSent > 0) this.demand(lane);
    });
  }

  private wake(): void {
    const { onLoaded } = this;
    this.onLoaded = null;
    onLoaded?.();
  }
}
