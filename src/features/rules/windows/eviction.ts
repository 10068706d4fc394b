// Chooses the series that makes room when a rule has too many. The publisher with the most series pays, so that a
// device which floods new topics costs the others neither their counters nor their windows.
import { DAY_MS } from '../keys/schema.ts';
import type { SeriesTable } from './series.ts';

/** A publisher with less of the room is no flood: one may also come from many client ids. */
const CROWDING_SHARE = 0.1;
/** Only one with more loses open windows. Otherwise two large ones would keep closing each other's. */
const DOMINANT_SHARE = 0.5;
/** A census reads all series. It lasts for this long, or until this share of them may have been replaced. */
const CENSUS = { lastsMs: 1000, share: 0.01 } as const;

interface SeriesCensus {
  /** The publisher that has the most room, and its share. */
  readonly largest: number;
  readonly share: number;
  /** Its series without an open window, the longest idle last. */
  readonly idle: number[];
  readonly untilMs: number;
  usesLeft: number;
}

export class SeriesEviction {
  private readonly series: SeriesTable;
  private census: SeriesCensus | null = null;

  constructor(series: SeriesTable) {
    this.series = series;
  }

  /** The series that gives way to a new one of this publisher; null if none does. Its window may be open. */
  victimFor(publisher: number, nowMs: number, monoMs: number): number | null {
    const { series } = this;
    const [oldest = null] = series.idle();
    // A device that has gone for good must not hold its room.
    if (oldest !== null && nowMs - series.endMs(oldest) > DAY_MS) return oldest;
    const { largest, share, idle } = this.currentCensus(monoMs);
    if (share < CROWDING_SHARE) return oldest;
    for (let id = idle.pop(); id !== undefined; id = idle.pop())
      if (series.isIdle(id) && series.publisherOf(id) === largest) return id;
    if (publisher === largest) return null;
    if (share > DOMINANT_SHARE) for (const id of series.all()) if (series.publisherOf(id) === largest) return id;
    return oldest;
  }

  private currentCensus(monoMs: number): SeriesCensus {
    const { series, census } = this;
    if (census !== null && monoMs < census.untilMs && census.usesLeft-- > 0) return census;
    const held = new Map<number, number>();
    let [largest, mostBytes] = [0, 0];
    for (const id of series.all()) {
      const publisher = series.publisherOf(id);
      const bytes = (held.get(publisher) ?? 0) + series.bytesOf(id);
      held.set(publisher, bytes);
      if (bytes > mostBytes) [largest, mostBytes] = [publisher, bytes];
    }
    this.census = {
      largest,
      share: mostBytes / series.bytes,
      idle: [...series.idle()].filter((id) => series.publisherOf(id) === largest).reverse(),
      untilMs: monoMs + CENSUS.lastsMs,
      usesLeft: series.size * CENSUS.share,
    };
    return this.census;
  }
}

/** A short number for a publisher, since each row of a series stores it. FNV-1a. */
export function publisherNumber(name: string): number {
  let hash = 0x811c9dc5 | 0;
  for (let i = 0; i < name.length; i++) hash = Math.imul(hash ^ name.charCodeAt(i), 0x01000193);
  return (hash >>> 0) % 1_000_000;
}
