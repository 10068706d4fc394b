// The configured rules for clients' topics and payloads, other than rights: rewriting, mount points, automatic
// subscriptions, validation, quotas and delayed messages. Begin with topics.ts.
// A policy is asked once for each client and topic, not for each message on an ordinary topic. Rights are checked on
// its results, so it cannot bypass them.
import type { Identity } from '../../auth/auth.ts';
import type { SubscriptionRequest } from '../../mqtt/packet.ts';

/** The outcome of payload validation. A tag is a User Property. */
export type PayloadVerdict =
  | { readonly kind: 'pass' | 'refuse' | 'drop' }
  | { readonly kind: 'tag'; readonly tags: readonly (readonly [string, string])[] };

/** The checks of one topic. */
export interface PayloadChecks {
  /** Validates and counts the outcome. Run time depends on the payload size, which it limits. Never throws. */
  judge(payload: Uint8Array): PayloadVerdict;
}

/** How messages published on one topic are handled. */
export interface TopicPlan {
  /** The effective topic, on which permissions are checked. */
  readonly topic: string;
  /** Reason code if the message is refused, otherwise 0. */
  readonly refusal: number;
  /** Seconds until it is published; 0 = now. */
  readonly delaySeconds: number;
  readonly checks: PayloadChecks | null;
  /** A rewrite rule has changed the topic. */
  readonly rewritten: boolean;
  /** Its messages are batches, whose contents are published in their place. */
  readonly unpack?: boolean;
}

/** The policy for one client. */
export interface ClientPolicy {
  /** Prefix added to all its topics and filters, invisible to the client; "" = none. */
  readonly mount: string;
  /** Why the client cannot be served (its names do not fit the mount point), or null. */
  readonly unfit: string | null;
  /** Returns null if the topic needs no special handling. O(rules). */
  plan(topic: string): TopicPlan | null;
  /** Maps a valid filter from SUBSCRIBE or UNSUBSCRIBE to the effective filter, or to a reason code. O(rules). */
  filter(topicFilter: string): string | number;
  /** Automatic subscriptions made on connect, with their effective filters. */
  readonly subscriptions: readonly SubscriptionRequest[];
}

export interface Policies {
  /** Returns null if no policy applies to this client. */
  of(identity: Identity): ClientPolicy | null;
  /** As ClientPolicy.plan(), for publishers inside the process. */
  planInside(topic: string): TopicPlan | null;
  /** Whether $exclusive/<filter> is enabled, which allows only one subscriber. */
  readonly exclusive: boolean;
  /** Limits on delayed messages; null = disabled. */
  readonly delayed: DelayedLimits | null;
  /** The largest size of a batch after inflating. */
  readonly unpackMaxBytes: number;
}

export interface DelayedLimits {
  readonly maxSeconds: number;
  readonly messages: number;
  readonly bytes: number;
  /** The fraction of `messages` and `bytes` that one user may take, up to 1; absent: all. */
  readonly share?: number;
}

/** The action when a rate or in-flight quota is exceeded. Requests beyond the other quotas are refused. */
export type QuotaAction = 'delay' | 'drop' | 'disconnect';
export type QuotaWhat = 'connects' | 'publishes' | 'bytes' | 'sessions' | 'subscriptions' | 'retained' | 'inflight';

/** The fields that select a quota scope. Both Identity and a client message's Origin have them. */
export interface Whose {
  readonly clientId: string;
  readonly username: string | null;
  readonly listener: string;
  readonly remoteAddress: string;
}

/** Combined usage of the clients in one scope. */
export interface Usage {
  sessions: number;
  subscriptions: number;
  retained: number;
  /** Publishers waiting for quota. */
  waiting: number;
  /** In-flight counters of the publishers that may have messages in flight. */
  readonly members: Set<() => number>;
  readonly action: QuotaAction;
  /** Requests refused so far. A client that keeps being refused is paused briefly. */
  readonly refusals: number;
  /** Whether any limit applies to publishes. */
  readonly metered: boolean;
  count(what: QuotaWhat, outcome: 'delayed' | 'dropped' | 'refused'): void;
  /** Whether this limit has been reached. */
  full(what: 'sessions' | 'subscriptions' | 'retained'): boolean;
  /** Counts a CONNECT. Returns the milliseconds it must wait to stay within the rate. */
  connectMs(nowMs: number): number;
  /** Refunds a refused CONNECT. */
  giveBackConnect(): void;
  /** Milliseconds until the next PUBLISH may be handled. */
  publishMs(nowMs: number): number;
  /** Which rate publishMs() waits for. */
  exceeded(nowMs: number): 'publishes' | 'bytes';
  /** Bytes that may be accepted now. */
  roomBytes(nowMs: number): number;
  inflightFull(): boolean;
  readonly limitsInflight: boolean;
  /** Publishes that may be handled now. */
  room(nowMs: number): number;
  charge(messages: number, bytes: number): void;
}

/** Summary of a quota for display. */
export interface QuotaView {
  readonly name: string;
  readonly per: string;
  readonly action: QuotaAction;
  readonly limits: Readonly<Record<string, number>>;
  /** Keyed by limit and outcome, e.g. "publishes delayed". */
  readonly counts: Readonly<Record<string, number>>;
  readonly scopes: number;
  /** A subset of the scopes, those with waiting publishers first. */
  readonly rows: readonly {
    readonly key: string;
    readonly sessions: number;
    readonly subscriptions: number;
    readonly retained: number;
    readonly waiting: number;
  }[];
}

export interface Quotas {
  /** All scopes that apply to a client. O(quotas). */
  of(whose: Whose, nowMs: number): Usage[];
  /** ofPlace: the scopes known before authentication. ofName: the rest. */
  ofPlace(whose: Whose, nowMs: number): Usage[];
  ofName(whose: Whose, nowMs: number): Usage[];
  view(): QuotaView[];
  /** Removes idle scopes. */
  sweep(nowMs: number): void;
}
