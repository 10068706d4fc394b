// Keeps messages from circling between brokers where they carry no marks (trail.ts). Source:
// docs/reference/mqtt-bridges.md, "Loops".
//
//   EchoFilter   before 5.0, without the bridge bit: recognizes what the remote sends straight back
//   LoopGuard    before 5.0: holds a message that repeats for a trial, and pauses the rule if it proves to be a loop
import type { Clock, Timer } from '../../../core/base/clock.ts';
import { RepeatDetector } from '../../../core/bridge/repeats.ts';
import type { Hold, Message, Publication } from '../../../core/mqtt/message.ts';
import { StoredLoopTest, type StoredLoopUser } from './stored-loop.ts';

// ---- echoes

/** An echo is expected for one to two of these periods of being connected. */
const ECHO_MS = 30_000;
const MOST_ECHOES = 100_000;

/** Counts sent messages by a hash of topic and payload, and takes as many equal incoming ones for their echoes. */
export class EchoFilter {
  private recent = new Map<number, number>();
  private older = new Map<number, number>();
  private rotatedMs = 0;

  sent(topic: string, bytes: Uint8Array, start: number, end: number): void {
    if (this.recent.size >= MOST_ECHOES) this.rotate();
    const key = fingerprint(topic, bytes, start, end);
    this.recent.set(key, (this.recent.get(key) ?? 0) + 1);
  }

  isEcho(topic: string, bytes: Uint8Array, start: number, end: number): boolean {
    if (this.recent.size + this.older.size === 0) return false;
    const key = fingerprint(topic, bytes, start, end);
    const counts = this.older.has(key) ? this.older : this.recent;
    const count = counts.get(key);
    if (count === undefined) return false;
    if (count > 1) counts.set(key, count - 1);
    else counts.delete(key);
    return true;
  }

  /** Called on connect: only a session that the remote has kept can still hold echoes. */
  opened(resumed: boolean, nowMs: number): void {
    this.rotatedMs = nowMs;
    if (resumed) return;
    this.recent.clear();
    this.older.clear();
  }

  tick(nowMs: number): void {
    if (nowMs - this.rotatedMs < ECHO_MS) return;
    this.rotatedMs = nowMs;
    this.rotate();
  }

  private rotate(): void {
    this.older = this.recent;
    this.recent = new Map();
  }
}

const DOT = 46;
const SLASH = 47;

/** 53 bits from two multiplicative hashes. Dots count as slashes, because RabbitMQ returns them as such. */
function fingerprint(topic: string, bytes: Uint8Array, start: number, end: number): number {
  let low = topic.length;
  let high = end - start;
  for (let i = -topic.length; i < end - start; i++) {
    let unit = i < 0 ? topic.charCodeAt(topic.length + i) : bytes[start + i];
    if (i < 0 && unit === DOT) unit = SLASH;
    low = Math.imul(low ^ unit, 0x01000193);
    high = Math.imul(high ^ unit, 0x5bd1e995);
    high ^= high >>> 15;
  }
  return (high >>> 11) * 2 ** 32 + (low >>> 0);
}

// ---- the trial: a loop goes silent while its topic is held, and echoes each released copy; a device does neither

/** Silence before a copy is released; randomized each time so that no device matches it. */
const SILENCE_MS = 600;
const SILENCE_MORE_MS = 1200;
/** Timeout for the echo of a released copy. */
const ANSWER_MS = 500;
/** Consecutive echoes that prove a loop. */
const ANSWERS = 3;
const LONGEST_MS = 10_000;
const MOST_HELD = 1000;
const HELD_BYTES = 4 << 20;

/** A message on its way to the remote. */
export interface HeldForward {
  readonly message: Message;
  readonly rule: number;
  /** Delays the publisher's acknowledgement. */
  readonly hold: Hold | null;
}

export interface TrialUser {
  letGo(held: HeldForward): void;
  /** A loop is confirmed; `left` are the messages that were held. */
  proven(rule: number, topic: string, left: readonly HeldForward[]): void;
}

export class LoopTrial {
  private readonly clock: Clock;
  private readonly user: TrialUser;
  private readonly random: () => number;
  /** The local topic and payload under test; null = no trial. */
  private subject: { readonly topic: string; readonly payload: Uint8Array; readonly rule: number } | null = null;
  private held: HeldForward[] = [];
  private heldBytes = 0;
  /** A device that was acknowledged for a released copy would send its next message, which looks like an echo. */
  private readonly withheldAcks: Hold[] = [];
  private asked = false;
  private answers = 0;
  private timer: Timer | null = null;
  private limit: Timer | null = null;

  /** @param random 0 to 1 */
  constructor(clock: Clock, user: TrialUser, random: () => number = Math.random) {
    this.clock = clock;
    this.user = user;
    this.random = random;
  }

  get running(): boolean {
    return this.subject !== null;
  }

  /** Starts a trial and holds this message. */
  start(first: HeldForward): void {
    const { topic, payload } = first.message;
    this.subject = { topic, payload, rule: first.rule };
    this.answers = 0;
    this.asked = false;
    this.limit = this.clock.after(LONGEST_MS, () => this.end());
    this.take(first);
  }

  /** Whether messages for this topic and rule are being held. */
  concerns(topic: string, rule: number): boolean {
    return this.subject !== null && this.subject.topic === topic && this.subject.rule === rule;
  }

