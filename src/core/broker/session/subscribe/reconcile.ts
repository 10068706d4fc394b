// Brings a session's subscriptions in line with the present users, rights and rewrite rules, whether its client is
// connected or not.
import type { Identity } from '../../../auth/auth.ts';
import type { StoredSubscription } from '../../../store/store.ts';
import type { ClientPolicy } from '../../policy/policy.ts';
import { lasting } from '../origin.ts';
import type { Core } from '../session.ts';
import type { Session } from '../state.ts';
import { judgedBy, put, remove, split, suspendShares } from './subscriptions.ts';

/** A subscription that belongs under another filter now. */
interface Move {
  readonly from: StoredSubscription;
  readonly to: StoredSubscription;
}

/** Removes the subscriptions that `denied` holds for. Returns how many there were. */
export function endDenied(core: Core, session: Session, denied: (who: Identity, filter: string) => boolean): number {
  const ended = [...session.subscriptions.keys()].filter((filter) => denied(session.identity, judgedBy(core, filter)));
  for (const topicFilter of ended) {
    remove(core, session, topicFilter);
    core.emit({ kind: 'unsubscribed', clientId: session.clientId, topicFilter });
  }
  return ended.length;
}

/** Nobody can collect what the session of a removed user takes from a shared subscription, so it takes nothing. */
export function checkOwner(core: Core, session: Session): void {
  suspendShares(core, session, session.client === null && isOwnerRemoved(core, session));
}

function isOwnerRemoved(core: Core, { identity, unclaimed }: Session): boolean {
  // The owner of a session from an old store format is not known well enough to call it removed.
  return !unclaimed && identity.partial !== true && !core.absentees.access(identity).vouches(identity);
}

/** Keeps the will and the shared messages of one closing client from reaching another that is not closed yet. */
export function detachTogether(core: Core, sessions: readonly Session[]): void {
  for (const session of sessions)
    if (!session.outbox.resumable || isOwnerRemoved(core, session)) suspendShares(core, session, true);
  const outboxes = sessions.filter(({ client }) => client !== null).map(({ outbox }) => outbox);
  for (const outbox of outboxes) if (outbox.resumable) outbox.detach();
  // These come last, because they hand over their shared messages at once.
  for (const outbox of outboxes) if (!outbox.resumable) outbox.detach();
}

/** $exclusive/ has been turned on or off. Of the sessions that now claim one filter, the first keeps it. */
export function followExclusives(core: Core, session: Session): void {
  const { clientId } = session;
  for (const subscription of [...session.subscriptions.values()]) {
    const { topicFilter } = subscription;
    const filter = judgedBy(core, topicFilter);
    if (filter === (core.exclusives.heldBy(clientId, topicFilter) ?? topicFilter)) continue;
    const stays = filter === topicFilter || !core.exclusives.taken(filter, clientId);
    remove(core, session, topicFilter);
    if (stays) put(core, session, subscription);
    core.emit({ kind: stays ? 'subscribed' : 'unsubscribed', clientId, topicFilter });
  }
}

/**
 * Moves each subscription to the filter that the same SUBSCRIBE would get now. One that would be refused there stays
 * where it is. Returns a promise if the authorizer has to be waited for.
 */
export function followRewrites(core: Core, session: Session, isAlive: () => boolean): Promise<void> | undefined {
  if (session.unclaimed || session.subscriptions.size === 0) return undefined;
  const policy = core.policies?.of(session.identity) ?? null;
  const moves = [...session.subscriptions.values()].flatMap((one) => moveOf(core, session, policy, one) ?? []);
  const authorizer = session.currentAccess?.authorizer;
  if (moves.length === 0 || authorizer === undefined) return undefined;
  const who = lasting(session.identity);
  const verdicts = moves.map(({ to }) => authorizer.subscribe(who, judgedBy(core, to.topicFilter), to.qos));
  const move = (allowed: readonly boolean[]): undefined => {
    const isCurrent = ({ from }: Move): boolean => session.subscriptions.get(from.topicFilter) === from;
    if (isAlive())
      moveAll(
        core,
        session,
        moves.filter((one, i) => allowed[i] && isCurrent(one)),
      );
  };
  if (verdicts.every((verdict) => typeof verdict === 'boolean')) return move(verdicts);
  return Promise.all(verdicts.map((verdict) => Promise.resolve(verdict).catch(() => false))).then(move);
}

function moveOf(core: Core, session: Session, policy: ClientPolicy | null, from: StoredSubscription): Move | null {
  const { topicFilter } = from;
  if (policy?.subscriptions.some((automatic) => automatic.topicFilter === topicFilter)) return null;
  const asked = from.asked || topicFilter;
  const [prefix, inner] = split(core, asked);
  const mount = policy?.mount ?? '';
  // It was made below another mount point, and must not cross to this one.
  if (!inner.startsWith(mount)) return null;
  const placed = policy === null ? asked : policy.filter(prefix + inner.slice(mount.length));
  if (typeof from.asked !== 'string') {
    // From an old store format: it may be the result of a rule. If no rule applies to it, take it as it stands.
    if (placed === topicFilter) session.subscriptions.set(topicFilter, { ...from, asked: '' });
    return null;
  }
  if (placed === topicFilter || typeof placed === 'number') return null;
  const judged = judgedBy(core, placed);
  if (judged !== placed && core.exclusives.taken(judged, session.clientId)) return null;
  return { from, to: { ...from, topicFilter: placed, asked: placed === asked ? '' : asked } };
}

/** All leave before any arrives: one may move to where another has been. */
function moveAll(core: Core, session: Session, moves: readonly Move[]): void {
  const { clientId } = session;
  for (const { from } of moves) {
    remove(core, session, from.topicFilter);
    core.emit({ kind: 'unsubscribed', clientId, topicFilter: from.topicFilter });
  }
  for (const { to } of moves) {
    put(core, session, to);
    core.emit({ kind: 'subscribed', clientId, topicFilter: to.topicFilter });
  }
}
