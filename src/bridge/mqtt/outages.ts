// Tells a sender of batches which failures to put down to its hub, although the dispatcher would blame the message and
// let others overtake it. Each doubt is limited, so a wrong one only costs a bad message a few more attempts.
//
//   restart  A hub refuses probes that come out of turn, but forgets that when it restarts. After it
//            was unreachable, the probes therefore stay with the oldest message.
//   relapse  The hub has taken only messages whose turn it was, such as alarms, and closes again. That shows nothing
//            against the messages that failed before.
import { type DeliveryFailure, isCostly } from '../../queue/delivery.ts';
import type { QueuePosition } from '../../queue/sorted.ts';

const MOST_DOUBTS = 4;

export class HubOutages {
  private state: 'working' | 'failing' | 'restarted' = 'working';
  /** The first message of the latest batch that failed, and how often a restart has excused it. */
  private latest = { priority: 0, sequence: 0, excuses: 0 };
  /** By priority: the sequences of the messages on which the hub has closed, until one of them is overtaken. */
  private readonly closedOn = new Map<number, Set<number>>();
  /** Since one of those priorities last made progress. */
  private relapses = 0;

  /** Takes the first message of a batch. Returns whether the probes must begin again with the oldest message. */
  failed(failure: DeliveryFailure, { priority, sequence }: QueuePosition): boolean {
    const { closedOn, latest } = this;
    if (failure === 'closed') closedOn.set(priority, (closedOn.get(priority) ?? new Set<number>()).add(sequence));
    if (latest.priority !== priority || latest.sequence !== sequence) this.latest = { priority, sequence, excuses: 0 };
    const isExcused = this.state === 'restarted' && isCostly(failure) && ++this.latest.excuses <= MOST_DOUBTS;
    if (!isExcused) this.state = 'failing';
    return isExcused;
  }

  /** Returns the same as failed(). */
  unreachable(): boolean {
    // The message may be what brings the hub down.
    if (this.state !== 'failing' || this.latest.excuses > MOST_DOUBTS) return false;
    this.state = 'restarted';
    return true;
  }

  delivered({ priority, sequence }: QueuePosition): void {
    const sequences = this.closedOn.get(priority);
    this.state = 'working';
    if (sequences === undefined) return;
    this.relapses = 0;
    sequences.delete(sequence);
    if ([...sequences].some((failed) => failed < sequence)) this.closedOn.clear();
    else if (sequences.size === 0) this.closedOn.delete(priority);
  }

  /** Call when the hub closes after it took messages. Returns whether the earlier failures must be forgotten. */
  takeRelapse(): boolean {
    return this.closedOn.size > 0 && ++this.relapses <= MOST_DOUBTS;
  }
}
