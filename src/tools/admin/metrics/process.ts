// Process metrics: memory, CPU time, event-loop lag, file descriptors, uptime. Declared once by
// web/console.ts. Values are read at scrape time; only Node's event-loop histogram runs in between. Names
// follow Prometheus client conventions. Never negative: clocks are monotonic and values are clamped at 0.
import { readdirSync } from 'node:fs';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { getHeapStatistics } from 'node:v8';
import type { Clock, Timer } from '../../../core/base/clock.ts';
import type { MetricSpec, Metrics } from '../../../core/base/metrics.ts';
import type { Service } from '../../../core/base/service.ts';
import { textOrEmpty } from '../../../core/base/system/optional-files.ts';

/**
 * Sampling of the event loop. Each sample wakes the process, which at low rates costs as much as a message does, so the
 * fine one runs only while somebody looks.
 */
const FINE_MS = 20;
const COARSE_MS = 1000;
/** Windows for which the fine sampling goes on after the last look. */
const WATCHED_WINDOWS = 3;
/** Reset interval of the lag histogram. */
const LAG_WINDOW_MS = 60_000;
/** Counting descriptors reads a directory, so the count is cached for this long. */
const FD_CACHE_MS = 1000;
/** Minimum window for computing CPU usage. */
const CPU_WINDOW_MS = 500;

function gauge(name: string, text: string, unit: MetricSpec['unit']): MetricSpec {
  return { name, text, type: 'gauge', unit };
}

export class ProcessMetrics implements Service {
  private readonly metrics: Metrics;
  private readonly clock: Clock;
  private readonly version: string;
  private readonly startedMono: number;
  private readonly fine = monitorEventLoopDelay({ resolution: FINE_MS });
  private readonly coarse = monitorEventLoopDelay({ resolution: COARSE_MS });
  private watchedWindows = 0;
  private window: Timer | null = null;
  private fds = 0;
  private fdsAt = Number.NEGATIVE_INFINITY;
  private cpuAt: number;
  private cpuBefore = process.cpuUsage();
  private share = 0;
  private highestShare = 0;

  /** @param startedMono when the gateway has started */
  constructor(metrics: Metrics, clock: Clock, version: string, startedMono = clock.mono()) {
    this.version = version;
    this.metrics = metrics;
    this.clock = clock;
    this.startedMono = startedMono;
    this.cpuAt = this.startedMono;
  }

  async start(): Promise<void> {
    this.coarse.enable();
    const { metrics } = this;
    const startedSeconds = (this.clock.now() - this.uptimeMs()) / 1000;
    metrics.read(
      { name: 'process_cpu_seconds_total', text: 'Processor time of all threads.', type: 'counter', unit: 'seconds' },
      () => {
        const used = process.cpuUsage();
        return (used.user + used.system) / 1e6;
      },
    );
    metrics.read(gauge('process_resident_memory_bytes', 'Resident memory of the process.', 'bytes'), residentBytes);
    metrics.read(
      gauge('process_start_time_seconds', 'When the process started, seconds since the epoch.', 'seconds'),
      () => startedSeconds,
    );
    const build = { version: this.version, node: process.version };
    metrics.read(gauge('tidegate_build_info', 'Always 1; the labels identify the build.', 'none'), () => 1, build);
    metrics.read(gauge('process_max_fds', 'File descriptors the process may have open.', 'items'), maxDescriptors);
    metrics.read(gauge('process_open_fds', 'Open file descriptors.', 'items'), () => this.openFds());
    metrics.read(gauge('tidegate_uptime_seconds', 'How long the gateway has been running.', 'seconds'), () =>
      Math.max(0, this.uptimeMs() / 1000),
    );
    metrics.read(
      gauge('nodejs_heap_used_bytes', 'JavaScript heap in use.', 'bytes'),
      () => getHeapStatistics().used_heap_size,
    );
    metrics.read(
      gauge('nodejs_external_memory_bytes', 'Memory of buffers outside the JavaScript heap.', 'bytes'),
      () => getHeapStatistics().external_memory,
    );
    for (const [name, percent] of [
      ['p50', 50],
      ['p99', 99],
      ['max', 100],
    ] as const) {
      const text = `Delay of the event loop within the last minute or two, ${name}.`;
      metrics.read(gauge(`nodejs_eventloop_lag_${name}_seconds`, text, 'seconds'), () => {
        this.watchLag();
        return this.lagSeconds(percent);
      });
    }
    this.window = this.clock.every(LAG_WINDOW_MS, () => this.nextWindow());
  }

  /** Samples the event loop finely for the next minutes. */
  watchLag(): void {
    if (this.watchedWindows === 0 && this.window !== null) this.fine.enable();
    this.watchedWindows = WATCHED_WINDOWS;
  }

  private nextWindow(): void {
    if (this.watchedWindows > 0 && --this.watchedWindows === 0) this.fine.disable();
    this.fine.reset();
    this.coarse.reset();
  }

  async stop(): Promise<void> {
    this.window?.cancel();
    this.window = null;
    this.fine.disable();
    this.coarse.disable();
  }

  uptimeMs(): number {
    return Math.max(0, this.clock.mono() - this.startedMono);
  }

  /** Percent of one CPU used since the last call; calls in quick succession return the same value. */
  cpuPercent(): number {
    const nowMs = this.clock.mono();
    const passedMs = nowMs - this.cpuAt;
    if (passedMs >= CPU_WINDOW_MS) {
      const used = process.cpuUsage(this.cpuBefore);
      this.share = Math.max(0, ((used.user + used.system) / 1000 / passedMs) * 100);
      this.highestShare = Math.max(this.highestShare, this.share);
      this.cpuBefore = process.cpuUsage();
      this.cpuAt = nowMs;
    }
    return this.share;
  }

  /** The highest share seen by cpuPercent(). */
  get cpuPercentMax(): number {
    return this.highestShare;
  }

  /** A percentile of the event-loop delay in seconds, minus the sampling interval. */
  lagSeconds(percent: number): number {
    const [lag, intervalMs] = this.fine.count > this.coarse.count ? [this.fine, FINE_MS] : [this.coarse, COARSE_MS];
    const ns = lag.count === 0 ? 0 : lag.percentile(percent);
    return Math.max(0, ns / 1e9 - intervalMs / 1000);
  }

  private openFds(): number {
    const nowMs = this.clock.mono();
    if (nowMs - this.fdsAt >= FD_CACHE_MS) {
      this.fdsAt = nowMs;
      try {
        // Exclude the descriptor of the directory being read.
        this.fds = Math.max(0, readdirSync('/proc/self/fd').length - 1);
      } catch {
        this.fds = 0;
      }
    }
    return this.fds;
  }
}

/** The soft limit, which may be raised at run time; 0 if unknown. */
function maxDescriptors(): number {
  const found = /^Max open files +(\d+|unlimited)/m.exec(textOrEmpty('/proc/self/limits'));
  if (found === null) return 0;
  return found[1] === 'unlimited' ? Number.POSITIVE_INFINITY : Number(found[1]);
}

/**
 * Resident memory in bytes; 0 if unknown. Reading it needs a file descriptor, and a timer calls this, so it must not
 * throw when descriptors run out.
 */
export function residentBytes(): number {
  try {
    return process.memoryUsage.rss();
  } catch {
    return 0;
  }
}
