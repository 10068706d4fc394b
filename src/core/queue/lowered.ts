// Keeps the order of a rule whose priority was lowered. Its older entries stay in their higher lane and leave first,
// unless that lane is paused (Queue.pausePriorities). The lanes with the rule's later entries must then pause too.
//
// Pauses are rare, so the lanes are read only when the first one begins. Until that is done, a pause holds for all
// lower lanes.
import type { QueueContents } from './contents.ts';
import type { Lane } from './lane.ts';
import type { Entry, PriorityRules } from './queue.ts';

export class LoweredRules {
  private readonly queue: QueueContents;
  private readonly rules: PriorityRules;
  /** The lanes that may have entries of a lowered rule, and the sequence at which those end. */
  private readonly ends = new Map<Lane, number>();
  /** By a rule's present priority: the bits of the higher lanes in which it has entries. */
  private readonly found = new Map<number, number>();
  private state: 'unread' | 'reading' | 'read' = 'unread';

  /** @param least the lowest priority of a rule that may have been lowered */
  constructor(queue: QueueContents, rules: PriorityRules, least: number) {
    this.queue = queue;
    this.rules = rules;
    for (const lane of queue.lanes) if (lane.priority > least) this.ends.set(lane, lane.nextSequence);
  }

  /** Forgets the lanes whose older entries have left. Returns whether any lane remains. */
  update(): boolean {
    for (const [lane, end] of this.ends) {
      const fronts = [lane.freshSequence, lane.returned.peek()?.sequence ?? end, lane.shelf?.oldest?.sequence ?? end];
      const remains = Math.min(...fronts) < end || this.outOfLine(lane).some(({ sequence }) => sequence < end);
      if (!remains) this.ends.delete(lane);
    }
    return this.ends.size > 0;
  }

  /** The bits of the priorities that have to wait for these. */
  followersOf(paused: number): number {
    const suspects = [...this.ends.keys()].reduce((bits, { priority }) => bits | (1 << priority), 0);
    if ((paused & suspects) === 0) return 0;
    if (this.state === 'unread') void this.read();
    if (this.state !== 'read') return belowHighest(paused & suspects);
    let followers = 0;
    for (const [priority, lanes] of this.found)
      followers |= belowHighest(paused & suspects & lanes) & ((suspects & lanes) | (1 << priority));
    return followers;
  }

  private async read(): Promise<void> {
    this.state = 'reading';
    for (const [lane, end] of [...this.ends])
      for await (const entry of lane.browse(this.outOfLine(lane))) {
        if (entry.sequence >= end) break;
        this.note(entry);
      }
    this.state = 'read';
  }

  private note(entry: Entry): void {
    const { found } = this;
    for (const { priority } of this.rules.rulesOf(entry.message.topic, entry))
      if (priority < entry.priority) found.set(priority, (found.get(priority) ?? 0) | (1 << entry.priority));
  }

  /** The lane's entries that the consumer or the backlog has. */
  private outOfLine(lane: Lane): Entry[] {
    const { consumer, backlog } = this.queue;
    return [...(consumer?.held() ?? []), ...(backlog?.line ?? [])].filter(({ priority }) => priority === lane.priority);
  }
}

/** All bits below the highest of these. */
function belowHighest(bits: number): number {
  return bits === 0 ? 0 : (1 << (31 - Math.clz32(bits))) - 1;
}
