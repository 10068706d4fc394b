// Says which rows are older than `keep`, without trusting any clock too far. A step of the wall clock is left out of
// all ages until `keep` has really passed since. A row's own time may be wrong too, so up to forty times within `keep`,
// a *period* begins with a mark of the table's last row (pruning.ts). All that is in the store, and outlasts a restart.
import type { Boot, Clock } from '../../core/base/clock.ts';
import { isRecord, parseJson } from '../../core/base/text/json.ts';
import type { StateTables } from '../../core/broker/broker.ts';
import { merged, overlap, type TimeSpan } from './spans.ts';

/** 2020: an earlier time comes from a clock that had not been set. */
export const DATED_MS = Date.UTC(2020, 0, 1);
const STATE_TABLE = 'table-ages';
/** A smaller difference between two clocks may come from reading one after the other. */
const STEP_MS = 1000;
/** Steps within this part of `keep` are merged, which bounds their number. */
const MERGED_PART = 0.05;
/** Only the wall clock tells how long a machine was off. Beyond this part of `keep`, that counts as a step. */
const TRUSTED_PART = 0.5;
/** A long weekend. Marks do not age by a longer gap, since it may come from a clock that was behind until then. */
const TRUSTED_OFF_MS = 3 * 24 * 3_600_000;
/** More than a time server corrects of a clock that runs well. */
const BEHIND_MS = 600_000;
/** A period lasts at least this part of `keep`. Rows stay longer by as much. */
const PERIOD_PART = 0.025;
/** How long after its boot a board may wait for a time server, which would tell how long it was off. */
const UNSET_MS = 3_600_000;

export interface RowMark {
  /** null if the table had no row, or no serial. */
  readonly serial: string | null;
  /** The job id or time of that row. */
  readonly row: string | null;
}

export interface AgeLimit {
  /** Rows from before this wall-clock time are too old. */
  readonly cutoffMs: number;
  /** The rows after it have come within `keep`. null if there is no mark yet. */
  readonly mark: RowMark | null;
  /** Whether `keep` has passed since the mark. If not, it is the first, and earlier rows have only their times. */
  readonly isMarkOld: boolean;
  /** Cover the times from 2020 on of the rows that we have written within `keep`. */
  readonly written: readonly TimeSpan[];
  /** Whether new rows keep coming with the same old times as those of `keep` ago. */
  readonly isStuck: boolean;
}

interface ClockStep {
  readonly byMs: number;
  readonly agoMs: number;
}

interface Period extends RowMark {
  readonly agoMs: number;
  /** As in AgeLimit. */
  readonly written?: readonly TimeSpan[];
}

interface ClockNote {
  readonly wallMs: number;
  readonly boot: Boot;
  readonly steps: readonly ClockStep[];
  /** The oldest first. */
  readonly periods?: readonly Period[];
}

export class Ageing {
  private readonly name: string;
  private readonly keepMs: number;
  private readonly clock: Clock;
  private readonly state: StateTables;
  /** Those of the current period, which spares reading the note for each batch. */
  private written: readonly TimeSpan[] = [];

  constructor(name: string, keepMs: number, clock: Clock, state: StateTables) {
    this.name = name;
    this.keepMs = keepMs;
    this.clock = clock;
    this.state = state;
  }

  /** Call when the table starts. */
  start(): void {
    if (this.keepMs === 0) this.state.delete(STATE_TABLE, this.name);
  }

  /** Notes the time that has passed. Reads files. */
  advance(): void {
    this.save(this.current());
  }

  /** Changes nothing. */
  limit(): AgeLimit {
    const { keepMs } = this;
    const { steps, periods = [] } = this.current();
    const mark = periods.at(0) ?? null;
    const cutoffMs = this.clock.now() - Math.max(0, sumOf(steps)) - keepMs;
    const isMarkOld = mark !== null && mark.agoMs >= keepMs;
    const writtenIn = (some: readonly Period[]): TimeSpan[] => merged(some.flatMap(({ written = [] }) => written));
    const lately = writtenIn(periods.filter(({ agoMs }) => agoMs < keepMs / 2)).filter(
      ([ms]) => ms < cutoffMs - keepMs,
    );
    const isStuck = isMarkOld && lately.some((span) => mark.written?.some((old) => overlap(old, span)));
    return { cutoffMs, mark, isMarkOld, written: writtenIn(periods), isStuck };
  }

