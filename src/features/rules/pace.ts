// Limits a rule's output per topic: on change only, or throttled to the latest message. The topic count is bounded: the
// oldest is evicted, and its pending message is sent.

import type { Clock, Timer } from '../../core/base/clock.ts';
import { remember } from '../../core/base/collections/bounded.ts';
import { isNumberText, withoutClosingNul } from '../../core/base/row.ts';
import { boundedKey } from '../../core/base/text/brief.ts';

/** Topics tracked per rule. */
export const MOST_TOPICS = 100_000;
/** Bytes of the messages that one throttle holds; beyond that, the oldest are sent early. */
export const MOST_BYTES = 32 << 20;
/** Memory of a remembered topic with texts of ordinary length. */
const TOPIC_BYTES = 200;
/** Longer topics and values are remembered by their hash. */
const LONG_CHARACTERS = 128;

/** The text, or its hash behind a NUL, which no topic and no JSON text contains. */
function shortened(text: string): string {
  return boundedKey(text, LONG_CHARACTERS);
}

export interface ChangedValue {
  readonly text: string;
  /** null if the value is not a finite number. */
  readonly number: number | bigint | null;
}

/** The finite number that a text is, such as "20.1"; null for any other text. */
export function numberIn(given: string): number | bigint | null {
  const text = given.length > LONG_CHARACTERS ? '' : (withoutClosingNul(given)?.trim() ?? '');
  if (!isNumberText(text) || !Number.isFinite(Number(text))) return null;
  return /^[-+]?\d+$/.test(text) ? BigInt(text) : Number(text);
}

function isWhole(value: number | bigint): boolean {
  return typeof value === 'bigint' || Number.isInteger(value);
}

/** The form in which a value is remembered and compared. */
export function shortValue({ text, number }: ChangedValue): ChangedValue {
  return { text: shortened(text), number };
}

/** Whether two short values differ, for numbers by at least `by`. */
export function isFar(before: ChangedValue, value: ChangedValue, by: number): boolean {
  const a = before.number;
  const b = value.number;
  if (a === null || b === null || by <= 0) return before.text !== value.text;
  if (isWhole(a) && isWhole(b)) return (a > b ? BigInt(a) - BigInt(b) : BigInt(b) - BigInt(a)) >= by;
  // Allow for floating-point error, so that a decimal difference of exactly `by` counts.
  return Math.abs(Number(b) - Number(a)) >= by * (1 - 1e-9);
}

/** `changed` and `by`. */
export class Changes {
  private readonly by: number;
  private readonly last = new Map<string, ChangedValue>();

  constructor(by: number) {
    this.by = by;
  }

  get bytes(): number {
    return this.last.size * TOPIC_BYTES;
  }

  /**
   * Whether a topic's value differs enough from the last one that passed.
   * @param passes false to only ask
   */
  differs(topic: string, whole: ChangedValue, passes = true): boolean {
    const key = shortened(topic);
    const value = shortValue(whole);
    const before = this.last.get(key);
    if (before !== undefined && !isFar(before, value, this.by)) return false;
    if (passes) remember(this.last, key, value, MOST_TOPICS);
    return true;
  }

  /** Notes a value that does not pass. If it differs, the next one passes, whatever it is. */
  observe(topic: string, value: ChangedValue | null): void {
    if (value !== null && this.differs(topic, value, false)) this.forget(topic);
  }

  /** Lets the next value of a topic pass: the last one did not reach its target. */
  forget(topic: string): void {
    this.last.delete(shortened(topic));
  }
}

export interface ThrottleUser<T> {
  /** @param isSuperseded a newer message of its topic is held in its place */
  sendHeld(kept: T, isSuperseded: boolean): void;
  /** Whether a receiver would have to take the message beyond its share. */
  lacksRoom(kept: T): boolean;
}

