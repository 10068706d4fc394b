// The one memory of a bridge by remote topic. It tells what a message with RETAIN is. When in doubt, it is new.
// Sources: docs/reference/mqtt-bridges.md, "Retained values"; MQTT 5.0 sections 3.3.1.3 and 3.8.4.
//
//   new       A live message, or one that waited in the session.
//   old       It may be a value that the remote has had for an unknown time.
//   fetched   The answer to a subscription, which brings one value for each topic.
//
// In an implied session, a value that changed during an outage comes in two ways: the session has kept each update, and
// the new subscription fetches the last. To tell them apart, a ping goes ahead of the subscriptions.
//   outdated  NanoMQ sends the kept updates late, with DUP, when the current value has long arrived.
//   repeated  mosquitto and NATS send them first, so the fetched value equals the last of them.
import { crc32 } from 'node:zlib';
import type { Clock } from '../../../core/base/clock.ts';
import { remember } from '../../../core/base/collections/bounded.ts';
import type { Publication } from '../../../core/mqtt/message.ts';
import type { SubscriptionRequest } from '../../../core/mqtt/packet.ts';
import { isShared, matches } from '../../../core/mqtt/topic.ts';
import type { RemoteConnection } from '../line/connection.ts';
import type { Terms } from '../line/terms.ts';
import type { MqttBridgeOptions } from '../options.ts';

/** A remote sends its retained values at once. If it had none for a topic, a later message is a new one. */
const FETCH_MS = 60_000;
/**
 * Nothing marks the end of a fetch. It counts as complete once nothing has come for a round trip and SILENCE_MS, or no
 * value for VALUES_MS: other messages may have been ahead of the values, but they may also never end.
 */
const SILENCE_MS = 1000;
const VALUES_MS = 5000;
const MAX_TOPICS = 100_000;
/** mosquitto sends this many messages at once. It queues the others, and silently drops what its queue cannot hold. */
const UNQUEUED_VALUES = 20;

export type ValueKind = 'new' | 'old' | 'fetched';

/** What the remote sends in answer to one SUBSCRIBE. */
interface Fetch {
  readonly beganMs: number;
  /** The remote has fallen silent since. */
  isOver?: boolean;
}

/** A message's way from the remote to one local topic. */
export interface ValueRoute {
  /** That of the rule which takes it; null = any. */
  readonly filter: string | null;
  readonly localTopic: string;
  readonly retainFlag: Terms['retainFlag'];
  /** The subscription has asked for no retained values. */
  readonly fetchesNothing: boolean;
}

class TopicMemory {
  /** It has come or gone with RETAIN. */
  hasValue = false;
  /** What the bridge has done to its value at the remote during a fetch, whose answer is then out of date. */
  change: 'cleared' | 'set' | null = null;
  /** A fetch brings one value for each local topic, and these have had theirs. */
  served: (readonly [Fetch, localTopic: string])[] = [];
  /** The remote has sent a value for it, and neither side has cleared that. */
  isSet = false;
  /** Of the last value that subscribers have had. */
  digest: number | null = null;
  /** The connection on which its value has come without DUP. */
  currentOn = 0;
  /** The connection on which its latest message was a value that came before the answer to the ping. */
  keptOn = 0;
}

export class RemoteValues {
  private readonly clock: Clock;
  private readonly topics = new Map<string, TopicMemory>();
  /** By filter. */
  private readonly running = new Map<string, Fetch>();
  /** Stands for all that has come since the latest SUBSCRIBE or SUBACK. */
  private latest: Fetch = { beganMs: 0 };
  /** The filters that the remote may have. */
  private known = new Set<string>();
  /** The filters that await their SUBACK, and whether their fetch begins only then, behind the session's messages. */
  private readonly asked = new Map<string, boolean>();
  private link: Pick<RemoteConnection, 'terms' | 'confirmed' | 'roundTripMs'> | null = null;
  private tickedMs = Number.POSITIVE_INFINITY;
  /** A serial number. */
  private connection = 0;
  /** The local topics for which the remote has sent a value in this session, and whether they had one here. */
  private readonly broughtTo = new Map<string, boolean>();
  /** A subscription of this session has asked for no values. */
  private hasSkippedValues = false;
  /** Whether the connection resumes an implied session, and whether all its rules then fetch their values. */
  private resumption: { readonly fetches: boolean } | null = null;
  /** While a fetch is not complete: when its last value came, and when any message did. */
  private pending: { valueMs: number; messageMs: number } | null = null;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /** Whether the remote has sent all values that were asked for, and the messages that waited in its session. */
  get isComplete(): boolean {
    return this.link !== null && this.pending === null;
  }

