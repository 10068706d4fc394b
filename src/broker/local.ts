// Local (in-process) clients: bridges, rules, REST and the embedding program. They submit to admission/ and subscribe
// like any other client, but have no wire format, session or packet ids. Each subscription is a separate receiver, so
// every matching rule gets the message, in order.

import type { Access, Identity } from '../auth/auth.ts';
import { partyOf } from '../base/drops.ts';
import { type Log, limitLog } from '../base/log.ts';
import type { Flushable } from '../base/turn.ts';
import { wordsOf } from '../base/words.ts';
import type { ArrivalTime } from '../mqtt/arrival-time.ts';
import { type Message, type Origin, Publication } from '../mqtt/message.ts';
import { deferred, HEARD, type PublishOutcome, UNHEARD } from '../mqtt/outcome.ts';
import type { Qos } from '../mqtt/packet.ts';
import type { Properties } from '../mqtt/property.ts';
import type { Clearance, Recourse, RouteSlot, Submitter } from './admission/admission.ts';
import { type EncodedTopic, PublishBatch } from './batch.ts';
import type { LocalClient, LocalOptions, LocalSubscription, Source } from './broker.ts';
import { LocalTarget } from './local-target.ts';
import type { Policies, TopicPlan } from './policy/policy.ts';
import type { Route } from './router/router.ts';
import { releasable } from './session/origin.ts';
import type { Core } from './session/session.ts';

/** Number of topics cached with their route and verdict. */
const TOPICS = 4096;
/** Their total length; each is held as text, as bytes and as words. */
const TOPIC_BYTES = 1 << 20;

interface LocalTopic extends EncodedTopic, RouteSlot {
  /** The effective topic. */
  name: string;
  /** A promise while the permission check is pending; it resolves when the topic is worth trying again. */
  clearance: Clearance | Promise<void>;
}

/** After a failed permission check, the source is asked to wait this long. */
const RETRY_MS = 1000;
/** How often a denial is logged, and how long it is shown. */
const DENIED_MS = 60_000;

export class NativeLocalClient implements LocalClient, Submitter, Flushable {
  dirty = false;
  readonly identity: Identity;
  readonly absent = false;
  readonly policy = { plan: (topic: string): TopicPlan | null => this.core.policies?.planInside(topic) ?? null };
  private readonly core: Core;
  private readonly options: LocalOptions;
  private readonly recourse: Recourse;
  private readonly localAccess: () => Access;
  private readonly publication: Publication;
  /** True while `publication` and the batch are in use: what a receiver publishes meanwhile must touch neither. */
  private routing = false;
  private readonly targets = new Map<LocalSubscription, LocalTarget>();
  private readonly topics = new Map<string, LocalTopic>();
  private topicBytes = 0;
  private verdictVersion = -1;
  private policies: Policies | null = null;
  private readonly batch = new PublishBatch();
  /** The last topic in the batch, and the route shared by the whole batch. */
  private batched: LocalTopic | null = null;
  private way: Route | null = null;
  private mixed = false;
  /** The part of the batch already added to the per-topic counts. */
  private countedMessages = 0;
  private countedBytes = 0;
  /** Of the batch's messages that are not counted yet. */
  private largestBytes = 0;
  private batchedOutcome: PublishOutcome = HEARD;
  private readonly warn: Log;
  private lastDenied: string | null = null;
  private lastDeniedMs = Number.NEGATIVE_INFINITY;

  constructor(core: Core, options: LocalOptions, access: () => Access) {
    this.core = core;
    this.options = options;
    this.recourse = options.recourse ?? 'none';
    this.localAccess = access;
    this.warn = limitLog(core.log, () => core.clock.mono(), DENIED_MS);
    this.identity = {
      clientId: options.clientId,
      username: options.username,
      remoteAddress: '',
      listener: '',
      claims: null,
      internal: true,
    };
    const origin: Origin = {
      kind: options.kind,
      clientId: options.clientId,
      username: options.username,
      bridge: options.bridge,
    };
    this.publication = new Publication(origin);
  }

  get origin(): Origin {
    return this.publication.origin;
  }

