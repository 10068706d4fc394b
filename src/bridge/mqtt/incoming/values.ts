// The one memory of a bridge by remote topic. It tells what a message with RETAIN is. When in doubt, it is new.
// Sources: docs/concepts/mqtt-bridges.md, "Retained values"; MQTT 5.0 sections 3.3.1.3 and 3.8.4.
//
//   new       A live message, or one that waited in the session.
//   old       It may be a value that the remote has had for an unknown time.
//   fetched   The answer to a subscription, which brings one value for each topic. Subscribers get it.
//   known     A fetched value that subscribers have had, or need not have. It only updates the retained copy.
//
// In an implied session, a value that changed during an outage comes in two ways: the session has kept each update, and
// the new subscription fetches the last. To tell them apart, a ping goes ahead of the subscriptions.
//   outdated  NanoMQ sends the kept updates late, with DUP, when the current value has long arrived.
//   repeated  mosquitto and NATS send them first, so the fetched value equals the last of them.
import { crc32 } from 'node:zlib';
import type { Clock } from '../../../base/clock.ts';
import { remember } from '../../../base/collections/bounded.ts';
import type { Message, Publication } from '../../../mqtt/message.ts';
import type { SubscriptionRequest } from '../../../mqtt/packet.ts';
import { isShared, matches } from '../../../mqtt/topic.ts';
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
const MAX_DIGESTS = 64;

export type ValueKind = 'new' | 'old' | 'fetched' | 'known';

/**
 * Why the bridge subscribes. connect: it may have missed values. change: it has replaced its connection by choice.
 * doubt: a message may have lost RETAIN. The last two are *quiet*: subscribers have missed nothing.
 */
export type FetchCause = 'connect' | 'change' | 'doubt';

/** What the remote sends in answer to one SUBSCRIBE. */
interface Fetch {
  readonly cause: FetchCause;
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

/** A message that came without RETAIN, and may have had it. */
interface Doubt {
  readonly localTopic: string;
  /** What was retained here at that time. */
  readonly held: Message | null;
  readonly isEmpty: boolean;
  readonly atMs: number;
}

class TopicMemory {
  /** It has come with RETAIN. */
  hasValue = false;
  /** The session in which the remote has last been found to have a value that is retained here too. */
  sharedIn = 0;
  /** The bridge has given the remote a value, so the first to come in a quiet fetch is the answer. */
  wasSent = false;
  /** The bridge has cleared it at the remote during a fetch, whose answer is then out of date. */
  isCleared = false;
  /** When its latest message with RETAIN came. */
  takenMs = Number.NEGATIVE_INFINITY;
  /** A fetch brings one value for each local topic, and these have had theirs. */
  served: (readonly [Fetch, localTopic: string])[] = [];
  /** Of the last value that subscribers have had, and of the messages since that may have lost RETAIN. */
  digests: number[] = [];
  doubt: Doubt | null = null;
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
  /** Stands for all that has come since the latest SUBSCRIBE or SUBACK, other than one for a doubt. */
  private latest: Fetch = { cause: 'connect', beganMs: 0 };
  /** The filters that the remote may have. */
  private known = new Set<string>();
  /**
   * The filters that await their SUBACK; with the cause if their fetch begins only then, behind the session's messages.
   */
  private readonly asked = new Map<string, FetchCause | null>();
  /** Messages have come ahead of a SUBACK, and no value yet. More of them may follow it, ahead of the values. */
  private isBusy = false;
  private link: Pick<RemoteConnection, 'terms' | 'confirmed' | 'roundTripMs'> | null = null;
  private tickedMs = Number.POSITIVE_INFINITY;
  /** Serial numbers. */
  private connection = 0;
  private session = 1;
  /** Until a topic has a value, a remote that may keep the flag is never asked again. */
  private hasAnyValue = false;
  /** That of the latest connection. */
  private retainFlag: Terms['retainFlag'] = 'exact';
  /** The session may still hold messages from which the subscriptions of an older version have stripped RETAIN. */
  hasStrippedLeft = false;
  /**
   * A live message has come with RETAIN on this connection, so a plain one is not taken for a value. The bridge still
   * asks, since a remote may keep the flag on some messages only. NanoMQ does so at QoS 0, which therefore shows
   * nothing.
   */
  private hasKeptFlag = false;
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