  /** Whether the remote may have values that it has not sent in this session. */
  get mayBePartial(): boolean {
    return this.hasSkippedValues || this.broughtTo.size >= UNQUEUED_VALUES;
  }

  /** Call on each connect, before the bridge subscribes. @param filters those of the session, if it is resumed */
  attach(link: RemoteConnection, filters: Iterable<string>, options: MqttBridgeOptions): void {
    const { isResumed } = link.terms;
    const fetches = options.subscription.every(({ stored, retainHandling }) => stored === true && retainHandling === 0);
    this.link = link;
    this.connection++;
    if (!isResumed) this.broughtTo.clear();
    this.hasSkippedValues &&= isResumed;
    this.known = new Set(isResumed ? filters : []);
    this.resumption = isResumed && options.impliedSession === true ? { fetches } : null;
    if (this.resumption !== null) link.mark();
    this.expectValues();
  }

  detach(): void {
    this.link = null;
    this.running.clear();
    this.asked.clear();
  }

  subscribing(topicFilter: string, retainHandling: SubscriptionRequest['retainHandling']): void {
    const isNew = !this.known.has(topicFilter);
    this.latest = { ...this.latest };
    this.known.add(topicFilter);
    const skipsValues = isShared(topicFilter) || retainHandling === 2;
    this.hasSkippedValues ||= skipsValues;
    if (skipsValues || (retainHandling === 1 && !isNew)) return;
    const waits = this.link?.terms.isResumed === true;
    this.asked.set(topicFilter, waits);
    this.expectValues();
    if (!waits) this.running.set(topicFilter, { beganMs: this.clock.mono() });
  }

  answered(topicFilter: string, isGranted: boolean): void {
    const waits = this.asked.get(topicFilter);
    this.asked.delete(topicFilter);
    if (waits === true) this.running.set(topicFilter, { beganMs: this.clock.mono() });
    // Messages that waited in the session may have come since the SUBSCRIBE.
    this.latest = { ...this.latest };
    if (waits !== undefined) this.expectValues();
    if (!isGranted) this.running.delete(topicFilter);
  }

  unsubscribing(topicFilter: string): void {
    this.known.delete(topicFilter);
    this.running.delete(topicFilter);
    this.asked.delete(topicFilter);
  }

  tick(nowMs: number): void {
    const { pending, link, running } = this;
    for (const [filter, { beganMs }] of running) if (nowMs - beganMs > FETCH_MS) running.delete(filter);
    // After a stall of this process, messages may be waiting unread.
    if (nowMs - this.tickedMs >= SILENCE_MS / 2) this.heard();
    this.tickedMs = nowMs;
    if (pending === null) return;
    const waitedMs = nowMs - (link?.roundTripMs ?? 0);
    const isSilent = waitedMs - pending.messageMs >= SILENCE_MS || waitedMs - pending.valueMs >= VALUES_MS;
    // A remote may never answer a SUBSCRIBE.
    if (!isSilent || (this.asked.size > 0 && waitedMs - pending.valueMs < FETCH_MS)) return;
    this.pending = null;
    // The remote has sent all that it has, so a value that comes now is live.
    if (waitedMs - pending.messageMs >= SILENCE_MS) for (const fetch of running.values()) fetch.isOver = true;
    for (const memory of this.topics.values()) memory.change = null;
  }

  /** The remote is not silent, or the bridge cannot tell, since it is behind with reading. */
  heard(): void {
    if (this.pending !== null) this.pending.messageMs = this.clock.mono();
  }

  /** Call for each message, in the order of arrival. */
  judge(publication: Publication): 'outdated' | 'repeated' | 'new' {
    const { resumption, connection, link } = this;
    const { topic, dup, retain, payloadStart, payloadEnd } = publication;
    this.heard();
    if (resumption === null || link === null) return 'new';
    const isValue = retain || (link.terms.retainFlag !== 'exact' && this.hasValue(topic));
    const memory = isValue ? this.of(topic) : this.topics.get(topic);
    if (memory === undefined) return 'new';
    if (isValue && dup && memory.currentOn === connection) return 'outdated';
    if (isValue && !dup) memory.currentOn = connection;
    const wasKept = memory.keptOn === connection;
    // An empty message removes the value, so nothing will be fetched.
    const isKept = link.confirmed === 0 && retain && resumption.fetches && payloadEnd > payloadStart;
    memory.keptOn = isKept ? connection : 0;
    const isRepeat = link.confirmed > 0 && wasKept && retain && memory.digest === digestOf(publication);
    return isRepeat ? 'repeated' : 'new';
  }

