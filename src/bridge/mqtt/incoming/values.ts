// The one memory of a bridge by remote topic. It tells whether a message with RETAIN is a value that a subscription has
// fetched, a new one, or a repeat. When in doubt, a message is new. Source: MQTT 5.0 sections 3.3.1.3 and 3.8.4.
//
// In an implied session, a value that changed during an outage comes in two ways: the session has kept each update, and
// the new subscription fetches the last. To tell them apart, a ping goes ahead of the subscriptions.
//   outdated  NanoMQ sends the kept updates late, with DUP, when the current value has long arrived.
//   repeated  mosquitto and NATS send them first, so the fetched value equals the last of them.
import { crc32 } from 'node:zlib';
import type { Clock } from '../../../base/clock.ts';
import { remember } from '../../../base/collections/bounded.ts';
import type { Publication } from '../../../mqtt/message.ts';
import type { SubscriptionRequest } from '../../../mqtt/packet.ts';
import { isShared, matches } from '../../../mqtt/topic.ts';
import type { RemoteConnection } from '../line/connection.ts';
import type { MqttBridgeOptions } from '../options.ts';

/** A remote sends its retained values at once. If it had none for a topic, a later message is a new one. */
const FETCH_MS = 60_000;
const MAX_TOPICS = 100_000;

/** What the remote sends in answer to one SUBSCRIBE. */
interface Fetch {
  readonly endMs: number;
}

/** One connection that resumes an implied session. */
interface Resumption {
  readonly connection: Pick<RemoteConnection, 'confirmed'>;
  /** Without a fetch, an equal value is a new message. */
  readonly fetches: boolean;
}

interface TopicMemory {
  /** It has come with RETAIN from a remote that may strip the flag. */
  hasValue: boolean;
  /** A fetch brings one value for each local topic, and these have had theirs. */
  served: (readonly [Fetch, localTopic: string])[];
  /** The resumption in which its value has come without DUP. */
  currentIn: Resumption | null;
  /** The digest of the last value before the answer to the ping, until the topic's next message. */
  kept: readonly [Resumption, number] | null;
}

export class RemoteValues {
  private readonly clock: Clock;
  private readonly topics = new Map<string, TopicMemory>();
  /** By filter. */
  private readonly running = new Map<string, Fetch>();
  /** Stands for all that has come since the latest SUBSCRIBE or SUBACK. */
  private latest: Fetch = { endMs: Number.POSITIVE_INFINITY };
  /** The filters that the remote may have. */
  private known = new Set<string>();
  /** The filters whose fetch begins with their SUBACK: until then, the messages that waited in the session come. */
  private readonly asked = new Set<string>();
  private isResumed = false;
  private resumption: Resumption | null = null;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /** @param kept the filters of the session, or null if the remote has begun a new one */
  attach(kept: Iterable<string> | null): void {
    this.running.clear();
    this.asked.clear();
    this.known = new Set(kept);
    this.isResumed = kept !== null;
  }

  /** Call on each connect, before the bridge subscribes. */
  opened(connection: RemoteConnection, { impliedSession, subscription }: MqttBridgeOptions): void {
    const fetches = subscription.every(({ stored, retainHandling }) => stored === true && retainHandling === 0);
    this.resumption = connection.terms.isResumed && impliedSession === true ? { connection, fetches } : null;
    if (this.resumption !== null) connection.mark();
  }

  subscribing(topicFilter: string, retainHandling: SubscriptionRequest['retainHandling']): void {
    const isNew = !this.known.has(topicFilter);
    this.latest = { ...this.latest };
    this.known.add(topicFilter);
    if (isShared(topicFilter) || retainHandling === 2 || (retainHandling === 1 && !isNew)) return;
    if (this.isResumed) this.asked.add(topicFilter);
    else this.begin(topicFilter);
  }

  answered(topicFilter: string, isGranted: boolean): void {
    // Messages that waited in the session may have come since the SUBSCRIBE.
    this.latest = { ...this.latest };
    if (this.asked.delete(topicFilter)) this.begin(topicFilter);
    if (!isGranted) this.running.delete(topicFilter);
  }

  unsubscribing(topicFilter: string): void {
    this.known.delete(topicFilter);
    this.running.delete(topicFilter);
  }

  tick(): void {
    for (const [filter, { endMs }] of this.running) if (this.clock.mono() > endMs) this.running.delete(filter);
  }

  /** Call for each message, in the order of arrival. */
  judge(publication: Publication): 'outdated' | 'repeated' | 'new' {
    const { resumption } = this;
    const { topic, dup, retain, payloadStart, payloadEnd } = publication;
    if (resumption === null || !(retain || this.hasValue(topic) || this.topics.has(topic))) return 'new';
    const memory = this.of(topic);
    const isValue = retain || memory.hasValue;
    if (isValue && dup && memory.currentIn === resumption) return 'outdated';
    if (isValue && !dup) memory.currentIn = resumption;
    const { kept } = memory;
    memory.kept = null;
    if (resumption.connection.confirmed > 0)
      return retain && kept?.[0] === resumption && kept[1] === digestOf(publication) ? 'repeated' : 'new';
    // An empty message removes the value, so nothing will be fetched.
    if (isValue && resumption.fetches && payloadEnd > payloadStart) memory.kept = [resumption, digestOf(publication)];
    return 'new';
  }

  hasValue(topic: string): boolean {
    return this.topics.get(topic)?.hasValue === true;
  }

  noteValue(topic: string): void {
    this.of(topic).hasValue = true;
  }

  /** Whether the topic has had a message with RETAIN since the latest SUBSCRIBE, so that the next cannot be old. */
  hasHadFirst(topic: string, localTopic: string): boolean {
    return this.isServed(this.latest, topic, localTopic);
  }

  noteFirst(topic: string, localTopic: string): void {
    this.note([this.latest], topic, localTopic);
  }

  /**
   * Whether a message with RETAIN is a fetched value.
   * @param filter that of the rule which takes it; null = any
   */
  isAwaited(filter: string | null, topic: string, localTopic: string): boolean {
    return this.fetchesOf(filter, topic).some((fetch) => !this.isServed(fetch, topic, localTopic));
  }

  /** Call once that value is accepted. A refused one may come again. */
  serve(filter: string | null, topic: string, localTopic: string): void {
    this.note(this.fetchesOf(filter, topic), topic, localTopic);
  }

  private of(topic: string): TopicMemory {
    const memory = this.topics.get(topic) ?? { hasValue: false, served: [], currentIn: null, kept: null };
    remember(this.topics, topic, memory, MAX_TOPICS);
    return memory;
  }

  private isServed(fetch: Fetch, topic: string, localTopic: string): boolean {
    return this.topics.get(topic)?.served.some(([one, local]) => one === fetch && local === localTopic) === true;
  }

  private note(fetches: readonly Fetch[], topic: string, localTopic: string): void {
    const memory = this.of(topic);
    const live = [this.latest, ...this.fetchesOf(null, topic)];
    memory.served = memory.served.filter(([one]) => live.includes(one));
    for (const fetch of fetches) memory.served.push([fetch, localTopic]);
  }

  private begin(topicFilter: string): void {
    this.running.set(topicFilter, { endMs: this.clock.mono() + FETCH_MS });
  }

  private fetchesOf(filter: string | null, topic: string): Fetch[] {
    if (filter !== null) return [this.running.get(filter) ?? []].flat();
    return [...this.running].flatMap(([one, fetch]) => (matches(one, topic) ? fetch : []));
  }
}

function digestOf(publication: Publication): number {
  return crc32(publication.payload());
}
