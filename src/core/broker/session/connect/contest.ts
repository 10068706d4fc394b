// Detects clients that share a client id and keep disconnecting each other. Users tend to blame the broker, so the id
// is logged, once a minute. Also logs attempts to use another user's client id. Serves connect.ts at every takeover.
// Tracks a bounded number of ids, long ones by hash.

import { Fifo } from '../../../base/collections/fifo.ts';
import type { Fields, Log } from '../../../base/log/log.ts';
import { boundedKey } from '../../../base/text/brief.ts';

/** The window in which takeovers of one client id are counted. */
const WINDOW_MS = 60_000;
/** This many takeovers are unlikely to be a coincidence. */
const SUSPICIOUS = 3;
/** Client ids tracked; the oldest is evicted first. */
const WATCHED = 1000;

interface Contest {
  sinceMs: number;
  count: number;
  told: boolean;
}

/** Minimum interval between SES-FOREIGN lines; refusals in between are only counted. */
const FOREIGN_MS = 10_000;

export class Contests {
  private readonly contests = new Map<string, Contest>();
  private readonly order = new Fifo<string>();

  private foreignMs = Number.NEGATIVE_INFINITY;
  private foreignCount = 0;

  /** Logs an attempt to use another user's client id, rate-limited. */
  foreign(log: Log, nowMs: number, fields: Fields): void {
    this.foreignCount++;
    if (nowMs - this.foreignMs < FOREIGN_MS) return;
    log('warn', 'SES-FOREIGN', { ...fields, refused: this.foreignCount });
    this.foreignMs = nowMs;
    this.foreignCount = 0;
  }

  /** Records a takeover. Returns the count in this window if it should be logged, otherwise 0. */
  note(clientId: string, nowMs: number): number {
    const key = boundedKey(clientId);
    let contest = this.contests.get(key);
    if (contest === undefined) {
      if (this.contests.size >= WATCHED) this.contests.delete(this.order.shift() ?? '');
      contest = { sinceMs: nowMs, count: 0, told: false };
      this.contests.set(key, contest);
      this.order.push(key);
    } else if (nowMs - contest.sinceMs > WINDOW_MS) {
      contest.sinceMs = nowMs;
      contest.count = 0;
      contest.told = false;
    }
    contest.count++;
    if (contest.told || contest.count < SUSPICIOUS) return 0;
    contest.told = true;
    return contest.count;
  }
}
