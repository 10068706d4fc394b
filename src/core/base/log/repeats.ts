// Logs the first of a series of warnings, and then a count. A fleet with a wrong password or a scanner repeats one
// warning without end, and must neither push other lines out of the log nor wear out the disk.
//
// A series is one id with one reason at one listener or bridge. It names its first few peers, and then one more a
// minute. All other lines are lowered to `info`, and counted. The count is logged after a minute, and then ever more
// rarely.
import { backoffMs } from '../backoff.ts';
import type { Clock, Timer } from '../clock.ts';
import { remember } from '../collections/bounded.ts';
import { boundedKey, brief } from '../text/brief.ts';
import type { Fields, Log } from './log.ts';
import type { MsgId } from './messages.ts';

const TICK_MS = 60_000;
const COUNT_DELAYS = { firstMs: TICK_MS, maxMs: 3_600_000 };
/** A series ends after this long without a line. */
const QUIET_MS = 600_000;
const FIRST_PEERS = 10;
const MAX_REMEMBERED_PEERS = 256;
/** A reason may quote a peer. Beyond this many series, the new reasons of an id that have no hint share one. */
const MAX_SERIES = 32;
/** Longer than any hint. A peer can make its names 64 KB long. */
const MAX_CHARACTERS = 256;

interface WarningSeries {
  readonly id: MsgId;
  readonly named: Map<string, true>;
  /** How many more peers may be named now. */
  allowance: number;
  /** The lines since the last count, and the latest of them. */
  repeats: number;
  latest: Fields;
  /** How often a count has been logged, and the time until the next one. */
  counts: number;
  dueInMs: number;
  quietMs: number;
}

export class RepeatedWarnings {
  private readonly target: Log;
  private readonly clock: Pick<Clock, 'every'>;
  private readonly ids: ReadonlySet<MsgId>;
  private readonly series = new Map<string, WarningSeries>();
  private timer: Timer | null = null;

  constructor(target: Log, clock: Pick<Clock, 'every'>, ids: ReadonlySet<MsgId>) {
    this.target = target;
    this.clock = clock;
    this.ids = ids;
  }

  /** The log to hand out in place of the target. */
  readonly log: Log = (level, id, fields) => {
    if (level === 'warn' && this.ids.has(id)) this.warn(id, shortened(fields ?? {}));
    else this.target(level, id, fields);
  };

  /** Logs the counts that are still open. */
  stop(): void {
    for (const series of this.series.values()) this.logCount(series);
    this.series.clear();
    this.timer?.cancel();
    this.timer = null;
  }

  private warn(id: MsgId, fields: Fields): void {
    const series = this.seriesOf(id, fields);
    const peer = peerOf(fields);
    const isNews = series.allowance > 0 && !series.named.has(peer);
    series.quietMs = 0;
    if (isNews) {
      series.allowance--;
      remember(series.named, peer, true, MAX_REMEMBERED_PEERS);
    } else {
      // The source may have a rate limit of its own, which reports what it has left out.
      series.repeats += 1 + Number(fields.suppressed ?? 0);
      series.latest = fields;
    }
    this.target(isNews ? 'warn' : 'info', id, fields);
  }

  private seriesOf(id: MsgId, { listener, bridge, proxy, reason, reasonCode, hint }: Fields): WarningSeries {
    const own = [id, listener ?? bridge ?? proxy, withoutFigures(reason), reasonCode].join();
    const key = hint !== undefined || this.series.has(own) || this.series.size < MAX_SERIES ? own : id;
    let series = this.series.get(key);
    if (series === undefined) {
      series = {
        id,
        named: new Map(),
        allowance: FIRST_PEERS,
        repeats: 0,
        latest: {},
        counts: 0,
        dueInMs: 0,
        quietMs: 0,
      };
      this.series.set(key, series);
      this.timer ??= this.clock.every(TICK_MS, () => this.tick());
    }
    return series;
  }

  private tick(): void {
    for (const [key, series] of this.series) {
      series.allowance = Math.min(series.allowance + 1, FIRST_PEERS);
      series.dueInMs -= TICK_MS;
      series.quietMs += TICK_MS;
      const isOver = series.quietMs > QUIET_MS;
      if (isOver || series.dueInMs <= 0) this.logCount(series);
      if (isOver) this.series.delete(key);
    }
    if (this.series.size === 0) this.stop();
  }

  private logCount(series: WarningSeries): void {
    if (series.repeats === 0) return;
    const { suppressed: _, ...latest } = series.latest;
    this.target('warn', series.id, { ...latest, repeats: series.repeats });
    series.repeats = 0;
    series.dueInMs = backoffMs(++series.counts, COUNT_DELAYS);
  }
}

/** Tells apart who has made which mistake. The port of a peer changes with each attempt. */
function peerOf({ clientId, username, remote, peer, address, certificate, topic, begins, hint }: Fields): string {
  const host = String(remote ?? peer ?? address).replace(/:\d+$/, '');
  return boundedKey([host, clientId, username, certificate, topic, withoutFigures(begins ?? hint)].join());
}

function withoutFigures(text: unknown): string {
  return String(text).replace(/0x[\da-f]+|\d+/g, '');
}

function shortened(fields: Fields): Fields {
  const short = (value: unknown): unknown => (typeof value === 'string' ? brief(value, MAX_CHARACTERS) : value);
  return Object.fromEntries(Object.entries(fields).map(([key, value]) => [key, short(value)]));
}