  /** Whether a change of version will fetch all values, or has just asked for them. */
  get isChangeNear(): boolean {
    return this.hasStrippedLeft || (this.link?.terms.drain ?? null) !== null;
  }

  /** Whether answers to a doubt may be on their way. On another connection they would pass for new messages. */
  get isAsking(): boolean {
    return this.pending !== null && [...this.running.values()].some(({ cause }) => cause === 'doubt');
  }

  /** Call on each connect, before the bridge subscribes. @param filters those of the session, if it is resumed */
  attach(link: RemoteConnection, filters: Iterable<string>, options: MqttBridgeOptions): void {
    const { isResumed, isContinued } = link.terms;
    const fetches = options.subscription.every(({ stored, retainHandling }) => stored === true && retainHandling === 0);
    this.hasStrippedLeft = isResumed && (this.hasStrippedLeft || this.retainFlag !== 'exact');
    this.retainFlag = link.terms.retainFlag;
    this.hasKeptFlag = false;
    this.link = link;
    this.connection++;
    if (!isResumed) this.session++;
    this.known = new Set(isResumed ? filters : []);
    this.resumption = isResumed && options.impliedSession === true ? { fetches: fetches && !isContinued } : null;
    if (this.resumption !== null) link.mark();
    this.expectValues();
  }

  /** Returns the filters whose fetch for a doubt was cut short. */
  detach(): string[] {
    const cut = this.pending === null ? [] : [...this.running].filter(([, { cause }]) => cause === 'doubt');
    this.link = null;
    this.running.clear();
    this.asked.clear();
    return cut.map(([filter]) => filter);
  }

  subscribing(topicFilter: string, retainHandling: SubscriptionRequest['retainHandling'], cause: FetchCause): void {
    const isNew = !this.known.has(topicFilter);
    if (cause !== 'doubt') this.latest = { ...this.latest };
    this.known.add(topicFilter);
    if (isShared(topicFilter) || retainHandling === 2 || (retainHandling === 1 && !isNew)) return;
    const waits = cause !== 'doubt' && this.link?.terms.isResumed === true;
    if (this.asked.size === 0) this.isBusy = false;
    this.asked.set(topicFilter, waits ? cause : null);
    this.expectValues();
    if (!waits) this.running.set(topicFilter, { cause, beganMs: this.clock.mono() });
  }

  answered(topicFilter: string, isGranted: boolean): void {
    const cause = this.asked.get(topicFilter);
    this.asked.delete(topicFilter);
    if (cause) this.running.set(topicFilter, { cause, beganMs: this.clock.mono() });
    // Messages that waited in the session may have come since the SUBSCRIBE.
    if (this.running.get(topicFilter)?.cause !== 'doubt') this.latest = { ...this.latest };
    if (cause !== undefined) this.expectValues();
    if (!isGranted) this.running.delete(topicFilter);
  }

  unsubscribing(topicFilter: string): void {
    this.known.delete(topicFilter);
    this.running.delete(topicFilter);
    this.asked.delete(topicFilter);
  }

