// Tells the retained values that a remote sends in answer to a SUBSCRIBE from live messages, which may have RETAIN too.
// When in doubt, a message is live. Source: MQTT 5.0 sections 3.3.1.3 and 3.8.4.
import type { Clock } from '../../../base/clock.ts';
import type { SubscriptionRequest } from '../../../mqtt/packet.ts';
import { isShared, matches } from '../../../mqtt/topic.ts';

/** A remote sends its retained values at once. If it had none for a topic, a later message is a new one. */
const FETCH_MS = 60_000;
const MAX_TOPICS = 100_000;

interface Fetch {
  readonly endMs: number;
  /** A subscription fetches one value for each topic, and these have had theirs. */
  readonly served: Set<string>;
}

export class RunningFetches {
  private readonly clock: Clock;
  /** By filter. */
  private readonly running = new Map<string, Fetch>();
  /** The filters that the remote may have. */
  private known = new Set<string>();
  /** The filters whose fetch begins with their SUBACK: until then, the messages that waited in the session come. */
  private readonly asked = new Set<string>();
  private isResumed = false;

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

  subscribing(topicFilter: string, retainHandling: SubscriptionRequest['retainHandling']): void {
    const isNew = !this.known.has(topicFilter);
    this.known.add(topicFilter);
    if (isShared(topicFilter) || retainHandling === 2 || (retainHandling === 1 && !isNew)) return;
    if (this.isResumed) this.asked.add(topicFilter);
    else this.begin(topicFilter);
  }

  answered(topicFilter: string, isGranted: boolean): void {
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

  /**
   * Whether a message with RETAIN is a fetched value.
   * @param filter that of the rule which takes it; null = any
   */
  isAwaited(filter: string | null, topic: string, localTopic: string): boolean {
    const fetches = this.fetchesOf(filter, topic);
    return fetches.some(({ served }) => served.size < MAX_TOPICS && !served.has(`${topic}\0${localTopic}`));
  }

  /** Call once that value is accepted. A refused one may come again. */
  serve(filter: string | null, topic: string, localTopic: string): void {
    for (const { served } of this.fetchesOf(filter, topic)) served.add(`${topic}\0${localTopic}`);
  }

  private begin(topicFilter: string): void {
    this.running.set(topicFilter, { endMs: this.clock.mono() + FETCH_MS, served: new Set() });
  }

  private fetchesOf(filter: string | null, topic: string): Fetch[] {
    if (filter !== null) return [this.running.get(filter) ?? []].flat();
    return [...this.running].flatMap(([one, fetch]) => (matches(one, topic) ? fetch : []));
  }
}
