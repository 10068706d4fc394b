// Finds the topics that have had no message for a while (`silent_for`). Each topic is either live or silent. The live
// ones form a list in the order of their last sign of life, so a message costs O(1) and one timer serves all of them.
// Only monotonic time decides, so a clock that is set changes nothing. Has no store and sends nothing: see alarms.ts.

import type { Clock, Timer } from '../../core/base/clock.ts';
import { ownText } from '../../core/base/text/brief.ts';
import type { Chain } from './chain.ts';
import { type ChangedValue, MOST_BYTES, MOST_TOPICS } from './pace.ts';

/** Topics that fall silent in one go. Their alarms take a few milliseconds, and then other work has its turn. */
export const BATCH_TOPICS = 200;
/** Memory of a watched topic and of its row, without the characters of the topic. */
const WATCHED_BYTES = 270;

export class WatchedTopic {
  readonly topic: string;
  silent = false;
  /** While live: since when it has had no sign of life, in monotonic milliseconds. */
  sinceMs = 0;
  /** False until it has had a sign of life since the gateway started. */
  wasHeard = false;
  /** A restart has begun its time again since its last sign of life. */
  wasRestarted = false;
  /** By how much doubtful messages have moved `sinceMs`, and the fetch that has brought them; 0 = none has. */
  putOffMs = 0;
  doubtedFetch = 0;
  /** The wall-clock time of the last message before its latest silence, or before the start; null if it is unknown. */
  lastMs: number | null = null;
  /** The value of `changed` that counted last. */
  value: ChangedValue | null = null;
  /** The rules that its last message had passed, and this one; null if unknown. */
  chain: Chain | null = null;
  /** For repeats.ts: the latest fetch that has brought it and when, and the digest of its retained value. */
  fetch = 0;
  fetchedMs = 0;
  digest = 0;
  older: WatchedTopic | null = null;
  newer: WatchedTopic | null = null;

  constructor(topic: string) {
    this.topic = topic;
  }
}

/** What an orderly stop keeps of a live topic. */
export interface PausedTopic extends Pick<WatchedTopic, 'topic' | 'lastMs' | 'value' | 'digest' | 'wasRestarted'> {
  /** How much of `silent_for` has run. */
  readonly ranMs: number;
  readonly wasDoubted: boolean;
}

export interface SilenceListener {
  /** These topics have fallen silent. Call `next` when further ones may follow, but not from within this call. */
  fellSilent(batch: readonly WatchedTopic[], next: () => void): void;
  /** A silent topic speaks again. */
  spoke(watched: WatchedTopic): void;
}

export class Silences {
  silentCount = 0;
  private readonly clock: Clock;
  private readonly topics = new Map<string, WatchedTopic>();
  private characters = 0;
  /** The ends of the list of live topics. */
  private oldest: WatchedTopic | null = null;
  private newest: WatchedTopic | null = null;
  private ms = 0;
  /** When it was suspended, in monotonic milliseconds. */
  private suspendedMs = 0;
  private listener: SilenceListener | null = null;
  /** What the next batch waits for: its time, or the listener. */
  private wait: Timer | null = null;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  get size(): number {
    return this.topics.size;
  }

  get bytes(): number {
    return this.topics.size * WATCHED_BYTES + this.characters;
  }

  all(): Iterable<WatchedTopic> {
    return this.topics.values();
  }

  *silent(): Generator<WatchedTopic> {
    for (const watched of this.topics.values()) if (watched.silent) yield watched;
  }

  get(topic: string): WatchedTopic | undefined {
    return this.topics.get(topic);
  }

  /** From now on, a topic falls silent after `ms`. The time that it has already waited counts. */
  start(ms: number, listener: SilenceListener): void {
    this.suspend();
    this.ms = ms;
    this.listener = listener;
    this.arm();
  }

  /** No topic falls silent until the next start(). One that speaks again is still reported. */
  suspend(): void {
    this.wait?.cancel();
    this.wait = null;
    if (this.ms > 0) this.suspendedMs = this.clock.mono();
    this.ms = 0;
  }

  /** The live topics as they were at suspend(), the newest first. */
  *paused(): Generator<PausedTopic> {
    for (let watched = this.newest; watched !== null; watched = watched.older) {
      const { topic, value, digest, wasRestarted } = watched;
      const ranMs = Math.max(0, Math.round(this.suspendedMs - watched.sinceMs));
      const wasDoubted = watched.doubtedFetch !== 0;
      yield { topic, value, digest, ranMs, lastMs: this.lastOf(watched), wasDoubted, wasRestarted };
    }
  }

