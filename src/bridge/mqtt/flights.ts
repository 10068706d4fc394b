// The messages sent to a remote broker, by packet id and in the order sent. Owned by queue.ts.
import { Fifo } from '../../base/queue.ts';
import { type OutMessage, PUBLISH_IDS, packetIdOf } from './out-message.ts';

export class Flights {
  /** In the order sent; a message that is done stays until all before it are done. */
  readonly order = new Fifo<OutMessage>();
  /** Messages that await an acknowledgement. */
  readonly byId = new Map<number, OutMessage>();
  /** Messages still to be resent to a resumed session, in their original order. */
  readonly owed = new Set<OutMessage>();

  /** Unacknowledged messages on the current connection. */
  get count(): number {
    return this.byId.size - this.owed.size;
  }

  add(message: OutMessage): void {
    this.byId.set(packetIdOf(message), message);
    this.order.push(message);
  }

  /** Messages whose PUBLISH on the current connection has had no answer, oldest first. */
  unanswered(): OutMessage[] {
    return [...this.order].filter((message) => message.state === 'sent' && !this.owed.has(message));
  }

  /** False if the packet id of `message` would wrap around to that of the oldest message. */
  hasIdFor(message: OutMessage): boolean {
    const oldest = this.order.peek();
    return oldest === undefined || message.sequence - oldest.sequence < PUBLISH_IDS;
  }

  /** Removes the leading messages that are done. Returns the sequence of the last spooled one, or -1. */
  shiftDone(): number {
    let last = -1;
    for (let head = this.order.peek(); head?.state === 'done'; head = this.order.peek()) {
      this.order.shift();
      if (head.spooled) last = head.sequence;
    }
    return last;
  }

  clear(): void {
    this.order.clear();
    this.byId.clear();
    this.owed.clear();
  }
}
