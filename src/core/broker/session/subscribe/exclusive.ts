// Exclusive subscriptions: $exclusive/<filter> is granted to one session at a time. Others are refused until it
// unsubscribes or ends, even while it is offline. Ordinary subscriptions to the same filter are unaffected. Made by
// broker/, one per broker. Tracks only filters and client ids.
import { EXCLUSIVE_PREFIX } from '../../../mqtt/topic.ts';

export class Exclusives {
  /** Client ids by filter, without the prefix. */
  private readonly holders = new Map<string, string>();

  get count(): number {
    return this.holders.size;
  }

  /** Whether another client has it. */
  taken(filter: string, clientId: string): boolean {
    const holder = this.holders.get(filter);
    return holder !== undefined && holder !== clientId;
  }

  take(filter: string, clientId: string): void {
    this.holders.set(filter, clientId);
  }

  /**
   * The unprefixed filter if this client holds it exclusively, otherwise null. A prefixed filter may be an ordinary
   * one, subscribed while the feature was off.
   */
  heldBy(clientId: string, topicFilter: string): string | null {
    if (!topicFilter.startsWith(EXCLUSIVE_PREFIX)) return null;
    const filter = topicFilter.slice(EXCLUSIVE_PREFIX.length);
    return this.holders.get(filter) === clientId ? filter : null;
  }

  release(filter: string): void {
    this.holders.delete(filter);
  }
}
