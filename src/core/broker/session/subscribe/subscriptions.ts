// Adds and removes a session's subscriptions. Keeps the router, journal, quota counts and exclusive filters
// ($exclusive/...) in sync. Validation is up to the caller.
import { EXCLUSIVE_PREFIX, isShared, parseShare } from '../../../mqtt/topic.ts';
import type { StoredSubscription } from '../../../store/store.ts';
import { countSubscriptions } from '../quotas.ts';
import type { Core } from '../session.ts';
import type { Session } from '../state.ts';

/** Subscriptions of an ending session that are withdrawn in one go. Thousands of deep ones would hold the loop. */
const WITHDRAWN_AT_ONCE = 64;

/** Whether two subscriptions have the same options. */
export function same(a: StoredSubscription, b: StoredSubscription): boolean {
  return (
    a.qos === b.qos &&
    a.noLocal === b.noLocal &&
    a.retainAsPublished === b.retainAsPublished &&
    a.retainHandling === b.retainHandling &&
    a.subscriptionIdentifier === b.subscriptionIdentifier &&
    (a.asked ?? '') === (b.asked ?? '')
  );
}

/** Activates a subscription; returns true if its filter was already subscribed. */
export function put(
  core: Core,
  session: Session,
  subscription: StoredSubscription,
  tell = session.outbox.durable,
): boolean {
  const { topicFilter } = subscription;
  const filter = judgedBy(core, topicFilter);
  if (filter !== topicFilter && !core.exclusives.taken(filter, session.clientId))
    core.exclusives.take(filter, session.clientId);
  const existed = route(core, session, subscription);
  if (!session.subscriptions.has(topicFilter)) {
    countSubscriptions(session, 1);
    countSuspended(core, session, topicFilter, 1);
  }
  session.subscriptions.set(topicFilter, subscription);
  if (tell) core.journal.subscriptionPut(session.clientId, subscription);
  return existed;
}

/** The subscriptions of all sessions, including suspended ones, which the router does not have. */
export function subscriptionTotal(core: Core): number {
  return core.router.subscriptionCount + core.router.sharedCount + core.suspendedShares;
}

function countSuspended(core: Core, session: Session, topicFilter: string, more: 1 | -1): void {
  if (session.sharesSuspended && isShared(topicFilter)) core.suspendedShares += more;
}

/** Registers a subscription with the router, which treats exclusive ones as ordinary. */
function route(core: Core, session: Session, subscription: StoredSubscription): boolean {
  const share = parseShare(subscription.topicFilter);
  if (share !== null && session.sharesSuspended) return false;
  const topicFilter = core.exclusives.heldBy(session.clientId, subscription.topicFilter) ?? subscription.topicFilter;
  return core.router.subscribe({
    ...subscription,
    topicFilter,
    receiver: session.outbox,
    filter: share?.topicFilter ?? topicFilter,
    shareName: share?.shareName ?? null,
  });
}

/** Unregisters a subscription that was already removed from the session. */
function withdraw(core: Core, session: Session, topicFilter: string): void {
  const exclusive = core.exclusives.heldBy(session.clientId, topicFilter);
  if (exclusive !== null) core.exclusives.release(exclusive);
  core.router.unsubscribe(session.outbox, exclusive ?? topicFilter);
  // Exclusive and ordinary subscriptions to one filter share a router entry: restore the remaining one.
  const twin = session.subscriptions.get(exclusive ?? EXCLUSIVE_PREFIX + topicFilter);
  if (twin === undefined) return;
  if (exclusive !== null || core.exclusives.heldBy(session.clientId, twin.topicFilter) !== null)
    route(core, session, twin);
}

/** Stops all deliveries to an ending session that has many subscriptions. False if it has few: nothing is done. */
export function retire(core: Core, session: Session): boolean {
  if (session.subscriptions.size <= WITHDRAWN_AT_ONCE) return false;
  session.retired = true;
  core.router.invalidate();
  return true;
}

/** Withdraws the subscriptions of a session that ends; those of a retired one in slices, except exclusive ones. */
export function withdrawAll(core: Core, session: Session): void {
  const filters = [...session.subscriptions.keys()];
  const rest: string[] = [];
  session.subscriptions.clear();
  for (const topicFilter of filters) {
    countSuspended(core, session, topicFilter, -1);
    if (session.retired && !topicFilter.startsWith(EXCLUSIVE_PREFIX)) rest.push(topicFilter);
    else withdraw(core, session, topicFilter);
  }
  if (rest.length === 0) return;
  const step = (i: number): undefined => void core.router.unsubscribe(session.outbox, rest[i]);
  core.pace.later(() => void core.pace.walk(rest.length, step));
}

/** Takes a session out of its shared subscriptions' groups, or puts it back. It keeps the subscriptions. */
export function suspendShares(core: Core, session: Session, suspended: boolean): void {
  if (session.sharesSuspended === suspended) return;
  session.sharesSuspended = suspended;
  for (const subscription of session.subscriptions.values()) {
    if (!isShared(subscription.topicFilter)) continue;
    core.suspendedShares += suspended ? 1 : -1;
    if (suspended) core.router.unsubscribe(session.outbox, subscription.topicFilter);
    else route(core, session, subscription);
  }
}

/** Splits off a $share or $exclusive prefix. Returns the prefix and the filter. */
export function split(core: Pick<Core, 'policies'>, topicFilter: string): readonly [string, string] {
  const inner = parseShare(topicFilter)?.topicFilter ?? judgedBy(core, topicFilter);
  return [topicFilter.slice(0, topicFilter.length - inner.length), inner];
}

/** The filter used to authorize a subscription. */
export function judgedBy(core: Pick<Core, 'policies'>, topicFilter: string): string {
  const exclusive = core.policies?.exclusive === true && topicFilter.startsWith(EXCLUSIVE_PREFIX);
  return exclusive ? topicFilter.slice(EXCLUSIVE_PREFIX.length) : topicFilter;
}

/** Ends a subscription; false when there is none. */
export function remove(core: Core, session: Session, topicFilter: string): boolean {
  if (!session.subscriptions.delete(topicFilter)) return false;
  countSubscriptions(session, -1);
  countSuspended(core, session, topicFilter, -1);
  withdraw(core, session, topicFilter);
  session.outbox.dropReplay(topicFilter);
  if (session.outbox.durable) core.journal.subscriptionDelete(session.clientId, topicFilter);
  return true;
}
