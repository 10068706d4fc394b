// When a rule gets a higher priority, its waiting entries move up. Otherwise its newer messages would pass them, and
// the receiver would end on an old value. A lowered priority moves nothing: see lowered.ts.
//
// A rule is *settled* if none of its entries waits below its priority. The store lists the settled rules, and for all
// others the lanes are searched. So a start, a reload and a crash in between come out alike.
//
// Invariant: at every commit, the entries of a rule would leave in their order. That is why lanes are searched from
// the highest down, each from its front, and why new messages of an unsettled rule enter the lowest lane meanwhile.
// The search never passes an entry that cannot move yet, because it is shelved or the store is full. It waits there.
import { createHash } from 'node:crypto';
import { levels } from '../mqtt/topic.ts';
import { intersect } from '../mqtt/topic-sets.ts';
import type { Envelope } from '../store/store.ts';
import type { QueueContents } from './contents.ts';
import type { Lane } from './lane.ts';
import { LoweredRules } from './lowered.ts';
import type { Entry, PriorityRule, PriorityRules } from './queue.ts';

/** Each queue with priorities has a table. A row is the digest of a rule -> SETTLED or UNSETTLED, and its filter. */
const TABLE = 'priorities:';
const [SETTLED, UNSETTLED] = ['=', '?'];

function digestOf({ localTopic, priority, identity }: PriorityRule): string {
  return createHash('sha256').update(`${priority} ${localTopic}\0${identity}`).digest('base64url');
}

export class Promotion {
  private readonly rules: PriorityRules;
  private readonly queue: QueueContents;
  private readonly unsettled = new Set<PriorityRule>();
  private unsearched: Lane[] = [];
  /** The sequence from which a search that waits goes on. */
  private waitsAt: number | null = null;
  private lowered: LoweredRules | null = null;

  constructor(queue: QueueContents, rules: PriorityRules) {
    this.queue = queue;
    this.rules = rules;
  }

  get searching(): boolean {
    return this.unsearched.length > 0;
  }

  /** Whether retry() has anything left to do. */
  get pending(): boolean {
    return this.searching || this.lowered !== null;
  }

  start(): void {
    const { queue, unsettled } = this;
    const rules = new Map(this.rules.list.map((rule) => [rule, digestOf(rule)]));
    const rows = queue.parts.tables.all.get(TABLE + queue.name) ?? new Map<string, string>();
    const digests = new Set(rules.values());
    const gone = [...rows].flatMap(([digest, row]) => (digests.has(digest) ? [] : [levels(row.slice(1))]));
    let highest = 0;
    let lowestHeir = Number.POSITIVE_INFINITY;
    for (const [rule, digest] of rules) {
      // The entries of a rule that is gone pass to those that match their topics now.
      const inherits = gone.some((filter) => intersect(filter, levels(rule.localTopic)) !== null);
      if (rows.get(digest)?.[0] === SETTLED && !inherits) continue;
      unsettled.add(rule);
      highest = Math.max(highest, rule.priority);
      if (inherits) lowestHeir = Math.min(lowestHeir, rule.priority);
    }
    const lowered = new LoweredRules(queue, this.rules, lowestHeir);
    if (lowered.update()) this.lowered = lowered;
    this.unsearched = queue.lanes.filter(({ priority }) => priority < highest);
    if (this.searching) this.record();
    this.search(0);
  }

  cancel(): void {
    this.unsearched = [];
  }

  /** Lets a search that waits try again, and notices when the entries of lowered rules have left. */
  retry(): void {
    if (this.lowered?.update() === false) {
      this.lowered = null;
      this.record();
    }
    const { waitsAt } = this;
    this.waitsAt = null;
    if (waitsAt !== null) this.resume(waitsAt);
  }

  /** Adds to the bits of paused priorities those whose entries could pass an older one of their rule. */
  withFollowers(paused: number): number {
    let bits = paused | (this.lowered?.followersOf(paused) ?? 0);
    for (const { priority } of this.unsettled)
      if (paused & (1 << priority))
        for (const lane of this.unsearched) if (lane.priority < priority) bits |= 1 << lane.priority;
    return bits;
  }

  /** The priority with which a new message enters the queue. */
  entryPriority(topic: string, envelope: Envelope): number {
    const { priority } = envelope;
    const lowest = this.unsearched.at(-1)?.priority ?? priority;
    return lowest < priority && this.unsettledPriority(topic, envelope) >= priority ? lowest : priority;
  }

  /** The priority that a waiting entry should have. */
  private priorityOf(entry: Entry): number {
    return Math.max(entry.priority, this.unsettledPriority(entry.message.topic, entry));
  }

  private readonly raises = (entry: Entry): boolean => this.priorityOf(entry) > entry.priority;

  private unsettledPriority(topic: string, envelope: Envelope): number {
    let priority = 0;
    for (const rule of this.rules.rulesOf(topic, envelope))
      if (this.unsettled.has(rule)) priority = Math.max(priority, rule.priority);
    return priority;
  }

