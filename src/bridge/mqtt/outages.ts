// Tells a sender of batches where one outage of its hub ends and the next begins. The dispatcher takes a message for a
// bad one if it fails both before and after another has passed, and two outages in a row look just like that.
import type { DeliveryFailure } from '../../queue/delivery.ts';
import type { QueuePosition } from '../../queue/sorted.ts';

/** Without a limit, a steady flow of alarms would keep a bad message from ever being passed. */
const MOST_RELAPSES = 3;

export class HubOutages {
  /** Failed batches since the latest delivery, or since the probes began again. */
  private failures = 0;
  /** By priority: the sequences of the messages on which the hub has closed, until one of them is overtaken. */
  private readonly closedOn = new Map<number, Set<number>>();
  /** Since one of those priorities last made progress. */
  private relapses = 0;

  /** @param alone the batch's message, if it has only one */
  failed(failure: DeliveryFailure, alone: QueuePosition | null): void {
    this.failures++;
    if (failure !== 'closed' || alone === null) return;
    this.closedOn.set(alone.priority, (this.closedOn.get(alone.priority) ?? new Set<number>()).add(alone.sequence));
  }

  delivered({ priority, sequence }: QueuePosition): void {
    const sequences = this.closedOn.get(priority);
    this.failures = 0;
    if (sequences === undefined) return;
    this.relapses = 0;
    sequences.delete(sequence);
    if ([...sequences].some((failed) => failed < sequence)) this.closedOn.clear();
    else if (sequences.size === 0) this.closedOn.delete(priority);
  }

  /**
   * Call when the hub closes after it took messages. Returns whether the earlier failures must be forgotten: the hub
   * has taken only messages whose turn it was, which shows nothing against those that failed.
   */
  takeRelapse(): boolean {
    if (this.closedOn.size === 0 || this.relapses === MOST_RELAPSES) return false;
    this.relapses++;
    return true;
  }

  /**
   * Call when the hub cannot be reached. Returns whether the probes must begin again with the oldest message, because a
   * hub that restarts forgets whose turn it is (resumption.ts). They do not after a single failure, or a message that
   * brings the remote down could never be passed.
   */
  takeRestart(): boolean {
    if (this.failures < 2) return false;
    this.failures = 0;
    return true;
  }
}
