// Applies topic policy to one client: rewriting, then the mount point. Also selects payload checks and delays. Built by
// gateway/; session/ caches the results. Pure except for the checks' counters.

import type { TopicsConfig } from '../../../gateway/config/config.ts';
import type { Absentees, Identity } from '../../auth/auth.ts';
import type { SubscriptionRequest } from '../../mqtt/packet.ts';
import { NOT_AUTHORIZED, TOPIC_FILTER_INVALID, TOPIC_NAME_INVALID } from '../../mqtt/reason.ts';
import { EXCLUSIVE_PREFIX, isShared, isTopicFilter, isTopicName, matches, parseShare } from '../../mqtt/topic.ts';
import { isDelayed, parseDelayed } from './delayed-topic.ts';
import { type Names, withNames } from './naming.ts';
import type { PayloadRules } from './payload.ts';
import type { ClientPolicy, DelayedLimits, Policies, TopicPlan } from './policy.ts';
import { type RewriteOptions, Rewriter } from './rewrite.ts';

export type AutoSubscription = TopicsConfig['autoSubscribe'][number];

export interface TopicOptions {
  readonly rewrite: readonly RewriteOptions[];
  readonly autoSubscribe: readonly AutoSubscription[];
  readonly exclusive: boolean;
  readonly delayed: DelayedLimits | null;
  readonly unpack?: { readonly filters: readonly string[]; readonly maxBytes: number };
  /** Mount points by the name of the listener, with %c and %u. */
  readonly mounts: ReadonlyMap<string, string>;
  /** Follows a listener that has been renamed since the client connected. */
  readonly current?: Absentees['current'];
}

export class TopicPolicies implements Policies {
  readonly exclusive: boolean;
  readonly delayed: DelayedLimits | null;
  readonly unpackMaxBytes: number;
  private readonly options: TopicOptions;
  private readonly payloads: PayloadRules | null;

  constructor(options: TopicOptions, payloads: PayloadRules | null) {
    this.options = options;
    this.payloads = payloads;
    this.exclusive = options.exclusive;
    this.delayed = options.delayed;
    this.unpackMaxBytes = options.unpack?.maxBytes ?? 0;
  }

  of(identity: Identity): ClientPolicy | null {
    const { rewrite, autoSubscribe, mounts } = this.options;
    const { listener } = this.options.current?.(identity) ?? identity;
    const mount = withNames(mounts.get(listener) ?? '', identity);
    const publishes = new Rewriter(rewrite, 'publish', listener, identity);
    const subscribes = new Rewriter(rewrite, 'subscribe', listener, identity);
    const own = autoSubscribe.filter((one) => one.listener === '' || one.listener === listener);
    const plain = mount === '' && publishes.empty && subscribes.empty && own.length === 0;
    if (plain && this.payloads === null && this.delayed === null && this.options.unpack === undefined) return null;
    return new OneClient(this, mount, publishes, subscribes, subscriptionsOf(own, identity));
  }

  planInside(topic: string): TopicPlan | null {
    return this.planOf(topic, '', null);
  }

  /** @param publishes the client's rules, null = none */
  planOf(raw: string, mount: string, publishes: Rewriter | null): TopicPlan | null {
    const delayed = this.delayed !== null && isDelayed(raw);
    const parsed = delayed ? parseDelayed(raw) : null;
    if (delayed && (parsed === null || parsed.seconds > (this.delayed?.maxSeconds ?? 0)))
      return refused(raw, TOPIC_NAME_INVALID);
    const asked = parsed?.topic ?? raw;
    const named = publishes === null ? asked : publishes.topic(asked);
    if (named === null) return refused(raw, NOT_AUTHORIZED);
    // The mount point is applied last, so no rule can escape it.
    const topic = mount + named;
    if (topic !== raw && (named === '' || !isTopicName(topic))) return refused(raw, TOPIC_NAME_INVALID);
    const checks = this.payloads?.of(topic) ?? null;
    const delaySeconds = parsed?.seconds ?? 0;
    const unpack = this.options.unpack?.filters.some((filter) => matches(filter, topic));
    if (topic === raw && checks === null && !unpack) return null;
    return { topic, refusal: 0, delaySeconds, checks, rewritten: named !== asked, unpack };
  }
}

function refused(topic: string, refusal: number): TopicPlan {
  return { topic, refusal, delaySeconds: 0, checks: null, rewritten: false };
}

class OneClient implements ClientPolicy {
  readonly mount: string;
  readonly unfit: string | null;
  readonly subscriptions: readonly SubscriptionRequest[];
  private readonly all: TopicPolicies;
  private readonly publishes: Rewriter;
  private readonly subscribes: Rewriter;

  constructor(
    all: TopicPolicies,
    mount: string | null,
    publishes: Rewriter,
    subscribes: Rewriter,
    subscriptions: readonly SubscriptionRequest[],
  ) {
    this.all = all;
    this.mount = mount ?? '';
    this.unfit = mount === null ? 'the client id or user name is not valid in the mount point' : null;
    this.publishes = publishes;
    this.subscribes = subscribes;
    this.subscriptions = subscriptions.map((one) => {
      const [prefix, filter] = this.split(one.topicFilter);
      return { ...one, topicFilter: prefix + this.mount + filter };
    });
  }

  plan(topic: string): TopicPlan | null {
    // The client connected before a reload added the mount point.
    if (this.unfit !== null) return refused(topic, NOT_AUTHORIZED);
    return this.all.planOf(topic, this.mount, this.publishes);
  }

  filter(topicFilter: string): string | number {
    const [prefix, inner] = this.split(topicFilter);
    const filter = this.subscribes.filter(inner);
    if (filter === null || this.unfit !== null) return NOT_AUTHORIZED;
    const placed = prefix + this.mount + filter;
    if (placed === topicFilter) return topicFilter;
    return filter !== '' && isTopicFilter(placed) ? placed : TOPIC_FILTER_INVALID;
  }

  /** Splits off a $share or $exclusive prefix. Returns the prefix and the filter. */
  private split(topicFilter: string): readonly [string, string] {
    const share = isShared(topicFilter) ? parseShare(topicFilter) : null;
    if (share !== null) return [`$share/${share.shareName}/`, share.topicFilter];
    if (!this.all.exclusive || !topicFilter.startsWith(EXCLUSIVE_PREFIX)) return ['', topicFilter];
    return [EXCLUSIVE_PREFIX, topicFilter.slice(EXCLUSIVE_PREFIX.length)];
  }
}

/** The client's automatic subscriptions, skipping those where its names cannot be substituted. */
function subscriptionsOf(all: readonly AutoSubscription[], names: Names): SubscriptionRequest[] {
  return all.flatMap(({ topic, listener: _, ...options }) => {
    const filter = withNames(topic, names);
    return filter === null ? [] : [{ ...options, topicFilter: filter }];
  });
}
