// When a rule gets a higher priority, its waiting entries move up. Otherwise its newer messages would pass them, and
// the receiver would end on an old value. A lowered priority moves nothing, since later messages follow anyway.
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
import type { Envelope, QueueStore, StateTables } from '../store/store.ts';
import type { Lane } from './lane.ts';
import type { Entry, PriorityRule, PriorityRules } from './queue.ts';

/** Each queue with priorities has a table. A row is the digest of a rule -> SETTLED or UNSETTLED, and its filter. */
const TABLE = 'priorities:';
const [SETTLED, UNSETTLED] = ['=', '?'];

/** The queue, as a promotion sees it. */
export interface PromotionHost {
  readonly name: string;
  /** Highest priority first. */
  readonly lanes: readonly Lane[];
  readonly store: QueueStore | null;
  /**
   * Moves up those entries of a lane that the promotion raises, as far as their sequences are below `below`.
   * @param read those of them that were only in the store
   */
  moveUp(promotion: Promotion, lane: Lane, read: readonly Entry[], below: number): void;
  /** As for a lane that has read a page. */
  loaded(lost: 0, lostBytes: 0): void;
}

function digestOf({ localTopic, priority, identity }: PriorityRule): string {
  return createHash('sha256').update(`${priority} ${localTopic}\0${identity}`).digest('base64url');
}

export class Promotion {
  readonly rules: PriorityRules;
  private readonly host: PromotionHost;
  private readonly tables: StateTables;
  private readonly unsettled = new Set<PriorityRule>();
  private unsearched: Lane[] = [];
  /** The sequence from which a search that waits goes on. */
  private waitsAt: number | null = null;

  constructor(host: PromotionHost, tables: StateTables, rules: PriorityRules) {
    this.host = host;
    this.tables = tables;
    this.rules = rules;
  }

  get searching(): boolean {
    return this.unsearched.length > 0;
  }

  start(): void {
    const { host, unsettled } = this;
    const rules = new Map(this.rules.list.map((rule) => [rule, digestOf(rule)]));
    const rows = this.tables.all.get(TABLE + host.name) ?? new Map<string, string>();
    const digests = new Set(rules.values());
    const gone = [...rows].flatMap(([digest, row]) => (digests.has(digest) ? [] : [levels(row.slice(1))]));
    let highest = 0;
    for (const [rule, digest] of rules) {
      // The entries of a rule that is gone pass to those that match their topics now.
      const inherits = gone.some((filter) => intersect(filter, levels(rule.localTopic)) !== null);
      if (rows.get(digest)?.[0] === SETTLED && !inherits) continue;
      unsettled.add(rule);
      highest = Math.max(highest, rule.priority);
    }
    this.unsearched = host.lanes.filter(({ priority }) => priority < highest);
    if (this.searching) this.record();
    this.search(0);
  }

  cancel(): void {
    this.unsearched = [];
  }

  /** Lets a search that waits try again. */
  retry(): void {
    const { waitsAt } = this;
    this.waitsAt = null;
    if (waitsAt !== null) this.resume(waitsAt);
  }

  /** The priority with which a new message enters the queue. */
  entryPriority(topic: string, envelope: Envelope): number {
    const { priority } = envelope;
    const lowest = this.unsearched.at(-1)?.priority ?? priority;
    return lowest < priority && this.unsettledPriority(topic, envelope) >= priority ? lowest : priority;
  }

  /** The priority that a waiting entry should have. */
  priorityOf(entry: Entry): number {
    return Math.max(entry.priority, this.unsettledPriority(entry.message.topic, entry));
  }

  readonly raises = (entry: Entry): boolean => this.priorityOf(entry) > entry.priority;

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
      this.host.moveUp(this, lane, [], lane.nextSequence);
      this.unsearched.shift();
      this.search(0);
    }
  }

  private searchPage(lane: Lane, page: readonly Entry[], from: number, next: number): void {
    if (!this.searching) return;
    const { host } = this;
    const raised = page.filter(this.raises);
    const cannotMove = (entry: Entry): boolean =>
      lane.isSpilled(entry) ? host.store?.accepting === false : lane.shelf?.has(entry) === true;
    if (raised.some(cannotMove)) {
      this.waitsAt = from;
      return;
    }
    const read = raised.flatMap((entry) => (lane.isSpilled(entry) ? (lane.extract(entry) ?? []) : []));
    host.moveUp(this, lane, read, next);
    if (read.length === 0 || next >= lane.nextSequence) this.search(next);
    // Moved entries stay in memory until they are committed.
    else host.store?.whenDurable(() => this.resume(next), false, true);
    host.loaded(0, 0);
  }

  private resume(from: number): void {
    if (!this.searching) return;
    this.search(from);
    this.host.loaded(0, 0);
  }

  /** Rows are committed in order with the entries, so the store never calls a rule settled too early. */
  private record(): void {
    const { tables } = this;
    const table = TABLE + this.host.name;
    const stale = new Map(tables.all.get(table));
    const { list } = this.rules;
    for (const rule of list.some(({ priority }) => priority > 0) ? list : []) {
      const [digest, row] = [digestOf(rule), (this.unsettled.has(rule) ? UNSETTLED : SETTLED) + rule.localTopic];
      if (stale.get(digest) !== row) tables.put(table, digest, row);
      stale.delete(digest);
    }
    for (const digest of stale.keys()) tables.delete(table, digest);
  }
}
