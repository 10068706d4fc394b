// What is left in the queue of a session that has ended: messages of shared subscriptions go to other members (MQTT 5.0
// section 4.8.2), the rest is dropped. Called by outbox.ts, and by the native engine for what a stop has interrupted.
import { randomUUID } from 'node:crypto';
import type { Clock } from '../../base/clock.ts';
import { hasExpired, type Message } from '../../mqtt/message.ts';
import type { Entry, Queue, QueueDrop } from '../../queue/queue.ts';
import type { Redelivery } from './delivery.ts';

/** The names of stored queues whose sessions have ended start with this. */
export const ENDED = 'ended:';

/** A new name for the queue of a session that ends. */
export function endedName(clientId: string): string {
  return `${ENDED}${randomUUID()}:${clientId}`;
}

export function endedClientId(name: string): string {
  return name.slice(name.indexOf(':', ENDED.length) + 1);
}

export interface Heir {
  readonly clock: Clock;
  redeliver(share: string, message: Message): Redelivery;
  /** Counts an entry that was handed over (null) or dropped. */
  left(entry: Entry, reason: QueueDrop | null): void;
}

/** Hands over or drops a taken entry. Returns true if it is stored elsewhere now. */
export function bequeath(queue: Queue, entry: Entry, heir: Heir): boolean {
  // A QoS 2 message sent to this member must not go to another [MQTT-4.8.2-5].
  const share = entry.qos === 2 && entry.state !== 'queued' ? null : entry.label;
  // For another member the delivery has not started [MQTT-3.3.2-5].
  const expired = share !== null && hasExpired(entry.message, heir.clock);
  const outcome = share === null || expired ? 'nobody' : heir.redeliver(share, entry.message);
  queue.discard(entry, outcome === 'stored');
  heir.left(entry, expired ? 'expired' : outcome === 'nobody' ? 'session-ended' : null);
  return outcome === 'stored';
}

/** Does so for all waiting entries, as fast as the store reads them. */
export function bequeathAll(queue: Queue, heir: Heir): Promise<number> {
  queue.online = true;
  return queue.drain((entry) => void bequeath(queue, entry, heir));
}