/**
 * `throttle`: sends a topic's first message immediately, then the latest one at the end of each interval.
 *
 * A message for which a receiver has no room is *overdue*, and stays for at most one more interval. If a newer one
 * comes, the full receiver can do without it. Otherwise it is the topic's last value, which that receiver must take,
 * and it starts no interval. So a full receiver stops neither the input nor other receivers, and takes only one
 * message of each topic beyond its share.
 */
export class TopicThrottle<T extends { readonly bytes: number }> {
  private readonly ms: number;
  private readonly clock: Clock;
  private readonly user: ThrottleUser<T>;
  /** By topic. All waits are equally long, so insertion order is due order. */
  private readonly waits = new Map<string, { dueMs: number; kept: T | null; isOverdue: boolean }>();
  private keptBytes = 0;
  private timer: Timer | null = null;

  constructor(ms: number, clock: Clock, user: ThrottleUser<T>) {
    this.ms = ms;
    this.clock = clock;
    this.user = user;
  }

  get bytes(): number {
    return this.waits.size * TOPIC_BYTES + this.keptBytes;
  }

  /** Whether the topic's interval is running. */
  holds(topic: string): boolean {
    return this.waits.has(shortened(topic));
  }

  /** The message that waits for the end of the topic's interval. */
  kept(topic: string): T | null {
    return this.waits.get(shortened(topic))?.kept ?? null;
  }

  /** Whether a message on this topic may be sent now; if not, call keep() to send it later. */
  allows(topic: string): boolean {
    const key = shortened(topic);
    if (this.waits.has(key)) return false;
    if (this.waits.size >= MOST_TOPICS) this.release(this.waits.keys().next().value ?? '');
    this.waits.set(key, { dueMs: this.clock.mono() + this.ms, kept: null, isOverdue: false });
    this.arm();
    return true;
  }

  /** Stores a throttled topic's latest message; returns true if it replaced another. */
  keep(topic: string, message: T): boolean {
    const wait = this.waits.get(shortened(topic));
    if (wait === undefined) return false;
    const { kept, isOverdue } = wait;
    this.keptBytes += message.bytes - (kept?.bytes ?? 0);
    wait.kept = message;
    wait.isOverdue = false;
    if (kept !== null && isOverdue) this.user.sendHeld(kept, true);
    if (this.keptBytes > MOST_BYTES) this.makeRoom();
    return kept !== null && !isOverdue;
  }

  /** Sends all pending messages and clears the state. */
  stop(): void {
    this.timer?.cancel();
    this.timer = null;
    for (const topic of [...this.waits.keys()]) this.release(topic);
  }

  private makeRoom(): void {
    for (const key of this.waits.keys()) {
      if (this.keptBytes <= MOST_BYTES) return;
      this.release(key);
    }
  }

  private sendKept(kept: T): void {
    this.keptBytes -= kept.bytes;
    this.user.sendHeld(kept, false);
  }

  private release(topic: string): void {
    const wait = this.waits.get(topic);
    this.waits.delete(topic);
    if (wait !== undefined && wait.kept !== null) this.sendKept(wait.kept);
  }

  private arm(): void {
    if (this.timer !== null) return;
    const first = this.waits.values().next();
    if (first.done === true) return;
    this.timer = this.clock.after(Math.max(0, first.value.dueMs - this.clock.mono()), () => this.due());
  }

  private due(): void {
    this.timer = null;
    const nowMs = this.clock.mono();
    for (const [topic, wait] of this.waits) {
      if (wait.dueMs > nowMs) break;
      const { kept } = wait;
      this.waits.delete(topic);
      if (kept === null) continue;
      const isOverdue = !wait.isOverdue && this.user.lacksRoom(kept);
      if (!wait.isOverdue) this.waits.set(topic, { dueMs: nowMs + this.ms, kept: isOverdue ? kept : null, isOverdue });
      if (!isOverdue) this.sendKept(kept);
    }
    this.arm();
  }
}
