// Paces the requests to a receiver that says it is busy. "Busy" can mean two things. The receiver may have a quota, and
// then we should send just below it. Or it may refuse at random, and then slowing down would only waste time.
//   1. At first, we assume nothing. Each refusal spends from a budget, which accepted requests refill. While budget is
//      left, we wait only briefly before the retry, and otherwise send at full speed.
//   2. Once the budget is spent, we assume a quota. Requests go a little below the rate that the receiver has accepted.
//      Each answer raises the rate again, until the next refusal or until no limit is left.
//   3. Under a quota, several requests pass in a row after a slowdown. If that keeps not happening, the receiver
//      refuses at random. The pacing ends, and for a minute the budget refills faster, so that it does not start again.
// A quota may also apply to each *source*, which is a client or a topic. So while only a few sources have been
// refused, only those are paced.

/**
 * The budget counts refusals, and each accepted request gives back `refill`. So it runs out once about 40 % of the
 * requests are refused, which keeps the average message below two sends.
 */
const BUDGET = { size: 24, refill: 0.7, byChanceRefill: 4 } as const;
/**
 * The interval between requests starts at `margin` times the measured one. Each answer multiplies it by `factor`, but
 * within one round trip it only falls to `roundTripFactor` of what it was. Below `leastMs`, the pacing ends.
 */
const INTERVAL = { margin: 1.08, factor: 0.985, roundTripFactor: 0.8, leastMs: 0.02 } as const;
/**
 * A refusal within `requests` requests of a slowdown is a sign that the receiver refuses at random. `signs` of them end
 * the pacing, and the budget then refills faster for `lastsMs`.
 */
const CHANCE = { requests: 3, signs: 4, lastsMs: 60_000 } as const;
/** A slowdown at most doubles the interval and adds this. Otherwise a long outage would be measured as a tiny quota. */
const STEP_MS = 10;
/**
 * A retry waits for `part` of the time that the receiver has been busy so far. So a long refusal costs few requests,
 * and when a quota is renewed, little of it goes unused.
 */
const RETRY = { part: 1 / 3, leastMs: 5, mostMs: 1000 } as const;
/** If more sources than this have been refused, the quota is taken to apply to all. */
const FEW_SOURCES = 8;

export class RequestPacer {
  /** The monotonic time at which the next request may go. */
  nextMs = 0;
  /** The time between two requests; 0 = full speed. */
  private intervalMs = 0;
  /** The interval before the last slowdown. */
  private earlierMs = 0;
  /** How much of the budget is used. */
  private spent = 0;
  /** The current run of refusals: its first time and step, and its length. null while the receiver takes requests. */
  private busy: { readonly sinceMs: number; readonly step: number; refusals: number } | null = null;
  /**
   * The period since the previous run of refusals ended, over which the rate is measured. `count` is the accepted
   * requests, and `intervalMs` the interval at its start. `measured` is false if that interval was not measured, or was
   * capped.
   */
  private cycle = { sinceMs: 0, count: 0, intervalMs: 0, measured: false };
  /** The signs of random refusals, the shortest interval since the first sign, and until when the refill is faster. */
  private readonly chance = { signs: 0, fastestMs: 0, untilMs: 0 };
  private lastStep = 0;
  /** The interval when the current round trip began, and the last request that had been sent by then. */
  private tried = { intervalMs: 0, step: 0 };
  private sentStep = 0;
  private readonly sources = new Set<string>();

  /** True from the first refusal until forgetSources() finds that no limit is left. */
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

  /** The sources that are paced while the others are not. */
  get fewSources(): Iterable<string> {
    return this.partial ? this.sources : [];
  }

  covers(source: string): boolean {
    return !this.partial || this.sources.has(source);
  }

  /**
   * Whether the receiver has been busy for less than 2 s. A quota for each second explains that, so no message is
   * suspected yet.
   */
  isPatient(nowMs: number): boolean {
    return this.busy !== null && nowMs - this.busy.sinceMs < 2 * RETRY.mostMs;
  }

  sent(nowMs: number, step: number): void {
    this.sentStep = step;
    // There was nothing to send for a while, so relax the limit. Otherwise several short outages would each lower the
    // rate, with too few answers in between to raise it again.
    if (this.busy === null && nowMs - this.nextMs > RETRY.mostMs) this.intervalMs /= 2;
    // If only some sources are refused, the others keep the breaker closed, so nothing else holds back the retries.
    // Until a rate has been measured, they are spaced by STEP_MS, or they would all go at once.
    const overBudget = this.partial && this.busy !== null && this.spent >= BUDGET.size;
    // Count from when the request was due, and not from now. Timers fire a little late, which would lower the rate.
    this.nextMs = Math.max(this.nextMs, nowMs - RETRY.leastMs) + (this.intervalMs || (overBudget ? STEP_MS : 0));
  }

