// Finds out whether another gateway uses the name of this site, as after a card has been cloned. Each process leaves a
// new mark on the site's `instance` topic when it connects, and answers a foreign mark with one of its own. The first
// foreign mark may be that of its predecessor; only a twin sends a second one.
import { randomBytes } from 'node:crypto';
import type { Clock } from '../../core/base/clock.ts';

/** Twins keep answering each other at this pace. */
const ANSWER_MS = 10_000;
/** A twin that has been quiet for this long is gone. */
const GONE_MS = 30_000;

export class TwinWatch {
  private readonly clock: Clock;
  private readonly id = randomBytes(6).toString('base64url');
  private count = 0;
  private foreign: string | null = null;
  private isAnswerDue = false;
  private answeredMs = Number.NEGATIVE_INFINITY;
  private seenMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  get hasTwin(): boolean {
    return this.clock.mono() - this.seenMs < GONE_MS;
  }

  mark(): string {
    return `${this.id} ${++this.count}`;
  }

  receive(mark: string): void {
    if (mark === '' || mark.startsWith(this.id) || mark === this.foreign) return;
    if (this.foreign !== null) this.seenMs = this.clock.mono();
    this.foreign = mark;
    this.isAnswerDue = true;
  }

  /** The mark to send now; null if none is due. */
  answer(): string | null {
    const nowMs = this.clock.mono();
    if (!this.isAnswerDue || nowMs - this.answeredMs < ANSWER_MS) return null;
    this.isAnswerDue = false;
    this.answeredMs = nowMs;
    return this.mark();
  }
}
