// Decides where a QoS 0 message for a connected remote waits, and how many may. The backlog, where it may be dropped,
// is for a line that is slower than its sources. A line is also full while it catches up after an outage, but then the
// queue shrinks, and nothing needs to be dropped.
//
// A *burst* arrives whole: only the memory budget limits its backlog. It becomes an *overload* when the line needs more
// than CLEAR_MS for what waits, and that keeps growing: by BURST_BYTES after the first moments, or for as long again.
// The backlog is then kept short, so that the messages which pass are fresh, until the line has caught up.
import type { Clock } from '../../../core/base/clock.ts';
import { roomBeside } from '../../../core/base/flow/fair-backlog.ts';
import type { Queue, Shedding } from '../../../core/queue/queue.ts';
import { type RemoteConnection, WRITE_BUFFER } from '../line/connection.ts';

const CLEAR_MS = 10_000;
/** More than the writer and the largest socket buffer of Linux hold together. */
const BURST_BYTES = 10 * 1024 * 1024;
/** The time that TCP and line-limit.ts take to reach the rate of a line. */
const RAMP = { ms: 1000, roundTrips: 12 } as const;

export type LineUse = Pick<RemoteConnection, 'written' | 'unsentBytes' | 'roundTripMs'>;

export class Overload {
  private readonly queue: Queue;
  private readonly clock: Clock;
  private state: 'catching-up' | 'keeping-up' | 'burst' | 'overload' = 'keeping-up';
  /** While catching up: the least that has waited in the queue. */
  private owedBytes = 0;
  /** During a burst: the time and the counts when the current period of CLEAR_MS began. */
  private period = { sinceMs: 0, sentBytes: 0, waitingBytes: 0 };
  /** During a burst: what waited at the end of its ramp. That alone never makes an overload. */
  private onsetBytes = 0;

  constructor(queue: Queue, clock: Clock) {
    this.queue = queue;
    this.clock = clock;
  }

  connected(): void {
    this.owedBytes = this.queuedBytes;
    this.state = 'catching-up';
  }

  /** Call periodically, and for each QoS 0 message that cannot leave at once. */
  update(line: LineUse): void {
    const { queuedBytes, owedBytes } = this;
    if (this.state === 'catching-up') {
      this.owedBytes = Math.min(owedBytes, queuedBytes);
      if (this.owedBytes === 0 || queuedBytes > owedBytes + WRITE_BUFFER) this.state = 'keeping-up';
    } else if (this.queue.sheddableBytes === 0) this.state = 'keeping-up';
    else if (this.state !== 'overload') this.judgeBurst(line);
  }

  /** Whether such a message belongs in the backlog. A full queue would drop it, or an acknowledged one for it. */
  sheds(lineIsFull: boolean): boolean {
    if (this.queue.fullBy !== null) return true;
    return this.state !== 'catching-up' && (lineIsFull || this.queue.backlogLength > 0);
  }

  /** @param maxByteRate 0 = none */
  shedding(unsentBytes: number, maxByteRate: number): Shedding {
    const isBurst = this.state !== 'overload';
    const clearedBytes =
      isBurst || maxByteRate === 0 ? WRITE_BUFFER : Math.max(WRITE_BUFFER / 4, (maxByteRate * CLEAR_MS) / 1000);
    const maxBytes = Math.min(clearedBytes, roomBeside(unsentBytes, WRITE_BUFFER));
    return { maxBytes, burstBytes: isBurst ? Number.POSITIVE_INFINITY : 0, dropsNewest: false, reason: 'slow' };
  }

  private judgeBurst({ written, unsentBytes, roundTripMs }: LineUse): void {
    const sinceMs = this.clock.mono();
    const sentBytes = written - unsentBytes;
    const waitingBytes = this.queue.sheddableBytes + unsentBytes;
    if (this.state === 'keeping-up') {
      this.state = 'burst';
      this.period = { sinceMs, sentBytes, waitingBytes: 0 };
    }
    const { period } = this;
    const elapsedMs = sinceMs - period.sinceMs;
    if (elapsedMs < RAMP.ms + RAMP.roundTrips * roundTripMs) {
      if (period.waitingBytes === 0) this.onsetBytes = waitingBytes;
      return;
    }
    const clearedBytes = ((sentBytes - period.sentBytes) * CLEAR_MS) / elapsedMs;
    if (waitingBytes > Math.max(this.onsetBytes + BURST_BYTES, clearedBytes)) this.state = 'overload';
    if (elapsedMs < CLEAR_MS) return;
    // A remote that pauses says nothing about the line.
    const wasBehind = clearedBytes > 0 && period.waitingBytes > clearedBytes;
    if (wasBehind && waitingBytes > period.waitingBytes) this.state = 'overload';
    this.period = { sinceMs, sentBytes, waitingBytes };
  }

  private get queuedBytes(): number {
    return this.queue.bytes - this.queue.backlogBytes;
  }
}
