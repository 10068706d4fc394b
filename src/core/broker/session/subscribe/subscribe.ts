// SUBSCRIBE and UNSUBSCRIBE: grants filters and finds their retained messages. See MQTT 5.0 sections 3.8 to 3.11.
// Called by served.ts and suback.ts; returns the codes that suback.ts sends. May wait for an authorizer or a time
// slice.

import type { Access } from '../../../auth/auth.ts';
import { ProtocolError } from '../../../base/errors.ts';
import { cutText } from '../../../base/text/cut.ts';
import type { Qos, SubscribePacket, SubscriptionRequest, UnsubscribePacket } from '../../../mqtt/packet.ts';
import {
  MALFORMED_PACKET,
  NO_SUBSCRIPTION_EXISTED,
  NOT_AUTHORIZED,
  PROTOCOL_ERROR,
  QUOTA_EXCEEDED,
  SHARED_SUBSCRIPTIONS_NOT_SUPPORTED,
  SUCCESS,
  TOPIC_FILTER_INVALID,
  UNSPECIFIED_ERROR,
  WILDCARD_SUBSCRIPTIONS_NOT_SUPPORTED,
} from '../../../mqtt/reason.ts';
import {
  EXCLUSIVE_PREFIX,
  exceedsLevels,
  hasWildcard,
  isShared,
  isTopicFilter,
  parseShare,
} from '../../../mqtt/topic.ts';
import type { StoredSubscription } from '../../../store/store.ts';
import type { ListenerContext } from '../../broker.ts';
import type { RetainedReplay } from '../../delivery/delivery.ts';
import type { ClientPolicy } from '../../policy/policy.ts';
import type { Cap } from '../caps.ts';
import { mostQos } from '../connect/checks.ts';
import { judgedSubscribe } from '../denials.ts';
import { noMoreSubscriptions } from '../quotas.ts';
import type { Core } from '../session.ts';
import type { Session } from '../state.ts';
import { replayOf } from './retained.ts';
import { judgedBy, put, remove, same, split, subscriptionTotal } from './subscriptions.ts';

/** A request with its effective filter. `asked`: the filter before rewriting, below the mount point, if it differs. */
type Placed = SubscriptionRequest & { readonly asked?: string };

/** What the checks of a request need of the broker. */
type Checker = Pick<Core, 'limits' | 'policies'> & { readonly stats: Pick<Core['stats'], 'rewrittenSubscribe'> };

/** A request that passed the checks, with the filter the router takes. */
interface Checked {
  readonly request: Placed;
  readonly filter: string;
  readonly shareName: string | null;
  readonly exclusive: boolean;
  /** The filter used for authorization. */
  readonly judged: string;
}

/**
 * Validates one request; `policy`, if set, may rewrite its filter. Returns a failure code if no client could be granted
 * it. Throws for errors that close the connection.
 */
export function checkRequest(core: Checker, policy: ClientPolicy | null, asked: SubscriptionRequest): Checked | number {
  const limits = core.limits;
  if (isShared(asked.topicFilter)) {
    if (asked.noLocal) throw new ProtocolError(PROTOCOL_ERROR, 'No Local on a shared subscription'); // [MQTT-3.8.3-4]
    if (!limits.sharedAvailable) return SHARED_SUBSCRIPTIONS_NOT_SUPPORTED;
    // [MQTT-4.8.2-1] [MQTT-4.8.2-2]
    if (parseShare(asked.topicFilter) === null) throw malformed(asked.topicFilter);
  } else if (!isTopicFilter(asked.topicFilter)) throw malformed(asked.topicFilter); // [MQTT-4.7.1-1] [MQTT-4.7.3-1]
  const request = placed(core, policy, asked);
  if (typeof request === 'number') return request;
  const { topicFilter } = request;
  const share = parseShare(topicFilter);
  if (share !== null)
    return checkFilter(core, { request, filter: share.topicFilter, shareName: share.shareName, judged: topicFilter });
  if (core.policies?.exclusive !== true || !topicFilter.startsWith(EXCLUSIVE_PREFIX))
    return checkFilter(core, { request, filter: topicFilter, shareName: null, judged: topicFilter });
  const filter = topicFilter.slice(EXCLUSIVE_PREFIX.length);
  if (!isTopicFilter(filter) || isShared(filter)) return TOPIC_FILTER_INVALID;
  return checkFilter(core, { request, filter, shareName: null, judged: filter }, true);
}

