// How fast queues grow, and when they will be full or empty at that rate. A queue is
// sampled only when its forecast is asked for.
import type { Clock } from '../base/clock.ts';
import type { Queue } from './queue.ts';

/** A rate covers between one and two windows, if forecasts are asked for that often. */
const WINDOW_MS = 30_000;
const SHORTEST_MS = 1000;
/** An older sample says nothing about the present. */
const STALE_MS = 600_000;

export interface Forecast {
  /** Bytes a second, negative while it drains; null until it has been asked for twice. */
  readonly growth: number | null;
  /** null = not at this rate. */
  readonly fullInMs: number | null;
  readonly emptyInMs: number | null;
  /** The same as `fullInMs` for the backlog, which has a limit of its own. */
  readonly backlogFullInMs: number | null;
}

interface Sample {
  readonly atMs: number;
  readonly bytes: number;
}

export class Forecaster {
  private readonly clock: Clock;
  private readonly samples = new WeakMap<Queue, { older: Sample; newer: Sample }>();

  constructor(clock: Clock) {
    this.clock = clock;
  }

  of(queue: Queue): Forecast {
    const { depth, roomBytes, limits, totals } = queue;
    const now = { atMs: this.clock.mono(), bytes: totals.bytesIn - totals.bytesOut };
    const ageMs = oldestAgeMs(queue, this.clock);
    const growth = this.growthOf(queue, now) ?? queueGrowth(queue, ageMs);
    const rate = (growth ?? 0) / 1000;
    const fillMs = rate > 0 ? roomBytes / rate : Number.POSITIVE_INFINITY;
    // It stops growing once its oldest messages expire.
    const fills = Number.isFinite(fillMs) && (limits.maxAgeMs === 0 || ageMs + fillMs <= limits.maxAgeMs);
    // The last samples may be from before the receiver left.
    const isRead = queue.online && !queue.consumer?.problem;
    return {
      growth,
      fullInMs: queue.fullBy !== null ? 0 : fills ? Math.round(fillMs) : null,
      emptyInMs: depth === 0 ? 0 : rate < 0 && isRead ? Math.round(now.bytes / -rate) : null,
      backlogFullInMs: backlogFullInMs(queue, rate),
    };
  }

  private growthOf(queue: Queue, now: Sample): number | null {
    let kept = this.samples.get(queue);
    if (kept === undefined || now.atMs - kept.newer.atMs > STALE_MS) kept = { older: now, newer: now };
    else if (now.atMs - kept.newer.atMs >= WINDOW_MS) kept = { older: kept.newer, newer: now };
    this.samples.set(queue, kept);
    const spanMs = now.atMs - kept.older.atMs;
    return spanMs < SHORTEST_MS ? null : ((now.bytes - kept.older.bytes) * 1000) / spanMs;
  }
}

/** How long the oldest message has waited; 0 if there is none. */
export function oldestAgeMs({ oldestAt }: Queue, clock: Clock): number {
  return oldestAt === 0 ? 0 : Math.max(0, Math.round(clock.steady() - oldestAt));
}

/** @param rate of the whole queue, in bytes a millisecond. The backlog is taken to keep its part of the queue. */
function backlogFullInMs({ backlogRoomBytes: room, backlogBytes, depthBytes }: Queue, rate: number): number | null {
  if (room === null || room === 0) return room;
  return rate > 0 ? Math.round(room / ((rate * backlogBytes) / depthBytes)) : null;
}

/** Without a sample: the average since the oldest message came, for a queue that is fed and not read. */
function queueGrowth({ user, online, bytes, totals }: Queue, ageMs: number): number | null {
  const isFed = user !== null && totals.offered > totals.inherited;
  return isFed && !online && ageMs >= SHORTEST_MS ? (bytes * 1000) / ageMs : null;
}
