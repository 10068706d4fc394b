// Local to remote: subscribes locally by the `forwards` rules, queues their messages, and shapes each when it is sent.
// incoming/subscriptions.ts is the other direction. Source: docs/reference/mqtt-bridges.md.
//
// The queue holds a message as it was published. Topic, QoS and RETAIN are worked out when it is sent, so new settings
// apply to the queue. Each entry also carries its rule as a label, in case that rule is gone by then.

import type { Log } from '../../../core/base/log/log.ts';
import type { Cell } from '../../../core/base/metrics.ts';
import { BRIDGE_METRICS, DROPS, type DropReason, RuleCounters } from '../../../core/bridge/counters.ts';
import { type Stamper, stampIn, withoutStamp } from '../../../core/bridge/stamps.ts';
import { Traced } from '../../../core/bridge/trace.ts';
import type { LocalClient, LocalReceiver, LocalSubscription } from '../../../core/broker/broker.ts';
import type { Message, Origin, Publication } from '../../../core/mqtt/message.ts';
import type { Qos } from '../../../core/mqtt/packet.ts';
import { QUOTA_EXCEEDED } from '../../../core/mqtt/reason.ts';
import { withTime } from '../../../core/mqtt/time-property.ts';
import { matches } from '../../../core/mqtt/topic.ts';
import {
  type Appended,
  type Entry,
  type Envelope,
  type EnvelopeDraft,
  newEnvelope,
  type Queue,
  type QueueDrop,
  READY_MADE,
} from '../../../core/queue/queue.ts';
import type { UnreportedLosses } from '../batches/losses.ts';
import { newRemoteMessage, type RemoteConnection, type RemoteMessage } from '../line/connection.ts';
import { RemoteNotes } from '../line/notes.ts';
import { dialectOf, type RemoteDialect } from '../line/presets.ts';
import { readTreeOf } from '../loops/echoes.ts';
import { type GuardUser, type HeldForward, LOOP_PAUSE_MS, LoopGuard } from '../loops/loops.ts';
import type { MarkTest } from '../loops/mark-test.ts';
import type { BridgeTrail } from '../loops/trail.ts';
import type { MqttBridgeOptions, MqttForward, MqttParts } from '../options.ts';
import { forResponder, type ReturnPath } from '../responses.ts';
import { TopicMapper } from '../topic.ts';
import type { BridgeSender, Obstacle } from './bridge-sender.ts';
import { OffTime } from './off-time.ts';
import { type LineUse, Overload } from './overload.ts';
import { type FetchedValues, OwnValues, waitsForFetch } from './own-values.ts';
import type { RemoteSender } from './sender.ts';

/** What a rule does to a message unless it says otherwise. */
const PLAIN = {
  localTopic: '#',
  remoteTopic: '',
  prefix: '',
  suffix: '',
  qos: null,
  maxQos: 2,
  retain: null,
  fallbackTopic: '',
  trace: 'keep',
} as const;
/** A label is the JSON array of these values, after the number of rules that share the filter and its place there. */
const LABEL_KEYS = Object.keys(PLAIN) as readonly (keyof typeof PLAIN)[];
const TOPIC_KEYS = ['remoteTopic', 'prefix', 'suffix', 'fallbackTopic'] as const;

/** A conflated message is never stored, but each step of QoS 2 would have to be. */
const CONFLATED_QOS = 1;

const INVALID: Obstacle = { reason: 'invalid-topic', text: null };
const MISSING: Obstacle = { reason: 'missing-field', text: null };
const EXCLUDED: Obstacle = { reason: 'excluded', text: null };

/** The queue's reasons as the counters of a rule label them; dead letters are counted by their cause. */
const QUEUE_DROPS: Readonly<Record<QueueDrop, DropReason | null>> = {
  'queue-full': 'queue-full',
  evicted: 'queue-full',
  slow: 'slow',
  overflow: 'slow',
  conflated: 'conflated',
  'store-full': 'store-full',
  'max-age': 'expired',
  expired: 'expired',
  purged: 'purged',
  damaged: 'stopped',
  'dead-letter': null,
  'session-ended': 'stopped',
  stopped: 'stopped',
};

