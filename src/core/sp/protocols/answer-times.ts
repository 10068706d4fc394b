// How long recent requests took, to tell whether one that has waited can still be answered in time. Requests are
// grouped by their timeout, since one peer may serve both quick and slow ones. A request that has not waited always
// passes, so a wrong estimate is corrected by the next answers.
import { BoundedCache } from '../../base/collections/bounded.ts';

const SAMPLES = 32;
/** The estimate covers this share of the samples, so that a few stalls do not count. */
const QUANTILE = 0.9;
/** Without a margin, an overloaded peer would get only requests that end just at their deadline. */
const MARGIN = 1.2;
/** More than a bridge has rules, but a program may give each request its own timeout. */
const MOST_GROUPS = 256;

export class AnswerTimes {
  /** By timeout: the time that each of the last requests should have had left, oldest first. */
  private readonly groups = new BoundedCache<number, number[]>(MOST_GROUPS);

  record(timeoutMs: number, tookMs: number): void {
    // No request could have been saved by knowing this.
    if (tookMs >= timeoutMs) return;
    let needs = this.groups.get(timeoutMs);
    if (needs === undefined) {
      needs = [];
      this.groups.set(timeoutMs, needs);
    }
    if (needs.push(Math.min(MARGIN * tookMs, (tookMs + timeoutMs) / 2)) > SAMPLES) needs.shift();
  }

  /** Whether `leftMs` of a request's timeout are likely to be enough. */
  suffices(timeoutMs: number, leftMs: number): boolean {
    const needs = this.groups.get(timeoutMs);
    if (needs === undefined) return leftMs > 0;
    let covered = 0;
    for (let i = 0; i < needs.length; i++) if (needs[i] <= leftMs) covered++;
    return covered > Math.floor(QUANTILE * (needs.length - 1));
  }
}
