// When the end of a certificate or revocation list is near enough for a warning. The gateway, `doctor` and the console
// must agree on that. Runs in browsers too.

const SOON_MS = 30 * 86_400_000;

/** @param key the key of the configuration that names the file */
export function isRevocationList({ key }: { readonly key: string }): boolean {
  return key.endsWith('.crlfile');
}

/** Also true once it has expired. */
export function isExpiring(key: string, fromMs: number, untilMs: number, nowMs: number): boolean {
  return isRevocationList({ key }) ? isListExpiring(fromMs, untilMs, nowMs) : untilMs - nowMs <= SOON_MS;
}

/**
 * Lists are often issued for a week or a month, and would warn from their first minute. So they warn in the last third
 * of their period at the earliest.
 */
export function isListExpiring(fromMs: number, untilMs: number, nowMs: number): boolean {
  return untilMs - nowMs <= Math.min(SOON_MS, (untilMs - fromMs) / 3);
}
