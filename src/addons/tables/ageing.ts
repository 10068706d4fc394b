// Says which rows are older than `keep`, without trusting a clock that has been set forward. A step of the wall clock
// is left out of all ages until `keep` has really passed since. The steps are in the store, so they outlast a restart.
import type { Boot, Clock } from '../../base/clock.ts';
import { isRecord, parseJson } from '../../base/text/json.ts';
import type { StateTables } from '../../broker/broker.ts';

/** 2020: an earlier time comes from a clock that had not been set. */
export const DATED_MS = Date.UTC(2020, 0, 1);
const STATE_TABLE = 'table-ages';
/** A smaller difference between two clocks may come from reading one after the other. */
const STEP_MS = 1000;
/** Steps within this part of `keep` are merged, which bounds their number. */
const MERGED_PART = 0.05;
/** Only the wall clock tells how long a machine was off. Beyond this part of `keep`, that counts as a step. */
const TRUSTED_PART = 0.5;

interface ClockStep {
  readonly byMs: number;
  readonly agoMs: number;
}

interface ClockNote {
  readonly wallMs: number;
  readonly boot: Boot;
  readonly steps: readonly ClockStep[];
}

export class Ageing {
  private readonly name: string;
  private readonly keepMs: number;
  private readonly clock: Clock;
  private readonly state: StateTables;

  constructor(name: string, keepMs: number, clock: Clock, state: StateTables) {
    this.name = name;
    this.keepMs = keepMs;
    this.clock = clock;
    this.state = state;
    if (keepMs === 0 && this.noted() !== null) state.delete(STATE_TABLE, name);
  }

  /** Rows from before this wall-clock time are too old. Reads files. */
  cutoffMs(): number {
    const { clock, keepMs } = this;
    const wallMs = clock.now();
    // Such a clock can only age the rows that it has dated itself, and setting it is not a step.
    if (wallMs < DATED_MS) return wallMs - keepMs;
    const [noted, boot] = [this.noted(), clock.boot()];
    const steps = noted === null ? [] : this.stepsSince(noted, wallMs, boot);
    this.state.put(STATE_TABLE, this.name, JSON.stringify({ wallMs, boot, steps }));
    const aheadMs = steps.reduce((sum, { byMs }) => sum + byMs, 0);
    return wallMs - Math.max(0, aheadMs) - keepMs;
  }

  private stepsSince(noted: ClockNote, wallMs: number, boot: Boot): ClockStep[] {
    const { keepMs } = this;
    const shownMs = wallMs - noted.wallMs;
    const isSameBoot = boot.id === noted.boot.id && boot.uptimeMs >= noted.boot.uptimeMs;
    const leastMs = boot.uptimeMs - (isSameBoot ? noted.boot.uptimeMs : 0);
    const passedMs = !isSameBoot && shownMs <= TRUSTED_PART * keepMs ? Math.max(0, shownMs) : leastMs;
    const steps = noted.steps
      .map(({ byMs, agoMs }) => ({ byMs, agoMs: agoMs + passedMs }))
      .filter(({ agoMs }) => agoMs < keepMs);
    const byMs = shownMs - passedMs;
    if (Math.abs(byMs) < STEP_MS) return steps;
    const last = steps.at(-1);
    if (last === undefined || last.agoMs > MERGED_PART * keepMs) return [...steps, { byMs, agoMs: 0 }];
    return [...steps.slice(0, -1), { byMs: last.byMs + byMs, agoMs: last.agoMs }];
  }

  private noted(): ClockNote | null {
    const note = parseJson(this.state.all.get(STATE_TABLE)?.get(this.name) ?? '');
    const isWhole = isRecord(note) && isRecord(note.boot) && Array.isArray(note.steps);
    return isWhole ? (note as unknown as ClockNote) : null;
  }
}
