// The settings and dependencies that sampler and exporter share. Types only.
import type { Clock } from '../../base/clock.ts';
import type { Log } from '../../base/log/log.ts';
import type { Metrics } from '../../base/metrics.ts';
import type { ClientTls } from '../../base/net/tls-files.ts';
import type { Given, TracingConfig } from '../../config/config.ts';

/** The keys of config/schema/tracing.ts. */
export type TracingSettings = Given<Omit<TracingConfig, 'tls'>, 'proxyUrl'> & { readonly tls: ClientTls | null };

export interface TracingParts {
  readonly clock: Clock;
  readonly log: Log;
  readonly metrics: Metrics;
  readonly version: string;
}