  /** Whether the topic has ever come or gone with RETAIN. */
  hasValue(topic: string): boolean {
    return this.topics.get(topic)?.hasValue === true;
  }

  /** The remote has sent a value for this topic, so it needs none back. */
  brought(localTopic: string, wasHeld: boolean): void {
    remember(this.broughtTo, localTopic, this.broughtTo.get(localTopic) ?? wasHeld, MAX_TOPICS);
  }

  hasBrought(localTopic: string): boolean {
    return this.broughtTo.has(localTopic);
  }

  /** Whether the remote has sent a value for any topic of the filter that had one here. */
  sharesValueIn(localFilter: string): boolean {
    return [...this.broughtTo].some(([topic, wasHeld]) => wasHeld && matches(localFilter, topic));
  }

  /** What a message with RETAIN is. */
  kindOf(publication: Publication, route: ValueRoute): ValueKind {
    const { filter, localTopic, retainFlag } = route;
    const { topic } = publication;
    const memory = this.topics.get(topic);
    // No fetch brings an empty value.
    if (isEmpty(publication)) return 'new';
    const awaits = (fetch: Fetch): boolean =>
      memory?.served.some(([one, local]) => one === fetch && local === localTopic) !== true;
    if (this.fetchesOf(filter, topic).some((one) => !one.isOver && awaits(one))) return 'fetched';
    return retainFlag === 'exact' && (route.fetchesNothing || !awaits(this.latest)) ? 'new' : 'old';
  }

  /** Call once a message with RETAIN is accepted. A refused one may come again. */
  taken(publication: Publication, { filter, localTopic }: ValueRoute, kind: ValueKind): void {
    const { topic } = publication;
    const memory = this.of(topic);
    const running = this.fetchesOf(null, topic);
    const answered = kind === 'fetched' ? this.fetchesOf(filter, topic) : [];
    memory.digest = digestOf(publication);
    memory.isSet = !isEmpty(publication);
    memory.hasValue = true;
    if (answered.length > 0 && this.pending !== null) this.pending.valueMs = this.clock.mono();
    if (kind !== 'new') answered.push(this.latest);
    const kept = memory.served.filter(
      ([fetch, local]) =>
        (fetch === this.latest || running.includes(fetch)) && !(local === localTopic && answered.includes(fetch)),
    );
    memory.served = [...kept, ...[...new Set(answered)].map((fetch) => [fetch, localTopic] as const)];
  }

  /** The bridge has sent a message with RETAIN on a topic that it reads. */
  sent(topic: string, clears: boolean): void {
    const memory = this.of(topic);
    if (this.pending !== null) memory.change = clears ? 'cleared' : 'set';
    memory.isSet &&= !clears;
    memory.hasValue = true;
  }

  /**
   * Whether the bridge has changed a topic's value since it has asked for it. If the remote has no value to send, its
   * answer to the change would pass for the fetched one. So it must have had one, and must not have lost its values.
   */
  isChanged(topic: string): boolean {
    const memory = this.topics.get(topic);
    const hasValues = this.link?.terms.isResumed === true || this.broughtTo.size >= UNQUEUED_VALUES;
    return memory?.change === 'cleared' || (memory?.change === 'set' && memory.isSet && hasValues);
  }

  private expectValues(): void {
    const nowMs = this.clock.mono();
    this.pending = { valueMs: nowMs, messageMs: nowMs };
  }

  private of(topic: string): TopicMemory {
    const memory = this.topics.get(topic) ?? new TopicMemory();
    remember(this.topics, topic, memory, MAX_TOPICS);
    return memory;
  }

  private fetchesOf(filter: string | null, topic: string): Fetch[] {
    if (filter !== null) return [this.running.get(filter) ?? []].flat();
    return [...this.running].flatMap(([one, fetch]) => (matches(one, topic) ? fetch : []));
  }
}

export function isEmpty({ payloadStart, payloadEnd }: Publication): boolean {
  return payloadStart === payloadEnd;
}

function digestOf(publication: Publication): number {
  return crc32(publication.payload());
}