/** The rest of the bridge, as its rules see it. */
export interface ForwardsHost {
  readonly clientId: string;
  readonly sender: Pick<BridgeSender, 'pump' | 'length' | 'bytes'>;
  /** The way past the queue; null if messages wait for their batch. */
  readonly direct: Pick<RemoteSender, 'backedUp' | 'passable' | 'pass' | 'ready' | 'sendNow'> | null;
  /** null unless the bridge has `batch` or `timestamps`. */
  readonly stamper: Stamper | null;
  /** null unless it has `batch`. */
  readonly losses: UnreportedLosses | null;
  readonly subscriptions: ReturnPath & { readonly values: FetchedValues };
  readonly marks: Pick<MarkTest, 'isRefused'>;
  readonly line: {
    /** null while there is no open connection. */
    readonly link: (LineUse & Pick<RemoteConnection, 'terms'>) | null;
    readonly form: { readonly cleanStart: boolean };
  };
}

/** How one rule turns a local message into a remote one. */
class Mapping {
  readonly options: MqttForward;
  readonly counters: RuleCounters;
  readonly mapper: TopicMapper;

  constructor(options: MqttForward, counters: RuleCounters) {
    this.options = options;
    this.counters = counters;
    const { localTopic: filter, remoteTopic: target, prefix, suffix } = options;
    this.mapper = new TopicMapper({ filter, target, prefix, suffix });
  }

  qos(published: Qos): Qos {
    const { qos, maxQos = 2, conflate } = this.options;
    const wanted = qos ?? published;
    if (wanted === 2 && maxQos === 2 && conflate === true) return CONFLATED_QOS;
    return wanted > maxQos ? maxQos : wanted;
  }
}

class ForwardRule extends Mapping implements LocalReceiver {
  readonly index: number;
  readonly label: string;
  readonly envelope: EnvelopeDraft;
  /** As in StoredRule. */
  readonly readTree: string | null;
  subscription: LocalSubscription;
  private readonly forwards: Forwards;

  constructor(index: number, bridge: MqttBridgeOptions, counters: RuleCounters, forwards: Forwards) {
    const options = bridge.forwards[index];
    super(options, counters);
    this.readTree = readTreeOf(bridge, options);
    this.index = index;
    this.forwards = forwards;
    this.label = labelOf(bridge.forwards, index);
    this.envelope = newEnvelope(0, { tag: index, label: this.label, priority: options.priority ?? 0 });
    this.subscription = { topicFilter: options.localTopic, qos: 2, receiver: this, retainHandling: 2 };
  }

  get stores(): boolean {
    return this.forwards.queue.durable && this.qos(2) > 0 && this.options.conflate !== true;
  }

  get accepting(): boolean {
    return this.forwards.queue.accepting;
  }

  passes(qos: Qos): boolean {
    return this.accepting && !this.forwards.needsCommits(this.qos(qos));
  }

  receive(publication: Publication): void {
    this.forwards.forward(this, publication);
  }
}

/** The label of the entries that a rule queues. */
export function labelOf(all: readonly MqttForward[], index: number): string {
  const rule = all[index];
  const alike = (list: readonly MqttForward[]): number =>
    list.filter((one) => one.localTopic === rule.localTopic).length;
  const values = LABEL_KEYS.map((key) => rule[key] ?? PLAIN[key]);
  // Stored with every block of the queue, so defaults at the end are left out.
  while (values.length > 1 && values.at(-1) === PLAIN[LABEL_KEYS[values.length - 1]]) values.pop();
  return JSON.stringify([alike(all), alike(all.slice(0, index)), ...values]);
}

/** The reverse of labelOf(); null for the label of another kind of receiver, whose queue was handed over. */
function parseLabel(label: string): { count: number; place: number; rule: MqttForward } | null {
  try {
    const [count, place, ...values] = JSON.parse(label) as unknown[];
    if (typeof count !== 'number' || typeof place !== 'number' || typeof values[0] !== 'string') return null;
    return {
      count,
      place,
      rule: { ...PLAIN, ...Object.fromEntries(values.map((value, i) => [LABEL_KEYS[i], value])) },
    };
  } catch {
    return null;
  }
}

