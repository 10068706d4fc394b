// When a reload raises the priority of a topic, its waiting entries move up with it. Otherwise newer messages would
// pass them, and the receiver would end on an old value. Entries that are shelved stay where they are. So do those in
// flight, which go first if they are put back.
//
// Lanes are searched from the highest down, each from its front. While the search reads the store, new messages of the
// raised topics enter the lowest lane, so that it finds them last. A store that takes no more ends the search.
import { matches } from '../mqtt/topic.ts';
import type { QueueStore } from '../store/store.ts';
import type { Lane } from './lane.ts';
import type { Entry, PriorityRules } from './queue.ts';

/** The queue, as a promotion sees it. */
export interface PromotionHost {
  /** Highest priority first. */
  readonly lanes: readonly Lane[];
  readonly store: QueueStore | null;
  parkedIn(lane: Lane): Iterable<Entry>;
  /** Whether it was taken when the search passed it. */
  wasInFlight(entry: Entry): boolean;
  /**
   * Gives entries their new priorities. They are in order, and either parked or extracted.
   * @param below the lane's entries in the backlog take their places among them, up to this sequence
   */
  move(lane: Lane, entries: readonly Entry[], below: number): void;
  /** A page has been searched. */
  progressed(): void;
  finished(): void;
}

function prioritiesOf({ rules, firstMatch }: PriorityRules, topic: string): number[] {
  const matching = rules.filter(({ localTopic }) => matches(localTopic, topic));
  return matching.slice(0, firstMatch ? 1 : undefined).map(({ priority = 0 }) => priority);
}

/** The priority that `rules` give to a waiting message. It is never lowered: later messages follow it anyway. */
export function raisedPriority(rules: PriorityRules, topic: string, priority: number): number {
  const now = prioritiesOf(rules, topic);
  return now.includes(priority) ? priority : Math.max(priority, ...now);
}

export function mayRaise(before: PriorityRules, after: PriorityRules): boolean {
  const keyOf = ({ rules, firstMatch }: PriorityRules): string =>
    JSON.stringify([firstMatch, rules.map(({ localTopic, priority = 0 }) => [localTopic, priority])]);
  return after.rules.some(({ priority = 0 }) => priority > 0) && keyOf(before) !== keyOf(after);
}

export class Promotion {
  private readonly host: PromotionHost;
  private readonly rules: PriorityRules;
  /** The rules that waiting entries may have been queued under. */
  private readonly earlier: readonly PriorityRules[];
  private readonly unsearched: Lane[];

  /** @param unfinished the promotion that this one replaces */
  constructor(host: PromotionHost, before: PriorityRules, rules: PriorityRules, unfinished: Promotion | null) {
    const highest = Math.max(...rules.rules.map(({ priority = 0 }) => priority));
    this.host = host;
    this.rules = rules;
    this.earlier = [...(unfinished?.earlier ?? []), before];
    this.unsearched = host.lanes.filter(({ priority }) => priority < highest);
    unfinished?.unsearched.splice(0);
  }

  /** The priority with which a new message enters the queue. */
  entryPriority(topic: string, priority: number): number {
    const lowest = this.unsearched.at(-1)?.priority ?? priority;
    if (lowest >= priority || this.earlier.every((one) => prioritiesOf(one, topic).includes(priority))) return priority;
    return raisedPriority(this.rules, topic, lowest) === priority ? lowest : priority;
  }

  /** @param from the first lane has been searched up to this sequence */
  search(from = 0): void {
    const { unsearched, host } = this;
    const lane = unsearched.at(0);
    if (lane === undefined) {
      host.finished();
      return;
    }
    this.searchMemory(lane);
    if (lane.spilled === 0 || from >= lane.nextSequence || host.store?.accepting === false) {
      host.move(lane, [], lane.nextSequence);
      unsearched.shift();
      this.search();
      return;
    }
    lane.readSpilled(from, (entries, next) => {
      if (unsearched.length === 0) return;
      // The head may have been refilled meanwhile.
      this.searchMemory(lane);
      const raised = entries.flatMap((entry) => (this.isRaised(entry) ? (lane.extract(entry) ?? []) : []));
      host.move(lane, raised, next);
      if (raised.length === 0 || next >= lane.nextSequence) this.search(next);
      // The copies stay in memory until they are committed.
      else host.store?.whenDurable(() => this.resume(next), false, true);
      host.progressed();
    });
  }

  private resume(from: number): void {
    if (this.unsearched.length === 0) return;
    this.search(from);
    this.host.progressed();
  }

  private searchMemory(lane: Lane): void {
    const isRaised = (entry: Entry): boolean => this.isRaised(entry);
    const raised = [...this.host.parkedIn(lane)].filter(isRaised).concat(lane.extractAll(isRaised));
    raised.sort((a, b) => a.sequence - b.sequence);
    this.host.move(lane, raised, raised.at(-1)?.sequence ?? 0);
  }

  /** A conflated entry that was taken before gives way to a newer one by itself. */
  private isRaised(entry: Entry): boolean {
    const { state, flow, message, priority } = entry;
    if (state !== 'queued' || flow !== null || this.host.wasInFlight(entry)) return false;
    return raisedPriority(this.rules, message.topic, priority) > priority;
  }
}