  noteFrame(bytes: Uint8Array, start: number, headEnd: number, end: number): void {
    this.core.admission.witness?.received(this, bytes, start, headEnd, end);
  }

  access(): Access | null {
    return this.options.trusted ? null : this.localAccess();
  }

  subscribe(subscription: LocalSubscription): void {
    const target = new LocalTarget(this.options, subscription);
    if (this.options.kind === 'bridge' && !this.targets.has(subscription)) this.core.intake.bridge(1);
    this.targets.set(subscription, target);
    this.core.router.subscribe({
      topicFilter: subscription.topicFilter,
      filter: subscription.topicFilter,
      shareName: null,
      qos: subscription.qos,
      noLocal: false,
      retainAsPublished: true,
      retainHandling: subscription.retainHandling,
      subscriptionIdentifier: 0,
      receiver: target,
    });
    if (subscription.retainHandling === 0) this.receiveRetained(subscription);
  }

  unsubscribe(subscription: LocalSubscription): void {
    const target = this.targets.get(subscription);
    if (target === undefined) return;
    this.targets.delete(subscription);
    if (this.options.kind === 'bridge') this.core.intake.bridge(-1);
    this.core.router.unsubscribe(target, subscription.topicFilter);
  }

  publish(
    topic: string,
    bytes: Uint8Array,
    start: number,
    end: number,
    qos: Qos,
    retain: boolean,
    properties: Properties | null = null,
    delayMs = 0,
    promised = false,
    arrived: ArrivalTime | null = null,
  ): PublishOutcome {
    const { admission } = this.core;
    const known = this.find(topic, qos, retain);
    const { clearance } = known;
    if (this.recourse === 'tells' && this.options.kind === 'api') this.core.stats.receivedApi++;
    this.flush();
    const publication = this.routing ? new Publication(this.publication.origin) : this.publication;
    this.read(publication, known, bytes, start, end, qos, retain, properties);
    publication.delayMs = delayMs;
    publication.promised = promised;
    publication.arrived = arrived;
    if (clearance instanceof Promise)
      return admission.fail(publication, deferred('undecided', clearance), this.recourse);
    if (clearance.rejection?.reason === 'denied') this.denied(known.name);
    const { routing } = this;
    this.routing = true;
    try {
      return admission.admit(publication, clearance, this.recourse, known);
    } finally {
      this.routing = routing;
      publication.release();
    }
  }

  lacksStore(topic: string, payload: Uint8Array, qos: Qos, retain: boolean, properties: Properties | null): boolean {
    const known = this.find(topic, qos, retain);
    const publication = new Publication(this.publication.origin);
    this.read(publication, known, payload, 0, payload.length, qos, retain, properties);
    return !(known.clearance instanceof Promise) && this.core.admission.lacksStore(publication, known.clearance);
  }

  private read(
    publication: Publication,
    known: LocalTopic,
    bytes: Uint8Array,
    start: number,
    end: number,
    qos: Qos,
    retain: boolean,
    properties: Properties | null,
  ): void {
    const { core } = this;
    publication.reset();
    publication.topic = known.name;
    publication.topicUtf8 = known.utf8;
    publication.qos = qos > core.limits.maxQos ? core.limits.maxQos : qos;
    publication.retain = retain;
    publication.properties = properties;
    const expiry = properties?.messageExpiryInterval;
    if (expiry !== undefined) publication.expiresAt = core.clock.steady() + expiry * 1000;
    publication.buffer = bytes;
    publication.shared = core.slab.spare.lent(bytes);
    publication.payloadStart = start;
    publication.payloadEnd = end;
  }

  publishSoon(topic: string, bytes: Uint8Array, start: number, end: number, count = 1, stride = 0): PublishOutcome {
    const { batch } = this;
    let outcome: PublishOutcome = HEARD;
    for (let i = 0; i < count; ) {
      const at = start + i * stride;
      outcome = this.publishOne(topic, bytes, at, end + i * stride);
      i++;
      // The first message passed all checks; the rest are just copied, as far as they fit.
      const isBatched = i < count && outcome.kind === 'accepted' && this.topics.get(topic) === this.batched;
      if (isBatched) i += batch.addMany(bytes, at + stride, end - start, stride, count - i);
    }
    return outcome;
  }