export class Forwards implements GuardUser, ReturnPath {
  rules: readonly ForwardRule[] = [];
  /** Set while a rule is paused because of a loop. */
  private pauseError: string | null = null;
  readonly queue: Queue;
  readonly overload: Overload;
  readonly values: OwnValues;
  readonly offTime: OffTime;
  private options: MqttBridgeOptions;
  private readonly parts: MqttParts;
  private readonly warn: Log;
  private readonly host: ForwardsHost;
  private readonly trail: BridgeTrail;
  private readonly labels: { readonly bridge: string; readonly type: 'mqtt' };
  private readonly guard: LoopGuard;
  private readonly loops: Cell;
  private readonly dialect: RemoteDialect;
  private readonly maxQos: Qos;
  private readonly traced = new Traced();
  /** By label, for entries that were queued under other rules. */
  private readonly earlier = new Map<string | null, Mapping>();
  /** For the messages of removed rules; created when there is one. */
  private orphans: RuleCounters | null = null;
  private hasCircled = false;
  /** Reused for every QoS 0 message that is not queued. */
  private readonly unqueued = newRemoteMessage();

  constructor(
    options: MqttBridgeOptions,
    parts: MqttParts,
    warn: Log,
    queue: Queue,
    trail: BridgeTrail,
    host: ForwardsHost,
  ) {
    this.options = options;
    this.parts = parts;
    this.warn = warn;
    this.queue = queue;
    this.overload = new Overload(queue, parts.clock);
    this.values = new OwnValues(new RemoteNotes(parts.broker.tables, 'owed', queue.name));
    this.offTime = new OffTime(parts.broker, queue.name);
    this.trail = trail;
    this.host = host;
    this.labels = { bridge: options.name, type: 'mqtt' };
    this.loops = parts.metrics.cell(BRIDGE_METRICS.loops, this.labels);
    // What the remote demands of topics and QoS applies to a batch, but not to the messages in it.
    this.dialect = dialectOf(options.batch ? { preset: 'none' } : options);
    this.maxQos = options.batch ? 2 : options.maxQos;
    // In 5.0, messages carry marks. Without proto_ver, the user has not said that every other hop keeps them.
    this.guard = new LoopGuard(
      parts.clock,
      this,
      () => this.options.loopGuard && (this.options.protoVer !== 5 || host.marks.isRefused),
    );
  }

  get firstMatch(): boolean {
    return this.options.firstMatch === true;
  }

  /** Subscribes by the rules of `options`. */
  take(options: MqttBridgeOptions, client: LocalClient | null): void {
    this.options = options;
    this.earlier.clear();
    this.rules = options.forwards.map((_, i) => {
      const counters = new RuleCounters(this.parts.metrics, options.name, 'mqtt', `forwards.${i}`, DROPS.forward);
      return new ForwardRule(i, options, counters, this);
    });
    const list = this.rules.map(({ options: { localTopic, priority = 0 }, label, index }) => {
      return { localTopic, priority, identity: this.firstMatch ? `${index} ${label}` : label };
    });
    this.queue.prioritize({ list, rulesOf: (...entry) => this.rulesOf(...entry).map(({ index }) => list[index]) });
    for (const { subscription } of this.rules) if (subscription.topicFilter !== '') client?.subscribe(subscription);
    const twoWay = this.rules.filter(waitsForFetch).map(({ subscription }) => subscription.topicFilter);
    for (const { topic, payload } of this.offTime.end(twoWay))
      this.values.delayed(topic, payload, this.parts.clock.steady());
    if (client === null || !this.values.isSending) return;
    this.values.restart(false);
    this.sendValues(client);
  }

  leave(client: LocalClient | null): void {
    for (const { subscription } of this.rules) client?.unsubscribe(subscription);
    this.guard.end();
  }

  /** Call on connect, and periodically while connected. */
  sendValues(client: LocalClient): void {
    const fetched = this.host.subscriptions.values;
    this.values.send(this.rules, client, fetched);
    if (fetched.isComplete && this.queue.length === 0) this.values.caughtUp();
  }

