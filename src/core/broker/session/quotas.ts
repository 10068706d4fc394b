// The quota scopes that a session counts towards (policy/policy.ts). Called by the steps of connect/connect.ts, by
// registry.ts and subscribe/subscribe.ts. Without quotas there are no scopes, and these functions do nothing.
import { CONNECTION_RATE_EXCEEDED, QUOTA_EXCEEDED } from '../../mqtt/reason.ts';
import type { Usage, Whose } from '../policy/policy.ts';
import type { Refusal } from './peer.ts';
import type { Core } from './session.ts';
import type { Session } from './state.ts';

/** How long a client is paused after a quota refusal. */
export const RELAX_MS = 20;
/** Maximum delay of a CONNECT; beyond this, clients give up. */
const LONGEST_WAIT_MS = 5000;

/** Rate-limits a CONNECT. Returns null to proceed, a promise to proceed later, or a refusal. */
export function throttleConnect(core: Core, scopes: readonly Usage[]): Refusal | Promise<null> | null {
  const nowMs = core.clock.mono();
  let waitMs = 0;
  for (const [i, scope] of scopes.entries()) {
    const ms = scope.connectMs(nowMs);
    if (ms > waitMs) waitMs = ms;
    if (ms === 0 || (scope.action === 'delay' && ms <= LONGEST_WAIT_MS)) continue;
    scope.count('connects', 'refused');
    for (const taken of scopes.slice(0, i + 1)) taken.giveBackConnect();
    return { reasonCode: CONNECTION_RATE_EXCEEDED, why: 'too many connections per second' };
  }
  if (waitMs === 0) return null;
  for (const scope of scopes) scope.count('connects', 'delayed');
  return new Promise((resolve) => core.clock.after(waitMs, () => resolve(null)));
}

/**
 * Checks the session quotas.
 * @param known the client's existing session, if any
 */
export function checkSessions(core: Core, known: Session | undefined, whose: Whose): Refusal | null {
  if (core.quotas === null) return null;
  for (const scope of core.quotas.of(whose, core.clock.mono())) {
    if (!scope.full('sessions') || known?.scopes.includes(scope) === true) continue;
    scope.count('sessions', 'refused');
    return { reasonCode: QUOTA_EXCEEDED, why: 'session quota exceeded' };
  }
  return null;
}

/** Assigns a new or reconnected session to the scopes of its current identity. */
export function enterScopes(core: Core, session: Session): void {
  const scopes = core.quotas?.of(core.absentees.current(session.identity), core.clock.mono()) ?? NONE;
  if (scopes.length === 0 && session.scopes.length === 0) return;
  leaveScopes(session);
  session.scopes = scopes;
  for (const scope of scopes) {
    scope.sessions++;
    scope.subscriptions += session.subscriptions.size;
  }
}

/** Removes a session from its scopes. Call before clearing its subscriptions. */
export function leaveScopes(session: Session): void {
  for (const scope of session.scopes) {
    scope.sessions--;
    scope.subscriptions -= session.subscriptions.size;
  }
  session.scopes = NONE;
}

export function countSubscriptions(session: Session, more: number): void {
  for (const scope of session.scopes) scope.subscriptions += more;
}

/** Whether a quota forbids another subscription; counts the refusal. */
export function noMoreSubscriptions(session: Session): boolean {
  for (const scope of session.scopes) {
    if (!scope.full('subscriptions')) continue;
    scope.count('subscriptions', 'refused');
    return true;
  }
  return false;
}

/** Total refusals in a session's scopes so far. */
export function refusals({ scopes }: Session): number {
  let sum = 0;
  for (const scope of scopes) sum += scope.refusals;
  return sum;
}

const NONE: readonly Usage[] = [];