  batches(topic: string, bytes: number): boolean {
    const { admission } = this.core;
    if (bytes > admission.runPayloadBytes || this.routing) return false;
    const known = this.batched?.name === topic ? this.batched : this.find(topic, 0, false);
    return known.clearance === admission.allowed;
  }

  private publishOne(topic: string, bytes: Uint8Array, start: number, end: number): PublishOutcome {
    const { batch, core } = this;
    const { admission } = core;
    if (end - start > admission.runPayloadBytes) return this.publish(topic, bytes, start, end, 0, false);
    // An open batch was begun in this turn, and rights and policies change only between turns.
    const cached = batch.count > 0 ? this.topics.get(topic) : undefined;
    if (cached === this.batched && this.gather(cached, bytes, start, end)) return this.batchedOutcome;
    const known = cached ?? this.find(topic, 0, false);
    if (known.clearance !== admission.allowed || this.routing) return this.publish(topic, bytes, start, end, 0, false);
    if (known.route?.version !== core.router.version) known.route = core.router.route(topic);
    const { route } = known;
    this.turnTo(known, route);
    if (!this.gather(known, bytes, start, end)) {
      this.flush();
      if (!this.gather(known, bytes, start, end)) return this.publish(topic, bytes, start, end, 0, false);
      this.batched = known;
      this.way = route;
    }
    if (!this.dirty) core.turn.touch(this);
    this.batchedOutcome = route.targets.length + route.groups.length > 0 ? HEARD : UNHEARD;
    return this.batchedOutcome;
  }

  private gather(known: LocalTopic, bytes: Uint8Array, start: number, end: number): boolean {
    const isAdded = this.batch.add(known, bytes, start, end);
    if (isAdded && end - start > this.largestBytes) this.largestBytes = end - start;
    return isAdded;
  }

  /** Continues the batch with this topic, or flushes it first if the receivers differ. */
  private turnTo(known: LocalTopic, route: Route): void {
    const { batch, batched, way } = this;
    if (batched === known) return;
    const joins = batched !== null && way !== null && way.version === route.version && way.targets === route.targets;
    if (joins && way.groups.length + route.groups.length === 0) {
      this.settle(batched);
      this.mixed = true;
      batch.turn();
    } else {
      this.flush();
      this.way = route;
    }
    this.batched = known;
  }

  private settle({ route }: LocalTopic): void {
    const { batch } = this;
    const { count } = route as Route;
    count.messages += batch.count - this.countedMessages;
    count.bytes += batch.payloadBytes - this.countedBytes;
    if (this.largestBytes > count.largestBytes) count.largestBytes = this.largestBytes;
    this.largestBytes = 0;
    if (count.keeping && batch.count > this.countedMessages)
      count.keep(batch.buffer, batch.bytes - batch.lastBytes, batch.bytes, this.publication.origin, 0, false);
    this.countedMessages = batch.count;
    this.countedBytes = batch.payloadBytes;
  }

  /** Delivers what publishSoon() has gathered; called by the turn. */
  flush(): void {
    const { batch, batched: known, core, publication, mixed, way } = this;
    this.batched = null;
    this.mixed = false;
    if (known === null || way === null || batch.count === 0) return;
    const { router } = core;
    this.settle(known);
    publication.reset();
    publication.topic = known.name;
    publication.topicUtf8 = mixed ? null : known.utf8;
    publication.names = mixed ? router.known : null;
    publication.qos = 0;
    publication.retain = false;
    publication.buffer = batch.buffer;
    publication.wireVersion = 4;
    publication.step(0);
    this.routing = true;
    try {
      if (mixed && way.version !== router.version) this.flushEach();
      else {
        const route = way.version === router.version ? way : router.route(way.topic);
        router.publishRun(publication, route, 0, batch.bytes, batch.count, batch.longest);
      }
    } finally {
      this.routing = false;
      this.countedMessages = 0;
      this.countedBytes = 0;
      batch.clear();
    }
  }

