// A token bucket: an average rate with a burst. It starts full. The balance may go negative: input already received
// is handled in full, and the debt is repaid by waiting. The caller passes the time, in monotonic milliseconds.

export class TokenBucket {
  private perSecond: number;
  private burst: number;
  private tokens: number;
  private lastMs: number;

  /** @param burst the size of the bucket, at least one token; by default one second's worth */
  constructor(perSecond: number, nowMs: number, burst = perSecond) {
    this.perSecond = perSecond;
    this.burst = Math.max(1, burst);
    this.tokens = this.burst;
    this.lastMs = nowMs;
  }

  /** Changes the limits and keeps the balance. */
  setRate(perSecond: number, burst: number): void {
    this.perSecond = perSecond;
    this.burst = Math.max(1, burst);
  }

  /** Whole tokens available; negative when in debt. */
  available(nowMs: number): number {
    this.tokens = Math.min(this.burst, this.tokens + (Math.max(0, nowMs - this.lastMs) * this.perSecond) / 1000);
    this.lastMs = nowMs;
    return Math.floor(this.tokens);
  }

  /** Takes one token; false if there is none. */
  tryTake(nowMs: number): boolean {
    if (this.available(nowMs) < 1) return false;
    this.tokens--;
    return true;
  }

  /** Takes tokens, on credit if there are too few. */
  take(count: number): void {
    this.tokens -= count;
  }

  /** Milliseconds until the bucket holds `count` tokens, after any debt has been repaid. */
  waitMs(nowMs: number, count = 1): number {
    return this.available(nowMs) >= count ? 0 : ((count - this.tokens) * 1000) / this.perSecond;
  }

  isFull(nowMs: number): boolean {
    this.available(nowMs);
    return this.tokens >= this.burst;
  }
}
