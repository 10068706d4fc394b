// Hands a shared subscription's message from one member to another, and keeps it until one has room. Invariants:
//   1. A message that waits here is as safe as it was: stored if it comes from a stored queue, otherwise in memory.
//   2. It is dropped only if it expires, no member is left that could take it, or memory is full.
// After a restart, a stored line is handed over like the queue of a session that has ended (leftovers.ts).
// Source: MQTT 5.0 section 4.8.2.
import type { Clock, Timer } from '../../base/clock.ts';
import type { Drops } from '../../base/drops.ts';
import { Hold, type Message, Publication } from '../../mqtt/message.ts';
import { limitsOf, newEnvelope, type Queue, type QueueSet } from '../../queue/queue.ts';
import type { Journal } from '../../store/store.ts';
import type { HeirChoice, OutboxLimits, Redelivery, SharedHandover } from './delivery.ts';
import { endedName } from './leftovers.ts';

/** Room that appears without a member sending anything, as by expiry or new rights, is noticed this late. */
const RETRY_MS = 1000;

export interface HandoverParts {
  readonly clock: Clock;
  readonly journal: Journal;
  readonly drops: Drops;
  readonly queues: QueueSet & { readonly memoryBytes: number };
  heir(share: string, publication: Publication): HeirChoice;
  limits(): OutboxLimits;
  later(go: () => void): void;
}

export class Handovers implements SharedHandover {
  private readonly parts: HandoverParts;
  /** The lines of waiting messages, by shared subscription. A line is removed when it is empty. */
  private readonly inMemory = new Map<string, Queue>();
  private readonly inStore = new Map<string, Queue>();
  /** The message that place() has given to a member; null again if that member has returned it at once. */
  private placing: Message | null = null;
  private timer: Timer | null = null;
  private scheduled = false;
  private stopped = false;

  constructor(parts: HandoverParts) {
    this.parts = parts;
  }

  pass(share: string, message: Message, stored: boolean): Redelivery {
    // The loop of place() goes on to the next member: recursion would overflow the stack in a large group.
    if (this.placing === message) {
      this.placing = null;
      return 'taken';
    }
    const lines = stored ? this.inStore : this.inMemory;
    const outcome = lines.has(share) ? 'full' : this.place(share, message);
    if (outcome !== 'full') return outcome;
    const { queues, drops, limits } = this.parts;
    if (!stored && queues.memoryBytes + message.bytes > (limits().totalBytes || Number.POSITIVE_INFINITY)) {
      drops.report('queue-full', message.topic, message.origin, share);
      return 'taken';
    }
    const line = lines.get(share) ?? this.open(share, stored);
    lines.set(share, line);
    message.settle();
    line.append(message, newEnvelope(message.qos, { label: share }), null, true);
    return stored && message.qos > 0 ? 'stored' : 'taken';
  }

  wake(): void {
    if (this.scheduled || this.timer === null) return;
    this.scheduled = true;
    this.parts.later(() => {
      this.scheduled = false;
      if (!this.stopped) this.pump();
    });
  }

  stop(): void {
    this.stopped = true;
    this.disarm();
  }

  private disarm(): void {
    this.timer?.cancel();
    this.timer = null;
  }

  private open(share: string, stored: boolean): Queue {
    const { clock, queues, limits } = this.parts;
    const maxAgeMs = limits().queue?.maxAgeMs ?? 0;
    // What enters was within the limits of a session.
    const unlimited = limitsOf(null, { maxBytes: Number.POSITIVE_INFINITY, maxAgeMs, atShare: 'refuse' });
    const line = queues.open(endedName(share), unlimited, stored);
    line.user = { readable: () => this.wake(), dropped: () => {} };
    line.online = true;
    if (!this.stopped) this.timer ??= clock.every(RETRY_MS, () => this.wake());
    return line;
  }

  private pump(): void {
    for (const lines of [this.inStore, this.inMemory]) {
      for (const [share, line] of lines) {
        this.pumpLine(share, line);
        if (line.depth > 0) continue;
        lines.delete(share);
        this.parts.queues.remove(line.name);
      }
    }
    if (this.inMemory.size + this.inStore.size === 0) this.disarm();
  }

  private pumpLine(share: string, line: Queue): void {
    const { drops, journal } = this.parts;
    const before = line.totals.delivered;
    for (let entry = line.take(); entry !== null; entry = line.take()) {
      const { message } = entry;
      const hasLeft = line.doneWith(entry, () => {
        const outcome = this.place(share, message);
        if (outcome === 'nobody') drops.report('session-ended', message.topic, message.origin, share);
        return outcome !== 'full';
      });
      if (hasLeft) continue;
      line.putBack([entry]);
      break;
    }
    if (journal.durable && line.totals.delivered > before) journal.barrierAll(new Hold());
  }

  /** Tries members until one keeps the message. */
  private place(share: string, message: Message): Redelivery | 'full' {
    const publication = new Publication(message.origin);
    publication.load(message);
    publication.promised = true;
    const outer = this.placing;
    for (;;) {
      const heir = this.parts.heir(share, publication);
      if (heir === 'full' || heir === 'nobody') return heir;
      this.placing = message;
      heir.receiver.deliver(publication, heir);
      const isKept = this.placing === message;
      this.placing = outer;
      if (isKept) return publication.stored ? 'stored' : 'taken';
    }
  }
}
