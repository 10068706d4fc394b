// Metric history and past events, prepared for the charts.

import type { HistoryJson } from '../../../features/recording/routes/history.ts';
import type { Mark } from '../ui/chart.tsx';
import { call } from './api.ts';
import type { SampleSeries } from './rates.ts';

/** Chart ranges; `live` is ten minutes: stored history followed by this page's own samples. */
export const RANGES = ['live', '1h', '6h', '24h', '7d', '30d'] as const;
export type Range = (typeof RANGES)[number];

const HOUR_MS = 3_600_000;
const SPANS: Readonly<Record<Range, { readonly ms: number; readonly stepMs: number }>> = {
  live: { ms: HOUR_MS / 6, stepMs: 10_000 },
  '1h': { ms: HOUR_MS, stepMs: 10_000 },
  '6h': { ms: 6 * HOUR_MS, stepMs: 60_000 },
  '24h': { ms: 24 * HOUR_MS, stepMs: 60_000 },
  '7d': { ms: 7 * 24 * HOUR_MS, stepMs: 600_000 },
  '30d': { ms: 30 * 24 * HOUR_MS, stepMs: 600_000 },
};

/** The refresh interval of a range. */
export function refreshMs(range: Range): number {
  return Math.max(10_000, SPANS[range].stepMs / 2);
}

export interface History {
  /** Seconds since the epoch. */
  readonly times: number[];
  readonly values: Readonly<Record<string, (number | null)[]>>;
}

export async function loadHistory(range: Range): Promise<History> {
  const { ms, stepMs } = SPANS[range];
  // Relative to the gateway's clock, which may differ from the browser's.
  const from = `-${ms / 60_000}m`;
  const { times, values } = (await call('GET /history', { from, step: stepMs })).data;
  return withGaps(times, values, stepMs);
}

/** Chart lines on a shared time axis (seconds since the epoch). */
export interface Lines {
  readonly times: number[];
  rate(name: string): (number | null)[];
  gauge(name: string, factor?: number): (number | null)[];
}

/** Stored history, followed by the finer samples of `live` since its last gap. */
export function linesOf(past: History, live: SampleSeries | null): Lines {
  // The first sample after a gap has no rate.
  const first = (live?.rates('received').lastIndexOf(null) ?? -1) + 1;
  const seen = live?.times().slice(first) ?? [];
  const before = past.times.filter((time) => time < (seen[0] ?? Number.POSITIVE_INFINITY));
  const kept = (name: string, factor: number): (number | null)[] =>
    before.map((_, i) => {
      const value = past.values[name]?.[i] ?? null;
      return value === null ? null : value * factor;
    });
  return {
    times: [...before, ...seen],
    rate: (name) => [...kept(name, 1), ...(live?.rates(name).slice(first) ?? [])],
    gauge: (name, factor = 1) => [...kept(name, factor), ...(live?.gauge(name, factor).slice(first) ?? [])],
  };
}

/** Missing steps become gaps: the gateway was down. */
function withGaps(times: readonly number[], values: HistoryJson['values'], stepMs: number): History {
  const names = Object.keys(values);
  const out: Record<string, (number | null)[]> = {};
  for (const name of names) out[name] = [];
  const seconds: number[] = [];
  for (const [i, time] of times.entries()) {
    const before = times[i - 1];
    if (before !== undefined && time - before > 2.5 * stepMs) {
      seconds.push((before + stepMs) / 1000);
      for (const name of names) out[name].push(null);
    }
    seconds.push(time / 1000);
    for (const name of names) out[name].push(values[name][i]);
  }
  return { times: seconds, values: out };
}

const MARKED = 'gateway,configuration,bridge,alarm';
const COLOURS: Readonly<Record<string, string>> = {
  gateway: 'good',
  configuration: 'accent',
  bridge: 'warn',
  alarm: 'bad',
};

/** Event markers for the charts of a range. */
export async function loadMarks(range: Range): Promise<Mark[]> {
  const from = range === 'live' ? '-10m' : `-${range}`;
  const { data } = await call('GET /happenings', { from, kinds: MARKED, limit: 200 });
  return data.map(({ time, kind, text, fields }) => {
    const who = typeof fields.bridge === 'string' ? `${fields.bridge}: ` : '';
    return { time: time / 1000, colour: COLOURS[kind] ?? 'muted', text: who + text };
  });
}