/** The request with its filter rewritten by the policy, or a reason code. */
function placed(core: Checker, policy: ClientPolicy | null, asked: SubscriptionRequest): Placed | number {
  const topicFilter = policy === null ? asked.topicFilter : policy.filter(asked.topicFilter);
  if (typeof topicFilter === 'number') return topicFilter;
  if (topicFilter === asked.topicFilter) return asked;
  core.stats.rewrittenSubscribe++;
  const [prefix, inner] = split(core, asked.topicFilter);
  const mounted = prefix + (policy?.mount ?? '') + inner;
  return { ...asked, topicFilter, asked: mounted === topicFilter ? '' : mounted };
}

/** An invalid Topic Filter makes the packet malformed; 0x8F is for a valid one that is not accepted. */
function malformed(topicFilter: string): ProtocolError {
  return new ProtocolError(MALFORMED_PACKET, `"${cutText(topicFilter, SHOWN_CHARACTERS)}" is not a topic filter`);
}

/** A filter can be 64 KB long. */
const SHOWN_CHARACTERS = 100;

function checkFilter(core: Checker, found: Omit<Checked, 'exclusive'>, exclusive = false): Checked | number {
  const limits = core.limits;
  const { filter } = found;
  if (limits.maxTopicLevels > 0 && exceedsLevels(filter, limits.maxTopicLevels)) return TOPIC_FILTER_INVALID;
  if (!limits.wildcardAvailable && hasWildcard(filter)) return WILDCARD_SUBSCRIPTIONS_NOT_SUPPORTED;
  return { ...found, exclusive };
}

/** Concurrent asynchronous authorizations per SUBSCRIBE, so that one packet cannot monopolize the authorizer. */
const ASKED_AT_ONCE = 4;

/** The request fields of a SUBSCRIBE. */
interface Requests {
  readonly subscriptions: readonly SubscriptionRequest[];
  readonly properties: SubscribePacket['properties'];
}

/**
 * Grants subscriptions. Returns one code per request, in order [MQTT-3.8.4-6]; before 5.0, failures are 0x80
 * [MQTT-3.9.3-2]. Call `afterAnswer` after SUBACK to send retained messages. Throws on a denial with deny_action
 * disconnect. Many filters take several slices; the result is null if the client disconnects meanwhile (`isOpen`).
 * Rejects if the authorizer fails.
 */
export function subscribe(
  core: Core,
  session: Session,
  listener: ListenerContext,
  packet: Requests,
  isOpen: () => boolean,
  policy: ClientPolicy | null = null,
): Subscribed | Promise<Subscribed | null> {
  const access = listener.access();
  const rights = { access, maxQos: mostQos(core.limits, listener.rules) };
  const requests = packet.subscriptions;
  const count = requests.length;
  const checked: (Checked | number)[] = [];
  const verdicts: (boolean | Promise<boolean>)[] = [];
  const ask = (i: number): void => {
    const one = checkRequest(core, policy, requests[i]);
    checked.push(one);
    if (typeof one === 'number') verdicts.push(false);
    else {
      const verdict = access.authorizer.subscribe(session.identity, one.judged, one.request.qos);
      // It may reject before it is awaited.
      if (typeof verdict !== 'boolean') verdict.catch(() => {});
      verdicts.push(verdict);
    }
  };
  const judge = (i: number): Promise<void> | undefined => {
    if (checked.length <= i) ask(i);
    const verdict = verdicts[i];
    if (typeof verdict === 'boolean') return undefined;
    while (checked.length < count && checked.length < i + ASKED_AT_ONCE) ask(checked.length);
    return verdict.then((allowed) => {
      verdicts[i] = allowed;
    });
  };
  const granted = new Grant(core, session, rights, packet.properties?.subscriptionIdentifiers?.[0] ?? 0);
  const grant = (i: number): undefined => {
    granted.add(checked[i], verdicts[i] === true);
  };
  const all = (): true | Promise<boolean> => core.pace.walk(count, grant, isOpen);
  const judged = core.pace.walk(count, judge, isOpen);
  const done = judged === true ? all() : judged.then((goOn) => goOn && all());
  return done === true ? granted : done.then((complete) => (complete ? granted : null));
}

export interface Subscribed {
  /** takeBack() changes them. */
  readonly reasonCodes: number[];
  /** SUBACK must wait for a commit. */
  readonly stored: boolean;
  readonly afterAnswer: () => void;
  /** After a store failure: restores the previous subscriptions and sets failure codes. */
  readonly takeBack: () => void;
}

