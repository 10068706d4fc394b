// The list of sites, built from their retained messages and sorted worst first. `tidegate sites` and the gateway that
// collects reports both use it, so they judge a site alike.
import type { Clock } from '../../core/base/clock.ts';
import { siteNameProblem, siteTopics } from '../../core/mqtt/site-topics.ts';
import { readJson } from './protocol.ts';
import {
  BACKLOG_MS,
  EXPIRY_DAYS,
  MAX_REPORT_BYTES,
  SITE_REPORT,
  SITE_STATES,
  type SiteReport,
  type SiteRow,
} from './report.ts';

const DAY_MS = 86_400_000;
/** Longer than the budget of reporter.ts can delay a report. A broker that crashes sends no wills; this notices it. */
const SILENT_MS = 6 * 3_600_000;
/** A clock that shows a time before 2024 has not been set. */
const EARLIEST_TIME = 1_704_067_200_000;

interface Entry {
  online: boolean | null;
  report: SiteReport | null;
  /** When the report was read, on the monotonic clock, and how old it was then; null if that is not known. */
  readMs: number;
  ageMs: number | null;
}

export class SiteRoster {
  readonly prefix: string;
  private readonly clock: Clock;
  private readonly entries = new Map<string, Entry>();

  constructor(prefix: string, clock: Clock) {
    this.prefix = prefix;
    this.clock = clock;
  }

  get size(): number {
    return this.entries.size;
  }

  has(name: string): boolean {
    return this.entries.has(name);
  }

  /** The sites of which only one of the two topics has been read. */
  incomplete(): string[] {
    return [...this.entries].flatMap(([name, { online, report }]) => (online === null || report === null ? name : []));
  }

  /** The site that an `online` or `report` topic belongs to; null for any other topic. */
  nameIn(topic: string): string | null {
    const name = topic.split('/').at(-2) ?? '';
    const { online, report } = siteTopics(this.prefix, name);
    return (topic === online || topic === report) && siteNameProblem(name) === null ? name : null;
  }

  /**
   * Takes a message. A site leaves the list when both of its topics have been cleared.
   * @param isLive it was published just now, and is not an old retained one
   */
  take(topic: string, payload: Uint8Array, isLive: boolean): void {
    const name = this.nameIn(topic);
    if (name === null) return;
    const { clock } = this;
    const entry = this.entries.get(name) ?? { online: null, report: null, readMs: 0, ageMs: null };
    if (topic.endsWith('/online')) entry.online = payload.length === 0 ? null : String.fromCharCode(payload[0]) === '1';
    else {
      const report = payload.length > MAX_REPORT_BYTES ? null : readJson(SITE_REPORT, payload);
      const time = report?.time ?? 0;
      // A bridge gets the retained report again with each connection, and that makes it no younger.
      if (!isLive && time === entry.report?.time && report?.uptime_ms === entry.report.uptime_ms) return;
      entry.report = report;
      entry.readMs = clock.mono();
      entry.ageMs = isLive ? 0 : time < EARLIEST_TIME ? null : Math.max(0, clock.now() - time);
    }
    if (entry.online === null && entry.report === null) this.entries.delete(name);
    else this.entries.set(name, entry);
  }

  rows(): SiteRow[] {
    const { compare } = new Intl.Collator('en', { numeric: true });
    return [...this.entries.keys()]
      .sort(compare)
      .map((name) => this.row(name))
      .sort(worstFirst);
  }

  row(name: string): SiteRow {
    const entry = this.entries.get(name);
    const isOffline = entry?.online === false;
    if (entry === undefined || entry.report === null) {
      const state = isOffline ? 'offline' : 'silent';
      return { name, state, warnings: [], report_age_ms: null, certificate_days: null, report: null };
    }
    const daysUntil = (time: number): number => Math.floor((time - this.clock.now()) / DAY_MS);
    const certificates = entry.report.certificates.map((one) => ({ ...one, days_left: daysUntil(one.valid_to) }));
    const report = { ...entry.report, certificates };
    const warnings = warningsOf(report);
    const ageMs = Math.round((entry.ageMs ?? 0) + this.clock.mono() - entry.readMs);
    const isWarned = warnings.length > 0 || (report.lock_conflicts ?? []).length > 0;
    const health = report.degraded.length > 0 ? 'degraded' : isWarned ? 'warning' : 'ok';
    return {
      name,
      state: isOffline ? 'offline' : ageMs > SILENT_MS ? 'silent' : health,
      warnings,
      report_age_ms: entry.ageMs === null ? null : ageMs,
      certificate_days: certificates.length === 0 ? null : Math.min(...certificates.map((one) => one.days_left)),
      report,
    };
  }
}

function warningsOf(report: SiteReport): SiteRow['warnings'] {
  const warnings: SiteRow['warnings'][number][] = [];
  if (report.duplicate === true) warnings.push('duplicate');
  if (report.confirm_in_ms !== null) warnings.push('unconfirmed');
  if (report.certificates.some(({ days_left }) => days_left < EXPIRY_DAYS)) warnings.push('certificate');
  if (report.dead_letters > 0) warnings.push('dead-letters');
  if (report.oldest_age_ms >= BACKLOG_MS) warnings.push('backlog');
  if (report.disk?.wears_flash === true) warnings.push('wear');
  return warnings;
}

function worstFirst(a: SiteRow, b: SiteRow): number {
  const problems = ({ report, warnings }: SiteRow): number => (report?.degraded.length ?? 0) + warnings.length;
  return (
    SITE_STATES.indexOf(a.state) - SITE_STATES.indexOf(b.state) ||
    problems(b) - problems(a) ||
    (b.report?.dropped ?? 0) - (a.report?.dropped ?? 0)
  );
}
