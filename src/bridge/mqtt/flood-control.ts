// Gives a bridge precedence over a source that floods it. In equal turns the source would win: one read brings a
// thousand messages, while the bridge sends one window. Its queue would grow without end beside an idle line.
//
// So after each read, such a source waits for as long as the queue is long and the remote acknowledges quickly. A slow
// line holds nobody up, since that is what the queue is for. Nor does a source that the gateway reads with ease wait:
// an NNG publisher would then drop what it cannot send.
import type { Clock } from '../../base/clock.ts';
import type { FloodedReceiver } from '../../base/pace.ts';
import type { Queue } from '../../queue/queue.ts';

const LONG_QUEUE = 1024;
/** A flood begins when its reads take this share of a period, and ends when there is none for a while. */
const FLOOD = { periodMs: 250, share: 1 / 3, quietMs: 1000 } as const;
/** A wait is counted in looks, so that time in which the process does not run is not held against the remote. */
const LOOK_MS = 1;
const MOST_LOOKS = 100;
/** A quick remote acknowledges at least this many messages in this many looks. */
const QUICK = { count: 16, looks: 4 } as const;

export type FloodedQueue = Pick<Queue, 'inLine' | 'totals'>;

export class FloodControl implements FloodedReceiver {
  private readonly queue: FloodedQueue;
  private readonly clock: Clock;
  private period = { sinceMs: 0, readingMs: 0 };
  private floodedMs = Number.NEGATIVE_INFINITY;
  /** The queue's count of deliveries when the remote last proved slow. */
  private deliveredCount = 0;

  constructor(queue: FloodedQueue, clock: Clock) {
    this.queue = queue;
    this.clock = clock;
  }

  get isBehind(): boolean {
    return this.queue.inLine > LONG_QUEUE;
  }

  holdsBack(readMs: number): boolean {
    const nowMs = this.clock.mono();
    if (nowMs - this.period.sinceMs > FLOOD.periodMs) this.period = { sinceMs: nowMs, readingMs: 0 };
    this.period.readingMs += readMs;
    if (this.period.readingMs < FLOOD.share * FLOOD.periodMs && nowMs - this.floodedMs > FLOOD.quietMs) return false;
    this.floodedMs = nowMs;
    return this.queue.totals.delivered - this.deliveredCount >= QUICK.count;
  }

  whenRelieved(go: () => void): void {
    const { clock, queue } = this;
    let looks = 0;
    let last = { looks, delivered: queue.totals.delivered };
    const timer = clock.every(LOOK_MS, () => {
      const { delivered } = queue.totals;
      looks++;
      if (delivered - last.delivered >= QUICK.count) last = { looks, delivered };
      const isSlow = looks - last.looks >= QUICK.looks;
      if (this.isBehind && !isSlow && looks < MOST_LOOKS) return;
      timer.cancel();
      this.floodedMs = clock.mono();
      if (isSlow) this.deliveredCount = delivered;
      go();
    });
  }
}