  /** Takes a mark that has just been made, if a new period is due. */
  mark({ serial, row }: RowMark): void {
    const note = this.current();
    const { periods = [] } = note;
    // The note waits for the clock to be set, and the time that the box was off would then be added to this mark.
    if (note.boot.id !== this.clock.boot().id) return;
    if ((periods.at(-1)?.agoMs ?? Number.POSITIVE_INFINITY) < PERIOD_PART * this.keepMs) return;
    this.written = [];
    this.save({ ...note, periods: [...periods, { serial, row, agoMs: 0 }] });
  }

  /** Notes the times of some rows that have been written. */
  wrote(spans: readonly TimeSpan[]): void {
    if (spans.every(([first, last]) => this.written.some(([from, to]) => from <= first && last <= to))) return;
    // Widened to a grid, a clock that runs changes the note only once in a period.
    const gridMs = Math.ceil(PERIOD_PART * this.keepMs);
    const wide = spans.map(
      ([first, last]): TimeSpan => [first - (first % gridMs), last - (last % gridMs) + gridMs - 1],
    );
    const note = this.current();
    const { periods = [] } = note;
    const last = periods.at(-1) ?? { serial: null, row: null, agoMs: 0 };
    this.written = merged([...(last.written ?? []), ...wide]);
    this.save({ ...note, periods: [...periods.slice(0, -1), { ...last, written: this.written }] });
  }

  /** The note, brought up to now. */
  private current(): ClockNote {
    const { clock, keepMs } = this;
    const [noted, boot, nowMs] = [this.noted(), clock.boot(), clock.now()];
    if (noted === null) return { wallMs: nowMs, boot, steps: [] };
    const isSameBoot = boot.id === noted.boot.id && boot.uptimeMs >= noted.boot.uptimeMs;
    const leastMs = boot.uptimeMs - (isSameBoot ? noted.boot.uptimeMs : 0);
    const isUnset = nowMs < DATED_MS;
    if (isUnset && !isSameBoot && boot.uptimeMs < Math.min(UNSET_MS, keepMs)) return noted;
    // A clock that is not set only counts the time that passes, and setting it is no step.
    const wallMs = isUnset ? noted.wallMs + leastMs : nowMs;
    const shownMs = noted.wallMs < DATED_MS ? leastMs : wallMs - noted.wallMs;
    const passedMs = !isSameBoot && shownMs <= TRUSTED_PART * keepMs ? Math.max(0, shownMs) : leastMs;
    // If the clock had fallen back, it may have been set again while the gateway was not running.
    const isGapSure = passedMs - leastMs <= TRUSTED_OFF_MS && sumOf(noted.steps) > -BEHIND_MS;
    const agedMs = isGapSure ? Math.max(passedMs, leastMs) : leastMs;
    const periods = (noted.periods ?? []).map((one) => ({ ...one, agoMs: Math.round(one.agoMs + agedMs) }));
    const lastOld = periods.findLastIndex(({ agoMs }) => agoMs >= keepMs);
    const steps = this.stepsAfter(noted.steps, passedMs, shownMs - passedMs);
    return { wallMs, boot, steps, periods: periods.slice(Math.max(0, lastOld)) };
  }

  private stepsAfter(earlier: readonly ClockStep[], passedMs: number, byMs: number): ClockStep[] {
    const { keepMs } = this;
    const steps = earlier.map((one) => ({ ...one, agoMs: one.agoMs + passedMs })).filter(({ agoMs }) => agoMs < keepMs);
    if (Math.abs(byMs) < STEP_MS) return steps;
    const last = steps.at(-1);
    if (last === undefined || last.agoMs > MERGED_PART * keepMs) return [...steps, { byMs, agoMs: 0 }];
    return [...steps.slice(0, -1), { byMs: last.byMs + byMs, agoMs: last.agoMs }];
  }

  private save(note: ClockNote): void {
    this.state.put(STATE_TABLE, this.name, JSON.stringify(note));
  }

  private noted(): ClockNote | null {
    const note = parseJson(this.state.all.get(STATE_TABLE)?.get(this.name) ?? '');
    const isWhole = isRecord(note) && isRecord(note.boot) && Array.isArray(note.steps);
    return isWhole ? (note as unknown as ClockNote) : null;
  }
}

function sumOf(steps: readonly ClockStep[]): number {
  return steps.reduce((sum, { byMs }) => sum + byMs, 0);
}
