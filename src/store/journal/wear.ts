// How many bytes a day the store writes at its recent rate, and the warning when that wears out flash memory.
import type { Clock } from '../../base/clock.ts';
import { type Log, limitLog } from '../../base/log.ts';

/** 7 TB a year, which an ordinary card of 32 GB survives for a few years at best. */
export const WEARING_BYTES_A_DAY = 20e9;
const DAY_MS = 86_400_000;
/** The rate is that of the last ten minutes. */
const WINDOW_MS = 600_000;
const SAMPLE_MS = 10_000;
/** A shorter time says nothing about a day. */
const LEAST_MS = 30_000;

export class Wear {
  private readonly clock: Clock;
  private readonly warn: Log;
  private readonly samples: { readonly atMs: number; readonly bytes: number }[];
  private bytes = 0;
  /** What the writer has reported last; a new writer counts from 0. */
  private reported: number | null = null;
  /** Commits since the last sample that somebody waited for, less the others. */
  private awaited = 0;

  constructor(clock: Clock, log: Log) {
    this.clock = clock;
    this.warn = limitLog(log, () => clock.mono(), DAY_MS / 4);
    this.samples = [{ atMs: clock.mono(), bytes: 0 }];
  }

  get bytesADay(): number {
    const nowMs = this.clock.mono();
    const { samples } = this;
    while (samples.length > 1 && nowMs - samples[0].atMs > WINDOW_MS) samples.shift();
    const [first] = samples;
    const sinceMs = nowMs - first.atMs;
    return Math.round(((this.bytes - first.bytes) * DAY_MS) / Math.max(SAMPLE_MS, sinceMs));
  }

  /** @param atOnce a publisher or a QoS 2 step was waiting, so no delay would have spared this commit */
  committing(atOnce: boolean): void {
    this.awaited += atOnce ? 1 : -1;
  }

  /** @param key the setting that writes less, unless most commits are awaited */
  written(totalBytes: number, key: string): void {
    const nowMs = this.clock.mono();
    const { samples } = this;
    this.bytes += Math.max(0, totalBytes - (this.reported ?? totalBytes));
    this.reported = totalBytes;
    if (nowMs - samples[samples.length - 1].atMs < SAMPLE_MS) return;
    samples.push({ atMs: nowMs, bytes: this.bytes });
    const { bytesADay } = this;
    if (bytesADay > WEARING_BYTES_A_DAY && nowMs - samples[0].atMs >= LEAST_MS) {
      const change = this.awaited > 0 ? 'persistence.sync' : key;
      this.warn('warn', 'STO-WEAR', { gbADay: Math.round(bytesADay / 1e9), change });
    }
    this.awaited = 0;
  }
}
