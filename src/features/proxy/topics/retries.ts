// Reconnect backoff for a lost server, and when to give up. Only tracks time.
import { Backoff } from '../../../core/base/backoff.ts';

/** This many consecutive sessions ending this soon after CONNACK mean that the server rejects the client's traffic. */
const SHORT_MS = 2000;
const SHORT_COUNT = 3;

export class Retries {
  private readonly backoff = new Backoff({ firstMs: 500, maxMs: 10_000 });
  private openedMs = 0;
  private shortCount = 0;

  /** A session has begun. */
  opened(nowMs: number): void {
    this.openedMs = nowMs;
  }

  /** A session has ended. Returns true after too many short sessions in a row. */
  lost(nowMs: number): boolean {
    const short = nowMs - this.openedMs < SHORT_MS;
    this.shortCount = short ? this.shortCount + 1 : 0;
    if (!short) this.backoff.reset();
    return this.shortCount >= SHORT_COUNT;
  }

  /** Milliseconds until the next try: doubled each time. */
  nextMs(): number {
    return this.backoff.next();
  }
}
