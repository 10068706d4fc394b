// How many bytes a day the gateway writes at its recent rate, and the warning when that wears out flash memory.
// Source: proc_pid_io(5).
import { readFileSync } from 'node:fs';
import type { Clock, Timer } from '../../base/clock.ts';
import { type Fields, type Log, limitLog } from '../../base/log/log.ts';
import { brief } from '../../base/text/brief.ts';
import type { Origin } from '../../mqtt/message.ts';
import type { JournalOptions } from './options.ts';

/** 7 TB a year, which an ordinary card of 32 GB survives for a few years at best. */
export const WEARING_BYTES_A_DAY = 20e9;
const DAY_MS = 86_400_000;
/** The rate is that of the last ten minutes. */
const WINDOW_MS = 600_000;
const SAMPLE_MS = 10_000;
/** What the start writes, such as new files and returning sessions, says nothing about a day. */
const START_MS = 10_000;
/** Neither does a shorter time than this. */
const LEAST_MS = 20_000;
const NAMED_CLIENTS = 3;
const NAME_CHARACTERS = 64;
/** The key that writes less while no publisher waits. */
const KEYS = { ack: 'persistence.ack_delay', interval: 'persistence.interval', off: 'persistence.path' } as const;

interface WearSample {
  readonly atMs: number;
  readonly storeBytes: number;
  readonly processBytes: number;
}

/** What all threads have written to files on a disk: store, recording, history and logs. 0 if it is not counted. */
function bytesOfProcess(): number {
  try {
    return Number(/^write_bytes: (\d+)/m.exec(readFileSync('/proc/self/io', 'utf8'))?.[1] ?? 0);
  } catch {
    return 0;
  }
}

export class Wear {
  private readonly clock: Clock;
  private readonly warn: Log;
  private readonly key: string;
  private readonly processBytes: () => number;
  private readonly samples: WearSample[] = [];
  private storeBytes = 0;
  /** What the writer has reported last; a new writer counts from 0. */
  private reported = 0;
  /** The commits since the last sample, and how many of them each publisher has waited for. */
  private commits = 0;
  private readonly waiters = new Map<string, { readonly origin: Origin; commits: number }>();

  constructor(options: Pick<JournalOptions, 'clock' | 'log' | 'sync' | 'remote'>, processBytes = bytesOfProcess) {
    const { clock, log, sync, remote } = options;
    this.clock = clock;
    this.warn = remote === true ? () => {} : limitLog(log, () => clock.mono(), DAY_MS / 4);
    this.key = KEYS[sync];
    this.processBytes = remote === true ? () => 0 : processBytes;
  }

  start(): Timer {
    return this.clock.after(START_MS, () => this.samples.push(this.measure()));
  }

  get bytesADay(): number {
    const { atMs, storeBytes, processBytes } = this.recent();
    return Math.round((Math.max(storeBytes, processBytes) * DAY_MS) / Math.max(SAMPLE_MS, atMs));
  }

  /** @param origin the publisher that was waiting, so that no delay would have spared this commit */
  committing(origin: Origin | null): void {
    this.commits++;
    if (origin === null) return;
    const waiter = this.waiters.get(origin.clientId) ?? { origin, commits: 0 };
    waiter.commits++;
    this.waiters.set(origin.clientId, waiter);
  }

  written(totalBytes: number): void {
    this.storeBytes += Math.max(0, totalBytes - this.reported);
    this.reported = totalBytes;
    this.sample();
  }

  /** Call it from time to time while the store is idle, since other files may still be written. */
  sample(): void {
    const { samples } = this;
    const nowMs = this.clock.mono();
    if (nowMs - (samples.at(-1)?.atMs ?? nowMs) < SAMPLE_MS) return;
    samples.push(this.measure());
    while (nowMs - samples[0].atMs > WINDOW_MS) samples.shift();
    const { bytesADay } = this;
    if (bytesADay > WEARING_BYTES_A_DAY && nowMs - samples[0].atMs >= LEAST_MS)
      this.warn('warn', 'STO-WEAR', { gbADay: Math.round(bytesADay / 1e9), ...this.cause() });
    this.commits = 0;
    this.waiters.clear();
  }

  private measure(): WearSample {
    return { atMs: this.clock.mono(), storeBytes: this.storeBytes, processBytes: this.processBytes() };
  }

  /** The growth of each figure since the oldest sample. */
  private recent(): WearSample {
    const now = this.measure();
    const [first = now] = this.samples;
    return {
      atMs: now.atMs - first.atMs,
      storeBytes: now.storeBytes - first.storeBytes,
      processBytes: now.processBytes - first.processBytes,
    };
  }

  private cause(): Fields {
    const { storeBytes, processBytes } = this.recent();
    if (processBytes > 2 * storeBytes) return { change: 'record.topics or log.level' };
    const waiters = [...this.waiters.values()].sort((a, b) => b.commits - a.commits);
    if (2 * waiters.reduce((sum, { commits }) => sum + commits, 0) <= this.commits) return { change: this.key };
    const { kind, arrival } = waiters[0].origin;
    const names = waiters.slice(0, NAMED_CLIENTS).map(({ origin }) => brief(origin.clientId, NAME_CHARACTERS));
    const other = kind === 'client' && arrival ? `listeners.${arrival.listener}.delay_acks` : 'persistence.sync';
    return { change: `persistence.commit_gap or ${other}`, clients: names.join(', ') };
  }
}