  /** Whether a rule sends this topic to a tree that the bridge also reads. */
  goesBothWays(localTopic: string): boolean {
    return this.rules.some(({ readTree, mapper }) => readTree !== null && mapper.matches(localTopic));
  }

  // ---- into the queue

  forward(rule: ForwardRule, publication: Publication): void {
    const { queue, guard, host } = this;
    const { topic, origin } = publication;
    if (this.firstMatch && this.shadowed(rule, topic)) return;
    const returns = origin.bridge === queue.name;
    if (
      returns ? !this.values.isGivingBack : this.options.loopGuard && this.trail.crossed(publication.properties, topic)
    ) {
      if (!returns) this.circled(topic);
      this.drop(rule, 'loop', topic, origin);
      return;
    }
    if (guard.pauses(rule.index)) {
      this.drop(rule, 'loop', topic, origin);
      return;
    }
    // Counted when the trial ends: as matched, or as a loop.
    if (guard.holds(publication, rule.index)) return;
    rule.counters.matched.value++;
    const qos = rule.qos(publication.qos);
    if (qos === 0 && host.direct?.passable === true && !this.withholds(topic)) {
      this.pass(rule, publication);
      return;
    }
    const conflate = rule.options.conflate === true;
    if (qos === 1 && !conflate && host.direct?.ready === true && !this.withholds(topic)) {
      if (queue.durable) publication.stored = true;
      publication.trail?.note('queued');
      host.direct.sendNow(publication.message(), this.envelopeOf(rule, qos, publication));
      return;
    }
    const unwanted = this.unwanted(rule, publication, qos);
    const comesLater = unwanted === null || (unwanted === 'away' && rule.options.stored === true);
    if (publication.retain && rule.readTree !== null && comesLater)
      this.values.delayed(topic, publication.payload(), this.parts.clock.steady());
    if (unwanted !== null) {
      this.drop(rule, unwanted, topic, origin);
      return;
    }
    const { direct } = host;
    const { link } = host.line;
    const mayShed = qos === 0 && !conflate && link !== null && direct !== null;
    if (mayShed) this.overload.update(link);
    if (conflate || (mayShed && this.overload.sheds(direct.backedUp))) {
      if (!this.toBacklog(rule, publication.message(), qos)) return;
    } else {
      const outcome = queue.offer(publication, this.envelopeOf(rule, qos, publication));
      if (outcome !== 'queued') {
        this.turnedAway(rule, outcome);
        return;
      }
    }
    publication.trail?.note('queued');
    host.sender.pump();
  }

  /** Each step of QoS 2 is stored before it is taken, if the remote keeps the session. A batch always waits. */
  needsCommits(qos: Qos): boolean {
    return qos === 2 && this.maxQos === 2 && (!this.host.line.form.cleanStart || this.host.direct === null);
  }

  private toBacklog(rule: ForwardRule, message: Message, qos: Qos): boolean {
    const shedding = this.overload.shedding(this.host.line.link?.unsentBytes ?? 0, this.options.maxByteRate);
    const envelope = this.envelopeOf(rule, qos, message);
    const { mapper, options } = rule;
    if (options.conflate !== true) return this.queue.appendToBacklog(message, envelope, false, shedding);
    const { topic, buffer, payloadStart, payloadBytes } = message;
    const mapped = mapper.mapMessage(topic, buffer, payloadStart, payloadStart + payloadBytes, options.fallbackTopic);
    // One without a remote topic is dropped in its turn, and must replace no other.
    return this.queue.appendToBacklog(message, envelope, true, shedding, typeof mapped === 'string' ? mapped : '');
  }

  /** Fills in the rule's envelope for the message that is queued next. */
  private envelopeOf({ envelope, label, options }: ForwardRule, qos: Qos, from: Pick<Message, 'arrived'>): Envelope {
    const { stamper } = this.host;
    envelope.qos = qos;
    if (stamper !== null) envelope.label = stamper.next(envelope.priority, from.arrived, options.conflate) + label;
    return envelope;
  }

  /** The queue has not taken the message that was just stamped. */
  private turnedAway({ envelope }: ForwardRule, outcome: Appended): void {
    if (outcome === 'refused') this.host.stamper?.undo(envelope.priority);
    else this.host.losses?.add(envelope.label);
  }