/** A client's permissions on its listener. */
interface Rights {
  readonly access: Access;
  readonly maxQos: Qos;
}

/** A subscription reported to the journal. */
interface Told {
  /** Position of its reason code. */
  readonly at: number;
  readonly subscription: StoredSubscription;
  readonly before: StoredSubscription | undefined;
}

/** One SUBSCRIBE being granted. */
class Grant implements Subscribed {
  readonly reasonCodes: number[] = [];
  stored = false;
  private readonly core: Core;
  private readonly session: Session;
  private readonly access: Access;
  private readonly maxQos: Qos;
  private readonly subscriptionIdentifier: number;
  private readonly told: Told[] = [];
  /** Retained messages of each new subscription, by position. */
  private readonly replays = new Map<number, RetainedReplay>();

  constructor(core: Core, session: Session, { access, maxQos }: Rights, subscriptionIdentifier: number) {
    this.core = core;
    this.session = session;
    this.access = access;
    this.maxQos = maxQos;
    this.subscriptionIdentifier = subscriptionIdentifier;
  }

  /** Appends the code of one request. */
  add(checked: Checked | number, allowed: boolean): void {
    this.reasonCodes.push(this.one(checked, allowed));
  }

  readonly afterAnswer = (): void => {
    for (const replay of this.replays.values()) replay.unanswered = false;
    if (this.replays.size > 0) this.session.outbox.pump();
  };

  readonly takeBack = (): void => {
    const { core, session } = this;
    for (const { at, subscription, before } of this.told) {
      this.reasonCodes[at] = this.failure(QUOTA_EXCEEDED);
      const { topicFilter } = subscription;
      if (this.replays.has(at)) session.outbox.dropReplay(topicFilter, this.replays.get(at));
      core.caps.refused('store', session.clientId, topicFilter);
      // Another SUBSCRIBE or UNSUBSCRIBE may have come in between, or the end of the session.
      if (session.subscriptions.get(topicFilter) !== subscription) continue;
      if (before !== undefined) {
        put(core, session, before);
        continue;
      }
      remove(core, session, topicFilter);
      core.emit({ kind: 'unsubscribed', clientId: session.clientId, topicFilter });
    }
  };

  private failure(reasonCode: number): number {
    return this.session.version === 5 ? reasonCode : UNSPECIFIED_ERROR; // [MQTT-3.9.3-2]
  }

  private one(c: Checked | number, allowed: boolean): number {
    const { core, session, access } = this;
    if (typeof c === 'number') return this.failure(c);
    const { topicFilter } = c.request;
    judgedSubscribe(core, access.authorizer, session.identity, c.judged, allowed);
    if (!allowed) {
      if (access.denyAction !== 'disconnect') return this.failure(NOT_AUTHORIZED);
      // No answer will follow, and after an automatic subscription the client stays.
      for (const replay of this.replays.values()) session.outbox.dropReplay(replay.filter, replay);
      throw new ProtocolError(NOT_AUTHORIZED, `subscribing to ${topicFilter} is not allowed`);
    }
    if (c.exclusive && core.exclusives.taken(c.filter, session.clientId)) {
      core.caps.refused('exclusive', session.clientId, topicFilter);
      return this.failure(QUOTA_EXCEEDED);
    }
    const asked = this.subscriptionOf(c);
    const before = session.subscriptions.get(topicFilter);
    const known = before !== undefined && same(before, asked);
    const subscription = known ? before : asked;
    const full = known ? null : this.full(topicFilter, before === undefined);
    if (full !== null) {
      core.caps.refused(full, session.clientId, topicFilter);
      return this.failure(QUOTA_EXCEEDED);
    }
    // An unchanged subscription is already stored, unless its first SUBACK is still pending.
    const tell = session.outbox.durable && (!known || session.unsettled > 0);
    const existed = put(core, session, subscription, tell);
    if (tell) {
      this.told.push({ at: this.reasonCodes.length, subscription, before: known ? undefined : before });
      this.stored = true;
    }
    core.emit({ kind: 'subscribed', clientId: session.clientId, topicFilter });
    // [MQTT-3.3.1-9] to [MQTT-3.3.1-11]; a shared subscription gets no retained messages (section 4.8.2).
    const wanted = subscription.retainHandling === 0 || (subscription.retainHandling === 1 && !existed);
    const replay = wanted && c.shareName === null ? replayOf(core, session, c.filter, subscription) : null;
    if (replay !== null) {
      this.replays.set(this.reasonCodes.length, replay);
      session.outbox.addReplay(replay);
    }
    return subscription.qos;
  }