  /** Routes each message separately, because subscriptions changed after batching. */
  private flushEach(): void {
    const { batch, publication, core } = this;
    const { router } = core;
    for (let at = 0; at < batch.bytes; ) {
      const start = at;
      at = publication.step(start);
      router.publishRun(publication, router.route(publication.topic), start, at, 1, at - start);
    }
  }

  relieve(source: Source): void {
    const { budget } = this.core;
    if (budget.exceeded) budget.throttle(source);
  }

  relieved(source: Source): void {
    this.core.budget.release(source);
  }

  close(): void {
    this.flush();
    for (const subscription of [...this.targets.keys()]) this.unsubscribe(subscription);
  }

  // ---- inside

  private denied(topic: string): void {
    this.lastDenied = topic;
    this.lastDeniedMs = this.core.clock.mono();
    const { clientId, username, bridge } = this.options;
    this.warn('warn', 'BRG-DENIED', { bridge, clientId, username, topic });
  }

  deniedTopic(): string | null {
    return this.core.clock.mono() - this.lastDeniedMs < DENIED_MS ? this.lastDenied : null;
  }

  private find(topic: string, qos: Qos, retain: boolean): LocalTopic {
    const { authorizer } = this.localAccess();
    if (authorizer.version !== this.verdictVersion || this.policies !== this.core.policies) {
      this.topics.clear();
      this.verdictVersion = authorizer.version;
      this.policies = this.core.policies;
    }
    const known = this.topics.get(topic);
    return known === undefined ? this.meet(topic, qos, retain) : known;
  }

  /** Clears and caches a new topic. */
  private meet(asked: string, qos: Qos, retain: boolean): LocalTopic {
    const { admission, clock } = this.core;
    if (this.topics.size >= TOPICS || this.topicBytes > TOPIC_BYTES) this.topics.clear();
    if (this.topics.size === 0) this.topicBytes = 0;
    const clearance = admission.clear(this, asked, qos, retain);
    if (!(clearance instanceof Promise)) return this.remember(asked, clearance);
    const ready = clearance.then(
      (cleared) => {
        if (this.topics.get(asked) === pending) this.remember(asked, cleared);
      },
      () => {
        // The next message asks again.
        this.topics.delete(asked);
        return new Promise<void>((resolve) => clock.after(RETRY_MS, resolve));
      },
    );
    const pending = this.remember(asked, ready);
    return pending;
  }

  private remember(asked: string, clearance: LocalTopic['clearance']): LocalTopic {
    const { admission, router } = this.core;
    const name = clearance instanceof Promise ? asked : (clearance.plan?.topic ?? asked);
    const utf8 = Buffer.from(name);
    // Topics in mixed runs are looked up by their bytes.
    if (clearance === admission.allowed && router.known.find(utf8, 0, utf8.length, null) === null)
      router.known.add(name, utf8, 0, utf8.length);
    const made: LocalTopic = { utf8, words: wordsOf(utf8), route: null, name, clearance };
    this.topics.set(asked, made);
    this.topicBytes += utf8.length;
    return made;
  }

  private receiveRetained(subscription: LocalSubscription): void {
    const { core } = this;
    const view = new Publication(this.publication.origin);
    const { stored, topicFilter } = subscription;
    const hand = (message: Message): void => {
      view.load(message);
      (stored ?? subscription.receiver).receive(view, message.qos < subscription.qos ? message.qos : subscription.qos);
    };
    const party = partyOf(this.publication.origin);
    const release = (message: Message): void => {
      const verdict = releasable(core, message, party);
      if (verdict === true) hand(message);
      if (typeof verdict === 'boolean') return;
      void verdict.then((may) => {
        // If it was replaced meanwhile, the receiver has the newer value.
        if (!may || !this.targets.has(subscription) || !core.router.isRetained(message)) return;
        core.turn.enter();
        hand(message);
        core.turn.leave();
      });
    };
    if (stored === undefined) {
      for (const message of core.router.retained(topicFilter)) release(message);
      return;
    }
    const messages = core.router.retainedInPieces(topicFilter, 'all');
    core.pace.walk(() => {
      if (!this.targets.has(subscription)) return false;
      const { done, value } = messages.next();
      if (done) stored.done();
      else if (value !== null) release(value);
      return !done;
    });
  }
}