  /** Whether an earlier rule matches the topic. */
  private shadowed({ index }: ForwardRule, topic: string): boolean {
    for (let i = 0; i < index; i++) if (this.rules[i].mapper.matches(topic)) return true;
    return false;
  }

  /** Whether a message is dropped because the remote is unreachable. */
  private away(qos: Qos): boolean {
    const { queueOffline, retryQos0 } = this.options;
    return this.host.line.link === null && (queueOffline === false || (qos === 0 && !retryQos0));
  }

  /** Why a message is not worth queueing, or null. */
  private unwanted(rule: ForwardRule, publication: Publication, qos: Qos): DropReason | null {
    const { link } = this.host.line;
    if (this.away(qos)) return 'away';
    const { mapper, options } = rule;
    // If it is sent at once, its payload need not be parsed twice.
    if (mapper.json && link !== null && this.queue.length === 0) return null;
    const { topic, buffer, payloadStart, payloadEnd } = publication;
    const mapped = mapper.mapMessage(topic, buffer, payloadStart, payloadEnd, options.fallbackTopic);
    if (typeof mapped !== 'string') return mapped === null ? 'invalid-topic' : 'missing-field';
    return this.excludes(mapped) ? 'excluded' : null;
  }

  /** Sends a message of QoS 0 past the queue, or drops it. */
  private pass(rule: ForwardRule, publication: Publication): void {
    const out = this.unqueued;
    out.topic = publication.topic;
    out.payload = publication.buffer;
    out.payloadStart = publication.payloadStart;
    out.payloadEnd = publication.payloadEnd;
    out.qos = publication.qos;
    out.retain = publication.retain;
    out.properties = publication.properties;
    out.expiresAt = publication.expiresAt;
    const { direct, stamper } = this.host;
    if (stamper !== null) out.properties = withTime(out.properties, stamper.wallMs(publication.arrived));
    const obstacle = this.apply(rule, out);
    const reason = obstacle?.reason ?? (direct?.pass(out) ? null : 'too-large');
    if (reason !== null) {
      this.drop(rule, reason, publication.topic, publication.origin);
      return;
    }
    publication.trail?.note('sent');
    rule.counters.forwarded.value++;
    rule.counters.bytes.value += out.payloadEnd - out.payloadStart;
  }

  private drop({ counters }: Mapping, reason: DropReason, topic: string, origin: Origin): void {
    counters.drop(reason);
    this.parts.metrics.drops.report(reason, topic, origin, this.queue.name);
  }

  // ---- out of the queue

  shape(entry: Entry, out: RemoteMessage): Obstacle | null {
    const { message } = entry;
    out.topic = message.topic;
    out.payload = message.buffer;
    out.payloadStart = message.payloadStart;
    out.payloadEnd = message.payloadStart + message.payloadBytes;
    out.qos = message.qos;
    out.retain = message.retain;
    out.properties = message.properties;
    out.expiresAt = message.expiresAt;
    const { direct, stamper } = this.host;
    // A batch carries the time in a shorter form.
    if (stamper !== null && direct !== null) out.properties = withTime(out.properties, stamper.timeOf(entry));
    const mapping = this.mappingOf(entry);
    const obstacle = this.apply(mapping, out);
    // Its rule may have changed.
    if (entry.flow !== null && out.qos === 2) out.qos = CONFLATED_QOS;
    // Under the rule that it was queued with it had a topic, so the fault may be the new rule's.
    const unmapped = (obstacle === INVALID || obstacle === MISSING) && mapping !== this.ruleOf(entry);
    return unmapped ? { reason: obstacle.reason, text: 'its changed rule gives it no valid topic' } : obstacle;
  }

  forwarded(entry: Entry, payloadBytes: number): void {
    const { counters } = this.mappingOf(entry);
    if (entry.message.retain) this.values.delivered(entry);
    counters.forwarded.value++;
    counters.bytes.value += payloadBytes;
  }

