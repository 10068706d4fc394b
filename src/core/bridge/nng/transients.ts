// The messages that wait in a bridge's queue without being spooled. Nothing is promised for them yet, so their
// publishers wait until they are sent, and are refused if the bridge stops first. They are queued at QoS 0, which the
// store does not wait for, and are known here by their place in the queue.
import type { Hold } from '../../mqtt/message.ts';
import type { Entry } from '../../queue/queue.ts';
import type { ForwardRule } from './forward.ts';

/** Priorities are below this. */
const PRIORITIES = 16;

export interface Transient {
  readonly rule: ForwardRule;
  /** What it counts against the limit; 0 once it is sent, and counted as forwarded. */
  bytes: number;
  /** The publisher's acknowledgement; null in the backlog, and once it is released. */
  hold: Hold | null;
}

type Place = Pick<Entry, 'priority' | 'sequence'>;

export class Transients {
  /** The size of those whose publishers wait. */
  heldBytes = 0;
  /** Those that are sent and wait for their receipt. */
  sentCount = 0;
  private readonly byPlace = new Map<number, Transient>();

  get count(): number {
    return this.byPlace.size;
  }

  /** Those whose publishers do not wait, and so will not send them again. O(n). */
  get acknowledgedCount(): number {
    return [...this.byPlace.values()].filter(({ hold }) => hold === null).length;
  }

  add(place: Place, transient: Transient): void {
    this.byPlace.set(keyOf(place), transient);
    if (transient.hold !== null) this.heldBytes += transient.bytes;
  }

  of(place: Place): Transient | undefined {
    return this.byPlace.size === 0 ? undefined : this.byPlace.get(keyOf(place));
  }

  move(from: Place, to: Place): void {
    const transient = this.of(from);
    if (transient === undefined) return;
    this.byPlace.delete(keyOf(from));
    this.byPlace.set(keyOf(to), transient);
  }

  /** Acknowledges the publisher of one that a peer's send queue has taken. */
  sent(transient: Transient): void {
    const { hold } = transient;
    this.sentCount++;
    if (hold !== null) this.heldBytes -= transient.bytes;
    transient.bytes = 0;
    transient.hold = null;
    hold?.done();
  }

  /** Forgets one that has left the queue, and answers its publisher if that still waits. */
  remove(place: Place, reasonCode: number, delivered = false): void {
    if (this.byPlace.size > 0) this.release(keyOf(place), reasonCode, delivered);
  }

  removeAll(reasonCode: number): void {
    for (const key of [...this.byPlace.keys()]) this.release(key, reasonCode, false);
  }

  private release(key: number, reasonCode: number, delivered: boolean): void {
    const transient = this.byPlace.get(key);
    if (transient === undefined) return;
    this.byPlace.delete(key);
    if (transient.hold !== null) this.heldBytes -= transient.bytes;
    if (transient.bytes === 0) {
      this.sentCount--;
      // It stays counted as forwarded, so whatever becomes of it now counts as another message.
      if (!delivered) transient.rule.counters.matched.value++;
    }
    transient.hold?.done(reasonCode);
  }
}

function keyOf({ priority, sequence }: Place): number {
  return sequence * PRIORITIES + priority;
}
