// The priorities whose batches a hub has refused because of its disk. No message is at fault, so none loses its place:
// the priority pauses as a whole, and then probes with its oldest message. A disk that is nearly full refuses only what
// it would have to store, so the other priorities go on, in batches of their own.
import type { Clock } from '../../../core/base/clock.ts';
import type { Queue } from '../../../core/queue/queue.ts';
import { pauseMs } from '../../../core/queue/retry/breaker.ts';

/** A priority whose probe is this late has no messages any more, or no connection. */
const UNPROBED_MS = 5000;

export class RefusedPriorities {
  private readonly queue: Queue;
  private readonly clock: Clock;
  /** By priority: its pauses so far, and the monotonic time of its next probe (Infinity while one is on its way). */
  private readonly refused = new Map<number, { pauses: number; dueMs: number }>();

  constructor(queue: Queue, clock: Clock) {
    this.queue = queue;
    this.clock = clock;
  }

  /** Why messages wait; null if none does, and during the first pause. */
  get problem(): string | null {
    const recentMs = this.clock.mono() - UNPROBED_MS;
    const lasts = [...this.refused.values()].some(({ pauses, dueMs }) => pauses > 1 && dueMs > recentMs);
    return lasts ? "the hub's disk, which is full or fails" : null;
  }

  has(priority: number): boolean {
    return this.refused.has(priority);
  }

  /** Takes the priorities of a refused batch. */
  add(priorities: ReadonlySet<number>): void {
    for (const priority of priorities) {
      const pauses = this.refused.get(priority)?.pauses ?? 0;
      this.refused.set(priority, { pauses: pauses + 1, dueMs: this.clock.mono() + pauseMs(pauses) });
    }
    this.update();
  }

  /** A message has been packed. If it is a probe, nothing of its priority follows it. */
  sent(priority: number): void {
    const refused = this.refused.get(priority);
    if (refused === undefined) return;
    refused.dueMs = Number.POSITIVE_INFINITY;
    this.update();
  }

  /** The probes on their way will have no outcome. */
  recalled(): void {
    for (const refused of this.refused.values()) if (!Number.isFinite(refused.dueMs)) refused.dueMs = 0;
    this.update();
  }

  /** A message of this priority has had an outcome that the disk does not explain. */
  delete(priority: number): void {
    if (this.refused.delete(priority)) this.update();
  }

  clear(): void {
    this.refused.clear();
    this.update();
  }

  /** Ends the pauses that are over. Call periodically. */
  update(): void {
    let paused = 0;
    for (const [priority, { dueMs }] of this.refused) if (dueMs > this.clock.mono()) paused |= 1 << priority;
    this.queue.pausePriorities(paused);
  }
}
