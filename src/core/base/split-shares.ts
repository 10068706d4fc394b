// Which part of the clients each share of a proxy's `split` really gets, for `check` and for REST. Pure.
// All splits of a proxy hash the same key, and give the lowest hashes to their first share. So the clients that a
// route's split passes on have high hashes, and the first shares of a later split get fewer of them, or none.

export interface WrittenShare {
  readonly percent: number | '*';
  readonly upstream: string | null;
}

export interface TrueShare {
  readonly percent: number;
  readonly upstream: string | null;
}

function rounded(percent: number): number {
  return Number(percent.toFixed(2));
}

/**
 * Leaves out the shares that get no client.
 * @param taken the percent that an earlier split has taken of these clients. The result is about those that are left.
 */
export function trueShares(shares: readonly WrittenShare[], taken = 0): TrueShare[] {
  let end = 0;
  return shares.flatMap(({ upstream, percent }) => {
    const start = Math.max(end, taken);
    end = percent === '*' ? 100 : Math.min(100, rounded(end + percent));
    return end > start ? { upstream, percent: rounded((100 * (end - start)) / (100 - taken)) } : [];
  });
}

/** The percent that a split takes, if it takes some clients and passes on the others; otherwise null. */
export function partTaken(shares: readonly WrittenShare[]): number | null {
  const sum = rounded(trueShares(shares).reduce((total, { percent }) => total + percent, 0));
  return sum > 0 && sum < 100 ? sum : null;
}
