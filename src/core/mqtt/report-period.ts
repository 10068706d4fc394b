// Whether a device keeps its period of reporting. The period is measured while its acknowledgements are not delayed.
// Jitter is no drift, since a timer makes up for it. A device that waits for us drifts away from its period.

/** Intervals between these multiples of the period are no drift. */
const PERIOD = { least: 0.8, most: 1.1 } as const;
const MOST_DRIFT_MS = 60;
const MOST_SAMPLES = 16;

export class ReportPeriod {
  kept = false;
  private meanMs = 0;
  private samples = 0;
  private behindMs = 0;
  private aheadMs = 0;

  /** @param delayed the interval may include a wait for a delayed acknowledgement */
  add(intervalMs: number, delayed: boolean): void {
    if (!delayed) {
      if (Math.abs(intervalMs - this.meanMs) > MOST_DRIFT_MS) this.samples = 0;
      this.samples = Math.min(MOST_SAMPLES, this.samples + 1);
      this.meanMs += (intervalMs - this.meanMs) / this.samples;
    }
    this.behindMs = delayed ? Math.max(0, this.behindMs + intervalMs - PERIOD.most * this.meanMs) : 0;
    this.aheadMs = delayed ? Math.max(0, this.aheadMs + PERIOD.least * this.meanMs - intervalMs) : 0;
    this.kept = this.samples > 0 && Math.max(this.behindMs, this.aheadMs) <= MOST_DRIFT_MS;
  }
}
