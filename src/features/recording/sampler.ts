// Metric history: samples the gateway every ten seconds. Aggregates samples into one- and ten-minute steps, keeps the
// last hour in memory and writes everything to the archive. Counters are converted to rates, so a restart shows as a
// gap rather than a drop.

import type { Clock, Timer } from '../../core/base/clock.ts';
import type { Archive, FigureRow, Figures } from './protocol.ts';
import { Unwritten } from './unwritten.ts';

const LOOK_MS = 10_000;
/** An hour. */
const IN_MEMORY = 360;
const COARSER_SECONDS = [60, 600] as const;
/** Retention of the ten-second and one-minute steps. */
const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
/** Tolerance: a range computed slightly earlier still counts as an hour or a day. */
const SLACK_MS = 60_000;
/** Rows buffered while the archive is unavailable. */
const MOST_WAITING = 500;

/** Metrics by name; `counters` lists which of them are counters. */
export interface FigureSource {
  readonly counters: readonly string[];
  look(): Readonly<Record<string, number>>;
}

type Values = Readonly<Record<string, number>>;

/** The mean of several samples, or the maximum for names ending in p99. */
function summed(looks: readonly Values[]): Values {
  const names = new Set(looks.flatMap((values) => Object.keys(values)));
  const sums: Record<string, number> = {};
  for (const name of names) {
    const found = looks.map((values) => values[name]).filter((value) => value !== undefined);
    sums[name] = name.endsWith('p99') ? Math.max(...found) : found.reduce((a, b) => a + b, 0) / found.length;
  }
  return sums;
}

function rounded(values: Values): Values {
  return Object.fromEntries(Object.entries(values).map(([name, value]) => [name, Number(value.toPrecision(6))]));
}

export class FigureSampler {
  private readonly clock: Clock;
  private readonly source: FigureSource;
  private archive: Archive | null = null;
  private timer: Timer | null = null;
  private readonly hour: { readonly time: number; readonly values: Values }[] = [];
  private readonly waiting = new Unwritten<FigureRow>(MOST_WAITING);
  private before: { readonly mono: number; readonly values: Values } | null = null;
  private readonly coarser = COARSER_SECONDS.map((seconds) => ({ seconds, step: 0, looks: [] as Values[] }));

  constructor(clock: Clock, source: FigureSource) {
    this.clock = clock;
    this.source = source;
  }

  start(archive: Archive | null): void {
    this.archive = archive;
    this.look();
    this.timer = this.clock.every(LOOK_MS, () => this.look());
  }

  /** Also writes incomplete steps. */
  async stop(): Promise<void> {
    this.timer?.cancel();
    for (const one of this.coarser) this.close(one);
    await this.flush();
  }

  /**
   * Uses the finest allowed step that is retained for the whole range. If the archive is unavailable, the last hour is
   * served from memory; older ranges reject.
   * @param leastMs minimum step size
   */
  async find(names: readonly string[], from: number, to: number, leastMs: number): Promise<Figures> {
    const stepMs = Math.max(leastMs, this.stepFor(from));
    const first = this.hour[0]?.time ?? Number.POSITIVE_INFINITY;
    if (this.archive === null || (stepMs <= LOOK_MS && from >= first)) return this.remembered(names, from, to);
    try {
      await this.flush();
      const figures = await this.archive.ask('figures', { names, from, to, stepMs });
      return this.withRunning(figures, names, stepMs, to);
    } catch (error) {
      if (stepMs > LOOK_MS) throw error;
      return this.remembered(names, from, to);
    }
  }

  // ---- inside

  private stepFor(from: number): number {
    const backMs = this.clock.now() - from - SLACK_MS;
    if (backMs <= HOUR_MS) return LOOK_MS;
    return (backMs <= DAY_MS ? COARSER_SECONDS[0] : COARSER_SECONDS[1]) * 1000;
  }

  private remembered(names: readonly string[], from: number, to: number): Figures {
    const rows = this.hour.filter(({ time }) => time >= from && time <= to);
    const values = Object.fromEntries(names.map((name) => [name, rows.map((row) => row.values[name] ?? null)]));
    return { times: rows.map(({ time }) => time), values };
  }

  /** Appends the current step, which is not written yet. */
  private withRunning(figures: Figures, names: readonly string[], stepMs: number, to: number): Figures {
    const one = this.coarser.find(({ seconds }) => seconds * 1000 >= stepMs);
    if (stepMs <= LOOK_MS || one === undefined || one.looks.length === 0) return figures;
    const time = one.step * one.seconds * 1000;
    if (time > to || time <= (figures.times.at(-1) ?? 0)) return figures;
    const now = summed(one.looks);
    figures.times.push(time);
    for (const name of names) figures.values[name].push(now[name] ?? null);
    return figures;
  }

  private look(): void {
    const time = Math.round(this.clock.now());
    const raw = this.source.look();
    const values = rounded(this.rates(raw));
    this.hour.push({ time, values });
    if (this.hour.length > IN_MEMORY) this.hour.shift();
    this.waiting.push({ level: LOOK_MS / 1000, time, values });
    for (const one of this.coarser) {
      const step = Math.floor(time / (one.seconds * 1000));
      if (step !== one.step && one.looks.length > 0) this.close(one);
      one.step = step;
      one.looks.push(values);
    }
    // Once a minute: a write wears flash memory by a page, however few rows it has.
    if (this.coarser[0].looks.length === 1) void this.flush();
  }

  private close(one: { seconds: number; step: number; looks: Values[] }): void {
    if (one.looks.length === 0) return;
    const time = one.step * one.seconds * 1000;
    this.waiting.push({ level: one.seconds, time, values: rounded(summed(one.looks)) });
    one.looks = [];
  }

  /** Converts counters to rates per second; gauges are unchanged. */
  private rates(raw: Values): Values {
    const { counters } = this.source;
    const mono = this.clock.mono();
    const { before } = this;
    this.before = { mono, values: raw };
    const values: Record<string, number> = {};
    for (const [name, value] of Object.entries(raw)) {
      if (!counters.includes(name)) values[name] = value;
      else if (before !== null && mono > before.mono)
        values[name] = Math.max(0, ((value - (before.values[name] ?? 0)) * 1000) / (mono - before.mono));
    }
    return values;
  }

  private async flush(): Promise<void> {
    const { archive } = this;
    if (archive !== null) await this.waiting.flush((rows) => archive.write({ what: 'figures', rows }));
  }
}
