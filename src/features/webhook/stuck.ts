// The keys by which events keep their order. The key of an event is its client, but a rule or a box is one client for
// many devices, and one device's event must not hold up all the others. So while an event is *stuck*, which means that
// it keeps drawing 502 or 504, its client has a key for each topic.
import { BoundedCache } from '../../core/base/collections/bounded.ts';
import type { Delivery } from '../../core/queue/delivery.ts';
import type { Entry } from '../../core/queue/queue.ts';

/** With fewer answers, a hiccup of the service would cost the order. */
const STUCK_ANSWERS = 8;
const MAX_CLIENTS = 10_000;

export class StuckEvents {
  /** Whether the keys no longer match the stuck events. They may change only while no request is in flight. */
  areKeysOutdated = false;
  /** The sequence of each client's stuck event. */
  private readonly stuck = new Map<string, number>();
  /** The clients that have a key for each topic. */
  private split = new Set<string>();
  /** By client: the topic of its events, or null if they have several. */
  private readonly onlyTopics = new BoundedCache<string, string | null>(MAX_CLIENTS);

  keyOf({ label, message }: Entry): string {
    const client = label ?? '';
    const known = this.onlyTopics.get(client);
    if (known !== null && known !== message.topic)
      this.onlyTopics.set(client, known === undefined ? message.topic : null);
    return this.split.has(client) && message.origin.kind !== 'server' ? `${client}\0${message.topic}` : client;
  }

  /** The event has drawn a 502 or 504. */
  refused({ entry, history }: Delivery): void {
    const client = entry.label ?? '';
    if (history.busyAnswers < STUCK_ANSWERS || this.stuck.has(client)) return;
    // New keys make the queue start again from its front, which is wasted on a client that has only one topic.
    if (this.onlyTopics.get(client) !== null) return;
    this.stuck.set(client, entry.sequence);
    this.areKeysOutdated = true;
  }

  /** The event has left the queue. */
  left({ label, sequence }: Entry): void {
    if (this.stuck.get(label ?? '') !== sequence) return;
    this.stuck.delete(label ?? '');
    this.areKeysOutdated = true;
  }

  /** The queue is empty. A purge does not name the events that it has not read. */
  clear(): void {
    this.areKeysOutdated ||= this.stuck.size > 0;
    this.stuck.clear();
  }

  updateKeys(): void {
    this.split = new Set(this.stuck.keys());
    this.areKeysOutdated = false;
  }
}
