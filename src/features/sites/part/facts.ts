// Gathers the report of a site from the running gateway. It never asks the store, so it works while the disk fails.

import { isExpiring, isRevocationList } from '../../../core/base/expiry.ts';
import { version } from '../../../core/base/version.ts';
import { daysLeft } from '../../../gateway/certificates.ts';
import type { Loaded } from '../../../gateway/config/config.ts';
import { readKept } from '../../../gateway/config/keep.ts';
import { keptDigest } from '../../../gateway/config/kept-digest.ts';
import type { Revision } from '../../../gateway/edits/edits.ts';
import type { Common, Degradation } from '../../../gateway/lifecycle.ts';
import type { RunningConfig } from '../../../gateway/running.ts';
import { storeView } from '../../../gateway/web/store-view.ts';
import type { CertificateView, Json, QueueControl } from '../../../tools/admin/admin.ts';
import type { SiteReport } from '../report.ts';
import { configDigest } from './digest.ts';

/** Reading certificates is costly, so a renewal of their files may take this long to show. */
const CERTIFICATES_MS = 300_000;

export interface SiteSources extends Common {
  readonly current: RunningConfig;
  readonly queues: QueueControl;
  readonly faults: () => readonly Degradation[];
  readonly certificates: () => readonly CertificateView[];
}

interface SlowFacts {
  readonly loaded: Loaded;
  readonly atMs: number;
  readonly digest: string;
  readonly certificates: readonly CertificateView[];
}

type QueueFacts = SiteReport['queues'][number];

export class SiteFacts {
  private readonly name: string;
  private readonly sources: SiteSources;
  private readonly hasTwin: () => boolean;
  private cached: SlowFacts | null = null;
  private kept: { readonly revision: Revision; readonly digest: string | undefined } | null = null;

  constructor(name: string, sources: SiteSources, hasTwin: () => boolean) {
    this.hasTwin = hasTwin;
    this.name = name;
    this.sources = sources;
  }

  report(): SiteReport {
    const { clock, metrics, current, faults } = this.sources;
    const { digest, certificates } = this.slowFacts();
    const time = Math.round(clock.now());
    const queues = this.queues();
    const total = sumOf('', queues);
    const conflicts = current.loaded.warnings.filter(({ kept }) => kept === 'unsettled');
    return {
      version,
      time,
      uptime_ms: Math.round(process.uptime() * 1000),
      config_digest: digest,
      kept_digest: this.keptDigest(),
      ...current.trialStatus(),
      duplicate: this.hasTwin() || undefined,
      bridge: current.config.site?.bridge ?? '',
      degraded: faults().map(({ part, problem }) => ({ part, problem })),
      lock_conflicts: conflicts.length === 0 ? undefined : conflicts.map(({ key, message }) => ({ key, message })),
      dropped: metrics.drops.lost - metrics.drops.keptCount,
      queued: total.messages,
      oldest_age_ms: total.oldest_age_ms,
      dead_letters: total.dead_letters,
      queues,
      disk: this.disk(),
      // A desk warns 30 days ahead, which is longer than many revocation lists last.
      certificates: certificates
        .filter((one) => !isRevocationList(one) || isExpiring(one.key, one.validFrom ?? 0, one.validTo ?? 0, time))
        .flatMap(({ key, validTo }) =>
          validTo ? [{ key, valid_to: validTo, days_left: daysLeft(validTo, time) }] : [],
        )
        .sort((a, b) => a.valid_to - b.valid_to),
      omitted: 0,
    };
  }

  private slowFacts(): SlowFacts {
    const { clock, current, certificates } = this.sources;
    const { loaded } = current;
    const atMs = clock.mono();
    if (this.cached?.loaded !== loaded || atMs - this.cached.atMs >= CERTIFICATES_MS)
      this.cached = { loaded, atMs, digest: configDigest(loaded, this.name), certificates: certificates() };
    return this.cached;
  }

  private keptDigest(): string | undefined {
    const { revision, keptFile } = this.sources.current;
    if (this.kept?.revision === revision) return this.kept.digest;
    let digest: string | undefined;
    try {
      if (keptFile !== null) digest = keptDigest(readKept(keptFile, revision.pendingText));
    } catch {
      // A file that a person has filled with references cannot be compared.
    }
    this.kept = { revision, digest };
    return digest;
  }

  /** The fullest first. Those of sessions are summed, as in the metrics: client ids are not the broker's business. */
  private queues(): QueueFacts[] {
    const { queues } = this.sources;
    const named: QueueFacts[] = [];
    const sessions: QueueFacts[] = [];
    for (const queue of queues.list()) {
      (queue.name.startsWith('client:') ? sessions : named).push({
        name: queue.name,
        messages: queue.depth,
        oldest_age_ms: countOf(queues.view(queue).oldestAgeMs) ?? 0,
        dropped: queue.totals.dropped,
        dead_letters: queue.deadLetters?.length ?? 0,
        last_failure: queue.user?.lastFailure ?? undefined,
      });
    }
    if (sessions.length > 0) named.push(sumOf('clients', sessions));
    return named.sort((a, b) => b.messages + b.dead_letters - a.messages - a.dead_letters);
  }

  private disk(): SiteReport['disk'] {
    const { metrics, current } = this.sources;
    const store = storeView(metrics, current.started.config.persistence);
    if (store.enable !== true) return null;
    return {
      store_bytes: countOf(store.bytes) ?? 0,
      free_bytes: countOf(store.free),
      written_bytes_per_day: countOf(store.written_bytes_per_day),
      wears_flash: store.wears_flash === true,
    };
  }
}

/** One value out of range would make readers discard the whole report. */
function countOf(value: Json): number | null {
  return typeof value === 'number' && value >= 0 ? Math.min(Math.round(value), Number.MAX_SAFE_INTEGER) : null;
}

function sumOf(name: string, queues: readonly QueueFacts[]): QueueFacts {
  const sum = { name, messages: 0, oldest_age_ms: 0, dropped: 0, dead_letters: 0 };
  for (const queue of queues) {
    sum.messages += queue.messages;
    sum.oldest_age_ms = Math.max(sum.oldest_age_ms, queue.oldest_age_ms);
    sum.dropped += queue.dropped;
    sum.dead_letters += queue.dead_letters;
  }
  return sum;
}
