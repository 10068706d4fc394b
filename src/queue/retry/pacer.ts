// Paces the requests to a receiver that says it is busy. After a refusal they go a little below the rate that the
// receiver has really accepted, and each answer raises that rate, until the next refusal or until no limit is left.
// Under a quota several requests then pass in a row. If they do not, and quick retries pass, the receiver refuses by
// chance: slowing down does not help, and the pacing begins again from full speed. A quota may also apply to each
// *source*, which is a client or a topic. So while only a few sources have been refused, the others are not paced.

/** The interval begins this far above the measured one, and shrinks by this factor with each answer. */
const INTERVAL = { margin: 1.08, factor: 0.985, roundTripFactor: 0.8 } as const;
/** The requests that pass within that margin, at the least. */
const SURE_REQUESTS = 3;
/** A long outage says little about the rate, so one refusal at most doubles the interval and adds this. */
const STEP_MS = 10;
/** Pacing begins with this interval, and ends far below it. */
const FIRST_INTERVAL_MS = 1;
/** A retry waits for a part of the time that the receiver has been busy, so that little of a new quota goes unused. */
const RETRY = { part: 1 / 3, leastMs: 5, mostMs: 1000 } as const;
const FEW_SOURCES = 8;
/** Refusals that clear at once are no reason to slow down while they are below this share of the last answers. */
const TOLERATED = { share: 0.2, answers: 32 } as const;

export class RequestPacer {
  /** Monotonic time at which the next request may go. */
  nextMs = 0;
  /** 0 = no pacing. */
  private intervalMs = 0;
  /** When the current refusals began, by the clock and by the dispatcher's steps. */
  private busy: { readonly sinceMs: number; readonly step: number; refusals: number } | null = null;
  /** Since the previous refusals ended: the accepted requests, the interval then, and whether it looked like chance. */
  private cycle = { sinceMs: 0, count: 0, intervalMs: 0, byChance: false };
  /** The interval that the previous refusals gave up as useless; 0 = they did not. */
  private abandonedMs = 0;
  private refusedShare = 0;
  private lastStep = 0;
  /** The interval when the current round trip began, and the last request that had been sent by then. */
  private tried = { intervalMs: 0, step: 0 };
  private sentStep = 0;
  private readonly sources = new Set<string>();

  get active(): boolean {
    return this.intervalMs > 0;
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
    return nowMs - (this.busy?.sinceMs ?? nowMs) < 2 * RETRY.mostMs;
  }

  sent(nowMs: number, step: number): void {
    this.sentStep = step;
    // A rate that goes unused is forgotten, or several short outages would add up to a low one.
    if (this.busy === null && nowMs - this.nextMs > RETRY.mostMs) this.intervalMs /= 2;
    // Timers fire late, which must not lower the rate.
    this.nextMs = Math.max(this.nextMs, nowMs - RETRY.leastMs) + this.intervalMs;
  }

  /** The last request asked for no answer. It could not be refused, so it takes no turn. */
  refund(): void {
    this.nextMs -= this.intervalMs;
  }

  refused(nowMs: number, step: number, sources: readonly string[]): void {
    this.refusedShare += (1 - this.refusedShare) / TOLERATED.answers;
    if (!this.active) this.sources.clear();
    // The requests of a source that was not paced were not measured either.
    if (!this.active || (this.busy === null && !this.covers(sources[0])))
      this.beginCycle(nowMs, FIRST_INTERVAL_MS, false);
    for (const source of sources) if (this.partial) this.sources.add(source);
    this.busy ??= { sinceMs: nowMs, step, refusals: 0 };
    const quick = ++this.busy.refusals <= SURE_REQUESTS && this.cycle.count < SURE_REQUESTS;
    const waitMs = RETRY.part * Math.max(nowMs - this.busy.sinceMs, quick ? 0 : this.intervalMs / 2);
    this.nextMs = nowMs + Math.min(RETRY.mostMs, Math.max(RETRY.leastMs, waitMs));
  }

  /** A request that was sent at `step` has got an answer other than busy. */
  admitted(nowMs: number, step: number): void {
    const { busy, cycle, intervalMs } = this;
    // The messages of a batch are one request.
    if (step === this.lastStep) return;
    this.lastStep = step;
    cycle.count++;
    this.refusedShare -= this.refusedShare / TOLERATED.answers;
    if (busy === null) this.speedUp(step);
    if (busy === null || step < busy.step) return;
    const waitedMs = nowMs - busy.sinceMs;
    const harmless = this.refusedShare < TOLERATED.share && busy.refusals <= SURE_REQUESTS;
    if (harmless && intervalMs <= FIRST_INTERVAL_MS) {
      this.beginCycle(nowMs, intervalMs, cycle.byChance);
      return;
    }
    // The second term leaves out the time in which there was nothing to send.
    const tookMs = Math.min(nowMs - cycle.sinceMs, cycle.count * cycle.intervalMs + waitedMs);
    const early = busy.refusals === 1 && waitedMs < intervalMs + STEP_MS;
    const byChance = cycle.count <= SURE_REQUESTS && (early || waitedMs < intervalMs * (INTERVAL.margin - 1));
    const mostMs =
      early && !byChance ? Math.min(cycle.intervalMs, INTERVAL.margin * intervalMs) : 2 * intervalMs + STEP_MS;
    const measuredMs = Math.min(mostMs, (INTERVAL.margin * tookMs) / cycle.count);
    const restarts = byChance && cycle.byChance;
    // The suspicion lasts until a refusal needs a real wait.
    const suspected = byChance || (cycle.byChance && waitedMs < intervalMs);
    // If full speed only leads to as long a wait, it was a quota after all.
    const leastMs = waitedMs > this.abandonedMs / 2 ? INTERVAL.margin * this.abandonedMs : 0;
    this.abandonedMs = restarts ? measuredMs : 0;
    this.beginCycle(nowMs, restarts ? FIRST_INTERVAL_MS : Math.max(leastMs, measuredMs), suspected);
    this.nextMs += this.intervalMs - intervalMs;
  }

  /** Many answers come in one round trip of a long line, and must not raise the rate far beyond what was tried. */
  private speedUp(step: number): void {
    const { intervalMs } = this;
    if (step > this.tried.step) this.tried = { intervalMs, step: this.sentStep };
    if (intervalMs < FIRST_INTERVAL_MS / 50) this.intervalMs = 0;
    else if (intervalMs > this.tried.intervalMs * INTERVAL.roundTripFactor) this.intervalMs *= INTERVAL.factor;
  }

  private beginCycle(sinceMs: number, intervalMs: number, byChance: boolean): void {
    this.intervalMs = intervalMs;
    this.busy = null;
    this.cycle = { sinceMs, count: 0, intervalMs, byChance };
  }
}
