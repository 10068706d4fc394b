// Finds the retained messages for a new subscription and checks their publishers' rights. Called by subscribe.ts.
// Source: MQTT 5.0 section 3.3.1.3.
import type { Message } from '../../../mqtt/message.ts';
import type { StoredSubscription } from '../../../store/store.ts';
import type { RetainedReplay } from '../../delivery/delivery.ts';
import { releasable } from '../origin.ts';
import type { Core } from '../session.ts';
import type { Session } from '../state.ts';

/** `filter` is the subscription's filter as the router knows it. Returns null if a short search shows no state. */
export function replayOf(
  core: Core,
  session: Session,
  filter: string,
  subscription: StoredSubscription,
): RetainedReplay | null {
  if (core.router.retainedInPieces(filter).next().done === true) return null;
  const messages = core.router.retainedInPieces(filter, subscription.qos === 2);
  const target = {
    receiver: session.outbox,
    qos: subscription.qos,
    retainAsPublished: true,
    subscriptionIdentifiers: subscription.subscriptionIdentifier > 0 ? [subscription.subscriptionIdentifier] : null,
    own: null,
    share: null,
    order: 0,
  };
  const party = `client:${session.clientId}`;
  /** The message that was permitted while the replay waited. */
  let permitted: Message | null = null;
  return {
    target,
    unanswered: true,
    filter: subscription.topicFilter,
    next: () => {
      const waited = permitted;
      permitted = null;
      // If it was replaced meanwhile, the subscriber receives the newer value live.
      if (waited !== null && core.router.isRetained(waited)) return waited;
      const step = messages.next();
      if (step.done === true) return null;
      const message = step.value;
      if (message === null) return undefined;
      const verdict = releasable(core, message, party);
      if (typeof verdict === 'boolean') return verdict ? message : undefined;
      return verdict.then((allowed) => {
        if (allowed) permitted = message;
      });
    },
  };
}
