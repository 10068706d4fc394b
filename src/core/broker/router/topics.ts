// Per-topic traffic counts for REST, the console and `ctl topics`. Made by routes.ts. A count belongs to its topic and
// is carried over when the route is rebuilt, so a message costs two additions and no lookup. The number of counts is
// bounded; all other topics share one. Rates are differences between snapshots, so no running average has to be
// updated.
import type { Clock } from '../../base/clock.ts';
import type { Origin } from '../../mqtt/message.ts';
import type { Qos } from '../../mqtt/packet.ts';
import { type LastValue, LastValues } from './last-values.ts';
import type { LastMessage, TopicCount, TopicView } from './router.ts';

/** Gateway commands contain passwords, so they are never stored or forwarded. */
export const COMMANDS = '$CONTROL/';

/** Memory of a count with a typical topic. */
const COUNT_BYTES = 240;
/** Maximum number of topics counted individually, unless memory is short. */
export const COUNTED_TOPICS = 20_000;
/** Longer topics are counted together. */
const LONG_CHARACTERS = 256;
/** The interval at which to call rotate(); rates cover the last one to two windows. */
export const WINDOW_MS = 5000;
const DAY_WINDOWS = 86_400_000 / WINDOW_MS;
/** Idle windows after which a topic is evicted when space is needed: first pass, second pass. */
const SILENT_WINDOWS = [12, 1] as const;
/** Try to free at least this part, since eviction invalidates all routes. */
const WORTH = 0.1;

/** Windows between evictions. With more live topics than counts, each one only exchanges them for others. */
const EVICTION_WINDOWS = 12;

/** A topic with fewer messages in a window is not part of a flood. */
const QUIET_MESSAGES = 8;

class Count implements TopicCount {
  messages = 0;
  bytes = 0;
  largestBytes = 0;
  /** Of the day before. */
  oldLargestBytes = 0;
  keeping = false;
  value: LastValue | null = null;
  /** Snapshots from the last two calls to rotate(). */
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
      // A quiet topic keeps every message, even while others flood.
      if (!values.flooded || this.messages - this.lastMessages < QUIET_MESSAGES) return;
    }
    this.keeping = false;
    paused.push(this);
  }

  /** Drops the value and sets whether to keep the next one. */
  reset(keeping: boolean): void {
    if (this.value !== null) this.all.values.release(this.value);
    this.value = null;
    this.keeping = keeping && !this.topic.startsWith(COMMANDS);
  }

  rotate(): void {
    this.silentWindows = this.messages === this.lastMessages ? this.silentWindows + 1 : 0;
    this.oldMessages = this.lastMessages;
    this.oldBytes = this.lastBytes;
    this.lastMessages = this.messages;
    this.lastBytes = this.bytes;
  }

  /** Adds another count to this one. */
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
  readonly limit: number;
  readonly values: LastValues;
  /** Counts that copy no value until the next refill(). */
  readonly paused: Count[] = [];
  private readonly clock: Clock;
  private readonly counts = new Map<string, Count>();
  private readonly rest = new Count('', this);
  /** Topics were counted together because there was no room for them. */
  private crowded = false;
  /** Windows since topics were last evicted. */
  private sinceEviction = EVICTION_WINDOWS;
  private windows = 0;
  private readonly beganMs: number;
  private lastMs: number;
  private oldMs: number;

  /** Memory of all counts, whose topics are short, and of their values. */
  get bytes(): number {
    return this.counts.size * COUNT_BYTES + this.values.bytes;
  }

  constructor(clock: Clock, limit = COUNTED_TOPICS) {
    this.limit = limit;
    this.clock = clock;
    this.values = new LastValues(clock, limit);
    this.beganMs = clock.mono();
    this.lastMs = this.beganMs;
    this.oldMs = this.beganMs;
  }

  /** A topic's count, or the shared overflow count. Valid until rotate() returns true. */
  of(topic: string): TopicCount {
    const known = this.counts.get(topic);
    if (known !== undefined) return known;
    if (topic.length > LONG_CHARACTERS) return this.rest;
    if (this.counts.size >= this.limit) {
      this.crowded = true;
      return this.rest;
    }
    const made = new Count(topic, this);
    made.reset(this.values.limit > 0);
    this.counts.set(topic, made);
    return made;
  }

  /** Ends a window. Returns true if idle topics were evicted, which invalidates cached counts. O(topics). */
  rotate(): boolean {
    const nowMs = this.clock.mono();
    this.oldMs = this.lastMs;
    this.lastMs = nowMs;
    this.rest.rotate();
    for (const count of this.counts.values()) count.rotate();
    if (++this.windows % DAY_WINDOWS === 0)
      for (const count of this.counts.values()) [count.oldLargestBytes, count.largestBytes] = [count.largestBytes, 0];
    if (++this.sinceEviction < EVICTION_WINDOWS || !this.crowded || !this.makeRoom()) return false;
    this.sinceEviction = 0;
    return true;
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
      if (before - this.counts.size >= WORTH * this.limit) return true;
    }
    return this.counts.size < before;
  }

  /** Sets the memory limit for last values; 0 = keep none. A change drops existing values. O(topics). */
  keepValues(limitBytes: number): void {
    if (limitBytes === this.values.limit) return;
    this.values.limit = limitBytes;
    this.paused.length = 0;
    for (const count of this.counts.values()) count.reset(limitBytes > 0);
  }

  /** Call every REFILL_MS. */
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
    const { buffer, at, size, bytes, time, qos, retain, clientId, serial } = count.value;
    const payload = buffer.slice(at, at + Math.min(bytes, size, mostBytes));
    return { payload, bytes, time, qos, retain, clientId, newer: count.messages - serial };
  }

  /** The period that the current rates cover, in milliseconds. */
  get windowMs(): number {
    return this.clock.mono() - this.oldMs;
  }

  /** The time since counting began, in milliseconds. */
  get totalMs(): number {
    return this.clock.mono() - this.beganMs;
  }

  /** Individually counted topics, in no particular order. */
  *list(): Generator<TopicView, undefined> {
    const seconds = this.windowMs / 1000;
    for (const count of this.counts.values()) yield ratesOf(count, seconds);
    return undefined;
  }

  /** Totals for all other topics. */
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
    largestBytes: Math.max(count.largestBytes, count.oldLargestBytes),
    messageRate: seconds > 0 ? (messages - count.oldMessages) / seconds : 0,
    byteRate: seconds > 0 ? (bytes - count.oldBytes) / seconds : 0,
  };
}
