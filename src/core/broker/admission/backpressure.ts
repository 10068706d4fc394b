// Keeps a batch from overflowing the queue of a receiver that is connected and quick. Thousands of messages leave a
// batch at once, where single messages would have come at the pace of their line. A slow receiver must not hold up the
// others, so it is waited for once, and not again until it has caught up.
import { type Clock, sleep } from '../../base/clock.ts';
import type { Queue, QueueSet } from '../../queue/queue.ts';

/** A batch pauses when a queue is this full, and goes on when it is half empty. */
const NEARLY_FULL = 0.9;
const HALF = 0.5;
/** That may take a second, counted in looks so that a busy event loop does not count against the receiver. */
const LOOK_MS = 2;
const MOST_LOOKS = 500;

function fillOf(queue: Queue): number {
  const usedBytes = queue.limits.withTaken ? queue.depthBytes : queue.bytes;
  return usedBytes === 0 || !queue.online ? 0 : usedBytes / (usedBytes + queue.roomBytes);
}

export class Backpressure {
  private readonly queues: QueueSet;
  private readonly clock: Clock;
  private readonly slow = new WeakSet<Queue>();

  constructor(queues: QueueSet, clock: Clock) {
    this.queues = queues;
    this.clock = clock;
  }

  /** Runs `publish`, and adds the queues that it leaves nearly full to `congested`. */
  watch<Result>(congested: Set<Queue>, publish: () => Result): Result {
    const { queues, slow } = this;
    const outer = queues.onGrown;
    queues.onGrown = (queue) => {
      const fill = fillOf(queue);
      if (fill <= HALF) slow.delete(queue);
      else if (fill >= NEARLY_FULL && !slow.has(queue)) congested.add(queue);
    };
    try {
      return publish();
    } finally {
      queues.onGrown = outer;
    }
  }

  /** Resolves when each of the queues has room again, or has proved slow. */
  async relieved(congested: ReadonlySet<Queue>): Promise<void> {
    let waiting = [...congested];
    for (let looks = 0; looks < MOST_LOOKS && waiting.length > 0; looks++) {
      await sleep(this.clock, LOOK_MS);
      waiting = waiting.filter((queue) => fillOf(queue) > HALF);
    }
    for (const queue of waiting) this.slow.add(queue);
  }
}
