// Decides whether a QoS 0 message for a connected remote waits in the backlog, where it may be dropped, or in the queue
// with the others. The backlog is for a line that is slower than its sources. A line is also full while it catches up
// after an outage, but then the queue shrinks, and nothing needs to be dropped.
import { roomBeside } from '../../base/fair-backlog.ts';
import type { Queue, Shedding } from '../../queue/queue.ts';
import { WRITE_BUFFER } from './connection.ts';

export class Overload {
  private readonly queue: Queue;
  /** The least that has waited in the queue since the bridge connected; 0 once it has caught up, or cannot. */
  private owedBytes = 0;

  constructor(queue: Queue) {
    this.queue = queue;
  }

  connected(): void {
    this.owedBytes = this.queuedBytes;
  }

  sheds(lineIsFull: boolean): boolean {
    const { queuedBytes, owedBytes } = this;
    this.owedBytes = queuedBytes > owedBytes + WRITE_BUFFER ? 0 : Math.min(owedBytes, queuedBytes);
    return this.owedBytes === 0 && (lineIsFull || this.queue.backlogLength > 0);
  }

  /** @param unsentBytes in the connection's writer */
  shedding(unsentBytes: number): Shedding {
    return { maxBytes: roomBeside(unsentBytes, WRITE_BUFFER), dropsNewest: false, reason: 'slow' };
  }

  private get queuedBytes(): number {
    return this.queue.bytes - this.queue.backlogBytes;
  }
}
