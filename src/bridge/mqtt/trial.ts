// Tests whether a repeating message is looping, by holding its topic for a few seconds. A loop goes silent and echoes
// each released copy; a repeating device keeps sending, or does not echo. The test loses no messages. Used by guard.ts
// before 5.0, where messages carry no marks. Uses the injected clock; holds a bounded number of messages.
import type { Clock, Timer } from '../../base/clock.ts';
import type { Hold, Message } from '../../mqtt/message.ts';
import type { Qos } from '../../mqtt/packet.ts';

/** Silence before a copy is released; randomized each time so that no device matches it. */
const SILENCE_MS = 600;
const SILENCE_MORE_MS = 1200;
/** Timeout for the echo of a released copy. */
const ANSWER_MS = 500;
/** Consecutive echoes that prove a loop. */
const ANSWERS = 3;
const LONGEST_MS = 10_000;
const MOST_HELD = 1000;
const MOST_BYTES = 4 << 20;

/** A message on its way to the remote. */
export interface HeldForward {
  readonly message: Message;
  readonly topic: string;
  readonly qos: Qos;
  readonly retain: boolean;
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
    if (this.held.length > MOST_HELD || this.heldBytes > MOST_BYTES) {
      this.end();
      return;
    }
    const { subject } = this;
    if (subject === null || Buffer.compare(one.message.payload, subject.payload) !== 0) return;
    if (this.asked && ++this.answers >= ANSWERS) {
      const left = this.clear();
      this.user.proven(subject.rule, subject.topic, left);
      return;
    }
    this.asked = false;
    this.wait(SILENCE_MS + this.random() * SILENCE_MORE_MS, () => this.ask());
  }

  /** Ends the trial without proof and forwards all held messages. */
  end(): void {
    for (const one of this.clear()) this.user.letGo(one);
  }

  // ---- inside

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
    for (const one of released) this.heldBytes -= one.message.bytes;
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
