// Keeps a retained message that was refused or unanswered, and is sent again, from replacing a newer one at the remote.
import type { Entry, Queue } from '../../queue/queue.ts';

export class RetainedOrder {
  private readonly queue: Queue;
  /** By priority and remote topic: the sequence of the newest retained message that has overtaken others. */
  private readonly newest = new Map<string, number>();

  constructor(queue: Queue) {
    this.queue = queue;
  }

  /** Call before the entry leaves the queue. `overtakes`: an older message is still in flight. */
  delivered(topic: string, entry: Entry, overtakes: boolean): void {
    const { queue, newest } = this;
    if (queue.depth === 1) newest.clear();
    else if ((overtakes || queue.inLine < queue.length) && !this.isSuperseded(topic, entry))
      newest.set(`${entry.priority} ${topic}`, entry.sequence);
  }

  /** Whether the entry has to go without RETAIN. */
  isSuperseded(topic: string, { priority, sequence }: Entry): boolean {
    return this.newest.size > 0 && sequence < (this.newest.get(`${priority} ${topic}`) ?? 0);
  }
}
