// Decides when a site sends its report: on each connection, when a state changes, and otherwise every half hour. All
// reports share one budget of bytes, so that neither a flapping state nor a flapping line costs 100 KB a day.

import type { Clock } from '../../core/base/clock.ts';
import { TokenBucket } from '../../core/base/flow/token-bucket.ts';
import { brief } from '../../core/base/text/brief.ts';
import type { ChannelLink } from '../../core/bridge/bridge.ts';
import type { SiteTopics } from '../../core/mqtt/site-topics.ts';
import { BACKLOG_MS, EXPIRY_DAYS, MAX_REPORT_BYTES, type SiteReport } from './report.ts';

const ROUTINE_MS = 1_800_000;
const BYTES_A_DAY = 78_000;
const BURST_BYTES = 20_000;
/** Routine reports leave this much of the budget for changes. */
const RESERVE_BYTES = 9000;
/** The headers of MQTT, TLS, TCP and IP, and TCP's acknowledgement. */
const OVERHEAD_BYTES = 150;
const PROBLEM_CHARACTERS = 200;
const ONLINE = Buffer.from('1');

export class SiteReporter {
  private readonly clock: Clock;
  private readonly topics: SiteTopics;
  private readonly report: () => SiteReport;
  private readonly budget: TokenBucket;
  /** The last report on this connection. */
  private sent: { readonly state: string; readonly atMs: number } | null = null;

  constructor(clock: Clock, topics: SiteTopics, report: () => SiteReport) {
    this.clock = clock;
    this.topics = topics;
    this.report = report;
    this.budget = new TokenBucket(BYTES_A_DAY / 86_400, clock.mono(), BURST_BYTES);
  }

  /** The last report may have been lost with the old connection, or in a restart of the broker. */
  reconnected(): void {
    this.sent = null;
  }

  sendIfDue(link: ChannelLink): void {
    if (!link.isOpen) return;
    const { topics, budget, sent } = this;
    const nowMs = this.clock.mono();
    const report = this.report();
    const state = stateOf(report);
    const isRoutine = sent?.state === state;
    if (isRoutine && nowMs - sent.atMs < ROUTINE_MS) return;
    const overhead = OVERHEAD_BYTES + Buffer.byteLength(topics.report + topics.online);
    const payload = encodeReport(report, Math.min(MAX_REPORT_BYTES, link.maxPacketBytes - overhead));
    if (budget.available(nowMs) < overhead + payload.length + (isRoutine ? RESERVE_BYTES : 0)) return;
    budget.take(overhead + payload.length);
    this.sent = { state, atMs: nowMs };
    link.send(topics.report, payload, true);
    // A broker may publish the will of the previous connection late, or somebody may have cleared the topic.
    link.send(topics.online, ONLINE, true);
  }
}

/** What makes a report due when it changes. Counts matter by their order of magnitude. */
function stateOf(report: SiteReport): string {
  const magnitude = (count: number): number => Math.ceil(Math.log10(count + 1));
  return JSON.stringify([
    report.config_digest,
    report.kept_digest,
    report.confirm_in_ms === null,
    report.duplicate,
    report.degraded.map(({ part }) => part),
    report.lock_conflicts?.map(({ key }) => key),
    magnitude(report.dropped),
    magnitude(report.dead_letters),
    report.queues.flatMap(({ name, last_failure }) => (last_failure === undefined ? [] : name)).sort(),
    report.oldest_age_ms >= BACKLOG_MS ? magnitude(report.queued) : 0,
    report.disk?.wears_flash,
    report.certificates.map(({ valid_to, days_left }) => [valid_to, days_left < EXPIRY_DAYS]),
  ]);
}

/** Shortens the lists, which have their worst entries first, until the report fits. */
function encodeReport(report: SiteReport, mostBytes: number): Buffer {
  const lengths = [report.degraded, report.lock_conflicts ?? [], report.queues, report.certificates].map(
    ({ length }) => length,
  );
  for (let most = Math.max(...lengths); ; most = Math.floor(most * 0.8)) {
    const shortened: SiteReport = {
      ...report,
      degraded: report.degraded
        .slice(0, most)
        .map((one) => ({ ...one, problem: brief(one.problem, PROBLEM_CHARACTERS) })),
      lock_conflicts: report.lock_conflicts
        ?.slice(0, most)
        .map((one) => ({ ...one, message: brief(one.message, 2 * PROBLEM_CHARACTERS) })),
      queues: report.queues.slice(0, most),
      certificates: report.certificates.slice(0, most),
      omitted: lengths.reduce((sum, length) => sum + Math.max(0, length - most), 0),
    };
    const payload = Buffer.from(JSON.stringify(shortened));
    if (payload.length <= mostBytes || most <= 1) return payload;
  }
}