  /** Holds a message covered by the trial. */
  take(one: HeldForward): void {
    this.held.push(one);
    this.heldBytes += one.message.bytes;
    one.hold?.add();
    if (this.held.length > MOST_HELD || this.heldBytes > HELD_BYTES) {
      this.end();
      return;
    }
    const { subject } = this;
    if (subject === null || Buffer.compare(one.message.payload, subject.payload) !== 0) return;
    if (this.asked && ++this.answers >= ANSWERS) {
      const left = this.clear();
      this.user.proven(subject.rule, subject.topic, left);
      this.acknowledge();
      return;
    }
    this.asked = false;
    this.wait(SILENCE_MS + this.random() * SILENCE_MORE_MS, () => this.ask());
  }

  /** Ends the trial without proof and forwards all held messages. */
  end(): void {
    for (const one of this.clear()) this.user.letGo(one);
    this.acknowledge();
  }

  private acknowledge(): void {
    for (const hold of this.withheldAcks.splice(0)) hold.done();
  }

  /** Releases the oldest copy. */
  private ask(): void {
    const { subject } = this;
    const at = this.held.findIndex(
      ({ message }) => Buffer.compare(message.payload, subject?.payload ?? message.payload) === 0,
    );
    // Older messages of the topic go first, to keep the order.
    const released = this.held.splice(0, at + 1);
    if (released.length === 0) {
      this.end();
      return;
    }
    for (const { message, hold } of released) {
      this.heldBytes -= message.bytes;
      hold?.add();
      if (hold !== null) this.withheldAcks.push(hold);
    }
    this.asked = true;
    this.wait(ANSWER_MS, () => this.end());
    for (const one of released) this.user.letGo(one);
  }

  private wait(ms: number, then: () => void): void {
    this.timer?.cancel();
    this.timer = this.clock.after(ms, then);
  }

  private clear(): HeldForward[] {
    const left = this.held;
    this.held = [];
    this.heldBytes = 0;
    this.subject = null;
    this.timer?.cancel();
    this.limit?.cancel();
    this.timer = null;
    this.limit = null;
    return left;
  }
}

// ---- the guard

/** How long a looping rule is paused. */
export const LOOP_PAUSE_MS = 60_000;
/** After a trial finds no loop, wait this long before the next one. */
const INNOCENT_MS = 60_000;

export interface GuardUser extends StoredLoopUser {
  readonly queue: StoredLoopUser['queue'] & { readonly durable: boolean };
  /** A message has repeated suspiciously often. */
  suspected(topic: string): void;
  /** Forwards a held message. */
  letGo(held: HeldForward): void;
  /** The rule is now paused; `left` are the messages that were held. */
  paused(rule: number, topic: string, left: readonly HeldForward[]): void;
  /** All rules have resumed. */
  resumed(): void;
}

export class LoopGuard implements TrialUser {
  readonly stored: StoredLoopTest;
  private readonly clock: Clock;
  private readonly user: GuardUser;
  /** Whether to run trials; not needed if messages carry marks and cannot loop. */
  private readonly asks: () => boolean;
  private readonly repeats: RepeatDetector;
  private readonly trial: LoopTrial;
  /** When the last trial ended without proof. */
  private innocentMs = Number.NEGATIVE_INFINITY;
  /** Rules paused because of a loop. They are retried after a while, in case it has been fixed. */
  private readonly waiting = new Set<number>();
  private resume: Timer | null = null;

  constructor(clock: Clock, user: GuardUser, asks: () => boolean) {
    this.clock = clock;
    this.user = user;
    this.asks = asks;
    this.repeats = new RepeatDetector(clock);
    this.stored = new StoredLoopTest(clock, user);
    this.trial = new LoopTrial(clock, this);
  }

  /** Whether this rule is paused. */
  pauses(rule: number): boolean {
    return this.waiting.size > 0 && this.waiting.has(rule);
  }

  /** Returns true if the message is held for a loop trial. */
  holds(publication: Publication, rule: number): boolean {
    const { trial } = this;
    const { topic } = publication;
    this.stored.see(publication);
    if (trial.running) {
      if (!trial.concerns(topic, rule)) return false;
      const isHeld = this.mayHold(publication);
      if (isHeld) trial.take(heldOf(publication, rule));
      else trial.end();
      return isHeld;
    }
    if (!this.repeats.passes(topic, publication.buffer, publication.payloadStart, publication.payloadEnd)) return false;
    this.user.suspected(topic);
    if (!this.asks() || this.clock.mono() - this.innocentMs < INNOCENT_MS) return false;
    const isHeld = this.mayHold(publication);
    if (isHeld) trial.start(heldOf(publication, rule));
    else this.stored.start(publication);
    return isHeld;
  }

  /** Called when the rules are removed: forwards held messages and clears all pauses. */
  end(): void {
    this.trial.end();
    this.stored.end();
    this.unpause();
  }

  letGo(held: HeldForward): void {
    this.innocentMs = this.clock.mono();
    this.user.letGo(held);
  }

  proven(rule: number, topic: string, left: readonly HeldForward[]): void {
    this.waiting.add(rule);
    this.user.paused(rule, topic, left);
    this.resume ??= this.clock.after(LOOP_PAUSE_MS, () => this.unpause());
  }

  /** A held message is only in memory. If its source stores that it has arrived, it does not come again in a crash. */
  private mayHold({ qos, origin, commitLater }: Publication): boolean {
    // The output of a rule does not show what its input was.
    const isRecorded = commitLater || origin.kind === 'api' || (origin.kind === 'bridge' && qos === 2);
    return qos === 0 || !this.user.queue.durable || !isRecorded;
  }

  private unpause(): void {
    this.resume?.cancel();
    this.resume = null;
    if (this.waiting.size > 0) this.user.resumed();
    this.waiting.clear();
  }
}

function heldOf(publication: Publication, rule: number): HeldForward {
  const hold = publication.qos > 0 ? publication.hold() : null;
  return { message: publication.message(), rule, hold };
}
