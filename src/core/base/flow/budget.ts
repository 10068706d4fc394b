// The memory budget for all clients' unsent output and queues. When it is exceeded, sources are throttled to one chunk
// every few milliseconds. They are never stopped entirely, because their acknowledgements may be what frees the memory.
import type { Clock, Timer } from '../clock.ts';
import { type Log, limitLog } from '../log/log.ts';
import type { Source } from './flow.ts';

/** While over budget, each paused source is read once per interval. */
const DRIP_MS = 20;

export class Budget {
  /** Bytes; 0 = no limit. */
  limit = 0;
  private readonly used: () => number;
  private readonly clock: Clock;
  private readonly log: Log;
  private readonly throttled = new Set<Source>();
  private timer: Timer | null = null;

  constructor(clock: Clock, log: Log, used: () => number) {
    this.clock = clock;
    this.used = used;
    this.log = limitLog(log, () => clock.mono(), 10_000);
  }

  get exceeded(): boolean {
    return this.limit > 0 && this.used() > this.limit;
  }

  /** Pauses a source for up to DRIP_MS. */
  throttle(source: Source): void {
    source.pause();
    this.throttled.add(source);
    if (this.timer !== null) return;
    this.log('warn', 'GW-BUDGET', { usedBytes: this.used(), limitBytes: this.limit });
    this.timer = this.clock.after(DRIP_MS, () => this.resumeAll());
  }

  /** The source has ended. */
  release(source: Source): void {
    this.throttled.delete(source);
  }

  /** If still over budget, a source calls throttle() again after its next chunk. */
  private resumeAll(): void {
    this.timer = null;
    const paused = [...this.throttled];
    this.throttled.clear();
    for (const source of paused) source.resume();
  }
}
