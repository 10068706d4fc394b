// Which states of a bridge are no fault. The gateway, `ctl` and the console must agree on that. Runs in browsers too.

/** `silent` is among them because a plain pub promises its subscribers nothing. */
export function isSoundState(state: string): boolean {
  return state === 'listening' || state === 'connected' || state === 'silent';
}
