// Token bucket for one rule: an average message rate, with a burst of one second's worth. Called by
// bridge/nng/forward.ts and bridge/nng/in.ts for rate-limited rules. The monotonic clock is injected.

export class RateLimit {
  private readonly perSecond: number;
  private readonly mono: () => number;
  private left: number;
  private atMs: number;

  constructor(perSecond: number, mono: () => number) {
    this.perSecond = perSecond;
    this.mono = mono;
    this.left = Math.max(1, perSecond);
    this.atMs = mono();
  }

  /** Takes one token; returns false if the bucket is empty. */
  allow(): boolean {
    const nowMs = this.mono();
    this.left = Math.min(Math.max(1, this.perSecond), this.left + ((nowMs - this.atMs) * this.perSecond) / 1000);
    this.atMs = nowMs;
    if (this.left < 1) return false;
    this.left--;
    return true;
  }
}
