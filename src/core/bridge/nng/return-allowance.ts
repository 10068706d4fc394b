// The extra room of the backlog when a peer returns to stored messages. Live messages pile up behind those, however
// quick the peer is, so they may take the spare memory. Once the stored ones have left, the pile must not grow: a peer
// that is slower than its sources would fill the memory, and each alarm would wait behind all of that.
import type { Queue } from '../../queue/queue.ts';

export class ReturnAllowance {
  /** By how much the backlog may exceed its limit. */
  bytes = 0;
  /** How many of the stored messages that waited at the return are left. */
  private ahead = 0;

  /** A peer has connected. Without stored messages it gets no room, but a pile that still drains keeps what it has. */
  begin(queue: Pick<Queue, 'bytes'>, stored: number): void {
    this.ahead = stored;
    this.bytes = stored > 0 ? Number.POSITIVE_INFINITY : Math.min(this.bytes, queue.bytes);
  }

  delivered(queue: Pick<Queue, 'length' | 'bytes'>, wasStored: boolean): void {
    if (this.bytes === 0) return;
    if (queue.length === 0) this.end();
    else if (wasStored && --this.ahead === 0) this.bytes = queue.bytes;
  }

  end(): void {
    this.bytes = 0;
  }
}
