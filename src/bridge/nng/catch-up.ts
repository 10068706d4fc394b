// The step from stored messages back to direct ones. Until the store knows that a stored message was sent, a crash
// sends it again, but not the direct ones that have followed it. The peer would then end on an old value. So their
// publishers are acknowledged only when the store knows, and otherwise send them again.
import type { Clock, Timer } from '../../base/clock.ts';
import type { Hold, Publication } from '../../mqtt/message.ts';
import type { Queue } from '../../queue/queue.ts';

/** A peer that does not confirm its frames must not hold up the publishers for longer. */
const LONGEST_MS = 1000;

export class CatchUp {
  /** Whether a crash could repeat a stored message. */
  isOpen = false;
  private readonly queue: Pick<Queue, 'depth' | 'whenStored'>;
  private readonly clock: Clock;
  /** Counts the stored messages that were sent, so that a commit is known to cover the last of them. */
  private serial = 0;
  private isCommitting = false;
  private holds: Hold[] = [];
  private timer: Timer | null = null;

  constructor(queue: Pick<Queue, 'depth' | 'whenStored'>, clock: Clock) {
    this.queue = queue;
    this.clock = clock;
  }

  sentStored(): void {
    this.isOpen = true;
    this.serial++;
  }

  /** Call while it `isOpen`. */
  sentDirectly(from: Publication): void {
    if (from.qos === 0) return;
    const hold = from.hold();
    hold.add();
    this.holds.push(hold);
    this.timer ??= this.clock.after(LONGEST_MS, () => this.release(this.serial));
    this.commit();
  }

  /** Call when a message has left the queue. */
  commit(): void {
    if (this.holds.length === 0 || this.isCommitting || this.queue.depth > 0) return;
    const { serial } = this;
    this.isCommitting = true;
    const stored = (): void => {
      this.isCommitting = false;
      this.release(serial);
    };
    this.queue.whenStored(stored, true, false);
  }

  stop(): void {
    this.release(this.serial);
  }

  private release(serial: number): void {
    const { holds } = this;
    this.isOpen = serial !== this.serial;
    this.holds = [];
    this.timer?.cancel();
    this.timer = null;
    for (const hold of holds) hold.done();
  }
}
