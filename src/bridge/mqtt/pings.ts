// Learns from pings how much of its output a remote has read. An answer does not say which ping it is for, and may
// never come: mosquitto and NanoMQ discard a PINGRESP while their queue for the client is full. So:
//   1. An answer counts for the oldest open ping. After a loss, that shows less than the remote has read, never more.
//   2. If somebody waits and no answer comes in time, each open ping is repeated, which makes up for any losses.
//   3. When only repeats are left, the remote has read all that is ahead of them. Their answers come at once, or they
//      are written off. Either way, the count is exact again.
import { backoffMs } from '../../base/backoff.ts';
import { Fifo } from '../../base/queue.ts';

/** The time for an answer, beyond two round trips. It doubles while the silence lasts. */
const DEADLINE = { firstMs: 500, maxMs: 4000 } as const;
const MOST_REPEATS = 64;

export interface OpenPing {
  /** How much output was ahead of it. */
  readonly position: number;
  readonly sentMs: number;
}

export class OpenPings {
  /** Since when a ping has been open without any answer. */
  silentSinceMs = 0;
  /** Somebody waits for the next answer. */
  awaited = false;
  private readonly open = new Fifo<OpenPing>();
  /** How many of the newest are repeats. */
  private repeats = 0;
  /** Deadlines missed in this silence, and when the last one was. */
  private missed = 0;
  private missedMs = 0;

  get oldest(): OpenPing | undefined {
    return this.open.peek();
  }

  /** A new ping would now get the answer of a repeat, so the count could not become exact. */
  get recounting(): boolean {
    return this.repeats > 0;
  }

  sent(ping: OpenPing, isRepeat: boolean): void {
    if (this.open.length === 0) this.silentSinceMs = ping.sentMs;
    this.open.push(ping);
    this.repeats = isRepeat ? this.repeats + 1 : 0;
  }

  /** Returns the ping that an answer counts for. */
  answered(nowMs: number): OpenPing | undefined {
    const ping = this.open.shift();
    this.repeats = Math.min(this.repeats, this.open.length);
    this.silentSinceMs = nowMs;
    this.awaited = false;
    this.missed = 0;
    return ping;
  }

  /** Call periodically. Returns how many repeats to send. */
  tick(nowMs: number, roundTripMs: number): number {
    const dueMs = Math.max(this.silentSinceMs, this.missedMs) + 2 * roundTripMs + backoffMs(this.missed, DEADLINE);
    if (nowMs < dueMs) return 0;
    const originals = this.open.length - this.repeats;
    if (originals === 0) {
      this.open.clear();
      this.repeats = 0;
    }
    if (originals === 0 || !this.awaited) return 0;
    this.awaited = false;
    this.missed++;
    this.missedMs = nowMs;
    return Math.min(originals, MOST_REPEATS);
  }
}