  /** Counts an entry that the sender has given up. `reported`: the queue reports it. */
  gaveUp(entry: Entry, reason: DropReason, reported: boolean): void {
    const mapping = this.mappingOf(entry);
    if (reported) mapping.counters.drop(reason);
    else this.drop(mapping, reason, entry.message.topic, entry.message.origin);
    if (!reported) this.host.losses?.add(entry.label);
    // A dead letter names the rule under which it failed, for retryEdited().
    if (mapping instanceof ForwardRule)
      Object.assign(entry, { tag: mapping.index, label: stampIn(entry.label) + mapping.label });
  }

  /** Retries the dead letters of the rules whose remote topic has just been changed: it may have been the fault. */
  async retryEdited(before: readonly MqttForward[]): Promise<void> {
    const { queue } = this;
    const edited = new Set<string | null>();
    for (const [index, rule] of before.entries()) {
      const label = labelOf(before, index);
      const now = this.successorOf(label).options;
      if (TOPIC_KEYS.some((key) => (now[key] ?? '') !== (rule[key] ?? ''))) edited.add(label);
    }
    if (edited.size === 0 || queue.deadLetters === null) return;
    const deadLetters = await queue.deadLetters.moveTo(queue, ({ label }) => edited.has(withoutStamp(label)));
    if (deadLetters > 0) this.parts.log('warn', 'QUE-MOVED', { queue: queue.name, to: queue.name, deadLetters });
  }

  /** Counts messages that the queue has given up. */
  dropped(cause: QueueDrop, count: number, envelope: Envelope | null): void {
    // Only an entry has a sequence; a message that never became one may have been refused.
    if (envelope !== null && 'sequence' in envelope) this.host.losses?.add(envelope.label);
    const reason = QUEUE_DROPS[cause];
    if (reason === null) return;
    (envelope === null ? this.orphanCounters() : this.mappingOf(envelope).counters).drop(reason, count);
    if (reason !== 'queue-full' && reason !== 'store-full') return;
    const { length: queued, bytes } = this.host.sender;
    this.warn('warn', 'MQB-DROPPED', { ...this.labels, reason, queued, bytes });
  }

  /** Turns the local message in `out` into the remote one. */
  private apply(mapping: Mapping, out: RemoteMessage): Obstacle | null {
    const { options, mapper } = mapping;
    const { topic, payload, payloadStart, payloadEnd } = out;
    const qos = mapping.qos(out.qos);
    out.qos = qos < this.maxQos ? qos : this.maxQos;
    out.retain = options.retain ?? out.retain;
    const mapped = mapper.mapMessage(topic, payload, payloadStart, payloadEnd, options.fallbackTopic);
    if (typeof mapped !== 'string') return mapped === null ? INVALID : MISSING;
    if (this.excludes(mapped)) return EXCLUDED;
    out.topic = this.dialect.topic(mapped, this.host.clientId);
    const objection = this.dialect.objection(out.topic);
    if (objection !== null) return { reason: 'invalid-topic', text: objection };
    if (options.trace !== undefined && options.trace !== 'keep') {
      const { traced } = this;
      traced.take(options.trace, payload, payloadStart, payloadEnd, out.properties);
      out.payload = traced.bytes;
      out.payloadStart = traced.start;
      out.payloadEnd = traced.end;
      out.properties = traced.properties;
    }
    out.properties = forResponder(out.properties, this.host.subscriptions);
    // A batch carries properties in every version.
    const carriesMarks = this.host.line.link?.terms.carriesProperties === true || this.host.direct === null;
    if (this.options.loopGuard && carriesMarks) out.properties = this.trail.marked(out.properties, topic, out.topic);
    return null;
  }

  private excludes(topic: string): boolean {
    const { dropTopics } = this.options;
    if (dropTopics !== undefined) for (const topicFilter of dropTopics) if (matches(topicFilter, topic)) return true;
    return false;
  }

  /** The rule that the entry was queued with, if that is unchanged. */
  private ruleOf({ tag, label }: Envelope): ForwardRule | null {
    const rule: ForwardRule | undefined = tag === READY_MADE ? undefined : this.rules[tag];
    return rule?.label === withoutStamp(label) ? rule : null;
  }

