// Stops message loops on pre-5.0 bridges. A suspect message is held for a trial, and a looping rule is paused for a
// minute. Made by forwarding.ts, which calls it for every forwarded message. loop.ts detects suspects; trial.ts
// confirms them.
import type { Clock, Timer } from '../../base/clock.ts';
import type { Publication } from '../../mqtt/message.ts';
import type { Qos } from '../../mqtt/packet.ts';
import { LoopProbe } from './loop.ts';
import { type HeldForward, LoopTrial, type TrialUser } from './trial.ts';

/** How long a looping rule is paused. */
export const LOOP_PAUSE_MS = 60_000;
/** After a trial finds no loop, wait this long before the next one. */
const INNOCENT_MS = 60_000;

export interface GuardUser {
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
  private readonly clock: Clock;
  private readonly user: GuardUser;
  /** Whether to run trials; not needed if messages carry marks and cannot loop. */
  private readonly asks: () => boolean;
  private readonly probe: LoopProbe;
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
    this.probe = new LoopProbe(clock);
    this.trial = new LoopTrial(clock, this);
  }

  /** Whether any rule is paused. */
  get pausing(): boolean {
    return this.waiting.size > 0;
  }

  /** Whether this rule is paused. */
  pauses(rule: number): boolean {
    return this.waiting.size > 0 && this.waiting.has(rule);
  }

  /** Returns true if the message is held for a loop trial. */
  holds(publication: Publication, topic: string, qos: Qos, retain: boolean, rule: number): boolean {
    const { trial } = this;
    if (trial.running) {
      if (!trial.concerns(publication.topic, rule)) return false;
      trial.take(heldOf(publication, topic, qos, retain, rule));
      return true;
    }
    if (!this.probe.passes(topic, publication.buffer, publication.payloadStart, publication.payloadEnd)) return false;
    this.user.suspected(topic);
    if (!this.asks() || this.clock.mono() - this.innocentMs < INNOCENT_MS) return false;
    trial.start(heldOf(publication, topic, qos, retain, rule));
    return true;
  }

  /** Called when the rules are removed: forwards held messages and clears all pauses. */
  end(): void {
    this.trial.end();
    this.unpause();
  }

  // ---- from trial.ts

  letGo(held: HeldForward): void {
    this.innocentMs = this.clock.mono();
    this.user.letGo(held);
  }

  proven(rule: number, topic: string, left: readonly HeldForward[]): void {
    this.waiting.add(rule);
    this.user.paused(rule, topic, left);
    this.resume ??= this.clock.after(LOOP_PAUSE_MS, () => this.unpause());
  }

  private unpause(): void {
    this.resume?.cancel();
    this.resume = null;
    if (this.waiting.size > 0) this.user.resumed();
    this.waiting.clear();
  }
}

function heldOf(publication: Publication, topic: string, qos: Qos, retain: boolean, rule: number): HeldForward {
  const hold = publication.qos > 0 ? publication.hold() : null;
  return { message: publication.message(), topic, qos, retain, rule, hold };
}