  private subscriptionOf({ request, shareName }: Checked): StoredSubscription {
    const { maxQos } = this;
    const bridge = this.session.bridge && this.session.version < 5;
    return {
      topicFilter: request.topicFilter,
      qos: request.qos > maxQos ? maxQos : request.qos,
      noLocal: bridge ? shareName === null : request.noLocal,
      retainAsPublished: bridge || request.retainAsPublished,
      retainHandling: request.retainHandling,
      subscriptionIdentifier: this.subscriptionIdentifier,
      asked: request.asked ?? '',
    };
  }

  /** The limit that blocks this subscription, if any. `more`: it is new rather than a replacement. */
  private full(topicFilter: string, more: boolean): Cap | null {
    const { core, session } = this;
    const { maxSubscriptions, maxTotalSubscriptions } = core.limits;
    if (session.outbox.durable && !core.journal.accepting) return 'store';
    if (!more) return null;
    if (noMoreSubscriptions(session)) return 'quota';
    const many = maxSubscriptions > 0 && session.subscriptions.size >= maxSubscriptions;
    if (many || (maxTotalSubscriptions > 0 && subscriptionTotal(core) >= maxTotalSubscriptions)) return 'subscriptions';
    return core.router.hasRoomFor(topicFilter) ? null : 'memory';
  }
}

export interface Unsubscribed {
  /** takeBack() changes them. */
  readonly reasonCodes: number[];
  readonly stored: boolean;
  /** After a store failure: restores the subscriptions and sets failure codes. */
  readonly takeBack: () => void;
}

/**
 * Removes subscriptions; returns one code per filter, in order [MQTT-3.10.4-5] [MQTT-3.11.3-1]. Many filters take
 * several slices; the result is null if the client disconnects meanwhile.
 */
export function unsubscribe(
  core: Core,
  session: Session,
  packet: UnsubscribePacket,
  isOpen: () => boolean,
  policy: ClientPolicy | null = null,
): Unsubscribed | Promise<Unsubscribed | null> {
  for (const topicFilter of packet.topicFilters) {
    const valid = isShared(topicFilter) ? parseShare(topicFilter) !== null : isTopicFilter(topicFilter);
    if (!valid) throw malformed(topicFilter); // [MQTT-4.7.1-1] [MQTT-4.7.1-2] [MQTT-4.7.3-1]
  }
  const ended: { at: number; subscription: StoredSubscription }[] = [];
  const reasonCodes: number[] = [];
  const endOne = (at: number): undefined => {
    const asked = packet.topicFilters[at];
    const meant = policy?.filter(asked) ?? asked;
    // The subscription may predate the rule that rewrites its filter.
    const topicFilter = typeof meant === 'string' && session.subscriptions.has(meant) ? meant : asked;
    const authorizer = session.currentAccess?.authorizer;
    if (
      authorizer?.unsubscribe !== undefined &&
      !authorizer.unsubscribe(session.identity, judgedBy(core, topicFilter))
    ) {
      reasonCodes.push(NOT_AUTHORIZED);
      return;
    }
    const subscription = session.subscriptions.get(topicFilter);
    if (subscription === undefined) {
      reasonCodes.push(NO_SUBSCRIPTION_EXISTED);
      return;
    }
    remove(core, session, topicFilter);
    ended.push({ at, subscription });
    core.emit({ kind: 'unsubscribed', clientId: session.clientId, topicFilter });
    reasonCodes.push(SUCCESS);
  };
  const takeBack = (): void => {
    for (const { at, subscription } of ended) {
      reasonCodes[at] = UNSPECIFIED_ERROR;
      // Skip it if the session has ended or has resubscribed.
      if (!session.outbox.durable || session.subscriptions.has(subscription.topicFilter)) continue;
      put(core, session, subscription);
      core.emit({ kind: 'subscribed', clientId: session.clientId, topicFilter: subscription.topicFilter });
    }
  };
  const result = (): Unsubscribed => ({
    reasonCodes,
    stored: ended.length > 0 && session.outbox.durable,
    takeBack,
  });
  const done = core.pace.walk(packet.topicFilters.length, endOne, isOpen);
  return done === true ? result() : done.then((complete) => (complete ? result() : null));
}
