// Decides from a publisher's timing how long its acknowledgements may wait (persistence.ack_delay). They may wait if it
// has paused since the last one, or as long as it keeps the pace that it had while they did not wait. Every other
// publisher may be waiting for them. A wrong guess costs either commits or one late acknowledgement.
import type { Clock, Timer } from '../base/clock.ts';
import { UNHURRIED } from './message.ts';

/** Longer than the round trip of a publisher that sends as soon as it is acknowledged. */
const PAUSE_MS = 500;
/** A pace is measured this long at first; four times as long after each trial that fails within TRIAL_MS. */
const MEASURE_MS = 2000;
const MOST_MEASURE_MS = 128_000;
const TRIAL_MS = 2000;
/** After a trial that has held. */
const REMEASURE_MS = 500;
/** A publisher that would like to speed up may look steady, so its pace is measured again after this time. */
const PACE_LASTS_MS = 600_000;
/** A pace is steady if no interval exceeds the mean by more than this. */
const STEADY_MS = 250;
/** A pace is kept while intervals are between these multiples of the mean, give or take the slack. */
const FASTEST = 0.8;
const SLOWEST = 1.1;
const BEHIND_SLACK_MS = 50;
const AHEAD_SLACK_MS = 500;

export interface CadenceUser {
  /** Acknowledgements that have not been sent yet. */
  readonly unanswered: number;
  /** Makes them wait no longer than the commit takes. */
  hurry(): void;
}

export class Cadence {
  /** The verdict on the latest message; see Hold.delayMs. */
  delayMs = 0;
  private readonly clock: Clock;
  private readonly user: CadenceUser;
  private state: 'new' | 'measuring' | 'paced' = 'new';
  private sinceMs = 0;
  private heardMs = 0;
  private answeredMs = 0;
  /** The delay of the messages from a pause until the next acknowledgement; otherwise 0. */
  private afterPauseMs = 0;
  private measureMs = MEASURE_MS;
  private intervals = 0;
  private meanMs = 0;
  private longestMs = 0;
  private behindMs = 0;
  private aheadMs = 0;
  private timer: Timer | null = null;

  constructor(clock: Clock, user: CadenceUser) {
    this.clock = clock;
    this.user = user;
  }

  /** A message of QoS 1 or 2 has arrived. Returns `delayMs`. */
  published(): number {
    const nowMs = this.clock.mono();
    const intervalMs = nowMs - this.heardMs;
    if (this.user.unanswered === 0) {
      const paused = this.state !== 'new' && Math.min(intervalMs, nowMs - this.answeredMs) >= PAUSE_MS;
      // A third of the interval at most, so that the next message follows a pause again.
      this.afterPauseMs = paused ? intervalMs / 3 : 0;
    }
    this.heardMs = nowMs;
    if (this.state === 'new') this.enter('measuring', nowMs);
    else if (this.state === 'measuring') this.measure(nowMs, intervalMs);
    else this.follow(nowMs, intervalMs);
    if (this.state === 'paced' && this.timer === null && this.meanMs < PAUSE_MS) this.watch(this.patienceMs);
    this.delayMs = this.afterPauseMs || (this.state === 'paced' ? UNHURRIED : 0);
    return this.delayMs;
  }

  /** An acknowledgement that had to wait has been sent. */
  answered(): void {
    this.answeredMs = this.clock.mono();
    this.afterPauseMs = 0;
  }

  private enter(state: 'measuring' | 'paced', nowMs: number): void {
    this.state = state;
    this.sinceMs = nowMs;
    this.intervals = this.behindMs = this.aheadMs = 0;
    if (state === 'measuring') this.longestMs = 0;
  }

  private measure(nowMs: number, intervalMs: number): void {
    this.intervals++;
    this.longestMs = Math.max(this.longestMs, intervalMs);
    if (nowMs - this.sinceMs < this.measureMs) return;
    this.meanMs = (nowMs - this.sinceMs) / this.intervals;
    this.enter(this.longestMs <= this.meanMs + STEADY_MS ? 'paced' : 'measuring', nowMs);
  }

  private follow(nowMs: number, intervalMs: number): void {
    this.behindMs = Math.max(0, this.behindMs + intervalMs - SLOWEST * this.meanMs);
    this.aheadMs = Math.max(0, this.aheadMs + FASTEST * this.meanMs - intervalMs);
    // The less regular its intervals, the further it falls behind by chance.
    const chanceMs = Math.min(4 * (this.longestMs - this.meanMs), 20 * this.meanMs);
    const behind = this.behindMs > BEHIND_SLACK_MS + chanceMs;
    if (behind || this.aheadMs > AHEAD_SLACK_MS || nowMs - this.sinceMs > PACE_LASTS_MS) this.endTrial(nowMs);
  }

  /** The silence after which a paced publisher has fallen behind. */
  private get patienceMs(): number {
    return SLOWEST * this.longestMs + BEHIND_SLACK_MS;
  }

  private watch(inMs: number): void {
    this.timer = this.clock.after(inMs, () => {
      this.timer = null;
      if (this.state !== 'paced' || this.user.unanswered === 0) return;
      const nowMs = this.clock.mono();
      const leftMs = this.heardMs + this.patienceMs - nowMs;
      if (leftMs > 0) this.watch(leftMs);
      else this.endTrial(nowMs);
    });
  }

  private endTrial(nowMs: number): void {
    const held = nowMs - this.sinceMs >= TRIAL_MS;
    this.measureMs = held ? REMEASURE_MS : Math.min(MOST_MEASURE_MS, 4 * this.measureMs);
    this.enter('measuring', nowMs);
    this.delayMs = 0;
    if (this.user.unanswered > 0) this.user.hurry();
  }
}