  /** The last request asked for no answer, as at QoS 0. It could not be refused, so it does not count for the rate. */
  refund(): void {
    this.nextMs -= this.intervalMs;
  }

  /**
   * Ends the pacing of all sources if no limit is left. Call it only while no message waits for a retry: newer messages
   * of a source that is no longer paced would overtake that one.
   */
  forgetSources(): void {
    if (!this.limited) this.sources.clear();
  }

  /** Takes back the last slowdown, because its refusals turned out to be about one message and not about the rate. */
  undoSlowdown(nowMs: number): void {
    this.spent = this.nextMs = 0;
    this.beginCycle(nowMs, Math.min(this.earlierMs, this.intervalMs), false);
  }

  refused(nowMs: number, step: number, sources: readonly string[]): void {
    // Requests that were not paced were not counted either, so the measuring starts now.
    if (!this.limited || (this.busy === null && !this.covers(sources[0]))) this.beginCycle(nowMs, 0, false);
    this.spent = Math.min(BUDGET.size, this.spent + 1);
    for (const source of sources) if (this.sources.size <= FEW_SOURCES) this.sources.add(source);
    this.busy ??= { sinceMs: nowMs, step, refusals: 0 };
    // A refusal right after a slowdown is probably random, so retry soon. A long wait would count as time that the
    // receiver needed, and would lower the measured rate.
    const quick = ++this.busy.refusals <= CHANCE.requests && this.cycle.measured && this.cycle.count < CHANCE.requests;
    const waitMs = RETRY.part * Math.max(nowMs - this.busy.sinceMs, quick ? 0 : this.intervalMs / 2);
    this.nextMs = nowMs + Math.min(RETRY.mostMs, Math.max(RETRY.leastMs, waitMs));
  }

  /** A request that was sent at `step` has had an answer other than "busy". */
  admitted(nowMs: number, step: number): void {
    const { busy, intervalMs } = this;
    // Each message of a batch is reported, but the batch counts as one request.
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

  /**
   * The receiver takes requests again, after `refusals` refusals in `waitedMs`. Sets the interval from the rate at
   * which it has accepted requests in this cycle, or ends the pacing if its refusals look random.
   */
  private slowDown(nowMs: number, waitedMs: number, refusals: number): void {
    const { cycle, chance, intervalMs } = this;
    this.earlierMs = intervalMs;
    const soon = cycle.count <= CHANCE.requests;
    // The second value leaves out the time in which we had nothing to send, which says nothing about the quota.
    const tookMs = Math.min(nowMs - cycle.sinceMs, cycle.count * cycle.intervalMs + waitedMs);
    const measuredMs = (INTERVAL.margin * tookMs) / cycle.count;
    // One brief refusal after many accepted requests means that we were only just above the quota. Slow down little.
    const justTooFast = !soon && refusals === 1 && waitedMs < intervalMs + STEP_MS;
    const mostMs = justTooFast ? Math.min(cycle.intervalMs, INTERVAL.margin * intervalMs) : 2 * intervalMs + STEP_MS;
    if (cycle.measured) chance.signs = Math.max(0, chance.signs + (soon ? 1 : -0.25));
    chance.fastestMs = chance.signs <= 1 ? intervalMs : Math.min(chance.fastestMs, intervalMs);
    // A quota with a sliding window also refuses soon after a slowdown, but only while we send near its limit. So
    // the refusals count as random only if they go on although we send less than half as fast as when they began.
    const byChance = soon && chance.signs >= CHANCE.signs && intervalMs > 2 * chance.fastestMs;
    if (byChance) this.spent = chance.signs = 0;
    chance.untilMs = byChance ? nowMs + CHANCE.lastsMs : 0;
    this.beginCycle(nowMs, byChance ? 0 : Math.min(mostMs, measuredMs), justTooFast || measuredMs <= mostMs);
    this.nextMs += this.intervalMs - intervalMs;
  }

  /**
   * Raises the rate after an answer. On a long line, many answers arrive before the receiver has seen the higher rate.
   * So the gain within one round trip is limited, or we would overshoot the quota by far.
   */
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
