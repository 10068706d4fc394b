// Admission and routing under one configuration, without a broker: who gets in, and who receives a topic under which
// name. Every decision is made by the code that the running gateway uses. Sends and changes nothing.
import type { Authorizer, Identity, Verdict } from '../../core/auth/auth.ts';
import type { Realm } from '../../core/auth/realm.ts';
import { abandon } from '../../core/auth/verdict.ts';
import type { Clock } from '../../core/base/clock.ts';
import { nullLog } from '../../core/base/log/log.ts';
import { Pipeline } from '../../core/broker/admission/pipeline.ts';
import type { Receiver } from '../../core/broker/delivery/delivery.ts';
import type { Policies } from '../../core/broker/policy/policy.ts';
import { SubscriptionTrie } from '../../core/broker/router/trie.ts';
import { checkLimits, checkPrefix, mostQos } from '../../core/broker/session/connect/checks.ts';
import { lasting } from '../../core/broker/session/origin.ts';
import type { SessionLimits } from '../../core/broker/session/session.ts';
import { isBelow } from '../../core/broker/session/state.ts';
import { checkRequest } from '../../core/broker/session/subscribe/subscribe.ts';
import { split } from '../../core/broker/session/subscribe/subscriptions.ts';
import type { ConnectPacket } from '../../core/mqtt/packet.ts';
import type { Config, ListenerConfig } from '../config/config.ts';
import { localAuthorizer } from '../logins/preview.ts';
import { sessionLimits } from '../options.ts';
import type { SentTopic, Visit } from './traffic.ts';

/** The fixed header and the length of the topic, in the smallest PUBLISH. */
const PACKET_BYTES = 4;

/** A subscription as its client asks for it. */
export interface AskedFilter {
  readonly topicFilter: string;
  readonly noLocal: boolean;
}

/** One copy of a message. */
export interface RoutedCopy {
  /** The receiver, named as in base/drops.ts. */
  readonly party: string;
  /** Tells receivers of one name apart, and stays the same when a bridge is renamed. */
  readonly key: string;
  /** The topic as the receiver gets it, or the head of its frame. */
  readonly name: string;
}

/** Where admission puts a message. */
export interface Placement {
  readonly topic: string;
  readonly isBatch: boolean;
}

interface Subscriber {
  readonly party: string;
  readonly identity: Identity;
  readonly mount: string;
}

export class Routing {
  readonly config: Config;
  readonly limits: SessionLimits;
  readonly realm: (listener: string) => Realm;
  private readonly policies: Policies | null;
  private readonly clock: Clock;
  private readonly pipeline: Pipeline;
  private readonly authorizers = new Map<string, Authorizer>();
  private readonly trie = new SubscriptionTrie();
  /** The trie only tells its receivers apart. */
  private readonly subscribers = new Map<Receiver, Subscriber>();

  constructor(config: Config, realm: Routing['realm'], policies: Policies | null, clock: Clock) {
    this.config = config;
    this.limits = sessionLimits(config);
    this.realm = realm;
    this.policies = policies;
    this.clock = clock;
    this.pipeline = new Pipeline(nullLog, clock);
  }

  listener(name: string): ListenerConfig | undefined {
    return this.config.listeners.find((one) => one.name === name);
  }

  /** Why the checks of CONNECT would refuse the client, apart from its login; null if they would not. */
  refusal(identity: Identity, { version, cleanStart, will }: Visit): string | null {
    const { clientId, listener } = identity;
    const left = will && { ...will, payload: { length: will.bytes } };
    const packet = { clientId, version, cleanStart, will: left } as ConnectPacket;
    const refusal = checkLimits(this.limits, packet, this.listener(listener)) ?? checkPrefix(this.limits, clientId);
    return refusal?.why ?? this.policies?.of(identity)?.unfit ?? null;
  }

  /** What a client has asked for, given its subscriptions below its mount point. Automatic ones are left out. */
  askedOf(identity: Identity, held: readonly AskedFilter[]): AskedFilter[] {
    const { policies } = this;
    const policy = policies?.of(identity);
    return held.flatMap(({ topicFilter, noLocal }) => {
      const [prefix, inner] = split({ policies }, topicFilter);
      const mount = policy?.mount ?? '';
      if (!inner.startsWith(mount) || policy?.subscriptions.some((one) => one.topicFilter === topicFilter)) return [];
      return { topicFilter: prefix + inner.slice(mount.length), noLocal };
    });
  }

