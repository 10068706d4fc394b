// Counts what is published topic by topic, for whoever looks: REST, console, `ctl topics`. Made and asked by routes.ts.
// A count belongs to its topic, not to a route: routes are found anew whenever subscriptions change and carry the same
// count on, so a message costs two additions and nothing is looked up. The number of counts is bounded; what has none
// of its own is counted together. Rates are differences over a window that is remembered, not averages that somebody
// would have to keep up to date.
import type { Clock } from '../base/clock.ts';
import type { Origin } from '../mqtt/message.ts';
import type { Qos } from '../mqtt/packet.ts';
import { type LastValue, LastValues } from './lastvalues.ts';
import type { LastMessage, TopicCount, TopicView } from './router.ts';

/** Commands to the gateway itself hold passwords: they are neither kept nor passed on. */
export const COMMANDS = '$CONTROL/';

/** A count with a topic of usual length. */
const COUNT_BYTES = 224;
/** Topics with a count of their own. */
export const COUNTED_TOPICS = 20_000;
/** Longer topics are counted together. */
const LONG_CHARACTERS = 256;
/** How often turn() is to be called: rates are over the last one to two of these. */
export const WINDOW_MS = 5000;
/**
 * Windows without a message after which a topic makes room for others, if there are others; then what is silent at all.
 */
const SILENT_WINDOWS = [12, 1] as const;
/** Room for a tenth of all counts is worth having all routes found anew. */
const WORTH = COUNTED_TOPICS / 10;

/** A topic with fewer messages in a window is not part of a flood. */
const QUIET_MESSAGES = 8;

class Count implements TopicCount {
  messages = 0;
  bytes = 0;
  keeping = false;
  value: LastValue | null = null;
  /** What they were at the last turn and at the one before. */
  lastMessages = 0;
  lastBytes = 0;
  oldMessages = 0;
  oldBytes = 0;
  silentWindows = 0;
  readonly topic: string;
  private readonly all: TopicCounts;

  constructor(topic: string, all: TopicCounts) {
    this.topic = topic;
    this.all = all;
  }

  keep(buffer: Uint8Array, start: number, end: number, origin: Origin, qos: Qos, retain: boolean): void {
    const { values, paused } = this.all;
    const value = (this.value ??= values.create());
    if (value !== null) {
      values.write(value, buffer, start, end, origin);
      value.qos = qos;
      value.retain = retain;
      value.serial = this.messages;
      // A quiet topic beside a flood keeps every message.
      if (!values.flooded || this.messages - this.lastMessages < QUIET_MESSAGES) return;
    }
    this.keeping = false;
    paused.push(this);
  }

  /** Drops its value, and says whether it keeps the next one. */
  reset(keeping: boolean): void {
    if (this.value !== null) this.all.values.release(this.value);
    this.value = null;
    this.keeping = keeping && !this.topic.startsWith(COMMANDS);
  }

  turn(): void {
    this.silentWindows = this.messages === this.lastMessages ? this.silentWindows + 1 : 0;
    this.oldMessages = this.lastMessages;
    this.oldBytes = this.lastBytes;
    this.lastMessages = this.messages;
    this.lastBytes = this.bytes;
  }

  /** Takes over everything that another one has counted. */
  merge(from: Count): void {
    this.messages += from.messages;
    this.bytes += from.bytes;
    this.lastMessages += from.lastMessages;
    this.lastBytes += from.lastBytes;
    this.oldMessages += from.oldMessages;
    this.oldBytes += from.oldBytes;
  }
}

export class TopicCounts {
  readonly values: LastValues;
  /** Counts that copy no value until the next refill(). */
  readonly paused: Count[] = [];
  private readonly clock: Clock;
  private readonly counts = new Map<string, Count>();
  private readonly rest = new Count('', this);
  /** Topics were counted together because there was no room for them. */
  private crowded = false;
  private lastMs: number;
  private oldMs: number;

  /** Memory of all counts, whose topics are short, and of their values. */
  get bytes(): number {
    return this.counts.size * COUNT_BYTES + this.values.bytes;
  }

  constructor(clock: Clock) {
    this.clock = clock;
    this.values = new LastValues(clock, COUNTED_TOPICS);
    this.lastMs = clock.mono();
    this.oldMs = this.lastMs;
  }

  /** The count of a topic, or the one of all that have none of their own. Holds until turn() returns true. */
  of(topic: string): TopicCount {
    const known = this.counts.get(topic);
    if (known !== undefined) return known;
    if (topic.length > LONG_CHARACTERS) return this.rest;
    if (this.counts.size >= COUNTED_TOPICS) {
      this.crowded = true;
      return this.rest;
    }
    const made = new Count(topic, this);
    made.reset(this.values.limit > 0);
    this.counts.set(topic, made);
    return made;
  }

  /**
   * A window has passed. True when silent topics had to make room: counts that are kept somewhere are not theirs any
   * more. O(topics).
   */
  turn(): boolean {
    const nowMs = this.clock.mono();
    this.oldMs = this.lastMs;
    this.lastMs = nowMs;
    this.rest.turn();
    for (const count of this.counts.values()) count.turn();
    return this.crowded && this.makeRoom();
  }

  private makeRoom(): boolean {
    this.crowded = false;
    this.resume();
    const before = this.counts.size;
    for (const windows of SILENT_WINDOWS) {
      for (const count of this.counts.values()) {
        if (count.silentWindows < windows) continue;
        this.counts.delete(count.topic);
        count.reset(false);
        this.rest.merge(count);
      }
      if (before - this.counts.size >= WORTH) return true;
    }
    return this.counts.size < before;
  }

  /** Sets the memory for last values, 0 = none are kept. A change drops those there are. O(topics). */
  keepValues(limitBytes: number): void {
    if (limitBytes === this.values.limit) return;
    this.values.limit = limitBytes;
    this.paused.length = 0;
    for (const count of this.counts.values()) count.reset(limitBytes > 0);
  }

  /** To be called every REFILL_MS. */
  refill(): void {
    this.values.refill();
    this.resume();
  }

  private resume(): void {
    for (const count of this.paused) count.keeping = true;
    this.paused.length = 0;
  }

  /** The last message of a topic with at most `mostBytes` of its payload; null when none is kept. */
  last(topic: string, mostBytes: number): LastMessage | null {
    const count = this.counts.get(topic);
    if (count === undefined || count.value === null) return null;
    const { buffer, bytes, time, qos, retain, clientId, serial } = count.value;
    const payload = buffer.slice(0, Math.min(bytes, mostBytes));
    return { payload, bytes, time, qos, retain, clientId, newer: count.messages - serial };
  }

  /** Milliseconds that rates told now are over. */
  get windowMs(): number {
    return this.clock.mono() - this.oldMs;
  }

  /** Topics with a count of their own, in no particular order. */
  *list(): Generator<TopicView, undefined> {
    const seconds = this.windowMs / 1000;
    for (const count of this.counts.values()) yield ratesOf(count, seconds);
    return undefined;
  }

  /** All others together. */
  others(): TopicView {
    return ratesOf(this.rest, this.windowMs / 1000);
  }
}

function ratesOf(count: Count, seconds: number): TopicView {
  const { topic, messages, bytes } = count;
  return {
    topic,
    messages,
    bytes,
    messageRate: seconds > 0 ? (messages - count.oldMessages) / seconds : 0,
    byteRate: seconds > 0 ? (bytes - count.oldBytes) / seconds : 0,
  };
}
