// Decides when to send PINGREQ and when a connection is dead. connection.ts polls it once a tick and only sets fields
// in between, to keep the cost per message low. Sources: MQTT 5.0 and 3.1.1 sections 3.1.2.10, 3.12.
import { backoffMs } from '../../../core/base/backoff.ts';

export interface KeepAliveOptions {
  /** 0 = no keep alive. */
  readonly intervalMs: number;
  /** Ping the remote after this long without an acknowledgement. */
  readonly progressMs: number;
  /** Timeout for any data after a ping, on an idle line. */
  readonly answerMs: number;
  readonly timeoutScale: TimeoutScale;
}

/** Doubles the timeout, across connections, so that a large message passes even the slowest line in the end. */
export interface TimeoutScale {
  /** How often in a row the time has run out. */
  timeouts: number;
}

/** Fraction of the keep alive after which to ping, so that the packet arrives in time. */
const PART = 0.75;
const MAX_FACTOR = 32;
/** A ping waits behind earlier output, which is given the time it takes at 64 kbit/s. */
const SLOW_BYTES_PER_SECOND = 8000;

export function slowLineMs(bytes: number): number {
  return Math.floor(bytes / SLOW_BYTES_PER_SECOND) * 1000;
}

export class KeepAlive {
  intervalMs: number;
  /** Since the last poll: data sent, a sign of life, an acknowledgement. */
  spoke = false;
  heard = false;
  acknowledged = false;
  private readonly options: KeepAliveOptions;
  private spokeMs: number;
  private heardMs: number;
  private acknowledgedMs: number;
  /** When the unanswered ping was sent; -1 = none. */
  private askedMs = -1;
  private timeoutMs = 0;

  constructor(options: KeepAliveOptions, nowMs: number) {
    this.options = options;
    this.intervalMs = options.intervalMs;
    this.spokeMs = nowMs;
    this.heardMs = nowMs;
    this.acknowledgedMs = nowMs;
  }

  scale(timeouts: number): void {
    this.options.timeoutScale.timeouts = timeouts;
  }

  /**
   * @param waits whether any sent message is unacknowledged
   * @param aheadBytes output that may have to cross the line before the remote has anything to answer
   */
  poll(nowMs: number, waits: boolean, aheadBytes: number): 'alive' | 'ping' | 'dead' {
    const { answerMs, progressMs, timeoutScale } = this.options;
    if (!waits) timeoutScale.timeouts = 0;
    if (this.spoke) this.spokeMs = nowMs;
    if (this.heard) {
      this.heardMs = nowMs;
      this.askedMs = -1;
    }
    if (this.acknowledged || !waits) this.acknowledgedMs = nowMs;
    this.spoke = false;
    this.heard = false;
    this.acknowledged = false;
    const dueMs = this.intervalMs > 0 ? this.intervalMs * PART : Number.POSITIVE_INFINITY;
    if (this.askedMs >= 0) {
      if (nowMs - this.askedMs < this.timeoutMs) return nowMs - this.spokeMs >= dueMs ? 'ping' : 'alive';
      if (waits) timeoutScale.timeouts++;
      return 'dead';
    }
    // Either side's silence counts [MQTT-3.1.2-20].
    const idle = nowMs - Math.min(this.spokeMs, this.heardMs) >= dueMs;
    if (!idle && nowMs - this.acknowledgedMs < progressMs) return 'alive';
    if (!idle && !waits) return 'alive';
    this.askedMs = nowMs;
    this.acknowledgedMs = nowMs;
    const firstMs = answerMs + slowLineMs(aheadBytes);
    this.timeoutMs = backoffMs(timeoutScale.timeouts, { firstMs, maxMs: MAX_FACTOR * firstMs });
    return 'ping';
  }
}