  /** As in PriorityRules. */
  private rulesOf(topic: string, envelope: Envelope): ForwardRule[] {
    const own = this.mappingOf(envelope);
    if (own instanceof ForwardRule && !this.firstMatch) return [own];
    return this.rules.filter(({ mapper }) => mapper.matches(topic)).slice(0, this.firstMatch ? 1 : undefined);
  }

  private mappingOf(envelope: Envelope): Mapping {
    const rule = this.ruleOf(envelope);
    if (rule !== null) return rule;
    const label = withoutStamp(envelope.label);
    const mapping = this.earlier.get(label) ?? this.successorOf(label);
    this.earlier.set(label, mapping);
    return mapping;
  }

  /** The rule that the labelled one has become, or else that rule as it was. Without a label the topic is final. */
  private successorOf(label: string | null): Mapping {
    const was = label === null ? null : parseLabel(label);
    if (was === null) {
      // An entry of an earlier store format does not name its rule, but must obey a ceiling that all rules have.
      const maxQos = Math.max(0, ...this.rules.map((rule) => rule.qos(2))) as Qos;
      return new Mapping({ ...PLAIN, maxQos: maxQos || 2 }, this.orphanCounters());
    }
    const { localTopic, remoteTopic, prefix, suffix } = was.rule;
    const alike = this.rules.filter(({ options }) => options.localTopic === localTopic);
    const same = alike.find(
      ({ options }) => options.remoteTopic === remoteTopic && options.prefix === prefix && options.suffix === suffix,
    );
    const edited = alike.length === was.count ? alike[was.place] : undefined;
    return same ?? edited ?? new Mapping(was.rule, this.orphanCounters());
  }

  private orphanCounters(): RuleCounters {
    this.orphans ??= new RuleCounters(this.parts.metrics, this.options.name, 'mqtt', 'removed', []);
    return this.orphans;
  }

  // ---- loops

  get loopError(): string | null {
    return this.pauseError ?? this.guard.stored.problem;
  }

  withholds(topic: string): boolean {
    return this.guard.stored.withholds(topic);
  }

  stopWithholding(): void {
    this.guard.stored.stop();
  }

  released(): void {
    this.parts.turn.enter();
    this.host.sender.pump();
    this.parts.turn.leave();
  }

  suspected(topic: string): void {
    this.loops.value++;
    this.warn('warn', 'MQB-LOOP', { ...this.labels, topic });
  }

  /** A message has come back with this bridge's mark. Its subscribers have had it twice, which is said once. */
  private circled(topic: string): void {
    if (!this.hasCircled) this.warn('warn', 'MQB-LOOP', { ...this.labels, topic });
    this.hasCircled = true;
  }

  letGo({ message, rule: index, hold }: HeldForward): void {
    const { queue, host, parts } = this;
    const rule = this.rules[index];
    const qos = rule.qos(message.qos);
    rule.counters.matched.value++;
    parts.turn.enter();
    const away = this.away(qos);
    if (away) this.drop(rule, 'away', message.topic, message.origin);
    const queues = !away && rule.options.conflate !== true;
    if (!away && !queues) this.toBacklog(rule, message, qos);
    const outcome = queues ? queue.append(message, this.envelopeOf(rule, qos, message), hold) : null;
    if (outcome !== null && outcome !== 'queued') this.turnedAway(rule, outcome);
    host.sender.pump();
    parts.turn.leave();
    if (hold === null) return;
    // As for any message: the publisher's acknowledgement waits for the commit.
    if (outcome === 'queued' && qos > 0) queue.whenStored(() => hold.done());
    else hold.done(outcome === 'refused' ? QUOTA_EXCEEDED : 0);
  }

  paused(rule: number, topic: string, left: readonly HeldForward[]): void {
    this.pauseError = `loop: what forwards[${rule}] sends comes back; the rule is paused`;
    this.parts.log('error', 'MQB-LOOP-PAUSED', { ...this.labels, rule, topic, again_ms: LOOP_PAUSE_MS });
    for (const { message, hold } of left) {
      this.drop(this.rules[rule], 'loop', message.topic, message.origin);
      hold?.done();
    }
  }

  resumed(): void {
    this.pauseError = null;
  }
}