  /** @param from the first lane has been searched up to this sequence */
  private search(from: number): void {
    const lane = this.unsearched.at(0);
    if (lane === undefined) {
      this.unsettled.clear();
      this.record();
    } else if (from < lane.nextSequence && (lane.spilled > 0 || lane.shelf?.oldest !== undefined))
      lane.readStored(from, (entries, next) => this.searchPage(lane, entries, from, next));
    else {
      this.moveUp(lane, [], lane.nextSequence);
      this.unsearched.shift();
      this.search(0);
    }
  }

  private searchPage(lane: Lane, page: readonly Entry[], from: number, next: number): void {
    if (!this.searching) return;
    const { queue } = this;
    const raised = page.filter(this.raises);
    const cannotMove = (entry: Entry): boolean =>
      lane.isSpilled(entry) ? queue.store?.accepting === false : lane.shelf?.has(entry) === true;
    if (raised.some(cannotMove)) {
      this.waitsAt = from;
      return;
    }
    const read = raised.flatMap((entry) => (lane.isSpilled(entry) ? (lane.extract(entry) ?? []) : []));
    this.moveUp(lane, read, next);
    if (read.length === 0 || next >= lane.nextSequence) this.search(next);
    // Moved entries stay in memory until they are committed.
    else queue.store?.whenDurable(() => this.resume(next), false, true);
    queue.loaded(0, 0);
  }

  private resume(from: number): void {
    if (!this.searching) return;
    this.search(from);
    this.queue.loaded(0, 0);
  }

  /** Moves the raised entries whose sequences are below `below`. `read` has those that were only in the store. */
  private moveUp(from: Lane, read: readonly Entry[], below: number): void {
    const { queue } = this;
    const moves = (one: Entry): boolean => one.priority === from.priority && one.sequence < below && this.raises(one);
    const held = [...(queue.consumer?.held() ?? [])].filter(moves);
    const taken = new Set(held.filter(({ parked }) => !parked));
    const entries = [...held, ...from.extractAll(moves), ...read].sort((a, b) => a.sequence - b.sequence);
    queue.peeked = null;
    // The last goes first, or the consumer would line up an entry that has waited for the one before it.
    for (const entry of entries.toReversed()) {
      if (entry.parked) queue.setParked(entry, false);
      if (!taken.has(entry)) queue.consumer?.left?.(entry);
    }
    let at = 0;
    const moveBelow = (sequence: number): void => {
      for (; at < entries.length && entries[at].sequence < sequence; at++)
        this.changeLane(entries[at], taken.has(entries[at]));
    };
    queue.backlog?.line.promote(from.priority, below, (entry, serial) => {
      moveBelow(serial);
      return this.raises(entry) ? this.renumber(entry) : entry;
    });
    moveBelow(below);
  }

  /** In one commit, so that a crash leaves the entry in exactly one of the two lanes. */
  private changeLane(entry: Entry, isTaken: boolean): void {
    const { queue } = this;
    const before = { ...entry };
    const [from, to] = [queue.lane(before.priority), queue.lane(this.renumber(entry).priority)];
    queue.capacity.forgetOversized(from, before);
    if (!isTaken || queue.capacity.limits.withTaken) queue.capacity.noteOversized(to, entry);
    queue.store?.gather(true);
    if (!isTaken && entry.state === 'queued' && entry.flow === null) to.push(entry, entry.stored);
    else {
      if (entry.stored) to.record(entry);
      to.overtake(entry);
      to.bookMemory(entry, 1);
      if (!isTaken) to.putBack([entry]);
    }
    from.remove(before, true);
    queue.store?.join();
  }

  private renumber(entry: Entry): Entry {
    const { queue } = this;
    const { priority, sequence } = entry;
    const lane = queue.lane(this.priorityOf(entry));
    Object.assign(entry, { priority: lane.priority, sequence: lane.nextSequence++ });
    // While a bridge is replaced, the rules are the new instance's, and the user is still the old one.
    for (const listener of [queue.user, this.rules]) listener?.promoted?.({ priority, sequence }, entry);
    return entry;
  }

  /** Rows are committed in order with the entries, so the store never calls a rule settled too early. */
  private record(): void {
    const { tables } = this.queue.parts;
    const table = TABLE + this.queue.name;
    const stale = new Map(tables.all.get(table));
    const { list } = this.rules;
    for (const rule of list.some(({ priority }) => priority > 0) ? list : []) {
      const [digest, row] = [digestOf(rule), (this.unsettled.has(rule) ? UNSETTLED : SETTLED) + rule.localTopic];
      if (stale.get(digest) !== row) tables.put(table, digest, row);
      stale.delete(digest);
    }
    // The next start learns of a lowered priority only from the row of the rule that is gone.
    for (const [digest, row] of stale) {
      if (this.lowered === null) tables.delete(table, digest);
      else if (row[0] === SETTLED) tables.put(table, digest, UNSETTLED + row.slice(1));
    }
  }
}
