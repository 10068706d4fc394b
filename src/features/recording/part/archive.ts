// Wires up the history: recorded messages, metrics and events. Loaded only for recording, the console or a site.
// Without a configured file, the last hour and the last thousand events are kept in memory.

import { type Clock, within } from '../../../core/base/clock.ts';
import type { Ledger } from '../../../core/base/flow/ledger.ts';
import type { Log } from '../../../core/base/log/log.ts';
import type { Metrics } from '../../../core/base/metrics.ts';
import { PHRASES, phrase } from '../../../core/base/text/phrases.ts';
import type { Engine } from '../../../core/broker/broker.ts';
import type { Config } from '../../../gateway/config/config.ts';
import { archivePath } from '../../../gateway/options.ts';
import type { PastControl } from '../../../tools/admin/admin.ts';
import type { Happenings } from '../happenings.ts';
import type { RecordConfig } from '../keys.ts';
import { Recorder } from '../recorder.ts';
import type { ReplayRequest, ReplayView } from '../recording.ts';
import { Replay } from '../replay.ts';
import { FigureSampler, type FigureSource } from '../sampler.ts';
import { ArchiveThread } from '../thread.ts';

/** Limits on concurrent and on listed replays. */
const MOST_RUNNING = 4;
const MOST_LISTED = 20;
/** How long a change waits for the count of the messages that it would delete. */
const FORECAST_MS = 5000;

export interface PastParts {
  readonly broker: Engine;
  readonly clock: Clock;
  readonly ledger: Ledger;
  readonly log: Log;
  readonly metrics: Metrics;
  readonly happenings: Happenings;
  readonly small: boolean;
}

/** 0 is no limit. */
function isLowered(before: number, after: number): boolean {
  return after > 0 && (before === 0 || after < before);
}

export class ArchiveWiring {
  private readonly parts: PastParts;
  private readonly thread: ArchiveThread | null;
  private config: RecordConfig;
  private recorder: Recorder | null = null;
  private sampler: FigureSampler | null = null;
  private readonly replays: Replay[] = [];
  private lastReplay = 0;
  private readonly endings: (() => void)[] = [];

  constructor(config: Config, parts: PastParts) {
    const { record } = config;
    this.parts = parts;
    this.config = record;
    const { clock, log, small } = parts;
    const { keepMs, maxSize: maxBytes } = record;
    const path = archivePath(config);
    this.thread = path === '' ? null : new ArchiveThread({ path, keepMs, maxBytes, small }, clock, log);
  }

  /** Why the file cannot be written; null if it can. */
  get problem(): string | null {
    return this.thread?.problem ?? null;
  }

  start(): void {
    const { broker, happenings } = this.parts;
    if (this.config.topics.length === 0) this.thread?.startOnDemand();
    happenings.start(this.thread);
    this.endings.push(happenings.follow(broker));
    this.apply(this.config);
  }

  /** Applies new recording settings; changing the path requires a restart. */
  apply(config: RecordConfig): void {
    this.config = config;
    const { keepMs, maxSize: maxBytes } = config;
    const { thread: archive } = this;
    if (archive === null) return;
    archive.limit({ keepMs, maxBytes });
    if (config.topics.length > 0) {
      archive.start();
      this.recorder ??= new Recorder({ ...this.parts, archive });
    }
    this.recorder?.record(config.topics, keepMs);
  }

  /** Warnings of the recorded messages that apply() would delete. */
  async forecast({ keepMs, maxSize }: RecordConfig): Promise<string[]> {
    const [ages, shrinks] = [isLowered(this.config.keepMs, keepMs), isLowered(this.config.maxSize, maxSize)];
    if (this.thread === null || !(ages || shrinks)) return [];
    const archive = this.flushed(this.thread);
    let warnings: string[] = [PHRASES.recordingUncounted];
    const count = async (): Promise<void> => {
      const { messages, bytes } = await archive.ask('sizes', null);
      const aged = ages ? await archive.ask('older', keepMs) : 0;
      const excess = shrinks ? Math.ceil(messages * (1 - maxSize / bytes)) : 0;
      if (excess > aged) warnings = [phrase('recordingShrunk', { n: excess, to: messages })];
      else warnings = aged > 0 ? [phrase('recordingAged', { n: aged, to: messages })] : [];
    };
    await within(
      this.parts.clock,
      FORECAST_MS,
      count().catch(() => {}),
    );
    return warnings;
  }

  /** Starts sampling the console's metrics. */
  sample(source: FigureSource): void {
    this.sampler = new FigureSampler(this.parts.clock, source);
    this.sampler.start(this.thread);
  }

  async stop(deadlineMs: number): Promise<void> {
    for (const end of this.endings.splice(0)) end();
    for (const replay of this.replays) replay.stop();
    await this.recorder?.stop(deadlineMs / 2);
    await within(this.parts.clock, deadlineMs / 4, Promise.all([this.sampler?.stop(), this.parts.happenings.stop()]));
    await this.thread?.stop(deadlineMs / 4);
  }

  /** For REST and console. */
  control(): PastControl {
    const { thread, parts } = this;
    const find = parts.happenings.find.bind(parts.happenings);
    return {
      figures: async (names, from, to, stepMs) =>
        (await this.sampler?.find(names, from, to, stepMs)) ?? { times: [], values: {} },
      events: find,
      recording:
        thread === null
          ? null
          : {
              status: async () => {
                const { topics, keepMs, maxSize } = this.config;
                const sizes = await this.flushed(thread)
                  .ask('sizes', null)
                  .catch(() => null);
                const missed = this.recorder?.missedMessages ?? 0;
                return { topics, keepMs, maxSize, missed, problem: thread.problem, sizes };
              },
              messages: (query) => this.flushed(thread).ask('messages', query),
              topics: (filter, search, limit) => this.flushed(thread).ask('topics', { filter, search, limit }),
              series: (query) => this.flushed(thread).ask('series', query),
              replays: () => this.replays.map((replay) => replay.view()),
              replay: (request, username) => this.replay(this.flushed(thread), request, username),
              stopReplay: (id) => this.stopReplay(id),
            },
    };
  }

  /** For queries that must find the latest messages too. The first one waits until those are written. */
  private flushed(archive: ArchiveThread): Pick<ArchiveThread, 'ask'> {
    const written = this.recorder?.written();
    return {
      ask: async (...query) => {
        await written;
        return archive.ask(...query);
      },
    };
  }

  private replay(archive: Pick<ArchiveThread, 'ask'>, request: ReplayRequest, username: string): ReplayView | null {
    if (this.replays.filter(({ running }) => running).length >= MOST_RUNNING) return null;
    const { broker, clock } = this.parts;
    const replay = new Replay(++this.lastReplay, request, username, { archive, broker, clock });
    this.replays.push(replay);
    const over = this.replays.findIndex(({ running }) => !running);
    if (this.replays.length > MOST_LISTED && over >= 0) this.replays.splice(over, 1);
    void replay.run();
    return replay.view();
  }

  private stopReplay(id: number): boolean {
    const found = this.replays.find((replay) => replay.view().id === id);
    found?.stop();
    return found !== undefined;
  }
}
