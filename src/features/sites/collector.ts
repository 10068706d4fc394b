// Collects the reports of sites that arrive at this gateway, for REST, the Sites page and the metrics.
import type { Clock } from '../../core/base/clock.ts';
import { type Log, limitLog } from '../../core/base/log/log.ts';
import type { MetricSpec, Metrics } from '../../core/base/metrics.ts';
import type { Broker, LocalClient } from '../../core/broker/broker.ts';
import type { Publication } from '../../core/mqtt/message.ts';
import { siteTopics } from '../../core/mqtt/site-topics.ts';
import type { Config } from '../../gateway/config/config.ts';
import type { SiteRow } from './report.ts';
import { SiteRoster } from './roster.ts';

interface SiteMetric extends MetricSpec {
  /** A site that has no such value has no such series. */
  readonly of: (row: SiteRow) => number | null | undefined;
}

function gauge(name: string, unit: MetricSpec['unit'], text: string, of: SiteMetric['of']): SiteMetric {
  return { name: `tidegate_site_${name}`, text, type: 'gauge', unit, of };
}

export const SITE_METRICS: Readonly<Record<string, SiteMetric>> = {
  up: gauge('up', 'none', '1 if a site is online and reports, 0 if it is offline or silent.', ({ state }) =>
    Number(state !== 'offline' && state !== 'silent'),
  ),
  degraded: gauge('degraded', 'items', 'Parts of a site that do not work.', ({ report }) => report?.degraded.length),
  queued: gauge('queued_messages', 'messages', 'Messages in the queues of a site.', ({ report }) => report?.queued),
  oldest: gauge(
    'oldest_message_age_seconds',
    'seconds',
    'Age of the oldest queued message of a site.',
    ({ report }) => report && report.oldest_age_ms / 1000,
  ),
  dead: gauge('dead_letters', 'messages', 'Dead letters of a site.', ({ report }) => report?.dead_letters),
  dropped: {
    ...gauge('dropped_total', 'messages', 'Messages that a site has dropped.', ({ report }) => report?.dropped),
    type: 'counter',
  },
  free: gauge('disk_free_bytes', 'bytes', "Room on the disk of a site's store.", (row) => row.report?.disk?.free_bytes),
  written: gauge(
    'written_per_day_bytes',
    'bytes',
    "What a site's store writes in a day.",
    ({ report }) => report?.disk?.written_bytes_per_day,
  ),
  expires: gauge(
    'certificate_expires_timestamp_seconds',
    'seconds',
    'When the first certificate of a site expires, seconds since the epoch.',
    ({ report }) =>
      report?.certificates.length ? Math.min(...report.certificates.map(({ valid_to }) => valid_to / 1000)) : null,
  ),
};

export interface CollectorParts {
  readonly clock: Clock;
  readonly log: Log;
  readonly metrics: Metrics;
  readonly broker: Pick<Broker, 'attach' | 'retained' | 'client'>;
}

export class SiteCollector {
  readonly roster: SiteRoster;
  private readonly maxSites: number;
  private readonly parts: CollectorParts;
  private readonly warn: Log;
  private client: LocalClient | null = null;

  constructor({ topicPrefix, maxSites }: Config['sites'], parts: CollectorParts) {
    this.roster = new SiteRoster(topicPrefix, parts.clock);
    this.maxSites = maxSites;
    this.parts = parts;
    this.warn = limitLog(parts.log, () => parts.clock.mono(), 300_000);
  }

  start(): void {
    const { broker } = this.parts;
    const receive = ({ topic, origin, buffer, payloadStart, payloadEnd }: Publication): void => {
      // Only a report from the site's own connection is known to be new: a bridge also passes on retained ones.
      const will = origin.kind === 'client' ? broker.client(origin.clientId)?.willTopic : null;
      const isLive = will?.endsWith(topic.replace(/report$/, 'online')) === true;
      this.take(topic, buffer.subarray(payloadStart, payloadEnd), isLive);
    };
    this.client = broker.attach({ clientId: 'sites', username: null, kind: 'server', bridge: null, trusted: true });
    const { online, report } = siteTopics(this.roster.prefix, '+');
    for (const topicFilter of [online, report]) {
      for (const { topic, payload } of broker.retained(topicFilter)) this.take(topic, payload, false);
      this.client.subscribe({ topicFilter, qos: 0, retainHandling: 2, receiver: { costly: true, receive } });
    }
  }

  stop(): void {
    this.client?.close();
    for (const { name: site } of this.roster.rows())
      for (const spec of Object.values(SITE_METRICS)) this.parts.metrics.remove(spec, { site });
  }

  private take(topic: string, payload: Uint8Array, isLive: boolean): void {
    const { roster } = this;
    const { metrics } = this.parts;
    const site = roster.nameIn(topic);
    if (site === null) return;
    if (!roster.has(site) && roster.size >= this.maxSites) {
      this.warn('warn', 'SITE-LIMIT', { site });
      return;
    }
    roster.take(topic, payload, isLive);
    const row = roster.has(site) ? roster.row(site) : null;
    for (const spec of Object.values(SITE_METRICS)) {
      if (row === null || typeof spec.of(row) !== 'number') metrics.remove(spec, { site });
      else metrics.read(spec, () => spec.of(roster.row(site)) ?? 0, { site });
    }
  }
}
