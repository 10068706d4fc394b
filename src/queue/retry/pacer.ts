// Paces the requests to a receiver that says it is busy. After a refusal they go a little below the rate that the
// receiver has really accepted, and each answer raises that rate, until the next refusal or until no limit is left.
// Under a quota several requests then pass in a row. If they do not, and quick retries pass, the receiver refuses by
// chance: slowing down does not help, and the pacing begins again from full speed.

/** The interval begins this far above the measured one, and shrinks by this factor with each answer. */
const INTERVAL = { margin: 1.08, factor: 0.985 } as const;
/** The requests that pass within that margin, at the least. */
const SURE_REQUESTS = 3;
/** A long outage says little about the rate, so one refusal at most doubles the interval and adds this. */
const STEP_MS = 10;
/** Pacing begins with this interval, and ends far below it. */
const FIRST_INTERVAL_MS = 1;
/** A retry waits for a part of the time that the receiver has been busy, so that little of a new quota goes unused. */
const RETRY = { part: 1 / 3, leastMs: 5, mostMs: 1000 } as const;

export class RequestPacer {
  /** Monotonic time at which the next request may go. */
  nextMs = 0;
  /** 0 = no pacing. */
  private intervalMs = 0;
  /** When the current refusals began, by the clock and by the dispatcher's steps. */
  private busy: { readonly sinceMs: number; readonly step: number; refusals: number } | null = null;
  /** Since the previous refusals ended: the accepted requests, the interval then, and whether it looked like chance. */
  private cycle = { sinceMs: 0, count: 0, intervalMs: 0, byChance: false };
  private lastStep = 0;

  get active(): boolean {
    return this.intervalMs > 0;
  }

  /** Whether the refusals are too recent to suspect a message of them. */
  isPatient(nowMs: number): boolean {
    return nowMs - (this.busy?.sinceMs ?? nowMs) < 2 * RETRY.mostMs;
  }

  sent(nowMs: number): void {
    // A rate that goes unused is forgotten, or several short outages would add up to a low one.
    if (this.busy === null && nowMs - this.nextMs > RETRY.mostMs) this.intervalMs /= 2;
    // Timers fire late, which must not lower the rate.
    this.nextMs = Math.max(this.nextMs, nowMs - RETRY.leastMs) + this.intervalMs;
  }

  /** The last request asked for no answer. It could not be refused, so it takes no turn. */
  refund(): void {
    this.nextMs -= this.intervalMs;
  }

  refused(nowMs: number, step: number): void {
    if (!this.active) this.beginCycle(nowMs, FIRST_INTERVAL_MS, false);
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
    if (busy === null) this.intervalMs = intervalMs < FIRST_INTERVAL_MS / 50 ? 0 : intervalMs * INTERVAL.factor;
    if (busy === null || step < busy.step) return;
    const waitedMs = nowMs - busy.sinceMs;
    // The second term leaves out the time in which there was nothing to send.
    const tookMs = Math.min(nowMs - cycle.sinceMs, cycle.count * cycle.intervalMs + waitedMs);
    const early = busy.refusals === 1 && waitedMs < intervalMs;
    const byChance = cycle.count <= SURE_REQUESTS && (early || waitedMs < intervalMs * (INTERVAL.margin - 1));
    const mostMs = early && !byChance ? cycle.intervalMs : 2 * intervalMs + STEP_MS;
    const measuredMs = Math.min(mostMs, (INTERVAL.margin * tookMs) / cycle.count);
    this.beginCycle(nowMs, byChance && cycle.byChance ? FIRST_INTERVAL_MS : measuredMs, byChance);
    this.nextMs += this.intervalMs - intervalMs;
  }

  private beginCycle(sinceMs: number, intervalMs: number, byChance: boolean): void {
    this.intervalMs = intervalMs;
    this.busy = null;
    this.cycle = { sinceMs, count: 0, intervalMs, byChance };
  }
}
