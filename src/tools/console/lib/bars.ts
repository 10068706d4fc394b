// A distribution as bars, one per bucket, from the first non-empty bucket to the last. Pure; used by ui/histogram.tsx.

export interface Bar {
  /** The bucket's upper bound; for the overflow bucket, its lower bound. */
  readonly bound: number;
  readonly over: boolean;
  readonly count: number;
  /** Fraction of the total, 0 to 1. */
  readonly share: number;
}

/** `counts` has one more entry than `bounds`: the overflow bucket. */
export function barsOf(bounds: readonly number[], counts: readonly number[]): Bar[] {
  const all = counts.reduce((sum, one) => sum + one, 0);
  const first = counts.findIndex((one) => one > 0);
  if (first < 0) return [];
  const last = counts.findLastIndex((one) => one > 0);
  return counts.slice(first, last + 1).map((one, i) => {
    const at = Math.min(first + i, bounds.length - 1);
    return { bound: bounds[at] ?? 0, over: first + i >= bounds.length, count: one, share: one / all };
  });
}
