// Reconnect backoff for a lost server, and when to give up. Made by leg.ts. Only tracks time.

const FIRST_MS = 500;
const MOST_MS = 10_000;
/** This many consecutive sessions ending this soon after CONNACK mean that the server rejects the client's traffic. */
const SHORT_MS = 2000;
const SHORT_COUNT = 3;

export class Retries {
  private waitMs = FIRST_MS;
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
    if (!short) this.waitMs = FIRST_MS;
    return this.shortCount >= SHORT_COUNT;
  }

  /** Milliseconds until the next try: doubled each time. */
  nextMs(): number {
    const { waitMs } = this;
    this.waitMs = Math.min(waitMs * 2, MOST_MS);
    return waitMs;
  }
}
