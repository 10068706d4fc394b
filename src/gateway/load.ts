// Says when the gateway is short of processor time, and who takes it. The share of a core cannot tell: a starved
// process uses little. So this watches how long the event loop is busy, and whether connections or logins have to wait.
// Being slow is no fault, so it neither degrades the gateway nor fails a trial.
import { performance } from 'node:perf_hooks';
import { processCpuMs, type Timer } from '../core/base/clock.ts';
import type { Turn } from '../core/base/flow/turn.ts';
import type { Common, Part, Prepared } from './lifecycle.ts';

const LOOK_MS = 2500;
/** Share of the time in which the event loop is busy. */
const SATURATED = 0.9;
/** The sources that are named: the largest few, from this share of the time. */
const NAMED_COUNT = 3;
const NAMED_SHARE = 0.1;
/** The log repeats an overload after this long, and reports its end after as long without one. */
const LOG_MS = 60_000;

const OVERLOADED = {
  name: 'tidegate_overloaded',
  text: '1 while the event loop is saturated, or connections or logins have to wait for more than a second.',
  type: 'gauge',
  unit: 'none',
} as const;

/** Running totals. */
export interface LoopTimes {
  readonly busyMs: number;
  readonly cpuMs: number;
}

export interface LoadParts extends Pick<Common, 'log' | 'metrics' | 'turn'> {
  readonly clock: Pick<Common['clock'], 'mono' | 'every'>;
  readonly times: () => LoopTimes;
  readonly lateConnections: () => readonly { address: string; count: number }[];
  readonly lateLogins: () => number;
}

/** The event loop of a program that embeds the gateway is not ours to judge, and counts as idle. */
export function loopTimes({ coalescer }: Turn): LoopTimes {
  const busyMs = coalescer === null ? 0 : performance.eventLoopUtilization().active - coalescer.pausedMs;
  return { busyMs, cpuMs: processCpuMs() };
}

export class LoadPart implements Part {
  readonly name = 'load';
  /** What the last look has found, as sentences. */
  overload: readonly string[] = [];
  private readonly parts: LoadParts;
  private timer: Timer | null = null;
  private last = { atMs: 0, busyMs: 0, cpuMs: 0 };
  /** When the present overload was last logged, with how many findings, and when it was last seen. */
  private episode: { loggedMs: number; count: number; seenMs: number } | null = null;

  constructor(parts: LoadParts) {
    this.parts = parts;
  }

  prepare(): Prepared {
    return this.timer === null ? { commit: () => this.start() } : {};
  }

  stop(): void {
    this.timer?.cancel();
    this.timer = null;
  }

  private start(): void {
    const { clock, metrics, times } = this.parts;
    const gauge = metrics.cell(OVERLOADED);
    this.last = { atMs: clock.mono(), ...times() };
    this.timer = clock.every(LOOK_MS, () => {
      this.overload = [...this.measureLoop(), ...this.waiting()];
      gauge.value = Number(this.overload.length > 0);
      this.report(clock.mono());
    });
  }

  /** Sources are timed only once the loop is saturated, so it takes two such looks in a row to say anything. */
  private measureLoop(): string[] {
    const { clock, times, turn } = this.parts;
    const [before, now] = [this.last, { atMs: clock.mono(), ...times() }];
    const elapsedMs = now.atMs - before.atMs;
    const isSaturated = now.busyMs - before.busyMs > SATURATED * elapsedMs;
    const { sources } = turn.pace;
    turn.pace.sources = isSaturated ? new Map() : null;
    this.last = now;
    if (!isSaturated || sources === null) return [];
    const percent = (ms: number): string => `${Math.round((100 * ms) / elapsedMs)} %`;
    const largest = [...sources].filter(([, ms]) => ms >= NAMED_SHARE * elapsedMs).sort((a, b) => b[1] - a[1]);
    const named = largest.slice(0, NAMED_COUNT).map(([name, ms]) => `${name} takes ${percent(ms)} of its time`);
    const who = named.join(', ') || 'no single source stands out';
    return [`the event loop is saturated with ${percent(now.cpuMs - before.cpuMs)} of a core; ${who}`];
  }

  private waiting(): string[] {
    const { lateConnections, lateLogins } = this.parts;
    const found = lateConnections().map(({ address, count }) => `${count} new connections wait at ${address}`);
    const logins = lateLogins();
    return logins === 0 ? found : [...found, `${logins} logins wait for their password check`];
  }

  private report(nowMs: number): void {
    const { overload, episode } = this;
    if (overload.length === 0) {
      if (episode === null || nowMs - episode.seenMs < LOG_MS) return;
      this.episode = null;
      this.parts.log('warn', 'GW-OVERLOAD-OVER', {});
    } else if (episode === null || overload.length > episode.count || nowMs - episode.loggedMs >= LOG_MS) {
      this.episode = { loggedMs: nowMs, count: overload.length, seenMs: nowMs };
      this.parts.log('warn', 'GW-OVERLOAD', { problem: overload.join('; ') });
    } else episode.seenMs = nowMs;
  }
}