  /** Returns the retained copies that the remote has cleared: an empty message came, and then no value. */
  tick(nowMs: number): Doubt[] {
    const { pending, link, running } = this;
    for (const [filter, { beganMs }] of running) if (nowMs - beganMs > FETCH_MS) running.delete(filter);
    // After a stall of this process, messages may be waiting unread.
    if (nowMs - this.tickedMs >= SILENCE_MS / 2) this.heard();
    this.tickedMs = nowMs;
    if (pending === null) return [];
    const waitedMs = nowMs - (link?.roundTripMs ?? 0);
    const isSilent = waitedMs - pending.messageMs >= SILENCE_MS || waitedMs - pending.valueMs >= VALUES_MS;
    // A remote may never answer a SUBSCRIBE.
    if (!isSilent || (this.asked.size > 0 && waitedMs - pending.valueMs < FETCH_MS)) return [];
    this.pending = null;
    this.hasStrippedLeft = false;
    // The remote has sent all that it has, so a value that comes now is live, even if it equals the copy here.
    if (waitedMs - pending.messageMs >= SILENCE_MS)
      for (const fetch of running.values()) if (fetch.cause === 'connect') fetch.isOver = true;
    const cleared: Doubt[] = [];
    for (const [topic, memory] of this.topics) {
      const { doubt, served } = memory;
      memory.wasSent &&= !memory.isCleared;
      memory.isCleared = false;
      const answers = doubt === null ? [] : this.fetchesOf(null, topic).filter(({ beganMs }) => beganMs >= doubt.atMs);
      if (doubt === null || answers.length === 0) continue;
      memory.doubt = null;
      if (served.some(([fetch]) => answers.includes(fetch))) continue;
      memory.wasSent = false;
      if (doubt.isEmpty) cleared.push(doubt);
    }
    return cleared;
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
    this.isBusy ||= this.asked.size > 0;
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
    const isRepeat = link.confirmed > 0 && wasKept && retain && memory.digests[0] === digestOf(publication);
    return isRepeat ? 'repeated' : 'new';
  }

  /** Whether the topic has ever come with RETAIN. */
  hasValue(topic: string): boolean {
    return this.topics.get(topic)?.hasValue === true;
  }

  /** Whether, in this session, the remote has had a value for any topic of the filter that was retained here. */
  hasBrought(filter: string): boolean {
    for (const [topic, { sharedIn }] of this.topics)
      if (sharedIn === this.session && matches(filter, topic)) return true;
    return false;
  }

  /**
   * What a message with RETAIN is. Where live messages may have the flag too, only its content makes it known. If that
   * takes a live message for the answer, the answer comes next and takes its place.
   * @param held what is retained here
   */
  kindOf(publication: Publication, route: ValueRoute, held: Message | null): ValueKind {
    const { filter, localTopic, retainFlag } = route;
    const { topic } = publication;
    const memory = this.topics.get(topic);
    // No fetch brings an empty value.
    if (isEmpty(publication)) return 'new';
    const awaits = (fetch: Fetch): boolean =>
      memory?.served.some(([one, local]) => one === fetch && local === localTopic) !== true;
    const quiet = this.fetchesOf(null, topic).filter(({ cause }) => cause !== 'connect');
    const isFetched = this.fetchesOf(filter, topic).some(
      (one) => one.cause === 'connect' && !one.isOver && awaits(one),
    );
    const seen = this.hasKeptFlag ? memory?.digests.slice(0, Number(memory.hasValue)) : memory?.digests;
    const wasSeen = (): boolean => this.pending !== null && seen?.includes(digestOf(publication)) === true;
    if (isFetched) return memory?.doubt && wasSeen() ? 'known' : 'fetched';
    if (retainFlag === 'stripped' && quiet.some(({ cause }) => cause === 'doubt')) return 'known';
    // If the value was cleared just before a change, the copy is out of date, and no answer will come.
    const isStale = memory?.doubt?.isEmpty === true && quiet.some(({ cause }) => cause === 'change');
    const isSame = !isStale && isHeld(publication, held);
    const isOwn = this.pending !== null && memory?.wasSent === true;
    // An answer may be late on a slow line, but not so far behind another message of its topic.
    const isDue = (fetch: Fetch): boolean => this.pending !== null || (memory?.takenMs ?? 0) < fetch.beganMs;
    if (quiet.some((fetch) => awaits(fetch) && isDue(fetch)) && (isOwn || wasSeen() || isSame)) return 'known';
    return retainFlag === 'exact' && (route.fetchesNothing || !awaits(this.latest)) ? 'new' : 'old';
  }

