// Paces the requests to a receiver that says it is busy.
//   1. Refusals spend from a budget, which accepted requests refill. Within it, only the retry waits.
//   2. Beyond it, requests go a little below the rate that the receiver has really accepted. Each answer raises that
//      rate, until the next refusal or until no limit is left.
//   3. Under a quota, several requests then pass in a row. If they keep failing to, the receiver refuses by chance and
//      slowing down does not help. The pacing ends, and for a while the budget refills faster.
// A quota may also apply to each *source*, which is a client or a topic. So while only a few sources have been
// refused, the others are not paced.

/** In refusals. The ordinary refill keeps a message below two sends. */
const BUDGET = { size: 24, refill: 0.7, byChanceRefill: 4 } as const;
/** The interval begins this far above the measured one, and shrinks by this factor with each answer. */
const INTERVAL = { margin: 1.08, factor: 0.985, roundTripFactor: 0.8, leastMs: 0.02 } as const;
/** A refusal within `requests` of a slowdown is a sign of chance. This many signs end the pacing. */
const CHANCE = { requests: 3, signs: 4, lastsMs: 60_000 } as const;
/** A long outage says little about the rate, so one refusal at most doubles the interval and adds this. */
const STEP_MS = 10;
/** A retry waits for a part of the time that the receiver has been busy, so that little of a new quota goes unused. */
const RETRY = { part: 1 / 3, leastMs: 5, mostMs: 1000 } as const;
const FEW_SOURCES = 8;

export class RequestPacer {
  /** Monotonic time at which the next request may go. */
  nextMs = 0;
  /** 0 = full speed. */
  private intervalMs = 0;
  /** The interval before the last slowdown. */
  private earlierMs = 0;
  private spent = 0;
  /** When the current refusals began, by the clock and by the dispatcher's steps. */
  private busy: { readonly sinceMs: number; readonly step: number; refusals: number } | null = null;
  /** Since the previous refusals ended: the accepted requests, the interval then, and whether no cap cut it. */
  private cycle = { sinceMs: 0, count: 0, intervalMs: 0, measured: false };
  /** The signs of chance, the shortest interval since the first, and until when the budget refills faster. */
  private readonly chance = { signs: 0, fastestMs: 0, untilMs: 0 };
  private lastStep = 0;
  /** The interval when the current round trip began, and the last request that had been sent by then. */
  private tried = { intervalMs: 0, step: 0 };
  private sentStep = 0;
  private readonly sources = new Set<string>();

  /** True from a refusal until forgetSources() finds that no limit is left. */
  get active(): boolean {
    return this.sources.size > 0;
  }

  private get limited(): boolean {
    return this.intervalMs > 0 || this.spent > 0 || this.busy !== null;
  }

  /** Whether some sources are paced and others are not. */
  get partial(): boolean {
    return this.active && this.sources.size <= FEW_SOURCES;
  }

  covers(source: string): boolean {
    return !this.partial || this.sources.has(source);
  }

  /** Whether the refusals are too recent to suspect a message of them. */
  isPatient(nowMs: number): boolean {
    return this.busy !== null && nowMs - this.busy.sinceMs < 2 * RETRY.mostMs;
  }

  sent(nowMs: number, step: number): void {
    this.sentStep = step;
    // A rate that goes unused is forgotten, or several short outages would add up to a low one.
    if (this.busy === null && nowMs - this.nextMs > RETRY.mostMs) this.intervalMs /= 2;
    // Other sources keep the breaker closed, and the retries must not all go at once while no rate is known.
    const overBudget = this.partial && this.busy !== null && this.spent >= BUDGET.size;
    // Timers fire late, which must not lower the rate.
    this.nextMs = Math.max(this.nextMs, nowMs - RETRY.leastMs) + (this.intervalMs || (overBudget ? STEP_MS : 0));
  }

  /** The last request asked for no answer. It could not be refused, so it takes no turn. */
  refund(): void {
    this.nextMs -= this.intervalMs;
  }

  /** No message waits for a retry, so none can be overtaken if its source is no longer paced. */
  forgetSources(): void {
    if (!this.limited) this.sources.clear();
  }

