// Exponential backoff: delays that double with each failure in a row, up to a limit. Owns no timer.

export interface BackoffOptions {
  readonly firstMs: number;
  /** The longest delay; it also limits the first. */
  readonly maxMs: number;
  /** The largest fraction cut from a delay at random, so that peers do not retry in lockstep; default 0. */
  readonly jitter?: number;
  /** In [0, 1); default Math.random. */
  readonly random?: () => number;
}

/** The delay that follows `earlier` delays in a row, for a caller that keeps the count itself. */
export function backoffMs(earlier: number, options: BackoffOptions): number {
  const { firstMs, maxMs, jitter = 0, random = Math.random } = options;
  const fullMs = Math.min(firstMs * 2 ** earlier, maxMs);
  return jitter === 0 ? fullMs : fullMs * (1 - jitter * random());
}

export class Backoff {
  /** Calls of next() since the last reset(). */
  failures = 0;
  private readonly options: BackoffOptions;

  constructor(options: BackoffOptions) {
    this.options = options;
  }

  /** Counts a failure and returns the delay before the next attempt, in milliseconds. */
  next(): number {
    return backoffMs(this.failures++, this.options);
  }

  /** Returns to the first delay, after a success. */
  reset(): void {
    this.failures = 0;
  }
}