  /** Call once a message with RETAIN is accepted. A refused one may come again. */
  taken(publication: Publication, { filter, localTopic }: ValueRoute, kind: ValueKind, held: Message | null): void {
    const { topic } = publication;
    const memory = this.of(topic);
    const running = this.fetchesOf(null, topic);
    // A late answer would be the first of its topic in that fetch, or a copy of the last one.
    const isLive = this.isComplete && running.every((fetch) => memory.served.some(([one]) => one === fetch));
    this.hasKeptFlag ||= isLive && publication.qos > 0 && !publication.dup && !isHeld(publication, held);
    const answered = kind === 'fetched' ? this.fetchesOf(filter, topic) : [];
    if (kind === 'known') answered.push(...running);
    else memory.digests = [digestOf(publication)];
    memory.wasSent &&= !isEmpty(publication);
    memory.hasValue = this.hasAnyValue = true;
    memory.takenMs = this.clock.mono();
    this.isBusy &&= kind !== 'known' || this.asked.size > 0;
    if (answered.length > 0 && held !== null) memory.sharedIn = this.session;
    if (answered.length > 0 && this.pending !== null) this.pending.valueMs = this.clock.mono();
    if (kind !== 'new') answered.push(this.latest);
    // No answer follows a message that was published after the SUBSCRIBE.
    if (!this.isBusy) answered.push(...running.filter(({ cause }) => cause !== 'connect'));
    const kept = memory.served.filter(
      ([fetch, local]) =>
        (fetch === this.latest || running.includes(fetch)) && !(local === localTopic && answered.includes(fetch)),
    );
    memory.served = [...kept, ...[...new Set(answered)].map((fetch) => [fetch, localTopic] as const)];
  }

  /** The bridge has sent a message with RETAIN on a topic that it reads. */
  sent(topic: string, clears: boolean): void {
    const memory = this.of(topic);
    memory.isCleared = clears && this.pending !== null;
    if (!memory.isCleared) memory.wasSent = !clears;
    this.hasAnyValue = true;
  }

  /** Whether the bridge has cleared a topic since it has asked for its value. */
  isCleared(topic: string): boolean {
    return this.topics.get(topic)?.isCleared === true;
  }

  /** Subscribers have got a message that may have lost RETAIN. A fetch for another topic's sake may bring it again. */
  seen(publication: Publication): void {
    if (!this.hasAnyValue && !this.isChangeNear) return;
    const { digests } = this.of(publication.topic);
    // It may have cleared the value. If not, the answer equals the retained copy.
    if (isEmpty(publication)) digests.length = 0;
    if (digests.push(digestOf(publication)) > MAX_DIGESTS) digests.splice(1, 1);
  }

  /** A message has come without RETAIN on a topic that has, or has had, a retained value. */
  doubted(publication: Publication, localTopic: string, held: Message | null): void {
    const memory = this.of(publication.topic);
    const wasEmptied = memory.doubt?.isEmpty === true && memory.doubt.held === held;
    memory.doubt = { localTopic, held, isEmpty: isEmpty(publication) || wasEmptied, atMs: this.clock.mono() };
    this.hasAnyValue = true;
  }

  /** Whether the remote may have replaced this retained copy: a doubtful message has come since it was set. */
  isDoubted(topic: string, held: Message): boolean {
    return this.topics.get(topic)?.doubt?.held === held;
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

export function isHeld(publication: Publication, held: Message | null): boolean {
  return held !== null && Buffer.compare(held.payload, publication.payload()) === 0;
}

function isEmpty({ payloadStart, payloadEnd }: Publication): boolean {
  return payloadStart === payloadEnd;
}

function digestOf(publication: Publication): number {
  return crc32(publication.payload());
}