  /** Makes the subscriptions that the client would be granted if it connected now. Returns those that can deliver. */
  subscribe(identity: Identity, asked: readonly AskedFilter[]): string[] {
    const { limits, policies } = this;
    const policy = policies?.of(identity) ?? null;
    const receiver = {} as Receiver;
    const checker = { limits, policies, stats: { rewrittenSubscribe: 0 } };
    const automatic = (policy?.subscriptions ?? []).map((one) => [one, null] as const);
    const authorizer = this.authorizer(identity.listener);
    const working: string[] = [];
    let room = limits.maxSubscriptions || Number.POSITIVE_INFINITY;
    for (const [{ topicFilter, noLocal }, rules] of [...automatic, ...asked.map((one) => [one, policy] as const)]) {
      const request = { topicFilter, noLocal, qos: 0, retainAsPublished: false, retainHandling: 0 } as const;
      const checked = checkRequest(checker, rules, request);
      if (typeof checked === 'number') continue;
      if (!allows(authorizer.subscribe(identity, checked.judged, 0)) || room-- <= 0) continue;
      if (!authorizer.whyFutile?.(identity, checked.judged)) working.push(topicFilter);
      // Each member of a shared subscription counts as a receiver.
      this.trie.add({
        ...request,
        filter: checked.filter,
        receiver,
        shareName: null,
        subscriptionIdentifier: 0,
        order: 0,
      });
    }
    const party = `client:${identity.clientId}`;
    this.subscribers.set(receiver, { party, identity: lasting(identity), mount: policy?.mount ?? '' });
    return working;
  }

  /**
   * Null if the message would be refused.
   * @param bytes of its payload
   * @param isTrusted the publisher needs no permission
   */
  admit(identity: Identity, { topic, qos, retain }: SentTopic, bytes: number, isTrusted: boolean): Placement | null {
    const { limits, policies } = this;
    const { maxPacketSize, maxPayloadSize } = limits;
    const isClient = !identity.internal;
    if (isClient && qos > mostQos(limits, this.listener(identity.listener))) return null;
    if (isClient && retain && !limits.retainAvailable) return null;
    if (isClient && maxPacketSize > 0 && PACKET_BYTES + topic.length + bytes > maxPacketSize) return null;
    if (maxPayloadSize > 0 && bytes > maxPayloadSize) return null;
    const policy = isClient
      ? (policies?.of(identity) ?? null)
      : { plan: (one: string) => policies?.planInside(one) ?? null };
    const access = isTrusted ? null : { authorizer: this.authorizer(identity.listener), vouches: () => true };
    const submitter = { identity: lasting(identity), access: () => access, policy, absent: false };
    const clearance = this.pipeline.clear(submitter, topic, qos, retain, limits);
    if (clearance instanceof Promise) {
      clearance.catch(() => {});
      return { topic, isBatch: false };
    }
    if (clearance.rejection !== null) return null;
    return { topic: clearance.plan?.topic ?? topic, isBatch: clearance.batchOf !== undefined };
  }

  /** The clients that receive an admitted message of this party. */
  clientsOf(topic: string, source: string): RoutedCopy[] {
    return this.trie.match(topic).subscriptions.flatMap(({ receiver, noLocal }) => {
      const { party, identity, mount } = this.subscribers.get(receiver) as Subscriber;
      if ((noLocal && party === source) || !isBelow(topic, mount)) return [];
      const mayRead = this.authorizer(identity.listener).deliver(identity, topic);
      return mayRead ? { party, key: party, name: topic.slice(mount.length) } : [];
    });
  }

  private authorizer(listener: string): Authorizer {
    const authorizer = this.authorizers.get(listener) ?? localAuthorizer(this.realm(listener), this.clock);
    this.authorizers.set(listener, authorizer);
    return authorizer;
  }
}

/** An answer that is not at hand cannot be computed. */
function allows(verdict: Verdict): boolean {
  abandon(verdict);
  return verdict !== false;
}
