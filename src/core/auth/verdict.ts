// Combines verdicts: all must allow, and one denial is enough. A denial also wins over a source that cannot decide.
// Used by authorizer.ts and absent.ts. Pure.
import type { Verdict } from './auth.ts';

/** Rejects only if no source denies and at least one could not decide. */
export function allOf(verdicts: readonly Verdict[]): Verdict {
  if (verdicts.includes(false)) {
    verdicts.forEach(abandon);
    return false;
  }
  if (verdicts.every((verdict) => verdict === true)) return true;
  return settled(verdicts);
}

/** For a verdict that will not be awaited: its rejection must not end the process. The source logs its own failure. */
export function abandon(verdict: Verdict): void {
  if (typeof verdict !== 'boolean') verdict.catch(() => {});
}

async function settled(verdicts: readonly Verdict[]): Promise<boolean> {
  const known = await Promise.allSettled(verdicts);
  if (known.some((one) => one.status === 'fulfilled' && !one.value)) return false;
  for (const one of known) if (one.status === 'rejected') throw one.reason;
  return true;
}
