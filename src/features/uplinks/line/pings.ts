// Learns from pings how much of its output a remote has read. An answer does not say which ping it is for, and may
// never come: mosquitto and NanoMQ discard a PINGRESP while their queue for the client is full. So:
//   1. An answer counts for the oldest unanswered ping. After a loss, that shows less than was read, never more.
//   2. If somebody waits and no answer comes in time, the ping is repeated, which makes up for any losses.
//   3. Answers that are then still missing may yet come, so they are never written off. Instead, each further ping is
//      sent once more for each of them. An acknowledgement names its packet, and makes the count exact again.
import { backoffMs } from '../../../core/base/backoff.ts';
import { Fifo } from '../../../core/base/collections/fifo.ts';

/** The time for an answer, beyond two round trips. It doubles while the silence lasts. */
const DEADLINE = { firstMs: 500, maxMs: 4000 } as const;
const MOST_REPEATS = 64;

export interface OpenPing {
  /** How much output was ahead of it. */
  readonly position: number;
  readonly sentMs: number;
  /** It was sent as the PINGREQs with the numbers [first, end). */
  readonly first: number;
  readonly end: number;
}

export class OpenPings {
  /** Since when a ping has been open without any answer. */
  silentSinceMs = 0;
  /** Somebody waits for the next answer. */
  awaited = false;
  /** Repeats are on their way. A new ping would now hide how many answers are missing. */
  recounting = false;
  private readonly open = new Fifo<OpenPing>();
  /** Counts of PINGREQs: those sent, those certainly read, and those whose answers seem lost. */
  private readonly count = { sent: 0, read: 0, missing: 0 };
  private lastPosition = 0;
  /** Deadlines missed in this silence, and when the last one was. */
  private missed = 0;
  private missedMs = 0;

  get oldest(): OpenPing | undefined {
    return this.open.peek();
  }

  /** Too many answers are missing to make up for them with every ping. */
  get isFarBehind(): boolean {
    return this.count.missing > MOST_REPEATS;
  }

  /** Returns how many PINGREQs to send. */
  send(position: number, sentMs: number, isRepeat: boolean): number {
    const { count, open } = this;
    const first = count.sent;
    count.sent += isRepeat || this.isFarBehind ? 1 : 1 + count.missing;
    if (open.length === 0) this.silentSinceMs = sentMs;
    if (!isRepeat || position > this.lastPosition) open.push({ position, sentMs, first, end: count.sent });
    this.lastPosition = position;
    this.recounting = isRepeat;
    return count.sent - first;
  }

  /** Returns the ping that this answer proves to have been read, if any. */
  answered(nowMs: number): OpenPing | undefined {
    const { count, open } = this;
    this.advance(Math.min(count.read + 1, count.sent), nowMs);
    return (open.peek()?.first ?? count.read) < count.read ? open.shift() : undefined;
  }

  /** The remote has answered a packet at this position. Its answers to earlier pings would have come first. */
  passed(position: number, nowMs: number): void {
    const { count, open } = this;
    while ((open.peek()?.position ?? position) < position) this.advance(open.shift()?.end ?? 0, nowMs);
    if (this.lastPosition < position && count.read < count.sent) this.advance(count.sent, nowMs);
  }

  /** Call periodically. Returns how many repeats to send. */
  tick(nowMs: number, roundTripMs: number): number {
    const { count } = this;
    const dueMs = Math.max(this.silentSinceMs, this.missedMs) + 2 * roundTripMs + backoffMs(this.missed, DEADLINE);
    if (nowMs < dueMs) return 0;
    const newest = this.open.last();
    if (newest === undefined) {
      count.missing = count.sent - count.read;
      this.recounting = false;
    }
    if (newest === undefined || !this.awaited) return 0;
    this.awaited = false;
    this.missed++;
    this.missedMs = nowMs;
    return Math.min(newest.first + 1 - count.read, MOST_REPEATS);
  }

  private advance(read: number, nowMs: number): void {
    const { count } = this;
    count.read = read;
    count.missing = Math.min(count.missing, count.sent - read);
    this.recounting &&= read + count.missing < count.sent;
    this.silentSinceMs = nowMs;
    this.awaited = false;
    this.missed = 0;
  }
}
