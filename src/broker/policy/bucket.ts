// A token bucket with a rate per second and a burst size. Used by quota.ts. The balance may go negative: input already
// received is handled in full, and the debt is repaid by waiting. Pure; the caller passes the time.

export class Bucket {
  /** Tokens per second. */
  private readonly rate: number;
  private readonly capacity: number;
  private tokens: number;
  private lastMs: number;

  /** @param burst tokens that may be taken at once; at least one. @param nowMs monotonic */
  constructor(rate: number, burst: number, nowMs: number) {
    this.rate = rate;
    this.capacity = Math.max(1, burst);
    this.tokens = this.capacity;
    this.lastMs = nowMs;
  }

  /** Whole tokens available; negative when in debt. */
  available(nowMs: number): number {
    this.tokens = Math.min(this.capacity, this.tokens + ((nowMs - this.lastMs) * this.rate) / 1000);
    this.lastMs = nowMs;
    return Math.floor(this.tokens);
  }

  take(count: number): void {
    this.tokens -= count;
  }

  /** Milliseconds until a token is available, after any debt has been repaid. */
  waitMs(nowMs: number): number {
    if (this.available(nowMs) > 0) return 0;
    return Math.ceil(((1 - this.tokens) * 1000) / this.rate);
  }

  /** Whether the bucket has refilled completely. */
  isFull(nowMs: number): boolean {
    this.available(nowMs);
    return this.tokens >= this.capacity;
  }
}