  /**
   * Goes on with topics that add() has added. Call it before start(). A message may have fallen into the restart, so
   * the time begins again. That happens only once for each silence, or nightly restarts would hide a dead sensor.
   */
  resume(topics: readonly PausedTopic[]): void {
    const resumed = topics.map((one) => ({ ...one, ranMs: one.wasRestarted ? one.ranMs : 0, wasRestarted: true }));
    for (const one of resumed.sort((a, b) => a.ranMs - b.ranMs)) this.prepend(one);
  }

  private prepend({ topic, ranMs, wasDoubted, ...rest }: PausedTopic): void {
    const watched = this.topics.get(topic);
    if (watched?.silent !== false) return;
    this.unlink(watched);
    // No fetch has this number.
    Object.assign(watched, rest, { sinceMs: this.clock.mono() - ranMs, doubtedFetch: wasDoubted ? -1 : 0 });
    watched.sinceMs = Math.min(watched.sinceMs, this.oldest?.sinceMs ?? Infinity);
    watched.newer = this.oldest;
    if (this.oldest === null) this.newest = watched;
    else this.oldest.older = watched;
    this.oldest = watched;
  }

  /** Begins to watch a new topic; null if there is no room. Evicting another topic would lose its alarm. */
  add(topic: string, silent = false): WatchedTopic | null {
    if (this.topics.size >= MOST_TOPICS || this.characters + topic.length > MOST_BYTES) return null;
    const watched = new WatchedTopic(ownText(topic));
    this.topics.set(watched.topic, watched);
    this.characters += topic.length;
    watched.silent = silent;
    if (silent) this.silentCount++;
    else this.append(watched);
    return watched;
  }

  remove(watched: WatchedTopic): void {
    this.topics.delete(watched.topic);
    this.characters -= watched.topic.length;
    if (watched.silent) this.silentCount--;
    else this.unlink(watched);
  }

  /** Notes a sign of life. */
  heard(watched: WatchedTopic): void {
    const wasSilent = watched.silent;
    if (wasSilent) this.silentCount--;
    else this.unlink(watched);
    watched.silent = false;
    watched.wasHeard = true;
    watched.wasRestarted = false;
    watched.putOffMs = watched.doubtedFetch = 0;
    this.append(watched);
    if (wasSilent) this.listener?.spoke(watched);
  }

  /** Starts the time of a live topic again, without a sign of life. */
  putOff(watched: WatchedTopic): void {
    watched.putOffMs += Math.round(this.clock.mono() - watched.sinceMs);
    this.unlink(watched);
    this.append(watched);
  }

  private append(watched: WatchedTopic): void {
    watched.sinceMs = this.clock.mono();
    watched.older = this.newest;
    if (this.newest === null) this.oldest = watched;
    else this.newest.newer = watched;
    this.newest = watched;
    this.arm();
  }

  private unlink(watched: WatchedTopic): void {
    const { older, newer } = watched;
    if (older === null) this.oldest = newer;
    else older.newer = newer;
    if (newer === null) this.newest = older;
    else newer.older = older;
    watched.older = watched.newer = null;
  }

  /** Counted back from now, which is right even if the wall clock was set after the message. */
  private lastOf({ wasHeard, sinceMs, putOffMs, lastMs }: WatchedTopic): number | null {
    return wasHeard ? Math.round(this.clock.now() - (this.clock.mono() - sinceMs)) - putOffMs : lastMs;
  }

  /** A message does not move the timer. If it fires early, it finds nothing due and is set again. */
  private arm(): void {
    if (this.wait !== null || this.oldest === null || this.ms === 0) return;
    this.wait = this.clock.after(Math.ceil(this.oldest.sinceMs + this.ms - this.clock.mono()), () => this.due());
  }

  private due(): void {
    const { clock, listener, ms } = this;
    const nowMs = clock.mono();
    const paused: Timer = { cancel: () => {} };
    this.wait = paused;
    const batch: WatchedTopic[] = [];
    while (batch.length < BATCH_TOPICS && this.oldest !== null && this.oldest.sinceMs + ms <= nowMs) {
      const watched = this.oldest;
      this.unlink(watched);
      watched.silent = true;
      watched.lastMs = this.lastOf(watched);
      this.silentCount++;
      batch.push(watched);
    }
    const next = (): void => {
      if (this.wait !== paused) return;
      this.wait = null;
      this.arm();
    };
    if (batch.length === 0) next();
    else listener?.fellSilent(batch, next);
  }
}