  /** The last refusals were about one message, and say nothing about the rate. */
  undoSlowdown(nowMs: number): void {
    this.spent = this.nextMs = 0;
    this.beginCycle(nowMs, Math.min(this.earlierMs, this.intervalMs), false);
  }

  refused(nowMs: number, step: number, sources: readonly string[]): void {
    // The requests of a source that was not paced were not measured either.
    if (!this.limited || (this.busy === null && !this.covers(sources[0]))) this.beginCycle(nowMs, 0, false);
    this.spent = Math.min(BUDGET.size, this.spent + 1);
    for (const source of sources) if (this.sources.size <= FEW_SOURCES) this.sources.add(source);
    this.busy ??= { sinceMs: nowMs, step, refusals: 0 };
    // A refusal by chance needs no long wait, and a long wait would lower the rate.
    const quick = ++this.busy.refusals <= CHANCE.requests && this.cycle.measured && this.cycle.count < CHANCE.requests;
    const waitMs = RETRY.part * Math.max(nowMs - this.busy.sinceMs, quick ? 0 : this.intervalMs / 2);
    this.nextMs = nowMs + Math.min(RETRY.mostMs, Math.max(RETRY.leastMs, waitMs));
  }

  /** A request that was sent at `step` has got an answer other than busy. */
  admitted(nowMs: number, step: number): void {
    const { busy, intervalMs } = this;
    // The messages of a batch are one request.
    if (step === this.lastStep) return;
    this.lastStep = step;
    this.cycle.count++;
    const inBudget = intervalMs === 0 && this.spent < BUDGET.size;
    const refill = nowMs < this.chance.untilMs ? BUDGET.byChanceRefill : BUDGET.refill;
    if (busy === null || inBudget) this.spent = Math.max(0, this.spent - refill);
    if (busy === null) this.speedUp(step);
    else if (inBudget) this.beginCycle(nowMs, 0, false);
    else if (step >= busy.step) this.slowDown(nowMs, nowMs - busy.sinceMs, busy.refusals);
    if (!this.limited) this.nextMs = 0;
  }

  /** The receiver takes requests again, after `refusals` in `waitedMs`. */
  private slowDown(nowMs: number, waitedMs: number, refusals: number): void {
    const { cycle, chance, intervalMs } = this;
    this.earlierMs = intervalMs;
    const soon = cycle.count <= CHANCE.requests;
    // The second term leaves out the time in which there was nothing to send.
    const tookMs = Math.min(nowMs - cycle.sinceMs, cycle.count * cycle.intervalMs + waitedMs);
    const measuredMs = (INTERVAL.margin * tookMs) / cycle.count;
    const justTooFast = !soon && refusals === 1 && waitedMs < intervalMs + STEP_MS;
    const mostMs = justTooFast ? Math.min(cycle.intervalMs, INTERVAL.margin * intervalMs) : 2 * intervalMs + STEP_MS;
    if (cycle.measured) chance.signs = Math.max(0, chance.signs + (soon ? 1 : -0.25));
    chance.fastestMs = chance.signs <= 1 ? intervalMs : Math.min(chance.fastestMs, intervalMs);
    // A sliding window gives such signs too, but only near its own rate.
    const byChance = soon && chance.signs >= CHANCE.signs && intervalMs > 2 * chance.fastestMs;
    if (byChance) this.spent = chance.signs = 0;
    chance.untilMs = byChance ? nowMs + CHANCE.lastsMs : 0;
    this.beginCycle(nowMs, byChance ? 0 : Math.min(mostMs, measuredMs), justTooFast || measuredMs <= mostMs);
    this.nextMs += this.intervalMs - intervalMs;
  }

  /** Many answers come in one round trip of a long line, and must not raise the rate far beyond what was tried. */
  private speedUp(step: number): void {
    const { intervalMs } = this;
    if (step > this.tried.step) this.tried = { intervalMs, step: this.sentStep };
    if (intervalMs < INTERVAL.leastMs) this.intervalMs = 0;
    else if (intervalMs > this.tried.intervalMs * INTERVAL.roundTripFactor) this.intervalMs *= INTERVAL.factor;
  }

  private beginCycle(sinceMs: number, intervalMs: number, measured: boolean): void {
    this.intervalMs = intervalMs;
    this.busy = null;
    this.cycle = { sinceMs, count: 0, intervalMs, measured };
  }
}
